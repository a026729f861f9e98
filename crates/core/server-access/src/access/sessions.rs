//! Issues sessions and the tokens of the token server, and ends them with the credential for which they were issued.

use std::sync::Arc;

use gossamer_access::jws::Refused;
use gossamer_access::scope::{Kind, Scope, Verb};
use gossamer_access::token::{Claims, Use};
use serde::{Deserialize, Serialize};

use super::access_tokens::AccessToken;
use super::authentication::issuer_stamp;
use super::login::Credential;
use super::principal::LDAP;
use super::store::Record;
use super::tokens::{self, Bearer};
use super::{
    Access, Action, IssueError, Issued, Login, Principal, Refusal, StoreError, User, UserKind, now, user,
};

/// Values of the claim `kind`. They are no principal's.
const OF_ACCESS_TOKEN: &str = "access_token";
const OF_SIGN_IN: &str = "sign_in";

/// The stamp of a session whose principal an embedding program has supplied.
const UNKNOWN_CREDENTIAL: &str = "unknown";

/// How long a logout is kept after the end of its session, for cores whose clocks are behind.
const LOGOUT_KEPT_SECONDS: u64 = 24 * 60 * 60;

#[derive(Serialize, Deserialize)]
struct Logout {
    owner: String,
    until: u64,
}

impl Record for Logout {
    const KIND: &str = "logout";
    const OUTLASTS_OUTAGE: bool = true;

    fn owner(&self) -> &str {
        &self.owner
    }

    fn kept_until(&self) -> u64 {
        self.until.saturating_add(LOGOUT_KEPT_SECONDS)
    }
}

// === issuing ===

impl Access {
    /// Reduces the requested scopes to what `principal` may do. The protocol leaves the rest out instead of refusing
    /// it.
    pub async fn grant(&self, principal: &Principal, asked: Vec<Scope>) -> Vec<Scope> {
        let mut granted = Vec::new();
        for scope in asked {
            let mut actions = Vec::new();
            for verb in &scope.actions {
                if self.may_in_scope(principal, &scope, *verb).await {
                    actions.push(*verb);
                }
            }
            if !actions.is_empty() {
                granted.push(Scope { actions, ..scope });
            }
        }
        granted
    }

    async fn may_in_scope(&self, principal: &Principal, scope: &Scope, verb: Verb) -> bool {
        let needed: &[Action] = match (scope.kind, verb) {
            (Kind::Registry, _) => return self.may_everywhere(principal, Action::List).await,
            (Kind::Repository, Verb::Pull) => &[Action::Pull],
            (Kind::Repository, Verb::Push) => &[Action::Push],
            (Kind::Repository, Verb::Delete) => &[Action::Delete],
            (Kind::Repository, Verb::All) => &[Action::Pull, Action::Push, Action::Delete],
        };
        let Ok(repository) = scope.name.parse() else { return false };
        self.require(principal, needed, &repository).await.is_ok()
    }

    /// Issues a token that ends with the login's credential and session. None if there is no token server, or if the
    /// principal cannot have a token.
    pub fn issue_to(
        &self,
        login: &Login,
        usage: Use,
        access: Vec<Scope>,
    ) -> Result<Option<Issued>, IssueError> {
        let Some((tokens, bearer)) = self.token_server().zip(bearer(login)) else { return Ok(None) };
        // Refresh tokens are for passwords only: other credentials expire, and must be presented again.
        if usage == Use::Refresh && !(is_account(&login.principal) && tokens.refreshes()) {
            return Ok(None);
        }
        tokens.issue(usage, bearer, access).map(Some)
    }

    /// A token with all rights of a login, which ends with its credential.
    pub fn begin_session(&self, login: &Login) -> Result<Option<Issued>, IssueError> {
        let tokens = self.tokens.as_ref().filter(|_| !login.principal.is_anonymous());
        let Some((tokens, mut bearer)) = tokens.zip(bearer(login)) else { return Ok(None) };
        if bearer.session.is_none() {
            let id = gossamer_server_base::random::hex(tokens::ID_BYTES).ok_or(IssueError::NoRandomness)?;
            // An operator must be able to open the console while the catalog is away.
            self.store.note_absent::<Logout>(&id);
            bearer.session = Some(id);
            bearer.stamp.get_or_insert_with(|| UNKNOWN_CREDENTIAL.to_owned());
        }
        tokens.issue(Use::Access, bearer, vec![tokens::session()]).map(Some)
    }

