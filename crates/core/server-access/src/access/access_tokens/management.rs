//! Who may create, list and revoke which access tokens.

use gossamer_access::accounts::Name;
use gossamer_oci::Digest;

use super::{AccessToken, DAY_SECONDS, Secret, is_id};
use crate::access::login::Credential;
use crate::access::principal::ROBOT;
use crate::access::store::{PAGE_MAX, Stored};
use crate::access::teams::Role;
use crate::access::{
    Access, Action, Login, Missing, Principal, RefusalKind, StoreError, UserKind, now, restrictions,
};

const DEFAULT_DAYS: u64 = 90;

/// What is asked for.
pub struct NewToken {
    pub name: String,
    /// The owner, if that is not who asks: `NAME`, or `TEAM/NAME`.
    pub robot: Option<String>,
    pub repositories: Vec<String>,
    pub rights: Vec<String>,
    pub ttl_seconds: Option<u64>,
}

/// Whose tokens are listed.
pub enum Owners {
    All,
    One(Principal),
}

pub struct Listed {
    pub id: String,
    pub token: AccessToken,
    /// Why it does not work at present.
    pub ended: Option<String>,
    /// Why it should be replaced although it works.
    pub warning: Option<String>,
}

#[derive(Debug, thiserror::Error)]
pub enum TokenError {
    #[error("{0}")]
    Invalid(String),
    #[error("{0}")]
    Conflict(String),
    #[error("{0}")]
    Forbidden(String),
    #[error("{0}")]
    Missing(Box<Missing>),
    #[error("{0}")]
    NoBinding(String),
    #[error("there is no such access token: see `gossamer access-token list`")]
    Unknown,
    #[error("{0}")]
    Unavailable(String),
}

impl TokenError {
    pub(super) fn no_randomness() -> Self {
        Self::Unavailable("the system returned no random bytes".to_owned())
    }
}

impl From<StoreError> for TokenError {
    fn from(error: StoreError) -> Self {
        Self::Unavailable(error.to_string())
    }
}

fn lacking(principal: &Principal, purpose: &str) -> TokenError {
    TokenError::Missing(Missing::new(principal, Action::Administer, None).needed_to(purpose).into())
}

/// A token that could manage its owner's tokens could outlive its revocation and widen its scope.
fn is_in_person(principal: &Principal, owner: &str) -> bool {
    matches!(principal, Principal::Admin | Principal::User(_)) && principal.name() == owner
}

impl Access {
    /// Returns the token with its text, which is stored nowhere.
    pub async fn create_access_token(
        &self,
        login: &Login,
        new: NewToken,
    ) -> Result<(Listed, String), TokenError> {
        let (listed, text) = self.new_token(login, new).await?;
        self.insert(&listed.id, &listed.token).await?;
        Ok((listed, text))
    }

    /// Checks what is asked for. The token is not stored yet.
    pub(super) async fn new_token(
        &self,
        login: &Login,
        new: NewToken,
    ) -> Result<(Listed, String), TokenError> {
        let (owner, stamp) = match &new.robot {
            _ if matches!(login.principal, Principal::Scoped(_)) => {
                return Err(TokenError::Forbidden(
                    "a token cannot create another: log in without it".to_owned(),
                ));
            }
            Some(robot) => self.robot_owner(&login.principal, robot).await?,
            None => (login.principal.name().into_owned(), self.owner_stamp(login).await?),
        };
        self.make_token(new, (owner, stamp), &login.principal)
    }

    /// The name and the stamp of a robot, if `principal` may create tokens for it.
    async fn robot_owner(&self, principal: &Principal, robot: &str) -> Result<(String, String), TokenError> {
        let name = [ROBOT, robot].concat();
        if !self.manages_robot(principal, &name) && !self.may_everywhere(principal, Action::Administer).await
        {
            return Err(lacking(
                principal,
                "create a token for a robot, other than one of a team that they own",
            ));
        }
        let Some((team, _)) = robot.split_once('/') else { return Ok((name, String::new())) };
        let stamp = self.rules.load().managed.teams.robot(&name).map(|robot| robot.stamp.clone());
        let absent = || TokenError::Invalid(format!("{name:.200} is no member of a team {team:.80}"));
        Ok((name.clone(), stamp.ok_or_else(absent)?))
    }

    /// Whether `owner` is a robot of a team that `principal` owns.
    fn manages_robot(&self, principal: &Principal, owner: &str) -> bool {
        let team = owner.strip_prefix(ROBOT).and_then(|name| name.split_once('/'));
        team.is_some_and(|(team, _)| self.role_in(principal, team) == Some(Role::Owner))
    }

