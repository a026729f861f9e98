//! Access tokens: their form, their record, and the check of one that is sent.

mod exchange;
mod management;
mod package_login;
mod password_login;

use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use gossamer_access::jws::Refused;
use gossamer_oci::Digest;
use gossamer_server_base::random;
use serde::{Deserialize, Serialize};

pub use exchange::Workload;
pub use management::{Listed, NewToken, Owners, TokenError};

use super::managed::Managed;
use super::store::Record;
use super::{Access, Login, Principal, Refusal, RefusalKind, Restrictions, StoreError, UserKind, now};

/// By this, scanners find tokens that have leaked.
const PREFIX: &str = "gsat_";
const ID_BYTES: usize = 8;
const SECRET_BYTES: usize = 20;

const DAY_SECONDS: u64 = 24 * 60 * 60;

/// An expired token is listed for this long, so that its owner can see why a job fails.
const EXPIRED_KEPT_SECONDS: u64 = 30 * DAY_SECONDS;

/// The precision of the last use, which spares the catalog a write for each request.
const USE_SECONDS: u64 = 60;

const RECORD_USES_EVERY: Duration = Duration::from_secs(1);

/// What is stored of an access token. Times are in seconds since 1970.
#[derive(Clone, Serialize, Deserialize)]
pub struct AccessToken {
    pub name: String,
    /// The name of a principal.
    pub owner: String,
    pub created_by: String,
    pub repositories: Vec<String>,
    pub rights: Vec<String>,
    pub created: u64,
    pub expires: u64,
    pub last_used: Option<u64>,
    /// Of the whole text. That is random, so a slow hash would add nothing.
    hash: Digest,
    /// Tells the owner from a later one with the same name. Empty for a robot that belongs to no team.
    pub(super) stamp: String,
    /// Whether a package client's login has made it, so that its logout revokes it.
    #[serde(default)]
    is_of_login: bool,
    /// Whether it was given for an OIDC token. Every build makes one, so it is not listed after its end.
    #[serde(default)]
    is_exchanged: bool,
    /// Whether `gossamer login` keeps it in place of the password. It then stands for its owner in person.
    #[serde(default)]
    is_for_password: bool,
    /// Who has last taken a robot's token over from its creator, and when.
    #[serde(default)]
    resumed: Option<(String, u64)>,
}

impl AccessToken {
    /// Who has created or resumed a robot's token, if they were locked out since, or are no owner of its team any longer.
    fn departed_keeper(&self, managed: &Managed) -> Option<&str> {
        let robot = self.owner.strip_prefix(super::principal::ROBOT)?;
        let (keeper, since) = self.keeper()?;
        let team = robot.split_once('/').map(|(team, _)| (team.to_owned(), keeper.clone()));
        let has_left =
            team.and_then(|key| managed.former_owners.get(&key)).is_some_and(|left| since <= *left);
        (has_left || managed.check_issued(keeper, since).is_err()).then_some(keeper)
    }

    /// For a robot's token: who has created or taken it over, and when.
    fn keeper(&self) -> Option<(&String, u64)> {
        let keeper = self.resumed.as_ref().map_or((&self.created_by, self.created), |(by, at)| (by, *at));
        self.owner.starts_with(super::principal::ROBOT).then_some(keeper)
    }

    /// Whether it is a robot's, and somebody should replace it. One for a day or less is meant to end.
    fn ends_soon(&self, now: u64) -> bool {
        const DAY: u64 = 24 * 60 * 60;
        let lifetime = self.expires.saturating_sub(self.created);
        let is_lasting = self.owner.starts_with(super::principal::ROBOT) && lifetime > DAY;
        is_lasting && (1..=(lifetime / 4).min(14 * DAY)).contains(&self.expires.saturating_sub(now))
    }
}

/// A text in the form of an access token.
pub(super) struct Secret<'a> {
    id: &'a str,
    hash: Digest,
}

/// The last uses that are not stored yet, by the ids of valid tokens.
pub(super) type Uses = Mutex<HashMap<String, u64>>;

impl Record for AccessToken {
    const KIND: &str = "token";
    const OUTLASTS_OUTAGE: bool = false;

    fn owner(&self) -> &str {
        &self.owner
    }

    fn kept_until(&self) -> u64 {
        self.expires.saturating_add(if self.is_exchanged { 0 } else { EXPIRED_KEPT_SECONDS })
    }
}

impl<'a> Secret<'a> {
    /// A token that was pasted or read from a file may have a line break.
    pub(super) fn parse(text: &'a str) -> Option<Self> {
        let text = text.trim();
        let (id, secret) = text.strip_prefix(PREFIX)?.split_once('_')?;
        (is_id(id) && secret.len() == 2 * SECRET_BYTES)
            .then(|| Self { id, hash: Digest::sha256(text.as_bytes()) })
    }

    /// The id and the text of a new token.
    fn generate() -> Option<(String, String)> {
        let id = random::hex(ID_BYTES)?;
        let text = format!("{PREFIX}{id}_{}", random::hex(SECRET_BYTES)?);
        Some((id, text))
    }
}

/// Whether the text has the form of an access token.
pub fn is_access_token(text: &str) -> bool {
    Secret::parse(text).is_some()
}

