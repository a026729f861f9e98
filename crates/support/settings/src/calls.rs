//! The parameters and the answer of the call `/settings`, which every kind of repository has.

use gossamer_oci::Digest;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// The parameters of a `GET`.
#[derive(Debug, Deserialize)]
pub struct Query {
    pub repository: String,
    /// Whether the answer also has the defaults.
    #[serde(default)]
    pub defaults: bool,
}

/// The parameters of a `PUT`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Change<S = Map<String, Value>> {
    pub repository: String,
    pub settings: S,
    /// The revision that the stored settings must have.
    pub revision: Option<String>,
    #[serde(default)]
    pub dry_run: bool,
    /// For mirrors: a repository with content may become one, and settings that cannot be read are replaced.
    #[serde(default)]
    pub force: bool,
    /// The private networks that a dry run allows in place of the stored ones.
    pub allow: Option<Vec<String>>,
    #[serde(default)]
    pub defaults: bool,
}

/// The reason for refusing `allow` in a real change.
pub const ALLOW_NEEDS_DRY_RUN: &str = "allow is only for a dry run: store it with --upstream-allow";

/// The reason for refusing a change that names another revision than the stored one.
pub const OUTDATED: &str = "the settings have changed since that revision";

/// The answer to both methods.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Shown<S = Map<String, Value>> {
    pub settings: S,
    pub revision: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub defaults: Option<S>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

impl<S> Shown<S> {
    pub fn new(settings: S, manifest: Option<Digest>, defaults: Option<S>) -> Self {
        Self { settings, revision: revision(manifest), defaults, warnings: Vec::new() }
    }
}

/// The revision is empty while no settings are stored.
pub fn revision(manifest: Option<Digest>) -> String {
    manifest.map(|digest| digest.to_string()).unwrap_or_default()
}
