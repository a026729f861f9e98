//! Authentication and authorisation: who sends a request, and whether `authz.rego` allows it.

mod admin_token;
mod administrators;
mod authz;
pub mod beskar;
mod blobs;
mod blocking;
mod compat;
mod config;
mod credentials;
pub mod deferred;
mod delegation;
mod index;
mod last_login;
mod lint;
mod memo;
mod missing;
mod prefixes;
mod principal;
mod rules;
pub mod settings;
#[cfg(test)]
mod tests;
mod tokens;

use std::sync::{Arc, LazyLock};

use arc_swap::ArcSwap;
use gossamer_access::jws::{Refused, Unverified};
use gossamer_access::oidc::InvalidIssuer;
use gossamer_access::scope::{Kind, Scope, Verb};
use gossamer_access::token::{self, Claims, Use};
use gossamer_access::{KnownUser, TooBusy, WatchError};
use gossamer_identity::Identity;
use gossamer_oci::{PluginName, RepositoryName, Tag};
use gossamer_policy::{Policies, Policy, Trail};
use gossamer_server_base::debug;
use metrics::counter;
use serde::Serialize;
use time::OffsetDateTime;

pub use admin_token::{AdminToken, AdminTokenError};
pub use administrators::Administrators;
pub use authz::AuthzError;
pub use authz::read_policy;
pub use compat::{Config, Rule, RuleAction};
pub use config::{Mode, TokensConfig};
pub use credentials::Credentials;
pub use delegation::{Delegation, Purpose};
pub use last_login::LastLogin;
pub use missing::Missing;
pub use principal::{Holder, InvalidPrincipal, Principal, Scoped, User, UserKind};
pub use rules::Rules;
pub use tokens::{IssueError, Issued, Tokens};

use authz::Question;
use delegation::LargeUsers;
use tokens::Bearer;

/// Stands for every tag in questions to the built-in policy.
static ANY_TAG: LazyLock<Option<Tag>> = LazyLock::new(|| "latest".parse().ok());

/// The user name with which a token of a configured issuer is accepted as a password, for clients that support only
/// passwords.
pub const TOKEN_USER: &str = "jwt";

/// The right to store what a plugin runs as code. Programs match on [`Action`], so it cannot get a further variant.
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
    #[error("cannot use the accounts file")]
    Accounts(#[from] WatchError),
    #[error("cannot use access.issuers")]
    Issuer(#[from] InvalidIssuer),
}

/// Why credentials were not accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AuthenticationError {
    /// They are wrong, and will stay wrong.
    Wrong,
    /// They cannot be checked at the moment.
    TooBusy,
}

/// An authenticated principal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Authenticated {
    pub principal: Principal,
    /// When the credentials expire, in seconds since 1970.
    pub until: Option<u64>,
}

/// What a core needs to authenticate principals, besides the configuration.
#[derive(Debug)]
pub struct Proofs {
    pub admin: AdminToken,
    /// Signs and verifies tokens of the mesh. Without it there are none.
    pub identity: Option<Identity>,
}

/// Authenticates principals and decides what they may do. Decisions are remembered if they depend only on
/// principal, action, repository and tag.
#[derive(Debug)]
pub struct Access {
    rules: ArcSwap<Rules>,
    first_policy: Arc<Policy>,
    administrators: Administrators,
    tokens: Option<Tokens>,
    large_users: LargeUsers,
}

// === impl Action ===

impl Action {
    /// The name of the right, as in `access.rules`.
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
    /// Loads the policy and the accounts.
    pub fn new(policies: Policies, config: &Config, proofs: Proofs) -> Result<Self, AccessError> {
        let Proofs { admin, identity } = proofs;
        let rules = Rules::new(policies, &config.clone().into(), true)?;
        Ok(Self::with(rules, &config.tokens, Administrators::of_own(admin), identity))
    }

    #[doc(hidden)]
    pub fn with(
        rules: Rules,
        tokens: &TokensConfig,
        administrators: Administrators,
        identity: Option<Identity>,
    ) -> Self {
        Self {
            first_policy: Arc::clone(rules.authz.policy()),
            rules: ArcSwap::from_pointee(rules),
            administrators,
            tokens: identity.map(|identity| Tokens::new(tokens, identity)),
            large_users: LargeUsers::default(),
        }
    }

