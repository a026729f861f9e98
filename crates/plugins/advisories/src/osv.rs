//! Parses OSV's records, and its lists of them. Pure.

use std::collections::{BTreeMap, HashMap};

use anyhow::{Context as _, ensure};
use cvss::Cvss;
use gossamer_guards::{Advisory, Event, Severity, ecosystems};
use serde::Deserialize;
use serde_json::Value;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

const SUMMARY_CHARS_MAX: usize = 160;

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
    affected: List<Affected>,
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

#[derive(Deserialize)]
struct Range {
    r#type: String,
    events: Vec<Event>,
}

#[derive(Deserialize)]
struct Score {
    r#type: Option<String>,
    score: String,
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
    let of_erratum = summary.split_once(':').filter(|_| is_erratum).and_then(|(word, _)| rated(word));
    let of_record =
        Rating::of(record.severity, &specific).and(Rating { of_distribution: of_erratum, general: None });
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
    for affected in record.affected.into_iter().flatten() {
        let Package { ecosystem, name } = affected.package.unwrap_or_default();
        if ecosystems::directory(&ecosystem) != directory {
            continue;
        }
        let package = ecosystems::normalised(&ecosystem, &name);
        let entry = advisories.entry((ecosystem.clone(), package.clone()));
        let advisory = entry.or_insert_with(|| Advisory { package, ecosystem, ..common.clone() });
        let rating =
            of_record.and(Rating::of(affected.severity, &affected.ecosystem_specific.unwrap_or_default()));
        advisory.stated_severity = advisory.stated_severity.max(severity(rating));
        let ranges = ranges(affected.ranges, &affected.database_specific.unwrap_or_default())?;
        // A distribution lists thousands of builds, which its ranges cover.
        if ranges.is_empty() || advisory.ecosystem == directory {
            advisory.versions.listed.extend(affected.versions.into_iter().flatten());
        }
        advisory.versions.ranges.extend(ranges);
    }
    if advisories.is_empty() {
        return Ok(vec![Advisory { stated_severity: severity(of_record), ..common }]);
    }
    Ok(advisories.into_values().collect())
}

fn ranges(stated: List<Range>, specific: &Specific) -> anyhow::Result<Vec<Vec<Event>>> {
    let end = match specific.last_known_affected_version_range.as_str().and_then(|text| text.split_once(' '))
    {
        Some(("<", version)) => Some(Event::Fixed(version.to_owned())),
        Some(("<=", version)) => Some(Event::LastAffected(version.to_owned())),
        Some(_) | None => None,
    };
    let mut ranges = Vec::new();
    // Registries know no commits.
    for Range { mut events, .. } in stated.into_iter().flatten().filter(|range| range.r#type != "GIT") {
        ensure!(
            events.iter().any(|event| matches!(event, Event::Introduced(_))),
            "a range lacks `introduced`"
        );
        if events.len() == 1 {
            events.extend(end.clone());
        }
        ranges.push(events);
    }
    Ok(ranges)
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

/// The highest severities that are stated.
#[derive(Clone, Copy)]
struct Rating {
    of_distribution: Option<Severity>,
    general: Option<Severity>,
}

impl Rating {
    fn of(scores: List<Score>, specific: &Specific) -> Self {
        let mut rating = Self {
            of_distribution: specific.urgency.as_str().and_then(rated),
            general: specific.severity.as_str().and_then(rated),
        };
        for Score { r#type, score } in scores.into_iter().flatten() {
            let of_version_2 = || score.parse().map(Cvss::CvssV20);
            let vector = score.parse::<Cvss>().or_else(|_| of_version_2());
            let highest = if r#type.as_deref() == Some("Ubuntu") {
                &mut rating.of_distribution
            } else {
                &mut rating.general
            };
            *highest = rated(vector.map_or(&score, |vector| vector.severity().as_str())).max(*highest);
        }
        rating
    }

    fn and(self, other: Self) -> Self {
        Self {
            of_distribution: self.of_distribution.max(other.of_distribution),
            general: self.general.max(other.general),
        }
    }

    /// A distribution knows its builds, and never mends what it finds unimportant.
    fn severity(self) -> Severity {
        self.of_distribution.or(self.general).unwrap_or_default()
    }
}

fn rated(word: &str) -> Option<Severity> {
    Some(Severity::of_word(word)).filter(|severity| *severity != Severity::Unrated)
}

/// It becomes a part of paths and of messages.
fn is_id(text: &str) -> bool {
    (1..=128).contains(&text.len())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-:._".contains(&byte))
}

fn micros(time: &str) -> Option<i64> {
    (OffsetDateTime::parse(time, &Rfc3339).ok()?.unix_timestamp_nanos() / 1000).try_into().ok()
}
