//! The life cycle of a plugin process, as two numbered lists: how it starts and how it stops.

use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use axum::http::Uri;
use axum::routing::get;
use futures::FutureExt as _;
use gossamer_cluster::{Cluster, Examiner};
use gossamer_events::delivery::FailurePolicy;
use gossamer_identity::Identity;
use gossamer_wire::{Announcement, Role};
use serde_json::json;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{Instant, timeout, timeout_at};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::{info, warn};

use crate::announcing::{self, Pulls};
use crate::context::Background;
use crate::declaration::{Declaration, InvalidDeclaration};
use crate::following::follow_parent;
use crate::health::Health;
use crate::home::{Addresses, Home, HomeError};
use crate::inbox::{Failures, Handler, Lanes, Report};
use crate::joining::{self, notes::Notes};
use crate::listener::Listener;
use crate::log::{Chain, start_logging};
use crate::memory::return_freed_memory;
use crate::notify::Notifier;
use crate::plugin::{Handlers, PluginError};
use crate::request_counter::RequestCounter;
use crate::service::OnChange;
use crate::standing::notify_when_routed;
use crate::trusting::Trusting;
use crate::{
    Context, Database, DatabaseError, Inbox, Instances, Options, Plugin, RegistryClient, renewing, service,
};

/// How long the plugin may take to hand over what it owns and to finish requests and handlers, once told to stop.
/// Together with `BACKGROUND_MAX` this is the agent's default for `stop_seconds`.
const DRAIN_MAX: Duration = Duration::from_secs(25);

/// How long the plugin's background tasks may take to be dropped; only those that block a thread need any time.
const BACKGROUND_MAX: Duration = Duration::from_secs(5);

/// The argument with which a plugin's program prints its description.
const DESCRIBE: &str = "--describe";