    /// Decides by `rules` from now on.
    #[doc(hidden)]
    pub fn replace(&self, mut rules: Rules) {
        rules.authz.lookups = Arc::clone(&self.rules.load().authz.lookups);
        self.rules.store(Arc::new(rules));
    }

    #[doc(hidden)]
    pub fn administrators(&self) -> &Administrators {
        &self.administrators
    }

    /// The principal of an account, with its groups.
    #[doc(hidden)]
    pub fn account(&self, name: &str) -> Option<Principal> {
        Some(Principal::User(user(&self.rules.load().find(name)?)))
    }

    /// A principal of an earlier request as they are now. None if their account or their issuer is gone.
    #[doc(hidden)]
    pub fn current(&self, principal: &Principal) -> Option<Principal> {
        let Principal::User(user) = principal else { return Some(principal.clone()) };
        let has_issuer = |(issuer, _): &(&str, &str)| self.rules.load().issuers.contains(issuer);
        match user.kind {
            UserKind::Password => self.account(&user.name),
            UserKind::Oidc => user.name.split_once('/').filter(has_issuer).map(|_| principal.clone()),
            UserKind::Certificate => Some(principal.clone()),
        }
    }

    /// Like [`may`](Self::may), for callers that must not take a failure of the policy for a refusal: that is `None`.
    #[doc(hidden)]
    pub async fn try_may(
        &self,
        principal: &Principal,
        action: Action,
        repository: &RepositoryName,
    ) -> Option<bool> {
        self.try_answer(principal, Question::of(principal, action, Some(repository))).await
    }

    /// Whether `principal` may perform `action` in `repository`.
    #[doc(hidden)]
    pub async fn may(&self, principal: &Principal, action: Action, repository: &RepositoryName) -> bool {
        self.answer(principal, Question::of(principal, action, Some(repository))).await
    }

    /// Whether `principal` may perform `action` on this tag.
    #[doc(hidden)]
    pub async fn may_tag(
        &self,
        principal: &Principal,
        action: Action,
        repository: &RepositoryName,
        tag: &Tag,
    ) -> bool {
        let question = Question { tag: Some(tag), ..Question::of(principal, action, Some(repository)) };
        self.answer(principal, question).await
    }

    /// Whatever the scopes of the principal's token are.
    #[doc(hidden)]
    pub async fn may_deploy(&self, principal: &Principal, repository: &RepositoryName) -> bool {
        let question =
            Question { is_deploy: true, ..Question::of(principal, Action::Push, Some(repository)) };
        self.answer(&principal.holder(), question).await
    }

    /// Whether `principal` may perform `action` on the mesh as a whole: list the catalog, use the
    /// admin API.
    #[doc(hidden)]
    pub async fn may_everywhere(&self, principal: &Principal, action: Action) -> bool {
        // Clients learn from `/v2/` whether to log in, and many never send their credentials if it lets them in without.
        if action == Action::Pull && self.is_partly_public() && principal.is_anonymous() {
            return matches!(principal, Principal::Scoped(_));
        }
        self.answer(principal, Question::of(principal, action, None)).await
    }

    /// Fails with all of `needed` that `principal` lacks, so that one refusal is enough to write the rule.
    #[doc(hidden)]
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

    /// What the policy's decision depended on, for explanations; `None` if the policy failed.
    pub async fn trail(
        &self,
        principal: &Principal,
        action: Action,
        repository: Option<&RepositoryName>,
    ) -> Option<Arc<Trail>> {
        self.rules.load_full().authz.trail(&Question::of(principal, action, repository)).await
    }

    /// Like [`trail`](Self::trail), for the very question that was refused.
    #[doc(hidden)]
    pub async fn trail_of(&self, missing: &Missing) -> Option<Arc<Trail>> {
        let question = Question::of(&missing.principal, missing.action, missing.repository.as_ref());
        self.rules
            .load_full()
            .authz
            .trail(&Question { tag: missing.tag.as_ref(), is_deploy: missing.is_deploy, ..question })
            .await
    }

    /// The access policy that this was created with.
    pub fn policy(&self) -> &Arc<Policy> {
        &self.first_policy
    }

    /// The access policy since the last reload.
    #[doc(hidden)]
    pub fn current_policy(&self) -> Arc<Policy> {
        Arc::clone(self.rules.load().authz.policy())
    }

    /// The token server, if one is configured.
    pub fn tokens(&self) -> Option<&Tokens> {
        self.tokens.as_ref().filter(|tokens| !tokens.realm().is_empty())
    }

