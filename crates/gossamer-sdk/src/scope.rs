//! What a request or a handler passes on to the registry, for work that goes on in another task.

use gossamer_wire::NodeId;

use crate::forwarding::{forwarded, forwarding_core};
use crate::{Delegation, client};

/// The user of the running request and the core that forwarded it, or the fences of the running handler. The default
/// has none of them: in it, the plugin acts for itself.
#[derive(Clone, Debug, Default)]
pub struct TaskScope {
    delegation: Delegation,
    core: Option<NodeId>,
    fences: String,
}

impl TaskScope {
    pub fn current() -> Self {
        Self { delegation: Delegation::current(), core: forwarding_core(), fences: client::fences() }
    }

    /// Runs `work` as if it were part of that request or handler.
    pub async fn run<T>(self, work: impl Future<Output = T>) -> T {
        let Self { delegation, core, fences } = self;
        delegation.scope(client::fenced(fences, forwarded(core, work))).await
    }
}
