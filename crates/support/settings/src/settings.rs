//! The settings of a repository, and what its minimum age withholds.

use std::collections::{BTreeMap, BTreeSet};

use gossamer_oci::Digest;
use gossamer_wildcard::Syntax;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use time::OffsetDateTime;

/// A group has fewer members, nested ones included.
pub const MEMBERS_MAX: usize = 128;
/// In place of a member that the caller may not read.
pub const HIDDEN: &str = "(hidden)";

/// An unknown key is refused, since it may be a later release's protection.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Settings {
    pub upstream: Option<String>,
    pub reserved: Vec<String>,
    pub merged: Vec<String>,
    pub minimum_age_seconds: u32,
    pub age_exceptions: Vec<String>,
    pub refresh_seconds: u32,
    pub options: BTreeMap<String, String>,
    // The following are written only if they are used, so that settings keep their revision.
    /// The upstream is not asked.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub offline: bool,
    /// The upstream is not asked, and what is not stored does not exist. Snapshots have it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub frozen: bool,
    /// An earlier upstream, whose stored files stay in use.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cache_of: Option<String>,
    /// Names of files that need not match the upstream's checksum.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub checksum_exceptions: Vec<String>,
    /// Stored versions that indexes list although the upstream has withdrawn them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub relisted: Vec<String>,
    /// Patterns of plain files that are fetched again.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub changing: Vec<String>,
    /// The members of a group, in order.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub includes: Vec<Selection>,
    /// Whose names they are if several members have published them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub assigned: Vec<Selection>,
    /// The member to which cores pass a group's uploads.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub upload_to: Option<Selection>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hiding_uploads: Option<HidingUploads>,
    /// That of their section of the record, if they are stored.
    #[serde(skip)]
    pub revision: Option<Digest>,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            upstream: None,
            reserved: Vec::new(),
            merged: Vec::new(),
            minimum_age_seconds: 0,
            age_exceptions: Vec::new(),
            refresh_seconds: 300,
            options: BTreeMap::new(),
            offline: false,
            frozen: false,
            cache_of: None,
            checksum_exceptions: Vec::new(),
            relisted: Vec::new(),
            changing: Vec::new(),
            includes: Vec::new(),
            assigned: Vec::new(),
            upload_to: None,
            hiding_uploads: None,
            revision: None,
        }
    }
}

impl Settings {
    /// Reads only these keys. The others may be a later release's, or mean something else in a third party's plugin.
    pub fn of_keys(mut stored: Value, keys: &[&str]) -> Result<Self, Invalid> {
        if let Some(fields) = stored.as_object_mut() {
            fields.retain(|key, _| keys.contains(&key.as_str()));
        }
        serde_json::from_value(stored).map_err(Invalid::Json)
    }

    /// When a version that is too young `now` will be old enough. A version without a time counts as new.
    ///
    /// `is_named` says whether an exception names the version, since a format may know several spellings of it.
    pub fn withheld_until(
        &self,
        published: Option<OffsetDateTime>,
        now: OffsetDateTime,
        is_named: impl Fn(&str) -> bool,
    ) -> Option<OffsetDateTime> {
        if self.minimum_age_seconds == 0 || self.age_exceptions.iter().any(|pattern| is_named(pattern)) {
            return None;
        }
        let age = time::Duration::seconds(self.minimum_age_seconds.into());
        let until = published.unwrap_or(now).saturating_add(age);
        (until > now).then_some(until)
    }

    /// The same decision for a core, to which an exception counts only as the index spells it.
    pub fn withholds(
        &self,
        package: &str,
        version: &str,
        published: Option<OffsetDateTime>,
        now: OffsetDateTime,
    ) -> bool {
        let is_named = |pattern: &str| Syntax::Package.names_version(pattern, package, version);
        self.withheld_until(published, now, is_named).is_some()
    }

    /// Whether the plain file of this name is fetched again.
    pub fn is_changing(&self, name: &str) -> bool {
        self.changing.iter().any(|pattern| Syntax::Package.matches(pattern, name))
    }

    pub fn is_offline(&self) -> bool {
        self.offline || self.frozen
    }

    pub fn without_upstream(&self) -> Self {
        Self { options: self.options.clone(), ..Self::default() }
    }

    pub fn fields(&self) -> Map<String, Value> {
        if let Value::Object(fields) = json!(self) { fields } else { Map::new() }
    }

    /// Leaves out the names of these members.
    pub fn hide(&mut self, hidden: &BTreeSet<String>) {
        for selection in self.selections().filter(|it| hidden.contains(&it.repository)) {
            *selection = HIDDEN.to_owned().into();
        }
    }

    /// Puts back what [`hide`](Self::hide) has left out, so that a change does not drop the members that its author cannot see.
    pub fn restore_hidden(&mut self, mut stored: Self, hidden: &BTreeSet<String>) -> Result<(), Invalid> {
        let places: Vec<_> = self.selections().filter(|it| it.repository == HIDDEN).collect();
        let originals: Vec<_> = stored.selections().filter(|it| hidden.contains(&it.repository)).collect();
        if !places.is_empty() && places.len() != originals.len() {
            return Err(Invalid::Hidden);
        }
        for (place, original) in places.into_iter().zip(originals) {
            place.clone_from(original);
        }
        Ok(())
    }

    /// Every place that names a member.
    pub fn selections(&mut self) -> impl Iterator<Item = &mut Selection> {
        self.includes.iter_mut().chain(&mut self.assigned).chain(&mut self.upload_to)
    }
}

/// A repository and some of its names, written as `npm/vendor=@vendor/*,tools`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub struct Selection {
    pub repository: String,
    pub names: Vec<String>,
}

impl From<String> for Selection {
    fn from(text: String) -> Self {
        match text.split_once('=') {
            Some((repository, names)) => Self {
                repository: repository.to_owned(),
                names: names.split(',').map(|name| name.trim().to_owned()).collect(),
            },
            None => Self { repository: text, names: Vec::new() },
        }
    }
}

impl From<Selection> for String {
    fn from(Selection { repository, names }: Selection) -> Self {
        if names.is_empty() { repository } else { format!("{repository}={}", names.join(",")) }
    }
}

/// What becomes of an upload whose name has been served from an upstream, and would hide that upstream's versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum HidingUploads {
    Warn,
    Refuse,
}

/// Why settings cannot be read, or cannot be those of a kind of repository.
#[derive(Debug, thiserror::Error)]
pub enum Invalid {
    #[error("settings: {0}")]
    Json(serde_json::Error),
    #[error("{kind} does not support the setting {key:.80}")]
    Unsupported { kind: &'static str, key: String },
    #[error("{kind} has no option {name:.80}; its options are {}", known.join(", "))]
    UnknownOption { kind: &'static str, name: String, known: Vec<&'static str> },
    #[error("the option {name} must be {expected}")]
    OptionValue { name: &'static str, expected: &'static str },
    #[error("{0} has no effect without an upstream: add --upstream URL")]
    NeedsUpstream(&'static str),
    #[error("keep all entries that read {HIDDEN}, or none")]
    Hidden,
}
