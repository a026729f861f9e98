//! Packages of an upstream: fetched through the guard, verified, kept, and withheld by name and by age.

mod dates;
mod fetch;
mod files;
mod indexes;
mod listings;
mod names;
mod offer;
mod reconcile;
mod relay;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::future::BoxFuture;
use gossamer_egress::{Client, Contact, Contacts, Flight, Flights, Health, SendError};
use gossamer_sdk::{Delegation, Finding, TaskScope};
use time::OffsetDateTime;
use tracing::warn;
use url::Url;

use super::Shared;
use super::origin::{self, CallOrigin};
use super::settings::Settings;
use super::store::{Repository, hashed, part, query};
use crate::{Error, File, Kind, Result, rules};

pub(super) use offer::Offer;

/// The part with the fetched files.
pub(super) const FETCHED: &str = "upstream";
/// Indexes, and files, that are being fetched or wait for that. cargo asks for hundreds at once.
const FLIGHTS_MAX: usize = 4096;
/// Of one repository, so that a hanging upstream delays no other.
const FETCHES_AT_ONCE: usize = 16;
/// How long a client waits for the upstream if an older answer is stored.
const REVALIDATION_MAX: Duration = Duration::from_secs(3);
/// How long it waits for an index of which nothing is stored. The fetch goes on.
const INDEX_WAIT: Duration = Duration::from_secs(25);
/// How long it is remembered that the upstream lacks something, and that it has failed.
const MISSING_FOR: Duration = Duration::from_secs(30);
const FAILED_FOR: Duration = Duration::from_secs(5);

/// The requests to the upstreams of all repositories.
pub(super) struct Proxy {
    client: Client,
    health: Health,
    contacts: Contacts,
    indexes: Flights<String, Result<gossamer_sdk::Digest>>,
    files: Flights<String, Result<()>>,
    /// Part of each flight's key. It grows when what is remembered may no longer be stored.
    generation: AtomicU64,
}

/// A repository with its upstream.
struct Inner {
    host: Arc<Shared>,
    repository: Repository,
    settings: Settings,
    url: Url,
    client: Client,
    /// Of the login and all else that the catalog has for the upstream.
    client_revision: Option<u64>,
    /// Begins the names of what is kept, so that nothing of an earlier upstream is found.
    prefix: String,
}

/// A repository with its upstream. Cheap to clone.
#[derive(Clone)]
pub(super) struct Remote(Arc<Inner>);

impl Proxy {
    pub(super) fn new(format: &str, client: Client) -> Self {
        Self {
            client,
            health: Health::new(format.to_owned()),
            contacts: Contacts::default(),
            indexes: Flights::new(FLIGHTS_MAX),
            files: Flights::new(FLIGHTS_MAX),
            generation: AtomicU64::new(0),
        }
    }

    pub(super) fn findings(&self) -> Vec<Finding> {
        self.health.finding(Finding::new).into_iter().chain(self.client.findings(Finding::new)).collect()
    }

    fn revalidate(&self) {
        self.generation.fetch_add(1, Ordering::Relaxed);
    }

    /// Forgets the failures of a repository's upstream, and the recent answers of all.
    pub(super) fn forget(&self, repository: &Repository) {
        self.revalidate();
        for kind in ["indexes", "files", "storage", "relays", "changes"] {
            self.health.forget(&format!("{kind} of {repository}"));
        }
    }
}

impl Shared {
    /// None if the repository has no upstream.
    pub(super) async fn remote(
        self: &Arc<Self>,
        repository: &Repository,
        settings: Settings,
    ) -> Result<Option<Remote>> {
        let Some(url) = &settings.upstream else { return Ok(None) };
        let (prefix, url) =
            (format!("{:.16}/", hashed(url)), rules::upstream_url(url).map_err(Error::internal)?);
        let client = self.proxy.client.for_repository(repository.as_str()).for_upstream(&url);
        let client_revision = client.revision().await;
        Ok(Some(Remote(Arc::new(Inner {
            host: Arc::clone(self),
            repository: repository.clone(),
            settings,
            url,
            client,
            client_revision,
            prefix,
        }))))
    }

    /// Deletes what was fetched of a package, or if that is empty of all. Returns the number of files.
    pub(super) async fn purge(&self, repository: &Repository, package: &str) -> Result<usize> {
        // Indexes have the first sightings of their versions.
        let keeps_indexes = self.settings(repository).await?.minimum_age_seconds > 0;
        let is_index = |file: &File| file.name.split('/').nth(1) == Some("indexes");
        let mut count = 0;
        // The files last: a purge that fails in between leaves what clients need in an outage.
        for part in [repository.metadata().clone(), part(repository, FETCHED)?] {
            let mut rows = Vec::new();
            self.each_row(&part, query(package, "")?, &mut |row| rows.push(row)).await?;
            if part == *repository.metadata() {
                rows.retain(|row| !(dates::is_sighting(&row.file) || keeps_indexes && is_index(&row.file)));
            }
            let deleted = Self::delete_rows(&self.context.registry, &part, &rows).await;
            self.proxy.forget(repository);
            count = deleted.map(|()| rows.len())?;
        }
        Ok(count)
    }
}

