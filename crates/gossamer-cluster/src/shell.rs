//! The one task that owns the core: it receives events, passes them to the core and carries out the core's
//! instructions.

mod acceptor;
pub(crate) mod call_client;
mod call_server;
pub(crate) mod farewell;
mod frame;
#[cfg(test)]
mod golden_tests;
pub(crate) mod quic;
mod transport;

use std::{
    collections::BTreeSet,
    net::SocketAddr,
    sync::Arc,
    time::{Duration, Instant},
};

use bytes::Bytes;
use gossamer_identity::{Identity, Peer};
use gossamer_wire::{Generation, NodeId, Record, Role};
use quinn::{Connection, Endpoint};
use rand::rngs::StdRng;
use tokio::{
    sync::{mpsc, watch},
    time::{sleep, sleep_until, timeout},
};
use tokio_util::{sync::CancellationToken, task::TaskTracker};
use tracing::{debug, info, warn};

use self::{
    acceptor::Acceptor,
    call_client::Pool,
    call_server::CallServer,
    quic::{Close, DialError, Idle},
    transport::{Link, Message, Transport},
};
use crate::{
    cache::Addresses,
    calls::AnyCalls,
    membership::{Destination, Input, Membership, Output},
    meter,
    view::View,
};

/// How many events may wait for the task: a burst from a few hundred members. Further datagrams are dropped, and
/// streams wait.
const EVENTS_MAX: usize = 1_024;

/// How many connections that we made for calls may wait to be served.
const MADE_MAX: usize = 64;

/// How many events are handled before the timers are checked again.
const BURST: usize = 64;

/// How long the last gossip has to go out before the connections close.
const FAREWELL: Duration = Duration::from_millis(20);

/// How long shutting down may take after the goodbye.
const END_MAX: Duration = Duration::from_secs(2);

/// What reaches the task from the connections.
enum Event {
    /// Another node has dialled us.
    Linked(Link),
    /// Our own dial has finished.
    Dialled {
        to: Destination,
        result: Result<Link, DialError>,
    },
    Packet {
        from: NodeId,
        bytes: Bytes,
    },
    Letter {
        from: NodeId,
        bytes: Bytes,
    },
    Closed {
        node: NodeId,
        connection: usize,
        farewell: bool,
    },
    /// Somebody who has the node's key said goodbye for it.
    Ended {
        node: NodeId,
        generation: Generation,
    },
}

/// What the task shares with the handle and the disk.
pub(crate) struct Channels {
    pub(crate) records: watch::Receiver<Record>,
    /// Members that were seen at work.
    pub(crate) seen: mpsc::Receiver<NodeId>,
    /// Where this node is reached.
    pub(crate) address: watch::Receiver<SocketAddr>,
    /// Addresses at which members may be.
    pub(crate) greetings: mpsc::Receiver<Vec<SocketAddr>>,
    pub(crate) views: watch::Sender<Arc<View>>,
    pub(crate) remembered: watch::Sender<Arc<Addresses>>,
    /// Set by the handle: say goodbye and stop.
    pub(crate) leave: CancellationToken,
    /// Set by the task: everything has stopped.
    pub(crate) left: CancellationToken,
}

/// The one task.
pub(crate) struct Shell {
    core: Membership<StdRng>,
    transport: Transport,
    endpoint: Endpoint,
    events: mpsc::Receiver<Event>,
    /// Nodes that must not appear in any view here, whatever others gossip about them.
    evicted: watch::Receiver<Arc<BTreeSet<NodeId>>>,
    channels: Channels,
    role: Role,
    node: NodeId,
    stop: CancellationToken,
    tasks: TaskTracker,
}

/// What woke the task.
enum Wake {
    Event(Event),
    Record,
    /// A member was seen at work.
    Seen(NodeId),
    /// A node was evicted.
    Evicted,
    /// This node has another address.
    Moved,
    Greet(Vec<SocketAddr>),
    Time,
    /// Leave, with or without a goodbye.
    End {
        farewell: bool,
    },
}

// === impl Shell ===

