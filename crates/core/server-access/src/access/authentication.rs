//! Finds out who has sent credentials.

use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;

use gossamer_access::accounts::Name;
use gossamer_access::jws::{Refused, TOKEN_BYTES_MAX, Unverified};
use gossamer_access::oidc::Issuer;
use gossamer_access::{KnownUser, TooBusy, WatchError, Watched, token};
use gossamer_oci::refusal::Code;
use tokio::time::{Instant, sleep_until};

use super::access_tokens::Secret;
use super::admin_token::TOKEN_CHARACTERS_MIN;
use super::login::stamp;
use super::throttle::Attempt;
use super::{
    Access, AdminToken, Administrators, Credentials, Login, Principal, Refusal, RefusalKind, Rules,
    TOKEN_USER, User, UserKind, now, user,
};

/// The command line recognises the beginning.
const TEMPORARY: &str = "the password is temporary: choose your own with `gossamer login --user NAME`";

impl Access {
    /// The login for the value of an `Authorization` header. The admin token counts as a bearer token, and as the password
    /// of any basic user. The caller logs a refusal.
    pub async fn identify(&self, authorization: &str, client: Option<IpAddr>) -> Result<Login, Refusal> {
        match Credentials::parse(authorization) {
            Some(Credentials::Bearer(token)) => self.admit(self.by_token(&token).await?),
            // This is how podman and skopeo answer a basic challenge if they have no credentials.
            Some(Credentials::Basic { name, password }) if name.is_empty() && password.is_empty() => {
                Ok(Login::stamped(Principal::Anonymous, None))
            }
            Some(Credentials::Basic { name, password }) => self.by_password(&name, &password, client).await,
            // cargo and gem send a token without a scheme.
            None if !authorization.contains(' ') => self.admit(self.by_token(authorization).await?),
            None => Err(Refusal::wrong(
                "scheme",
                "Authorization is malformed, too long, or neither Basic nor Bearer",
            )),
        }
    }

    pub async fn by_password(
        &self,
        name: &str,
        password: &str,
        client: Option<IpAddr>,
    ) -> Result<Login, Refusal> {
        let rules = self.rules.load_full();
        if self.administrators.accept(password) {
            return Ok(administrator(password));
        } else if let Some(secret) = Secret::parse(if password.is_empty() { name } else { password }) {
            return self.admit(self.by_access_token(&secret).await?);
        } else if name == TOKEN_USER && !rules.issuers.is_empty() {
            return self.by_issuer(&parse(password)?).await;
        }
        if let Some(login) = self.by_directory(&rules, Attempt::new(name, password, client)).await {
            return self.admit(login?);
        }
        let known = self.check_password(name, password, client).await?;
        if rules.managed.is_temporary(&known.account) {
            return Err(Refusal::ended(TEMPORARY).with_code(Code::TemporaryPassword).of_account(name));
        }
        Ok(Login::stamped(Principal::User(user(&known)), Some(known.stamp())))
    }

    /// The account with this password, also if that is a temporary one.
    pub async fn check_password(
        &self,
        name: &str,
        password: &str,
        client: Option<IpAddr>,
    ) -> Result<KnownUser, Refusal> {
        let rules = self.rules.load_full();
        let checked = self.by_account(&rules, Attempt::new(name, password, client)).await;
        let known = checked.map_err(|refusal| refusal.of_account(loggable(&rules, name, password)))?;
        rules.admit(&Principal::User(user(&known)))?;
        Ok(known)
    }

    /// Refuses a user whose credentials are right, but who may not log in.
    pub fn admit(&self, login: Login) -> Result<Login, Refusal> {
        self.rules.load().admit(&login.principal).map(|()| login)
    }

    async fn by_account(&self, rules: &Rules, attempt: Attempt<'_>) -> Result<KnownUser, Refusal> {
        let wrong = |reason| Refusal::wrong("password", reason);
        let Some(stand_in) = &rules.stand_in else {
            return Err(wrong("it is no valid token, and there are no accounts"));
        };
        self.await_admission(&attempt).await?;
        self.await_turn(&attempt).await?;
        let checked =
            rules.logins.check(attempt.name, rules.find(attempt.name), stand_in, attempt.password).await;
        let known = checked.map_err(|TooBusy| busy("too many passwords are waiting to be checked"))?;
        self.throttle.note(&attempt, known.is_some(), Instant::now().into_std());
        match known {
            Some(known) => Ok(known),
            None if rules.find(attempt.name).is_some() => Err(wrong("the password is wrong")),
            None => Err(wrong("there is no such account")),
        }
    }

    /// A password that was right skips the queue of [`await_turn`](Self::await_turn). Without this, it could be guessed
    /// as fast as requests are refused.
    pub(super) async fn await_admission(&self, attempt: &Attempt<'_>) -> Result<(), Refusal> {
        let admitted = self.throttle.admission(attempt, Instant::now().into_std());
        await_time(admitted, "too many passwords come from this address: wait, or use an access token").await
    }

