//! `/api/v1/events`: the event log of the repositories, and its delivery to subscribers.

mod attempts;
mod dead;
mod deliveries;
mod described;
mod lanes;
mod listing;
mod pages;
mod replay;
mod subscribers;
mod tail;
mod types;
mod verify;
pub(in crate::http) mod webhooks;

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use axum::Router;
use gossamer_events::{Head, SubscriberName};
use gossamer_node::Chain;
use gossamer_server_api::api::calls;
use gossamer_server_base::error;
use gossamer_server_delivery::fanout::{Destinations, Fanout};
use gossamer_server_delivery::sinks::Sinks;
use gossamer_server_routing::directory::Snapshot;
use http::StatusCode;
use tokio::sync::Semaphore;

use self::described::Described;
use super::Admin;
use crate::http::handler::Serve as _;
use crate::http::problem::Problem;

/// Event streams that may be open at once. Each reads the log separately.
const TAILS_MAX: usize = 64;

/// What this part of the admin API needs besides the registry and the directory.
#[derive(Clone)]
pub struct Events {
    fanout: Fanout,
    pub(in crate::http) sinks: Sinks,
    /// Set while the core is stopping, which ends the streams.
    leaving: Arc<AtomicBool>,
    tails: Arc<Semaphore>,
}

/// Which events are for which subscriber, at this moment.
struct Interests {
    snapshot: Arc<Snapshot>,
    sinks: Sinks,
}

pub(super) fn router(admin: &Arc<Admin>) -> Router {
    Router::new()
        .serve(calls::EVENTS, admin, listing::list)
        .serve(calls::EVENT, admin, listing::show)
        .serve(calls::TAIL_EVENTS, admin, tail::tail)
        .serve(calls::LANES, admin, lanes::list)
        .serve(calls::GIVE_UP, admin, lanes::give_up)
        .serve(calls::FORGET_SUBSCRIBER, admin, subscribers::forget)
        .serve(calls::REMOVE_PLUGIN, admin, subscribers::remove)
        .serve(calls::REPLAY_EVENTS, admin, replay::replay)
        .serve(calls::VERIFY_EVENTS, admin, verify::verify)
        .serve(calls::DEAD_LETTERS, admin, dead::list)
        .serve(calls::REDRIVE_LETTERS, admin, dead::redrive)
        .serve(calls::DROP_LETTERS, admin, dead::drop)
}

// === impl Events ===

impl Events {
    pub fn new(fanout: Fanout, sinks: Sinks, leaving: Arc<AtomicBool>) -> Self {
        Self { fanout, sinks, leaving, tails: Arc::new(Semaphore::new(TAILS_MAX)) }
    }
}

/// Refuses unknown subscribers. Otherwise a mistyped name would look like a subscriber that has received everything.
async fn somebody(admin: &Admin, name: Option<&SubscriberName>) -> Result<(), Problem> {
    let Some(name) = name.filter(|name| !Interests::now(admin).names().contains(name)) else { return Ok(()) };
    let marks = admin.gateway.registry.low_water_marks().await.map_err(|error| failed(&error))?;
    if marks.iter().any(|(known, _)| known == name) {
        return Ok(()); // not running, but known to the log
    }
    Err(Problem::new(StatusCode::NOT_FOUND, format!("no plugin or sink is named {name}")))
}

// === impl Interests ===

impl Interests {
    fn now(admin: &Admin) -> Self {
        let snapshot = admin.gateway.directory.snapshot();
        Self { snapshot, sinks: admin.events.sinks.clone() }
    }

    /// Whether the event is for the subscriber, as far as its head tells.
    fn is_for(&self, subscriber: &SubscriberName, head: &Head) -> bool {
        match subscriber.plugin() {
            Some(plugin) => self.snapshot.is_for(&plugin, head),
            None => self.sinks.wants(subscriber, head),
        }
    }

    /// Whether an event that [is for](Self::is_for) the subscriber is sent to it. That cannot be ruled out for an event
    /// whose manifest cannot be read.
    fn takes(&self, subscriber: &SubscriberName, described: &Described) -> bool {
        let Some((event, summary)) = described.whole() else { return true };
        match subscriber.plugin() {
            Some(plugin) => self.snapshot.takes(&plugin, event, summary),
            None => self.sinks.takes(subscriber, summary),
        }
    }

    /// All subscribers that events can be for.
    fn names(&self) -> Vec<SubscriberName> {
        let plugins = Destinations::plugins(&*self.snapshot).into_iter().map(SubscriberName::from);
        plugins.chain(self.sinks.names()).collect()
    }
}

/// The registry failed. The reason is logged here.
fn failed(error: &gossamer_registry::Error) -> Problem {
    error!(error = %Chain(error), "Cannot read or change the event log");
    Problem::of_registry(error, "the event log is unavailable at the moment")
}
