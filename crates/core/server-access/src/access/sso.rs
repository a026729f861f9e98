//! Single sign-on: signs people in at a provider, and keeps what it has last said of them for their sessions and tokens.
//! The users of a directory are kept in the same way.

mod census;
mod config;
mod deployers;
mod directory;
mod issuer;
mod recheck;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use gossamer_access::jws::{Refused, Unverified};
pub use gossamer_access::oidc::code_flow::Flow;
use gossamer_access::oidc::code_flow::{FlowError, GrantedUser};
use gossamer_node::Chain;
use gossamer_server_base::{info, random, warn};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::time::timeout;
use url::Url;

pub use config::Config;
pub(super) use config::Provider;

use self::issuer::Issuer;
use super::login::{Credential, stamp};
use super::store::Record;
use super::tokens::ID_BYTES;
use super::{Access, Login, Principal, Refusal, RefusalKind, Rules, StoreError, User, now};

/// How long `doctor` waits for the records of the users.
const CENSUS_TIMEOUT: Duration = Duration::from_secs(5);

/// What a provider or a directory has last said of a user. Times are in seconds since 1970.
#[derive(Serialize, Deserialize)]
pub(super) struct SignedIn {
    /// The name of the principal.
    name: String,
    groups: Vec<String>,
    /// Of the provider's own id for the person.
    pub(super) stamp: String,
    /// Of the issuer's settings, by which the claims were read.
    claims_stamp: String,
    /// Sessions name it. None once the provider has withdrawn the sign-in, so that they stay ended after the next.
    id: Option<String>,
    sessions_end: u64,
    /// Zero while the user is suspended.
    confirmed: u64,
    kept_until: u64,
    /// Of no use without the client's secret.
    refresh_token: Option<String>,
    next_check: u64,
    failure: Option<census::Failure>,
}

/// What a provider sends the browser back with.
pub struct Callback<'a> {
    pub code: &'a str,
    /// The provider's name for itself (RFC 9207).
    pub iss: Option<&'a str>,
}

impl Record for SignedIn {
    const KIND: &str = "user";
    const OUTLASTS_OUTAGE: bool = true;

    fn owner(&self) -> &str {
        &self.name
    }

    fn kept_until(&self) -> u64 {
        self.kept_until
    }
}

impl SignedIn {
    fn confirmed_now(provider: &Provider, GrantedUser { holder, id }: GrantedUser) -> Self {
        let now = now();
        let user = User::of_issuer(holder);
        Self {
            name: format!("oidc/{}", user.name),
            groups: user.groups,
            stamp: provider.person(&id),
            claims_stamp: provider.claims_stamp.clone(),
            id: None,
            sessions_end: now + u64::from(provider.config.session_seconds),
            confirmed: now,
            kept_until: now + u64::from(provider.config.unconfirmed_seconds_max),
            refresh_token: None,
            next_check: now + provider.config.recheck_seconds().unwrap_or_default(),
            failure: None,
        }
    }

    /// Takes over what an earlier sign-in of the same person has left.
    fn inherit(&mut self, earlier: Self, earlier_holds: bool) {
        if earlier.stamp != self.stamp {
            return;
        }
        self.id = earlier.id.filter(|_| earlier_holds);
        // Google sends a refresh token only after it has asked for consent.
        self.refresh_token = self.refresh_token.take().or(earlier.refresh_token);
    }

    pub(super) fn principal(&self) -> Principal {
        Principal::User(Arc::new(User::vouched_for(&self.name, self.groups.clone())))
    }

    fn login(&self, id: String) -> Login {
        Login {
            principal: self.principal(),
            until: Some(self.sessions_end),
            credential: Credential::SignIn(id),
            session: None,
        }
    }

    /// Ends the sessions, and suspends the access tokens until the next sign-in.
    fn end(&mut self, reason: &str) {
        info!(user = self.name, reason, "Ended the sessions of a user, and suspended the access tokens");
        self.id = None;
        self.refresh_token = None;
    }