impl Shell {
    /// Binds the endpoint, and returns the task to run and the connections for calls.
    pub(crate) fn new(
        core: Membership<StdRng>,
        endpoint: Endpoint,
        identity: &Identity,
        calls: Box<dyn AnyCalls>,
        channels: Channels,
    ) -> (Self, call_client::CallClient) {
        let (events, received) = mpsc::channel(EVENTS_MAX);
        let (made, to_answer) = mpsc::channel::<(Connection, Peer)>(MADE_MAX);
        let (tasks, stop, pool) = (TaskTracker::new(), CancellationToken::new(), Pool::default());
        let acceptor = Acceptor {
            endpoint: endpoint.clone(),
            call_server: Arc::new(CallServer::new(calls, identity.clone(), tasks.clone())),
            pool: pool.clone(),
            events: events.clone(),
            made: to_answer,
            tasks: tasks.clone(),
        };
        tasks.spawn(acceptor.run(stop.clone()));
        let id = identity.id();
        let transport = Transport::new(endpoint.clone(), identity.clone(), tasks.clone(), events);
        let call_client = call_client::CallClient::new(endpoint.clone(), identity.clone(), pool, made);
        let shell = Self {
            core,
            transport,
            evicted: identity.evicted(),
            endpoint,
            events: received,
            channels,
            role: id.role,
            node: id.node,
            stop,
            tasks,
        };
        (shell, call_client)
    }

    pub(crate) async fn run(mut self) {
        self.step(Input::Time);
        let farewell = loop {
            match self.wake().await {
                Wake::Event(event) => self.handle_event(event),
                Wake::Record => {
                    let record = self.channels.records.borrow_and_update().clone();
                    self.step(Input::Publish(record));
                }
                Wake::Evicted => self.remove_evicted(),
                Wake::Seen(node) => self.step(Input::Seen(node)),
                Wake::Moved => self.moved(),
                Wake::Greet(addresses) => {
                    let outputs = self.core.greet(addresses);
                    self.perform(outputs);
                }
                Wake::Time => {}
                Wake::End { farewell } => break farewell,
            }
            // What arrived while we were busy is read before a timer judges its senders.
            for _ in 0..BURST {
                let Ok(event) = self.events.try_recv() else { break };
                self.handle_event(event);
            }
            if self.core.deadline() <= now() {
                self.step(Input::Time);
                meter::health(self.core.health());
                meter::backlog(self.core.backlog());
            }
        };
        self.end(farewell).await;
    }

    async fn wake(&mut self) -> Wake {
        let deadline = self.core.deadline();
        tokio::select! { // the branches only name what happened
            biased;
            () = self.channels.leave.cancelled() => Wake::End { farewell: true },
            changed = self.channels.records.changed() => match changed {
                Ok(()) => Wake::Record,
                Err(_) => Wake::End { farewell: false }, // the handle was dropped
            },
            Ok(()) = self.evicted.changed() => Wake::Evicted,
            Ok(()) = self.channels.address.changed() => Wake::Moved,
            Some(addresses) = self.channels.greetings.recv() => Wake::Greet(addresses),
            Some(event) = self.events.recv() => Wake::Event(event),
            Some(node) = self.channels.seen.recv() => Wake::Seen(node),
            () = sleep_until(deadline.into()) => Wake::Time,
        }
    }

    fn handle_event(&mut self, event: Event) {
        match event {
            Event::Linked(link) => self.link(&link, None),
            Event::Dialled { to, result } => self.dialled(to, result),
            Event::Packet { from, bytes } => self.step(Input::Packet { from, bytes }),
            Event::Letter { from, bytes } => self.step(Input::Letter { from, bytes }),
            Event::Closed { node, connection, farewell } => {
                if self.transport.closed(node, connection) && farewell {
                    self.step(Input::Departed(node));
                }
            }
            Event::Ended { node, generation } => self.step(Input::Ended { node, generation }),
        }
    }

    fn dialled(&mut self, to: Destination, result: Result<Link, DialError>) {
        match result {
            Ok(link) => {
                self.link(&link, Some(to.address));
                self.transport.dialled(to, (link.peer.id.node != self.node).then_some(&link.connection));
            }
            Err(error) => {
                let error: &dyn std::error::Error = &error;
                debug!(address = %to.address, error, "Cannot reach a node");
                self.transport.dialled(to, None);
            }
        }
    }

