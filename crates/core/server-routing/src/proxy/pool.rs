//! The connection pool: a few connections per instance, opened when first needed and reopened when they break.

use std::collections::{BTreeSet, HashMap};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use futures::future::BoxFuture;
use gossamer_cluster::{Cluster, fresh_for, until_unwelcome};
use gossamer_identity::{Identity, Peer as CertifiedPeer};
use gossamer_node::connect;
use gossamer_node::link::Link;
use gossamer_oci::PluginName;
use gossamer_server_base::debug;
use gossamer_wire::NodeId;
use http::uri::{Authority, Scheme};
use http::{Request, Response, StatusCode, Uri};
use http_body_util::{BodyExt as _, Limited};
use hyper::client::conn::http2::SendRequest;
use tokio::net::TcpStream;
use tokio::sync::{Mutex as AsyncMutex, Semaphore};
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::Config;
use super::body::{Permits, ResponseBody};
use super::breakers::InstanceHealth;
use super::error::{ConnectError, Failed, Reached, SendError};
use super::limits::{Gates, Pass, Rejected};
use super::misdirected::Misdirected;
use super::replay::Replay;
use super::shared_breakers::SharedBreakers;
use crate::instance::Instance;

/// One connection is limited to one TLS stream on one CPU core. In measurements, two were enough for concurrent large
/// bodies.
const CONNECTIONS_PER_INSTANCE: usize = 2;

/// How long an unreachable instance is not tried again, so that a dead instance costs one connect timeout and not one
/// per request.
const UNREACHABLE_FOR: Duration = Duration::from_millis(500);

/// The path that every plugin serves, and the time within which an ejected instance must respond to get requests again.
const LIVENESS: &str = "/livez";
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// Answers to [`Pool::send`] are small by contract: event acknowledgements and health checks.
const ANSWER_BYTES_MAX: usize = 1 << 20;

/// Connections to plugin instances. Cheap to clone; all clones share them.
#[derive(Clone)]
pub struct Pool {
    shared: Arc<Shared>,
}

struct Shared {
    identity: Identity,
    config: Config,
    peers: Mutex<HashMap<NodeId, Arc<Peer>>>,
    gates: Gates,
    breakers: SharedBreakers,
    /// The cluster that is told which instances respond.
    cluster: OnceLock<Cluster>,
    tasks: TaskTracker,
    closing: CancellationToken,
}

/// What is known about the node of an instance.
struct Peer {
    slots: [Slot; CONNECTIONS_PER_INSTANCE],
    link: Link,
    turn: AtomicUsize,
    permits: Arc<Semaphore>,
}

/// An open connection, with the identity of its peer.
type Connected = (SendRequest<Body>, Arc<CertifiedPeer>);

/// The place of one connection.
#[derive(Default)]
struct Slot {
    /// Held during a handshake. The state can be read meanwhile.
    opening: AsyncMutex<()>,
    state: Mutex<SlotState>,
}

#[derive(Default)]
enum SlotState {
    #[default]
    Empty,
    Open {
        address: SocketAddr,
        sender: SendRequest<Body>,
        peer: Arc<CertifiedPeer>,
        fresh_until: Instant,
    },
    Unreachable {
        address: SocketAddr,
        until: Instant,
    },
}

/// What a request for [`LIVENESS`] has shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Liveness {
    Answered(StatusCode),
    /// The instance is at its limit of requests, or is transferring data behind which the request or its answer waits.
    Occupied,
    Missing,
}

// === impl Pool ===

impl Pool {
    /// Creates a pool without connections. Its tasks run on `tasks` and end when `closing` is cancelled.
    pub fn new(identity: Identity, config: Config, tasks: TaskTracker, closing: CancellationToken) -> Self {
        let gates = Gates::new(config.limits.clone(), config.plugins.clone(), config.retries.clone());
        let breakers = SharedBreakers::new(config.ejection.clone());
        let peers = Mutex::default();
        let cluster = OnceLock::new();
        Self {
            shared: Arc::new(Shared { identity, config, peers, gates, breakers, cluster, tasks, closing }),
        }
    }

    /// Reports every instance that responds to the cluster, so that one node's word is not enough to declare a working
    /// instance dead.
    pub fn report_to(&self, cluster: Cluster) {
        self.shared.cluster.get_or_init(|| cluster);
    }

    /// Admits a request to `plugin`, possibly after a short wait.
    pub async fn enter(&self, plugin: &PluginName) -> Result<Pass, Rejected> {
        let entered = self.shared.gates.enter(plugin).await;
        entered.inspect_err(|rejected| limited(plugin, rejected.limit()))
    }

