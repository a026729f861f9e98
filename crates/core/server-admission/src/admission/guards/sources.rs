//! Reads the advisories that their plugin has stored. In memory are only the hashes of all names, and recent packages.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use arc_swap::ArcSwapOption;
use futures::TryStreamExt as _;
use gossamer_guards::source::{
    self, LAYER_BYTES_MAX, NAMES, REPOSITORY, SHARDS, Source, name_hash, shard_name,
};
use gossamer_guards::{Advisory, ecosystems};
use gossamer_oci::{Descriptor, Digest, RepositoryName, Tag};
use gossamer_registry::{Page, Registry};
use http::StatusCode;
use tokio::sync::{Mutex, Semaphore};
use tokio::task::spawn_blocking;

use super::memo::Memo;
use super::verdicts::fingerprint;
use crate::problem::Problem;

const SHARDS_AT_ONCE: usize = 4;
/// The memory of an advisory, and of each version or alias in it.
const ADVISORY_BYTES: usize = 640;
const TEXT_BYTES: usize = 64;

/// Advisories, each with the fingerprint of its versions.
pub(super) type Found = Arc<Vec<(Advisory, Digest)>>;

pub struct Sources {
    registry: Registry,
    edition: ArcSwapOption<Edition>,
    refreshing: Mutex<()>,
    reading: Semaphore,
    /// By the shard, the ecosystem, and the package or none for all.
    found: Memo<(Digest, String, Option<String>), Found, { 16 << 20 }>,
}

/// All sources at one moment.
pub struct Edition {
    /// Changes only with their advisories.
    pub(super) id: Digest,
    sources: BTreeMap<Tag, Arc<Loaded>>,
}

struct Loaded {
    manifest: Digest,
    source: Source,
    layers: BTreeMap<String, Descriptor>,
    /// Ascending.
    names: Vec<u32>,
}

impl Sources {
    pub(super) fn new(registry: Registry) -> Self {
        Self {
            registry,
            edition: ArcSwapOption::empty(),
            refreshing: Mutex::default(),
            reading: Semaphore::new(SHARDS_AT_ONCE),
            found: Memo::default(),
        }
    }

    /// As of the last refresh.
    pub(super) async fn current(&self) -> Result<Arc<Edition>, Problem> {
        match self.edition.load_full() {
            Some(edition) => Ok(edition),
            None => Box::pin(self.refresh()).await,
        }
    }

    /// If any source cannot be read, nothing changes.
    pub async fn refresh(&self) -> Result<Arc<Edition>, Problem> {
        let _alone = self.refreshing.lock().await;
        let listed =
            self.registry.tag_digests(&repository()?, &Page::default()).await.map_err(super::unread)?;
        let present = self.edition.load_full();
        let mut sources = BTreeMap::new();
        for (name, manifest) in listed {
            let known =
                present.as_ref().and_then(|it| it.sources.get(&name)).filter(|it| it.manifest == manifest);
            let loaded = match known {
                Some(known) => Arc::clone(known),
                None => Arc::new(self.load(&name).await?),
            };
            sources.insert(name, loaded);
        }
        let manifests =
            |sources: &BTreeMap<Tag, Arc<Loaded>>| Vec::from_iter(sources.values().map(|it| it.manifest));
        if let Some(same) = present.filter(|present| manifests(&present.sources) == manifests(&sources)) {
            return Ok(same);
        }
        let layers: String =
            sources.values().flat_map(|it| it.layers.values()).map(|it| it.digest.hex()).collect();
        let edition = Arc::new(Edition { id: Digest::sha256(layers.as_bytes()), sources });
        self.edition.store(Some(Arc::clone(&edition)));
        Ok(edition)
    }

    async fn load(&self, name: &Tag) -> Result<Loaded, Problem> {
        let stored =
            self.registry.manifest(&repository()?, &name.clone().into()).await.map_err(super::unread)?;
        let source = Source::of(&stored.manifest).map_err(|why| unusable(format!("{name}: {why}")))?;
        let layers = source::layers(&stored.manifest);
        let names = self.read(layers.get(NAMES).ok_or_else(|| unusable("a part is missing"))?).await?;
        let names = names.as_chunks().0.iter().copied().map(u32::from_be_bytes).collect();
        Ok(Loaded { manifest: stored.digest, source, layers, names })
    }

    /// For an audit. None if no source covers the ecosystem. A record that several sources have comes once.
    pub async fn advisories(
        &self,
        ecosystem: &str,
        packages: Option<Vec<String>>,
    ) -> Result<Option<Vec<Advisory>>, Problem> {
        let edition = self.refresh().await?;
        if !edition.covers(ecosystem) {
            return Ok(None);
        }
        let mut found = Vec::new();
        for package in packages.iter().flatten() {
            found.extend(self.of_package(&edition, ecosystem, package).await?);
        }
        for loaded in edition.sources.values().filter(|_| packages.is_none()) {
            for shard in 0..SHARDS {
                found.extend(self.in_shard(loaded, ecosystem, shard, None).await?);
            }
        }
        let mut seen = BTreeSet::new();
        let all = found.iter().flat_map(|found| found.iter());
        let distinct = all.filter(|(it, versions)| seen.insert((&it.id, &it.package, *versions)));
        Ok(Some(distinct.map(|(advisory, _)| advisory.clone()).collect()))
    }

