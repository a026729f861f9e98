//! Which projects and files may come from a repository's upstream. Pure.

use gossamer_format::embedded::{HidingUploads, Selection, Settings};
use gossamer_format::rules::{check_patterns, split_version};
use pep440_rs::Version;
use serde::{Deserialize, Serialize};

use super::Document;
use crate::names::Project;

/// PyPI tells its clients the same.
const REFRESH_SECONDS: u32 = 600;

/// The settings besides the upstream's URL. An unknown key may be a newer release's rule, which must not be ignored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Rules {
    reserved: Vec<String>,
    minimum_age_seconds: u32,
    age_exceptions: Vec<String>,
    refresh_seconds: u32,
    // 0.2.0 does not know the following, so they are written only if they are used.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) merged: Vec<String>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) offline: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) frozen: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) cache_of: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    checksum_exceptions: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) includes: Vec<Selection>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    assigned: Vec<Selection>,
    #[serde(skip_serializing_if = "Option::is_none")]
    upload_to: Option<Selection>,
    #[serde(skip_serializing_if = "Option::is_none")]
    hiding_uploads: Option<HidingUploads>,
}

impl Default for Rules {
    fn default() -> Self {
        Self {
            reserved: Vec::new(),
            minimum_age_seconds: 0,
            age_exceptions: Vec::new(),
            refresh_seconds: REFRESH_SECONDS,
            merged: Vec::new(),
            offline: false,
            frozen: false,
            cache_of: None,
            checksum_exceptions: Vec::new(),
            includes: Vec::new(),
            assigned: Vec::new(),
            upload_to: None,
            hiding_uploads: None,
        }
    }
}

impl Rules {
    /// Refuses patterns that could never match, such as the requirement `demo==1.0`.
    pub(crate) fn check(&self) -> Result<(), String> {
        check_patterns("age_exceptions", &self.age_exceptions)?;
        for (key, patterns) in [("reserved", &self.reserved), ("merged", &self.merged)] {
            check_patterns(key, patterns)?;
            if let Some(invalid) = patterns.iter().find(|pattern| !is_name_pattern(pattern)) {
                return Err(format!("{invalid:?} in {key} is no project's name or pattern, such as acme-*"));
            }
        }
        let is_version = |text: &str| text.contains(['*', '?', '[']) || text.parse::<Version>().is_ok();
        for exception in &self.age_exceptions {
            let (name, version) = split_version(exception);
            if !is_name_pattern(name) || !version.is_none_or(is_version) {
                return Err(format!("{exception:?} in age_exceptions is neither NAME nor NAME@VERSION"));
            }
        }
        Ok(())
    }

    /// Whether the policy cannot tell by itself which fetched file to serve.
    pub(super) fn restrict(&self) -> bool {
        self.have_minimum_age()
            || !self.reserved.is_empty()
            || !self.merged.is_empty()
            || self.cache_of.is_some()
            || !self.includes.is_empty()
    }

    pub(crate) fn have_minimum_age(&self) -> bool {
        self.minimum_age_seconds > 0
    }

    /// With what the proxy completes or conceals.
    pub(super) fn updated(self, Settings { cache_of, includes, assigned, upload_to, .. }: Settings) -> Self {
        Self { cache_of, includes, assigned, upload_to, ..self }
    }

    /// With the names of projects as pages spell them.
    pub(crate) fn for_proxy(&self, upstream: Option<&Document>) -> Settings {
        let exception = |text: &String| match split_version(text) {
            (names, Some(versions)) => format!("{}@{versions}", normalised(names)),
            (names, None) => normalised(names),
        };
        Settings {
            upstream: upstream.map(|document| document.url.to_string()),
            reserved: self.reserved.iter().map(|pattern| normalised(pattern)).collect(),
            merged: self.merged.iter().map(|pattern| normalised(pattern)).collect(),
            minimum_age_seconds: self.minimum_age_seconds,
            age_exceptions: self.age_exceptions.iter().map(exception).collect(),
            refresh_seconds: self.refresh_seconds,
            offline: self.offline,
            frozen: self.frozen,
            cache_of: self.cache_of.clone(),
            checksum_exceptions: self.checksum_exceptions.clone(),
            includes: self.includes.clone(),
            assigned: self.assigned.clone(),
            upload_to: self.upload_to.clone(),
            hiding_uploads: self.hiding_uploads,
            ..Settings::default()
        }
    }
}

fn is_name_pattern(pattern: &str) -> bool {
    pattern.replace("[!", "[").replace(['*', '?', '[', ']'], "a").parse::<Project>().is_ok()
}

/// A pattern in the spelling of PEP 503.
fn normalised(pattern: &str) -> String {
    let words: Vec<_> = pattern.split(['-', '_', '.']).filter(|word| !word.is_empty()).collect();
    words.join("-").to_ascii_lowercase()
}
