//! The plugin that runs a format: how its parts fit together.

mod answer;
mod api;
mod cache;
mod catalog;
mod changes;
mod content;
mod functions;
mod index;
mod lifecycle;
mod lost;
mod origin;
mod permits;
mod proxy;
mod publish;
mod requests;
mod row;
mod settings;
mod signer;
mod store;
mod tree;

use std::sync::Arc;

use axum::Router;
use gossamer_egress::Client;
use gossamer_sdk::lifecycle::Lifecycle;
use gossamer_sdk::{Context, Effect, Event, Finding, Handlers, LogId, PluginError, RegistryClient, Retry};

use crate::{Description, Format};
pub use origin::CallOrigin;

/// The plugin that runs a format.
pub struct Host {
    shared: Arc<Shared>,
    lifecycle: Arc<Lifecycle<lifecycle::Packages>>,
}

/// What all requests use. Nothing in it outlasts the process, or needs to.
struct Shared {
    name: &'static str,
    format: Arc<dyn Format>,
    description: Description,
    context: Context,
    /// With the plugin's own rights, for what it derives or fetches.
    as_plugin: RegistryClient,
    cache: cache::Cache,
    permits: permits::Permits,
    proxy: proxy::Proxy,
    signer: signer::Signer,
    started: time::OffsetDateTime,
}

impl Host {
    pub fn start(context: &Context, format: Arc<dyn Format>) -> Result<Self, PluginError> {
        Ok(Self::with_client(context, format, Client::from_env()?))
    }

    /// Reaches upstreams with this client, whatever the environment says.
    #[doc(hidden)]
    pub fn with_client(context: &Context, format: Arc<dyn Format>, client: Client) -> Self {
        let description = format.describe();
        let name = description.name.clone().leak();
        let shared = Arc::new(Shared {
            proxy: proxy::Proxy::new(name, client.asking(context.registry.reader())),
            signer: signer::Signer::from_environment(name),
            name,
            format,
            description,
            context: context.clone(),
            as_plugin: context.registry.as_plugin(),
            cache: cache::Cache::default(),
            permits: permits::Permits::default(),
            started: time::OffsetDateTime::now_utc().truncate_to_second(),
        });
        Self { lifecycle: Lifecycle::start(context, lifecycle::Packages(Arc::clone(&shared))), shared }
    }
}

impl Handlers for Host {
    const GROUP_COMMIT: bool = true;

    fn router(self: Arc<Self>) -> Router {
        let own = api::router(self.shared.name).fallback(requests::serve);
        own.with_state(Arc::clone(&self.shared)).merge(self.lifecycle.router())
    }

    async fn on_event(&self, _: LogId, event: &Event) -> Result<Effect, Retry> {
        Ok(self.lifecycle.after(event, Effect::none()))
    }

    async fn on_start(&self, key: &str) {
        self.lifecycle.changed(key);
    }

    fn findings(&self) -> Vec<Finding> {
        [self.shared.proxy.findings(), self.shared.signer.findings()].concat()
    }
}
