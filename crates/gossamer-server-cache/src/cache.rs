//! Pull-through caches: the repositories below a prefix are those of another registry, stored as they are pulled.

mod attachments;
mod blobs;
mod config;
mod eviction;
mod flights;
mod manifests;
mod pulls;

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures::FutureExt as _;
use gossamer_egress::{Client, RemoteRegistry, SendError};
use gossamer_events::Origin;
use gossamer_oci::{Descriptor, Digest, RepositoryName, Tag};
use gossamer_registry::{Author, Error, Registry};
use http::StatusCode;
use serde::de::DeserializeOwned;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

pub use self::blobs::Download;
pub use self::config::{Config, InvalidCache};
pub use self::config::{Upstream, open};
use self::flights::Flights;

/// How long a list may take before what is stored is listed instead.
const LIST_MAX: Duration = Duration::from_secs(20);

/// After an upstream has failed, what is stored is served without asking it for this long.
const REST: Duration = Duration::from_secs(10);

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
    flights: Flights,
    fetches: attachments::Fetches,
    downloads: Mutex<HashMap<(RepositoryName, Digest), Download>>,
    failed: Mutex<Option<Instant>>,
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

/// Why a cache cannot answer.
#[derive(Debug, thiserror::Error)]
pub enum Miss {
    #[error("{0}")]
    Unknown(String),
    #[error("{0}")]
    Refused(String),
    #[error("{0}")]
    Limited(String),
    #[error("{0}")]
    Unavailable(String),
    #[error(transparent)]
    Registry(Box<Error>),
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
                config,
                upstream: remote,
                pulls,
                registry: registry.clone(),
                spools: spools.to_owned(),
                flights: Flights::default(),
                fetches: attachments::Fetches::default(),
                downloads: Mutex::default(),
                failed: Mutex::default(),
                grown: Notify::new(),
                tasks: tasks.clone(),
                closing: closing.clone(),
            });
            cache.run(Arc::clone(&cache).keep_evicting());
            cache
        };
        (!upstreams.is_empty()).then(|| Self(upstreams.into_iter().map(start).collect()))
    }

    /// One of their clients. All have the same logins and certificates, those of the process.
    pub fn client(&self) -> Option<&Client> {
        self.0.first().map(|cache| cache.upstream.client())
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
        format!("cache/{}", self.config.prefix)
    }

    fn author(&self) -> Author {
        Author { origin: Origin::External { principal: self.principal() }, traceparent: None, fence: None }
    }

    fn note_failure(&self) {
        *self.failed.lock().unwrap_or_else(PoisonError::into_inner) = Some(Instant::now());
    }

    fn has_just_failed(&self) -> bool {
        self.failed
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .is_some_and(|failed| failed.elapsed() < REST)
    }
}

impl Proxied {
    pub async fn tags(&self) -> Result<Vec<Tag>, Miss> {
        self.list("tags/list", "tags").await
    }

    pub async fn referrers(&self, subject: &Digest) -> Result<Vec<Descriptor>, Miss> {
        self.list(&format!("referrers/{subject}"), "manifests").await
    }

    async fn list<T: DeserializeOwned>(&self, what: &str, key: &str) -> Result<Vec<T>, Miss> {
        let path = format!("/v2/{}/{what}", self.remote);
        let patience = if self.cache.has_just_failed() { Duration::ZERO } else { LIST_MAX };
        let listed = timeout(patience, self.upstream.list(&path, key)).await.map_err(|_| self.silent())?;
        listed?.map_err(|status| match status {
            // Not all registries answer 404 for a list that they do not have.
            StatusCode::BAD_REQUEST
            | StatusCode::METHOD_NOT_ALLOWED
            | StatusCode::NOT_ACCEPTABLE
            | StatusCode::NOT_IMPLEMENTED => Miss::Unknown(self.miss(status, what).to_string()),
            _ => self.miss(status, what),
        })
    }

    /// The answer, if it is a success.
    fn checked(
        &self,
        answer: reqwest::Response,
        what: impl std::fmt::Display,
    ) -> Result<reqwest::Response, Miss> {
        if answer.status() == StatusCode::OK { Ok(answer) } else { Err(self.miss(answer.status(), what)) }
    }

    fn miss(&self, status: StatusCode, what: impl std::fmt::Display) -> Miss {
        let reason = format!("the upstream {} answers {status} for {what} of {}", self.host(), self.remote);
        match status {
            StatusCode::NOT_FOUND => Miss::Unknown(reason),
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => {
                Miss::Refused(format!("{reason}: check the name, and the credentials of the cache"))
            }
            StatusCode::TOO_MANY_REQUESTS => Miss::Limited(reason),
            _ => Miss::Unavailable(reason),
        }
    }

    fn silent(&self) -> Miss {
        Miss::Unavailable(format!("the upstream {} does not answer in time", self.host()))
    }

    fn host(&self) -> &str {
        self.upstream.base().host_str().unwrap_or_default()
    }
}

impl From<Error> for Miss {
    fn from(error: Error) -> Self {
        Self::Registry(Box::new(error))
    }
}

impl From<SendError> for Miss {
    fn from(error: SendError) -> Self {
        let reason = format!("the upstream: {error}");
        if matches!(error, SendError::Withheld { .. }) {
            Self::Refused(reason)
        } else {
            Self::Unavailable(reason)
        }
    }
}
