//! Asks a core for the [`OwnSettings`] of the repository that a request is made for, and keeps the answer for a moment.

use std::borrow::Cow;
use std::collections::HashMap;
use std::fmt;
use std::hash::{BuildHasher as _, RandomState};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use tokio::time::{Instant, timeout};

use crate::{Client, OwnSettings, SendError};

/// On a core's listener for the mesh. The name of the repository follows.
pub const OWN_SETTINGS_PATH: &str = "/gossamer/v1/upstreams/";

/// Work in the background may hear of no change, and must go by it within two seconds.
const LEASE: Duration = Duration::from_secs(1);

/// How long requests wait for a silent core before they go by its last answer.
const RENEWAL_MAX: Duration = Duration::from_secs(5);

/// Beyond this number, each new one takes the place of another.
const REPOSITORIES_MAX: usize = 4096;

/// Reads a path of a core. None if the answer is not of that call, as from the registry of a test.
type Read = Box<dyn Fn(String) -> BoxFuture<'static, Result<Option<Bytes>, String>> + Send + Sync>;

/// Locked while a core is asked, so that one request asks for all.
type Slot = Arc<tokio::sync::Mutex<Known>>;

#[derive(Default)]
struct Known {
    lease: Option<Lease>,
    /// The last one. Requests that have waited for it share it, and do not ask one after the other.
    failure: Option<(Instant, String)>,
}

pub(crate) struct Leases {
    read: Read,
    /// Rises whenever the plugin learns that a record may have changed.
    epoch: fn() -> u64,
    hasher: RandomState,
    slots: Mutex<HashMap<Arc<str>, Slot>>,
}

#[derive(Clone)]
struct Lease {
    since: Instant,
    epoch: u64,
    /// A hash of the settings.
    revision: u64,
    client: Arc<Client>,
}

// === impl Client ===

impl Client {
    /// The client of a plugin. After [`for_repository`](Self::for_repository), each request goes by what a core has for
    /// that repository. Its address is then checked only when this client sends it.
    #[must_use]
    pub fn asking(mut self, read: Read, epoch: fn() -> u64) -> Self {
        self.leases =
            Some(Arc::new(Leases { read, epoch, hasher: RandomState::new(), slots: Mutex::default() }));
        self
    }

    /// Changes with the repository's settings. Remembered answers need it in their key: another login gets others.
    pub async fn revision(&self) -> Option<u64> {
        Some(self.lease(LEASE).await.ok()??.revision)
    }

    /// With the settings that are in force.
    pub(crate) async fn current(&self) -> Result<Cow<'_, Self>, SendError> {
        Ok(self.by(self.lease(LEASE).await?))
    }

    /// With every change that a core has acknowledged.
    pub(crate) async fn latest(&self) -> Result<Cow<'_, Self>, SendError> {
        Ok(self.by(self.lease(Duration::ZERO).await?))
    }

    fn by(&self, lease: Option<Lease>) -> Cow<'_, Self> {
        lease.map_or(Cow::Borrowed(self), |lease| Cow::Owned(Self::clone(&lease.client)))
    }

    pub(crate) fn asks_a_core(&self) -> bool {
        self.leases.is_some() && self.routes.settings.repository.is_some()
    }

    fn lease(&self, age_max: Duration) -> BoxFuture<'_, Result<Option<Lease>, SendError>> {
        Box::pin(async move {
            let (Some(leases), Some(repository)) = (&self.leases, &self.routes.settings.repository) else {
                return Ok(None);
            };
            let wanted = Instant::now();
            let epoch = (leases.epoch)();
            let mut slot = leases.slot(repository).lock_owned().await;
            if slot.lease.as_ref().is_some_and(|known| wanted < known.since + age_max && epoch <= known.epoch)
            {
                return Ok(slot.lease.clone());
            }
            // Like a core without its catalog, it keeps what it last knew.
            let fallback = slot.lease.clone().filter(|_| !age_max.is_zero());
            let unreachable = |reason| SendError::Connection { host: "the core".to_owned(), reason };
            if let Some((_, reason)) = slot.failure.clone().filter(|(at, _)| wanted < *at) {
                return fallback.map(Some).ok_or_else(|| unreachable(reason));
            }
            let since = Instant::now();
            let reading = (leases.read)(format!("{OWN_SETTINGS_PATH}{repository}"));
            let patience = if fallback.is_some() { RENEWAL_MAX } else { Duration::MAX };
            let answer = timeout(patience, reading).await.unwrap_or_else(|late| Err(late.to_string()));
            let renewed = match (answer, slot.lease.clone()) {
                // An answer that is not of this call, such as a refusal before it, must not lift the limits.
                (Ok(None), Some(last)) => Lease { since, ..last },
                (Ok(answer), _) => Lease { since, ..leases.adopt(self, answer, slot.lease.take())? },
                (Err(reason), _) => {
                    slot.failure = Some((Instant::now(), reason.clone()));
                    Lease { since: Instant::now(), ..fallback.ok_or_else(|| unreachable(reason))? }
                }
            };
            Ok(Some(slot.lease.insert(Lease { epoch, ..renewed }).clone()))
        })
    }
}

// === impl Leases ===

impl Leases {
    fn slot(&self, repository: &Arc<str>) -> Slot {
        let mut slots = self.slots.lock().unwrap_or_else(PoisonError::into_inner);
        if slots.len() >= REPOSITORIES_MAX
            && !slots.contains_key(repository)
            && let Some(other) = slots.keys().next().cloned()
        {
            slots.remove(&other);
        }
        Arc::clone(slots.entry(Arc::clone(repository)).or_default())
    }

    /// Unchanged settings keep their connections.
    fn adopt(&self, client: &Client, answer: Option<Bytes>, last: Option<Lease>) -> Result<Lease, SendError> {
        let unusable = |reason| SendError::Answer { host: "the core".to_owned(), reason };
        let settings = answer.map_or(Ok(OwnSettings::default()), |answer| serde_json::from_slice(&answer));
        let settings = settings.map_err(|_| unusable("these are no settings of an upstream".to_owned()))?;
        let revision = self.hasher.hash_one(&settings);
        if let Some(same) = last.filter(|last| last.revision == revision) {
            return Ok(same);
        }
        let client = Arc::new(client.with_own(&settings).map_err(unusable)?);
        Ok(Lease { since: Instant::now(), epoch: 0, revision, client })
    }
}

impl fmt::Debug for Leases {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Leases").finish_non_exhaustive()
    }
}
