//! The trait that a plugin's author implements.

use std::fmt;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use futures::future::BoxFuture;
use gossamer_events::delivery::FailurePolicy;
use gossamer_events::{Event, LogId};
use gossamer_wire::{Finding, Policy};
use rusqlite::Connection;

use crate::{Context, Subscribe, routing};

/// Any error of the plugin's own; it is logged with its whole chain.
pub type PluginError = Box<dyn std::error::Error + Send + Sync>;

/// The most events that one instance handles at once. Each has a manifest of at most 4 MiB, or is one of a few small ones.
pub const EVENTS_CONCURRENCY_MAX: usize = 64;

/// A plugin: what it declares, what it serves and how it handles events.
///
/// Pass the type to [`main`](crate::main()), and the process joins the mesh, serves, renews its certificate and drains
/// by itself.
pub trait Plugin: Send + Sync + Sized + 'static {
    /// The name, as in `/artifacts/{NAME}/…` and in the certificate.
    const NAME: &'static str;
    /// The version of the plugin, in semantic versioning.
    const VERSION: &'static str;
    /// The media types (config or artifactType) that the plugin claims: it gets their requests and events, and no other
    /// plugin may claim them. None by default.
    const MEDIA_TYPES: &'static [&'static str] = &[];

    /// Restricts the events of [`MEDIA_TYPES`](Self::MEDIA_TYPES) to repositories that match one of these patterns, such
    /// as `artifacts/*/docs` or `teams/**`. By default there is no restriction.
    const REPOSITORIES: &'static [&'static str] = &[];
    /// Further events that the plugin gets, whichever plugin claims them. Any number of plugins may subscribe to an
    /// event. A subscriber gets no events of its own changes, and does not become the owner of a repository.
    const SUBSCRIBE: Option<Subscribe> = None;
    /// Whether a new plugin receives existing content as events of [`Occasion::Backfill`]. Otherwise
    /// [`EVENTS_FROM_NOW`](Self::EVENTS_FROM_NOW) says where it begins.
    ///
    /// [`Occasion::Backfill`]: crate::Occasion::Backfill
    const BACKFILL: bool = false;
    /// Whether a new plugin begins with the events after it has joined. Otherwise it receives the log from its beginning.
    const EVENTS_FROM_NOW: bool = false;
    /// How many calls of [`on_event`](Self::on_event) run at once in one instance, each for another repository: from 1
    /// to 64, which is the default. The effect of a subscribed event may still be uncommitted when the handler of another
    /// repository begins.
    const EVENTS_CONCURRENCY: usize = EVENTS_CONCURRENCY_MAX;
    /// Whether the effects of successive events of a repository may share one commit, which makes a busy repository
    /// several times as fast. They keep their order, but [`on_event`](Self::on_event) is then called before the effects
    /// of earlier events are in the tables: only the effects themselves may read those.
    const GROUP_COMMIT: bool = false;

    /// What happens to events that the plugin does not accept or that its handler fails on: how long to wait, how often
    /// to try, and whether to park them as dead letters after that or to hold. By default they are retried forever; an
    /// event that the handler refuses ([`Retry::never`]) is parked.
    fn failures() -> FailurePolicy {
        FailurePolicy::default()
    }

    /// How cores route requests under `/artifacts/{NAME}/`. By default all of them go to the plugin, those under
    /// `/artifacts/{NAME}/{repository}` to the instance that owns the repository and receives its events.
    ///
    /// With a policy of your own, cores can answer reads from the registry, so that they work even while the plugin is
    /// down: see `policies/static.rego` in Gossamer's repository.
    fn policy() -> Policy {
        routing::by_repository(Self::NAME)
    }

    /// Creates the plugin, after the process has joined the mesh and before it takes requests or events.
    fn start(context: Context) -> impl Future<Output = Result<Self, PluginError>> + Send;

    /// Serves the requests that the policy forwards, with the path that the client sent.
    fn router(self: Arc<Self>) -> Router;

    /// From now on this instance owns the repositories of this key and receives their events. The key is the name of
    /// the repository without its last component below `artifacts/{NAME}/`. Called before the first event. Writes to
    /// the registry in here and in `on_stop` are made as the owner. A plugin that only subscribes is not called; one
    /// that also claims is called for the images that it subscribes to, too.
    ///
    /// Called again, without `on_stop`, when the registry or this instance went back in time: what the plugin knows
    /// about the key may then differ from the registry.
    fn on_start(&self, key: &str) -> impl Future<Output = ()> + Send {
        let _ = key;
        async {}
    }

    /// This instance no longer owns the key. Every event that it received has been handled or goes to the next owner.
    fn on_stop(&self, key: &str) -> impl Future<Output = ()> + Send {
        let _ = key;
        async {}
    }

    /// Called for each event, in commit order per repository, until it returns an effect.
    ///
    /// What this method does may happen again after a crash. What the returned [`Effect`] writes happens exactly once.
    fn on_event(&self, event: &Event) -> impl Future<Output = Result<Effect, Retry>> + Send {
        let _ = event;
        async { Ok(Effect::none()) }
    }

    /// What the operator should know about this instance, such as a setting that is unsafe. `gossamer doctor` shows
    /// these as warnings. Called on a thread that may block, for example to read a file; cores wait three seconds.
    fn findings(&self) -> Vec<Finding> {
        Vec::new()
    }
}