    /// The token server, also if it has no realm and is only there for clients that pull public content with a token.
    #[doc(hidden)]
    pub fn token_server(&self) -> Option<&Tokens> {
        self.tokens().or_else(|| self.tokens.as_ref().filter(|_| self.is_partly_public()))
    }

    #[doc(hidden)]
    pub fn is_partly_public(&self) -> bool {
        self.rules.load().is_partly_public
    }

    /// Whether the policy is the operator's. The one that ships with the core treats all tags alike.
    #[doc(hidden)]
    pub fn has_own_policy(&self) -> bool {
        self.rules.load().has_own_policy
    }

    /// The rules that do not do what they seem to, one sentence each.
    #[doc(hidden)]
    pub fn mistakes(&self) -> Vec<String> {
        self.rules.load().mistakes.clone()
    }

    async fn answer(&self, principal: &Principal, question: Question<'_>) -> bool {
        self.try_answer(principal, question).await.unwrap_or(false)
    }

    async fn try_answer(&self, principal: &Principal, question: Question<'_>) -> Option<bool> {
        if !principal.is_in_scope(question.action, question.repository) {
            return Some(false);
        }
        let rules = self.rules.load();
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

// === authentication ===

impl Access {
    /// The principal for the value of an `Authorization` header. This is [`Principal::Admin`] if the admin token was
    /// sent, either as a bearer token or as the password of any basic user.
    pub async fn authenticate(&self, authorization: &str) -> Result<Authenticated, AuthenticationError> {
        let Some(credentials) = Credentials::parse(authorization) else {
            return Err(refused("scheme"));
        };
        match credentials {
            Credentials::Bearer(token) if self.administrators.accept(&token) => Ok(lasting(Principal::Admin)),
            Credentials::Bearer(token) => self.bearer(&token).await,
            // This is how podman and skopeo answer a basic challenge if they have no credentials.
            Credentials::Basic { name, password } if name.is_empty() && password.is_empty() => {
                Ok(lasting(Principal::Anonymous))
            }
            Credentials::Basic { name, password } => self.log_in(&name, &password).await,
        }
    }

    /// The principal with this name and password.
    pub async fn log_in(&self, name: &str, password: &str) -> Result<Authenticated, AuthenticationError> {
        if self.administrators.accept(password) {
            return Ok(lasting(Principal::Admin));
        }
        let rules = self.rules.load_full();
        if name == TOKEN_USER && !rules.issuers.is_empty() {
            return self.foreign(password).await;
        }
        let Some(logins) = &rules.logins else { return Err(refused("password")) };
        match logins.check(name, password).await {
            Ok(Some(known)) => Ok(lasting(Principal::User(user(&known)))),
            Ok(None) => Err(refused("password")),
            Err(TooBusy) => Err(AuthenticationError::TooBusy),
        }
    }

    async fn bearer(&self, text: &str) -> Result<Authenticated, AuthenticationError> {
        let is_ours = Unverified::parse(text).is_ok_and(|token| token::is_ours(&token));
        if !is_ours {
            return self.foreign(text).await;
        }
        let tokens = self.tokens.as_ref().ok_or_else(|| refused(Refused::Issuer.word()))?;
        let claims = tokens.verify(text, Use::Access).map_err(|reason| refused(reason.word()))?;
        let holder = self.holder(&claims).map_err(|reason| refused(reason.word()))?;
        if claims.access.iter().any(tokens::is_session) {
            return Ok(Authenticated { principal: holder.principal(), until: Some(claims.exp) });
        }
        self.token_server().ok_or_else(|| refused(Refused::Issuer.word()))?;
        let scoped = Scoped { holder, access: claims.access.clone() };
        Ok(Authenticated { principal: Principal::Scoped(Arc::new(scoped)), until: Some(claims.exp) })
    }

    /// Authenticates with a token of a configured issuer.
    async fn foreign(&self, text: &str) -> Result<Authenticated, AuthenticationError> {
        let now = u64::try_from(OffsetDateTime::now_utc().unix_timestamp()).unwrap_or_default();
        let verified = match Unverified::parse(text) {
            Ok(token) => self.rules.load_full().issuers.verify(&token, now).await,
            Err(reason) => Err(reason),
        };
        let holder = verified.map_err(|reason| {
            debug!(%reason, "Refused a token");
            refused(reason.word())
        })?;
        let issuer = holder.issuer;
        let groups = holder.groups.into_iter().map(|group| format!("{issuer}/{group}")).collect();
        let user = User { kind: UserKind::Oidc, name: format!("{issuer}/{}", holder.subject), groups };
        Ok(Authenticated { principal: Principal::User(Arc::new(user)), until: Some(holder.expires) })
    }

    /// The holder of a verified token of this mesh, as their account is now.
    fn holder(&self, claims: &Claims) -> Result<Holder, Refused> {
        let named: Principal = claims.sub.parse().map_err(|_| Refused::Claim("sub"))?;
        if named.kind() != claims.kind {
            return Err(Refused::Claim("kind"));
        }
        match &named {
            Principal::User(read) if read.kind == UserKind::Password => {
                let known = self.rules.load().find(&read.name);
                let known = known.filter(|known| claims.stamp.as_deref() == Some(&known.stamp()));
                known.as_ref().map(user).map(Holder::User).ok_or(Refused::Revoked)
            }
            Principal::User(read) => {
                let groups = claims.groups.clone();
                Ok(Holder::User(Arc::new(User { groups, ..User::clone(read) })))
            }
            Principal::Anonymous => Ok(Holder::Anonymous),
            Principal::Admin => Ok(Holder::Admin),
            Principal::Plugin(_) | Principal::Core | Principal::Scoped(_) => Err(Refused::Claim("kind")),
        }
    }
}

// === issuing tokens ===

impl Access {
    /// Reduces the requested scopes to what `principal` may do. The protocol leaves the rest out instead of refusing
    /// it.
    #[doc(hidden)]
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

    /// Issues a token for `principal`. Returns `None` if there is no token server, or if `principal` cannot have a
    /// token.
    pub fn issue(
        &self,
        principal: &Principal,
        until: Option<u64>,
        wanted: (Use, Vec<Scope>),
    ) -> Result<Option<Issued>, IssueError> {
        let (usage, access) = wanted;
        let Some(tokens) = self.token_server() else { return Ok(None) };
        let Some(bearer) = self.token_bearer(principal, until) else { return Ok(None) };
        // Refresh tokens are for passwords only: other credentials expire, and must be presented again.
        if usage == Use::Refresh && (bearer.stamp.is_none() || !tokens.refreshes()) {
            return Ok(None);
        }
        tokens.issue(usage, bearer, access).map(Some)
    }

    /// A token with all rights of a user, which ends no later than their credentials.
    #[doc(hidden)]
    pub fn begin_session(
        &self,
        principal: &Principal,
        until: Option<u64>,
    ) -> Result<Option<Issued>, IssueError> {
        let Some(tokens) = self.tokens.as_ref().filter(|_| !principal.is_anonymous()) else {
            return Ok(None);
        };
        let bearer = self.token_bearer(principal, until);
        bearer.map(|bearer| tokens.issue(Use::Access, bearer, vec![tokens::session()])).transpose()
    }

    /// What a token says about `principal`; `None` if it cannot have one.
    fn token_bearer(&self, principal: &Principal, until: Option<u64>) -> Option<Bearer> {
        let stamp = match principal {
            Principal::User(user) if user.kind == UserKind::Password => {
                Some(self.rules.load().find(&user.name)?.stamp())
            }
            Principal::User(_) | Principal::Anonymous | Principal::Admin => None,
            // A token cannot be exchanged for another one, and nodes of the mesh have certificates.
            Principal::Plugin(_) | Principal::Core | Principal::Scoped(_) => return None,
        };
        let name = principal.name().into_owned();
        let kind = principal.kind().to_owned();
        let groups = if stamp.is_some() { Vec::new() } else { principal.groups().to_vec() };
        Some(Bearer { name, kind, groups, stamp, until })
    }

    /// The principal that a refresh token was issued to.
    pub fn refresh(&self, text: &str) -> Result<Principal, AuthenticationError> {
        let tokens = self.token_server().ok_or_else(|| refused(Refused::Issuer.word()))?;
        let claims = tokens.verify(text, Use::Refresh).map_err(|reason| refused(reason.word()))?;
        let holder = self.holder(&claims).map_err(|reason| refused(reason.word()))?;
        Ok(holder.principal())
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

fn lasting(principal: Principal) -> Authenticated {
    Authenticated { principal, until: None }
}

/// Counts a refusal. The credentials are neither logged nor kept.
fn refused(reason: &'static str) -> AuthenticationError {
    counter!("gossamer_access_refused_total", "reason" => reason).increment(1);
    AuthenticationError::Wrong
}
