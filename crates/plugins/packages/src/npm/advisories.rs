//! The registry's advisories in the form of npm's. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Included, Unbounded};

use gossamer_format::compare_semver;
use gossamer_guards::source::name_hash;
use gossamer_guards::{Advisory, Interval, Severity};
use serde_json::{Map, Value, json};

/// Those that affect one of the `used` versions, by package.
pub(super) fn affecting(
    used: &BTreeMap<String, BTreeSet<String>>,
    advisories: &[Advisory],
) -> BTreeMap<String, Vec<Map<String, Value>>> {
    let mut found = BTreeMap::<_, Vec<_>>::new();
    for advisory in advisories {
        let intervals = advisory.versions.intervals(&compare_semver);
        let mut versions = used.get(&advisory.package).into_iter().flatten();
        if versions.any(|version| intervals.iter().any(|it| it.contains(version, &compare_semver))) {
            found.entry(advisory.package.clone()).or_default().push(entry(advisory, &intervals));
        }
    }
    found
}

fn entry(advisory: &Advisory, intervals: &[Interval<'_>]) -> Map<String, Value> {
    let Advisory { id, package, summary, .. } = advisory;
    let severity = match advisory.severity {
        Severity::Unrated | Severity::Low => "low",
        Severity::Medium => "moderate",
        Severity::High => "high",
        Severity::Critical | Severity::Malware => "critical",
    };
    let fields = [
        // Clients need a number that stays the same.
        ("id", json!(name_hash(id, package))),
        ("url", json!(advisory.url())),
        ("title", json!(if summary.is_empty() { id } else { summary })),
        ("severity", json!(severity)),
        ("vulnerable_versions", json!(intervals.iter().map(range).collect::<Vec<_>>().join(" || "))),
        ("cwe", json!([])),
    ];
    fields.into_iter().map(|(key, value)| (key.to_owned(), value)).collect()
}

fn range(interval: &Interval<'_>) -> String {
    if let Some(single) = interval.single() {
        return format!("={single}");
    }
    let comparison = |(sign, bound)| match bound {
        Included(version) => Some(format!("{sign}={version}")),
        Excluded(version) => Some(format!("{sign}{version}")),
        Unbounded => None,
    };
    let bounds: Vec<_> =
        [('>', interval.lower), ('<', interval.upper)].into_iter().filter_map(comparison).collect();
    if bounds.is_empty() { "*".to_owned() } else { bounds.join(" ") }
}
