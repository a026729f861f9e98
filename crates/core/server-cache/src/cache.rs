//! Pull-through caches: the repositories below a prefix are those of another registry, stored as they are pulled.

mod age;
mod aliases;
mod attachments;
mod blobs;
mod completion;
mod config;
mod eviction;
mod images;
mod lists;
mod manifests;
mod miss;
mod moves;
mod pulls;
mod pushes;
mod resource;
mod running;
mod spellings;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::hash::Hash;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::FutureExt as _;
use gossamer_egress::{Contact, Contacts, Flight, Flights, Health, RemoteRegistry, Reporter};
use gossamer_events::Origin;
use gossamer_oci::{Descriptor, Digest, Reference, RepositoryName, Tag};
use gossamer_registry::{Author, Error, Registry};
use gossamer_server_api::{Fields, api};
use gossamer_settings::images::NOTES;
use gossamer_wire::Finding;
use tokio::sync::Notify;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

pub use self::aliases::Alias;
pub use self::blobs::Download;
pub use self::config::Config;
use self::config::Upstream;
pub use self::miss::Miss;
pub use self::{pushes::note_push, resource::own_upstream, running::RunningCaches};

/// Requests of one kind that a cache has in flight. Beyond this, clients are told to come back.
const FLIGHTS_MAX: usize = 1000;

/// Work on the things of each repository.
type Work<K, V> = Flights<(RepositoryName, K), Result<V, Miss>>;

/// The caches of a core at one moment, and by prefix why others of the catalog cannot run. Cheap to clone.
#[derive(Clone)]
pub struct Caches(Arc<[Arc<Cache>]>, Arc<BTreeMap<String, String>>);

pub struct Cache {
    config: Config,
    upstream: RemoteRegistry,
    /// Whether it has one of its own, apart from those of the process.
    has_login: bool,
    /// The repository that says what was fetched, and when it was last pulled.
    pulls: RepositoryName,
    registry: Registry,
    spools: PathBuf,
    manifests: Work<Reference, Digest>,
    moves: Work<(Reference, Digest), ()>,
    downloads: Work<Digest, Option<Download>>,
    sizes: Work<Digest, Option<u64>>,
    tags: Work<(), Arc<[Tag]>>,
    referrers: Work<Digest, Option<Vec<Descriptor>>>,
    attachments: Work<Digest, ()>,
    completions: Work<completion::Occasion, ()>,
    health: Health,
    contacts: Contacts,
    /// When the upstream was last found to be away altogether.
    outage: Mutex<Option<Instant>>,
    grown: Notify,
    tasks: TaskTracker,
    closing: CancellationToken,
    /// Ends only its eviction, which a cache with newer settings takes over.
    replaced: CancellationToken,
}

/// One repository of a cache.
#[derive(Clone)]
pub struct Proxied {
    cache: Arc<Cache>,
    local: RepositoryName,
    /// Its name at the upstream.
    remote: String,
    /// With the credentials of the local repository.
    upstream: Arc<RemoteRegistry>,
    /// Whether what is asked for counts as pulled, and so stays in the cache.
    is_use: bool,
}

impl Caches {
    /// For `gossamer doctor`: the upstreams that fail, and mistakes in the logins of the process.
    pub async fn findings(&self) -> Vec<Finding> {
        let unusable = |(prefix, reason)| {
            let advice = "This core does not run that cache. Mend the cause, or remove it with `gossamer repo set --no-upstream`.";
            Finding::new("upstream-failing", vec![format!("cache/{prefix}: {reason}")], advice)
        };
        let unusable: Vec<_> = self.1.iter().map(unusable).collect();
        let Some(client) = self.0.first().map(|cache| cache.upstream.client().clone()) else {
            return unusable;
        };
        let of_logins = tokio::task::spawn_blocking(move || client.findings(Finding::new)).await;
        let failing = self.0.iter().filter_map(|cache| cache.health.finding(Finding::new));
        failing.chain(unusable).chain(of_logins.unwrap_or_default()).collect()
    }

    /// None if no cache has this prefix. The error says why this core cannot run it.
    pub async fn try_upstream(&self, prefix: &RepositoryName) -> Result<Option<api::TriedUpstream>, String> {
        if let Some(reason) = self.1.get(prefix.as_str()) {
            return Err(format!("this core cannot run the cache {prefix}: {reason}"));
        }
        let Some(cache) = self.0.iter().find(|cache| cache.config.prefix == *prefix) else { return Ok(None) };
        // For a name below the prefix, to which the process's credentials may be bound.
        let failure = cache.upstream.for_repository(cache.pulls.as_str()).try_upstream().await;
        Ok(Some(
            Fields::<api::TriedUpstream> {
                withheld: None,
                status: None,
                url: cache.config.url.clone(),
                failure,
            }
            .build(),
        ))
    }

