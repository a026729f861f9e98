//! Connections to the cores: one HTTP/2 connection over mutual TLS per core, opened on demand.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use axum::body::Body;
use futures::future::BoxFuture;
use gossamer_cluster::{Cluster, View, fresh_for, until_unwelcome};
use gossamer_identity::Identity;
use gossamer_node::connect::{ConnectError, open};
use gossamer_node::link::Link;
use gossamer_wire::{NodeId, Role};
use http::uri::{Authority, PathAndQuery, Scheme};
use http::{Request, Response, Uri, Version};
use hyper::client::conn::http2::SendRequest;
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};
use tokio_util::task::TaskTracker;
use tracing::debug;

use super::transport::{Transport, TransportError};
use crate::forwarding::forwarding_core;

/// How long each of the two handshakes with a core may take, that of TCP and that of TLS.
const CONNECT_MAX: Duration = Duration::from_secs(5);

/// How long a request waits for the first core to appear in the view, after a start or a network split.
const CORE_WAIT_MAX: Duration = Duration::from_secs(5);

/// How long gossip gets to bring the address of a core that forwards requests, and how seldom it is waited for again.
const GOSSIP_WAIT_MAX: Duration = Duration::from_secs(1);
const GOSSIP_WAIT_PAUSE: Duration = Duration::from_secs(600);

/// HTTP/2 requires an authority. The certificate, not this name, proves which core answers.
const AUTHORITY: Authority = Authority::from_static("core.gossamer");

/// The cores of the mesh, as known from gossip.
pub(super) struct Mesh {
    cluster: Cluster,
    identity: Identity,
    tasks: TaskTracker,
    connections: Mutex<HashMap<NodeId, Connection>>,
    /// Since when each core has forwarded requests without being in the view.
    unknown: Mutex<HashMap<NodeId, Instant>>,
}

struct Connection {
    sender: SendRequest<Body>,
    link: Link,
    /// When it is to be replaced.
    fresh_until: Instant,
    /// This node's address and the core's. After one has changed, the connection seems open for long, but is dead.
    ends: Option<(SocketAddr, SocketAddr)>,
}

// === impl Mesh ===

impl Mesh {
    pub(super) fn new(cluster: Cluster, identity: &Identity, tasks: TaskTracker) -> Self {
        Self {
            cluster,
            identity: identity.clone(),
            tasks,
            connections: Mutex::default(),
            unknown: Mutex::default(),
        }
    }

    /// A new core can route here before its address has arrived, and another one may have another store.
    async fn until_known(&self, core: NodeId) {
        let is_known = |view: &View| view.get(core).and_then(|core| core.record.as_ref()?.service).is_some();
        if is_known(&self.cluster.view()) {
            return;
        }
        let since = {
            let mut unknown = self.unknown.lock().unwrap_or_else(PoisonError::into_inner);
            unknown.retain(|_, since| since.elapsed() < GOSSIP_WAIT_PAUSE);
            *unknown.entry(core).or_insert_with(Instant::now)
        };
        let mut views = self.cluster.watch();
        drop(tokio::time::timeout_at(since + GOSSIP_WAIT_MAX, views.wait_for(|view| is_known(view))).await);
    }

    /// Cores that serve: first the one whose request is being answered, then those with an open connection.
    async fn serving(&self) -> Vec<NodeId> {
        let forwarding_core = forwarding_core();
        if let Some(core) = forwarding_core {
            self.until_known(core).await;
        }
        let mut views = self.cluster.watch();
        let seen = views.wait_for(|view| !serving(view).is_empty());
        let mut cores = match timeout(CORE_WAIT_MAX, seen).await {
            Ok(Ok(view)) => serving(&view),
            Ok(Err(_)) | Err(_) => Vec::new(),
        };
        let connections = self.connections.lock().unwrap_or_else(PoisonError::into_inner);
        cores.sort_by_key(|(node, _)| (Some(*node) != forwarding_core, !connections.contains_key(node)));
        cores.into_iter().map(|(node, _)| node).collect()
    }

    async fn send_to(&self, core: NodeId, request: Request<Body>) -> Result<Response<Body>, TransportError> {
        let mut request = addressed(request);
        if let Some(mut connection) = self.open_connection(core) {
            let mut refused = match connection.try_send_request(request).await {
                Ok(answer) => return Ok(answer.map(Body::new)),
                Err(refused) => refused,
            };
            // The connection had closed without notice. A request that was never sent is retried on a new one.
            let Some(unsent) = refused.take_message() else {
                return Err(TransportError::Http(refused.into_error()));
            };
            request = unsent;
        }
        let mut connection = self.connect(core).await?;
        let answer = connection.send_request(request).await.map_err(TransportError::Http)?;
        Ok(answer.map(Body::new))
    }