/// Answers a plugin's requests and handles its events. Every [`Plugin`] implements this; other types are passed to
/// [`run_declared`](crate::run_declared) with a [`Declaration`](crate::Declaration).
pub trait Handlers: Send + Sync + Sized + 'static {
    /// See [`Plugin::GROUP_COMMIT`].
    const GROUP_COMMIT: bool = false;

    /// See [`Plugin::router`].
    fn router(self: Arc<Self>) -> Router;

    /// See [`Plugin::on_event`]. `log` is the log to which the event's sequence belongs.
    fn on_event(&self, log: LogId, event: &Event) -> impl Future<Output = Result<Effect, Retry>> + Send;

    /// See [`Plugin::EVENTS_CONCURRENCY`].
    #[doc(hidden)]
    fn events_concurrency(&self) -> usize {
        EVENTS_CONCURRENCY_MAX
    }

    /// See [`Plugin::on_start`].
    fn on_start(&self, key: &str) -> impl Future<Output = ()> + Send {
        let _ = key;
        async {}
    }

    /// See [`Plugin::on_stop`].
    fn on_stop(&self, key: &str) -> impl Future<Output = ()> + Send {
        let _ = key;
        async {}
    }

    /// See [`Plugin::findings`].
    fn findings(&self) -> Vec<Finding> {
        Vec::new()
    }

    /// Whether what answers the requests does not at present. Cores then prefer other instances.
    #[doc(hidden)]
    fn is_program_silent(&self) -> bool {
        false
    }
}

/// [`Handlers`] of any type. The runtime knows a plugin only as this, so that it is compiled once for all plugins.
pub(crate) trait AnyHandlers: Send + Sync {
    fn allows_group_commit(&self) -> bool;
    fn events_concurrency(&self) -> usize;
    fn router(self: Arc<Self>) -> Router;
    fn on_event<'a>(&'a self, log: LogId, event: &'a Event) -> BoxFuture<'a, Result<Effect, Retry>>;
    fn on_start<'a>(&'a self, key: &'a str) -> BoxFuture<'a, ()>;
    fn on_stop<'a>(&'a self, key: &'a str) -> BoxFuture<'a, ()>;
    fn findings(&self) -> Vec<Finding>;
    fn is_program_silent(&self) -> bool;
}

/// Creates a plugin of any type.
pub(crate) type Make<'a> =
    Box<dyn FnOnce(Context) -> BoxFuture<'a, Result<Arc<dyn AnyHandlers>, PluginError>> + Send + 'a>;

/// What an event changes in the plugin's own tables, committed together with the mark that it was handled.
pub struct Effect {
    change: Option<Change>,
    committed: Option<Committed>,
}

type Change = Box<dyn FnOnce(&Connection) -> rusqlite::Result<()> + Send>;
pub(crate) type Committed = Box<dyn FnOnce() + Send>;

/// Why an event was not handled, and whether to retry. While an event is retried, later events of the same repository
/// wait behind it.
#[derive(Debug, thiserror::Error)]
#[error("{reason}")]
pub struct Retry {
    pub reason: String,
    /// When to try again. If unset, the pause grows with every attempt.
    pub after: Option<Duration>,
    /// Retrying is useless.
    pub never: bool,
}

// === impl Handlers ===

impl<P: Plugin> Handlers for P {
    const GROUP_COMMIT: bool = <P as Plugin>::GROUP_COMMIT;

