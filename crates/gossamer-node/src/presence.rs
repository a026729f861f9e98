//! This node's own gossip record, and the only way to change it.

use std::sync::{Arc, Mutex, PoisonError};

use gossamer_cluster::{Cluster, PublishError};
use gossamer_wire::Record;
use tracing::debug;

/// This node's own record. Cheap to clone; all clones change the same one.
#[derive(Clone, Debug)]
pub struct Presence {
    cluster: Cluster,
    record: Arc<Mutex<Record>>,
}

// === impl Presence ===

impl Presence {
    /// `record` is the one that this node joined with.
    pub fn new(cluster: Cluster, record: Record) -> Self {
        Self { cluster, record: Arc::new(Mutex::new(record)) }
    }

    /// The cluster that the record is gossiped to.
    pub fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// Changes the record and gossips it, unless the node has left.
    pub fn change(&self, change: impl FnOnce(&mut Record)) {
        if let Err(error) = self.try_change(change) {
            debug!(%error, "Cannot gossip a change of this node");
        }
    }

    pub fn try_change(&self, change: impl FnOnce(&mut Record)) -> Result<(), PublishError> {
        let mut record = self.record.lock().unwrap_or_else(PoisonError::into_inner);
        change(&mut record);
        // Published under the lock, so that an older record cannot replace a newer one.
        self.cluster.publish(record.clone())
    }
}
