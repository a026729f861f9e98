//! A plugin in the test's own process: its service and inbox are the real ones, but there is no mesh.
//!
//! ```
//! # use std::sync::Arc;
//! # use gossamer_sdk::{Artifact, Context, Plugin, PluginError, axum::{Router, body::Body}, testing::{InProcess, Registry}};
//! # struct MyPlugin;
//! # impl Plugin for MyPlugin {
//! #     const NAME: &'static str = "mine";
//! #     const VERSION: &'static str = "0.1.0";
//! #     async fn start(_: Context) -> Result<Self, PluginError> { Ok(Self) }
//! #     fn router(self: Arc<Self>) -> Router { Router::new() }
//! # }
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), PluginError> {
//! # let directory = tempfile::tempdir()?;
//! let registry = Registry::default();
//! let plugin = InProcess::start::<MyPlugin>(directory.path(), registry.router()).await?;
//! registry.tell(plugin.service());
//! let artifact = Artifact {
//!     repository: "artifacts/mine/docs".parse()?,
//!     tag: "latest".parse()?,
//!     config_media_type: "application/vnd.mine.v1+json".parse()?,
//!     layer_media_type: "text/plain".parse()?,
//!     title: "hello.txt".to_owned(),
//! };
//! registry.client().push_artifact(&artifact, Body::from("hello")).await?;
//! plugin.handled(registry.head()).await?; // and now look at what the plugin made of it
//! # plugin.stop().await;
//! # Ok(())
//! # }
//! ```

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use gossamer_events::delivery::FailurePolicy;
use gossamer_events::{Event, LogId, Position, Sequence};
use gossamer_node::SyncBoxFuture;
use gossamer_wire::NodeId;
use gossamer_wire::batch::{OWNERSHIP_PATH, OwnershipChange};
use http::{Request, StatusCode};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tower::ServiceExt as _;

use crate::context::Background;
use crate::inbox::Lanes;
use crate::plugin::{Make, PluginError, erase};
use crate::{Context, Database, Inbox, Instances, Plugin, RegistryClient, WaitError, runner, service};

mod registry;

pub use registry::Registry;

/// How long a test waits for an event; far more than any handler in a test should need.
const HANDLED_MAX: Duration = Duration::from_secs(10);

/// A plugin whose service is a router instead of a socket, with a router as its registry.
#[derive(Debug)]
pub struct InProcess {
    service: Router,
    inbox: Inbox,
    database: Database,
    handling: CancellationToken,
    tasks: TaskTracker,
    background: Background,
}

// === impl InProcess ===

impl InProcess {
    /// Starts `P` in `directory`, which keeps its state between starts; `registry` answers `/v2`.
    pub async fn start<P: Plugin>(directory: &Path, registry: Router) -> Result<Self, PluginError> {
        Self::start_boxed(directory, registry, erase(P::start), P::failures()).await
    }

    fn start_boxed<'a>(
        directory: &'a Path,
        registry: Router,
        make: Make<'a>,
        failures: FailurePolicy,
    ) -> SyncBoxFuture<'a, Result<Self, PluginError>> {
        SyncBoxFuture::new(async move {
            let database = Database::open(&directory.join("plugin.db"))?;
            let (inbox, arrivals) = Inbox::open(database.clone()).await?;
            let registry = RegistryClient::in_process(registry);
            let context = Context {
                node: NodeId::random(),
                mesh: "test".parse()?,
                registry: registry.clone(),
                inbox: inbox.clone(),
                database: database.clone(),
                instances: Instances::alone(),
                directory: directory.to_owned(),
                background: Background::default(),
            };
            let background = context.background.clone();
            let plugin = make(context).await?;
            let handling = CancellationToken::new();
            let tasks = TaskTracker::new();
            let lanes = Lanes::new(
                inbox.clone(),
                arrivals,
                runner::handler(Arc::clone(&plugin)),
                runner::failures(failures, &registry),
            );
            let lanes = lanes.with_concurrency(plugin.events_concurrency());
            tasks.spawn(lanes.with_group_commit(plugin.allows_group_commit()).run(handling.clone()));
            let service = service::router(
                inbox.clone(),
                runner::on_change(Arc::clone(&plugin)),
                plugin.router(),
                || false,
            );
            Ok(Self { service, inbox, database, handling, tasks, background })
        })
    }

    /// The router that the plugin's listener would serve.
    pub fn service(&self) -> Router {
        self.service.clone()
    }

    /// Delivers an event as a core does. 200 means that it is on disk.
    pub async fn deliver(&self, event: &Event) -> StatusCode {
        deliver(self.service(), event).await
    }

    /// Tells the plugin that it owns what is below `key`, such as `artifacts/mine`, as a core does before the first
    /// event. A greater `fence` than before means that another instance owned it in the meantime.
    pub async fn own(&self, key: &str, fence: u64) -> StatusCode {
        let change = OwnershipChange {
            log: LogId::UNNAMED,
            start: vec![(key.to_owned(), fence)],
            stop: Vec::new(),
            kept: Sequence::new(0),
        };
        post(self.service(), OWNERSHIP_PATH, change.encode()).await
    }

    /// Waits until the plugin has handled an event that was delivered.
    pub async fn handled(&self, sequence: Sequence) -> Result<(), WaitError> {
        self.inbox.handled(Position { log: LogId::UNNAMED, sequence }, HANDLED_MAX).await
    }

    /// Stops like a process does: events in progress are finished, the rest waits for the next start.
    pub async fn stop(self) {
        self.handling.cancel();
        self.tasks.close();
        self.tasks.wait().await;
        self.background.end().await;
        self.database.close().await;
    }
}

/// Posts an event to a plugin's service, for test registries that notify a plugin.
pub async fn deliver(service: Router, event: &Event) -> StatusCode {
    post(service, service::EVENTS_PATH, gossamer_wire::event::encode(LogId::UNNAMED, event)).await
}

async fn post(service: Router, path: &str, body: impl Into<Body>) -> StatusCode {
    match Request::post(path).body(body.into()) {
        Ok(request) => match service.oneshot(request).await {
            Ok(answer) => answer.status(),
            Err(never) => match never {},
        },
        Err(_) => StatusCode::BAD_REQUEST,
    }
}
