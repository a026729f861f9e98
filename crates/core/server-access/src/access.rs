//! Authentication and authorisation: who sends a request, and whether `authz.rego` allows it.

pub mod access_tokens;
mod admin_token;
mod administrators;
mod authentication;
mod authz;
pub mod beskar;
mod blobs;
mod config;
mod configure;
mod credentials;
pub mod deferred;
mod delegation;
mod directories;
mod index;
mod last_login;
mod links;
mod lint;
mod login;
pub mod managed;
mod memo;
mod missing;
mod names;
mod parts;
mod plugins;
mod prefixes;
mod principal;
mod readers;
mod restrictions;
pub mod revocations;
mod rules;
mod sessions;
pub mod settings;
pub mod sso;
mod store;
pub mod teams;
#[cfg(test)]
mod tests;
mod throttle;
mod tokens;

use std::sync::{Arc, LazyLock, Mutex, PoisonError};

use arc_swap::ArcSwap;
use gossamer_access::oidc::InvalidIssuer;
use gossamer_access::{KnownUser, Watched};
use gossamer_identity::Identity;
use gossamer_oci::{PluginName, RepositoryName, Tag};
use gossamer_policy::{Policy, Trail};
use gossamer_registry::Registry;
use serde::Serialize;
use time::OffsetDateTime;
use tokio_util::sync::CancellationToken;

pub use admin_token::{AdminToken, AdminTokenError};
pub use administrators::Administrators;
pub use authz::AuthzError;
pub use authz::read_policy;
pub use config::{Mode, TokensConfig};
pub use credentials::Credentials;
pub use delegation::{Delegation, Purpose};
pub use directories::{DirectoryOutage, Lookup};
pub use last_login::LastLogin;
pub use login::{Login, Refusal, RefusalKind};
pub use missing::Missing;
pub use principal::{Holder, InvalidPrincipal, Principal, User, UserKind};
pub use restrictions::Restrictions;
pub use rules::Rules;
pub use store::StoreError;
pub use tokens::{IssueError, Issued, Tokens};

use authz::Question;
use delegation::LargeUsers;
use settings::Right;
use store::Store;
use throttle::Throttle;

/// Stands for every tag in questions to the built-in policy.
static ANY_TAG: LazyLock<Option<Tag>> = LazyLock::new(|| "latest".parse().ok());

/// The user name with which a token of a configured issuer is accepted as a password, for clients that support only
/// passwords.
pub const TOKEN_USER: &str = "jwt";

/// The right to store what a plugin runs as code.
pub(crate) const DEPLOY: &str = "deploy";

/// The kind of access that a request needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Action {
    /// Read blobs, manifests, tags or referrers, or a plugin's files.
    Pull,
    /// Upload content that has no tag yet, or call a plugin's API in a way that may change state.
    Push,
    /// Create a tag, or set an existing one to the manifest that it already points at.
    Create,
    /// Move a tag to another manifest.
    Update,
    /// Remove a blob, manifest, tag or repository.
    Delete,
    /// Read the catalog of repositories.
    List,
    /// Use the admin API.
    Administer,
}

