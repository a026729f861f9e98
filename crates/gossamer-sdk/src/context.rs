//! What a plugin receives when it starts.

use std::path::PathBuf;

use futures::future::BoxFuture;
use gossamer_wire::{MeshName, NodeId};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::{Database, Delegation, Inbox, Instances, RegistryClient};

/// What a plugin receives when it starts. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Context {
    /// The id of this instance, which lasts as long as its data directory.
    pub node: NodeId,
    pub mesh: MeshName,
    /// A client of the mesh's registry, authenticated as this plugin. While it answers a request, it may do only what the
    /// user may; see [`RegistryClient::as_plugin`].
    pub registry: RegistryClient,
    /// The inbox, to wait for an event that the plugin has caused.
    pub inbox: Inbox,
    /// SQLite, for the plugin's own tables. Their names must not begin with `inbox_`.
    pub database: Database,
    /// The instances of this plugin, to notice changes of ownership.
    pub instances: Instances,
    /// A directory for the plugin's own files, which exists and survives restarts.
    pub directory: PathBuf,
    pub(crate) background: Background,
}

/// Tasks that no request waits for.
#[derive(Clone, Debug, Default)]
pub(crate) struct Background {
    tasks: TaskTracker,
    ending: CancellationToken,
    /// Set before `ending`, which waits for the `guards`.
    stopping: CancellationToken,
    guards: TaskTracker,
}

// === impl Context ===

impl Context {
    /// Runs `work` in the background, such as a schedule or a long synchronisation.
    ///
    /// When the plugin stops, it keeps running until the last requests and handlers have finished; then it is dropped
    /// at its next await. Work that a request starts keeps to the rights of its user ([`Delegation`]).
    pub fn spawn(&self, work: impl Future<Output = ()> + Send + 'static) {
        self.background.spawn(Box::pin(work));
    }

    /// For background work that has to end in order. The token is cancelled when the plugin stops, and no work is
    /// dropped until the guard is, or the time for draining is up.
    #[doc(hidden)]
    pub fn delay_stop(&self) -> (CancellationToken, impl Send + use<>) {
        (self.background.stopping.child_token(), self.background.guards.token())
    }
}

// === impl Background ===

impl Background {
    fn spawn(&self, work: BoxFuture<'static, ()>) {
        let ending = self.ending.clone();
        let work = Delegation::current().scope(work);
        self.tasks.spawn(async move { ending.run_until_cancelled(work).await });
    }

    /// Tells those that [delay the stop](Context::delay_stop), and waits for them.
    pub(crate) async fn finish(&self) {
        self.stopping.cancel();
        self.guards.close();
        self.guards.wait().await;
    }

    /// Drops the running tasks and waits until they are gone.
    pub(crate) async fn end(&self) {
        self.ending.cancel();
        self.tasks.close();
        self.tasks.wait().await;
    }
}