/// Whether the text was probably meant as an access token.
pub(super) fn has_token_prefix(text: &str) -> bool {
    text.contains(PREFIX)
}

fn is_id(text: &str) -> bool {
    text.len() == 2 * ID_BYTES && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

impl Access {
    pub(super) async fn by_access_token(&self, secret: &Secret<'_>) -> Result<Login, Refusal> {
        let Secret { id, hash } = secret;
        match self.store.recent::<AccessToken>(id).await? {
            Some(token) if token.hash == *hash => self.token_login(id, &token).await,
            Some(token) => {
                let reason = format!("the secret of the access token {id} is wrong");
                Err(Refusal::wrong("access_token", reason).of_account(&token.owner))
            }
            None => Err(Refusal::wrong(
                "access_token",
                format_args!("the access token {id} is revoked or unknown"),
            )),
        }
    }

    /// What was issued to a token for a password does not name that token, and ends as with a logout.
    pub(super) async fn revoke(&self, id: &str, token: &AccessToken) -> Result<(), StoreError> {
        if token.is_for_password {
            self.log_out(id, token.owner.clone(), now() + super::tokens::SESSION_SECONDS).await?;
        }
        self.store.revoke(id, token).await
    }

    /// For a token that was issued to this access token.
    pub(super) async fn resume_access_token(&self, id: &str) -> Result<Login, Refusal> {
        let token = self.store.recent::<AccessToken>(id).await?;
        let token = token.ok_or_else(|| Refusal::ended(format_args!("the access token {id} is revoked")))?;
        self.token_login(id, &token).await
    }

    async fn token_login(&self, id: &str, token: &AccessToken) -> Result<Login, Refusal> {
        let owner = self.token_owner(token).await.map_err(|refusal| refusal.of_account(&token.owner))?;
        let now = now();
        if token.last_used.is_none_or(|last| now.saturating_sub(last) >= USE_SECONDS) {
            self.uses.lock().unwrap_or_else(PoisonError::into_inner).insert(id.to_owned(), now);
        }
        if token.is_for_password {
            let login = Login::stamped(owner, Some(token.stamp.clone()));
            return Ok(Login { until: Some(token.expires), session: Some(id.to_owned()), ..login });
        }
        let restrictions = Restrictions::new(id, &token.repositories, &token.rights);
        let principal = owner.restricted_to(Some(restrictions)).ok_or(Refused::Revoked)?;
        Ok(Login { until: Some(token.expires), ..Login::stamped(principal, None) })
    }

    /// The owner of a token that is still valid, as they are now.
    async fn token_owner(&self, token: &AccessToken) -> Result<Principal, Refusal> {
        if now() >= token.expires {
            let reason = format!("the access token {} has expired", token.name);
            return Err(Refusal::new(RefusalKind::Ended, Refused::Expired.word(), reason));
        }
        let rules = self.rules.load_full();
        rules.managed.check_issued(&token.owner, token.created)?;
        if token.is_exchanged {
            rules.managed.check_issued(&token.created_by, token.created)?;
        } else if let Some(keeper) = token.departed_keeper(&rules.managed) {
            return Err(Refusal::ended(format_args!(
                "the access token {} is suspended, since {keeper} may have a copy: revoke it, or run `gossamer \
                 access-token resume {} --owner {}`",
                token.name, token.name, token.owner
            )));
        }
        match token.owner.parse() {
            Ok(Principal::Admin) => self.stamped_administrator(&token.stamp),
            Ok(Principal::User(user)) if user.team().is_some() => {
                let is_member =
                    rules.managed.teams.robot(&user.name).is_some_and(|it| it.stamp == token.stamp);
                is_member
                    .then_some(Principal::User(user))
                    .ok_or_else(|| Refusal::ended("the robot has left its team"))
            }
            Ok(Principal::User(user)) if user.is_robot() => Ok(Principal::User(user)),
            Ok(Principal::User(user)) if user.kind == UserKind::Password => {
                self.stamped_account(&user.name, Some(&token.stamp))
            }
            Ok(_) | Err(_) => {
                let user = self.signed_in(&token.owner).await?;
                let owner = (user.stamp == token.stamp).then(|| user.principal());
                owner.ok_or_else(|| Refusal::ended("the name of the owner belongs to another person now"))
            }
        }
    }

    pub(super) async fn record_uses(&self) {
        loop {
            tokio::time::sleep(RECORD_USES_EVERY).await;
            let uses = std::mem::take(&mut *self.uses.lock().unwrap_or_else(PoisonError::into_inner));
            for (id, at) in uses {
                // The failure is logged, and the token's next use is noted again.
                if self.record_use(&id, at).await.is_err() {
                    tokio::time::sleep(Duration::from_secs(USE_SECONDS)).await;
                    break;
                }
            }
        }
    }

    async fn record_use(&self, id: &str, at: u64) -> Result<(), StoreError> {
        if let Some(mut stored) = self.store.get::<AccessToken>(id).await? {
            stored.record.last_used = stored.record.last_used.max(Some(at));
            self.store.update(&mut stored).await?;
        }
        Ok(())
    }
}