    /// None if the repository is in no cache.
    pub fn last_contact(&self, repository: &RepositoryName) -> Option<Contact> {
        Some(self.of(repository)?.contacts.last(repository.as_str()))
    }

    pub fn of(&self, repository: &RepositoryName) -> Option<&Arc<Cache>> {
        self.0.iter().find(|cache| cache.config.below(repository).is_some())
    }
}

impl Cache {
    fn start(
        Upstream { config, remote, has_login, pulls }: Upstream,
        registry: &Registry,
        spools: &Path,
        (tasks, closing): (&TaskTracker, CancellationToken),
    ) -> Arc<Self> {
        let cache = Arc::new(Cache {
            health: Health::new(format!("cache/{}", config.prefix)),
            contacts: Contacts::default(),
            config,
            upstream: remote,
            has_login,
            pulls,
            registry: registry.clone(),
            spools: spools.to_owned(),
            manifests: Flights::new(FLIGHTS_MAX),
            moves: Flights::new(FLIGHTS_MAX),
            downloads: Flights::new(FLIGHTS_MAX),
            sizes: Flights::new(FLIGHTS_MAX),
            tags: Flights::new(FLIGHTS_MAX),
            referrers: Flights::new(FLIGHTS_MAX),
            attachments: Flights::new(FLIGHTS_MAX),
            completions: Flights::new(FLIGHTS_MAX),
            outage: Mutex::default(),
            grown: Notify::new(),
            tasks: tasks.clone(),
            closing,
            replaced: CancellationToken::new(),
        });
        // What an offline cache has may exist nowhere else.
        if !cache.config.offline {
            let evicting = Arc::clone(&cache).keep_evicting().boxed();
            cache.run(cache.replaced.clone().run_until_cancelled_owned(evicting).map(drop));
        }
        cache
    }

    /// None for the repository of its own notes.
    pub fn proxied(self: &Arc<Self>, repository: &RepositoryName) -> Option<Proxied> {
        let name = self.config.below(repository).filter(|_| *repository != self.pulls)?;
        let remote = match self.config.default_namespace.as_ref().filter(|_| !name.contains('/')) {
            Some(namespace) => format!("{namespace}/{name}"),
            None => name.to_owned(),
        };
        let upstream = Arc::new(self.upstream.for_repository(repository.as_str()));
        Some(Proxied { cache: Arc::clone(self), local: repository.clone(), remote, upstream, is_use: true })
    }

    fn run(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.tasks.spawn(self.closing.clone().run_until_cancelled_owned(task.boxed()));
    }

    fn principal(&self) -> String {
        principal(self.config.prefix.as_str())
    }

    fn author(&self) -> Author {
        author(self.config.prefix.as_str())
    }

    /// How long an answer of the upstream holds.
    fn freshness(&self) -> Duration {
        Duration::from_secs(self.config.tag_seconds.into())
    }
}

fn principal(prefix: &str) -> String {
    format!("{}{prefix}", gossamer_events::CACHE_PRINCIPAL)
}

fn author(prefix: &str) -> Author {
    Author { origin: Origin::External { principal: principal(prefix) }, traceparent: None, fence: None }
}

impl Proxied {
    /// For requests that keep nothing in the cache any longer.
    #[must_use]
    pub fn without_use(self) -> Self {
        Self { is_use: false, ..self }
    }

    /// Returns whether the manifest is the cache's.
    async fn pulled_again(&self, digest: &Digest) -> Result<bool, Error> {
        if self.is_use {
            self.cache.pulled_again(&self.local, digest).await
        } else {
            Ok(self.cache.last_pull(&self.local, digest).await?.is_some())
        }
    }

    /// Counts a client's request.
    pub fn count(&self, object: &'static str, outcome: &'static str) {
        let cache = self.cache.config.prefix.to_string();
        metrics::counter!("gossamer_cache_requests_total", "cache" => cache, "object" => object, "outcome" => outcome)
            .increment(1);
    }

    /// Joins the work on something, or starts it in the background. All that asks the upstream begins here.
    fn join<K: Eq + Hash, V: Clone, F: Future<Output = ()> + Send + 'static>(
        &self,
        all: &Work<K, V>,
        key: K,
        work: impl FnOnce(Self, Reporter<Result<V, Miss>>) -> F,
    ) -> Result<Flight<Result<V, Miss>>, Miss> {
        if self.cache.config.offline {
            let prefix = &self.cache.config.prefix;
            return Err(Miss::Unknown(format!("the cache {prefix} is offline, and has not stored that")));
        }
        let flight =
            all.join((self.local.clone(), key), |reporter| self.cache.run(work(self.clone(), reporter)));
        flight.ok_or_else(|| {
            Miss::Limited(format!("{FLIGHTS_MAX} requests wait for the upstream already"), Some(1))
        })
    }
}
