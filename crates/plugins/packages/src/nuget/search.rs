//! The search. The host's own would not do: here a result has all its versions, and the query chooses which count. Pure.

use gossamer_format::{Error, File, Request, Result};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use url::form_urlencoded;

use super::metadata::Metadata;
use super::names::registration_url;
use super::version::Version;

const TAKE_DEFAULT: usize = 20;
const TAKE_MAX: usize = 1000;

/// Its texts are in lower case.
#[derive(Serialize, Deserialize)]
pub(super) struct Query {
    words: String,
    package_type: String,
    has_pre_releases: bool,
    has_semver2: bool,
    skip: usize,
    take: usize,
}

/// A result of an upstream.
#[derive(Serialize, Deserialize)]
pub(super) struct Found {
    pub(super) id: String,
    pub(super) version: String,
    #[serde(default)]
    versions: Vec<FoundVersion>,
    #[serde(flatten)]
    pub(super) details: Map<String, Value>,
}

#[derive(Serialize, Deserialize)]
struct FoundVersion {
    version: String,
    #[serde(default)]
    downloads: u64,
}

/// A package that matches.
struct Hit<'a> {
    files: &'a [&'a File],
    highest: &'a File,
    metadata: Metadata,
}

impl Query {
    pub(super) fn of(request: &Request) -> Result<Self> {
        let text =
            |key: &str| request.query.get(key).map(|value| value.trim().to_lowercase()).unwrap_or_default();
        let number = |key: &str, default| match text(key).as_str() {
            "" => Ok(default),
            given => {
                given.parse::<usize>().map_err(|_| Error::invalid(format!("{key} must be a whole number")))
            }
        };
        Ok(Self {
            words: text("q"),
            package_type: text("packageType"),
            has_pre_releases: text("prerelease") == "true",
            has_semver2: text("semVerLevel").starts_with('2'),
            skip: number("skip", 0)?,
            take: number("take", TAKE_DEFAULT)?.min(TAKE_MAX),
        })
    }

    /// The words that may be the names of packages.
    pub(super) fn names(&self) -> Vec<String> {
        let words = self.words.split(|letter: char| !letter.is_alphanumeric() && !"._-".contains(letter));
        words.filter(|word| !word.is_empty()).map(str::to_owned).collect()
    }

    /// Own packages come first, so the upstream is asked for all up to the end of the page.
    pub(super) fn for_upstream(&self) -> String {
        let mut query = form_urlencoded::Serializer::new(String::new());
        query.append_pair("q", &self.words);
        query.append_pair("skip", "0");
        query.append_pair("take", &self.skip.saturating_add(self.take).min(TAKE_MAX).to_string());
        query.append_pair("prerelease", &self.has_pre_releases.to_string());
        query.extend_pairs(self.has_semver2.then_some(("semVerLevel", "2.0.0")));
        query.extend_pairs((!self.package_type.is_empty()).then_some(("packageType", &self.package_type)));
        query.finish()
    }

    pub(super) fn answer(&self, url: &str, files: &[&File], found: &[File]) -> Value {
        let packages = files.chunk_by(|one, other| one.package == other.package);
        let mut hits: Vec<_> = packages.filter_map(|files| self.hit(files)).collect();
        hits.sort_by_key(|hit| {
            (hit.highest.package != self.words, !hit.highest.package.contains(&self.words))
        });
        let is_new = |file: &&File| hits.iter().all(|hit| hit.highest.package != file.package);
        let found: Vec<_> = found.iter().filter(is_new).filter_map(|file| of_upstream(url, file)).collect();
        let own = hits.len();
        let total = own + found.len();
        let page = hits.into_iter().skip(self.skip).map(|hit| self.result(url, hit));
        let page = page.chain(found.into_iter().skip(self.skip.saturating_sub(own))).take(self.take);
        json!({"totalHits": total, "data": Vec::from_iter(page)})
    }

    fn versions<'a>(&self, files: &'a [&'a File]) -> impl DoubleEndedIterator<Item = (&'a File, Metadata)> {
        let counts = |version: Version| {
            (self.has_pre_releases || !version.is_pre_release())
                && (self.has_semver2 || !version.is_semver2())
        };
        let all = files.iter().map(|file| (*file, Metadata::of(file)));
        all.filter(move |(_, metadata)| {
            !metadata.yanked && Version::parse(&metadata.version).is_ok_and(counts)
        })
    }

    fn hit<'a>(&self, files: &'a [&'a File]) -> Option<Hit<'a>> {
        let (highest, mut metadata) = self.versions(files).next_back()?;
        if metadata.types.is_empty() {
            metadata.types.push("Dependency".into());
        }
        let details = ["title", "description", "tags"].iter().filter_map(|key| metadata.details.get(*key));
        let details = details.map(Value::to_string).collect::<String>().to_lowercase();
        let has_word = |word: &str| match word.split_once(':') {
            Some(("packageid", id)) => highest.package == id,
            Some(("id", part)) => highest.package.contains(part),
            _ => highest.package.contains(word) || details.contains(word),
        };
        let has_type = self.package_type.is_empty()
            || metadata.types.iter().any(|own| own.eq_ignore_ascii_case(&self.package_type));
        (has_type && self.words.split_whitespace().all(has_word)).then_some(Hit { files, highest, metadata })
    }

    fn result(&self, url: &str, Hit { files, highest, metadata }: Hit<'_>) -> Value {
        let versions = self.versions(files).map(|(file, metadata)| {
            json!({"@id": registration_url(url, file, &file.version), "version": metadata.version, "downloads": 0})
        });
        let mut result = metadata.details;
        result.insert("id".into(), metadata.id.into());
        result.insert("version".into(), metadata.version.into());
        result.insert("versions".into(), versions.collect());
        result.insert("registration".into(), registration_url(url, highest, "index").into());
        result
            .insert("packageTypes".into(), metadata.types.iter().map(|name| json!({"name": name})).collect());
        result.into()
    }
}

/// With links that lead to this repository.
fn of_upstream(url: &str, file: &File) -> Option<Value> {
    let Found { id, version, versions, details: mut result } = file.facts.parse().ok()?;
    let versions = versions.into_iter().filter_map(|FoundVersion { version, downloads }| {
        let leaf = registration_url(url, file, &Version::parse(&version).ok()?.in_paths());
        Some(json!({"@id": leaf, "version": version, "downloads": downloads}))
    });
    result.insert("versions".into(), versions.collect());
    result.insert("id".into(), id.into());
    result.insert("version".into(), version.into());
    result.insert("registration".into(), registration_url(url, file, "index").into());
    Some(result.into())
}
