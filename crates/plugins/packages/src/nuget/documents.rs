//! Renders the service index, and a package's versions and registration. Every link leads to this repository. Pure.

use gossamer_format::{Document, Error, File, Index, Result, escape};
use gossamer_guards::Advisory;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::audit;
use super::metadata::Metadata;
use super::names::{is_package, registration_url};
use super::search::Query;

/// All are below the service index, since clients send their login unasked only there.
const RESOURCES: [(&str, &str); 8] = [
    ("PackageBaseAddress/3.0.0", "content/"),
    ("PackagePublish/2.0.0", "package"),
    // The older types would have to hide the versions that only SemVer 2 allows.
    ("RegistrationsBaseUrl/3.6.0", "registration/"),
    ("SearchQueryService", "search"),
    ("SearchQueryService/3.0.0-beta", "search"),
    ("SearchQueryService/3.0.0-rc", "search"),
    ("SearchQueryService/3.5.0", "search"),
    ("VulnerabilityInfo/6.7.0", "vulnerabilities/index.json"),
];

#[derive(Serialize, Deserialize)]
pub(super) enum View {
    Versions,
    Registration,
    /// Of this version.
    Leaf(String),
    Search(Query),
}

#[derive(Serialize)]
struct CatalogEntry<'a> {
    #[serde(rename = "@id")]
    url: &'a str,
    #[serde(flatten)]
    metadata: Metadata,
    listed: bool,
    #[serde(with = "time::serde::rfc3339::option", skip_serializing_if = "Option::is_none")]
    published: Option<OffsetDateTime>,
    #[serde(rename = "packageContent")]
    content: &'a str,
}

pub(super) fn service_index(url: &str) -> Document {
    let resources = RESOURCES.map(|(kind, path)| json!({"@id": format!("{url}/v3/{path}"), "@type": kind}));
    Document::json(&json!({"version": "3.0.0", "resources": resources}))
}

impl View {
    pub(super) fn render(&self, Index { files, url, found, advisories, .. }: &Index) -> Result<Value> {
        let packages: Vec<_> = files.iter().filter(|file| is_package(file)).collect();
        let document = match self {
            Self::Versions => {
                Some(json!({"versions": Vec::from_iter(packages.iter().map(|file| &file.version))}))
            }
            Self::Registration => registration(url, &packages, advisories),
            Self::Leaf(version) => {
                packages.iter().find(|file| file.version == *version).map(|file| leaf_document(url, file))
            }
            Self::Search(query) => Some(query.answer(url, &packages, found)),
        };
        document.ok_or_else(|| Error::not_found("this version"))
    }
}

/// With one page, so that a client needs one request.
fn registration(url: &str, packages: &[&File], advisories: &[Advisory]) -> Option<Value> {
    let own = registration_url(url, packages.first()?, "index");
    let page = json!({
        "@id": format!("{own}#page"),
        "count": packages.len(),
        "lower": packages.first()?.version,
        "upper": packages.last()?.version,
        "items": Vec::from_iter(packages.iter().map(|file| leaf(url, file, advisories))),
    });
    Some(json!({"@id": own, "count": 1, "items": [page]}))
}

fn leaf(url: &str, file: &File, advisories: &[Advisory]) -> Value {
    let own = registration_url(url, file, &file.version);
    let content = content_url(url, file);
    let mut metadata = Metadata::of(file);
    audit::add_to_entry(&mut metadata.details, &file.version, advisories);
    let entry = CatalogEntry {
        url: &own,
        listed: !metadata.yanked,
        metadata,
        published: file.published,
        content: &content,
    };
    json!({"@id": own, "catalogEntry": entry, "packageContent": content})
}

/// What the `@id` of a leaf leads to.
fn leaf_document(url: &str, file: &File) -> Value {
    json!({
        "@id": registration_url(url, file, &file.version),
        "listed": !Metadata::of(file).yanked,
        "packageContent": content_url(url, file),
        "published": file.published.and_then(|time| time.format(&Rfc3339).ok()),
        "registration": registration_url(url, file, "index"),
    })
}

fn content_url(url: &str, file: &File) -> String {
    format!("{url}/v3/content/{}", escape::path(&file.name))
}
