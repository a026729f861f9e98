//! The life cycle of a plugin process, as two numbered lists: how it starts and how it stops.

use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::http::Uri;
use axum::routing::get;
use futures::FutureExt as _;
use futures::future::{BoxFuture, LocalBoxFuture};
use gossamer_events::Owner;
use gossamer_events::delivery::FailurePolicy;
use gossamer_events::subscription::Subscription;
use gossamer_node::log::last_words;
use gossamer_node::member::{Member, MemberError};
use gossamer_node::readiness::Check;
use gossamer_node::traces;
use gossamer_node::{Notifier, SyncBoxFuture, follow_parent, signals};
use gossamer_wire::Role;
use serde_json::json;
use tokio::sync::watch;
use tokio::time::{Instant, timeout, timeout_at};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::{info, warn};

use crate::calls::Calls;
use crate::context::Background;
use crate::declaration::{Declaration, InvalidDeclaration};
use crate::inbox::{Failures, Handler, Lanes, Report, Reporter};
use crate::listener::Listener;
use crate::plugin::{AnyHandlers, Handlers, Make, PluginError, erase};
use crate::request_counter::RequestCounter;
use crate::service::OnChange;
use crate::{
    Chain, Context, Database, DatabaseError, HomeError, Inbox, Instances, Options, Plugin, RegistryClient,
    joining, return_freed_memory, service, standing, start_logging,
};

/// How long the plugin may take to hand over what it owns and to finish requests and handlers, once told to stop.
/// Together with `BACKGROUND_MAX` this is the agent's default for `stop_seconds`.
const DRAIN_MAX: Duration = Duration::from_secs(25);

/// How long the plugin's background tasks may take to be dropped; only those that block a thread need any time.
const BACKGROUND_MAX: Duration = Duration::from_secs(5);

/// How long an instance without its program stays a member, so that a core learns of the crash.
const CRASH_REPORT_MAX: Duration = Duration::from_secs(1);

/// How long a stop waits for a core to learn what is left unhandled.
const LAST_REPORT_MAX: Duration = Duration::from_secs(4);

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
    /// The plugin leaves at once, so that no more requests arrive: whatever would answer them is gone. For events that
    /// are being handled, this counts as a crash.
    AtOnce,
}

/// What the `main` of a plugin's binary needs to know of its type.
struct Program {
    name: String,
    version: String,
    media_types: Vec<String>,
    subscription: Option<Subscription>,
    run: Box<Run>,
}

type Run = dyn FnOnce(Options) -> LocalBoxFuture<'static, Result<(), RunError>>;

/// A plugin that is a member, serves and handles events.
struct Running {
    member: Arc<Member>,
    database: Database,
    inbox: Inbox,
    reporter: Reporter,
    request_counter: RequestCounter,
    accepting: CancellationToken,
    handling: CancellationToken,
    requests: TaskTracker,
    /// What holds the member besides this.
    announcing: TaskTracker,
    notifier: Notifier,
    /// The plugin's background tasks.
    own: Background,
}

/// Runs `P` as this process, configured by its environment: the whole `main` of a plugin's binary.
///
/// With the single argument `--describe`, the program prints its name, version, media types and subscription as JSON
/// instead. `gossamer dev`, `gossamer plugin test` and `gossamer plugin add` use this to identify the plugin.
pub fn main<P: Plugin>() -> ExitCode {
    Program::of::<P>().main()
}

/// Runs `P` as this process, configured by `options`.
pub fn main_with<P: Plugin>(options: Options) -> ExitCode {
    Program::of::<P>().main_with(options)
}

/// Like [`main_with`], or without `options` like [`main`], for a plugin with a [`Declaration`].
#[doc(hidden)]
pub fn main_declared<H: Handlers>(
    declaration: Declaration,
    options: Option<Options>,
    make: impl FnOnce(Context) -> Result<H, PluginError> + Send + 'static,
) -> ExitCode {
    let program = Program {
        name: declaration.name.to_string(),
        version: declaration.version.to_string(),
        media_types: declaration.media_types.iter().map(ToString::to_string).collect(),
        subscription: subscription_of(&declaration),
        run: Box::new(|options| {
            Box::pin(async {
                let stop = stop_signal().map(|()| Ending::Drained);
                run_declared(declaration, options, |context| std::future::ready(make(context)), stop).await
            })
        }),
    };
    match options {
        Some(options) => program.main_with(options),
        None => program.main(),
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
    run_boxed(declaration, options, erase(make), Box::pin(stop)).await
}

fn run_boxed<'a>(
    declaration: Declaration,
    options: Options,
    make: Make<'a>,
    mut stop: BoxFuture<'a, Ending>,
) -> SyncBoxFuture<'a, Result<(), RunError>> {
    SyncBoxFuture::new(async move {
        traces::start(&format!("gossamer-{}", declaration.name));
        let running = tokio::select! {
            started = start(&declaration, &options, make) => started?,
            _ = stop.as_mut() => return Ok(()),
        };
        let ending = stop.await;
        running.stop(ending).await;
        traces::flush().await;
        Ok(())
    })
}