    fn events_concurrency(&self) -> usize {
        const {
            let is_valid = matches!(P::EVENTS_CONCURRENCY, 1..=EVENTS_CONCURRENCY_MAX);
            assert!(is_valid, "EVENTS_CONCURRENCY must be from 1 to 64");
            P::EVENTS_CONCURRENCY
        }
    }

    fn router(self: Arc<Self>) -> Router {
        Plugin::router(self)
    }

    fn on_event(&self, _log: LogId, event: &Event) -> impl Future<Output = Result<Effect, Retry>> + Send {
        Plugin::on_event(self, event)
    }

    fn on_start(&self, key: &str) -> impl Future<Output = ()> + Send {
        Plugin::on_start(self, key)
    }

    fn on_stop(&self, key: &str) -> impl Future<Output = ()> + Send {
        Plugin::on_stop(self, key)
    }

    fn findings(&self) -> Vec<Finding> {
        Plugin::findings(self)
    }
}

// === impl AnyHandlers ===

impl<H: Handlers> AnyHandlers for H {
    fn allows_group_commit(&self) -> bool {
        H::GROUP_COMMIT
    }

    fn events_concurrency(&self) -> usize {
        Handlers::events_concurrency(self)
    }

    fn router(self: Arc<Self>) -> Router {
        Handlers::router(self)
    }

    fn on_event<'a>(&'a self, log: LogId, event: &'a Event) -> BoxFuture<'a, Result<Effect, Retry>> {
        Box::pin(Handlers::on_event(self, log, event))
    }

    fn on_start<'a>(&'a self, key: &'a str) -> BoxFuture<'a, ()> {
        Box::pin(Handlers::on_start(self, key))
    }

    fn on_stop<'a>(&'a self, key: &'a str) -> BoxFuture<'a, ()> {
        Box::pin(Handlers::on_stop(self, key))
    }

    fn findings(&self) -> Vec<Finding> {
        Handlers::findings(self)
    }

    fn is_program_silent(&self) -> bool {
        Handlers::is_program_silent(self)
    }
}

/// Hides the type of the plugin that `make` creates.
pub(crate) fn erase<'a, H, F>(make: impl FnOnce(Context) -> F + Send + 'a) -> Make<'a>
where
    H: Handlers,
    F: Future<Output = Result<H, PluginError>> + Send + 'a,
{
    Box::new(move |context| {
        let making = make(context);
        Box::pin(async move { Ok(Arc::new(making.await?) as Arc<dyn AnyHandlers>) })
    })
}

// === impl Effect ===

impl Effect {
    /// The event is handled and changes no tables.
    pub fn none() -> Self {
        Self { change: None, committed: None }
    }

    /// Runs `change` inside the transaction that marks the event as handled. It must not end that transaction.
    ///
    /// An error rolls back the whole transaction, and the event is tried again.
    pub fn new(change: impl FnOnce(&Connection) -> rusqlite::Result<()> + Send + 'static) -> Self {
        Self { change: Some(Box::new(change)), committed: None }
    }

    /// Calls `committed` once the effect is on disk, to wake up the task that continues the work.
    ///
    /// It is not called if the process ends in between, so the work to do must be recorded in the tables, too.
    pub fn then(self, committed: impl FnOnce() + Send + 'static) -> Self {
        Self { committed: Some(Box::new(committed)), ..self }
    }

    /// Takes the callback out.
    pub(crate) fn take_committed(&mut self) -> Option<Committed> {
        self.committed.take()
    }

    pub(crate) fn apply(self, connection: &Connection) -> rusqlite::Result<()> {
        match self.change {
            Some(change) => change(connection),
            None => Ok(()),
        }
    }
}

impl fmt::Debug for Effect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Effect").field("change", &self.change.is_some()).finish_non_exhaustive()
    }
}

// === impl Retry ===

impl Retry {
    /// Try again later, with growing pauses.
    pub fn later(reason: impl fmt::Display) -> Self {
        Self { reason: reason.to_string(), after: None, never: false }
    }

    /// Try again after `wait`.
    pub fn after(wait: Duration, reason: impl fmt::Display) -> Self {
        Self { reason: reason.to_string(), after: Some(wait), never: false }
    }

    /// The event can never be handled. It becomes a dead letter on the core, for an operator to inspect, and the
    /// repository's next event is handled; if the plugin's policy is to hold, the repository waits instead and reports
    /// it.
    pub fn never(reason: impl fmt::Display) -> Self {
        Self { reason: reason.to_string(), after: None, never: true }
    }
}
