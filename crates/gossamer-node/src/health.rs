//! Health and metrics over plain HTTP at `GOSSAMER_HEALTH`, for supervisors and monitoring.
//!
//! The plugin's own listener answers the same requests, but requires valid certificates on both sides, so it is
//! unreachable just when there is a problem to report.

use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, Weak};
use std::time::Duration;

use axum::Router;
use axum::http::{StatusCode, Uri, header};
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use gossamer_identity::Identity;
use hyper_util::rt::{TokioExecutor, TokioTimer};
use hyper_util::server::conn::auto;
use metrics_exporter_prometheus::{PrometheusBuilder, PrometheusHandle};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::TaskTracker;
use tracing::{debug, info, warn};

use crate::readiness::{self, Check};
use crate::renewing;

/// Concurrent connections from any client: a supervisor and a scraper need one each.
const CONNECTIONS_MAX: usize = 16;

/// How long one request and its answer may take.
const EXCHANGE_MAX: Duration = Duration::from_secs(10);

/// Pause before accepting again after a failure for lack of descriptors or memory.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// How often the values of histograms are counted. Until then, each value takes memory.
const COUNT_EVERY: Duration = Duration::from_secs(5);

/// One recorder for the whole process.
static RECORDER: OnceLock<Option<PrometheusHandle>> = OnceLock::new();

/// The listeners of this process. A sidecar holds its own across the runs of its plugin.
static OPEN: Mutex<Vec<(SocketAddr, Weak<DropGuard>, Shared)>> = Mutex::new(Vec::new());

type Shared = Arc<Mutex<State>>;

/// The readiness of a node, and the listener that tells it for as long as a clone is held.
#[derive(Clone)]
pub struct Health {
    state: Shared,
    _listener: Option<Arc<DropGuard>>,
}

#[derive(Clone)]
struct State {
    identity: Option<Identity>,
    checks: Arc<dyn Fn() -> Vec<Check> + Send + Sync>,
}

// === impl Health ===

impl Health {
    /// With an address, starts recording metrics and answering requests, unless this process does so there already. Not
    /// ready until [`report`](Self::report) says so.
    pub async fn open(address: Option<SocketAddr>) -> io::Result<Self> {
        let checks = Arc::new(|| vec![Check::failed("serving", "not yet")]);
        let state = Arc::new(Mutex::new(State { identity: None, checks }));
        let Some(address) = address else { return Ok(Self { state, _listener: None }) };
        if let Some(open) = Self::find(address) {
            return Ok(open);
        }
        Self::listen(TcpListener::bind(address).await?, state)
    }

    fn listen(listener: TcpListener, state: Shared) -> io::Result<Self> {
        let address = listener.local_addr()?;
        info!(health = %address, "Serving health and metrics");
        RECORDER.get_or_init(|| match PrometheusBuilder::new().install_recorder() {
            Ok(handle) => {
                crate::metric::describe_all();
                Some(handle)
            }
            Err(error) => {
                warn!(%error, "Another recorder collects metrics in this process; /metrics is off");
                None
            }
        });
        let (asked, metered) = (Self { state: Arc::clone(&state), _listener: None }, Arc::clone(&state));
        let router = Router::new()
            .route("/livez", get(|| async { "ok\n" }))
            .route("/readyz", get(async move |uri: Uri| asked.answer(&uri)))
            .route("/metrics", get(async move || metrics(&metered)));
        let stop = CancellationToken::new();
        TaskTracker::new().spawn(serve(listener, router, stop.clone()));
        TaskTracker::new().spawn(count(stop.clone()));
        let guard = Arc::new(stop.drop_guard());
        lock(&OPEN).push((address, Arc::downgrade(&guard), Arc::clone(&state)));
        Ok(Self { state, _listener: Some(guard) })
    }

    /// Like [`open`](Self::open), for a process that runs several members in turn and must answer in between. They
    /// would not find a port that the kernel chose, so that is left to them.
    pub async fn hold(address: Option<SocketAddr>) -> io::Result<Self> {
        let opened = Self::open(address.filter(|address| address.port() != 0)).await;
        opened.map_err(|error| {
            io::Error::new(error.kind(), format!("cannot listen at GOSSAMER_HEALTH: {error}"))
        })
    }

    fn find(address: SocketAddr) -> Option<Self> {
        let mut open = lock(&OPEN);
        open.retain(|(_, guard, _)| guard.strong_count() > 0);
        let (_, guard, state) = open.iter().find(|(at, ..)| *at == address)?;
        Some(Self { state: Arc::clone(state), _listener: Some(guard.upgrade()?) })
    }

    /// From now on the node's certificates are checked, too.
    pub(crate) fn identify(&self, identity: Identity) {
        lock(&self.state).identity = Some(identity);
    }

    /// The node is not ready, for this reason.
    pub fn not_serving(&self, reason: impl Into<String>) {
        let check = Check::failed("serving", reason);
        self.report(move || vec![check.clone()]);
    }

    /// The node is ready while all these checks hold.
    pub fn report(&self, checks: impl Fn() -> Vec<Check> + Send + Sync + 'static) {
        lock(&self.state).checks = Arc::new(checks);
    }

    /// The answer to `/readyz`.
    pub fn answer(&self, uri: &Uri) -> Response {
        let State { identity, checks } = lock(&self.state).clone();
        let mut checks = checks();
        checks.extend(identity.iter().flat_map(readiness::certificates));
        readiness::answer(&checks, uri)
    }
}

impl std::fmt::Debug for Health {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Health").finish_non_exhaustive()
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

async fn serve(listener: TcpListener, router: Router, stop: CancellationToken) {
    let (permits, tasks) = (Arc::new(Semaphore::new(CONNECTIONS_MAX)), TaskTracker::new());
    while let Some(Ok(permit)) = stop.run_until_cancelled(Arc::clone(&permits).acquire_owned()).await {
        let stream = match stop.run_until_cancelled(listener.accept()).await {
            Some(Ok((stream, _))) => stream,
            Some(Err(error)) => {
                warn!(%error, "Accepting a connection failed");
                sleep(ACCEPT_PAUSE).await;
                continue;
            }
            None => return,
        };
        let router = router.clone();
        tasks.spawn(async move {
            let _permit = permit;
            exchange(stream, router).await;
        });
    }
}

/// Serves one request per connection: a client that held its connection open would keep others out.
async fn exchange(stream: TcpStream, router: Router) {
    let mut server = auto::Builder::new(TokioExecutor::new()).http1_only();
    server.http1().keep_alive(false).timer(TokioTimer::new()).header_read_timeout(EXCHANGE_MAX);
    let connection = crate::serve::connection(server, Box::new(stream), router, CancellationToken::new());
    if let Ok(Err(error)) = timeout(EXCHANGE_MAX, connection).await {
        debug!(%error, "A connection failed");
    }
}

/// Counts the values of histograms until `stop`. Otherwise a process whose metrics nobody reads would keep them all.
async fn count(stop: CancellationToken) {
    let Some(handle) = RECORDER.get().and_then(Option::as_ref) else { return };
    while stop.run_until_cancelled(sleep(COUNT_EVERY)).await.is_some() {
        handle.run_upkeep();
    }
}

fn metrics(state: &Shared) -> Response {
    lock(state).identity.iter().for_each(renewing::meter); // some metrics change with time alone
    match RECORDER.get().and_then(Option::as_ref) {
        Some(handle) => {
            handle.run_upkeep();
            let text = [(header::CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8")];
            (text, handle.render()).into_response()
        }
        None => (StatusCode::NOT_FOUND, "this process records no metrics\n").into_response(),
    }
}