/// Why access control could not be set up.
#[derive(Debug, thiserror::Error)]
pub enum AccessError {
    #[error("access.mode = \"open\" is allowed on loopback only, not on {0}")]
    OpenToTheWorld(std::net::SocketAddr),
    #[error("cannot load or create the admin token")]
    AdminToken(#[from] AdminTokenError),
    #[error("cannot use the access policy or the admission policy")]
    Authz(#[from] AuthzError),
    #[error("cannot use an issuer")]
    Issuer(#[from] InvalidIssuer),
}

/// Authenticates principals and decides what they may do. Decisions are remembered if they depend only on
/// principal, action, repository and tag.
#[derive(Debug)]
pub struct Access {
    rules: ArcSwap<Rules>,
    /// A reload and a change of resources each replace `rules` with a changed copy.
    replacing: Mutex<()>,
    administrators: Administrators,
    tokens: Option<Tokens>,
    large_users: LargeUsers,
    parts: parts::PartFinder,
    interests: plugins::Interests,
    store: Store,
    throttle: Arc<Throttle>,
    uses: access_tokens::Uses,
    creating_token: tokio::sync::Mutex<()>,
    /// Changes with `tls.client_authorities`.
    client_authorities: Option<Watched<String>>,
}

// === impl Action ===

impl Action {
    /// The name of the right, as in a rule.
    pub fn word(self) -> &'static str {
        match self {
            Self::Pull => "pull",
            Self::Push => "push",
            Self::Create => "create",
            Self::Update => "update",
            Self::Delete => "delete",
            Self::List => "list",
            Self::Administer => "administer",
        }
    }
}

// === impl Access ===

impl Access {
    pub fn with(
        rules: Rules,
        tokens: &TokensConfig,
        administrators: Administrators,
        identity: Option<Identity>,
    ) -> Self {
        Self {
            rules: ArcSwap::from_pointee(rules),
            replacing: Mutex::default(),
            administrators,
            tokens: identity.map(|identity| Tokens::new(tokens, identity)),
            large_users: LargeUsers::default(),
            parts: parts::PartFinder::default(),
            interests: plugins::Interests::default(),
            store: Store::default(),
            throttle: Arc::default(),
            uses: access_tokens::Uses::default(),
            creating_token: tokio::sync::Mutex::default(),
            client_authorities: None,
        }
    }

    /// Keeps access tokens, logouts and the users of single sign-on in the catalog. Without this there are none.
    #[must_use]
    pub fn storing_in(self, registry: Registry) -> Self {
        Self { store: Store::of(registry), ..self }
    }

    /// Records when access tokens were used, binds the names from before 0.4.0, and asks providers about users.
    pub async fn maintain(self: Arc<Self>, closing: CancellationToken) {
        tokio::join!(
            closing.run_until_cancelled(self.record_uses()),
            closing.run_until_cancelled(self.adopt_names()),
            closing.run_until_cancelled(self.copy_revocations()),
            self.recheck_users(&closing)
        );
    }

    /// Decides by `rules` from now on, together with the resources of the catalog.
    pub fn replace(&self, rules: Rules) -> Result<(), AuthzError> {
        let _alone = self.replacing.lock().unwrap_or_else(PoisonError::into_inner);
        let earlier = self.rules.load_full();
        rules.authz.lookups.share(&earlier.authz.lookups);
        self.rules.store(Arc::new(rules.with_managed(Arc::clone(&earlier.managed))?));
        Ok(())
    }

    pub fn administrators(&self) -> &Administrators {
        &self.administrators
    }

    /// The principal of an account, with its groups, or of a robot.
    pub fn account(&self, name: &str) -> Option<Principal> {
        let robot = name.strip_prefix(principal::ROBOT).and_then(|_| name.parse().ok());
        robot.or_else(|| Some(Principal::User(user(&self.rules.load().find(name)?))))
    }

    /// A principal of an earlier request as they are now. None if they are disabled, or their account or issuer is gone.
    pub fn current(&self, principal: &Principal) -> Option<Principal> {
        if let Some(restrictions) = principal.restrictions() {
            return self.current(&principal.owner())?.restricted_to(Some(restrictions.clone()));
        }
        let Principal::User(user) = principal else { return Some(principal.clone()) };
        if self.rules.load().managed.is_disabled(principal) {
            return None;
        }
        if let Some(directory) = user.directory() {
            return self.rules.load().directories.named(directory).map(|_| principal.clone());
        }
        let has_issuer = |(issuer, _): &(&str, &str)| self.rules.load().issuers.contains(issuer);
        match user.kind {
            UserKind::Password => self.account(&user.name),
            UserKind::Oidc => user.name.split_once('/').filter(has_issuer).map(|_| principal.clone()),
            UserKind::Certificate => Some(principal.clone()),
        }
    }

    /// Like [`may`](Self::may), for callers that must not take a failure of the policy for a refusal: that is `None`.
    pub async fn try_may(
        &self,
        principal: &Principal,
        action: Action,
        repository: &RepositoryName,
    ) -> Option<bool> {
        self.try_answer(principal, self.question(principal, action, Some(repository))).await
    }

    /// Whether `principal` may perform `action` in `repository`.
    pub async fn may(&self, principal: &Principal, action: Action, repository: &RepositoryName) -> bool {
        self.answer(principal, self.question(principal, action, Some(repository))).await
    }

    /// Whether `principal` may perform `action` on this tag.
    pub async fn may_tag(
        &self,
        principal: &Principal,
        action: Action,
        repository: &RepositoryName,
        tag: &Tag,
    ) -> bool {
        let question = Question { tag: Some(tag), ..self.question(principal, action, Some(repository)) };
        self.answer(principal, question).await
    }

    /// Whatever the scopes of a token of the token server are.
    pub async fn may_deploy(&self, principal: &Principal, repository: &RepositoryName) -> bool {
        let question = Question {
            right: Some(Right::Deploy),
            ..Question::of(principal, Action::Push, Some(repository))
        };
        self.answer(&principal.holder(), question).await
    }

    /// Whether `principal` may read the admin API.
    pub async fn may_observe(&self, principal: &Principal) -> bool {
        let administering = Question::of(principal, Action::Administer, None);
        let observing = Question { right: Some(Right::Observe), ..administering.clone() };
        if !principal.covers(&observing) {
            return false;
        }
        // An operator's policy from before this right may allow all that it does not know.
        let is_in_use = self.rules.load().has_observers;
        let owner = principal.owner();
        self.answer(&owner, administering).await || (is_in_use && self.answer(&owner, observing).await)
    }

    /// Whether `principal` may perform `action` on the mesh as a whole: list the catalog, use the
    /// admin API.
    pub async fn may_everywhere(&self, principal: &Principal, action: Action) -> bool {
        // Clients learn from `/v2/` whether to log in, and many never send their credentials if it lets them in without.
        if action == Action::Pull && self.is_partly_public() && principal.is_anonymous() {
            return matches!(principal, Principal::Scoped(_));
        }
        self.answer(principal, Question::of(principal, action, None)).await
    }

    /// Fails with all of `needed` that `principal` lacks, so that one refusal is enough to write the rule.
    pub async fn require(
        &self,
        principal: &Principal,
        needed: &[Action],
        repository: &RepositoryName,
    ) -> Result<(), Box<Missing>> {
        let mut lacking = Vec::new();
        for action in needed {
            if !self.may(principal, *action, repository).await {
                lacking.push(*action);
            }
        }
        Missing::unless_none(principal, &lacking, repository)
    }

    /// What the policy's refusal depended on, for explanations. None if the policy failed.
    pub async fn trail_of(&self, missing: &Missing) -> Option<Arc<Trail>> {
        let question = self.question(&missing.principal, missing.action, missing.repository.as_ref());
        let Missing { tag, right, is_included, .. } = missing;
        let question = Question { tag: tag.as_ref(), right: *right, is_included: *is_included, ..question };
        self.rules.load_full().authz.trail(&question.about_code().unwrap_or(question)).await
    }

    /// The access policy since the last reload.
    pub fn current_policy(&self) -> Arc<Policy> {
        Arc::clone(self.rules.load().authz.policy())
    }

    /// The token server, if one is configured.
    pub fn tokens(&self) -> Option<&Tokens> {
        self.tokens.as_ref().filter(|tokens| !tokens.realm().is_empty())
    }

    /// The token server, also if it has no realm and is only there for clients that pull public content with a token.
    pub fn token_server(&self) -> Option<&Tokens> {
        self.tokens().or_else(|| self.tokens.as_ref().filter(|_| self.is_partly_public()))
    }

    pub fn is_partly_public(&self) -> bool {
        self.rules.load().is_partly_public
    }

    /// Whether the policy is the operator's. The one that ships with the core treats all tags alike.
    pub fn has_own_policy(&self) -> bool {
        self.rules.load().has_own_policy
    }

    /// The rules that do not do what they seem to, one sentence each.
    pub fn mistakes(&self) -> Vec<String> {
        self.rules.load().mistakes.clone()
    }

    async fn answer(&self, principal: &Principal, question: Question<'_>) -> bool {
        self.try_answer(principal, question).await.unwrap_or(false)
    }

    async fn try_answer(&self, principal: &Principal, question: Question<'_>) -> Option<bool> {
        if let Some(administering) = question.about_code() {
            let is_covered = principal.covers(&question) && principal.holder().covers(&administering);
            return if is_covered { Box::pin(self.decide(administering)).await } else { Some(false) };
        }
        // A client has one login for a host, so a token's scope does not keep it from what visitors may pull.
        let is_covered = principal.covers(&question) && self.rules.load().managed.teams.confine(&question);
        if !is_covered && !Box::pin(self.is_public_pull(&question)).await? {
            return Some(false);
        }
        if matches!(principal, Principal::Plugin(_)) {
            let is_allowed = self.decide(question.clone()).await?;
            return if is_allowed { Some(true) } else { Box::pin(self.decide_as_wanted(question)).await };
        }
        self.decide(question).await
    }

    async fn is_public_pull(&self, question: &Question<'_>) -> Option<bool> {
        if question.action != Action::Pull || question.repository.is_none() {
            return Some(false);
        }
        self.decide(Question { principal: Principal::Anonymous, ..question.clone() }).await
    }

    /// The policy's answer, whatever the scope of a token is.
    async fn decide(&self, question: Question<'_>) -> Option<bool> {
        let rules = self.rules.load();
        // Jobs and plugins act for users without their credentials, so refusing those is not enough.
        if rules.managed.is_disabled(&question.principal) {
            return Some(false);
        }
        // The policy that ships with the core asks only whether there is a tag, so one answer serves for all of them.
        let tag = question.tag.map(|tag| ANY_TAG.as_ref().filter(|_| !rules.has_own_policy).unwrap_or(tag));
        let question = Question { tag, ..question };
        if let Some(answer) = rules.memo.get(&question) {
            return Some(answer);
        }
        let rules = arc_swap::Guard::into_inner(rules);
        // Boxed, because the future of every request would otherwise have room for an evaluation.
        // A policy that has failed refuses, and is asked again the next time.
        let trail = Box::pin(rules.authz.trail(&question)).await?;
        let answer = authz::is_allowed(&trail);
        if trail.input.observed().is_none() {
            rules.memo.keep(&question, answer);
        }
        Some(answer)
    }
}

/// The name that stands for a plugin as a whole. A plugin's name is always a valid component of a repository's.
pub fn namespace(plugin: &PluginName) -> Option<RepositoryName> {
    ["artifacts/", plugin.as_str()].concat().parse().ok()
}

fn user(known: &KnownUser) -> Arc<User> {
    let account = &known.account;
    let groups = account.groups.iter().map(ToString::to_string).collect();
    Arc::new(User { kind: UserKind::Password, name: account.name.to_string(), groups })
}

/// In seconds since 1970.
fn now() -> u64 {
    u64::try_from(OffsetDateTime::now_utc().unix_timestamp()).unwrap_or_default()
}
