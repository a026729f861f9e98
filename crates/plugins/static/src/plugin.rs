//! The plugin: what it declares and how its parts fit together.

use std::sync::Arc;

use axum::Router;
use axum::middleware::from_fn_with_state;
use gossamer_format::embedded::Proxy;
use gossamer_sdk::files::{FileFormat, Files};
use gossamer_sdk::layout::Layout;
use gossamer_sdk::lifecycle::Lifecycle;
use gossamer_sdk::{Context, Effect, Event, Finding, Plugin, PluginError, Policy, Retry};

use crate::format::Format;
use crate::versions::Versions;
use crate::{api, upstream};

/// The static plugin.
#[derive(Debug)]
pub struct Static {
    files: Files<Format>,
    lifecycle: Arc<Lifecycle<Versions>>,
    proxy: Proxy,
}

impl Plugin for Static {
    const NAME: &'static str = Format::PLUGIN;
    const VERSION: &'static str = env!("CARGO_PKG_VERSION");
    const MEDIA_TYPES: &'static [&'static str] = &[Format::CONFIG_TYPE];
    const GROUP_COMMIT: bool = true;

    fn policy() -> Policy {
        Policy {
            module: include_str!("../../../../policies/static.rego").to_owned(),
            data: include_str!("../../../../policies/static.json").to_owned(),
        }
    }

    async fn start(context: Context) -> Result<Self, PluginError> {
        let files = Files::start(&context).await?;
        let proxy = Proxy::start(&context, Arc::new(upstream::ByPath), None)?;
        let versions = Versions { files: files.clone(), proxy: proxy.clone() };
        Ok(Self { lifecycle: Lifecycle::start(&context, versions), files, proxy })
    }

    fn router(self: Arc<Self>) -> Router {
        let files = self.files.router().route_layer(from_fn_with_state(self.proxy.clone(), upstream::serve));
        api::router(self.files.clone(), self.proxy.clone())
            .merge(self.lifecycle.router())
            .merge(self.proxy.router())
            .merge(files)
    }

    fn findings(&self) -> Vec<Finding> {
        self.proxy.findings()
    }

    async fn on_start(&self, key: &str) {
        self.lifecycle.changed(key);
    }

    async fn on_stop(&self, key: &str) {
        self.proxy.forget(key);
    }

    async fn on_event(&self, event: &Event) -> Result<Effect, Retry> {
        Ok(self.lifecycle.after(event, self.files.effect(event)))
    }
}
