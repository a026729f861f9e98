//! The settings that images have besides those of a cache: groups, host names and immutable tags.

mod choice;
mod host;
mod layout;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use gossamer_oci::{RepositoryName, Tag};
use serde::Deserialize;
use serde_json::Value;

pub use self::choice::{Candidate, Candidates, Choice, Holding, Source};
pub use self::host::Host;
pub use self::layout::{Layout, below};
use crate::{HidingUploads, Selection};

/// The last component of the repository in which a cache or a group keeps its notes.
pub const NOTES: &str = "gossamer.cache";

/// Of each list. Every pull or push looks through them.
const ENTRIES_MAX: usize = 127;
const PATTERNS_MAX: usize = 1000;

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub struct ImageSettings {
    /// The prefixes of a group's members, in order.
    pub includes: Vec<Selection>,
    pub assigned: Vec<Selection>,
    pub upload_to: Option<String>,
    pub reserved: Vec<String>,
    pub hiding_uploads: Option<HidingUploads>,
    /// The addresses at which the names below this one need no prefix.
    pub hosts: Vec<Host>,
    /// Patterns of tags.
    pub immutable: Vec<String>,
}

impl ImageSettings {
    pub const KEYS: [&str; 7] =
        ["assigned", "hiding_uploads", "hosts", "immutable", "includes", "reserved", "upload_to"];

    /// Reads the keys that are its own. The error names the one with a wrong value.
    pub fn read(settings: &BTreeMap<String, Value>) -> Result<Self, String> {
        let mut own = serde_json::Map::new();
        let mut read = Self::default();
        for (key, value) in settings.iter().filter(|(key, _)| Self::KEYS.contains(&key.as_str())) {
            own.insert(key.clone(), value.clone());
            read = serde_json::from_value(own.clone().into()).map_err(|error| format!("{key}: {error}"))?;
        }
        Ok(read)
    }

    /// Leaves out those of its keys that say nothing, so that they are not stored.
    pub fn tidy(settings: &mut BTreeMap<String, Value>) {
        let is_empty = |value: &Value| value.is_null() || value.as_array().is_some_and(Vec::is_empty);
        settings.retain(|key, value| !(Self::KEYS.contains(&key.as_str()) && is_empty(value)));
    }

    pub fn is_group(&self) -> bool {
        !self.includes.is_empty()
    }

    /// Refuses what could have no effect.
    pub fn check(&self) -> Result<(), String> {
        let selections = || self.includes.iter().chain(&self.assigned);
        let names = || selections().flat_map(|it| &it.names).chain(&self.reserved);
        let lengths = [self.includes.len(), self.assigned.len(), self.hosts.len(), self.immutable.len()];
        if lengths.into_iter().any(|length| length > ENTRIES_MAX) || names().count() > PATTERNS_MAX {
            return Err(format!(
                "it can have {ENTRIES_MAX} entries in each list and {PATTERNS_MAX} patterns of names at most"
            ));
        }
        if let Some(name) = names().find(|name| example(name).parse::<RepositoryName>().is_err()) {
            return Err(format!(
                "\"{name:.80}\" is neither an image's name without a tag nor a pattern with *"
            ));
        }
        if let Some(tag) = self.immutable.iter().find(|tag| example(tag).parse::<Tag>().is_err()) {
            return Err(format!("\"{tag:.80}\" is neither a tag nor a pattern such as v* or [0-9]*"));
        }
        self.check_members()
    }

    fn check_members(&self) -> Result<(), String> {
        let mut members = BTreeSet::new();
        for Selection { repository, .. } in &self.includes {
            if repository.parse::<RepositoryName>().is_err()
                || repository.split('/').next() == Some("artifacts")
            {
                return Err(format!("\"{repository:.80}\" is no prefix of images, such as shop"));
            } else if !members.insert(repository) {
                return Err(format!("it includes {repository} twice"));
            }
        }
        let mut named = self.assigned.iter().map(|it| &it.repository).chain(&self.upload_to);
        if let Some(stranger) = named.find(|name| !members.contains(name)) {
            return Err(format!(
                "{stranger:.80} is no member: include it, or leave it out of --assign and --upload-to"
            ));
        } else if self.assigned.iter().any(|it| it.names.is_empty()) {
            return Err("write the names that are assigned: MEMBER=PATTERN".to_owned());
        } else if !self.is_group() && (!self.reserved.is_empty() || self.hiding_uploads.is_some()) {
            return Err("among images, only a group has --reserve and --hiding-uploads".to_owned());
        }
        Ok(())
    }
}

/// The pattern with a letter in place of each wildcard.
fn example(pattern: &str) -> String {
    let mut text = String::new();
    let mut rest = pattern;
    while let Some((before, after)) = rest.split_once('[')
        && let Some((_, after)) = after.split_once(']')
    {
        text.extend([before, "a"]);
        rest = after;
    }
    (text + rest).replace(['*', '?'], "a")
}
