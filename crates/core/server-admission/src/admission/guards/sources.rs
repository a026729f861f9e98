//! Reads the advisories that their plugin has stored. In memory are only the hashes of all names, and recent packages.

use std::collections::BTreeMap;
use std::sync::Arc;

use arc_swap::ArcSwapOption;
use futures::TryStreamExt as _;
use gossamer_guards::source::{
    self, LAYER_BYTES_MAX, NAMES, REPOSITORY, SHARDS, Source, name_hash, shard_name,
};
use gossamer_guards::{Advisory, ecosystems, vulnerabilities};
use gossamer_memo::Memo;
use gossamer_oci::{Descriptor, Digest, RepositoryName, Tag};
use gossamer_registry::{Page, Registry};
use http::StatusCode;
use time::OffsetDateTime;
use tokio::sync::{Mutex, Semaphore};
use tokio::task::spawn_blocking;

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
    /// By the shard or the edition, the ecosystem, and the package or none for all.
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
        // A format asks about one package for each index that names advisories.
        let is_for_index = packages.as_ref().is_some_and(|packages| packages.len() == 1);
        let edition = if is_for_index { self.current().await? } else { self.refresh().await? };
        if !edition.covers(ecosystem) {
            return Ok(None);
        }
        let mut found = Vec::new();
        for package in packages.iter().flatten() {
            let of_package = self.of_package(&edition, ecosystem, package).await?;
            found.extend(of_package.iter().map(|(advisory, _)| advisory.clone()));
        }
        for shard in (0..SHARDS).filter(|_| packages.is_none()) {
            let mut stored = Vec::new();
            for loaded in edition.sources.values() {
                stored.extend(self.in_shard(loaded, ecosystem, shard, None).await?);
            }
            let mut by_package = BTreeMap::<_, Vec<_>>::new();
            for (advisory, _) in stored.iter().flat_map(|stored| stored.iter()) {
                by_package.entry(&advisory.package).or_default().push(advisory);
            }
            found.extend(by_package.into_values().flat_map(vulnerabilities::in_force));
        }
        Ok(Some(found))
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

    /// What counts of all that the sources have.
    pub(super) async fn of_package(
        &self,
        edition: &Edition,
        ecosystem: &str,
        package: &str,
    ) -> Result<Found, Problem> {
        let package = ecosystems::normalised(ecosystem, package);
        let hash = name_hash(ecosystems::directory(ecosystem), &package);
        let having: Vec<_> =
            edition.sources.values().filter(|it| it.names.binary_search(&hash).is_ok()).collect();
        if having.is_empty() {
            return Ok(Found::default());
        }
        let key = (edition.id, ecosystem.to_owned(), Some(package));
        if let Some(known) = self.found.get(&key) {
            return Ok(known);
        }
        let mut stored = Vec::new();
        for loaded in having {
            stored.extend(self.in_shard(loaded, ecosystem, hash, key.2.clone()).await?);
        }
        let records = stored.iter().flat_map(|stored| stored.iter()).map(|(advisory, _)| advisory);
        let found = with_fingerprints(vulnerabilities::in_force(records));
        self.found.insert(key, Arc::clone(&found), bytes(&found));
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
        self.found.insert(key, Arc::clone(&found), bytes(&found));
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
            let mut advisories = source::read_shard(&packed, package.as_deref()).map_err(unusable)?;
            advisories.retain(|advisory| advisory.is_for(&ecosystem) && !advisory.package.is_empty());
            Ok(with_fingerprints(advisories))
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

    /// How many advisories have no severity.
    pub(super) fn unrated(&self, ecosystem: &str) -> u64 {
        let directories =
            self.sources().filter_map(|(_, it)| it.directories.get(ecosystems::directory(ecosystem)));
        directories.map(|directory| directory.unrated).sum()
    }

    /// The time of the last sync, if all sources that cover the ecosystem are stale.
    pub fn stale_since(&self, ecosystem: &str) -> Option<OffsetDateTime> {
        let now = OffsetDateTime::now_utc().unix_timestamp().unsigned_abs();
        let mut newest = None;
        for (_, source) in self.sources().filter(|(_, source)| source.covers(ecosystem)) {
            newest = newest.max(Some(source.stale_since(ecosystem, now)?));
        }
        OffsetDateTime::from_unix_timestamp(newest?.try_into().ok()?).ok()
    }

    pub(super) fn covers(&self, ecosystem: &str) -> bool {
        self.sources().any(|(_, source)| source.covers(ecosystem))
    }
}

fn with_fingerprints(advisories: Vec<Advisory>) -> Found {
    let fingerprints: Vec<_> = advisories.iter().map(|advisory| fingerprint(&advisory.versions)).collect();
    Arc::new(advisories.into_iter().zip(fingerprints).collect())
}

fn bytes(found: &Found) -> usize {
    let texts =
        found.iter().map(|(it, _)| it.versions.bounds().count() + 2 * it.aliases.len() + it.upstream.len());
    found.len() * ADVISORY_BYTES + texts.sum::<usize>() * TEXT_BYTES
}

fn repository() -> Result<RepositoryName, Problem> {
    REPOSITORY.parse().map_err(unusable)
}

fn unusable(cause: impl std::fmt::Display) -> Problem {
    Problem::new(StatusCode::SERVICE_UNAVAILABLE, format!("the stored advisories cannot be read: {cause}"))
}
