//! Finds the primary among the configured servers. A standby is never used, not even to read: it may lack what was
//! acknowledged, and collection would take that for garbage.

use std::error::Error as _;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use tokio::net::lookup_host;
use tokio::time::{Instant, timeout};
use tracing::info;

use super::session::{OnNotification, Session, timed_out};
use super::settings::{Server, Settings};
use crate::outage::{Outage, Reason};

/// What all connections of a core know about the servers.
pub(super) struct Servers {
    pub(super) settings: Settings,
    /// Sessions of an earlier generation are replaced before their next transaction.
    generation: AtomicU64,
    has_writer_failed: AtomicBool,
    last: Mutex<LastSearch>,
    searching: tokio::sync::Mutex<()>,
}

#[derive(Default)]
struct LastSearch {
    primary: Option<Server>,
    /// Set if the search failed after a timeout.
    slow_outage: Option<Outage>,
}

impl Servers {
    pub(super) fn new(settings: Settings) -> Self {
        Self {
            settings,
            generation: AtomicU64::new(0),
            has_writer_failed: AtomicBool::new(false),
            last: Mutex::default(),
            searching: tokio::sync::Mutex::new(()),
        }
    }

    pub(super) fn generation(&self) -> u64 {
        self.generation.load(Ordering::Relaxed)
    }

    /// Spares the other sessions from finding out one by one what one of them has found.
    pub(super) fn replace_sessions(&self) {
        self.generation.fetch_add(1, Ordering::Relaxed);
    }

    pub(super) async fn connect_writer(&self) -> Result<Session, Outage> {
        let found = self.connect(None).await;
        self.has_writer_failed.store(found.is_err(), Ordering::Relaxed);
        found
    }

    /// Fails while the writer cannot log in, which a reader that is still connected would not notice.
    pub(super) async fn check_writer(&self) -> Result<(), Outage> {
        if self.has_writer_failed.load(Ordering::Relaxed) {
            self.connect_writer().await.map_err(Outage::only_for_writes)?;
        }
        Ok(())
    }

    pub(super) async fn connect(&self, notify: Option<OnNotification>) -> Result<Session, Outage> {
        // While searches time out, one runs and other callers fail at once; otherwise requests would queue up.
        let searching = self.searching.try_lock();
        if let Some(outage) = self.last().slow_outage.clone().filter(|_| searching.is_err()) {
            return Err(outage);
        }
        let began = Instant::now();
        let found = self.search(notify).await;
        let mut last = self.last();
        last.slow_outage =
            found.as_ref().err().filter(|_| began.elapsed() >= self.settings.connect_max).cloned();
        if let Ok(Session { server, backend, .. }) = &found
            && last.primary.as_ref() != Some(server)
        {
            info!(%server, through_pooler = backend.is_none(), "Connected to PostgreSQL");
            last.primary = Some(server.clone());
            self.replace_sessions();
        }
        found
    }

    /// Tries the last primary first. One that is set to read-only still serves pulls if there is no other.
    async fn search(&self, notify: Option<OnNotification>) -> Result<Session, Outage> {
        let primary = self.last().primary.clone();
        let mut servers: Vec<_> = self.settings.servers.iter().collect();
        servers.sort_by_key(|server| {
            primary.as_ref().is_none_or(|last| (&last.host, last.port) != (&server.host, server.port))
        });
        let (mut read_only, mut failures) = (None, Vec::new());
        for server in servers {
            let mut addresses = self.resolve(server).await.unwrap_or_else(|outage| {
                failures.push((server, outage));
                Vec::new()
            });
            addresses.sort_by_key(|address| Some(address) != primary.as_ref());
            for address in addresses {
                match Session::open(&self.settings, &address, notify.clone()).await {
                    Ok(session) if session.is_standby => {
                        failures.push((server, Outage::database(Reason::NoPrimary, "it is a standby")));
                    }
                    Ok(session) if session.is_read_only => read_only = read_only.or(Some(session)),
                    Ok(session) => return Ok(session),
                    Err(outage) => failures.push((server, outage)),
                }
            }
        }
        read_only.ok_or_else(|| summary(&failures))
    }

    /// One name may stand for the primary and its standbys.
    async fn resolve(&self, server: &Server) -> Result<Vec<Server>, Outage> {
        if server.is_socket() || server.address.is_some() {
            return Ok(vec![server.clone()]);
        }
        let limit = self.settings.connect_max;
        let found = timeout(limit, lookup_host((server.host.clone(), server.port)))
            .await
            .map_err(|_| timed_out(limit))?;
        let found = found.map_err(|error| Outage::database(Reason::Unreachable, error))?;
        Ok(found.map(|address| Server { address: Some(address.ip()), ..server.clone() }).collect())
    }

    fn last(&self) -> MutexGuard<'_, LastSearch> {
        self.last.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Lists what happened at each server, under the most specific reason.
fn summary(failures: &[(&Server, Outage)]) -> Outage {
    let reasons = failures.iter().map(|(_, outage)| outage.reason());
    let reason = reasons.min_by_key(|reason| (*reason == Reason::Unreachable, *reason == Reason::NoPrimary));
    let lines =
        failures.iter().filter_map(|(server, outage)| Some(format!("{server}: {}", outage.source()?)));
    Outage::database(reason.unwrap_or(Reason::Unreachable), lines.collect::<Vec<_>>().join("; "))
}
