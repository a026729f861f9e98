//! The principal on whose behalf a request is made.

use std::borrow::Cow;
use std::str::FromStr;
use std::sync::Arc;

use gossamer_access::scope::{CATALOG, Kind, Scope, Verb};
use gossamer_oci::{PluginName, RepositoryName};

use super::authz::Question;
use super::{Action, Restrictions};

/// Programs match on [`UserKind`], so a robot is a user with a password whose name begins so, as no account's can.
pub(super) const ROBOT: &str = "robot/";

/// What the principals of a directory's users begin with.
pub(super) const LDAP: &str = "ldap/";

/// For the same reason, a directory's user is an issuer's whose name begins so, as no issuer's can. Policies that know
/// an issuer's users therefore know these too.
const OF_DIRECTORY: &str = "ldap:";

/// The principal on whose behalf a request is made. The listener or `http::authenticate` puts it into the
/// request's extensions; a request without one is refused.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Principal {
    /// The client sent no credentials.
    Anonymous,
    /// The client presented the contents of `admin.token`.
    Admin,
    /// A plugin instance, identified by its certificate on the mesh listener.
    Plugin(PluginName),
    /// Another core, identified by its certificate on the mesh listener.
    Core,
    /// A named user, identified by a password, a token of a configured issuer, or a client certificate.
    User(Arc<User>),
    /// The holder of a token that allows only a part of what the holder may do.
    Scoped(Arc<TokenHolder>),
}

/// A named user.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct User {
    pub kind: UserKind,
    /// The name within its kind, without a prefix such as `user/`.
    pub name: String,
    /// For accounts, their groups. For others, groups prefixed with the issuer's name or
    /// `certificate`.
    pub groups: Vec<String>,
}

/// How a user was identified.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum UserKind {
    /// By the password of an account.
    Password,
    /// By a token of a configured issuer, or by the password of a directory.
    Oidc,
    /// By a client certificate.
    Certificate,
}

/// A principal, and the token with which it has come.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct TokenHolder {
    pub(super) holder: Holder,
    pub(super) token: Token,
}

/// What a token allows.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum Token {
    /// An access token, or a session that was begun with one.
    Access(Restrictions),
    /// A token of the token server. It keeps the restrictions of the access token for which it was issued.
    OfTokenServer { scopes: Vec<Scope>, restrictions: Option<Restrictions> },
}

/// A principal that can have a token of a core.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Holder {
    Anonymous,
    Admin,
    User(Arc<User>),
}

/// The text does not name a principal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "a principal is anonymous, admin, core, plugin/<name>, user/<name>, robot/<name>, oidc/<issuer>/<subject>, ldap/<directory>/<name> or certificate/<name>"
)]
pub struct InvalidPrincipal;

// === impl Principal ===

