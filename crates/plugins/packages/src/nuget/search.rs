//! The search. The host's own would not do: here a result has all its versions, and the query chooses which count. Pure.

use gossamer_format::{Error, File, Request, Result};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::documents::registration_url;
use super::metadata::Metadata;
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

    pub(super) fn answer(&self, url: &str, files: &[&File]) -> Value {
        let packages = files.chunk_by(|one, other| one.package == other.package);
        let mut hits: Vec<_> = packages.filter_map(|files| self.hit(files)).collect();
        hits.sort_by_key(|hit| {
            (hit.highest.package != self.words, !hit.highest.package.contains(&self.words))
        });
        let total = hits.len();
        let page = hits.into_iter().skip(self.skip).take(self.take).map(|hit| self.result(url, hit));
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
