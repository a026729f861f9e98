//! The released [`Principal`], and its conversion to and from the core's own.
//!
//! It has no field for the restrictions of an access token. So that a program which passes a principal on does not lose
//! them, they are among its scopes here, as scopes without actions. The token server never grants such a scope.

use std::borrow::Cow;
use std::str::FromStr;
use std::sync::Arc;

use gossamer_access::scope::{Kind, Scope};
use gossamer_oci::{PluginName, RepositoryName};
use http::Extensions;

use crate::access::principal::{Token, TokenHolder};
use crate::access::{self, Action, Holder, InvalidPrincipal, Restrictions, User, tokens};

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
    /// The holder of a token that a core of this mesh issued for these scopes only.
    Scoped(Arc<Scoped>),
}

/// A principal, and the scopes of its token.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Scoped {
    pub holder: Holder,
    pub access: Vec<Scope>,
}

/// Gives the core the principal that a program has left in a request. If it has left none, the core has none either.
pub fn import_principal(extensions: &mut Extensions) {
    extensions.remove::<access::Principal>();
    if let Some(principal) = extensions.get::<Principal>().map(access::Principal::from) {
        extensions.insert(principal);
    }
}

/// Shows a program the principal that the core has found for a request.
pub fn export_principal(extensions: &mut Extensions) {
    if let Some(principal) = extensions.get::<access::Principal>().map(Principal::from) {
        extensions.insert(principal);
    }
}

// === impl Principal ===

impl Principal {
    /// The name that events, logs and policies use, such as `admin`, `plugin/yum` or `user/alice`.
    pub fn name(&self) -> Cow<'static, str> {
        access::Principal::from(self).name()
    }

    /// The kind of principal, as policies see it.
    pub fn kind(&self) -> &'static str {
        access::Principal::from(self).kind()
    }

    pub fn groups(&self) -> &[String] {
        match self {
            Self::User(user) => &user.groups,
            Self::Scoped(scoped) => scoped.holder.groups(),
            Self::Anonymous | Self::Admin | Self::Plugin(_) | Self::Core => &[],
        }
    }

    /// The principal without the restrictions of a token of the token server, where it could ask for another. Those of
    /// an access token stay.
    pub fn holder(&self) -> Self {
        Self::from(&access::Principal::from(self).holder())
    }

    /// Whether credentials could still give the client more access.
    pub fn is_anonymous(&self) -> bool {
        access::Principal::from(self).is_anonymous()
    }

    /// Whether the token, if there is one, covers this action.
    pub fn is_in_scope(&self, action: Action, repository: Option<&RepositoryName>) -> bool {
        access::Principal::from(self).is_in_scope(action, repository)
    }
}

impl FromStr for Principal {
    type Err = InvalidPrincipal;

    /// Users parsed from text have no groups.
    fn from_str(name: &str) -> Result<Self, InvalidPrincipal> {
        Ok(Self::from(&name.parse::<access::Principal>()?))
    }
}

#[doc(hidden)]
impl From<&access::Principal> for Principal {
    fn from(principal: &access::Principal) -> Self {
        match principal {
            access::Principal::Anonymous => Self::Anonymous,
            access::Principal::Admin => Self::Admin,
            access::Principal::Plugin(name) => Self::Plugin(name.clone()),
            access::Principal::Core => Self::Core,
            access::Principal::User(user) => Self::User(Arc::clone(user)),
            access::Principal::Scoped(scoped) => {
                let TokenHolder { holder, token } = &**scoped;
                Self::Scoped(Arc::new(Scoped { holder: holder.clone(), access: to_scopes(token) }))
            }
        }
    }
}

#[doc(hidden)]
impl From<&Principal> for access::Principal {
    fn from(principal: &Principal) -> Self {
        match principal {
            Principal::Anonymous => Self::Anonymous,
            Principal::Admin => Self::Admin,
            Principal::Plugin(name) => Self::Plugin(name.clone()),
            Principal::Core => Self::Core,
            Principal::User(user) => Self::User(Arc::clone(user)),
            Principal::Scoped(scoped) => Self::with_token(scoped.holder.clone(), from_scopes(&scoped.access)),
        }
    }
}

/// The restrictions, and then the scopes. An access token has the scope of a session, which restricts nothing.
fn to_scopes(token: &Token) -> Vec<Scope> {
    let (restrictions, scopes) = match token {
        Token::Access(restrictions) => (Some(restrictions), vec![tokens::session()]),
        Token::OfTokenServer { scopes, restrictions } => (restrictions.as_ref(), scopes.clone()),
    };
    let entries = restrictions.map(Restrictions::entries).unwrap_or_default();
    let entries = entries.into_iter().map(|name| Scope { kind: Kind::Registry, name, actions: Vec::new() });
    entries.chain(scopes).collect()
}

fn from_scopes(all: &[Scope]) -> Token {
    let (entries, scopes): (Vec<_>, Vec<_>) = all.iter().cloned().partition(is_entry);
    let entries: Vec<_> = entries.into_iter().map(|scope| scope.name).collect();
    match Restrictions::from_entries(&entries) {
        Some(restrictions) if scopes.iter().any(tokens::is_session) => Token::Access(restrictions),
        restrictions @ (Some(_) | None) => Token::OfTokenServer { scopes, restrictions },
    }
}

fn is_entry(scope: &Scope) -> bool {
    scope.kind == Kind::Registry && scope.actions.is_empty() && scope.name.contains(':')
}

// === impl Holder ===

impl Holder {
    /// The holder as a principal, without the restrictions of a token.
    pub fn principal(&self) -> Principal {
        Principal::from(&self.owner())
    }
}
