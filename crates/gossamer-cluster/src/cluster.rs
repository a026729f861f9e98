//! The handle on a node's place in its cluster, and how the node joins.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use gossamer_identity::Identity;
use gossamer_wire::{NodeId, Record, Role};
use rand::{SeedableRng, rngs::StdRng};
use tokio::sync::{mpsc, watch};
use tokio_util::{sync::CancellationToken, task::TaskTracker};
use tracing::info;

use crate::{
    cache,
    calls::{AnyCalls, Calls},
    config::Config,
    error::{CallError, PublishError, StartError},
    membership::{Membership, Presence, RECORD_BYTES_MAX, Start},
    shell::{self, Channels, Shell, call_client::CallClient, quic},
    sightings::{SIGHTINGS_MAX, Sightings},
    view::{Member, View},
};

/// A run begins below this revision: half of what members believe of a node that they only hear about.
const FIRST_REVISIONS: u64 = 1 << 31;

/// A node's place in its cluster. Cheap to clone.
///
/// When the last clone is dropped, the node falls silent, as if it had been killed; [`Cluster::leave`] says goodbye.
#[derive(Clone, Debug)]
pub struct Cluster {
    inner: Arc<Inner>,
}

#[derive(Debug)]
struct Inner {
    address: watch::Sender<SocketAddr>,
    greetings: mpsc::Sender<Vec<SocketAddr>>,
    node: NodeId,
    views: watch::Receiver<Arc<View>>,
    records: watch::Sender<Record>,
    call_client: CallClient,
    sightings: Sightings,
    leave: CancellationToken,
    left: CancellationToken,
}

// === impl Config ===

impl Config {
    /// Joins the cluster. Returns as soon as the socket is bound; the view shows whether other members were found.
    /// `record` is what this node announces about itself, and `calls` answers the calls of other nodes.
    pub async fn join(
        self,
        identity: Identity,
        record: Record,
        calls: impl Calls,
    ) -> Result<Cluster, StartError> {
        self.start(&identity, record, Box::new(calls), false)
    }

    /// Like [`join`](Self::join). A supervised node probes less while nothing happens.
    #[doc(hidden)]
    pub fn join_supervised(
        self,
        identity: &Identity,
        record: Record,
        calls: impl Calls,
        is_supervised: bool,
    ) -> Result<Cluster, StartError> {
        self.start(identity, record, Box::new(calls), is_supervised)
    }

    /// Neither generic nor `async`, so that it and the tasks that it spawns are compiled in this crate only.
    fn start(
        self,
        identity: &Identity,
        mut record: Record,
        calls: Box<dyn AnyCalls>,
        is_supervised: bool,
    ) -> Result<Cluster, StartError> {
        self.tuning.check()?;
        if record.node != identity.node() {
            return Err(StartError::ForeignRecord);
        }
        record.revision = record.revision.max(first_revision());
        check_length(&record)?;
        let remembered = cache::load(&self.directory).map_err(StartError::Directory)?;
        let endpoint = quic::bind(self.bind, identity)?;
        let bound =
            endpoint.local_addr().map_err(|source| StartError::Bind { address: self.bind, source })?;
        let address = self.advertised(bound)?;
        let Self { bind: _, advertise: _, seeds, directory, tuning } = self;

        let presence = Presence::new(record.node, address, record.generation.get());
        let start = Start { presence, record: record.clone(), seeds, remembered: remembered.clone(), tuning };
        let mut core = Membership::new(start, StdRng::from_rng(&mut rand::rng()), shell::now());
        if is_supervised {
            core.set_supervised();
        }

        let (views, view) = watch::channel(Arc::clone(core.view()));
        let (remembered, to_keep) = watch::channel(Arc::new(remembered));
        let (records, to_publish) = watch::channel(record);
        let (leave, left) = (CancellationToken::new(), CancellationToken::new());
        let (to_core, seen) = mpsc::channel(SIGHTINGS_MAX);
        let sightings = Sightings::new(to_core);
        let (moves, moved) = watch::channel(address);
        let (greetings, to_greet) = mpsc::channel(1);
        let channels = Channels {
            address: moved,
            greetings: to_greet,
            records: to_publish,
            seen,
            views,
            remembered,
            leave: leave.clone(),
            left: left.clone(),
        };
        let node = identity.node();
        let (shell, call_client) = Shell::new(core, endpoint, identity, calls, channels);
        let tasks = TaskTracker::new();
        tasks.spawn(cache::keep(directory, to_keep));
        tasks.spawn(shell.run());
        info!(%node, %address, "Joining the cluster");
        Ok(Cluster {
            inner: Arc::new(Inner {
                address: moves,
                greetings,
                node,
                views: view,
                records,
                call_client,
                sightings,
                leave,
                left,
            }),
        })
    }
}

