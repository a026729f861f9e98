//! The instances of the same plugin, and how to notice that they have changed.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use gossamer_cluster::Cluster;
use gossamer_wire::Role;

use crate::Inbox;

/// The live instances of this plugin, including this one. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Instances {
    /// None in a process without a mesh, which is always alone.
    cluster: Option<(Cluster, Role, Inbox)>,
}

/// Identifies one set of live instances, in their current generations.
///
/// Events of a repository go to the instance that owns it, and ownership changes with the set. So a plugin that finds a
/// different epoch than before may have missed events that went to another instance. The epoch also changes when the
/// registry or this instance went back in time. Epochs are not comparable across restarts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Epoch(u64);

// === impl Instances ===

impl Instances {
    pub(crate) fn of(cluster: Cluster, role: Role, inbox: Inbox) -> Self {
        Self { cluster: Some((cluster, role, inbox)) }
    }

    pub(crate) fn alone() -> Self {
        Self { cluster: None }
    }

    pub(crate) fn is_in_mesh(&self) -> bool {
        self.cluster.is_some()
    }

    /// The epoch of the current set.
    pub fn epoch(&self) -> Epoch {
        let mut hasher = DefaultHasher::new();
        if let Some((cluster, role, inbox)) = &self.cluster {
            inbox.recoveries().hash(&mut hasher);
            // In the order of their ids.
            for member in cluster.view().having(role) {
                let generation = member.record.as_ref().map(|record| record.generation);
                (member.node, generation, member.is_leaving()).hash(&mut hasher);
            }
        }
        Epoch(hasher.finish())
    }
}