    /// Whether any advisory is about this id. It may read all of them.
    pub async fn mention(&self, edition: &Edition, id: &str) -> Result<bool, Problem> {
        for loaded in edition.sources.values() {
            for (name, shard) in &loaded.layers {
                if name == NAMES {
                    continue;
                }
                let packed = self.read(shard).await?;
                let id = id.to_owned();
                if spawn_blocking(move || source::mentions(&packed, &id))
                    .await
                    .map_err(unusable)?
                    .map_err(unusable)?
                {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }

    /// What each source has.
    pub(super) async fn of_package(
        &self,
        edition: &Edition,
        ecosystem: &str,
        package: &str,
    ) -> Result<Vec<Found>, Problem> {
        let package = ecosystems::normalised(ecosystem, package);
        let hash = name_hash(ecosystems::directory(ecosystem), &package);
        let mut found = Vec::new();
        for loaded in edition.sources.values() {
            if loaded.names.binary_search(&hash).is_ok() {
                found.extend(self.in_shard(loaded, ecosystem, hash, Some(package.clone())).await?);
            }
        }
        Ok(found)
    }

    async fn in_shard(
        &self,
        loaded: &Loaded,
        ecosystem: &str,
        hash: u32,
        package: Option<String>,
    ) -> Result<Option<Found>, Problem> {
        let Some(layer) = loaded.layers.get(&shard_name(ecosystems::directory(ecosystem), hash)) else {
            return Ok(None);
        };
        let key = (layer.digest, ecosystem.to_owned(), package);
        if let known @ Some(_) = self.found.get(&key) {
            return Ok(known);
        }
        let found = Box::pin(self.search(layer, ecosystem.to_owned(), key.2.clone())).await?;
        let texts: usize = found
            .iter()
            .map(|(it, _)| it.versions.bounds().count() + 2 * it.aliases.len() + it.upstream.len())
            .sum();
        self.found.insert(key, Arc::clone(&found), found.len() * ADVISORY_BYTES + texts * TEXT_BYTES);
        Ok(Some(found))
    }

    async fn search(
        &self,
        shard: &Descriptor,
        ecosystem: String,
        package: Option<String>,
    ) -> Result<Found, Problem> {
        let _turn = self.reading.acquire().await;
        let packed = self.read(shard).await?;
        let searching = spawn_blocking(move || {
            let package = package.as_deref().map(|package| (ecosystem.as_str(), package));
            let mut advisories = source::read_shard(&packed, package).map_err(unusable)?;
            advisories.retain(|advisory| advisory.ecosystem == ecosystem && !advisory.package.is_empty());
            let fingerprints: Vec<_> =
                advisories.iter().map(|advisory| fingerprint(&advisory.versions)).collect();
            Ok(Arc::new(advisories.into_iter().zip(fingerprints).collect()))
        });
        searching.await.map_err(unusable)?
    }

    /// Damage must not pass for a lack of advisories.
    async fn read(&self, layer: &Descriptor) -> Result<Vec<u8>, Problem> {
        let lost = || unusable("a part is lost or damaged: run `gossamer advisories add` again");
        let failed = |error| Problem::unavailable(&error).unwrap_or_else(lost);
        let blob = self.registry.blob(&repository()?, &layer.digest).await.map_err(failed)?;
        let chunks = blob.read(0..layer.size.min(LAYER_BYTES_MAX)).await.map_err(failed)?;
        let content = chunks.map_ok(Vec::from).try_concat().await.map_err(failed)?;
        if Digest::sha256(&content) == layer.digest { Ok(content) } else { Err(lost()) }
    }
}

impl Edition {
    pub fn sources(&self) -> impl Iterator<Item = (&Tag, &Source)> {
        self.sources.iter().map(|(name, loaded)| (name, &loaded.source))
    }

    pub(super) fn rates_any(&self, ecosystem: &str) -> bool {
        let mut directories =
            self.sources().filter_map(|(_, it)| it.directories.get(ecosystems::directory(ecosystem)));
        directories.any(|directory| directory.unrated < directory.advisories)
    }

    pub(super) fn covers(&self, ecosystem: &str) -> bool {
        self.sources().any(|(_, source)| source.covers(ecosystem))
    }
}

fn repository() -> Result<RepositoryName, Problem> {
    REPOSITORY.parse().map_err(unusable)
}

fn unusable(cause: impl std::fmt::Display) -> Problem {
    Problem::new(StatusCode::SERVICE_UNAVAILABLE, format!("the stored advisories cannot be read: {cause}"))
}