    /// Ends a session at every core, with the tokens that were issued to it. False if the login is no session.
    pub async fn end_session(&self, login: &Login) -> Result<bool, StoreError> {
        let session = login.session.as_ref().filter(|_| !login.principal.is_of_token_server());
        let Some((id, until)) = session.zip(login.until) else { return Ok(false) };
        // The token that stands for a password has the id of its session.
        if let Some(stored) = self.store.get::<AccessToken>(id).await? {
            return self.revoke(id, &stored.record).await.map(|()| true);
        }
        self.log_out(id, login.principal.name().into_owned(), until).await.map(|()| true)
    }

    /// Ends the tokens that were issued to the session with this id.
    pub(super) async fn log_out(&self, id: &str, owner: String, until: u64) -> Result<(), StoreError> {
        self.store.put_for_good(id, Logout { owner, until }).await
    }
}

fn is_account(principal: &Principal) -> bool {
    matches!(principal, Principal::User(user) if user.kind == UserKind::Password)
}

/// What a token says about a login; `None` if it cannot have one.
pub(super) fn bearer(Login { principal, until, credential, session }: &Login) -> Option<Bearer> {
    // A token of the token server cannot be exchanged for another one, and nodes of the mesh have certificates.
    principal.as_holder().filter(|_| !principal.is_of_token_server())?;
    let (kind, stamp, groups) = match (credential, principal.restrictions()) {
        (_, Some(restrictions)) => (OF_ACCESS_TOKEN, Some(restrictions.id()), &[][..]),
        (Credential::SignIn(id), None) => (OF_SIGN_IN, Some(id.as_str()), &[][..]),
        // An embedding program has supplied the principal, and nothing would end the token with the user.
        (Credential::Stamped(_), None) if principal.name().starts_with(LDAP) => return None,
        (Credential::Stamped(stamp), None) if is_account(principal) => {
            (principal.kind(), Some(stamp.as_deref()?), &[][..])
        }
        (Credential::Stamped(stamp), None) => (principal.kind(), stamp.as_deref(), principal.groups()),
    };
    Some(Bearer {
        name: principal.name().into_owned(),
        kind: kind.to_owned(),
        groups: groups.to_vec(),
        stamp: stamp.map(str::to_owned),
        until: *until,
        session: session.clone(),
        session_seconds: until.filter(|_| kind == OF_SIGN_IN).map(|until| until.saturating_sub(now())),
    })
}

// === checking ===

impl Access {
    /// Authenticates with a token that a core of this mesh has signed.
    pub(super) async fn by_issued_token(&self, text: &str) -> Result<Login, Refusal> {
        let claims = self.tokens.as_ref().ok_or(Refused::Issuer)?.verify(text, Use::Access)?;
        if claims.access.iter().any(super::links::is_link) {
            return Err(Refused::Claim("access").into());
        }
        let login = self.issued_to(&claims).await.map_err(|refusal| refusal.of_account(&claims.sub))?;
        if claims.access.iter().any(tokens::is_session) {
            return Ok(login);
        }
        self.token_server().ok_or(Refused::Issuer)?;
        Ok(Login {
            principal: login.principal.scoped_to(&claims.access).ok_or(Refused::Claim("kind"))?,
            ..login
        })
    }

    /// The login that a refresh token was issued to.
    pub async fn by_refresh_token(&self, text: &str) -> Result<Login, Refusal> {
        let claims = self.token_server().ok_or(Refused::Issuer)?.verify(text, Use::Refresh)?;
        let login = self.issued_to(&claims).await.map_err(|refusal| refusal.of_account(&claims.sub))?;
        self.admit(Login { until: login.until.filter(|_| login.session.is_some()), ..login })
    }

