//! Reads the page of a project on another index, as leniently as pip does: HTML (PEP 503) or JSON (PEP 691). Pure.

use std::collections::BTreeSet;

use gossamer_sdk::Checksum;
use html5gum::{Token, Tokenizer};
use percent_encoding::percent_decode_str;
use serde::Deserialize;
use serde_json::Value;
use url::Url;

use crate::names::Project;
use crate::page::{Entry, FlagOr, HashList, ProjectPage};

#[derive(Deserialize)]
struct Page {
    files: Vec<File>,
}

/// Any field may be missing or null.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
struct File {
    filename: Value,
    url: Value,
    hashes: Value,
    requires_python: Value,
    size: Value,
    upload_time: Value,
    core_metadata: Value,
    /// The names before PEP 714.
    dist_info_metadata: Value,
    data_dist_info_metadata: Value,
    yanked: Value,
}

/// The page in the form that is stored: with absolute URLs, and with the one hash that is verified.
pub(crate) fn parse(content: &[u8], base: &Url, project: &Project) -> Result<ProjectPage, serde_json::Error> {
    let content = gossamer_sdk::text::lossy(content);
    let (files, base) = if content.trim_ascii_start().starts_with('{') {
        (serde_json::from_str::<Page>(&content)?.files, base.clone())
    } else {
        links(content.as_bytes(), base)
    };
    let mut seen = BTreeSet::new();
    let entries = files
        .into_iter()
        .filter_map(|file| entry(&file, &base))
        .filter(|entry| seen.insert(entry.filename.clone()));
    Ok(ProjectPage::new(project, entries))
}

/// Where the links of any web page lead.
pub fn targets(html: &[u8], url: &Url) -> Vec<Url> {
    let (files, base) = links(html, url);
    files.iter().filter_map(|file| base.join(file.url.as_str()?).ok()).collect()
}

fn links(html: &[u8], url: &Url) -> (Vec<File>, Url) {
    let (mut files, mut base) = (Vec::new(), None);
    for Ok(token) in Tokenizer::new(html) {
        let Token::StartTag(tag) = token else { continue };
        let text = |name: &str| {
            tag.attributes.get(name.as_bytes()).map(|value| String::from_utf8_lossy(value).into_owned())
        };
        let metadata = text("data-core-metadata").or_else(|| text("data-dist-info-metadata"));
        match tag.name.as_slice() {
            b"base" => base = base.or_else(|| url.join(&text("href")?).ok()),
            b"a" => files.push(File {
                url: text("href").into(),
                requires_python: text("data-requires-python").into(),
                core_metadata: metadata
                    .map_or(Value::Null, |said| hash(&said).unwrap_or(Value::Bool(said != "false"))),
                upload_time: text("data-upload-time").into(),
                yanked: text("data-yanked").into(),
                ..File::default()
            }),
            _ => {}
        }
    }
    (files, base.unwrap_or_else(|| url.clone()))
}

/// From `sha256=…`.
fn hash(text: &str) -> Option<Value> {
    let (algorithm, hex) = text
        .split('&')
        .filter_map(|pair| pair.split_once('='))
        .find(|(algorithm, hex)| Checksum::new(algorithm, hex).is_ok())?;
    Some(serde_json::json!({ algorithm: hex }))
}

/// None for a link that is no file, or whose name is not safe.
fn entry(file: &File, base: &Url) -> Option<Entry> {
    let mut url = base.join(file.url.as_str()?).ok()?;
    let in_url = url.fragment().and_then(hash).unwrap_or_default();
    url.set_fragment(None);
    let last = percent_decode_str(url.path_segments()?.next_back()?).decode_utf8_lossy();
    let filename = file.filename.as_str().unwrap_or(&last).to_owned();
    let is_name =
        filename.contains('-') && !filename.contains(['/', '\\']) && !filename.contains(char::is_control);
    let metadata = [&file.core_metadata, &file.dist_info_metadata, &file.data_dist_info_metadata]
        .into_iter()
        .find(|said| !said.is_null());
    // Metadata without a hash would be the only thing that is not verified. Installers then read it from the file.
    let core_metadata = metadata.and_then(best).map_or_else(FlagOr::default, FlagOr::More);
    let text = |value: &Value| value.as_str().filter(|text| !text.is_empty()).map(str::to_owned);
    is_name.then(|| Entry {
        filename,
        url: url.to_string(),
        hashes: best(&file.hashes).or_else(|| best(&in_url)).unwrap_or_default(),
        requires_python: text(&file.requires_python),
        size: file.size.as_u64(),
        upload_time: text(&file.upload_time),
        core_metadata,
        yanked: text(&file.yanked)
            .map_or(FlagOr::Flag(file.yanked.is_string() || file.yanked == true), FlagOr::More),
    })
}

/// SHA-256, which lock files have, or else the strongest.
fn best(hashes: &Value) -> Option<HashList> {
    let known = hashes
        .as_object()?
        .iter()
        .filter_map(|(algorithm, hex)| Checksum::new(algorithm, hex.as_str()?).ok());
    let best = known.max_by_key(|checksum| (checksum.digest().is_some(), checksum.strength()))?;
    Some(HashList::one(best.algorithm(), best.hex()))
}
