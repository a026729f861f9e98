//! The call `/settings`, which every kind of repository has, and what cores and plugins tell each other about records.

use gossamer_keep::calls::Inherited;
use gossamer_oci::Digest;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::{Sections, Setting};

/// On a core's listener for the mesh. Followed by a repository, it answers a [`Record`], and only to its plugin.
pub const RECORD_PATH: &str = "/gossamer/v1/records/";
/// The same for the long names of all groups of the plugin that asks.
pub const GROUPS_PATH: &str = "/gossamer/v1/groups";
/// On each request that a core forwards. Its value changes with any record that this core goes by.
pub const RECORDS_HEADER: &str = "gossamer-records";
/// Has a [`Step`]. Only cores can send it to a plugin.
pub const STEP_HEADER: &str = "gossamer-step";
/// With it, a pull of a stub is answered with the document of its section.
pub const DOCUMENT_HEADER: &str = "gossamer-document";

/// What a plugin goes by in one of its repositories.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Record {
    pub sections: Sections,
    /// The clean-up that applies unless it has its own.
    pub inherited: Option<Inherited>,
}

/// What a core wants of a plugin while it changes a record itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// A `PUT` stores nothing, and answers [`Checked`].
    Check,
    /// The same for a change that is about to be made, so a group records the sources of its names.
    Prepare,
    /// A `POST` with [`Committed`] returns once the plugin goes by the new record.
    Settle,
}

/// The settings as the record is to have them.
#[derive(Debug, Serialize, Deserialize)]
pub struct Checked {
    pub setting: Setting,
    pub warnings: Vec<String>,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Committed {
    pub repository: String,
    /// The log and the sequence of the change's event.
    pub event: Option<(String, u64)>,
}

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
    pub fn new(settings: S, stored: Option<Digest>, defaults: Option<S>) -> Self {
        Self { settings, revision: revision(stored), defaults, warnings: Vec::new() }
    }
}

/// The revision is empty while no settings are stored.
pub fn revision(stored: Option<Digest>) -> String {
    stored.map(|digest| digest.to_string()).unwrap_or_default()
}

impl Step {
    pub fn word(self) -> &'static str {
        match self {
            Self::Check => "check",
            Self::Prepare => "prepare",
            Self::Settle => "settle",
        }
    }

    pub fn from_word(word: &[u8]) -> Option<Self> {
        [Self::Check, Self::Prepare, Self::Settle].into_iter().find(|step| step.word().as_bytes() == word)
    }
}