    fn holds(&self, issuer: Issuer<'_>) -> bool {
        self.id.is_some()
            && !self.is_suspended()
            && self.claims_stamp == issuer.claims_stamp()
            && now().saturating_sub(self.confirmed) < issuer.unconfirmed_seconds_max()
    }
}

impl Provider {
    /// Tells the account with this `sub` from all others, also from those of other providers.
    fn person(&self, subject: &str) -> String {
        stamp([&*self.client.issuer().issuer, subject])
    }
}

impl From<FlowError> for Refusal {
    fn from(error: FlowError) -> Self {
        match error {
            FlowError::Provider(_) | FlowError::Ambiguous(_) => {
                Self::new(RefusalKind::Unavailable, "provider", Chain(&error))
            }
            FlowError::Claims(reason) => Self::ended(Self::from(reason).into_reason()),
            FlowError::Ended(_) | FlowError::Excluded { .. } | FlowError::TooManyGroups => Self::ended(error),
        }
    }
}

impl Access {
    /// The names of the issuers at which people can sign in.
    pub fn sso_issuers(&self) -> Vec<String> {
        self.rules.load().providers.iter().map(|provider| provider.config.issuer.clone()).collect()
    }

    /// Why providers cannot be used: they do not respond, or there are users about whom they cannot be asked.
    pub async fn provider_outages(&self) -> Vec<String> {
        let rules = self.rules.load_full();
        let probes: Vec<_> = rules.providers.iter().map(|provider| provider.client.probe()).collect();
        let (probes, censuses) =
            tokio::join!(futures::future::join_all(probes), self.censuses_for_doctor(&rules));
        let mut outages = Vec::new();
        for (provider, probe) in rules.providers.iter().zip(probes) {
            let issuer = &provider.config.issuer;
            let reasons = match probe {
                Ok(()) => censuses.get(issuer).map(census::Census::problems).unwrap_or_default(),
                Err(error) => vec![Chain(&error).to_string()],
            };
            outages.extend(reasons.iter().map(|reason| format!("{issuer}: {reason}")));
        }
        outages
    }

    /// A catalog that does not answer has a finding of its own.
    pub(super) async fn censuses_for_doctor(&self, rules: &Rules) -> recheck::Censuses {
        timeout(CENSUS_TIMEOUT, self.censuses(rules)).await.ok().and_then(Result::ok).unwrap_or_default()
    }

    /// Where a browser signs in.
    pub async fn sign_in_url(&self, issuer: &str, flow: Flow<'_>, state: &str) -> Result<Url, Refusal> {
        let rules = self.rules.load_full();
        let Provider { client, config, .. } = rules.provider(issuer)?;
        Ok(client.authorization_url(flow, &config.scopes, state, &config.parameters()).await?)
    }

    /// Finishes a sign-in. From now on, all sessions and access tokens of the user have the groups that it names.
    pub async fn sign_in(
        &self,
        issuer: &str,
        flow: Flow<'_>,
        callback: Callback<'_>,
    ) -> Result<Login, Refusal> {
        let rules = self.rules.load_full();
        let provider = rules.provider(issuer)?;
        if callback.iss.is_some_and(|iss| iss != provider.client.issuer().issuer) {
            return Err(Refusal::ended("the code is from another provider"));
        }
        let grant = provider.client.exchange(flow, callback.code).await?;
        let granted = provider.client.user(&grant, Some(flow), now()).await;
        if let Err(FlowError::Excluded { user, .. }) = &granted {
            self.exclude(SignedIn::confirmed_now(provider, GrantedUser::clone(user))).await?;
        }
        let mut user = SignedIn::confirmed_now(provider, granted?);
        user.refresh_token = grant.refresh_token;
        if let Err(refusal) = rules.admit(&user.principal()) {
            self.exclude(user).await?;
            return Err(refusal);
        }
        self.claim_name(&user.name, &user.stamp, now()).await?;
        if let Some(earlier) = self.store.get::<SignedIn>(&user.name).await? {
            let holds = earlier.record.holds(Issuer::Provider(provider));
            user.inherit(earlier.record, holds);
        }
        if provider.config.recheck_seconds().is_none() {
            user.refresh_token = None;
        } else if user.refresh_token.is_none() {
            warn!(
                user = user.name,
                "The provider gave no refresh token, so it cannot be asked about the user again"
            );
        }
        user.id = user.id.or_else(|| random::hex(ID_BYTES));
        let login =
            user.login(user.id.clone().ok_or_else(|| Refusal::ended("the system returned no random bytes"))?);
        self.store.put(&user.name.clone(), user).await?;
        Ok(login)
    }

