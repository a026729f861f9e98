//! Reads a minimum age from the settings of a repository, and decides by it. Pure.
//!
//! It may withhold more than the format does, and never less: settings that cannot be read withhold every version, and
//! an exception counts only as the index spells it.

use gossamer_oci::Descriptor;
use gossamer_wildcard::Syntax;
use serde::Deserialize;
use time::{Duration, OffsetDateTime};

const FACTS: &str = "dev.gossamer.file.facts";

#[derive(Debug, Deserialize)]
pub(super) struct MinimumAge {
    #[serde(default)]
    minimum_age_seconds: u32,
    #[serde(default)]
    age_exceptions: Vec<String>,
}

/// The facts of the file with the settings.
#[derive(Deserialize)]
struct Facts {
    facts: MinimumAge,
}

impl MinimumAge {
    /// None if the settings have none.
    pub(super) fn of_json(settings: &[u8]) -> Option<Self> {
        Self::unless_zero(serde_json::from_slice(settings).ok())
    }

    /// The same for settings that are the facts of this layer's file.
    pub(super) fn of_facts(layer: Option<&Descriptor>) -> Option<Self> {
        let text = layer.and_then(|layer| layer.annotations.get(FACTS));
        let facts = text.and_then(|text| serde_json::from_str::<Facts>(text).ok());
        Self::unless_zero(facts.map(|facts| facts.facts))
    }

    fn unless_zero(read: Option<Self>) -> Option<Self> {
        let age = read.unwrap_or(Self { minimum_age_seconds: u32::MAX, age_exceptions: Vec::new() });
        (age.minimum_age_seconds > 0).then_some(age)
    }

    /// A version without a time counts as new.
    pub(super) fn withholds(
        &self,
        package: &str,
        version: &str,
        published: Option<OffsetDateTime>,
        now: OffsetDateTime,
    ) -> bool {
        let age = Duration::seconds(self.minimum_age_seconds.into());
        let is_young = published.unwrap_or(now).saturating_add(age) > now;
        let mut exceptions = self.age_exceptions.iter();
        is_young && !exceptions.any(|exception| Syntax::Name.names_version(exception, package, version))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: OffsetDateTime = time::macros::datetime!(2026-01-15 12:00 UTC);

    #[test]
    fn a_young_version_is_withheld_unless_an_exception_names_it() {
        let settings =
            br#"{"minimum_age_seconds": 60, "age_exceptions": ["a@1.*", "@acme*", "b"], "reserved": []}"#;
        let age = MinimumAge::of_json(settings).unwrap();
        for (package, version, seconds, is_withheld) in [
            ("a", "2.0", Some(59), true),
            ("a", "2.0", Some(60), false),
            ("a", "2.0", None, true),
            ("a", "1.0", Some(0), false),
            ("ab", "1.0", Some(0), true),
            ("@acme/ui", "3.0", None, false),
            ("b", "3.0", Some(0), false),
        ] {
            let published = seconds.map(|seconds| NOW - Duration::seconds(seconds));
            assert_eq!(age.withholds(package, version, published, NOW), is_withheld, "{package} {version}");
        }
    }

    #[test]
    fn settings_that_cannot_be_read_withhold_everything() {
        assert!(MinimumAge::of_json(br#"{"reserved": ["a"]}"#).is_none());
        let unread = [&b"null"[..], b"{", br#"{"minimum_age_seconds": "3d"}"#].map(MinimumAge::of_json);
        for age in unread.into_iter().chain([MinimumAge::of_facts(None)]) {
            assert!(age.unwrap().withholds("a", "1", Some(OffsetDateTime::UNIX_EPOCH), NOW));
        }
    }
}
