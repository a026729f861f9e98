//! Calls other members over the existing connection, whichever side made it.

use std::{
    collections::HashMap,
    net::{Ipv6Addr, SocketAddr, UdpSocket},
    pin::Pin,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use bytes::Bytes;
use gossamer_identity::{Identity, Peer};
use gossamer_wire::{NodeId, Role, alpn};
use quinn::{Connection, ConnectionError, Endpoint, EndpointConfig};
use tokio::{sync::mpsc, time::timeout};

use super::{
    frame,
    quic::{self, Close, DialError, Idle},
};
use crate::{
    calls::{CALL_BYTES_MAX, JOIN_BYTES_MAX},
    error::CallError,
    meter,
    view::Member,
};

/// How long a call may take, dialling included.
const CALL_MAX: Duration = Duration::from_secs(15);

/// How many connections are kept for the next call.
const POOL_MAX: usize = 512;

/// Connections for calls, by the node at their other end, each with the role in that node's certificate.
#[derive(Clone, Debug, Default)]
pub(crate) struct Pool(Arc<Mutex<HashMap<NodeId, (Connection, Role)>>>);

/// Everything that is needed to call.
#[derive(Debug)]
pub(crate) struct CallClient {
    endpoint: Endpoint,
    identity: Identity,
    pool: Pool,
    /// Connections that we have made: the other end may call us over them.
    made: mpsc::Sender<(Connection, Peer)>,
}

// === impl Pool ===

impl Pool {
    /// Keeps a connection for calls to its peer. The newest one is the one that the peer has not forgotten.
    pub(super) fn keep(&self, peer: &Peer, connection: Connection) {
        let mut pool = self.lock();
        if pool.len() >= POOL_MAX {
            pool.retain(|_, (connection, _)| connection.close_reason().is_none());
        }
        if pool.len() < POOL_MAX {
            pool.insert(peer.id.node, (connection, peer.id.role.clone()));
        }
    }

    /// An open connection to the member's current address. A connection to an earlier address belongs to an earlier
    /// life, or to a path that is gone: a caller would wait there until it goes idle. The certificate at the other end
    /// must also name the role that the member has.
    fn get(&self, member: &Member) -> Option<Connection> {
        let is_current = |(connection, role): &&(Connection, Role)| {
            connection.close_reason().is_none()
                && is_same(connection.remote_address(), member.address)
                && member.role().is_none_or(|said| said == role)
        };
        self.lock().get(&member.node).filter(is_current).map(|(connection, _)| connection.clone())
    }

    fn forget(&self, node: NodeId) {
        self.lock().remove(&node);
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<NodeId, (Connection, Role)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

// === impl CallClient ===

impl CallClient {
    pub(crate) fn new(
        endpoint: Endpoint,
        identity: Identity,
        pool: Pool,
        made: mpsc::Sender<(Connection, Peer)>,
    ) -> Self {
        Self { endpoint, identity, pool, made }
    }

    /// Ends the calls in progress, and dials again for the next ones.
    pub(crate) fn close_all(&self) {
        self.pool.lock().drain().for_each(|(_, (connection, _))| quic::close(&connection, Close::Done));
    }

    /// Calls a member. The node that answers has that member's certificate and, if its role is known, that role.
    ///
    /// The future is boxed, so that dialling and the exchange are not compiled again in each crate that calls.
    pub(crate) fn call<'a>(
        &'a self,
        member: &'a Member,
        method: &'a str,
        request: &'a [u8],
    ) -> Pin<Box<dyn Future<Output = Result<Bytes, CallError>> + Send + Sync + 'a>> {
        Box::pin(self.call_within_limits(member, method, request))
    }

    async fn call_within_limits(
        &self,
        member: &Member,
        method: &str,
        request: &[u8],
    ) -> Result<Bytes, CallError> {
        if request.len() > CALL_BYTES_MAX {
            return Err(CallError::TooLong { bytes: request.len() });
        }
        let called = timeout(CALL_MAX, self.call_once_or_again(member, method, request));
        let result = called.await.unwrap_or(Err(CallError::TimedOut));
        meter::called("sent", matches!(result, Ok(_) | Err(CallError::Refused(_))));
        result
    }

    /// A pooled connection may belong to an earlier life of the peer, which cannot have acted on the request.
    async fn call_once_or_again(
        &self,
        member: &Member,
        method: &str,
        request: &[u8],
    ) -> Result<Bytes, CallError> {
        if let Some(connection) = self.pool.get(member) {
            match exchange(&connection, method, request).await {
                Err(Unanswered::NotReceived) => self.pool.forget(member.node),
                Err(Unanswered::Failed(error)) => return Err(error),
                Ok(answer) => return Ok(answer),
            }
        }
        let connection = self.dial(member).await?;
        exchange(&connection, method, request).await.map_err(CallError::from)
    }

    async fn dial(&self, member: &Member) -> Result<Connection, CallError> {
        let address = member.address;
        if quic::is_crowded(&self.endpoint) {
            meter::dropped("connections", 1);
            return Err(CallError::Unreachable { address, source: quic::Crowded.into() });
        }
        let tls = self.identity.client_config(&[alpn::CALL]);
        let dialled = quic::dial(&self.endpoint, address, Some(member.node), tls, Idle::Briefly).await;
        meter::dialled(dialled.is_ok());
        let (connection, peer) = dialled.map_err(|error| unreachable(address, error))?;
        if member.role().is_some_and(|role| *role != peer.id.role) {
            quic::close(&connection, Close::Refused);
            return Err(CallError::WrongPeer { address });
        }
        self.pool.keep(&peer, connection.clone());
        drop(self.made.try_send((connection.clone(), peer))); // if too many are waiting, this one is for our calls only
        Ok(connection)
    }
}

/// Calls a node as one that has no certificate yet. `tls` decides whom to trust and names the protocol JOIN.
pub async fn join_call(
    address: SocketAddr,
    tls: Arc<rustls::ClientConfig>,
    method: &str,
    request: Bytes,
) -> Result<Bytes, CallError> {
    if request.len() > JOIN_BYTES_MAX {
        return Err(CallError::TooLong { bytes: request.len() });
    }
    let failed = |error: std::io::Error| CallError::Unreachable { address, source: error.into() };
    let endpoint = stranger_endpoint(address).map_err(failed)?;
    let call = async {
        let connected = quic::connect(&endpoint, address, tls, Idle::Briefly).await;
        let connection = connected.map_err(|error| unreachable(address, error))?;
        let answer = exchange(&connection, method, &request).await;
        quic::close(&connection, Close::Done);
        answer.map_err(CallError::from)
    };
    let result = timeout(CALL_MAX, call).await.unwrap_or(Err(CallError::TimedOut));
    endpoint.wait_idle().await;
    result
}

/// Whether this node has aborted the handshake because the peer's chain ends in no root that it trusts.
pub(crate) fn is_of_unknown_root(error: &CallError) -> bool {
    let CallError::Unreachable { source, .. } = error else { return false };
    let unknown_ca = quinn::TransportErrorCode::crypto(rustls::AlertDescription::UnknownCA.into());
    matches!(
        source.downcast_ref(),
        Some(DialError::Connection(quinn::ConnectionError::TransportError(error))) if error.code == unknown_ca
    )
}

/// An endpoint on any port, in the address family of the address to dial.
pub(super) fn stranger_endpoint(address: SocketAddr) -> std::io::Result<Endpoint> {
    let any = match address {
        SocketAddr::V4(_) => SocketAddr::from(([0, 0, 0, 0], 0)),
        SocketAddr::V6(_) => SocketAddr::from((Ipv6Addr::UNSPECIFIED, 0)),
    };
    let socket = UdpSocket::bind(any)?;
    Endpoint::new(EndpointConfig::default(), None, socket, Arc::new(quinn::TokioRuntime))
}

/// Why a connection returned no answer.
enum Unanswered {
    /// The peer had forgotten the connection.
    NotReceived,
    Failed(CallError),
}

// === impl Unanswered ===

impl From<Unanswered> for CallError {
    fn from(unanswered: Unanswered) -> Self {
        match unanswered {
            Unanswered::NotReceived => Self::Broken("the peer had forgotten the connection".into()),
            Unanswered::Failed(error) => error,
        }
    }
}

/// One request and its answer, on a separate stream.
async fn exchange(connection: &Connection, method: &str, request: &[u8]) -> Result<Bytes, Unanswered> {
    let failed = |error: CallError| match connection.close_reason() {
        Some(ConnectionError::Reset) => Unanswered::NotReceived,
        Some(_) | None => Unanswered::Failed(error),
    };
    let bytes = frame::encode_request(method, request);
    let bytes = bytes.ok_or(Unanswered::Failed(CallError::TooLong { bytes: method.len() }))?;
    // Nothing is sent before the stream is open.
    let (mut send, mut receive) = connection.open_bi().await.map_err(|_| Unanswered::NotReceived)?;
    send.write_all(&bytes).await.map_err(|error| failed(CallError::Broken(error.into())))?;
    drop(send.finish());
    let answer = receive.read_to_end(CALL_BYTES_MAX + frame::OVERHEAD_BYTES_MAX).await;
    let answer = answer.map_err(|error| failed(CallError::Broken(error.into())))?;
    match frame::decode_answer(answer.into()) {
        Some(answer) => answer.map_err(|refusal| Unanswered::Failed(CallError::Refused(refusal))),
        None => Err(Unanswered::Failed(CallError::Malformed)),
    }
}

/// A dual-stack socket shows an IPv4 peer by its mapped address.
fn is_same(left: SocketAddr, right: SocketAddr) -> bool {
    (left.ip().to_canonical(), left.port()) == (right.ip().to_canonical(), right.port())
}

fn unreachable(address: SocketAddr, error: DialError) -> CallError {
    match error {
        DialError::WrongPeer => CallError::WrongPeer { address },
        DialError::Connect(_)
        | DialError::Connection(_)
        | DialError::TimedOut
        | DialError::Tls(_)
        | DialError::Mismatch(_) => CallError::Unreachable { address, source: error.into() },
    }
}