    /// The standing of `instance`, from the outcome of earlier requests.
    pub fn standing(&self, instance: &Instance) -> InstanceHealth {
        self.shared.breakers.standing(instance)
    }

    /// Like [`Pool::standing`], for a request that could be sent to the instance. Probes it if its ejection is over or
    /// it has been silent for long enough.
    pub fn wanted(&self, instance: &Instance) -> InstanceHealth {
        if self.shared.breakers.wanted(instance) {
            let pool = self.clone();
            let instance = instance.clone();
            self.shared.tasks.spawn(async move { pool.probe(&instance).await });
        }
        self.standing(instance)
    }

    /// The maximum number of instances that one request is sent to.
    pub fn attempts_max(&self) -> usize {
        self.shared.config.retries.attempts_max.max(1) as usize
    }

    /// Sends a small request and reads the complete answer, up to 1 MiB.
    pub async fn send(
        &self,
        instance: &Instance,
        request: Request<Bytes>,
    ) -> Result<Response<Bytes>, SendError> {
        let node = instance.node;
        let response =
            self.tried(instance, request.map(Body::from), None).await.map_err(|failed| failed.error)?;
        let (head, body) = response.into_parts();
        match Limited::new(body, ANSWER_BYTES_MAX).collect().await {
            Ok(body) => Ok(Response::from_parts(head, body.to_bytes())),
            Err(source) => Err(SendError::Answer { node, source }),
        }
    }

    /// Like [`Pool::send`], but returns `None` once it has waited for `limit` while the link was not delayed.
    pub async fn send_within(
        &self,
        instance: &Instance,
        request: Request<Bytes>,
        limit: Duration,
    ) -> Option<Result<Response<Bytes>, SendError>> {
        let peer = self.peer_of(instance.node);
        let sending = self.send(instance, request);
        tokio::pin!(sending);
        loop {
            if let Ok(answered) = timeout(limit, &mut sending).await {
                return Some(answered);
            }
            if !peer.link.was_delayed_within(limit) {
                return None;
            }
        }
    }

    /// Whether the instance answers `/livez` with any status within a few seconds, is at its limit of requests, or makes
    /// progress on a connection meanwhile. Does not change its standing.
    pub async fn reaches(&self, instance: &Instance) -> bool {
        // A new connection needs two handshakes.
        let patience = 2 * self.shared.config.connect_timeout() + PROBE_TIMEOUT;
        self.liveness(instance, patience).await != Liveness::Missing
    }

    /// Sends a request and records its outcome. The bodies of the request and the answer are streamed with
    /// back-pressure. An error returns the request if it can be sent again, and how far it got.
    pub async fn stream(
        &self,
        instance: &Instance,
        request: Request<Body>,
        pass: &Pass,
    ) -> Result<Response<Body>, Failed> {
        let guard = self.shared.breakers.begin(instance);
        let mut trying = self.tried(instance, request, Some(pass));
        let tried = loop {
            match timeout(self.shared.config.ejection.stall() + PROBE_TIMEOUT, &mut trying).await {
                Ok(tried) => break tried,
                // Probes it, or the next request would be the one to find out.
                Err(_) => self.wanted(instance),
            };
        };
        guard.end(tried.as_ref());
        if let (Ok(_), Some(cluster)) = (&tried, self.shared.cluster.get()) {
            cluster.seen(instance.node);
        }
        tried
    }

