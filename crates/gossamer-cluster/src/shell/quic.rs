//! The one QUIC endpoint of a process: its keys, its limits, and what a new connection must show.

use std::{
    net::{SocketAddr, UdpSocket},
    sync::Arc,
    time::Duration,
};

use gossamer_identity::{ClientAuth, Identity, Peer, server_name};
use gossamer_wire::{NodeId, alpn};
use quinn::{Connection, Endpoint, EndpointConfig, TransportConfig, VarInt, crypto};
use quinn_proto::HashedConnectionIdGenerator;
use rustls::pki_types::CertificateDer;
use sha2::{Digest as _, Sha256};

use crate::{
    calls::CALL_BYTES_MAX,
    error::StartError,
    meter, mismatches,
    welcome::{Unwelcome, until_barred},
};

/// How long a silent connection may live if somebody may be waiting for an answer over it: longer means waiting for the
/// dead.
pub(super) const IDLE: Duration = Duration::from_secs(15);

/// How long a silent connection for gossip may live. Each member writes to a few others per second, so that among 200
/// members a pair is in contact twice a minute. If the connection were closed in between, handshakes would be most of
/// what an idle mesh does. Nobody waits for the dead over it, since a member that fails a probe is dialled again. A few
/// peers per second are about 700 in this time, in a mesh of any size: fewer than [`CONNECTIONS_MAX`].
const IDLE_GOSSIP: Duration = Duration::from_secs(120);

/// How often a connection that must not go idle sends a keep-alive: twice within [`IDLE`], and once more in case one is
/// lost.
const KEEP_ALIVE: Duration = Duration::from_secs(5);

/// The round trip to a peer that is assumed before it is measured: that of a local network. With the usual third of a
/// second, a lost first packet costs a second.
const INITIAL_ROUND_TRIP: Duration = Duration::from_millis(30);

/// How many calls one peer may have open at a time on one connection.
const BIDIRECTIONAL_MAX: u8 = 64;

/// How many letters one peer may be sending at a time.
const UNIDIRECTIONAL_MAX: u8 = 32;

/// How many bytes of datagrams may wait to be sent or read, for one peer: a second of the busiest gossip.
const DATAGRAMS_BYTES_MAX: usize = 256 * 1024;

/// How many connections there may be in total, of every protocol and direction. A full mesh has up to 200 members; each
/// may have one connection for gossip and one for calls, and as many again for a while after it has moved.
const CONNECTIONS_MAX: usize = 1_024;

/// How many connections may be waiting to be accepted.
const INCOMING_MAX: usize = 512;

/// How long a dial may take before it counts as failed: several lost packets on a slow path.
const DIAL_MAX: Duration = Duration::from_secs(3);

/// How long a connection that we make may be idle before it closes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Idle {
    /// For [`IDLE`].
    Briefly,
    /// For [`IDLE_GOSSIP`].
    Long,
    /// The connection is kept alive: what is sent over it must wait neither for a handshake nor for the dead.
    Never,
}

/// The code with which a connection is closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Close {
    /// The node says goodbye.
    Leaving = 1,
    /// The other node is not the expected one, or may not be here.
    Refused = 2,
    /// The certificate that the other node showed has expired.
    Expired = 3,
    /// Nothing more to say.
    Done = 4,
    /// The other node was evicted, or the core that issued its certificate was.
    Evicted = 5,
    /// The other node has another protocol number. The reason is a [`Mismatch`] in words.
    Mismatch = 6,
}

