//! The rule as users write it, and what makes it valid.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::protection::check_pattern;

/// Each pattern is tried on each file.
const PATTERNS_MAX: usize = 100;

/// What a repository keeps. A version is deleted only if no key keeps it. Without keys, everything stays.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default, deny_unknown_fields)]
pub struct KeepRule {
    /// This many releases of each package stay, and as many pre-releases.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub versions: Option<u32>,
    /// Another number for pre-releases. Without `versions`, all releases stay.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pre_releases: Option<u32>,
    /// Only what was stored longer ago is deleted, such as `30d`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub older_than: Option<Period>,
    /// Only what was neither stored nor used for this long is deleted, such as `90d`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub unused_for: Option<Period>,
    /// Patterns such as `v*` for tags, versions, packages, `PACKAGE@VERSION` or files, and ranges such as `>=1.0.0 <2.0.0`.
    /// These stay, and are not counted.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub protect: Vec<String>,
    /// An image is deleted once it has been without a tag and unused for this long, such as `7d`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub untagged_for: Option<Period>,
    /// Which versions are deleted. Without it, a rule with a time is for both, and any other for own ones. A new rule with
    /// a time for a team or a pattern must say it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub only: Option<Origins>,
}

/// The versions that a rule is for, by where they have come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum Origins {
    /// Those that were published here.
    Own,
    /// Those that were fetched from an upstream.
    Fetched,
    Both,
}

/// Where a version has come from.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum Origin {
    /// It was published here.
    #[default]
    Own,
    /// It was fetched from an upstream.
    Fetched,
}

/// A second or more. It keeps its spelling, so that what is read equals what was written.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Period {
    text: String,
    pub(crate) seconds: u64,
}

// === impl KeepRule ===

impl KeepRule {
    /// The rule of `repo keep NAME COUNT`, where 0 keeps all.
    pub fn of_count(count: u32) -> Self {
        Self { versions: (count > 0).then_some(count), ..Self::default() }
    }

    /// The count, if that says all that the rule does.
    pub fn as_count(&self) -> Option<u32> {
        Some(self.versions.unwrap_or(0)).filter(|count| *self == Self::of_count(*count))
    }

    pub fn keeps_all(&self) -> bool {
        self.keeps_all_versions() && self.untagged_for.is_none()
    }

    /// An image without a tag is no version.
    pub fn keeps_all_versions(&self) -> bool {
        self.versions.is_none() && self.pre_releases.is_none() && !self.has_time()
    }

    /// Whether it can delete versions of this origin. A count alone has always been for own ones.
    pub fn covers(&self, origin: Origin) -> bool {
        self.only.map_or(origin == Origin::Own || self.has_time(), |only| only.contains(origin))
    }

    /// Whether a recent use keeps something.
    pub fn goes_by_use(&self) -> bool {
        self.unused_for.is_some() || self.untagged_for.is_some()
    }

    pub fn has_time(&self) -> bool {
        self.longest_seconds().is_some()
    }

    /// The longer of its times.
    pub fn longest_seconds(&self) -> Option<u64> {
        self.older_than.iter().chain(&self.unused_for).map(|period| period.seconds).max()
    }

    /// Says what is wrong. Only a cache of images deletes without a rule, so only there can a rule just protect.
    /// Protecting `*` also makes sense elsewhere: it exempts a repository from the rule of a pattern or a team.
    pub fn check(&self, is_cache: bool) -> Result<(), String> {
        if self.versions == Some(0) {
            return Err("the number of versions is 1 or more; to delete only by time, leave it out".into());
        }
        if self.pre_releases == Some(0) && !self.has_time() {
            return Err("keeping 0 pre-releases would delete each at once; add a time, or keep 1".into());
        }
        if self.keeps_all() && self.only.is_some() {
            return Err("the rule only names an origin, and deletes nothing; add a number or a time".into());
        }
        if self.keeps_all() && !self.protect.is_empty() && self.protect != ["*"] && !is_cache {
            return Err("the rule only protects, and deletes nothing; add a number or a time".into());
        }
        if self.protect.len() > PATTERNS_MAX {
            return Err(format!("a rule can protect {PATTERNS_MAX} patterns at most"));
        }
        self.protect.iter().try_for_each(|pattern| check_pattern(pattern))
    }
}

/// Follows "keeps".
impl fmt::Display for KeepRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut kept = match (self.versions, self.pre_releases) {
            (None, None) if self.has_time() || (self.keeps_all() && !self.protect.is_empty()) => Vec::new(),
            (None, None) => vec!["all versions".to_owned()],
            (Some(count), None) => vec![format!("the last {count} versions")],
            (Some(count), Some(_)) => vec![format!("the last {count} releases")],
            (None, Some(_)) => vec!["all releases".to_owned()],
        };
        let pre_releases = self.pre_releases.filter(|count| *count > 0);
        kept.extend(pre_releases.map(|count| format!("the last {count} pre-releases")));
        kept.extend(self.older_than.iter().map(|time| format!("what was stored within {}", time.text)));
        kept.extend(self.unused_for.iter().map(|time| format!("what was used within {}", time.text)));
        if !self.protect.is_empty() {
            kept.push(format!("what matches {}", self.protect.join(" or ")));
        }
        kept.extend(self.untagged_for.iter().map(|time| format!("images without a tag for {}", time.text)));
        kept.extend(self.only.and_then(|only| match only {
            Origins::Own => Some("all that was fetched".to_owned()),
            Origins::Fetched => Some("all that was published here".to_owned()),
            Origins::Both => None,
        }));
        f.write_str(&kept.join(", and "))
    }
}

// === impl Origins ===

impl Origins {
    pub fn contains(self, origin: Origin) -> bool {
        matches!(
            (self, origin),
            (Self::Both, _) | (Self::Own, Origin::Own) | (Self::Fetched, Origin::Fetched)
        )
    }
}

impl FromStr for Origins {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "own" => Ok(Self::Own),
            "fetched" => Ok(Self::Fetched),
            "both" => Ok(Self::Both),
            _ => Err("write own, fetched or both".to_owned()),
        }
    }
}

// === impl Period ===

impl Period {
    pub fn seconds(&self) -> u64 {
        self.seconds
    }
}

impl FromStr for Period {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match gossamer_disk::duration::parse(text).map(|duration| duration.as_secs()) {
            Some(seconds @ 1..) => Ok(Self { text: text.to_owned(), seconds }),
            _ => Err(format!("`{text:.40}` is no time; write a number above 0 with s, m, h or d, as in 90d")),
        }
    }
}

impl TryFrom<String> for Period {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

impl From<Period> for String {
    fn from(period: Period) -> Self {
        period.text
    }
}
