//! Reads another repository's `index.yaml`. Pure.

use std::collections::{BTreeMap, HashSet};

use gossamer_format::{Error, Fetch, File, Result, Upstream};
use serde::Deserialize;
use serde_json::Value;
use serde_json::value::RawValue;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;
use url::Url;

use super::chart::{Chart, text};
use super::names::{self, INDEX, PROVENANCE};

const CHART_LAYER: &str = "application/vnd.cncf.helm.chart.content.v1.tar+gzip";
const PROVENANCE_LAYER: &str = "application/vnd.cncf.helm.chart.provenance.v1.prov";

#[derive(Deserialize)]
struct IndexFile<'a> {
    #[serde(rename = "apiVersion")]
    _api_version: String,
    /// Each is parsed by itself, so that a bad one fails no other.
    #[serde(borrow)]
    entries: Option<BTreeMap<String, Option<Vec<&'a RawValue>>>>,
}

pub(super) fn files(upstream: &Upstream) -> Result<Vec<File>> {
    let mut fetch = Fetch::from(INDEX);
    fetch.yaml = true;
    let index: IndexFile<'_> = serde_json::from_slice(&upstream.get(fetch)?.content)
        .map_err(|_| Error::new(502, "the upstream's index.yaml is no index of charts"))?;
    let base = Url::parse(&upstream.url).map_err(Error::invalid)?;
    let entries = index.entries.unwrap_or_default().into_values().flatten().flatten();
    let mut files: Vec<_> = entries.filter_map(|entry| files_of_entry(entry, &base)).flatten().collect();
    let mut seen = HashSet::new();
    files.retain(|file| seen.insert(file.name.clone()));
    Ok(files)
}

/// The chart, and the provenance file that it may have. None for an entry that helm could not use either.
fn files_of_entry(entry: &RawValue, base: &Url) -> Option<[File; 2]> {
    let entry: Value = serde_json::from_str(entry.get()).ok()?;
    let mut chart = Chart::new(&entry).file().ok()?;
    let mut provenance = names::provenance_of(&chart);
    // Go writes the year 1 for a time that it does not know.
    chart.published =
        OffsetDateTime::parse(text(&entry, "created"), &Rfc3339).ok().filter(|time| time.year() > 1970);
    provenance.published = chart.published;

    let mut url = base.join(entry.pointer("/urls/0")?.as_str()?).ok()?;
    match url.scheme() {
        // The manifest has the checksum. The entry's digest may be that of the manifest itself.
        "oci" => {
            let tag = if url.path().contains(':') { String::new() } else { format!(":{}", chart.version) };
            let reference = format!("{url}{tag}").replace('+', "_"); // as `helm push` writes a tag
            chart.url = Some(format!("{reference}#{CHART_LAYER}"));
            provenance.url = Some(format!("{reference}#{PROVENANCE_LAYER}"));
        }
        "http" | "https" => {
            let digest = text(&entry, "digest").trim_start_matches("sha256:").to_ascii_lowercase();
            if hex::decode_to_slice(&digest, &mut [0; 32]).is_ok() {
                chart.checksums.insert("sha256".into(), digest);
            }
            chart.url = Some(url.to_string());
            url.set_path(&format!("{}{PROVENANCE}", url.path()));
            provenance.url = Some(url.into());
        }
        _ => return None,
    }
    Some([chart, provenance])
}