/// The only order in which a plugin starts.
async fn start(declaration: &Declaration, options: &Options, make: Make<'_>) -> Result<Running, RunError> {
    // 1. A directory, a certificate, an address, and a place in the cluster as a member that does not serve yet.
    let Declaration { name, version, .. } = declaration;
    let data = options.data.clone().unwrap_or_else(|| format!("gossamer-{name}").into());
    let role = Role::Plugin(name.clone());
    let calls = Calls::default();
    let member =
        Arc::new(Member::join(&data, options, (role.clone(), Some(version.clone())), calls.clone()).await?);
    if member.identity.id().role != role {
        warn!(
            certified = %member.identity.id().role, announced = %name,
            "Cores will reject this plugin: its certificate does not cover what it announces"
        );
    }
    let running = serve(Arc::clone(&member), declaration, options, calls, make).await;
    if running.is_err() {
        member.leave().await;
    }
    running
}

async fn serve(
    member: Arc<Member>,
    declaration: &Declaration,
    options: &Options,
    calls: Calls,
    make: Make<'_>,
) -> Result<Running, RunError> {
    let identity = member.identity.clone();
    let cluster = member.cluster().clone();
    let id = member.identity.id();
    let requests = TaskTracker::new();
    let accepting = CancellationToken::new();
    let handling = CancellationToken::new();
    // 2. A port, before it is announced; and the events that were acknowledged but not handled yet.
    let listener = listen(&member, options.listen).await?;
    let database = Database::open(&member.home.database())?;
    let (inbox, arrivals) = Inbox::open(database.clone()).await?;
    let inbox = calls.inbox.get_or_init(|| inbox.ephemeral(member.is_ephemeral)).clone();
    let notifier = Notifier::from_environment();
    if inbox.watch_crashes(&member.home.database().with_file_name("handling")).await {
        // The event has been counted, so an agent need not count the process.
        notifier.try_notify("X_CRASHED_BY_EVENT=1");
    }
    // 3. The plugin itself.
    let registry =
        RegistryClient::of_mesh(cluster.clone(), &identity, TaskTracker::new()).recording(database.seen());
    let context = Context {
        node: id.node,
        mesh: id.mesh,
        registry: registry.clone(),
        inbox: inbox.clone(),
        database: database.clone(),
        instances: Instances::of(cluster, id.role, inbox.clone()),
        directory: member.home.plugin()?,
        background: Background::default(),
    };
    let own = context.background.clone();
    let plugin = make(context).await.map_err(RunError::Plugin)?;
    calls.report_findings_of(&plugin);
    // 4. Work: events, old and new, and requests.
    let failures = failures(declaration.failures, &registry);
    let lanes = Lanes::new(inbox.clone(), arrivals, handler(Arc::clone(&plugin)), failures);
    let lanes =
        lanes.with_group_commit(plugin.allows_group_commit()).with_concurrency(plugin.events_concurrency());
    let reporter =
        Reporter { inbox: inbox.clone(), registry, instance: Owner::from_bytes(*id.node.as_bytes()) };
    requests.spawn(lanes.resume(reporter.clone(), handling.clone()));
    let request_counter = RequestCounter::default();
    let bound = listener.address();
    let router = request_counter.counting(router(&member, declaration, inbox.clone(), Arc::clone(&plugin)));
    requests.spawn(handling.clone().run_until_cancelled_owned(reporter.clone().follow()));
    requests.spawn(listener.serve(identity, router, requests.clone(), accepting.clone()));
    // 5. Only now is the plugin announced. The supervisor learns when requests arrive here, and that all is well.
    let announcing = TaskTracker::new();
    let announced = announce(
        Arc::clone(&member),
        declaration.clone(),
        bound,
        checks(inbox.clone(), &plugin),
        notifier.clone(),
    )?;
    announcing.spawn(handling.clone().run_until_cancelled_owned(announced));
    Ok(Running {
        member,
        database,
        inbox,
        reporter,
        request_counter,
        accepting,
        handling,
        requests,
        announcing,
        notifier,
        own,
    })
}

