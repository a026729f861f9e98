//! The plugin that runs a format: how its parts fit together.

mod about;
mod additions;
mod advisories;
mod answer;
mod api;
mod cache;
mod catalog;
mod changes;
mod content;
pub mod embedded;
mod functions;
mod group;
mod headers;
mod index;
mod lease;
mod lifecycle;
mod lost;
mod memory;
mod notes;
mod origin;
mod own;
mod permits;
mod proxy;
mod publish;
mod readme;
mod reinspect;
mod released;
mod requests;
mod reusable;
mod row;
mod scratch;
mod settings;
mod signer;
mod store;
mod tree;
mod watch;

use std::sync::Arc;

use axum::Router;
use gossamer_egress::Client;
use gossamer_sdk::lifecycle::Lifecycle;
use gossamer_sdk::{Context, Effect, Event, Finding, Handlers, LogId, PluginError, RegistryClient, Retry};

use crate::{Description, Format};
pub use origin::CallOrigin;

/// Mostly for the lists of what users have published.
const CACHE_BYTES_MAX: usize = 256 << 20;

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
    hosting: Hosting,
    context: Context,
    /// With the plugin's own rights, for what it derives or fetches.
    as_plugin: RegistryClient,
    cache: cache::Cache<CACHE_BYTES_MAX>,
    scratch: Arc<scratch::Scratch>,
    permits: permits::Permits,
    proxy: proxy::Proxy,
    signer: signer::Signer,
    findings: group::Findings,
    started: time::OffsetDateTime,
}

/// Who takes the uploads of a format.
enum Hosting {
    Host,
    /// A plugin of plain files, which have neither packages nor versions.
    Files,
    /// A plugin that also stores fetched files in a way of its own.
    Plugin(Arc<dyn embedded::Storage>),
}

impl Host {
    pub fn start(context: &Context, format: Arc<dyn Format>) -> Result<Self, PluginError> {
        Ok(Self::of(Shared::from_environment(context, format, Hosting::Host)?))
    }

    /// Reaches upstreams with this client, whatever the environment says.
    #[doc(hidden)]
    pub fn with_client(context: &Context, format: Arc<dyn Format>, client: Client) -> Self {
        Self::of(Shared::new(context, format, Hosting::Host, client))
    }

    fn of(shared: Arc<Shared>) -> Self {
        Self {
            lifecycle: Lifecycle::start(&shared.context, lifecycle::Packages(Arc::clone(&shared))),
            shared,
        }
    }
}

impl Shared {
    fn from_environment(
        context: &Context,
        format: Arc<dyn Format>,
        hosting: Hosting,
    ) -> Result<Arc<Self>, PluginError> {
        Ok(Self::new(context, format, hosting, Client::from_env()?))
    }

    fn new(context: &Context, format: Arc<dyn Format>, hosting: Hosting, client: Client) -> Arc<Self> {
        let description = format.describe();
        let name = description.name.clone().leak();
        let shared = Arc::new(Self {
            proxy: proxy::Proxy::new(name, client, context),
            signer: signer::Signer::from_environment(name),
            name,
            format,
            description,
            hosting,
            context: context.clone(),
            as_plugin: context.registry.as_plugin(),
            cache: cache::Cache::default(),
            scratch: Arc::new(scratch::Scratch::open(&context.directory)),
            permits: permits::Permits::default(),
            findings: group::Findings::default(),
            started: time::OffsetDateTime::now_utc().truncate_to_second(),
        });
        context.spawn(Arc::clone(&shared).watch());
        shared
    }

    fn storage(&self) -> Option<&dyn embedded::Storage> {
        match &self.hosting {
            Hosting::Plugin(storage) => Some(&**storage),
            Hosting::Host | Hosting::Files => None,
        }
    }

    fn is_embedded(&self) -> bool {
        !matches!(self.hosting, Hosting::Host)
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

    async fn on_stop(&self, key: &str) {
        self.shared.proxy.forget(key);
    }

    fn findings(&self) -> Vec<Finding> {
        [self.shared.proxy.findings(), self.shared.signer.findings(), self.shared.findings.all()].concat()
    }
}
