//! The released types of the `[access]` table and of principals. Programs construct them, so they cannot change: new
//! keys and rights go into [`Settings`], and what a token allows into the core's own [`Principal`](super::Principal).

mod principal;
#[cfg(test)]
mod tests;

use std::net::SocketAddr;
use std::path::PathBuf;

use gossamer_access::oidc::Issuer;
use serde::{Deserialize, Serialize};

use super::AccessError;
use super::config::{Mode, TokensConfig};
use super::settings::{self, Right, Settings};

pub use principal::{Principal, Scoped, export_principal, import_principal};

/// The `[access]` table of the configuration.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// Defaults to `private`.
    pub mode: Mode,
    /// Whether requests without credentials may pull in `private` mode.
    pub anonymous_pull: bool,
    /// The file of users and their passwords, maintained with `gossamer user`.
    pub accounts: Option<PathBuf>,
    /// The grants that the policy reads.
    pub rules: Vec<Rule>,
    /// A policy that replaces the one shipped with the core.
    pub policy: Option<PathBuf>,
    /// External issuers whose tokens are accepted.
    pub issuers: Vec<Issuer>,
    pub tokens: TokensConfig,
}

/// One grant. It applies to each of the principals in each of the repositories.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Rule {
    /// Names of principals, or `group/<name>` for a group, which may contain `*` and `**`; `authenticated` for everyone
    /// with a name.
    pub principals: Vec<String>,
    /// `*` matches anything within one component, `**` matches anything.
    #[serde(default)]
    pub repositories: Vec<String>,
    pub actions: Vec<RuleAction>,
}

/// What a rule grants.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RuleAction {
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
    #[serde(rename = "*")]
    All,
}

// === impl Config ===

impl Config {
    /// Refuses `open` on any address that is not loopback.
    pub fn check(&self, listen: SocketAddr) -> Result<(), AccessError> {
        Settings::from(self.clone()).check(listen)
    }
}

impl From<Config> for Settings {
    fn from(config: Config) -> Self {
        Self {
            mode: config.mode,
            anonymous_pull: config.anonymous_pull,
            accounts: config.accounts,
            rules: config.rules.into_iter().map(Into::into).collect(),
            policy: config.policy,
            issuers: config.issuers.into_iter().map(Into::into).collect(),
            tokens: config.tokens,
            ..Self::default()
        }
    }
}

impl From<Rule> for settings::Rule {
    fn from(rule: Rule) -> Self {
        Self {
            principals: rule.principals,
            repositories: rule.repositories,
            actions: rule.actions.into_iter().map(Right::from).collect(),
            ..Self::default()
        }
    }
}

impl From<RuleAction> for Right {
    fn from(action: RuleAction) -> Self {
        match action {
            RuleAction::Pull => Self::Pull,
            RuleAction::Push => Self::Push,
            RuleAction::Create => Self::Create,
            RuleAction::Update => Self::Update,
            RuleAction::Delete => Self::Delete,
            RuleAction::List => Self::List,
            RuleAction::Administer => Self::Administer,
            RuleAction::All => Self::All,
        }
    }
}
