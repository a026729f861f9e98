//! Which projects and files may come from a repository's upstream. Pure.

use std::time::Duration;

use gossamer_format::rules::{check_patterns, is_reserved, matches, split_version, withheld_until};
use pep440_rs::Version;
use serde::{Deserialize, Serialize};
use time::OffsetDateTime;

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
}

impl Default for Rules {
    fn default() -> Self {
        Self {
            reserved: Vec::new(),
            minimum_age_seconds: 0,
            age_exceptions: Vec::new(),
            refresh_seconds: REFRESH_SECONDS,
        }
    }
}

impl Rules {
    /// Refuses patterns that could never match, such as the requirement `demo==1.0`.
    pub(crate) fn check(&self) -> Result<(), String> {
        check_patterns("reserved", &self.reserved)?;
        check_patterns("age_exceptions", &self.age_exceptions)?;
        if let Some(invalid) = self.reserved.iter().find(|pattern| !is_name_pattern(pattern)) {
            return Err(format!("{invalid:?} in reserved is no project's name or pattern, such as acme-*"));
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

    /// Whether anything may be withheld.
    pub(super) fn restrict(&self) -> bool {
        self.have_minimum_age() || !self.reserved.is_empty()
    }

    pub(super) fn have_minimum_age(&self) -> bool {
        self.minimum_age_seconds > 0
    }

    /// How long a page is used before the upstream is asked again.
    pub(super) fn refresh(&self) -> Duration {
        Duration::from_secs(self.refresh_seconds.into())
    }

    pub(super) fn reserve(&self, project: &Project) -> bool {
        let patterns: Vec<_> = self.reserved.iter().map(|pattern| normalised(pattern)).collect();
        is_reserved(&patterns, project.as_str())
    }

    /// When a file that is too young `now` will be old enough. One without a date counts as new.
    pub(super) fn withhold_until(
        &self,
        project: &Project,
        version: Option<&Version>,
        published: Option<OffsetDateTime>,
        now: OffsetDateTime,
    ) -> Option<OffsetDateTime> {
        let until = withheld_until(published.unwrap_or(now), self.minimum_age_seconds, now)?;
        let names_version = |pattern: &str| {
            version.is_some_and(|version| match pattern.parse::<Version>() {
                Ok(exact) => exact == *version,
                Err(_) => matches(pattern, &version.to_string()),
            })
        };
        let is_excepted =
            self.age_exceptions.iter().map(|text| split_version(text)).any(|(names, versions)| {
                matches(&normalised(names), project.as_str()) && versions.is_none_or(names_version)
            });
        (!is_excepted).then_some(until)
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