    /// Boxed, so that it is compiled once, here, and not in each crate that awaits it.
    #[inline(never)]
    fn tried<'a>(
        &'a self,
        instance: &'a Instance,
        request: Request<Body>,
        pass: Option<&'a Pass>,
    ) -> BoxFuture<'a, Result<Response<Body>, Failed>> {
        Box::pin(async move {
            let peer = self.peer_of(instance.node);
            let mut first = self.attempt(&peer, instance, request, pass).await;
            // The instance may just have closed a pooled connection, so try once more on a new one.
            if let Err(Failed { error: SendError::BrokenOff { .. }, reached: Reached::Nobody, request }) =
                &mut first
                && let Some(request) = request.take()
            {
                return self.attempt(&peer, instance, *request, pass).await;
            }
            first
        })
    }

    /// The identity in the certificate of the instance, which has been verified to be that node and plugin.
    pub async fn peer(&self, instance: &Instance) -> Result<Arc<CertifiedPeer>, SendError> {
        let node = instance.node;
        let peer = self.peer_of(node);
        let connected = self.connected(&peer, instance).await;
        connected.map(|(_, peer)| peer).map_err(|source| SendError::Connect { node, source })
    }

    /// Removes every node that is not in `live`. Their connections close when idle.
    pub fn retain(&self, live: &BTreeSet<NodeId>) {
        self.peers().retain(|node, _| live.contains(node));
        self.shared.breakers.retain(live);
    }

    async fn attempt(
        &self,
        peer: &Peer,
        instance: &Instance,
        request: Request<Body>,
        pass: Option<&Pass>,
    ) -> Result<Response<Body>, Failed> {
        let node = instance.node;
        let Ok(permit) = Arc::clone(&peer.permits).try_acquire_owned() else {
            limited(&instance.plugin, "instance");
            return Err(Failed::unsent(SendError::Busy { node }, request));
        };
        match self.connected(peer, instance).await {
            Ok((sender, _)) => {
                self.exchange(node, (sender, &peer.link), request, (permit, pass.cloned())).await
            }
            Err(source) => Err(Failed::unsent(SendError::Connect { node, source }, request)),
        }
    }

    async fn exchange(
        &self,
        node: NodeId,
        (mut sender, link): (SendRequest<Body>, &Link),
        request: Request<Body>,
        permits: Permits,
    ) -> Result<Response<Body>, Failed> {
        let (mut head, body) = request.into_parts();
        name_authority(&mut head.uri);
        let replay = Replay::new(body);
        let again = |head| replay.take_back().map(|body| Box::new(Request::from_parts(head, body)));
        let own = || (self.shared.config.limits.first_byte(), self.shared.config.limits.idle());
        let (first_byte, idle) = permits.1.as_ref().map_or_else(own, |pass| (pass.first_byte(), pass.idle()));
        let answer = sender.try_send_request(Request::from_parts(head.clone(), replay.body()));
        tokio::pin!(answer);
        loop {
            let frames = replay.frames();
            tokio::select! {
                answer = &mut answer => return match answer {
                    Ok(mut response) => {
                        Misdirected::attach(&mut response, || again(head));
                        replay.settle();
                        let link = link.clone();
                        Ok(response.map(|body| Body::new(ResponseBody::new(body, idle, link, permits))))
                    }
                    Err(mut failure) => {
                        let is_unsent = failure.take_message().is_some();
                        let source = failure.into_error();
                        let reached = if is_unsent { Reached::Nobody } else { Reached::of(&source) };
                        let error = if replay.is_cut_short() {
                            SendError::CutShort { node }
                        } else {
                            SendError::BrokenOff { node, source }
                        };
                        Err(Failed { error, reached, request: again(head) })
                    }
                },
                () = sleep(first_byte) => {
                    // A body that has been read to its end may still be on its way, and so may the answer.
                    let is_delayed = link.was_delayed_within(first_byte);
                    if replay.frames() == frames && !replay.is_awaited() && !is_delayed {
                        let error = SendError::TimedOut { node };
                        return Err(Failed { error, reached: Reached::Perhaps, request: again(head) });
                    }
                }
            }
        }
    }

    /// Requests the liveness of an ejected or silent instance. Any answer shows that it is alive.
    async fn probe(&self, instance: &Instance) {
        let liveness = self.liveness(instance, PROBE_TIMEOUT).await;
        let is_alive = liveness != Liveness::Missing;
        let is_silent = liveness == Liveness::Answered(StatusCode::SERVICE_UNAVAILABLE);
        self.shared.breakers.probed(instance, is_alive, is_silent);
    }

    async fn liveness(&self, instance: &Instance, limit: Duration) -> Liveness {
        let peer = self.peer_of(instance.node);
        let mut request = Request::new(Bytes::new());
        *request.uri_mut() = Uri::from_static(LIVENESS);
        let began = Instant::now();
        match timeout(limit, self.send(instance, request)).await {
            Ok(Ok(answer)) => Liveness::Answered(answer.status()),
            Ok(Err(SendError::Busy { .. })) => Liveness::Occupied,
            Ok(Err(SendError::Connect { source: ConnectError::Io(_), .. })) => Liveness::Missing,
            Ok(Err(_)) | Err(_) if peer.link.was_active_within(began.elapsed()) => Liveness::Occupied,
            Ok(Err(_)) | Err(_) => Liveness::Missing,
        }
    }

    /// Returns a sender on an open connection, opening one if necessary.
    async fn connected(&self, peer: &Peer, instance: &Instance) -> Result<Connected, ConnectError> {
        match self.connected_in(peer.slot(), &peer.link, instance).await {
            Ok(connected) => Ok(connected),
            // One connection can fill a slow link so that the handshakes of the next take too long.
            Err(error @ (ConnectError::TimedOut | ConnectError::UnreachableLately)) => {
                peer.any_open(instance.service).ok_or(error)
            }
            Err(error) => Err(error),
        }
    }

    /// Requests that need the same connection share one handshake.
    async fn connected_in(
        &self,
        slot: &Slot,
        link: &Link,
        instance: &Instance,
    ) -> Result<Connected, ConnectError> {
        let address = instance.service;
        let _opening = slot.opening.lock().await;
        if let Some(known) = slot.known(address) {
            return known;
        }
        match self.open(instance, link).await {
            Ok((sender, peer)) => {
                let fresh_until = Instant::now() + fresh_for(&self.shared.identity, &peer);
                *slot.state() =
                    SlotState::Open { address, sender: sender.clone(), peer: Arc::clone(&peer), fresh_until };
                Ok((sender, peer))
            }
            Err(error) => {
                *slot.state() = SlotState::Unreachable { address, until: Instant::now() + UNREACHABLE_FOR };
                Err(error)
            }
        }
    }

    async fn open(&self, instance: &Instance, link: &Link) -> Result<Connected, ConnectError> {
        let role = gossamer_wire::Role::Plugin(instance.plugin.clone());
        // An instance that has completed the handshake of TCP has made progress, so that of TLS gets the time anew.
        let limit = self.shared.config.connect_timeout();
        let connecting = TcpStream::connect(instance.service);
        let stream = timeout(limit, connecting).await.map_err(|_| ConnectError::TimedOut)??;
        let opening = connect::open(&self.shared.identity, stream, (instance.node, &role), link.clone());
        let (sender, driver, peer) = timeout(limit, opening).await.map_err(|_| ConnectError::TimedOut)??;
        let node = instance.node;
        let closing = self.shared.closing.clone();
        let identity = self.shared.identity.clone();
        let peer = Arc::new(peer);
        let certified = Arc::clone(&peer);
        self.shared.tasks.spawn(async move {
            tokio::select! {
                () = closing.cancelled() => {}
                ended = driver => if let Err(error) = ended {
                    debug!(%node, %error, "Connection to a plugin ended");
                },
                reason = until_unwelcome(&identity, &certified) => {
                    debug!(%node, ?reason, "Closed a connection to a plugin");
                }
            }
        });
        Ok((sender, peer))
    }

    fn peer_of(&self, node: NodeId) -> Arc<Peer> {
        let permits = self.shared.config.requests_per_instance_max;
        Arc::clone(self.peers().entry(node).or_insert_with(|| Arc::new(Peer::new(permits))))
    }

    fn peers(&self) -> std::sync::MutexGuard<'_, HashMap<NodeId, Arc<Peer>>> {
        self.shared.peers.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn limited(plugin: &PluginName, limit: &'static str) {
    let labels = [("plugin", plugin.to_string()), ("limit", limit.to_owned())];
    metrics::counter!("gossamer_proxy_limited_total", &labels).increment(1);
}