    fn open_connection(&self, core: NodeId) -> Option<SendRequest<Body>> {
        let mut connections = self.connections.lock().unwrap_or_else(PoisonError::into_inner);
        let Connection { sender, link: _, fresh_until, ends } = connections.get(&core)?;
        if sender.is_closed() || *fresh_until <= Instant::now() || *ends != self.ends(core) {
            connections.remove(&core);
            return None;
        }
        Some(sender.clone())
    }

    fn ends(&self, core: NodeId) -> Option<(SocketAddr, SocketAddr)> {
        Some((self.cluster.local_addr(), self.cluster.view().get(core)?.record.as_ref()?.service?))
    }

    async fn connect(&self, core: NodeId) -> Result<SendRequest<Body>, TransportError> {
        let known = serving(&self.cluster.view()).into_iter().find(|(node, _)| *node == core);
        let (_, address) = known.ok_or(TransportError::Gone)?;
        let ends = Some((self.cluster.local_addr(), address));
        let link = Link::default();
        let (sender, fresh_until) = self.dial(core, address, link.clone()).await?;
        let mut connections = self.connections.lock().unwrap_or_else(PoisonError::into_inner);
        connections.retain(|_, connection| !connection.sender.is_closed()); // cores come and go
        connections.insert(core, Connection { sender: sender.clone(), link, fresh_until, ends });
        Ok(sender)
    }

    async fn dial(
        &self,
        core: NodeId,
        address: SocketAddr,
        link: Link,
    ) -> Result<(SendRequest<Body>, Instant), TransportError> {
        let stream =
            timeout(CONNECT_MAX, TcpStream::connect(address)).await.map_err(|_| TransportError::Slow)?;
        let stream = stream.map_err(TransportError::Connect)?;
        let role = Role::Core;
        let opening = open(&self.identity, stream, (core, &role), link);
        let connected = timeout(CONNECT_MAX, opening).await.map_err(|_| TransportError::Slow)?;
        let (sender, driver, peer) = connected.map_err(|error| match error {
            ConnectError::Io(error) => TransportError::Connect(error),
            ConnectError::WrongPeer => TransportError::Stranger,
            ConnectError::Http(error) => TransportError::Http(error),
        })?;
        let (identity, fresh_for) = (self.identity.clone(), fresh_for(&self.identity, &peer));
        self.tasks.spawn(async move {
            tokio::select! {
                ended = driver => if let Err(error) = ended {
                    debug!(%core, %error, "The connection to a core closed");
                },
                reason = until_unwelcome(&identity, &peer) => debug!(%core, ?reason, "Closed a connection to a core"),
            }
        });
        Ok((sender, Instant::now() + fresh_for))
    }
}

impl Transport for Mesh {
    fn cores(&self) -> BoxFuture<'_, Vec<NodeId>> {
        Box::pin(self.serving())
    }

    fn send(
        &self,
        core: NodeId,
        request: Request<Body>,
    ) -> BoxFuture<'_, Result<Response<Body>, TransportError>> {
        Box::pin(self.send_to(core, request))
    }

    fn was_delayed_within(&self, core: NodeId, span: Duration) -> bool {
        let connections = self.connections.lock().unwrap_or_else(PoisonError::into_inner);
        connections.get(&core).is_some_and(|connection| connection.link.was_delayed_within(span))
    }
}

/// A core that is leaving still serves for the requests that it has forwarded.
fn serving(view: &View) -> Vec<(NodeId, SocketAddr)> {
    let cores = view
        .having(&Role::Core)
        .filter(|member| !member.is_leaving() || Some(member.node) == forwarding_core());
    cores.filter_map(|member| Some((member.node, member.record.as_ref()?.service?))).collect()
}

/// Adds the scheme and authority that HTTP/2 requires to a request that has only a path.
fn addressed(mut request: Request<Body>) -> Request<Body> {
    let path = request.uri().path_and_query().cloned().unwrap_or_else(|| PathAndQuery::from_static("/"));
    let uri = Uri::builder().scheme(Scheme::HTTPS).authority(AUTHORITY).path_and_query(path);
    if let Ok(uri) = uri.build() {
        *request.uri_mut() = uri;
    }
    *request.version_mut() = Version::HTTP_2;
    request
}
