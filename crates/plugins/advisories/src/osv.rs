//! Parses OSV's records, and its lists of them. Pure.

mod ranges;
mod rating;

use std::collections::{BTreeMap, HashMap};

use anyhow::{Context as _, ensure};
use gossamer_guards::{Advisory, Severity, ecosystems};
use serde::Deserialize;
use serde_json::Value;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use ranges::{Range, Ranges};
use rating::{Rating, Score};

/// Counts the changes to what [`record`] makes of the same text.
pub(crate) const READER: u32 = 1;

const SUMMARY_CHARS_MAX: usize = 160;

/// A distribution lists more versions than this only to spell out its ranges.
const LISTED_BESIDE_RANGES_MAX: usize = 16;

/// "Embedded Malicious Code".
const MALWARE_CWE: &str = "CWE-506";

/// The schema lets every list be null.
type List<T> = Option<Vec<T>>;

#[derive(Deserialize)]
struct Record {
    id: String,
    modified: String,
    withdrawn: Option<String>,
    aliases: List<String>,
    upstream: List<String>,
    related: List<String>,
    summary: Option<String>,
    severity: List<Score>,
    database_specific: Option<Specific>,
    /// Each is parsed by itself, so that a bad one fails no other.
    affected: List<Value>,
}

#[derive(Deserialize)]
struct Affected {
    package: Option<Package>,
    versions: List<String>,
    ranges: List<Range>,
    severity: List<Score>,
    ecosystem_specific: Option<Specific>,
    database_specific: Option<Specific>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Package {
    ecosystem: String,
    name: String,
}

/// The schema leaves these to each database.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Specific {
    severity: Value,
    /// Debian's.
    urgency: Value,
    cwe_ids: Value,
    /// GitHub's, for a range without a released fix.
    last_known_affected_version_range: Value,
    /// Go's, for bounds that are no versions of the module.
    custom_ranges: Value,
}

/// What a record says about the packages of one directory. Never empty.
pub(crate) fn record(directory: &str, text: &str) -> anyhow::Result<Vec<Advisory>> {
    let record: Record = serde_json::from_str(text)?;
    ensure!(is_id(&record.id), "its id is not valid");
    let modified = micros(&record.modified).context("`modified` is no time such as 2026-01-31T12:00:00Z")?;
    if record.withdrawn.is_some_and(|time| !time.is_empty()) {
        return Ok(vec![withdrawn(record.id, modified)]);
    }
    let specific = record.database_specific.unwrap_or_default();
    let is_malware = record.id.starts_with("MAL-")
        || specific.cwe_ids.as_array().is_some_and(|ids| ids.contains(&MALWARE_CWE.into()));
    let summary = record.summary.unwrap_or_default().replace(char::is_control, " ");
    // Their errata begin with the rating, and call the flaws that they mend related.
    let is_erratum = ["AlmaLinux", "Rocky Linux"].contains(&directory);
    let of_erratum = summary.split_once(':').filter(|_| is_erratum).map(|(word, _)| word);
    let of_record = Rating::of(record.severity, &specific).or(Rating::of_distribution(of_erratum));
    let severity = |rating: Rating| if is_malware { Severity::Malware } else { rating.severity() };
    let ids = |ids: List<String>| ids.into_iter().flatten().filter(|id| is_id(id)).collect();
    let common = Advisory {
        id: record.id,
        ecosystem: directory.to_owned(),
        modified,
        summary: summary.chars().take(SUMMARY_CHARS_MAX).collect(),
        stated_aliases: ids(record.aliases),
        upstream: ids(record.upstream.or(record.related.filter(|_| is_erratum))),
        ..Advisory::default()
    };
    let mut advisories = BTreeMap::new();
    let mut defect = None;
    for affected in record.affected.into_iter().flatten() {
        let Ok(mut affected) = serde_json::from_value::<Affected>(affected) else {
            defect = Some("an entry in `affected` cannot be read".to_owned());
            continue;
        };
        let Package { ecosystem, name } = affected.package.take().unwrap_or_default();
        if ecosystems::directory(&ecosystem) != directory {
            continue;
        }
        // Maven's suffix names a repository. The same coordinates can come through any upstream.
        let ecosystem = if directory == "Maven" { directory.to_owned() } else { ecosystem };
        let package = ecosystems::normalised(&ecosystem, &name);
        let specific = affected.ecosystem_specific.take().unwrap_or_default();
        let stated_severity = severity(Rating::of(affected.severity.take(), &specific).or(of_record));
        let entry = advisories.entry((ecosystem.clone(), package.clone(), stated_severity));
        let advisory =
            entry.or_insert_with(|| Advisory { package, ecosystem, stated_severity, ..common.clone() });
        defect = add_versions(advisory, affected, &specific).or(defect);
    }
    if advisories.is_empty() {
        return Ok(vec![Advisory { stated_severity: severity(of_record), defect, ..common }]);
    }
    Ok(advisories.into_values().map(|advisory| Advisory { defect: defect.clone(), ..advisory }).collect())
}

/// Returns why they could not be taken as they are written.
fn add_versions(advisory: &mut Advisory, affected: Affected, of_ecosystem: &Specific) -> Option<String> {
    let of_database = affected.database_specific.unwrap_or_default();
    let Ranges { all, defect } = Ranges::of(affected.ranges.unwrap_or_default(), &of_database, of_ecosystem);
    let listed = affected.versions.unwrap_or_default();
    let is_of_release = advisory.ecosystem.contains(':');
    if all.is_empty() || !is_of_release || listed.len() <= LISTED_BESIDE_RANGES_MAX {
        advisory.versions.listed.extend(listed);
    }
    advisory.versions.ranges.extend(all);
    defect
}

/// It affects nothing, and rates no alias.
pub(crate) fn withdrawn(id: String, modified: i64) -> Advisory {
    Advisory { id, modified, ..Advisory::default() }
}

/// The time of each id in `modified_id.csv`.
pub(crate) fn list(text: &str) -> anyhow::Result<HashMap<String, i64>> {
    let mut times = HashMap::new();
    for (line, number) in text.lines().zip(1..).filter(|(line, _)| !line.trim().is_empty()) {
        let mut cells = line.split(',').map(|cell| cell.trim().trim_matches('"'));
        let time = cells.next().and_then(micros);
        let id = cells.next().filter(|id| is_id(id));
        let (time, id) =
            time.zip(id).with_context(|| format!("line {number} is not a time, a comma and an id"))?;
        let newest = times.entry(id.to_owned()).or_insert(time);
        *newest = time.max(*newest);
    }
    Ok(times)
}

/// It becomes a part of paths and of messages.
fn is_id(text: &str) -> bool {
    (1..=128).contains(&text.len())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-:._".contains(&byte))
}

fn micros(time: &str) -> Option<i64> {
    (OffsetDateTime::parse(time, &Rfc3339).ok()?.unix_timestamp_nanos() / 1000).try_into().ok()
}
