//! The `[access]` table, as a core reads it.

use std::net::SocketAddr;
use std::path::PathBuf;

use gossamer_access::{ldap, oidc};
use serde::de::value;
use serde::{Deserialize, Deserializer, Serialize};

use super::{AccessError, Action, Mode, TokensConfig, sso};

/// Stands for the name of the user in the repositories of a rule.
pub(super) const OWN_NAMESPACE: &str = "${user}";

/// The `[access]` table.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Settings {
    /// With `private`, a client needs rights for what it does. With `open`, everyone may do everything, and the core
    /// starts only if `listen` is a loopback address.
    pub mode: Mode,
    /// A core that starts on a registry without users adds `first_user`, and a rule that allows the group `admins`
    /// everything. This file has the user's temporary password, or the hash of a lasting one, as `gossamer init` writes
    /// it. The core creates the file if it is missing. Example: `"/var/lib/gossamer/admin.password"`.
    pub first_password_file: Option<PathBuf>,
    /// The name of the user that `first_password_file` is for, in place of `admin`. Example: `"ada"`.
    pub first_user: Option<String>,
    /// A file or a directory of Rego that replaces the built-in access policy. That policy is `policies/authz.rego`,
    /// and documents the input. Example: `"/etc/gossamer/authz.rego"`.
    pub policy: Option<PathBuf>,
    /// External issuers whose tokens are accepted.
    pub issuers: Vec<oidc::Issuer>,
    /// The issuers at which people sign in.
    pub sso: Vec<sso::Config>,
    /// The directories whose users log in with their password. The first that has a name decides.
    pub ldap: Vec<ldap::Config>,
    /// The longest lifetime of a new access token. With 0, nobody can create access tokens.
    pub token_days_max: TokenDays,
    /// The core as the token server of Docker's protocol.
    pub tokens: TokensConfig,
    /// A file with the administrator's token, which replaces the `admin.token` that each core creates. The core reads
    /// the file again when it changes. Example: `"/run/secrets/admin.token"`.
    pub admin_token_file: Option<PathBuf>,
}

/// A lifetime of access tokens. The default allows for replacing them once a year.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(transparent)]
pub struct TokenDays(pub u16);

impl Default for TokenDays {
    fn default() -> Self {
        Self(366)
    }
}

/// One grant. It applies to each of the principals in each of the repositories. The policy reads it in `data.rules`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Rule {
    /// Who gets the rights: `user/NAME`, `robot/NAME`, `group/NAME`, `oidc/ISSUER/SUBJECT`, `ldap/DIRECTORY/NAME`,
    /// `group/ISSUER/GROUP`, `certificate/NAME`, `anonymous`, or `authenticated` for every user. Names may contain `*`
    /// and `**`. Example: `["group/dev"]`.
    pub principals: Vec<String>,
    /// The repositories in which the rule applies. `*` matches within one part of a name, `**` also matches slashes,
    /// and `${user}` stands for the user's name. Example: `["shop/**"]`.
    #[serde(default)]
    pub repositories: Vec<String>,
    /// The rights that the rule gives: `pull`, `push`, `create`, `update`, `delete`, `list`, `configure`, `observe`,
    /// `administer` or `deploy`. `*` stands for all of them except the last three. Example: `["pull", "push"]`.
    ///
    /// After parsing, the list also has the rights that these imply.
    #[serde(deserialize_with = "with_implied_rights")]
    pub actions: Vec<Right>,
}

/// What a rule grants.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Right {
    Pull,
    /// `create` and `update`.
    Push,
    /// Create new tags, and upload what they need.
    Create,
    /// Move existing tags, and upload what they need.
    Update,
    Delete,
    /// List the names of repositories.
    List,
    /// Use the admin API. In a rule with repositories other than `**`, only the calls about those.
    Administer,
    /// Store what a plugin runs as code. Implies `push` and `pull`.
    Deploy,
    /// Read the admin API.
    Observe,
    /// Change the settings of a repository, and promote into it. Implies `push` and `pull`.
    Configure,
    /// All but `administer`, `observe` and `deploy`.
    #[serde(rename = "*")]
    All,
}

impl Right {
    pub fn word(self) -> &'static str {
        match self {
            Self::Pull => "pull",
            Self::Push => "push",
            Self::Create => "create",
            Self::Update => "update",
            Self::Delete => "delete",
            Self::List => "list",
            Self::Administer => "administer",
            Self::Deploy => super::DEPLOY,
            Self::Observe => "observe",
            Self::Configure => "configure",
            Self::All => "*",
        }
    }

    pub fn from_word(word: &str) -> Option<Self> {
        Self::deserialize(value::StrDeserializer::<value::Error>::new(word)).ok()
    }

    /// As `implied` in `authz.rego`.
    pub(super) fn grants(self, action: Action) -> bool {
        use Action::{Administer, Create, Delete, List, Pull, Push, Update};
        match self {
            Self::Pull => [Pull, List].contains(&action),
            Self::Push => [Push, Create, Update].contains(&action),
            Self::Create => [Push, Create].contains(&action),
            Self::Update => [Push, Update].contains(&action),
            Self::Delete => action == Delete,
            Self::List => action == List,
            Self::Administer => action == Administer,
            Self::Deploy | Self::Observe | Self::Configure => false, // `Question::right` asks for these
            Self::All => action != Administer,
        }
    }
}

impl Settings {
    /// Refuses `open` on any address that is not loopback.
    pub fn check(&self, listen: SocketAddr) -> Result<(), AccessError> {
        match self.mode {
            Mode::Open if !listen.ip().is_loopback() => Err(AccessError::OpenToTheWorld(listen)),
            Mode::Open | Mode::Private => Ok(()),
        }
    }

    pub(super) fn is_partly_public<'a>(&self, rules: impl Iterator<Item = &'a Rule>) -> bool {
        let mut principals = rules.flat_map(|rule| &rule.principals);
        self.mode == Mode::Private && principals.any(|name| name == "anonymous")
    }
}

/// Spells out what `deploy` and `configure` imply, because an operator's policy may not know these rights. The order of
/// the result is part of the policy's digest.
fn with_implied_rights<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Right>, D::Error> {
    let mut written = Vec::<Right>::deserialize(deserializer)?;
    if written.contains(&Right::Configure) {
        written.extend([Right::Push, Right::Pull]);
    }
    if !written.contains(&Right::Deploy) {
        return Ok(written);
    }
    let pushing = written.into_iter().map(|right| if right == Right::Deploy { Right::Push } else { right });
    Ok(pushing.chain([Right::Pull, Right::Deploy]).collect())
}