    /// The login to which a verified token was issued, as it is now.
    pub(super) async fn issued_to(&self, claims: &Claims) -> Result<Login, Refusal> {
        let session = tokens::session_id(claims);
        if let Some(id) = session
            && (now() >= claims.exp || self.store.recent::<Logout>(id).await?.is_some())
        {
            return Err(Refusal::ended("the session has expired, or was ended by a logout"));
        }
        self.rules.load().managed.check_issued(&claims.sub, claims.iat)?;
        let stamp = claims.stamp.as_deref().unwrap_or_default();
        let login = match claims.kind.as_str() {
            OF_ACCESS_TOKEN => self.resume_access_token(stamp).await?,
            OF_SIGN_IN => self.resume_sign_in(&claims.sub, stamp).await?,
            _ => Login::stamped(self.stamped_principal(claims).await?, claims.stamp.clone()),
        };
        Ok(Login { until: Some(claims.exp), session: session.map(str::to_owned), ..login })
    }

    async fn stamped_principal(&self, claims: &Claims) -> Result<Principal, Refusal> {
        let named: Principal = claims.sub.parse().map_err(|_| Refused::Claim("sub"))?;
        let stamp = claims.stamp.as_deref();
        let is_session = tokens::session_id(claims).is_some();
        if named.kind() != claims.kind {
            return Err(Refused::Claim("kind").into());
        }
        // Cores of 0.1.0 stamp only what they issue for passwords. Their other sessions last their time, as they do there.
        let stamp = stamp.filter(|stamp| *stamp != UNKNOWN_CREDENTIAL);
        let read = match &named {
            Principal::User(read) => read,
            Principal::Anonymous => return Ok(named),
            Principal::Admin => return stamp.map_or(Ok(named), |stamp| self.stamped_administrator(stamp)),
            Principal::Plugin(_) | Principal::Core | Principal::Scoped(_) => {
                return Err(Refused::Claim("kind").into());
            }
        };
        let holds = match read.kind {
            UserKind::Password => return self.stamped_account(&read.name, stamp),
            UserKind::Oidc => {
                self.check_name_kept(&claims.sub, claims.iat).await?;
                self.is_issuer_unchanged(read, stamp).await?
            }
            UserKind::Certificate => {
                !is_session
                    || stamp.is_none()
                    || self.client_authorities.as_ref().is_some_and(|file| Some(file.get().as_str()) == stamp)
            }
        };
        let user = holds.then(|| Arc::new(User { groups: claims.groups.clone(), ..User::clone(read) }));
        user.map(Principal::User)
            .ok_or_else(|| Refusal::ended("the issuer of the credential, or its key, has changed"))
    }

    async fn is_issuer_unchanged(&self, user: &User, stamp: Option<&str>) -> Result<bool, Refused> {
        let rules = self.rules.load_full();
        let source = user.name.split_once('/').and_then(|(issuer, _)| rules.issuers.source(issuer));
        let Some((source, stamp)) = source.zip(stamp) else { return Ok(source.is_some()) };
        let Some(key) = stamp.strip_prefix(&issuer_stamp(source.issuer())) else { return Ok(false) };
        source.publishes(Some(key).filter(|key| !key.is_empty())).await.ok_or(Refused::NoKeys)
    }

    pub(super) fn stamped_administrator(&self, stamp: &str) -> Result<Principal, Refusal> {
        let administrator = self.administrators.have(stamp).then_some(Principal::Admin);
        administrator.ok_or_else(|| Refusal::ended("the administrator's token has been replaced"))
    }

    /// An account as it is now. One that was removed and added again has another stamp, as after a new password.
    pub(super) fn stamped_account(&self, name: &str, stamp: Option<&str>) -> Result<Principal, Refusal> {
        match self.rules.load().find(name) {
            Some(known) if stamp == Some(&known.stamp()) => Ok(Principal::User(user(&known))),
            Some(_) => Err(Refusal::ended("the password of the account has changed")),
            None => Err(Refusal::ended("the account has been removed")),
        }
    }
}