impl Principal {
    /// The name that events, logs and policies use, such as `admin`, `plugin/yum` or `user/alice`.
    pub fn name(&self) -> Cow<'static, str> {
        match self {
            Self::Anonymous => Cow::Borrowed("anonymous"),
            Self::Admin => Cow::Borrowed("admin"),
            Self::Plugin(name) => Cow::Owned(format!("plugin/{name}")),
            Self::Core => Cow::Borrowed("core"),
            Self::User(user) if user.is_robot() => Cow::Owned(user.name.clone()),
            Self::User(user) => Cow::Owned(match user.name_in_directory() {
                Some(name) => [LDAP, name].concat(),
                None => [user.kind.prefix(), "/", &user.name].concat(),
            }),
            Self::Scoped(scoped) => scoped.holder.owner().name(),
        }
    }

    /// The kind of principal, as policies see it.
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Anonymous => "anonymous",
            Self::Admin => "admin",
            Self::Plugin(_) => "plugin",
            Self::Core => "core",
            Self::User(user) if user.is_robot() => "robot",
            Self::User(user) => user.kind.word(),
            Self::Scoped(scoped) => scoped.holder.owner().kind(),
        }
    }

    pub fn groups(&self) -> &[String] {
        match self {
            Self::User(user) => &user.groups,
            Self::Scoped(scoped) => scoped.holder.groups(),
            Self::Anonymous | Self::Admin | Self::Plugin(_) | Self::Core => &[],
        }
    }

    /// The groups as teams and rules name them after `group/`. Keycloak's `/dev` is `company//dev` only to policies.
    pub fn group_names(&self) -> Vec<String> {
        let plain = |group: &String| match group.split_once('/') {
            Some((issuer, path)) => format!("{issuer}/{}", path.strip_prefix('/').unwrap_or(path)),
            None => group.clone(),
        };
        self.groups().iter().map(plain).collect()
    }

    /// The principal without the restrictions of a token of the token server, where it could ask for another. Those of
    /// an access token stay.
    pub fn holder(&self) -> Self {
        let Self::Scoped(scoped) = self else { return self.clone() };
        match self.restrictions() {
            Some(restrictions) => {
                Self::with_token(scoped.holder.clone(), Token::Access(restrictions.clone()))
            }
            None => scoped.holder.owner(),
        }
    }

    /// For a read that was allowed in a group: a token for the group also reaches the member, if its owner may read that.
    #[must_use]
    pub fn reaching(&self, member: &RepositoryName) -> Self {
        match (self, self.restrictions()) {
            (Self::Scoped(scoped), Some(restrictions)) => {
                Self::with_token(scoped.holder.clone(), Token::Access(restrictions.and_in(member)))
            }
            _ => self.holder(),
        }
    }

    /// The principal without the restrictions of any token.
    pub fn owner(&self) -> Self {
        match self {
            Self::Scoped(scoped) => scoped.holder.owner(),
            Self::Anonymous | Self::Admin | Self::Plugin(_) | Self::Core | Self::User(_) => self.clone(),
        }
    }

    /// Whether credentials could still give the client more access.
    pub fn is_anonymous(&self) -> bool {
        self.owner() == Self::Anonymous
    }

    /// Whether the token, if there is one, covers this action.
    pub fn is_in_scope(&self, action: Action, repository: Option<&RepositoryName>) -> bool {
        self.covers(&Question::of(self, action, repository))
    }

    pub(super) fn covers(&self, question: &Question<'_>) -> bool {
        let Self::Scoped(scoped) = self else { return true };
        let is_in_scopes = match &scoped.token {
            Token::Access(_) => true,
            Token::OfTokenServer { scopes, .. } => scopes_cover(scopes, question.action, question.repository),
        };
        is_in_scopes && self.restrictions().is_none_or(|restrictions| restrictions.covers(question))
    }

    /// Whether it has a token of the token server, with the scopes of Docker's protocol.
    pub fn is_of_token_server(&self) -> bool {
        matches!(self, Self::Scoped(scoped) if matches!(scoped.token, Token::OfTokenServer { .. }))
    }

    /// What its access token is restricted to, if it has one.
    pub fn restrictions(&self) -> Option<&Restrictions> {
        let Self::Scoped(scoped) = self else { return None };
        match &scoped.token {
            Token::Access(restrictions) => Some(restrictions),
            Token::OfTokenServer { restrictions, .. } => restrictions.as_ref(),
        }
    }

    /// The principal with an access token that has these restrictions, or unchanged if there are none. None for a node
    /// of the mesh, which cannot have a token.
    pub fn restricted_to(self, restrictions: Option<Restrictions>) -> Option<Self> {
        let Some(restrictions) = restrictions else { return Some(self) };
        Some(Self::with_token(self.as_holder()?, Token::Access(restrictions)))
    }

    /// With a token of the token server that has these scopes.
    pub(super) fn scoped_to(&self, scopes: &[Scope]) -> Option<Self> {
        let token =
            Token::OfTokenServer { scopes: scopes.to_vec(), restrictions: self.restrictions().cloned() };
        Some(Self::with_token(self.as_holder()?, token))
    }

    pub(super) fn with_token(holder: Holder, token: Token) -> Self {
        Self::Scoped(Arc::new(TokenHolder { holder, token }))
    }

    pub(super) fn as_holder(&self) -> Option<Holder> {
        match self {
            Self::Anonymous => Some(Holder::Anonymous),
            Self::Admin => Some(Holder::Admin),
            Self::User(user) => Some(Holder::User(Arc::clone(user))),
            Self::Scoped(scoped) => Some(scoped.holder.clone()),
            Self::Plugin(_) | Self::Core => None,
        }
    }

    /// What `${user}` stands for in a rule. A name is never changed to fit, because two users could then get the same.
    pub fn own_namespace(&self) -> Option<String> {
        let Holder::User(user) = self.as_holder()? else { return None };
        let name = if user.kind == UserKind::Oidc { user.name.split_once('/')?.1 } else { &user.name };
        (!name.contains('/') && name.parse::<RepositoryName>().is_ok()).then(|| name.to_owned())
    }
}

impl FromStr for Principal {
    type Err = InvalidPrincipal;

