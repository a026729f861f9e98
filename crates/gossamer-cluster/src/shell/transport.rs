//! Sends packets and letters to peers, over the existing connection or over one that is dialled for them.

use std::{
    collections::{HashMap, VecDeque},
    sync::Arc,
    time::Duration,
};

use bytes::{Buf, Bytes};
use gossamer_identity::{Identity, Peer};
use gossamer_wire::{Generation, NodeId, alpn};
use quinn::{Connection, Endpoint};
use tokio::sync::{Semaphore, mpsc};
use tokio_util::{
    sync::{CancellationToken, DropGuard},
    task::TaskTracker,
};
use tracing::debug;

use super::{
    Event,
    quic::{self, Close, DialError, IDLE, Idle},
};
use crate::{
    membership::{Destination, LETTER_BYTES_MAX, PACKET_BYTES_MAX},
    meter,
};

/// How much may wait for one dial: what SWIM sends to one node in that time.
const WAITING_MAX: usize = 32;

/// How many dials there may be at a time, including those that wait for their turn.
const DIALS_MAX: usize = 64;

/// How many of them may be in their handshake at a time. When many nodes join at once, some of them then soon know
/// everybody, instead of all being late for everybody.
const HANDSHAKES_MAX: usize = 16;

/// How many letters may be in transit at a time.
const LETTERS_MAX: usize = 256;

/// How long one letter may take, in either direction.
const LETTER_MAX: Duration = Duration::from_secs(10);

/// The first byte of a stream says what it carries.
pub(super) const KIND_PACKET: u8 = 0;
pub(super) const KIND_LETTER: u8 = 1;
/// The run of this node that follows as a number is over. A receiver that has read it closes the connection.
pub(super) const KIND_FAREWELL: u8 = 2;

/// Something to send to one peer.
#[derive(Clone, Debug)]
pub(super) enum Message {
    Packet(Bytes),
    Letter(Bytes),
}

/// A connection with the GOSSIP protocol, and the peer at its other end.
#[derive(Clone, Debug)]
pub(super) struct Link {
    pub(super) peer: Arc<Peer>,
    pub(super) connection: Connection,
}

/// The connections of a node, by peer. Owned by the one task.
pub(super) struct Transport {
    endpoint: Endpoint,
    identity: Identity,
    links: HashMap<NodeId, InUse>,
    dials: HashMap<Destination, VecDeque<Message>>,
    handshakes: Arc<Semaphore>,
    letters: Arc<Semaphore>,
    tasks: TaskTracker,
    events: mpsc::Sender<Event>,
}

/// The connection over which we send to a peer. Its reader is notified when this is dropped.
struct InUse {
    connection: Connection,
    _until: DropGuard,
}

// === impl Transport ===

impl Transport {
    pub(super) fn new(
        endpoint: Endpoint,
        identity: Identity,
        tasks: TaskTracker,
        events: mpsc::Sender<Event>,
    ) -> Self {
        Self {
            endpoint,
            identity,
            tasks,
            events,
            links: HashMap::new(),
            dials: HashMap::new(),
            handshakes: Arc::new(Semaphore::new(HANDSHAKES_MAX)),
            letters: Arc::new(Semaphore::new(LETTERS_MAX)),
        }
    }

    /// Sends a message, or queues it until a dial has finished. Nothing is promised: what cannot be sent is counted
    /// and dropped.
    pub(super) fn send(&mut self, to: Destination, message: Message, idle: Idle) {
        let known = to.node.and_then(|node| self.links.get(&node)).map(|link| &link.connection);
        match known.filter(|connection| connection.close_reason().is_none()) {
            Some(connection) => self.send_over(connection.clone(), message),
            None => self.send_by_dial(to, message, idle),
        }
    }

