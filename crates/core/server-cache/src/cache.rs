//! Pull-through caches: the repositories below a prefix are those of another registry, stored as they are pulled.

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
#[cfg(test)]
mod tests;

use std::hash::Hash;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::FutureExt as _;
use gossamer_egress::{Contact, Contacts, Flight, Flights, Health, RemoteRegistry, Reporter};
use gossamer_events::Origin;
use gossamer_oci::{Descriptor, Digest, Reference, RepositoryName, Tag};
use gossamer_registry::{Author, Registry};
use gossamer_wire::Finding;
use tokio::sync::Notify;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

pub use self::aliases::Alias;
pub use self::blobs::Download;
pub use self::config::{Config, InvalidCache};
pub use self::config::{Upstream, open};
pub use self::miss::Miss;

/// Requests of one kind that a cache has in flight. Beyond this, clients are told to come back.
const FLIGHTS_MAX: usize = 1000;

/// Work on the things of each repository.
type Work<K, V> = Flights<(RepositoryName, K), Result<V, Miss>>;

/// The caches of a core. Cheap to clone.
#[derive(Clone)]
pub struct Caches(Arc<[Arc<Cache>]>);

pub struct Cache {
    config: Config,
    upstream: RemoteRegistry,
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
}

impl Caches {
    /// Starts their eviction. None if there are none. Downloads pass through files without a name in `spools`.
    pub fn start(
        upstreams: Vec<Upstream>,
        registry: &Registry,
        spools: &Path,
        (tasks, closing): (&TaskTracker, CancellationToken),
    ) -> Option<Self> {
        let start = |Upstream { config, remote, pulls }| {
            let cache = Arc::new(Cache {
                health: Health::new(format!("cache/{}", config.prefix)),
                contacts: Contacts::default(),
                config,
                upstream: remote,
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
                closing: closing.clone(),
            });
            cache.run(Arc::clone(&cache).keep_evicting());
            cache
        };
        (!upstreams.is_empty()).then(|| Self(upstreams.into_iter().map(start).collect()))
    }

    /// For `gossamer doctor`: the upstreams that fail, and mistakes in the logins of the process.
    pub async fn findings(&self) -> Vec<Finding> {
        let Some(client) = self.0.first().map(|cache| cache.upstream.client().clone()) else {
            return Vec::new();
        };
        let of_logins = tokio::task::spawn_blocking(move || client.findings(Finding::new)).await;
        let failing = self.0.iter().filter_map(|cache| cache.health.finding(Finding::new));
        failing.chain(of_logins.unwrap_or_default()).collect()
    }

    /// None if the repository is in no cache.
    #[doc(hidden)]
    pub fn last_contact(&self, repository: &RepositoryName) -> Option<Contact> {
        Some(self.of(repository)?.contacts.last(repository.as_str()))
    }

    pub fn of(&self, repository: &RepositoryName) -> Option<&Arc<Cache>> {
        self.0.iter().find(|cache| cache.config.below(repository).is_some())
    }
}

impl Cache {
    /// None for the repository of its own notes.
    pub fn proxied(self: &Arc<Self>, repository: &RepositoryName) -> Option<Proxied> {
        let name = self.config.below(repository).filter(|_| *repository != self.pulls)?;
        let remote = match self.config.default_namespace.as_ref().filter(|_| !name.contains('/')) {
            Some(namespace) => format!("{namespace}/{name}"),
            None => name.to_owned(),
        };
        let upstream = Arc::new(self.upstream.for_repository(repository.as_str()));
        Some(Proxied { cache: Arc::clone(self), local: repository.clone(), remote, upstream })
    }

    fn run(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.tasks.spawn(self.closing.clone().run_until_cancelled_owned(task.boxed()));
    }

    fn principal(&self) -> String {
        format!("{}{}", gossamer_events::CACHE_PRINCIPAL, self.config.prefix)
    }

    fn author(&self) -> Author {
        Author { origin: Origin::External { principal: self.principal() }, traceparent: None, fence: None }
    }

    /// How long an answer of the upstream holds.
    fn freshness(&self) -> Duration {
        Duration::from_secs(self.config.tag_seconds.into())
    }
}

impl Proxied {
    /// Counts a client's request.
    pub fn count(&self, object: &'static str, outcome: &'static str) {
        let cache = self.cache.config.prefix.to_string();
        metrics::counter!("gossamer_cache_requests_total", "cache" => cache, "object" => object, "outcome" => outcome)
            .increment(1);
    }

    /// Joins the work on something, or starts it in the background.
    fn join<K: Eq + Hash, V: Clone, F: Future<Output = ()> + Send + 'static>(
        &self,
        all: &Work<K, V>,
        key: K,
        work: impl FnOnce(Self, Reporter<Result<V, Miss>>) -> F,
    ) -> Result<Flight<Result<V, Miss>>, Miss> {
        let flight =
            all.join((self.local.clone(), key), |reporter| self.cache.run(work(self.clone(), reporter)));
        flight.ok_or_else(|| {
            Miss::Limited(format!("{FLIGHTS_MAX} requests wait for the upstream already"), Some(1))
        })
    }
}