fn router(member: &Member, declaration: &Declaration, inbox: Inbox, plugin: Arc<dyn AnyHandlers>) -> Router {
    let health = member.health.clone();
    let is_owned = declaration.owned_keys();
    let tell_plugin = on_change(Arc::clone(&plugin));
    let on_change: OnChange =
        Arc::new(move |key, starts| if is_owned(&key) { tell_plugin(key, starts) } else { async {}.boxed() });
    let own = Arc::clone(&plugin).router();
    service::router(inbox, on_change, own, move || plugin.is_program_silent())
        .route("/readyz", get(async move |uri: Uri| health.answer(&uri)))
}

/// Whether requests are answered, and whether events are handled.
fn checks(inbox: Inbox, plugin: &Arc<dyn AnyHandlers>) -> impl Fn() -> [Check; 2] + use<> {
    // The listener for health outlives the plugin.
    let plugin = Arc::downgrade(plugin);
    move || match plugin.upgrade() {
        Some(plugin) if plugin.is_program_silent() => {
            [Check::failed("serving", "the program does not answer"), inbox.check()]
        }
        Some(_) | None => [Check::ok("serving", "takes requests"), inbox.check()],
    }
}

async fn listen(member: &Member, wanted: Option<SocketAddr>) -> Result<Listener, RunError> {
    let any = member.node.place.bind_for(None).ip();
    let address = wanted.filter(|wanted| !wanted.ip().is_unspecified());
    let address = address.unwrap_or(SocketAddr::new(any, wanted.map_or(0, |wanted| wanted.port())));
    Listener::bind(address).await.map_err(|error| RunError::Listen(address, error))
}

/// Announces the plugin. The future announces it again when its address changes, and follows its readiness.
fn announce(
    member: Arc<Member>,
    declaration: Declaration,
    bound: SocketAddr,
    checks: impl Fn() -> [Check; 2] + Send + Sync + 'static,
    notifier: Notifier,
) -> Result<impl Future<Output = ()>, RunError> {
    let cluster = member.cluster().clone();
    let announced = member.announced();
    let (statuses, known) = watch::channel(standing::Statuses::new());
    let views = cluster.watch();
    let mut moves = cluster.watch_address();
    let health = member.health.clone();
    let publish = move |address: SocketAddr| {
        let node = member.identity.node();
        let generation = member.home.generation();
        let service = member.node.place.advertised(bound, address.ip());
        info!(plugin = %declaration.name, %node, %generation, %service, "Serving");
        member.announce(declaration.announcement(node, generation, service).encode(), Some(service))
    };
    publish(*moves.borrow_and_update())?;
    health.report(move || {
        let [serving, inbox] = checks();
        vec![serving, standing::check(&known.borrow(), &views.borrow()), inbox]
    });
    Ok(async move {
        let moved =
            async { while moves.changed().await.is_ok() && publish(*moves.borrow_and_update()).is_ok() {} };
        tokio::join!(
            moved,
            standing::follow(cluster, announced, statuses, notifier.clone()),
            notifier.feed_watchdog()
        );
    })
}

/// The plugin's handler, in the form that the inbox calls.
pub(crate) fn handler(plugin: Arc<dyn AnyHandlers>) -> Handler {
    Arc::new(move |log, event| {
        let plugin = Arc::clone(&plugin);
        async move {
            let span = traces::Span::of_event(
                event.action.as_str(),
                event.repository.as_str(),
                event.traceparent.as_deref(),
            );
            let Some(span) = span else { return plugin.on_event(log, &event).await };
            span.scope(plugin.on_event(log, &event)).await.inspect_err(|retry| span.failed(&retry.reason))
        }
        .boxed()
    })
}

