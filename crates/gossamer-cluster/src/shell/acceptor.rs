//! Incoming connections: who may speak which protocol.

use std::{sync::Arc, time::Duration};

use gossamer_identity::Peer;
use gossamer_wire::alpn;
use quinn::{Connection, Endpoint, Incoming};
use tokio::{
    sync::{Semaphore, mpsc},
    time::timeout,
};
use tokio_util::{sync::CancellationToken, task::TaskTracker};
use tracing::debug;

use super::{
    Event,
    call_client::Pool,
    call_server::CallServer,
    quic::{self, Close},
    transport::Link,
};
use crate::meter;

/// How many handshakes may run at a time; further ones are refused. Each costs about a millisecond of one processor.
const HANDSHAKES_MAX: usize = 256;

/// From how many handshakes on a client must first prove that its address can be reached.
const HANDSHAKES_CALM: usize = HANDSHAKES_MAX / 4;

/// How long a handshake may take.
const HANDSHAKE_MAX: Duration = Duration::from_secs(5);

/// Accepts the connections of the endpoint.
pub(super) struct Acceptor {
    pub(super) endpoint: Endpoint,
    pub(super) call_server: Arc<CallServer>,
    pub(super) pool: Pool,
    pub(super) events: mpsc::Sender<Event>,
    /// Connections for calls that we have made; the other end may call over them, too.
    pub(super) made: mpsc::Receiver<(Connection, Peer)>,
    pub(super) tasks: TaskTracker,
}

/// What a handshake needs from [`Acceptor`].
struct Dispatcher {
    call_server: Arc<CallServer>,
    pool: Pool,
    events: mpsc::Sender<Event>,
}

// === impl Acceptor ===

impl Acceptor {
    pub(super) async fn run(self, stop: CancellationToken) {
        let Self { endpoint, call_server, pool, events, mut made, tasks } = self;
        let handshakes = Arc::new(Semaphore::new(HANDSHAKES_MAX));
        let dispatcher = Arc::new(Dispatcher { call_server, pool, events });
        loop {
            tokio::select! {
                () = stop.cancelled() => return,
                Some((connection, peer)) = made.recv() => {
                    tasks.spawn(Arc::clone(&dispatcher.call_server).serve_member(connection, peer));
                }
                incoming = endpoint.accept() => match incoming {
                    Some(incoming) if quic::is_crowded(&endpoint) => {
                        meter::refused("connections");
                        incoming.refuse();
                    }
                    Some(incoming) => greet(incoming, &handshakes, &dispatcher, &tasks),
                    None => return,
                },
            }
        }
    }
}

/// Begins a handshake, unless there are too many.
fn greet(incoming: Incoming, handshakes: &Arc<Semaphore>, dispatcher: &Arc<Dispatcher>, tasks: &TaskTracker) {
    let Ok(permit) = Arc::clone(handshakes).try_acquire_owned() else {
        meter::refused("handshakes");
        return incoming.refuse();
    };
    let busy = HANDSHAKES_MAX - handshakes.available_permits() > HANDSHAKES_CALM;
    if busy && incoming.may_retry() && !incoming.remote_address_validated() {
        return drop(incoming.retry());
    }
    let dispatcher = Arc::clone(dispatcher);
    tasks.spawn(async move {
        let Ok(connecting) = incoming.accept() else { return };
        let connection = timeout(HANDSHAKE_MAX, connecting).await;
        drop(permit);
        match connection {
            Ok(Ok(connection)) => dispatcher.dispatch(connection).await,
            Ok(Err(error)) => debug!(%error, "A handshake failed"),
            Err(_) => debug!("A handshake took too long"),
        }
    });
}

// === impl Dispatcher ===

impl Dispatcher {
    /// Only joining nodes need no certificate.
    async fn dispatch(&self, connection: Connection) {
        if quic::require_same_number(&connection).is_err() {
            return;
        }
        let protocol = quic::protocol_of(&connection);
        let call_server = || Arc::clone(&self.call_server);
        match (protocol.as_deref(), quic::peer_of(&connection)) {
            (Some(alpn::JOIN), _) => call_server().serve_stranger(connection).await,
            (Some(alpn::GOSSIP), Some(peer)) => {
                drop(self.events.send(Event::Linked(Link { peer: Arc::new(peer), connection })).await);
            }
            (Some(alpn::CALL), Some(peer)) => {
                self.pool.keep(&peer, connection.clone());
                call_server().serve_member(connection, peer).await;
            }
            (Some(_) | None, _) => {
                meter::refused("stranger");
                debug!(address = %connection.remote_address(), "Refused a connection without a certificate");
                quic::close(&connection, Close::Refused);
            }
        }
    }
}
