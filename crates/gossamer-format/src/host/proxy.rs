//! Packages of an upstream: fetched through the guard, verified, stored, and withheld by name and by age.
//!
//! A request for an index goes through [`offer`] and [`indexes`], and one for a file through [`files`]. Both ask the
//! upstream through [`waiting`], which decides how long a client waits that could be answered from what is stored.

mod age;
mod copies;
mod dates;
mod dating;
mod download;
mod editions;
mod exchange;
mod extraction;
mod fetch;
mod files;
mod guards;
mod imports;
mod indexes;
mod last_copies;
mod listings;
mod migrations;
mod misses;
mod names;
mod oci;
mod offer;
mod outage;
mod presence;
mod reconcile;
mod relay;
mod search;
mod served;
mod status;
mod storage;
mod stored_index;
mod table;
mod waiting;
mod withdrawn;

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use gossamer_egress::{Client, Contacts, Flights, Health};
use gossamer_sdk::{Context, Digest};
use tokio::sync::watch;
use url::Url;

use super::Shared;
use super::settings::Settings;
use super::store::{Repository, hashed};
use crate::{Error, Result, rules};

pub(super) use download::Arriving;
pub(super) use exchange::{NEEDS_MAX, several_in_relay, too_many_needs};
pub(super) use files::Found;
pub use imports::{FetchedImport, ImportState};
pub(super) use offer::{Offer, Supply};
pub(super) use relay::Relayed;

/// The part with the fetched files.
pub(super) const FETCHED: &str = "upstream";
/// Indexes, and files, that are being fetched or wait for that. cargo asks for hundreds at once.
const FLIGHTS_MAX: usize = 4096;
/// Of one repository, so that a hanging upstream delays no other.
const FETCHES_AT_ONCE: usize = 16;
/// The public Go proxy takes up to a minute for what it has not cached.
const SILENCE_MAX: Duration = Duration::from_secs(75);

type SharedFlights<V> = Arc<Flights<String, Result<V>>>;

/// The requests to the upstreams of all repositories.
pub(super) struct Proxy {
    client: Client,
    health: Health,
    contacts: Contacts,
    indexes: SharedFlights<Digest>,
    datings: SharedFlights<()>,
    /// With None, the file is stored.
    files: SharedFlights<Option<Arriving>>,
    /// By repository.
    links: Mutex<HashMap<String, Arc<Link>>>,
    /// Counts the values of [`Link::generation`].
    generations: AtomicU64,
}

/// A repository with its upstream, for as long as its settings and its login stay the same.
pub(super) struct Link {
    repository: Repository,
    settings: Arc<Settings>,
    url: Url,
    client: Client,
    /// Of the login and all else that the catalog has for the upstream.
    client_revision: Option<u64>,
    /// The URL by which files are stored, so that nothing of another upstream is found.
    cache_url: String,
    /// A hash of that, with which their names begin.
    prefix: String,
    state: watch::Sender<outage::State>,
    /// Each request that waits for the upstream holds a clone.
    pending: Arc<()>,
    /// The last thing that the upstream has served.
    last_served: Mutex<Option<Url>>,
    withdrawn: Mutex<withdrawn::Known>,
    /// Part of each flight's key. It changes when recent answers of the upstream no longer count.
    generation: AtomicU64,
}

/// A [`Link`] with the host. Cheap to clone.
#[derive(Clone)]
pub(super) struct Remote {
    host: Arc<Shared>,
    link: Arc<Link>,
    /// The groups with a minimum age through which the request has come.
    groups: Vec<Arc<Settings>>,
    /// Whether it has come through any group.
    is_member: bool,
    /// Whether that group has no other source for the name that is asked for.
    is_source: bool,
    /// Whether it asks a service that can fail while all else works, such as the search.
    is_aside: bool,
}

impl Proxy {
    pub(super) fn new(format: &str, client: Client, context: &Context) -> Self {
        Self {
            client: client
                .with_silence_max(SILENCE_MAX)
                .asking(context.registry.reader(), gossamer_sdk::records_epoch),
            health: Health::new(format.to_owned()),
            contacts: Contacts::default(),
            indexes: Arc::new(Flights::new(FLIGHTS_MAX)),
            datings: Arc::new(Flights::new(FLIGHTS_MAX)),
            files: Arc::new(Flights::new(FLIGHTS_MAX)),
            links: Mutex::default(),
            generations: AtomicU64::new(0),
        }
    }