/// Calls the plugin when it becomes the owner of a key, and when it ceases to be.
pub(crate) fn on_change(plugin: Arc<dyn AnyHandlers>) -> OnChange {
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

// === impl Program ===

impl Program {
    fn of<P: Plugin>() -> Self {
        Self {
            name: P::NAME.to_owned(),
            version: P::VERSION.to_owned(),
            media_types: P::MEDIA_TYPES.iter().map(ToString::to_string).collect(),
            subscription: Declaration::of::<P>().ok().as_ref().and_then(subscription_of),
            run: Box::new(|options| Box::pin(run::<P>(options))),
        }
    }

    fn main(self) -> ExitCode {
        let Self { name, version, media_types, subscription, run: _ } = &self;
        if std::env::args_os().nth(1).is_some_and(|argument| argument == DESCRIBE) {
            let description = json!({ "name": name, "version": version, "media_types": media_types, "subscribe": subscription });
            println!("{description}");
            return ExitCode::SUCCESS;
        }
        match Options::from_environment() {
            Ok(options) => self.main_with(options),
            Err(error) => {
                last_words(&format!("{name}: {error}"));
                ExitCode::from(2)
            }
        }
    }

    fn main_with(self, options: Options) -> ExitCode {
        let Self { name, run, .. } = self;
        return_freed_memory();
        start_logging(options.log.as_deref(), "info");
        if let Err(error) = follow_parent() {
            last_words(&format!("{name}: {error}"));
            return ExitCode::FAILURE;
        }
        let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
        let ended = runtime.map_err(RunError::Runtime).and_then(|runtime| runtime.block_on(run(options)));
        match ended {
            Ok(()) => {
                gossamer_node::log::flush();
                ExitCode::SUCCESS
            }
            Err(error) => {
                last_words(&format!("{name}: {}", Chain(&error)));
                ExitCode::FAILURE
            }
        }
    }
}

/// One that is invalid is reported when the plugin starts.
fn subscription_of(declaration: &Declaration) -> Option<Subscription> {
    Subscription::of_data(&declaration.policy.data).ok().flatten()
}

// === impl Running ===

impl Running {
    /// The only order in which a plugin stops.
    async fn stop(self, ending: Ending) {
        info!(?ending, "Stopping");
        self.notifier.try_notify("STOPPING=1");
        self.member.health.not_serving("no longer");
        let deadline = Instant::now() + DRAIN_MAX;
        match ending {
            Ending::Drained => self.drain().await,
            // Step 5 comes first, because there is nothing to drain.
            Ending::AtOnce => {
                self.inbox.abort().await;
                // The next owner begins as soon as this one has left, with the attempts that a core knows then.
                if self.inbox.has_crashed() {
                    let _ = timeout(CRASH_REPORT_MAX, self.reporter.report()).await;
                }
                self.member.leave().await;
            }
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
        if timeout_at(deadline, self.own.finish()).await.is_err() {
            warn!("Background tasks did not finish in time, dropping them");
        }
        if timeout(BACKGROUND_MAX, self.own.end()).await.is_err() {
            warn!("Background tasks did not stop in time");
        }
        // 5. Leaving the cluster, which learns what is left unhandled.
        if self.member.cluster().view().having(&Role::Core).next().is_some() {
            let _ = timeout(LAST_REPORT_MAX, self.reporter.report()).await;
        }
        self.member.leave().await;
        self.announcing.close();
        self.announcing.wait().await;
        // 6. Last of all, the database: what we acknowledged is on disk.
        self.database.close().await;
    }

    async fn drain(&self) {
        // 1. Cores send their requests and events to other instances; cores that do not know yet are still served.
        self.member.node.presence.change(|record| record.leaving = true);
        self.request_counter.until_quiet(|| self.inbox.is_handing_over()).await;
    }
}

impl From<MemberError> for RunError {
    fn from(error: MemberError) -> Self {
        match error {
            MemberError::Home(error) => Self::Home(error),
            MemberError::Identity(error) => Self::Identity(error),
            MemberError::Listen(address, error) => Self::Listen(address, error),
            MemberError::Cluster(error) => Self::Cluster(error),
        }
    }
}

/// Completes once the process is told to stop. If signals are unavailable, never.
fn stop_signal() -> SyncBoxFuture<'static, ()> {
    SyncBoxFuture::new(until_signalled())
}

async fn until_signalled() {
    let (stop, mut reloads) = match (signals::stop(), signals::reloads()) {
        (Ok(stop), Ok(reloads)) => (stop, reloads),
        (Err(error), _) | (_, Err(error)) => {
            warn!(%error, "Cannot listen for signals");
            return std::future::pending().await;
        }
    };
    let mut stop = std::pin::pin!(stop);
    loop {
        tokio::select! {
            () = stop.as_mut() => return,
            Some(()) = reloads.recv() => info!("Nothing to reload: a plugin is configured by its environment"),
        }
    }
}