    /// Users parsed from text have no groups.
    fn from_str(name: &str) -> Result<Self, InvalidPrincipal> {
        match name {
            "anonymous" => return Ok(Self::Anonymous),
            "admin" => return Ok(Self::Admin),
            "core" => return Ok(Self::Core),
            _ => {}
        }
        let (prefix, rest) = name.split_once('/').ok_or(InvalidPrincipal)?;
        if prefix == "plugin" {
            return rest.parse().map(Self::Plugin).map_err(|_| InvalidPrincipal);
        }
        // A team's robot is `robot/TEAM/NAME`.
        let mut names = rest.splitn(2, '/');
        if name.starts_with(ROBOT)
            && names.all(|name| name.parse::<gossamer_access::accounts::Name>().is_ok())
        {
            return Ok(Self::User(Arc::new(User {
                kind: UserKind::Password,
                name: name.to_owned(),
                groups: Vec::new(),
            })));
        }
        if rest.is_empty() || rest.chars().any(char::is_control) {
            return Err(InvalidPrincipal);
        } else if name.starts_with(LDAP) {
            return Ok(Self::User(Arc::new(User::vouched_for(name, Vec::new()))));
        }
        let kinds = [UserKind::Password, UserKind::Oidc, UserKind::Certificate];
        let kind = kinds.into_iter().find(|kind| kind.prefix() == prefix).ok_or(InvalidPrincipal)?;
        if kind == UserKind::Oidc && rest.starts_with(OF_DIRECTORY) {
            return Err(InvalidPrincipal);
        }
        Ok(Self::User(Arc::new(User { kind, name: rest.to_owned(), groups: Vec::new() })))
    }
}

// === impl User ===

impl User {
    pub(super) fn is_robot(&self) -> bool {
        self.kind == UserKind::Password && self.name.starts_with(ROBOT)
    }

    /// The team, if this is the robot of one.
    pub(super) fn team(&self) -> Option<&str> {
        let name = self.name.strip_prefix(ROBOT).filter(|_| self.is_robot())?;
        name.split_once('/').map(|(team, _)| team)
    }

    /// `DIRECTORY/NAME`.
    fn name_in_directory(&self) -> Option<&str> {
        self.name.strip_prefix(OF_DIRECTORY).filter(|_| self.kind == UserKind::Oidc)
    }

    /// The name of the directory, if this is a user of one.
    pub(super) fn directory(&self) -> Option<&str> {
        self.name_in_directory()?.split('/').next()
    }

    /// The user of a provider or a directory who has this principal.
    pub(super) fn vouched_for(principal: &str, groups: Vec<String>) -> Self {
        let name = match principal.strip_prefix(LDAP) {
            Some(name) => [OF_DIRECTORY, name].concat(),
            None => principal.strip_prefix("oidc/").unwrap_or_default().to_owned(),
        };
        Self { kind: UserKind::Oidc, name, groups }
    }

    pub(super) fn of_issuer(holder: gossamer_access::oidc::Holder) -> Self {
        let issuer = holder.issuer;
        let groups = holder.groups.into_iter().map(|group| format!("{issuer}/{group}")).collect();
        Self { kind: UserKind::Oidc, name: format!("{issuer}/{}", holder.subject), groups }
    }
}

// === impl UserKind ===

impl UserKind {
    fn prefix(self) -> &'static str {
        match self {
            Self::Password => "user",
            Self::Oidc => "oidc",
            Self::Certificate => "certificate",
        }
    }

    fn word(self) -> &'static str {
        match self {
            Self::Password => "password",
            Self::Oidc => "oidc",
            Self::Certificate => "certificate",
        }
    }
}

// === impl Holder ===

impl Holder {
    pub(super) fn groups(&self) -> &[String] {
        match self {
            Self::User(user) => &user.groups,
            Self::Anonymous | Self::Admin => &[],
        }
    }

    /// The holder as a principal, without the restrictions of a token.
    pub(super) fn owner(&self) -> Principal {
        match self {
            Self::Anonymous => Principal::Anonymous,
            Self::Admin => Principal::Admin,
            Self::User(user) => Principal::User(Arc::clone(user)),
        }
    }
}

/// Whether the scopes of a token of the token server cover the action.
fn scopes_cover(scopes: &[Scope], action: Action, repository: Option<&RepositoryName>) -> bool {
    let verb = match action {
        Action::Pull if repository.is_none() => return true, // only needs a valid token
        Action::Pull => Verb::Pull,
        Action::Push | Action::Create | Action::Update => Verb::Push,
        Action::Delete => Verb::Delete,
        Action::List => Verb::All,
        Action::Administer => return false,
    };
    let (kind, name) = match repository {
        Some(repository) => (Kind::Repository, repository.as_str()),
        None => (Kind::Registry, CATALOG),
    };
    let mut here = scopes.iter().filter(|scope| scope.kind == kind && scope.name == name);
    here.any(|scope| scope.actions.contains(&verb) || scope.actions.contains(&Verb::All))
}
