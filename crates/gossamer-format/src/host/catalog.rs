//! The names and versions of all packages of a repository, and the search in them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use gossamer_sdk::Digest;
use serde::Serialize;

use super::released::as_file;
use super::row::Row;
use super::store::{Repository, query};
use super::{Shared, functions};
use crate::{Format, Kind, Result};

pub(super) struct Catalog {
    pub(super) revision: Digest,
    /// With those that were deleted, which have no versions.
    pub(super) packages: BTreeMap<String, Package>,
}

#[derive(Clone, Serialize)]
pub(super) struct Package {
    pub(super) name: String,
    /// The highest last.
    pub(super) versions: Vec<String>,
    /// That of the highest version.
    description: String,
    /// In a group: who has the highest version.
    #[serde(skip)]
    pub(super) member: Option<Repository>,
}

/// By package and version.
type Descriptions = BTreeMap<String, BTreeMap<String, String>>;

impl Shared {
    /// What the caller's search goes through. In a group, that includes the members' packages.
    pub(super) async fn searched(self: &Arc<Self>, repository: &Repository) -> Result<Arc<Catalog>> {
        let Some(group) = self.group(repository).await? else { return self.catalog(repository).await };
        let visible = group.visible().await?;
        let mut packages = BTreeMap::new();
        for member in BTreeSet::from_iter(visible.values().flatten()) {
            let catalog = self.catalog(member).await?;
            let supplies = |name: &String| visible.get(name).is_some_and(|members| members.contains(member));
            for (name, package) in catalog.packages.iter().filter(|(name, _)| supplies(name)) {
                let mut package = Package { member: Some(member.clone()), ..package.clone() };
                if let Some(other) = packages.remove(name) {
                    package =
                        self.call_in(repository, move |format| united(format, &other, &package)).await?;
                }
                packages.insert(name.clone(), package);
            }
        }
        Ok(Arc::new(Catalog { revision: Digest::sha256(b""), packages }))
    }

    pub(super) async fn catalog(&self, repository: &Repository) -> Result<Arc<Catalog>> {
        let revision = self.peek(repository.content(), query("", "")?).await?;
        let _lock = self.permits.acquire(format!("catalog {repository}"), 1).await;
        if let Some(known) =
            self.cache.get::<Catalog>(repository.as_str()).filter(|known| known.revision == revision)
        {
            return Ok(known);
        }
        let mut descriptions = Descriptions::new();
        let mut visit = |Row { file, is_deleted, .. }| {
            let versions = descriptions.entry(file.package).or_default();
            if !is_deleted && file.kind != Kind::Pointer {
                let description = versions.entry(file.version).or_default();
                *description = file.description.max(std::mem::take(description));
            }
        };
        self.each_row(repository.content(), query("", "")?, &mut visit).await?;
        for record in self.released(repository.content(), "").await? {
            descriptions.entry(as_file(&record).package).or_default();
        }
        let bytes = descriptions.values().map(|versions| 512 + 64 * versions.len()).sum();
        let packages = self.call_in(repository, move |format| packages(format, &descriptions)).await?;
        Ok(self.cache.put(repository.as_str(), bytes, Catalog { revision, packages }))
    }
}

impl Catalog {
    /// The package with that name comes first, then those with the words in their names.
    pub(super) fn search(&self, words: &str) -> Vec<&Package> {
        let fold = |text: &str| text.to_lowercase().replace('_', "-");
        let words = fold(words.trim());
        let has_all = |text: &str| words.split_whitespace().all(|word| text.contains(word));
        let matches =
            |package: &&Package| has_all(&fold(&format!("{} {}", package.name, package.description)));
        let mut found: Vec<_> =
            self.packages.values().filter(|package| !package.versions.is_empty()).filter(matches).collect();
        found.sort_by_cached_key(|package| (fold(&package.name) != words, !has_all(&fold(&package.name))));
        found
    }
}

/// Of a name that a group assigns to several members.
fn united(format: &dyn Format, one: &Package, other: &Package) -> Result<Package> {
    let all: BTreeSet<_> = one.versions.iter().chain(&other.versions).map(String::as_str).collect();
    let ranks = functions::ranks(format, all.clone())?;
    let mut versions: Vec<_> = all.into_iter().map(str::to_owned).collect();
    versions.sort_by_key(|version| ranks.get(version));
    let highest = if versions.last() == one.versions.last() { one } else { other };
    Ok(Package { versions, ..highest.clone() })
}

fn packages(format: &dyn Format, all: &Descriptions) -> Result<BTreeMap<String, Package>> {
    let versions: BTreeSet<_> = all.values().flat_map(BTreeMap::keys).map(String::as_str).collect();
    let ranks = functions::ranks(format, versions)?;
    let package = |(name, descriptions): (&String, &BTreeMap<String, String>)| {
        let mut versions: Vec<_> = descriptions.keys().cloned().collect();
        versions.sort_by_key(|version| ranks.get(version));
        let description =
            versions.last().and_then(|last| descriptions.get(last)).cloned().unwrap_or_default();
        (name.clone(), Package { name: name.clone(), versions, description, member: None })
    };
    Ok(all.iter().map(package).collect())
}