/// Why no node was reached, or not the right one.
#[derive(Debug, thiserror::Error)]
pub(crate) enum DialError {
    #[error("cannot dial")]
    Connect(#[from] quinn::ConnectError),
    #[error("the connection failed")]
    Connection(#[from] quinn::ConnectionError),
    #[error("no answer within {} s", DIAL_MAX.as_secs())]
    TimedOut,
    #[error("the credentials cannot be used for QUIC")]
    Tls(#[from] crypto::rustls::NoInitialCipherSuite),
    #[error("the peer is not the one that was dialled")]
    WrongPeer,
    #[error(transparent)]
    Mismatch(#[from] Mismatch),
}

/// The other node has an earlier protocol number. Both nodes show these words.
#[derive(Debug, thiserror::Error)]
#[error(
    "a node with the protocol number {earlier} cannot work with one that has {}: stop all nodes, upgrade their \
     programs, build plugins in Rust again, and start them",
    alpn::NUMBER
)]
pub(crate) struct Mismatch {
    earlier: u32,
}

/// This node already has as many connections as it may have.
#[derive(Debug, thiserror::Error)]
#[error("this node has {CONNECTIONS_MAX} connections already")]
pub(crate) struct Crowded;

/// The HMAC-SHA-256 (RFC 2104) with which the endpoint proves to former peers that it has forgotten them.
struct ResetKey {
    inner: Sha256,
    outer: Sha256,
}

// === endpoint ===

/// Binds the socket. The keys are derived from the node's own, so that after a restart on the same address former peers
/// are told that their connections are gone. Without the same keys and the same address, they would send into a black
/// hole until [`IDLE`].
pub(crate) fn bind(address: SocketAddr, identity: &Identity) -> Result<Endpoint, StartError> {
    let server = server_config(identity).map_err(|error| StartError::Tls(Box::new(error)))?;
    let refused = |source| StartError::Bind { address, source };
    let socket = UdpSocket::bind(address).map_err(refused)?;
    let secret = identity.reset_key();
    let mut config = EndpointConfig::new(Arc::new(ResetKey::new(&secret)));
    let ids = connection_id_key(&secret);
    config.cid_generator(move || Box::new(HashedConnectionIdGenerator::from_key(ids)));
    Endpoint::new(config, Some(server), socket, Arc::new(quinn::TokioRuntime)).map_err(refused)
}

fn server_config(identity: &Identity) -> Result<quinn::ServerConfig, crypto::rustls::NoInitialCipherSuite> {
    // Optional, because JOIN is for nodes without a certificate; the acceptor refuses them for every other protocol.
    let tls = identity.server_config(&[alpn::GOSSIP, alpn::CALL, alpn::JOIN], ClientAuth::Optional);
    let mut tls = Arc::unwrap_or_clone(tls);
    tls.alpn_protocols = alpn::with_earlier_numbers(&tls.alpn_protocols);
    let crypto = crypto::rustls::QuicServerConfig::try_from(tls)?;
    let mut config = quinn::ServerConfig::with_crypto(Arc::new(crypto));
    // The dialling side decides how long it may be idle: the shorter time applies (RFC 9000, section 10.1).
    config.transport_config(transport(Idle::Long)).migration(false).max_incoming(INCOMING_MAX);
    Ok(config)
}

fn transport(idle: Idle) -> Arc<TransportConfig> {
    let idle_max = if idle == Idle::Long { IDLE_GOSSIP } else { IDLE };
    let mut config = TransportConfig::default();
    config
        .max_idle_timeout(quinn::IdleTimeout::try_from(idle_max).ok())
        .keep_alive_interval((idle == Idle::Never).then_some(KEEP_ALIVE))
        .initial_rtt(INITIAL_ROUND_TRIP)
        .max_concurrent_bidi_streams(BIDIRECTIONAL_MAX.into())
        .max_concurrent_uni_streams(UNIDIRECTIONAL_MAX.into())
        .receive_window(VarInt::try_from(2 * CALL_BYTES_MAX).unwrap_or(VarInt::MAX))
        .datagram_receive_buffer_size(Some(DATAGRAMS_BYTES_MAX))
        .datagram_send_buffer_size(DATAGRAMS_BYTES_MAX);
    Arc::new(config)
}

fn connection_id_key(secret: &[u8; 64]) -> u64 {
    let hash = Sha256::new().chain_update(b"gossamer quic connection ids").chain_update(secret).finalize();
    hash.iter().take(8).fold(0, |key, byte| (key << 8) | u64::from(*byte))
}

// === dialling ===

/// Dials an address as a member; the node that answers has a certificate of the mesh. `node` says which one it must be.
pub(crate) async fn dial(
    endpoint: &Endpoint,
    address: SocketAddr,
    node: Option<NodeId>,
    tls: Arc<rustls::ClientConfig>,
    idle: Idle,
) -> Result<(Connection, Peer), DialError> {
    let connection = connect(endpoint, address, tls, idle).await?;
    match peer_of(&connection) {
        Some(peer) if node.is_none_or(|node| node == peer.id.node) => Ok((connection, peer)),
        Some(_) | None => {
            close(&connection, Close::Refused);
            Err(DialError::WrongPeer)
        }
    }
}

/// Dials an address; the TLS configuration decides whom to trust.
pub(crate) async fn connect(
    endpoint: &Endpoint,
    address: SocketAddr,
    tls: Arc<rustls::ClientConfig>,
    idle: Idle,
) -> Result<Connection, DialError> {
    let mut tls = Arc::unwrap_or_clone(tls);
    tls.alpn_protocols = alpn::with_earlier_numbers(&tls.alpn_protocols);
    let crypto = crypto::rustls::QuicClientConfig::try_from(tls)?;
    let mut config = quinn::ClientConfig::new(Arc::new(crypto));
    config.transport_config(transport(idle));
    let connecting = endpoint.connect_with(config, address, &server_name().to_str())?;
    let connection = tokio::time::timeout(DIAL_MAX, connecting).await.map_err(|_| DialError::TimedOut)??;
    require_same_number(&connection)?;
    Ok(connection)
}

// === connections ===

/// Every new connection passes here. Of two nodes with different numbers, the later one closes it, and tells why.
pub(crate) fn require_same_number(connection: &Connection) -> Result<(), Mismatch> {
    let number = protocol_of(connection).and_then(|name| alpn::number_of(&name));
    let Some(earlier) = number.filter(|number| *number != alpn::NUMBER) else { return Ok(()) };
    let mismatch = Mismatch { earlier };
    meter::refused("protocol");
    // A node without a certificate could be anybody.
    if let Some(peer) = peer_of(connection) {
        mismatches::note(&peer.id.role, &mismatch);
    }
    connection.close(VarInt::from_u32(Close::Mismatch as u32), mismatch.to_string().as_bytes());
    Err(mismatch)
}

/// Whether there is no room for one more connection.
pub(crate) fn is_crowded(endpoint: &Endpoint) -> bool {
    let open = endpoint.open_connections();
    meter::open_connections(open);
    open >= CONNECTIONS_MAX
}

/// The node at the other end, according to the certificate that TLS has verified. `None` if it has no certificate.
pub(crate) fn peer_of(connection: &Connection) -> Option<Peer> {
    let chain = connection.peer_identity()?.downcast::<Vec<CertificateDer<'static>>>().ok()?;
    Peer::from_chain(&chain).ok()
}

/// The protocol that both ends agreed on.
pub(crate) fn protocol_of(connection: &Connection) -> Option<Vec<u8>> {
    let data = connection.handshake_data()?.downcast::<crypto::rustls::HandshakeData>().ok()?;
    data.protocol
}

pub(crate) fn close(connection: &Connection, code: Close) {
    connection.close(VarInt::from_u32(code as u32), &[]);
}

/// Whether the other end closed the connection with this code.
pub(crate) fn is_closed_with(reason: &quinn::ConnectionError, code: Close) -> bool {
    let code = VarInt::from_u32(code as u32);
    matches!(reason, quinn::ConnectionError::ApplicationClosed(close) if close.error_code == code)
}

/// QUIC error codes from here to 0x1ff are TLS alerts (RFC 9001, section 4.8).
pub(crate) const TLS_ALERTS: std::ops::Range<u64> = 0x100..0x200;

/// Whether the other end closed the connection because of who we are: its close code says so, or its TLS refused our
/// certificate.
pub(crate) fn is_turned_away(reason: &quinn::ConnectionError) -> bool {
    match reason {
        quinn::ConnectionError::ApplicationClosed(_) => is_closed_with(reason, Close::Evicted),
        quinn::ConnectionError::ConnectionClosed(close) => TLS_ALERTS.contains(&u64::from(close.error_code)),
        quinn::ConnectionError::VersionMismatch
        | quinn::ConnectionError::TransportError(_)
        | quinn::ConnectionError::Reset
        | quinn::ConnectionError::TimedOut
        | quinn::ConnectionError::LocallyClosed
        | quinn::ConnectionError::CidsExhausted => false,
    }
}

/// Closes the connection once the peer is no longer welcome; returns when it has closed for any reason.
pub(crate) async fn until_closed(
    connection: &Connection,
    identity: &Identity,
    peer: &Peer,
) -> quinn::ConnectionError {
    let unwelcome = tokio::select! {
        reason = connection.closed() => return reason,
        unwelcome = until_barred(identity, peer) => unwelcome,
    };
    close(connection, Close::from(unwelcome));
    connection.closed().await
}

impl From<Unwelcome> for Close {
    fn from(unwelcome: Unwelcome) -> Self {
        match unwelcome {
            Unwelcome::Expired => Self::Expired,
            Unwelcome::Evicted => Self::Evicted,
        }
    }
}

// === impl ResetKey ===

impl ResetKey {
    fn new(secret: &[u8; 64]) -> Self {
        Self {
            inner: Sha256::new_with_prefix(secret.map(|byte| byte ^ 0x36)),
            outer: Sha256::new_with_prefix(secret.map(|byte| byte ^ 0x5c)),
        }
    }

    fn hash(&self, data: &[u8]) -> [u8; 32] {
        let inner = self.inner.clone().chain_update(data).finalize();
        self.outer.clone().chain_update(inner).finalize().into()
    }
}

impl crypto::HmacKey for ResetKey {
    fn sign(&self, data: &[u8], signature_out: &mut [u8]) {
        for (out, byte) in signature_out.iter_mut().zip(self.hash(data)) {
            *out = byte;
        }
    }

    fn signature_len(&self) -> usize {
        32
    }

    fn verify(&self, data: &[u8], signature: &[u8]) -> Result<(), crypto::CryptoError> {
        // Every byte is compared, so that the time taken does not reveal where they differ.
        let differs = self
            .hash(data)
            .iter()
            .zip(signature)
            .fold(0, |differs, (ours, theirs)| differs | (ours ^ theirs));
        if differs == 0 && signature.len() == self.signature_len() {
            Ok(())
        } else {
            Err(crypto::CryptoError)
        }
    }
}