impl Remote {
    /// Whether the address may be reached is checked again for each request.
    pub(super) async fn check_address(&self, allow: Option<&[String]>) -> Result<()> {
        let refusal = self.0.client.refusal_of(&self.0.url, allow).await.map_err(without_core)?;
        refusal.map_or(Ok(()), |reason| Err(Error::invalid(reason)))
    }

    /// Its URL, and what has failed.
    pub(super) async fn try_once(&self) -> Result<(&str, Option<String>)> {
        let Inner { client, url, .. } = &*self.0;
        Ok((url.as_str(), client.try_upstream(url).await.map_err(without_core)?))
    }

    fn flight_key(&self, what: &str) -> String {
        let Inner { host, repository, settings, client_revision, .. } = &*self.0;
        format!(
            "{repository} {:?} {client_revision:?} {} {what}",
            settings.revision,
            host.proxy.generation.load(Ordering::Relaxed)
        )
    }

    /// Does the work once for all who want it, with the plugin's rights. It goes on when they leave. It returns how long
    /// its success holds.
    fn join<V: Clone + Send + Sync + 'static>(
        &self,
        flights: &Flights<String, Result<V>>,
        what: &str,
        work: impl FnOnce(Self) -> BoxFuture<'static, Result<(V, Duration)>>,
    ) -> Result<Flight<Result<V>>> {
        let refresh = self.refresh();
        let flight = flights.join(self.flight_key(what), |reporter| {
            let work = TaskScope::current().run(Delegation::default().scope(work(self.clone())));
            let work = origin::scope(CallOrigin::current(), work);
            self.0.host.context.spawn(async move {
                let result = work.await;
                let validity = match &result {
                    Ok((_, validity)) => *validity,
                    Err(error) if error.status() == 404 => MISSING_FOR,
                    Err(_) => FAILED_FOR,
                };
                reporter.finish(result.map(|(value, _)| value), validity.min(refresh));
            });
        });
        flight.ok_or_else(|| Error::new(503, "too much is being fetched from upstreams; try again"))
    }

    fn refresh(&self) -> Duration {
        Duration::from_secs(self.0.settings.refresh_seconds.into())
    }

    /// Tells `doctor` and the console how a request for `what` has ended. A miss is no failure.
    fn record(&self, kind: &str, what: &str, error: Option<&Error>) {
        let Inner { host, repository, .. } = &*self.0;
        let failure = error.filter(|error| error.status() != 404);
        if let Some(error) = failure {
            warn!(%repository, what, %error, "Cannot get or keep something of an upstream");
        }
        let reason = failure.map(|error| format!("{what}: {error}"));
        // That something was stored is no answer of the upstream.
        if kind != "storage" {
            host.proxy.contacts.record(&self.contact_key(), reason.as_deref());
        } else if reason.is_some() {
            host.proxy.contacts.record(&self.contact_key(), Some(Contacts::NOT_STORED));
        }
        host.proxy.health.record(&format!("{kind} of {repository}"), reason);
    }

    pub(super) fn last_contact(&self) -> Contact {
        self.0.host.proxy.contacts.last(&self.contact_key())
    }

    fn contact_key(&self) -> String {
        format!("{} {}", self.0.repository, self.0.prefix)
    }

    fn has_minimum_age(&self, file: &File) -> bool {
        let Inner { host, settings, .. } = &*self.0;
        settings.minimum_age_seconds > 0
            && !file.version.is_empty()
            && file.kind != Kind::Pointer
            && !settings.age_exceptions.iter().any(|pattern| host.is_named(pattern, file))
    }

    /// The one place that withholds a version, from indexes and from downloads.
    fn require_age(&self, file: &File, now: OffsetDateTime) -> Result<()> {
        let until =
            rules::withheld_until(file.published.unwrap_or(now), self.0.settings.minimum_age_seconds, now);
        match until.filter(|_| self.has_minimum_age(file)) {
            Some(until) => Err(Error::new(403, rules::withholding(&file.package, &file.version, until))),
            None => Ok(()),
        }
    }
}

fn without_core(error: SendError) -> Error {
    Error::new(503, error.to_string())
}

fn slow() -> Error {
    Error::new(503, "the upstream is slow; try again")
}

/// In place of a 404 for an index that is in use: a proxy whose own upstream is away may answer so to everything.
fn vanished() -> Error {
    Error::new(502, "the upstream no longer has it; if that is right, use `gossamer package purge`")
}
