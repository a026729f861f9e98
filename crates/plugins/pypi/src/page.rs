//! The pages of the simple repository API (PEP 503, 592, 658, 691, 700), as HTML and as JSON. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use gossamer_sdk::{Digest, Tag, escape};
use pep440_rs::Version;
use serde::{Deserialize, Serialize};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use crate::file::{self, File};
use crate::filename::{self, FileName};
use crate::names::Project;

/// Largest page, in bytes: some hundred thousand files.
pub(crate) const PAGE_BYTES_MAX: usize = 64 * 1024 * 1024;

/// The version of the API that the pages implement.
const API_VERSION: &str = "1.1";

/// The page of a project, with its files.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(expecting = "the page of a project")]
pub(crate) struct ProjectPage {
    #[serde(default)]
    meta: Meta,
    name: String,
    #[serde(default)]
    versions: Vec<String>,
    files: Vec<Entry>,
}

/// The page of a repository, with its projects.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(expecting = "a page with projects")]
pub(crate) struct RootPage {
    #[serde(default)]
    meta: Meta,
    projects: BTreeSet<Listed>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", expecting = "an object with api-version")]
struct Meta {
    api_version: String,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(expecting = "a project with its name")]
struct Listed {
    name: String,
}

/// One file on a project's page. The URL is relative, so that the page is valid below every mount.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", expecting = "a file with its name and URL")]
pub(crate) struct Entry {
    pub(crate) filename: String,
    pub(crate) url: String,
    pub(crate) hashes: HashList,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) requires_python: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) size: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) upload_time: Option<String>,
    /// Whether the file's metadata is available at its URL with `.metadata` appended, and the hashes of that metadata.
    #[serde(default, skip_serializing_if = "FlagOr::is_no")]
    pub(crate) core_metadata: FlagOr<HashList>,
    #[serde(default, skip_serializing_if = "FlagOr::is_no")]
    pub(crate) yanked: FlagOr<String>,
}

/// In hex, by algorithm. A map would take half a kilobyte for each file of a page.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "BTreeMap<String, String>", into = "BTreeMap<String, String>")]
pub(crate) struct HashList(Box<[(String, String)]>);

/// `false`, `true`, or a more precise value.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged, expecting = "expected true, false, a reason for yanked, or hashes for core-metadata")]
pub(crate) enum FlagOr<T> {
    Flag(bool),
    More(T),
}

// === impl ProjectPage ===

impl ProjectPage {
    pub(crate) fn new(project: &Project, files: impl IntoIterator<Item = Entry>) -> Self {
        let mut files = Vec::from_iter(files);
        files.sort_by_cached_key(|entry| (entry.version(), entry.filename.clone()));
        let mut versions: Vec<_> = files.iter().filter_map(Entry::version).collect();
        versions.dedup();
        Self {
            meta: Meta::default(),
            name: project.to_string(),
            versions: versions.iter().map(ToString::to_string).collect(),
            files,
        }
    }

    pub(crate) fn files(&self) -> &[Entry] {
        &self.files
    }

    pub(crate) fn into_files(self) -> Vec<Entry> {
        self.files
    }

    pub(crate) fn versions(&self) -> &[String] {
        &self.versions
    }

    /// The page with the current entries of these tags, none for a tag without a file, in place of the old ones.
    pub(crate) fn with(&self, project: &Project, changed: BTreeMap<Tag, Option<Entry>>) -> Self {
        let is_changed = |name: &str| filename::tag(name).is_some_and(|tag| changed.contains_key(&tag));
        let kept = self.files.iter().filter(|entry| !is_changed(&entry.filename)).cloned();
        let kept: Vec<_> = kept.collect();
        Self::new(project, kept.into_iter().chain(changed.into_values().flatten()))
    }

    /// The page for clients, with URLs of the files below its own.
    pub(crate) fn relative(mut self) -> Self {
        for entry in &mut self.files {
            entry.url = relative(&entry.filename);
        }
        self
    }

    pub(crate) fn html(&self) -> String {
        let mut links = String::new();
        for entry in &self.files {
            entry.write_link(&mut links);
        }
        html(&format!("Links for {}", self.name), &links)
    }
}

// === impl RootPage ===

impl RootPage {
    /// Adds the project to the list or removes it.
    pub(crate) fn set(&mut self, project: &Project, is_there: bool) {
        if is_there {
            self.projects.insert(project.into());
        } else {
            self.projects.remove(&project.into());
        }
    }

    pub(crate) fn names(self) -> Vec<String> {
        self.projects.into_iter().map(|listed| listed.name).collect()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.projects.is_empty()
    }

    pub(crate) fn html(&self) -> String {
        let link = |Listed { name }: &Listed| format!("<a href=\"{name}/\">{name}</a><br>\n");
        html("Simple index", &self.projects.iter().map(link).collect::<String>())
    }
}

// === impl Entry ===

impl Entry {
    /// Parsed from the file name; none if it has an outdated format.
    pub(crate) fn version(&self) -> Option<Version> {
        self.filename.parse::<FileName>().ok().map(|name| name.version)
    }