    /// Forgets the failures and the recent answers of a repository's upstream.
    pub(super) fn forget(&self, repository: &str) {
        self.links().remove(repository);
        self.forget_failures(repository);
    }

    fn links(&self) -> MutexGuard<'_, HashMap<String, Arc<Link>>> {
        self.links.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn next_generation(&self) -> u64 {
        self.generations.fetch_add(1, Ordering::Relaxed)
    }
}

impl Shared {
    /// None if the repository has no upstream.
    pub(super) async fn remote(
        self: &Arc<Self>,
        repository: &Repository,
        settings: Arc<Settings>,
    ) -> Result<Option<Remote>> {
        let Some(upstream) = &settings.upstream else { return Ok(None) };
        let mut client = self.proxy.client.for_repository(repository.as_str());
        let client_revision = client.revision().await;
        let mut links = self.proxy.links();
        if let Some(link) = links.get(repository.as_str())
            && link.settings.revision == settings.revision
            && link.client_revision == client_revision
        {
            return Ok(Some(Remote::new(self, Arc::clone(link))));
        }
        let url = rules::upstream_url(upstream).map_err(Error::internal)?;
        if self.storage().is_none() {
            client = client.for_upstream(&url);
        }
        let client = client.for_links_of(&url);
        let cache_url = settings.cache_of.as_ref().unwrap_or(upstream).clone();
        let link = Arc::new(Link {
            repository: repository.clone(),
            settings,
            url,
            client,
            client_revision,
            prefix: format!("{:.16}/", hashed(&cache_url)),
            cache_url,
            state: watch::Sender::default(),
            pending: Arc::default(),
            last_served: Mutex::default(),
            withdrawn: Mutex::default(),
            generation: self.proxy.next_generation().into(),
        });
        links.insert(repository.to_string(), Arc::clone(&link));
        Ok(Some(Remote::new(self, link)))
    }
}

impl std::ops::Deref for Remote {
    type Target = Link;

    fn deref(&self) -> &Link {
        &self.link
    }
}

impl Remote {
    fn new(host: &Arc<Shared>, link: Arc<Link>) -> Self {
        Self {
            host: Arc::clone(host),
            link,
            groups: Vec::new(),
            is_member: false,
            is_source: false,
            is_aside: false,
        }
    }

    /// The key of something that is remembered of this upstream.
    fn key(&self, what: &str) -> String {
        format!("{} {} {what}", self.generation.load(Ordering::Relaxed), self.has_only_stored())
    }

    /// Whether what is not stored does not exist. A group would otherwise fail for all that its other members have.
    fn has_only_stored(&self) -> bool {
        self.settings.frozen || (self.settings.offline && self.is_member && !self.is_source)
    }

    /// The same upstream for a name that is its own. While it is offline, what is not stored then fails.
    pub(super) fn into_source(self) -> Self {
        Self { is_source: true, ..self }
    }

    /// Has the next requests ask the upstream, however recent its answers are.
    fn outdate_answers(&self) {
        self.generation.store(self.host.proxy.next_generation(), Ordering::Relaxed);
    }

    /// False after a change of the settings, a purge or a deletion, with which work in the background must end.
    fn is_in_use(&self) -> bool {
        self.host
            .proxy
            .links()
            .get(self.repository.as_str())
            .is_some_and(|link| Arc::ptr_eq(link, &self.link))
    }

    fn refresh(&self) -> Duration {
        Duration::from_secs(self.settings.refresh_seconds.into())
    }

    /// Waits until fewer than `at_once` do this in the repository.
    async fn permit(&self, what: &str, at_once: usize) -> impl Sized + Send + use<> {
        self.host.permits.acquire(format!("{} {what}", self.repository), at_once).await
    }
}

/// In place of a 404 for an index that is in use: a proxy whose own upstream is away may answer so to everything.
fn vanished() -> Error {
    Error::new(502, "the upstream no longer has it; if that is right, use `gossamer package purge`")
}
