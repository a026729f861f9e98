//! The everyday things that users do with a repository, of which each kind declares its own. Pure.

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// One element of the key `verbs`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Verb {
    List,
    Get,
    Delete,
    Promote,
    Snapshot,
    Keep,
    Upstream,
    Include,
    MinimumAge,
    Offline,
    Guard,
}

impl Verb {
    /// None for a word that this release does not know. It may be that of a later one.
    pub fn named(word: &str) -> Option<Self> {
        serde_json::from_value(Value::from(word)).ok()
    }
}
