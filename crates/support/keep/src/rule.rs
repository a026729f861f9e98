//! The rule as users write it, and what makes it valid.

use std::fmt;
use std::str::FromStr;

use gossamer_wildcard::{Syntax, split_version};
use serde::{Deserialize, Serialize};

/// Each pattern is tried on each file.
const PATTERNS_MAX: usize = 100;
const PATTERN_BYTES_MAX: usize = 255;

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
    /// Only what was neither stored nor downloaded for this long is deleted, such as `90d`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub unused_for: Option<Period>,
    /// Patterns such as `v*` for tags, versions, packages, `PACKAGE@VERSION` or files. These stay, and are not counted.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub protect: Vec<String>,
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
        self.versions.is_none() && self.pre_releases.is_none() && !self.has_time()
    }

    pub fn has_time(&self) -> bool {
        self.longest_seconds().is_some()
    }

    /// The longer of its times.
    pub fn longest_seconds(&self) -> Option<u64> {
        self.older_than.iter().chain(&self.unused_for).map(|period| period.seconds).max()
    }

    /// Says what is wrong. Only a cache of images deletes without a rule, so only there can a rule just protect.
    pub fn check(&self, is_cache: bool) -> Result<(), String> {
        if self.versions == Some(0) {
            return Err("the number of versions is 1 or more; to delete only by time, leave it out".into());
        }
        if self.pre_releases == Some(0) && !self.has_time() {
            return Err("keeping 0 pre-releases would delete each at once; add a time, or keep 1".into());
        }
        if self.keeps_all() && !self.protect.is_empty() && !is_cache {
            return Err("the rule only protects, and deletes nothing; add a number or a time".into());
        }
        if self.protect.len() > PATTERNS_MAX {
            return Err(format!("a rule can protect {PATTERNS_MAX} patterns at most"));
        }
        self.protect.iter().try_for_each(|pattern| check_pattern(pattern))
    }

    /// Whether a pattern names the tag. One with `/` or `:`, which no tag has, names `REPOSITORY` or `REPOSITORY:TAG`.
    pub fn protects_image(&self, repository: &str, tag: &str) -> bool {
        self.protect.iter().any(|pattern| {
            let (repositories, tags) = match pattern.split_once([':', '@']) {
                Some(both) => both,
                None if pattern.contains('/') => (pattern.as_str(), "*"),
                None => ("*", pattern.as_str()),
            };
            // People leave out the team, or the prefix of a cache.
            let is_of_repository = Syntax::Package.matches(repositories, repository)
                || Syntax::Package.matches(&format!("*/{repositories}"), repository);
            is_of_repository && Syntax::Package.matches(tags, tag)
        })
    }

    /// Whether a pattern names the package, or one of these names of a version: its number, a tag or a file.
    pub fn protects(&self, package: &str, names: &[&str]) -> bool {
        // NuGet's versions are stored in lower case.
        let is_named = |pattern: &str| {
            let lower = pattern.to_lowercase();
            names
                .iter()
                .any(|name| Syntax::Package.matches(pattern, name) || Syntax::Package.matches(&lower, name))
        };
        self.protect.iter().any(|pattern| {
            let (packages, versions) = split_version(pattern);
            let is_of_package = Syntax::Package.matches(packages, package)
                || Syntax::Package.matches(&folded(packages), &folded(package));
            is_named(pattern.as_str()) || (is_of_package && versions.is_none_or(is_named))
        })
    }
}

/// Some formats take `My_Lib` for `my-lib`, and a pattern had better protect too much.
fn folded(package: &str) -> String {
    package.to_lowercase().replace(['_', '.'], "-")
}

/// A regular expression, as `core.toml` has them, or a list would protect nothing.
fn check_pattern(pattern: &str) -> Result<(), String> {
    if pattern.is_empty() || pattern.len() > PATTERN_BYTES_MAX {
        return Err(format!("a protected pattern has 1 to {PATTERN_BYTES_MAX} bytes"));
    }
    if ["sha256:", "sha512:"].iter().any(|algorithm| pattern.contains(algorithm)) {
        return Err(format!("{pattern:?} has a digest; protect a tag or a version"));
    }
    let is_regular = pattern.contains(['\\', '|', '$', '(', '{', ','])
        || ["^", ".*", "v.*"].iter().any(|start| pattern.starts_with(start))
        || [".+", "]+", "-.*"].iter().any(|piece| pattern.contains(piece));
    if is_regular {
        return Err(format!(
            "{pattern:?} looks like a regular expression or a list; give each pattern by itself, with the wildcards \
             * and ?, as in 'v*'"
        ));
    }
    Ok(())
}

/// Follows "keeps".
impl fmt::Display for KeepRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut kept = match (self.versions, self.pre_releases) {
            (None, None) if self.has_time() || !self.protect.is_empty() => Vec::new(),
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
        f.write_str(&kept.join(", and "))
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