    /// Admits the holder of an issuer's verified token. If people sign in at that issuer, the name must be theirs.
    pub(super) async fn admit_holder(
        &self,
        holder: &Principal,
        token: &Unverified<'_>,
    ) -> Result<(), Refusal> {
        let rules = self.rules.load_full();
        rules.admit(holder)?;
        let name = holder.name();
        let Ok(Issuer::Provider(provider)) = rules.issuer_of(&name) else { return Ok(()) };
        let subject = token.claims().get("sub").and_then(Value::as_str).ok_or(Refused::Claim("sub"))?;
        let issued = token.claims().get("iat").and_then(Value::as_u64).unwrap_or_else(now);
        // Boxed, because the future of every request would otherwise have room for it.
        Box::pin(self.claim_name(&name, &provider.person(subject), issued)).await
    }

    /// For a token that was issued in exchange for an issuer's, and so does not say which person it is for.
    pub(super) async fn check_name_kept(&self, name: &str, issued: u64) -> Result<(), Refusal> {
        let has_sign_on = self.rules.load().issuer_of(name).is_ok();
        if has_sign_on && self.has_passed_on(name, issued).await? {
            return Err(Refusal::ended("an administrator has freed the user's name since: log in again"));
        }
        Ok(())
    }

    /// Ends what an earlier sign-in of this person has begun.
    async fn exclude(&self, user: SignedIn) -> Result<(), StoreError> {
        match self.store.get::<SignedIn>(&user.name).await? {
            Some(earlier) if earlier.record.stamp == user.stamp => {
                self.store.remove::<SignedIn>(&user.name).await
            }
            Some(_) | None => Ok(()),
        }
    }

    /// For a token that was issued to a sign-in.
    pub(super) async fn resume_sign_in(&self, name: &str, id: &str) -> Result<Login, Refusal> {
        let mut user = self.signed_in(name).await?;
        if user.id.as_deref() != Some(id) {
            // The sign-in may have been made at another core a moment ago.
            self.store.forget::<SignedIn>(name);
            user = self.signed_in(name).await?;
        }
        let login = user.id.clone().filter(|current| current == id).map(|id| user.login(id));
        login.ok_or_else(|| Refusal::ended("the sign-in has ended at the provider"))
    }

    /// Whether a provider or a directory has withdrawn the sign-in of this principal.
    pub(in crate::access) async fn is_dropped(&self, name: &str) -> Result<bool, super::StoreError> {
        Ok(self.store.get::<SignedIn>(name).await?.is_some_and(|user| user.record.id.is_none()))
    }

    /// The user with this principal, if the provider still confirms them and the name is still theirs.
    pub(super) async fn signed_in(&self, name: &str) -> Result<Arc<SignedIn>, Refusal> {
        let rules = self.rules.load_full();
        let issuer = rules.issuer_of(name)?;
        if let Some(user) = self.store.recent::<SignedIn>(name).await?
            && user.holds(issuer)
            && !self.has_lost_name(name, &user.stamp).await?
        {
            return Ok(user);
        }
        // The user may be about to sign in at another core, and to come here next.
        self.store.forget::<SignedIn>(name);
        Err(Refusal::ended(match issuer {
            Issuer::Provider(_) => {
                format!("{name} must sign in again, in the console or with `gossamer login --sso`")
            }
            Issuer::Directory(_) => format!(
                "the directory has not confirmed {name}, who must log in again. `gossamer user lookup` shows whether they can"
            ),
        }))
    }
}