    /// Starts to use a new connection. The newest one is the one that the peer has not forgotten.
    pub(super) fn adopt(&mut self, link: &Link) {
        let node = link.peer.id.node;
        let replaced = CancellationToken::new();
        let in_use = InUse { connection: link.connection.clone(), _until: replaced.clone().drop_guard() };
        if let Some(older) = self.links.insert(node, in_use) {
            let older = older.connection.stable_id();
            debug!(peer = %node, older, "A newer connection replaces the previous one");
        }
        self.tasks.spawn(read(link.clone(), self.identity.clone(), replaced, self.events.clone()));
        meter::connections(self.links.len());
    }

    /// A dial has finished: what waited for it is sent, or lost.
    pub(super) fn dialled(&mut self, to: Destination, connection: Option<&Connection>) {
        let waiting = self.dials.remove(&to).unwrap_or_default();
        match connection {
            Some(connection) => {
                for message in waiting {
                    self.send_over(connection.clone(), message);
                }
            }
            None => meter::dropped("unreachable", waiting.len()),
        }
    }

    /// A connection has closed. Returns whether the peer has no newer one.
    pub(super) fn closed(&mut self, node: NodeId, connection: usize) -> bool {
        let newer = self.links.get(&node).is_some_and(|link| link.connection.stable_id() != connection);
        if !newer {
            self.links.remove(&node);
            meter::connections(self.links.len());
        }
        !newer
    }

    /// Dials again when there is something to send: the connection may be dead, although it is still open.
    pub(super) fn doubt(&mut self, node: NodeId) {
        self.links.remove(&node);
    }

    pub(super) fn doubt_all(&mut self) {
        self.links.clear();
    }

    fn send_over(&self, connection: Connection, message: Message) {
        meter::sent(message.len());
        let (kind, bytes) = match message {
            Message::Packet(bytes)
                if connection.max_datagram_size().is_some_and(|max| bytes.len() <= max) =>
            {
                if connection.send_datagram(bytes).is_err() {
                    meter::dropped("unsendable", 1);
                }
                return;
            }
            Message::Packet(bytes) => (KIND_PACKET, bytes),
            Message::Letter(bytes) => (KIND_LETTER, bytes),
        };
        let Ok(permit) = Arc::clone(&self.letters).try_acquire_owned() else {
            return meter::dropped("letters", 1);
        };
        self.tasks.spawn(async move {
            let written = tokio::time::timeout(LETTER_MAX, write(&connection, kind, &bytes)).await;
            if !matches!(written, Ok(Ok(()))) {
                meter::dropped("unsendable", 1);
            }
            drop(permit);
        });
    }

    fn send_by_dial(&mut self, to: Destination, message: Message, idle: Idle) {
        if let Some(waiting) = self.dials.get_mut(&to) {
            if waiting.len() >= WAITING_MAX {
                waiting.pop_front();
                meter::dropped("waiting", 1);
            }
            return waiting.push_back(message);
        }
        if self.dials.len() >= DIALS_MAX {
            return meter::dropped("dials", 1);
        }
        if quic::is_crowded(&self.endpoint) {
            return meter::dropped("connections", 1);
        }
        self.dials.insert(to, VecDeque::from([message]));
        let (endpoint, identity, events) =
            (self.endpoint.clone(), self.identity.clone(), self.events.clone());
        let handshakes = Arc::clone(&self.handshakes);
        self.tasks.spawn(async move {
            let _turn = handshakes.acquire().await;
            let tls = identity.client_config(&[alpn::GOSSIP]);
            let dialled = quic::dial(&endpoint, to.address, to.node, tls, idle).await;
            meter::dialled(dialled.is_ok());
            if matches!(&dialled, Err(DialError::Connection(reason)) if quic::is_turned_away(reason)) {
                identity.turned_away();
            }
            let result = dialled.map(|(connection, peer)| Link { peer: Arc::new(peer), connection });
            drop(events.send(Event::Dialled { to, result }).await);
        });
    }
}

// === impl Message ===

impl Message {
    fn len(&self) -> usize {
        match self {
            Self::Packet(bytes) | Self::Letter(bytes) => bytes.len(),
        }
    }
}