    /// Checks all but who asks. Returns the seconds for which the token would last.
    pub fn check_new_token(&self, new: &NewToken) -> Result<u64, TokenError> {
        let NewToken { name, robot, repositories, rights, ttl_seconds } = new;
        for text in robot.iter().flat_map(|robot| robot.splitn(2, '/')).chain([name.as_str()]) {
            text.parse::<Name>().map_err(|error| TokenError::Invalid(format!("{text:.80}: {error}")))?;
        }
        restrictions::check(repositories, rights).map_err(TokenError::Invalid)?;
        let days_max = u64::from(self.rules.load().token_days_max);
        let seconds = ttl_seconds.unwrap_or(DEFAULT_DAYS.min(days_max) * DAY_SECONDS);
        if !(1..=days_max * DAY_SECONDS).contains(&seconds) {
            return Err(TokenError::Invalid(format!(
                "a token lasts from a second to {days_max} days (access.token_days_max)"
            )));
        }
        Ok(seconds)
    }

    pub(super) fn make_token(
        &self,
        new: NewToken,
        (owner, stamp): (String, String),
        creator: &Principal,
    ) -> Result<(Listed, String), TokenError> {
        let seconds = self.check_new_token(&new)?;
        let NewToken { name, repositories, rights, .. } = new;
        let (id, text) = Secret::generate().ok_or_else(TokenError::no_randomness)?;
        let created = now();
        let token = AccessToken {
            name,
            owner,
            created_by: creator.name().into_owned(),
            repositories,
            rights,
            created,
            expires: created + seconds,
            last_used: None,
            hash: Digest::sha256(text.as_bytes()),
            stamp,
            is_of_login: false,
            is_exchanged: false,
            is_for_password: false,
            resumed: None,
        };
        Ok((Listed { id, token, ended: None, warning: None }, text))
    }

    /// Only those can own tokens of whom a core can find out, without their request, whether they still exist.
    async fn owner_stamp(&self, login: &Login) -> Result<String, TokenError> {
        let forbidden = |reason: &str| Err(TokenError::Forbidden(reason.to_owned()));
        match (&login.principal, &login.credential) {
            (Principal::Admin, Credential::Stamped(Some(stamp))) => Ok(stamp.to_string()),
            (Principal::User(user), Credential::Stamped(Some(stamp))) if user.kind == UserKind::Password => {
                Ok(stamp.to_string())
            }
            (principal, Credential::SignIn(_)) => match self.signed_in(&principal.name()).await {
                Ok(user) => Ok(user.stamp.clone()),
                Err(refusal) => forbidden(&refusal.into_reason()),
            },
            (_, Credential::Stamped(_)) => {
                forbidden("log in with a password or by single sign-on, or have a token created for a robot")
            }
        }
    }

    pub(super) async fn insert(&self, id: &str, token: &AccessToken) -> Result<(), TokenError> {
        let AccessToken { owner, name, stamp, .. } = token;
        let _alone = self.creating_token.lock().await;
        self.make_room(owner, name, stamp).await?;
        self.store.put(id, token.clone()).await?;
        // Of two cores that create one name at the same time, at least one sees both.
        let tokens = self.store.page::<AccessToken>(Some(owner), "").await?;
        if tokens.iter().any(|other| other.id != id && other.record.name == *name) {
            self.store.remove::<AccessToken>(id).await?;
            return Err(TokenError::Conflict(format!(
                "another token named {name} was asked for at the same time"
            )));
        }
        Ok(())
    }

    /// A token that has ended for good gives way to one with its name, and when its owner has too many.
    async fn make_room(&self, owner: &str, name: &str, stamp: &str) -> Result<(), TokenError> {
        let tokens = self.store.page::<AccessToken>(Some(owner), "").await?;
        // The administrator has a stamp at each core, and a provider may confirm a user again.
        let has_one_stamp = owner.starts_with("user/") || owner.starts_with(ROBOT);
        let namesake = tokens.iter().find(|stored| stored.record.name == name);
        let oldest =
            tokens.iter().min_by_key(|stored| stored.record.expires).filter(|_| tokens.len() >= PAGE_MAX);
        match namesake.or(oldest) {
            None => Ok(()),
            Some(stored)
                if stored.record.expires <= now() || (has_one_stamp && stored.record.stamp != stamp) =>
            {
                Ok(self.store.remove::<AccessToken>(&stored.id).await?)
            }
            Some(Stored { id, .. }) if namesake.is_some() => Err(TokenError::Conflict(format!(
                "{owner} has a token named {name}: choose another name, or revoke {id}"
            ))),
            Some(_) => Err(TokenError::Conflict(format!("{owner} has {PAGE_MAX} tokens: revoke some"))),
        }
    }

