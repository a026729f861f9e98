//! The plugin: what it declares and how its parts fit together.

use std::sync::Arc;

use axum::Router;
use gossamer_egress::Client;
use gossamer_sdk::files::{FileFormat, Files};
use gossamer_sdk::layout::Layout;
use gossamer_sdk::lifecycle::Lifecycle;
use gossamer_sdk::sync::Scheduler;
use gossamer_sdk::{Context, Effect, Event, Finding, Plugin, PluginError, Policy, Retry};

use crate::api;
use crate::format::Format;
use crate::hosted::Copies;
use crate::keys::Signer;
use crate::publish::Publisher;
use crate::pull::Pulls;
use crate::settings::SETTINGS_TYPE;
use crate::state::Ostree;
use crate::store::Store;

impl Ostree {
    /// Starts without reading the environment. `client` makes the requests to upstreams.
    pub(crate) async fn start_with(
        context: Context,
        signer: Signer,
        client: Client,
    ) -> Result<Self, PluginError> {
        let files = Files::start(&context).await?;
        let publisher = Arc::new(Publisher::new(signer));
        let client = client.asking(context.registry.reader(), gossamer_sdk::records_epoch);
        let scheduler =
            Scheduler::start(&context, Pulls::new(files.clone(), Arc::clone(&publisher), client)).await?;
        let lifecycle =
            Lifecycle::start(&context, Copies { files: files.clone(), publisher: Arc::clone(&publisher) });
        context.spawn(crate::key_change::follow(files.clone(), Arc::clone(&publisher)));
        Ok(Self { files, publisher, scheduler, lifecycle })
    }
}

impl Plugin for Ostree {
    const NAME: &'static str = Format::PLUGIN;
    const VERSION: &'static str = env!("CARGO_PKG_VERSION");
    const MEDIA_TYPES: &'static [&'static str] = &[Format::CONFIG_TYPE, SETTINGS_TYPE];
    const GROUP_COMMIT: bool = true;

    fn policy() -> Policy {
        let module = concat!(
            include_str!("../../../../policies/ostree.rego"),
            include_str!("../../../../policies/management.rego")
        );
        Policy { module: module.to_owned(), data: "{}".to_owned() }
    }

    async fn start(context: Context) -> Result<Self, PluginError> {
        Self::start_with(context, Signer::from_env(), Client::from_env()?).await
    }

    fn router(self: Arc<Self>) -> Router {
        self.files.router().merge(self.lifecycle.router()).merge(api::router(self))
    }

    fn findings(&self) -> Vec<Finding> {
        let of_upstreams = self.scheduler.synchroniser().client.findings(Finding::new);
        self.publisher
            .notices
            .findings()
            .into_iter()
            .chain(self.publisher.signer.keys.iter().flat_map(|keys| keys.findings(Finding::new)))
            .chain(of_upstreams)
            .chain(self.scheduler.findings())
            .collect()
    }

    async fn on_start(&self, key: &str) {
        if let Ok(repository) = key.parse()
            && let Err(error) = self.publisher.take_over(&Store::new(&self.files, &repository)).await
        {
            tracing::warn!(%repository, %error, "Cannot check whether Flatpak's index is current");
        }
        self.scheduler.on_start(key).await;
    }

    async fn on_stop(&self, key: &str) {
        // Only the next owner would learn that it is mended.
        if let Ok(repository) = key.parse() {
            self.publisher.notices.forget(&repository);
        }
        self.scheduler.on_stop(key).await;
    }

    async fn on_event(&self, event: &Event) -> Result<Effect, Retry> {
        self.scheduler.on_event(event).await?;
        Ok(self.files.effect(event))
    }
}