/// Why a plugin did not start.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    #[error("cannot start the runtime")]
    Runtime(#[source] io::Error),
    #[error(transparent)]
    Declaration(#[from] InvalidDeclaration),
    #[error(transparent)]
    Home(#[from] HomeError),
    #[error("the plugin has no identity")]
    Identity(#[from] joining::JoinError),
    #[error("cannot listen on {0}")]
    Listen(SocketAddr, #[source] io::Error),
    #[error("cannot join the cluster")]
    Cluster(#[from] gossamer_cluster::StartError),
    #[error("cannot announce the plugin")]
    Announce(#[from] gossamer_cluster::PublishError),
    #[error("cannot use the plugin's database")]
    Database(#[from] DatabaseError),
    #[error("the plugin failed to start")]
    Plugin(#[source] PluginError),
}

/// How a plugin stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    /// Other instances take over, requests and events in progress are finished, then the plugin leaves.
    Drained,
    /// The plugin leaves at once, so that no more requests arrive: whatever would answer them is gone.
    AtOnce,
}

/// A node that has joined the cluster but does not serve yet.
struct JoinedNode {
    /// The health endpoint for supervisors, if enabled.
    health: Option<Health>,
    home: Home,
    identity: Identity,
    listener: Listener,
    cluster: Cluster,
    announcement: Arc<Announcement>,
}

/// A plugin that is a member, serves and handles events.
struct Running {
    health: Option<Health>,
    home: Home,
    announcement: Arc<Announcement>,
    role: Role,
    cluster: Cluster,
    database: Database,
    inbox: Inbox,
    request_counter: RequestCounter,
    accepting: CancellationToken,
    handling: CancellationToken,
    requests: TaskTracker,
    background: TaskTracker,
    notifier: Notifier,
    /// The plugin's background tasks.
    own: Background,
}

/// Runs `P` as this process, configured by its environment: the whole `main` of a plugin's binary.
///
/// With the single argument `--describe`, the program prints its name, version and media types as JSON instead.
/// `gossamer dev` and `gossamer plugin test` use this to identify the plugin.
pub fn main<P: Plugin>() -> ExitCode {
    if std::env::args_os().nth(1).is_some_and(|argument| argument == DESCRIBE) {
        println!("{}", json!({ "name": P::NAME, "version": P::VERSION, "media_types": P::MEDIA_TYPES }));
        return ExitCode::SUCCESS;
    }
    match Options::from_environment() {
        Ok(options) => main_with::<P>(options),
        Err(error) => {
            eprintln!("{}: {error}", P::NAME);
            ExitCode::from(2)
        }
    }
}

/// Runs `P` as this process, configured by `options`.
pub fn main_with<P: Plugin>(options: Options) -> ExitCode {
    return_freed_memory();
    start_logging(options.log.as_deref(), "info");
    if let Err(error) = follow_parent() {
        eprintln!("{}: {error}", P::NAME);
        return ExitCode::FAILURE;
    }
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    let ended = runtime.map_err(RunError::Runtime).and_then(|runtime| runtime.block_on(run::<P>(options)));
    match ended {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{}: {}", P::NAME, Chain(&error));
            ExitCode::FAILURE
        }
    }
}

/// Runs `P` until the process is told to stop, by SIGTERM or SIGINT.
pub async fn run<P: Plugin>(options: Options) -> Result<(), RunError> {
    run_until::<P>(options, stop_signal()).await
}

/// Runs `P` until `stop` completes.
pub async fn run_until<P: Plugin>(
    options: Options,
    stop: impl Future<Output = ()> + Send,
) -> Result<(), RunError> {
    let declaration = Declaration::of::<P>()?;
    run_declared(declaration, options, P::start, stop.map(|()| Ending::Drained)).await
}

/// Runs the plugin that `declaration` describes until `stop` returns how it is to end. `make` is called after the
/// process has joined the mesh and before it takes requests or events.
pub async fn run_declared<H, F>(
    declaration: Declaration,
    options: Options,
    make: impl FnOnce(Context) -> F + Send,
    stop: impl Future<Output = Ending> + Send,
) -> Result<(), RunError>
where
    H: Handlers,
    F: Future<Output = Result<H, PluginError>> + Send,
{
    let mut stop = std::pin::pin!(stop);
    let running = tokio::select! {
        started = start(&declaration, &options, make) => started?,
        _ = stop.as_mut() => return Ok(()),
    };
    let ending = stop.await;
    running.stop(ending).await;
    Ok(())
}

/// The only order in which a plugin starts.
async fn start<H, F>(
    declaration: &Declaration,
    options: &Options,
    make: impl FnOnce(Context) -> F + Send,
) -> Result<Running, RunError>
where
    H: Handlers,
    F: Future<Output = Result<H, PluginError>> + Send,
{
    let joined = join_cluster(declaration, options).await?;
    // From here on, the node leaves the cluster before a failure is reported.
    let cluster = joined.cluster.clone();
    match joined.serve(declaration.failures, make).await {
        Ok(running) => Ok(running),
        Err(error) => {
            cluster.leave().await;
            Err(error)
        }
    }
}

async fn join_cluster(declaration: &Declaration, options: &Options) -> Result<JoinedNode, RunError> {
    // 1. A directory of its own, with the number of this generation.
    let home = Home::open(&declaration.name, options)?;
    // 2. The identity: a certificate from the last run, or a token.
    let token = home.token(options)?;
    let identity = joining::join(&home.identity(), token.as_ref()).await?;
    // 3. A port, before it is announced.
    let cores = Notes::new(&home.identity()).issuers()?;
    let addresses = Addresses::new(options, &cores);
    let listener = Listener::bind(addresses.listen).await;
    let listener = listener.map_err(|error| RunError::Listen(addresses.listen, error))?;
    let health = match options.health {
        Some(address) => {
            let health = Health::start(address, identity.clone()).await;
            Some(health.map_err(|error| RunError::Listen(address, error))?)
        }
        None => None,
    };
    let node = identity.id().node;
    let announcement = announcing::announcement(declaration, node, home.generation(), listener.address());
    let announcement = Arc::new(announcement);
    // 4. A place in the cluster, as a member that does not serve yet.
    let config = gossamer_cluster::Config {
        bind: addresses.bind,
        advertise: None,
        seeds: cores.clone(),
        directory: home.cluster(),
        tuning: gossamer_cluster::Tuning::default(),
    };
    let role = identity.id().role;
    if role.plugin() != Some(&announcement.plugin) {
        warn!(
            certified = %role, announced = %announcement.plugin,
            "Cores will reject this plugin: its certificate does not cover what it announces"
        );
    }
    let record = announcing::silent_record(&announcement, role);
    let pulls = Pulls::new(Arc::clone(&announcement), Trusting::new(identity.clone()));
    let cluster = config.join(identity.clone(), record, pulls.clone()).await?;
    let examiner = Examiner::new(identity.clone(), cluster.watch(), cores);
    TaskTracker::new().spawn(pulls.examiner_slot().begin(examiner)); // ends with the cluster
    Ok(JoinedNode { health, home, identity, listener, cluster, announcement })
}

// === impl JoinedNode ===

impl JoinedNode {
    async fn serve<H, F>(
        self,
        policy: FailurePolicy,
        make: impl FnOnce(Context) -> F + Send,
    ) -> Result<Running, RunError>
    where
        H: Handlers,
        F: Future<Output = Result<H, PluginError>> + Send,
    {
        let Self { health, home, identity, listener, cluster, announcement } = self;
        let id = identity.id();
        let (requests, background) = (TaskTracker::new(), TaskTracker::new());
        let (accepting, handling) = (CancellationToken::new(), CancellationToken::new());
        // 5. A certificate that peers accept, which the plugin may need to start; and the events that were acknowledged
        //    but not handled yet.
        let (renewed, at, stop) = (identity.clone(), home.identity(), handling.clone());
        let mesh = cluster.clone();
        background.spawn(async move { renewing::keep(&at, renewed, mesh, stop).await });
        let database = Database::open(&home.database())?;
        let (inbox, arrivals) = Inbox::open(database.clone()).await?;
        // 6. The plugin itself.
        let registry = RegistryClient::of_mesh(cluster.clone(), &identity, background.clone())
            .recording(database.seen());
        let context = Context {
            node: announcement.node,
            mesh: id.mesh,
            registry: registry.clone(),
            inbox: inbox.clone(),
            database: database.clone(),
            instances: Instances::of(cluster.clone(), id.role.clone(), inbox.clone()),
            directory: home.plugin()?,
            background: Background::default(),
        };
        let own = context.background.clone();
        let plugin = Arc::new(make(context).await.map_err(RunError::Plugin)?);
        // 7. Work: events, old and new, and requests.
        let lanes =
            Lanes::new(inbox.clone(), arrivals, handler(Arc::clone(&plugin)), failures(policy, &registry));
        requests.spawn(lanes.run(handling.clone()));
        let request_counter = RequestCounter::default();
        let readiness = identity.clone();
        let ready = get(async move |uri: Uri| renewing::readiness::answer(&readiness, true, &uri));
        let router = request_counter.counting(
            service::router(inbox.clone(), on_change(Arc::clone(&plugin)), plugin.router())
                .route("/readyz", ready),
        );
        requests.spawn(listener.serve(identity, router, requests.clone(), accepting.clone()));
        // 8. Only now is the plugin announced.
        let role = id.role;
        cluster.publish(announcing::record(&announcement, role.clone()))?;
        health.iter().for_each(|health| health.serving(true));
        info!(plugin = %announcement.plugin, node = %announcement.node, generation = %announcement.generation,
            service = %announcement.service, "Serving");
        // 9. The supervisor learns when requests arrive here, and that the process is well.
        let (notifier, stop) = (Notifier::from_environment(), handling.clone());
        let ready = notify_when_routed(cluster.clone(), announcement.digest(), notifier.clone());
        let telling = notifier.clone();
        background.spawn(
            stop.run_until_cancelled_owned(async move { tokio::join!(ready, telling.feed_watchdog()) }),
        );
        Ok(Running {
            health,
            home,
            announcement,
            role,
            cluster,
            database,
            inbox,
            request_counter,
            accepting,
            handling,
            requests,
            background,
            notifier,
            own,
        })
    }
}

/// The plugin's handler, in the form that the inbox calls.
pub(crate) fn handler<H: Handlers>(plugin: Arc<H>) -> Handler {
    Arc::new(move |log, event| {
        let plugin = Arc::clone(&plugin);
        async move { plugin.on_event(log, &event).await }.boxed()
    })
}

/// Calls the plugin when it becomes the owner of a key, and when it ceases to be.
pub(crate) fn on_change<H: Handlers>(plugin: Arc<H>) -> OnChange {
    Arc::new(move |key, starts| {
        let plugin = Arc::clone(&plugin);
        async move { if starts { plugin.on_start(&key).await } else { plugin.on_stop(&key).await } }.boxed()
    })
}

/// What happens to events that the plugin's handler fails on.
pub(crate) fn failures(policy: FailurePolicy, registry: &RegistryClient) -> Failures {
    let registry = registry.clone();
    let report: Report = Arc::new(move |event| {
        let registry = registry.clone();
        async move { registry.give_up(&event).await }.boxed()
    });
    Failures { policy, report }
}

// === impl Running ===

impl Running {
    /// The only order in which a plugin stops.
    async fn stop(self, ending: Ending) {
        info!(?ending, "Stopping");
        self.notifier.try_notify("STOPPING=1");
        self.health.iter().for_each(|health| health.serving(false));
        let deadline = Instant::now() + DRAIN_MAX;
        match ending {
            Ending::Drained => self.drain().await,
            Ending::AtOnce => self.cluster.leave().await, // step 5 comes first, because there is nothing to drain
        }
        // 2. No new connections. Existing ones close, with GOAWAY, after the requests that they have begun.
        self.accepting.cancel();
        // 3. No further events; those in progress are finished.
        self.handling.cancel();
        self.requests.close();
        if timeout_at(deadline, self.requests.wait()).await.is_err() {
            warn!(unfinished = self.requests.len(), "Draining took too long, dropping what is left");
        }
        // 4. The plugin's background tasks.
        if timeout(BACKGROUND_MAX, self.own.end()).await.is_err() {
            warn!("Background tasks did not stop in time");
        }
        // 5. Leaving the cluster.
        self.cluster.leave().await;
        self.background.close();
        // 6. Last of all, the database: what we acknowledged is on disk.
        self.database.close().await;
        drop(self.home); // another process may be waiting for the directory
    }

    async fn drain(&self) {
        // 1. Cores send their requests and events to other instances; cores that do not know yet are still served.
        let record = announcing::leaving_record(&self.announcement, self.role.clone());
        if let Err(error) = self.cluster.publish(record) {
            warn!(%error, "Cannot announce that the plugin is leaving");
        }
        self.request_counter.until_quiet(|| self.inbox.is_handing_over()).await;
    }
}

/// Completes once the process is told to stop. If signals are unavailable, never.
async fn stop_signal() {
    match (signal(SignalKind::terminate()), signal(SignalKind::interrupt())) {
        (Ok(mut terminate), Ok(mut interrupt)) => {
            tokio::select! {
                _ = terminate.recv() => {}
                _ = interrupt.recv() => {}
            }
        }
        (Err(error), _) | (_, Err(error)) => {
            warn!(%error, "Cannot listen for signals");
            std::future::pending().await
        }
    }
}
