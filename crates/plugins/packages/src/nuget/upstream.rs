//! Reads registrations and search results at another server, whose service index says where they are. Pure.

use std::collections::BTreeMap;

use gossamer_format::{Error, Facts, Fetch, Fetched, File, Result, Upstream, escape};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;
use serde_json::{Map, Value};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::metadata::{DependencyGroup, Metadata};
use super::names::Identity;
use super::search::{Found, Query};

/// The best first: the later ones hide the versions that only SemVer 2 allows.
const REGISTRATIONS: [&str; 6] = [
    "RegistrationsBaseUrl/3.6.0",
    "RegistrationsBaseUrl/Versioned",
    "RegistrationsBaseUrl/3.4.0",
    "RegistrationsBaseUrl/3.0.0-rc",
    "RegistrationsBaseUrl/3.0.0-beta",
    "RegistrationsBaseUrl",
];

const SEARCHES: [&str; 4] = [
    "SearchQueryService/3.5.0",
    "SearchQueryService/3.0.0-rc",
    "SearchQueryService/3.0.0-beta",
    "SearchQueryService",
];

/// What is passed on of an entry. Its icon and its README would lead clients to the upstream.
const DETAILS: [&str; 12] = [
    "authors",
    "deprecation",
    "description",
    "licenseExpression",
    "licenseUrl",
    "minClientVersion",
    "projectUrl",
    "requireLicenseAcceptance",
    "summary",
    "tags",
    "title",
    "vulnerabilities",
];

#[derive(Deserialize)]
struct ServiceIndex {
    resources: Vec<Resource>,
}

#[derive(Deserialize)]
struct Resource {
    #[serde(rename = "@id")]
    url: String,
    /// One, or a list.
    #[serde(rename = "@type")]
    types: Value,
}

#[derive(Deserialize)]
struct Items<T> {
    items: Vec<T>,
}

#[derive(Deserialize)]
struct Results {
    data: Vec<Box<RawValue>>,
}

#[derive(Deserialize)]
struct Page {
    #[serde(rename = "@id", default)]
    url: String,
    /// None if they are at its URL. Each is parsed by itself, so that a bad one fails no other.
    items: Option<Vec<Box<RawValue>>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Leaf {
    catalog_entry: Entry,
    package_content: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Entry {
    id: String,
    version: String,
    dependency_groups: Option<Vec<DependencyGroup>>,
    listed: Option<bool>,
    published: Option<String>,
    #[serde(flatten)]
    details: Map<String, Value>,
}

pub(super) fn files(id: &str, upstream: &Upstream) -> Result<Vec<File>> {
    let service = ServiceIndex::of(upstream)?;
    let registrations = REGISTRATIONS.iter().find_map(|kind| service.find(kind));
    let registrations =
        registrations.ok_or_else(|| Error::new(502, "the upstream's service index has no registrations"))?;
    let contents = service.find("PackageBaseAddress/3.0.0");
    let mut files = BTreeMap::new();
    for leaf in leaves(&format!("{registrations}/{}/index.json", escape::path(id)), upstream)? {
        let found = serde_json::from_str::<Leaf>(leaf.get()).ok().and_then(|leaf| leaf.files(contents));
        let usable = found.into_iter().flatten().filter(|file| file.package == id && file.url.is_some());
        files.extend(usable.map(|file| (file.name.clone(), file)));
    }
    Ok(files.into_values().collect())
}

/// A server need not have a search.
pub(super) fn search(query: &Query, upstream: &Upstream) -> Result<Vec<File>> {
    let service = ServiceIndex::of(upstream)?;
    let Some(url) = SEARCHES.iter().find_map(|kind| service.find(kind)) else { return Ok(Vec::new()) };
    let Some(answer) = upstream.find(format!("{url}?{}", query.for_upstream()))? else {
        return Ok(Vec::new());
    };
    let mut files = Vec::new();
    for result in parse::<Results>(answer)?.data {
        let Ok(mut found) = serde_json::from_str::<Found>(result.get()) else { continue };
        let Ok(identity) = Identity::parse(&found.id, &found.version) else { continue };
        let is_passed_on =
            |key: &str| DETAILS.contains(&key) || ["packageTypes", "totalDownloads"].contains(&key);
        found.details.retain(|key, value| is_passed_on(key) && !value.is_null());
        found.details.values_mut().for_each(remove_links);
        let mut file = identity.package();
        file.facts = Facts::new(&found)?;
        files.push(file);
    }
    Ok(files)
}

fn leaves(registration: &str, upstream: &Upstream) -> Result<Vec<Box<RawValue>>> {
    let pages = parse::<Items<Page>>(upstream.get(registration)?)?.items;
    upstream.fetch_all(pages.iter().filter(|page| page.items.is_none()).map(|page| &page.url))?;
    let mut leaves = Vec::new();
    for Page { url, items } in pages {
        if let Some(items) = items {
            leaves.extend(items);
            continue;
        }
        // Not 404, which would mean that the package does not exist.
        let page = upstream
            .find(url)?
            .ok_or_else(|| Error::new(502, "the upstream lacks a page of its registration"))?;
        leaves.extend(parse::<Items<_>>(page)?.items);
    }
    Ok(leaves)
}

impl ServiceIndex {
    /// Without one the URL is wrong, which must not look as if packages did not exist.
    fn of(upstream: &Upstream) -> Result<Self> {
        let mut fetch = Fetch::from("index.json");
        fetch.shared = true;
        let service = upstream.find(fetch)?.and_then(|answer| parse(answer).ok());
        service.ok_or_else(|| {
            Error::new(502, "the upstream has no service index: give the URL that ends in index.json")
        })
    }

    /// Without a last slash.
    fn find(&self, kind: &str) -> Option<&str> {
        let has_kind =
            |types: &Value| types == kind || types.as_array().is_some_and(|all| all.contains(&kind.into()));
        Some(self.resources.iter().find(|resource| has_kind(&resource.types))?.url.trim_end_matches('/'))
    }
}

impl Leaf {
    /// The package and its manifest. `contents` is the upstream's base address for both.
    fn files(self, contents: Option<&str>) -> Option<[File; 2]> {
        let Entry { id, version, dependency_groups, listed, published, mut details } = self.catalog_entry;
        details.retain(|key, value| DETAILS.contains(&key.as_str()) && !value.is_null());
        details.values_mut().for_each(remove_links);
        // The year 1900 means unlisted. It is no age.
        let published = published.and_then(|time| OffsetDateTime::parse(&time, &Rfc3339).ok());
        let yanked = listed == Some(false) || published.is_some_and(|time| time.year() == 1900);
        let manifest = Identity::parse(&id, &version).ok()?.manifest();
        let dependency_groups = dependency_groups.unwrap_or_default();
        let mut package =
            Metadata { id, version, dependency_groups, types: Vec::new(), yanked, details }.file().ok()?;
        package.url = self.package_content;
        Some([package, manifest].map(|mut file| {
            file.published = published.filter(|time| time.year() > 1970);
            file.url = contents.map(|base| format!("{base}/{}", escape::path(&file.name))).or(file.url);
            file
        }))
    }
}

fn remove_links(value: &mut Value) {
    if let Some(object) = value.as_object_mut() {
        object.remove("@id");
        object.values_mut().for_each(remove_links);
    }
    value.as_array_mut().into_iter().flatten().for_each(remove_links);
}

fn parse<T: DeserializeOwned>(Fetched { content, .. }: &Fetched) -> Result<T> {
    Ok(serde_json::from_str(&gossamer_format::text::lossy(content))?)
}
