//! Reads another registry's sparse index and web API. Pure.

use std::collections::BTreeMap;

use gossamer_format::{Error, Facts, Fetch, File, Result, Upstream, text};
use serde::Deserialize;
use serde_json::Value;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::names::{Name, fits_file_name};

#[derive(Deserialize)]
struct Configuration {
    dl: String,
    api: Option<String>,
}

/// What the host must know of a line. Clients get all of it.
#[derive(Deserialize)]
struct Line {
    name: String,
    vers: String,
    cksum: String,
    pubtime: Option<String>,
}

/// The files of a crate, whose name is in lower case.
pub(super) fn files(name: Name<'_>, upstream: &Upstream) -> Result<Vec<File>> {
    let configuration = Configuration::of(upstream)?;
    let index = text::lossy(&upstream.get(format!("{}/{name}", name.prefix()))?.content);
    let failure = |reason: &str| Error::new(502, format!("the upstream's index of {name} {reason}"));
    // Of two lines for a version, cargo takes the last.
    let mut files = BTreeMap::new();
    for line in index.split_inclusive('\n').filter(|line| !line.trim_ascii().is_empty()) {
        match configuration.file(line).filter(|file| file.package == name.package()) {
            Some(file) => drop(files.insert(file.version.clone(), file)),
            None if !line.ends_with('\n') && serde_json::from_str::<Value>(line).is_err() => {
                return Err(failure("is cut off, or no index"));
            }
            None => {} // cargo skips such a line, too
        }
    }
    if files.is_empty() {
        Err(failure("has no version of it with a checksum"))
    } else {
        Ok(files.into_values().collect())
    }
}

/// When the web API says that a version was published. Few registries have these calls, so other answers are no failure.
pub(super) fn created(file: &File, upstream: &Upstream) -> Result<Option<OffsetDateTime>> {
    // A mirror often names the API of its original, which may be out of reach.
    let has_same_origin = |api: &String| api.split('/').take(3).eq(upstream.url.split('/').take(3));
    let Some(api) = Configuration::of(upstream)?.api.filter(has_same_origin) else { return Ok(None) };
    let base = format!("{}/api/v1/crates/{}", api.trim_end_matches('/'), Name::of(file));
    // The list saves a request for each version, but may be only a first page.
    for mut fetch in [shared(&format!("{base}/versions")), format!("{base}/{}", file.version).into()] {
        fetch.optional = true;
        let answer =
            upstream.find(fetch)?.and_then(|answer| serde_json::from_str(&text::lossy(&answer.content)).ok());
        let answer: Value = answer.unwrap_or_default();
        let list = answer.get("versions").and_then(Value::as_array).into_iter().flatten();
        let is_wanted = |entry: &&Value| entry.get("num").is_some_and(|number| *number == file.version);
        let entry = list.chain(answer.get("version")).find(is_wanted);
        if let Some(time) = entry.and_then(|entry| entry.get("created_at")?.as_str()) {
            return Ok(OffsetDateTime::parse(time, &Rfc3339).ok());
        }
    }
    Ok(None)
}

impl Configuration {
    /// Without one the URL is wrong, which must not look as if crates did not exist.
    fn of(upstream: &Upstream) -> Result<Self> {
        let answer = upstream.find(shared("config.json"))?;
        let configuration =
            answer.and_then(|answer| serde_json::from_str::<Self>(&text::lossy(&answer.content)).ok());
        let is_http = |Self { dl, .. }: &Self| dl.starts_with("https://") || dl.starts_with("http://");
        configuration.filter(is_http).ok_or_else(|| {
            Error::new(502, "the upstream is no sparse index: it has no config.json with a URL as dl")
        })
    }

    fn file(&self, line: &str) -> Option<File> {
        let facts: Facts = serde_json::from_str(line).ok()?;
        let line: Line = facts.parse().ok()?;
        let name = Name::parse(&line.name).ok().filter(|_| fits_file_name(&line.vers))?;
        hex::decode_to_slice(&line.cksum, &mut [0; 32]).ok()?;
        let mut file = File::new(name.file(&line.vers), name.package(), &line.vers);
        file.url = Some(self.download_url(name, &line));
        file.checksums.insert("sha256".into(), line.cksum.to_ascii_lowercase());
        file.published = line.pubtime.and_then(|time| OffsetDateTime::parse(&time, &Rfc3339).ok());
        file.facts = facts;
        Some(file)
    }

    fn download_url(&self, name: Name<'_>, Line { vers, cksum, .. }: &Line) -> String {
        let url = self.dl.replace("{crate}", name.as_str()).replace("{version}", vers);
        let url = url.replace("{prefix}", &name.prefix()).replace("{sha256-checksum}", cksum);
        let url = url.replace("{lowerprefix}", &name.prefix().to_ascii_lowercase());
        if url == self.dl { format!("{}/{name}/{vers}/download", url.trim_end_matches('/')) } else { url }
    }
}

fn shared(url: &str) -> Fetch {
    let mut fetch = Fetch::from(url);
    fetch.shared = true;
    fetch
}
