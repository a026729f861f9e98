//! The mode and the `[access.tokens]` table.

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
    /// The URL at which clients reach `/token` of this core, to exchange their password for a short-lived token as in
    /// Docker's protocol. Without this key, clients send their password with each request. Only Docker then gets
    /// tokens, and only if something is public. Example: `"https://registry.example.org/token"`.
    pub realm: Option<Url>,
    /// The audience of the tokens from `/token`. Without this key it is the name of the mesh. Must be the same on all
    /// cores behind one host name. Example: `"registry.example.org"`.
    pub service: Option<String>,
    /// How long a token from `/token` is valid.
    pub seconds: u64,
    /// How long a refresh token is valid, at most a day. With 0, the core issues none. A client that stores a refresh
    /// token in place of the password must log in again when the token expires.
    pub refresh_seconds: u64,
}

impl Default for TokensConfig {
    fn default() -> Self {
        Self { realm: None, service: None, seconds: 300, refresh_seconds: 0 }
    }
}