    /// The time of its upload, which is in UTC if it has no zone.
    pub(crate) fn published(&self) -> Option<OffsetDateTime> {
        let parse = |text: &str| OffsetDateTime::parse(text, &Rfc3339).ok();
        self.upload_time.as_ref().and_then(|text| parse(text).or_else(|| parse(&format!("{text}Z"))))
    }

    fn write_link(&self, html: &mut String) {
        let Self { filename, url, hashes, requires_python, core_metadata, yanked, .. } = self;
        let hash = hashes.first().map(|(algorithm, hex)| format!("#{algorithm}={hex}"));
        let mut link = format!("<a href=\"{}{}\"", escaped(url), escaped(&hash.unwrap_or_default()));
        let mut attribute = |name: &str, value: &str| {
            // Writing to a string cannot fail.
            write!(link, " data-{name}=\"{}\"", escaped(value)).ok();
        };
        if let Some(python) = requires_python {
            attribute("requires-python", python);
        }
        let metadata = match core_metadata {
            FlagOr::Flag(false) => None,
            FlagOr::Flag(true) => Some("true".to_owned()),
            FlagOr::More(hashes) => hashes.first().map(|(algorithm, hex)| format!("{algorithm}={hex}")),
        };
        if let Some(metadata) = metadata {
            attribute("core-metadata", &metadata);
            attribute("dist-info-metadata", &metadata); // as in PEP 658, before PEP 714
        }
        if let Some(reason) = yanked.reason() {
            attribute("yanked", &reason);
        }
        html.push_str(&link);
        html.push_str(&format!(">{}</a><br>\n", escaped(filename)));
    }
}

impl From<&File> for Entry {
    fn from(file: &File) -> Self {
        let File { name, content, metadata, requires_python, uploaded, yanked, facts: _ } = file;
        Self {
            filename: name.to_string(),
            url: relative(name.as_str()),
            hashes: hashes(&content.digest),
            requires_python: requires_python.clone(),
            size: Some(content.size),
            upload_time: file::written(*uploaded),
            core_metadata: metadata.map_or(FlagOr::Flag(false), |blob| FlagOr::More(hashes(&blob.digest))),
            yanked: match yanked {
                None => FlagOr::Flag(false),
                Some(reason) if reason.is_empty() => FlagOr::Flag(true),
                Some(reason) => FlagOr::More(reason.clone()),
            },
        }
    }
}

/// The URL of a file, relative to the page of its project.
fn relative(name: &str) -> String {
    escape::component(name).to_string()
}

fn hashes(digest: &Digest) -> HashList {
    HashList::one(&digest.algorithm().to_string(), &digest.hex())
}

// === impl HashList ===

impl HashList {
    pub(crate) fn one(algorithm: &str, hex: &str) -> Self {
        Self([(algorithm.to_owned(), hex.to_owned())].into())
    }

    pub(crate) fn first(&self) -> Option<&(String, String)> {
        self.0.first()
    }
}

impl From<BTreeMap<String, String>> for HashList {
    fn from(hashes: BTreeMap<String, String>) -> Self {
        Self(hashes.into_iter().collect())
    }
}

impl From<HashList> for BTreeMap<String, String> {
    fn from(hashes: HashList) -> Self {
        hashes.0.into_iter().collect()
    }
}

// === impl FlagOr ===

impl<T> FlagOr<T> {
    fn is_no(&self) -> bool {
        matches!(self, Self::Flag(false))
    }

    pub(crate) fn more(&self) -> Option<&T> {
        match self {
            Self::More(more) => Some(more),
            Self::Flag(_) => None,
        }
    }
}

impl FlagOr<String> {
    /// The reason why something is yanked; empty if none was given.
    pub(crate) fn reason(&self) -> Option<String> {
        match self {
            Self::Flag(false) => None,
            Self::Flag(true) => Some(String::new()),
            Self::More(reason) => Some(reason.clone()),
        }
    }
}

impl<T> Default for FlagOr<T> {
    fn default() -> Self {
        Self::Flag(false)
    }
}

// === impl Meta, Listed ===

impl Default for Meta {
    fn default() -> Self {
        Self { api_version: API_VERSION.to_owned() }
    }
}

impl From<&Project> for Listed {
    fn from(project: &Project) -> Self {
        Self { name: project.to_string() }
    }
}

fn html(title: &str, links: &str) -> String {
    let title = escaped(title);
    format!(
        "<!DOCTYPE html>\n<html>\n<head>\n<meta charset=\"utf-8\">\n<meta name=\"pypi:repository-version\" content=\"{API_VERSION}\">\n\
         <title>{title}</title>\n</head>\n<body>\n<h1>{title}</h1>\n{links}</body>\n</html>\n"
    )
}

/// Escapes text for HTML, including attributes.
fn escaped(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '&' => escaped.push_str("&amp;"),
            '<' => escaped.push_str("&lt;"),
            '>' => escaped.push_str("&gt;"),
            '"' => escaped.push_str("&quot;"),
            _ => escaped.push(c),
        }
    }
    escaped
}

#[cfg(test)]
mod tests;