// === impl Cluster ===

impl Cluster {
    pub fn node(&self) -> NodeId {
        self.inner.node
    }

    /// The address that others dial.
    pub fn local_addr(&self) -> SocketAddr {
        *self.inner.address.borrow()
    }

    /// Follows the address that others dial.
    pub fn watch_address(&self) -> watch::Receiver<SocketAddr> {
        self.inner.address.subscribe()
    }

    /// Tells the others to dial this address from now on. The bound socket must receive what is sent there.
    pub fn move_to(&self, address: SocketAddr) {
        if self.inner.address.send_if_modified(|present| std::mem::replace(present, address) != address) {
            self.inner.call_client.close_all();
        }
    }

    /// Looks once for members at these addresses, as at seeds. Dropped if the last ones have not been taken yet.
    pub fn greet(&self, addresses: Vec<SocketAddr>) {
        drop(self.inner.greetings.try_send(addresses));
    }

    /// Who is in the cluster now.
    pub fn view(&self) -> Arc<View> {
        Arc::clone(&self.inner.views.borrow())
    }

    /// Follows the changes of who is in the cluster.
    pub fn watch(&self) -> watch::Receiver<Arc<View>> {
        self.inner.views.clone()
    }

    /// Announces a new record of this node. The revision is set here; of several records in quick succession, only the
    /// last one is gossiped.
    pub fn publish(&self, record: Record) -> Result<(), PublishError> {
        check_length(&record)?;
        if record.node != self.inner.node {
            return Err(PublishError::Foreign);
        }
        if self.inner.leave.is_cancelled() {
            return Err(PublishError::Left);
        }
        self.inner.records.send(record).map_err(|_| PublishError::Left)
    }

    /// Calls a member. The node that answers has proved to be that member.
    pub async fn call(&self, node: NodeId, method: &str, request: Bytes) -> Result<Bytes, CallError> {
        let member = self.view().get(node).cloned().ok_or(CallError::Unknown(node))?;
        self.ask(&member, method, request).await
    }

    /// Like [`Cluster::call`], but the node that answers must also have this role in its certificate, whatever it says
    /// about itself.
    pub async fn call_having(
        &self,
        node: NodeId,
        role: Role,
        method: &str,
        request: Bytes,
    ) -> Result<Bytes, CallError> {
        let mut member = self.view().get(node).cloned().ok_or(CallError::Unknown(node))?;
        Arc::make_mut(&mut member).certified = Some(role);
        self.ask(&member, method, request).await
    }

    async fn ask(&self, member: &Member, method: &str, request: Bytes) -> Result<Bytes, CallError> {
        let answer = self.inner.call_client.call(member, method, &request).await;
        if matches!(answer, Ok(_) | Err(CallError::Refused(_))) {
            self.seen(member.node);
        }
        answer
    }

    /// Reports that a member was seen at work: it has just answered a request, over any protocol. Such a member is not
    /// given up because another node could not reach it. Cheap enough to call for every request.
    pub fn seen(&self, node: NodeId) {
        self.inner.sightings.add(node, shell::now());
    }

    /// Says goodbye, so that the others know at once, and stops. May be called again.
    pub async fn leave(&self) {
        self.inner.leave.cancel();
        self.inner.left.cancelled().await;
    }
}

/// A node whose disk was restored repeats a generation. If it repeated the revisions too, members would take its record
/// for the one that they have, such as its last farewell. The clock need not be right: a lower revision is outbid.
fn first_revision() -> u64 {
    let millis = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis();
    u64::try_from(millis).unwrap_or_default() % FIRST_REVISIONS
}

fn check_length(record: &Record) -> Result<(), PublishError> {
    let bytes = Record { revision: record.revision.max(FIRST_REVISIONS), ..record.clone() }.encode().len();
    if bytes > RECORD_BYTES_MAX { Err(PublishError::TooLong { bytes }) } else { Ok(()) }
}

#[cfg(test)]
mod tests;
