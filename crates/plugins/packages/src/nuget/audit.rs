//! The registry's advisories as the resource `VulnerabilityInfo`, an index and one page, and in registrations. Pure.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Included, Unbounded};

use gossamer_guards::{Advisory, Interval, Severity, Verdict};
use serde_json::{Map, Value, json};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::version::compare_with_bound;

/// Without a source of advisories it has no page, which tells clients that nothing was checked.
pub(super) fn index(url: &str, advisories: Option<&[Advisory]>) -> Value {
    let Some(advisories) = advisories else { return json!([]) };
    let newest = advisories.iter().map(|advisory| advisory.modified / 1_000_000).max().unwrap_or_default();
    let updated =
        OffsetDateTime::from_unix_timestamp(newest).ok().and_then(|time| time.format(&Rfc3339).ok());
    json!([{"@name": "base", "@id": format!("{url}/v3/vulnerabilities/base.json"), "@updated": updated}])
}

pub(super) fn page(advisories: &[Advisory]) -> Value {
    let mut packages = BTreeMap::<_, Vec<_>>::new();
    for advisory in advisories {
        let severity = severity(advisory);
        let intervals = advisory.versions.intervals(&compare_with_bound);
        let entry = |versions| json!({"url": advisory.url(), "severity": severity, "versions": versions});
        packages.entry(&advisory.package).or_default().extend(intervals.iter().filter_map(range).map(entry));
    }
    json!(packages)
}

/// Adds those about this version to the ones that the upstream names.
pub(super) fn add_to_entry(entry: &mut Map<String, Value>, version: &str, advisories: &[Advisory]) {
    let affects = |it: &&Advisory| it.versions.verdict(version, &compare_with_bound) != Verdict::Unaffected;
    for advisory in advisories.iter().filter(affects) {
        let Some(known) = entry.entry("vulnerabilities").or_insert(json!([])).as_array_mut() else { return };
        let is_same = |other: &Value| {
            other.get("advisoryUrl").and_then(Value::as_str).is_some_and(|url| url.ends_with(&advisory.id))
        };
        if !known.iter().any(is_same) {
            known.push(json!({"advisoryUrl": advisory.url(), "severity": severity(advisory).to_string()}));
        }
    }
}

fn severity(advisory: &Advisory) -> u8 {
    match advisory.severity {
        Severity::Unrated | Severity::Low => 0,
        Severity::Medium => 1,
        Severity::High => 2,
        Severity::Critical | Severity::Malware => 3,
    }
}

/// None for one that is empty or has no version, for which clients would drop the whole page.
fn range(interval: &Interval<'_>) -> Option<String> {
    let (opening, lower) = match interval.lower {
        Included(version) => ('[', version),
        Excluded(version) => ('(', version),
        Unbounded => ('[', "0.0.0-0"),
    };
    match interval.upper {
        Included(upper) => {
            compare_with_bound(lower, upper)?.is_le().then(|| format!("{opening}{lower}, {upper}]"))
        }
        Excluded(upper) => {
            compare_with_bound(lower, upper)?.is_lt().then(|| format!("{opening}{lower}, {upper})"))
        }
        Unbounded => Some(format!("{opening}{lower}, )")),
    }
}