    /// One page in the order of the ids, and the id after which the next begins.
    pub async fn access_tokens(
        &self,
        principal: &Principal,
        owners: Owners,
        after: Option<&str>,
    ) -> Result<(Vec<Listed>, Option<String>), TokenError> {
        let owner = match owners {
            Owners::All => None,
            Owners::One(owner) => Some(owner.name()),
        };
        let is_own = owner
            .as_ref()
            .is_some_and(|owner| is_in_person(principal, owner) || self.manages_robot(principal, owner));
        if !is_own && !self.may_observe(principal).await {
            if owner.is_some_and(|owner| owner == principal.name()) {
                let advice = "log in with a password or by single sign-on to list your access tokens";
                return Err(TokenError::Forbidden(advice.to_owned()));
            }
            return Err(lacking(principal, "list these access tokens"));
        } else if after.is_some_and(|id| !is_id(id)) {
            return Err(TokenError::Invalid("after: this is not the id of a token".to_owned()));
        }
        let mut listed = Vec::new();
        for Stored { id, record, .. } in self.store.page(owner.as_deref(), after.unwrap_or_default()).await? {
            let ended = match self.token_owner(&record).await {
                Ok(_) => None,
                Err(refusal) if refusal.kind == RefusalKind::Unavailable => {
                    return Err(TokenError::Unavailable(refusal.into_reason()));
                }
                Err(refusal) => Some(refusal.into_reason()),
            };
            let warning = if ended.is_none() { self.warning_of(&record).await? } else { None };
            listed.push(Listed { id, token: record, ended, warning });
        }
        let next = listed.last().filter(|_| listed.len() == PAGE_MAX).map(|last| last.id.clone());
        Ok((listed, next))
    }

    /// When a provider or a directory drops the keeper of a robot's token, nobody can be asked, and builds must go on.
    async fn warning_of(&self, token: &AccessToken) -> Result<Option<String>, StoreError> {
        if token.is_exchanged {
            return Ok(None);
        }
        let Some((keeper, _)) = token.keeper() else { return Ok(None) };
        let is_dropped = self.is_dropped(keeper).await?;
        Ok(is_dropped.then(|| format!("{keeper} can no longer sign in, and may have a copy: replace it")))
    }

    /// The tokens of robots that are in the last quarter of their time, and end within two weeks.
    pub async fn ending_robot_tokens(&self) -> Result<Vec<AccessToken>, StoreError> {
        let mut ending = Vec::new();
        let mut after = String::new();
        loop {
            let page = self.store.page::<AccessToken>(None, &after).await?;
            let Some(last) = page.last() else { return Ok(ending) };
            after.clone_from(&last.id);
            for Stored { record, .. } in page {
                if record.ends_soon(now()) && self.token_owner(&record).await.is_ok() {
                    ending.push(record);
                }
            }
        }
    }

    /// The access token with which `principal` has come.
    pub async fn access_token_of(&self, principal: &Principal) -> Option<Listed> {
        let id = principal.restrictions()?.id();
        let token = self.store.recent::<AccessToken>(id).await.ok()??;
        Some(Listed { id: id.to_owned(), token: AccessToken::clone(&token), ended: None, warning: None })
    }

    /// Makes the principal answer for a robot's token in place of its creator, who has left. It needs the right to create one.
    pub async fn resume_access_token_as(
        &self,
        principal: &Principal,
        id: &str,
    ) -> Result<Listed, TokenError> {
        let stored = if is_id(id) { self.store.get::<AccessToken>(id).await? } else { None };
        let mut stored = stored.ok_or(TokenError::Unknown)?;
        let robot = stored.record.owner.strip_prefix(ROBOT).ok_or(TokenError::Unknown)?;
        if matches!(principal, Principal::Scoped(_)) {
            return Err(TokenError::Forbidden("a token cannot resume another: log in without it".to_owned()));
        }
        self.robot_owner(principal, robot).await?;
        stored.record.resumed = Some((principal.name().into_owned(), now()));
        if !self.store.update(&mut stored).await? {
            return Err(TokenError::Conflict("the token has just changed: try again".to_owned()));
        }
        let ended = self.token_owner(&stored.record).await.err().map(|refusal| refusal.into_reason());
        Ok(Listed { id: stored.id, token: stored.record, ended, warning: None })
    }

    /// Its owner, an administrator and the token itself may revoke it. For others it does not exist.
    pub async fn revoke_access_token(
        &self,
        principal: &Principal,
        id: &str,
    ) -> Result<AccessToken, TokenError> {
        if principal.is_anonymous() && !self.may_observe(principal).await {
            return Err(lacking(principal, "revoke the access tokens of others"));
        } else if !is_id(id) {
            return Err(TokenError::Unknown);
        }
        let token = self.store.get::<AccessToken>(id).await?.ok_or(TokenError::Unknown)?.record;
        let is_itself =
            principal.restrictions().is_some_and(|token| token.id() == id) && !principal.is_of_token_server();
        if is_itself
            || is_in_person(principal, &token.owner)
            || self.manages_robot(principal, &token.owner)
            || self.may_everywhere(principal, Action::Administer).await
        {
            self.revoke(id, &token).await?;
            Ok(token)
        } else if self.may_observe(principal).await {
            Err(lacking(principal, "revoke the access tokens of others"))
        } else {
            Err(TokenError::Unknown)
        }
    }
}
