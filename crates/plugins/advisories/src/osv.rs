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

/// The schema lets every list be null.
type List<T> = Option<Vec<T>>;

#[derive(Deserialize)]
struct Record {
    id: String,
    modified: String,
    withdrawn: Option<String>,
    aliases: List<String>,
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
    score: String,
}

#[derive(Deserialize)]
struct Specific {
    severity: Option<Value>,
}

/// What a record says about the packages of one directory. Never empty.
pub(crate) fn record(directory: &str, text: &str) -> anyhow::Result<Vec<Advisory>> {
    let record: Record = serde_json::from_str(text)?;
    ensure!(is_id(&record.id), "its id is not valid");
    let modified = micros(&record.modified).context("`modified` is no time such as 2026-01-31T12:00:00Z")?;
    if record.withdrawn.is_some_and(|time| !time.is_empty()) {
        return Ok(vec![withdrawn(record.id, modified)]);
    }
    let is_malware = record.id.starts_with("MAL-");
    let summary = record.summary.unwrap_or_default().replace(char::is_control, " ");
    let common = Advisory {
        id: record.id,
        modified,
        summary: summary.chars().take(SUMMARY_CHARS_MAX).collect(),
        stated_severity: if is_malware {
            Severity::Malware
        } else {
            severity(record.severity, record.database_specific)
        },
        stated_aliases: record.aliases.into_iter().flatten().filter(|alias| is_id(alias)).collect(),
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
        advisory.stated_severity =
            advisory.stated_severity.max(severity(affected.severity, affected.ecosystem_specific));
        advisory.versions.listed.extend(affected.versions.into_iter().flatten());
        // Registries know no commits.
        for Range { events, .. } in
            affected.ranges.into_iter().flatten().filter(|range| range.r#type != "GIT")
        {
            ensure!(
                events.iter().any(|event| matches!(event, Event::Introduced(_))),
                "a range lacks `introduced`"
            );
            advisory.versions.ranges.push(events);
        }
    }
    Ok(if advisories.is_empty() { vec![common] } else { advisories.into_values().collect() })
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

/// The highest that is stated.
fn severity(scores: List<Score>, specific: Option<Specific>) -> Severity {
    let of_score = |Score { score }: Score| {
        let of_version_2 = || score.parse().map(Cvss::CvssV20);
        let vector = score.parse::<Cvss>().or_else(|_| of_version_2());
        Severity::of_word(vector.map_or(&score, |vector| vector.severity().as_str()))
    };
    let of_word = specific.and_then(|specific| specific.severity?.as_str().map(Severity::of_word));
    scores.into_iter().flatten().map(of_score).chain(of_word).max().unwrap_or_default()
}

/// It becomes a part of paths and of messages.
fn is_id(text: &str) -> bool {
    (1..=128).contains(&text.len())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-:._".contains(&byte))
}

fn micros(time: &str) -> Option<i64> {
    (OffsetDateTime::parse(time, &Rfc3339).ok()?.unix_timestamp_nanos() / 1000).try_into().ok()
}
