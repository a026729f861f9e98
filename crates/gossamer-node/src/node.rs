//! A node with a certificate becomes a member of the cluster, and stays one when addresses change.

use std::path::{Path, PathBuf};

use futures::future::{BoxFuture, join};
use gossamer_cluster::{Calls, Cluster, Examiner, ExaminerSlot, StartError, Tuning};
use gossamer_identity::Identity;
use gossamer_wire::{Generation, Record};
use semver::Version;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::address::{Address, resolve_all};
use crate::cores::{self, Descriptions};
use crate::joining::Notes;
use crate::{Place, Presence};

/// What a node of any role has before it is a member.
#[derive(Debug)]
pub struct Start {
    pub identity: Identity,
    /// The node's data directory.
    pub directory: PathBuf,
    pub generation: Generation,
    pub version: Option<Version>,
    pub place: Place,
    pub tuning: Tuning,
    /// Filled once the node is a member.
    pub examiner_slot: ExaminerSlot,
}

/// A member. It announces nothing until its presence is changed.
#[derive(Debug)]
pub struct Node {
    pub presence: Presence,
    pub place: Place,
    pub cores: watch::Receiver<Descriptions>,
}

impl Start {
    /// Joins the cluster. Its tasks run on `tasks` until `stop` is cancelled.
    pub async fn join(
        self,
        calls: impl Calls,
        tasks: &TaskTracker,
        stop: CancellationToken,
    ) -> Result<Node, StartError> {
        let Self { identity, directory, generation, version, place, tuning, examiner_slot } = self;
        let bind = place.bind_for(place.network.bind);
        // Names are resolved again and again, and so are never seeds of the membership protocol.
        let fixed: Vec<Address> =
            place.network.seeds.iter().filter(|seed| !seed.is_name()).cloned().collect();
        let seeds = resolve_all(&fixed).await;
        let advertise = Some(place.advertised(bind, place.ip));
        let config = gossamer_cluster::Config {
            bind,
            advertise,
            seeds: seeds.clone(),
            directory: directory.join("cluster"),
            tuning,
        };
        let record = Record {
            node: identity.node(),
            revision: 0, // the cluster counts
            generation,
            role: identity.id().role, // peers accept no other
            version,
            service: None,
            announcement: None,
            route_table: None,
            leaving: false,
        };
        let is_supervised = record.role.plugin().is_some() && crate::settings::is_supervised();
        let cluster = config.join_supervised(&identity, record.clone(), calls, is_supervised)?;
        let examining =
            examiner_slot.begin(Examiner::new(identity, cluster.watch(), seeds).supervised(is_supervised));
        let (descriptions, cores) = watch::channel(Descriptions::new());
        let node = Node { presence: Presence::new(cluster.clone(), record), place: place.clone(), cores };
        let following = follow(cluster, place, &directory, descriptions);
        tasks.spawn(stop.run_until_cancelled_owned(join(examining, following)));
        Ok(node)
    }
}

/// Follows the node's own address and those of the cores.
fn follow(
    cluster: Cluster,
    place: Place,
    directory: &Path,
    descriptions: watch::Sender<Descriptions>,
) -> BoxFuture<'static, ()> {
    let notes = Notes::new(&directory.join("identity"));
    Box::pin(async move {
        tokio::join!(
            place.follow(&cluster),
            cores::search(&cluster, &place.network.seeds, &notes, place.network.is_core),
            cores::learn(&cluster, &notes, &descriptions),
        );
    })
}