    pub(super) async fn await_turn(&self, attempt: &Attempt<'_>) -> Result<(), Refusal> {
        let turn = self.throttle.turn(attempt, Instant::now().into_std());
        await_time(turn, "too many wrong passwords come from this address: wait, or use an access token")
            .await
    }

    async fn by_token(&self, text: &str) -> Result<Login, Refusal> {
        if self.administrators.accept(text) {
            return Ok(administrator(text));
        } else if let Some(secret) = Secret::parse(text) {
            return self.by_access_token(&secret).await;
        }
        let token = parse(text)?;
        if token::is_ours(&token) { self.by_issued_token(text).await } else { self.by_issuer(&token).await }
    }

    async fn by_issuer(&self, token: &Unverified<'_>) -> Result<Login, Refusal> {
        let rules = self.rules.load_full();
        let holder = rules.issuers.verify(token, now()).await?;
        let source = rules.issuers.source(&holder.issuer).ok_or(Refused::Issuer)?;
        let stamp = issuer_stamp(source.issuer()) + token.header("kid").unwrap_or_default();
        let until = Some(holder.expires);
        let principal = Principal::User(Arc::new(User::of_issuer(holder)));
        self.admit_holder(&principal, token).await?;
        Ok(Login { until, ..Login::stamped(principal, Some(stamp)) })
    }

    /// The login of a principal that is known already, such as by a client certificate.
    pub fn login_of(&self, principal: Principal, until: Option<u64>) -> Login {
        let stamp = if let Principal::User(user) = &principal {
            match user.kind {
                UserKind::Password => self.rules.load().find(&user.name).map(|known| known.stamp()),
                UserKind::Certificate => {
                    self.client_authorities.as_ref().map(|file| String::clone(&file.get()))
                }
                UserKind::Oidc => None,
            }
        } else {
            None
        };
        Login { until, ..Login::stamped(principal, stamp) }
    }

    /// Ends the sessions of client certificates whenever this file of their authorities changes.
    pub fn watching_authorities(self, path: Option<&Path>) -> Result<Self, WatchError> {
        let parse = |files: &[Vec<u8>]| Ok::<_, String>(stamp([&*String::from_utf8_lossy(&files.concat())]));
        let client_authorities = path.map(|path| Watched::open(vec![path.to_owned()], parse)).transpose()?;
        Ok(Self { client_authorities, ..self })
    }
}

/// `time` is none if too many wait already.
async fn await_time(time: Option<std::time::Instant>, crowded: &str) -> Result<(), Refusal> {
    let time = Instant::from(time.ok_or_else(|| busy(crowded))?);
    if time > Instant::now() {
        sleep_until(time).await;
    }
    Ok(())
}

pub(super) fn busy(reason: &str) -> Refusal {
    Refusal::new(RefusalKind::Busy, "busy", reason)
}

/// Changes with the settings that decide who the users of an issuer are.
pub(super) fn claims_stamp(issuer: &Issuer) -> String {
    let required = issuer.require.iter().flat_map(|(claim, value)| [claim.as_str(), value]);
    let groups_claim = issuer.groups_claim.as_deref().unwrap_or_default();
    stamp([&issuer.issuer, &issuer.subject_claim, groups_claim].into_iter().chain(required))
}

/// Changes with the settings that decide which tokens of an issuer are valid.
pub(super) fn issuer_stamp(issuer: &Issuer) -> String {
    stamp(issuer.audience.iter().map(String::as_str).chain([&*claims_stamp(issuer)]))
}

fn administrator(token: &str) -> Login {
    Login::stamped(Principal::Admin, Some(Administrators::stamp(&AdminToken::of(token))))
}

pub(super) fn parse(text: &str) -> Result<Unverified<'_>, Refusal> {
    let malformed = Refused::Malformed.word();
    if text.len() > TOKEN_BYTES_MAX {
        let reason =
            format!("the token has more than {TOKEN_BYTES_MAX} bytes: have its issuer name fewer groups");
        return Err(Refusal::new(RefusalKind::Ended, malformed, reason));
    } else if !text.contains('.') {
        return Err(Refusal::wrong(
            malformed,
            "it is not the administrator's token, a whole access token or a JWT",
        ));
    }
    Ok(Unverified::parse(text)?)
}

/// The name, unless it may be a token, or a password in the wrong field.
fn loggable<'a>(rules: &Rules, name: &'a str, password: &str) -> &'a str {
    let is_like_name =
        name.parse::<Name>().is_ok() && (name.len() < TOKEN_CHARACTERS_MIN || name.contains('@'));
    let is_misplaced = password.is_empty() || rules.find(password).is_some();
    if rules.find(name).is_some() || (is_like_name && !is_misplaced) { name } else { "***" }
}