async fn write(connection: &Connection, kind: u8, bytes: &[u8]) -> Result<(), quinn::WriteError> {
    let mut stream = connection.open_uni().await?;
    stream.write_all(&[kind]).await?;
    stream.write_all(bytes).await?;
    drop(stream.finish());
    Ok(())
}

/// Tells the peer that this run of the node that opened the connection is over; returns whether the peer has heard it.
pub(super) async fn take_leave(connection: &Connection, generation: Generation) -> bool {
    if write(connection, KIND_FAREWELL, &generation.get().to_be_bytes()).await.is_err() {
        return false;
    }
    quic::is_closed_with(&connection.closed().await, Close::Done)
}

/// Reads everything that comes over a link until it closes, and reports its end. The peer may continue to use it after
/// it was replaced.
async fn read(link: Link, identity: Identity, replaced: CancellationToken, events: mpsc::Sender<Event>) {
    let Link { peer, connection } = link;
    let node = peer.id.node;
    let reason = tokio::select! {
        reason = quic::until_closed(&connection, &identity, &peer) => reason,
        reason = read_datagrams(&connection, node, &events) => reason,
        reason = read_streams(&connection, node, &events) => reason,
        reason = until_left(&connection, &replaced) => reason,
    };
    if quic::is_turned_away(&reason) {
        identity.turned_away();
    }
    let farewell = quic::is_closed_with(&reason, Close::Leaving);
    debug!(peer = %node, %reason, "A connection ended");
    drop(events.send(Event::Closed { node, connection: connection.stable_id(), farewell }).await);
}

/// Closes a connection that was replaced, once nothing has been sent over it for [`IDLE`]. Keep-alives do not count.
async fn until_left(connection: &Connection, replaced: &CancellationToken) -> quinn::ConnectionError {
    replaced.cancelled().await;
    let heard = || {
        let frames = connection.stats().frame_rx;
        frames.datagram + frames.stream
    };
    let mut before = heard();
    loop {
        tokio::time::sleep(IDLE).await;
        let now = heard();
        if now == before {
            quic::close(connection, Close::Done);
            return connection.closed().await;
        }
        before = now;
    }
}

async fn read_datagrams(
    connection: &Connection,
    from: NodeId,
    events: &mpsc::Sender<Event>,
) -> quinn::ConnectionError {
    loop {
        let bytes = match connection.read_datagram().await {
            Ok(bytes) => bytes,
            Err(reason) => return reason,
        };
        meter::received(bytes.len());
        if events.try_send(Event::Packet { from, bytes }).is_err() {
            meter::dropped("busy", 1); // a datagram may be lost; its reader must not fall behind
        }
    }
}

/// Reads one stream after the other: a peer that sends its letters slowly delays only its own.
async fn read_streams(
    connection: &Connection,
    from: NodeId,
    events: &mpsc::Sender<Event>,
) -> quinn::ConnectionError {
    loop {
        let mut stream = match connection.accept_uni().await {
            Ok(stream) => stream,
            Err(reason) => return reason,
        };
        let read = tokio::time::timeout(LETTER_MAX, stream.read_to_end(LETTER_BYTES_MAX + 1)).await;
        let Ok(Ok(content)) = read else {
            meter::dropped("unreadable", 1);
            continue;
        };
        meter::received(content.len());
        let mut bytes = Bytes::from(content);
        let kind = bytes.split_to(bytes.len().min(1));
        let event = match kind.first() {
            Some(&KIND_PACKET) if bytes.len() <= PACKET_BYTES_MAX => Event::Packet { from, bytes },
            Some(&KIND_LETTER) => Event::Letter { from, bytes },
            Some(&KIND_FAREWELL) if bytes.len() == size_of::<u64>() => {
                let generation = Generation::new(bytes.get_u64());
                drop(events.send(Event::Ended { node: from, generation }).await);
                quic::close(connection, Close::Done);
                return connection.closed().await;
            }
            Some(_) | None => {
                meter::dropped("unreadable", 1);
                continue;
            }
        };
        drop(events.send(event).await);
    }
}