/// HTTP/2 requires scheme and authority. Requests that have only a path get the authority of this mesh.
fn name_authority(uri: &mut Uri) {
    if uri.authority().is_some() {
        return;
    }
    let mut parts = std::mem::take(uri).into_parts();
    parts.scheme = Some(Scheme::HTTPS);
    parts.authority = Some(Authority::from_static("gossamer"));
    // A path with scheme and authority is always a valid URI.
    *uri = Uri::from_parts(parts).unwrap_or_default();
}

// === impl Peer ===

impl Peer {
    fn new(permits: usize) -> Self {
        Self {
            slots: std::array::from_fn(|_| Slot::default()),
            link: Link::default(),
            turn: AtomicUsize::default(),
            permits: Arc::new(Semaphore::new(permits)),
        }
    }

    /// Returns the connections in turn.
    fn slot(&self) -> &Slot {
        let turn = self.turn.fetch_add(1, Ordering::Relaxed) % CONNECTIONS_PER_INSTANCE;
        let [first, ..] = &self.slots;
        self.slots.get(turn).unwrap_or(first)
    }

    fn any_open(&self, service: SocketAddr) -> Option<Connected> {
        self.slots.iter().find_map(|slot| slot.known(service)?.ok())
    }
}

// === impl Slot ===

impl Slot {
    /// The open connection to `service`, or the recent failure to open one. `None` if one is to be opened.
    fn known(&self, service: SocketAddr) -> Option<Result<Connected, ConnectError>> {
        match &*self.state() {
            SlotState::Open { address, sender, peer, fresh_until }
                if *address == service && !sender.is_closed() && Instant::now() < *fresh_until =>
            {
                Some(Ok((sender.clone(), Arc::clone(peer))))
            }
            SlotState::Unreachable { address, until } if *address == service && *until > Instant::now() => {
                Some(Err(ConnectError::UnreachableLately))
            }
            SlotState::Empty | SlotState::Open { .. } | SlotState::Unreachable { .. } => None,
        }
    }

    fn state(&self) -> std::sync::MutexGuard<'_, SlotState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests;
