//! Renders `index.yaml` and ChartMuseum's lists. All are JSON, which is also YAML, and which helm reads faster. Pure.

use std::collections::BTreeMap;

use gossamer_format::{Document, Error, File, Index, Result};
use serde::{Deserialize, Serialize};
use serde_json::value::{RawValue, to_raw_value};
use serde_json::{Value, json};
use time::OffsetDateTime;
use url::Url;

use super::chart::Chart;
use super::names::is_chart;

#[derive(Serialize, Deserialize)]
pub(super) enum View {
    Index,
    Charts,
    /// Of one chart.
    Versions,
    Version(String),
}

/// By chart, the highest version first. Each is text already, which takes much less memory than its values.
type Entries<'a> = BTreeMap<&'a str, Vec<Box<RawValue>>>;

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct IndexFile<'a> {
    api_version: &'static str,
    entries: Entries<'a>,
    #[serde(with = "time::serde::rfc3339")]
    generated: OffsetDateTime,
    server_info: Value,
}

#[derive(Serialize)]
struct Entry<'a> {
    #[serde(flatten)]
    chart: Chart,
    #[serde(with = "time::serde::rfc3339::option", skip_serializing_if = "Option::is_none")]
    created: Option<OffsetDateTime>,
    #[serde(skip_serializing_if = "str::is_empty")]
    digest: &'a str,
    /// Relative, so that helm sends its login there.
    urls: [String; 1],
}

impl View {
    pub(super) fn render(&self, index: &Index) -> Result<Document> {
        let mut charts = index.files.iter().rev().filter(|file| is_chart(file));
        let json = match self {
            Self::Index => {
                let file = IndexFile {
                    api_version: "v1",
                    generated: charts
                        .clone()
                        .filter_map(|file| file.published)
                        .max()
                        .unwrap_or(OffsetDateTime::UNIX_EPOCH),
                    entries: entries(charts)?,
                    // Without it, `helm cm-push` looks for the API at the host's root.
                    server_info: json!({"contextPath": Url::parse(&index.url).as_ref().map_or("", Url::path)}),
                };
                return Ok(Document::new("application/x-yaml", serde_json::to_vec_pretty(&file)?));
            }
            Self::Charts => serde_json::to_vec(&entries(charts)?),
            Self::Versions => serde_json::to_vec(&charts.map(entry).collect::<Result<Vec<_>>>()?),
            Self::Version(version) => {
                let found = charts
                    .find(|file| file.version == *version || (version == "latest" && file.group.is_empty()));
                serde_json::to_vec(&entry(found.ok_or_else(|| Error::not_found("this version"))?)?)
            }
        };
        Ok(Document::new("application/json", json?))
    }
}

fn entries<'a>(charts: impl Iterator<Item = &'a File>) -> Result<Entries<'a>> {
    let mut entries = Entries::new();
    for file in charts {
        entries.entry(&file.package).or_default().push(entry(file)?);
    }
    Ok(entries)
}

fn entry(file: &File) -> Result<Box<RawValue>> {
    // Facts can also come through `/v2`, and those of one chart must not fail the index of all.
    let chart = Chart::new(&file.facts.parse().unwrap_or_default());
    Ok(to_raw_value(&Entry {
        chart,
        created: file.published,
        digest: file.checksum("sha256"),
        urls: [format!("charts/{}", file.name)],
    })?)
}
