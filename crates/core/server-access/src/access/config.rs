//! The mode and the `[access.tokens]` table, which the settings share with the released `Config`.

use serde::{Deserialize, Serialize};
use url::Url;

/// Whether this core restricts access.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Mode {
    /// Everyone may do everything. Allowed on loopback only; otherwise the core refuses to start.
    Open,
    /// `authz.rego` decides. Anonymous requests cannot change state.
    #[default]
    Private,
}

/// The `[access.tokens]` table: the core as the token server of Docker's protocol.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct TokensConfig {
    /// The URL at which clients reach `/token`. Without it, clients send passwords; only Docker gets tokens, and only
    /// where it needs them to pull public content.
    pub realm: Option<Url>,
    /// The audience of the tokens; defaults to the name of the mesh. Must be the same on all cores behind one host
    /// name.
    pub service: Option<String>,
    /// How long a token is valid.
    pub seconds: u64,
    /// How long a refresh token is valid; 0 turns refresh tokens off.
    pub refresh_seconds: u64,
}

impl Default for TokensConfig {
    fn default() -> Self {
        Self { realm: None, service: None, seconds: 300, refresh_seconds: 0 }
    }
}