    fn link(&mut self, link: &Link, dialled: Option<SocketAddr>) {
        let id = link.peer.id.clone();
        self.step(Input::Met { node: id.node, role: id.role, dialled });
        if id.node == self.node {
            debug!("We are our own seed");
            return quic::close(&link.connection, Close::Done);
        }
        self.transport.adopt(link);
    }

    /// Passes an input to the core and carries out the core's instructions.
    fn step(&mut self, input: Input) {
        let outputs = self.core.handle(input, now());
        self.perform(outputs);
    }

    /// Peers drop what comes over a connection from another address than the one that opened it.
    fn moved(&mut self) {
        let address = *self.channels.address.borrow_and_update();
        self.transport.doubt_all();
        let outputs = self.core.move_to(address, now());
        self.perform(outputs);
    }

    fn perform(&mut self, outputs: Vec<Output>) {
        for output in outputs {
            match output {
                Output::Packet { to, bytes } => self.send(to, Message::Packet(bytes)),
                Output::Letter { to, bytes } => self.send(to, Message::Letter(bytes)),
                Output::Changed(view) => self.show(view),
                Output::Suspected(node) => {
                    meter::suspected();
                    debug!(member = %node, "A member does not answer");
                }
                Output::Doubt(node) => self.transport.doubt(node),
                Output::Fault(fault) => {
                    meter::fault(fault);
                    debug!(fault = fault.as_str(), "Refused what a peer sent");
                }
            }
        }
    }

    fn send(&mut self, to: Destination, message: Message) {
        let peer = to.node.and_then(|node| self.core.view().get(node));
        let role = peer.and_then(|peer| peer.role());
        // What a core and a plugin say to each other must not wait for a handshake.
        let is_close = role.is_some_and(|role| (*role == Role::Core) != (self.role == Role::Core));
        self.transport.send(to, message, if is_close { Idle::Never } else { Idle::Long });
    }

    /// Tells others that the evicted nodes are gone, and removes these from every view from now on.
    fn remove_evicted(&mut self) {
        let evicted = Arc::clone(&self.evicted.borrow_and_update());
        for node in evicted.iter() {
            self.step(Input::Departed(*node));
        }
        self.show(Arc::clone(self.core.view()));
    }

    fn show(&mut self, view: Arc<View>) {
        let view = view.without(&self.evicted.borrow());
        log_changes(&self.channels.views.borrow(), &view);
        meter::members(view.members().count());
        self.channels.views.send_replace(view);
        let remembered = self.core.remembered();
        self.channels.remembered.send_if_modified(|kept| {
            let changed = **kept != *remembered;
            if changed {
                *kept = Arc::new(remembered.clone());
            }
            changed
        });
    }

    /// The only order in which a node leaves its cluster.
    async fn end(mut self, farewell: bool) {
        if farewell {
            self.step(Input::Leave); // 1. gossip tells the nodes without a connection to us
            sleep(FAREWELL).await;
        }
        let code = if farewell { Close::Leaving } else { Close::Done };
        self.endpoint.close((code as u32).into(), &[]); // 2. the close code tells those with one
        let Self { endpoint, events, channels, stop, tasks, transport, .. } = self;
        let Channels { remembered, left, .. } = channels;
        drop((events, transport, remembered)); // 3. nobody waits for us to listen; the disk gets the last members
        stop.cancel();
        tasks.close();
        if farewell && timeout(END_MAX, endpoint.wait_idle()).await.is_err() {
            warn!("Some peers did not receive the goodbye");
        }
        if farewell && timeout(END_MAX, tasks.wait()).await.is_err() {
            warn!(unfinished = tasks.len(), "Some calls were cut off");
        }
        left.cancel();
    }
}

fn log_changes(before: &View, after: &View) {
    for member in after.missing_in(before) {
        info!(member = %member.node, address = %member.address, "A member has joined");
    }
    for member in before.missing_in(after) {
        info!(member = %member.node, address = %member.address, "A member is gone");
    }
}

#[expect(clippy::disallowed_methods, reason = "the one place where the cluster reads the clock")]
pub(crate) fn now() -> Instant {
    Instant::now()
}
