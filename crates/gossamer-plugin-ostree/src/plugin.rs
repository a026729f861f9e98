//! The plugin: what it declares and how its parts fit together.

use std::sync::Arc;

use axum::Router;
use gossamer_sdk::files::{FileFormat, Files};
use gossamer_sdk::layout::{self, Layout, name_tag};
use gossamer_sdk::lifecycle::Lifecycle;
use gossamer_sdk::sync::Scheduler;
use gossamer_sdk::{Context, Effect, Event, Finding, Plugin, PluginError, Policy, Retry, Tag};

use crate::api;
use crate::outdated::OutdatedSummaries;
use crate::pull::Pulls;
use crate::refs::Store;
use crate::settings::SETTINGS_TYPE;

/// The files whose tags are their names.
pub(crate) const NAMED: [&str; 3] = ["config", "summary", "summary.sig"];

/// The names and types of Beskar's ostree plugin.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Format;

pub(crate) type Repository = layout::Repository<Format>;

/// The ostree plugin.
#[derive(Debug)]
pub struct Ostree {
    pub(crate) store: Store,
    pub(crate) scheduler: Arc<Scheduler<Pulls>>,
    lifecycle: Arc<Lifecycle<Store>>,
}

impl Layout for Format {
    const PLUGIN: &'static str = "ostree";
    const CONTENT: &'static str = "file";
    const METADATA: &'static str = "settings";
    const RESERVED: &'static str = "\"api\" and /repo/ are reserved";

    fn is_reserved(path: &str) -> bool {
        path.split('/').skip(1).any(|component| component == Self::SEPARATOR)
    }
}

impl FileFormat for Format {
    const CONFIG_TYPE: &'static str = "application/vnd.ciq.ostree.file.v1.config+json";
    const FILE_TYPE: &'static str = "application/vnd.ciq.ostree.v1.file";
    const SEPARATOR: &'static str = "repo";
    const NEEDS_TABLE: bool = false;

    fn tag(name: &str) -> Option<Tag> {
        if NAMED.contains(&name) { name.parse().ok() } else { name_tag(name) }
    }
}

impl Plugin for Ostree {
    const NAME: &'static str = Format::PLUGIN;
    const VERSION: &'static str = env!("CARGO_PKG_VERSION");
    const MEDIA_TYPES: &'static [&'static str] = &[Format::CONFIG_TYPE, SETTINGS_TYPE];
    const GROUP_COMMIT: bool = true;

    fn policy() -> Policy {
        let module = concat!(
            include_str!("../../../policies/ostree.rego"),
            include_str!("../../../policies/management.rego")
        );
        Policy { module: module.to_owned(), data: "{}".to_owned() }
    }

    async fn start(context: Context) -> Result<Self, PluginError> {
        let store = Store { files: Files::start(&context).await?, outdated: OutdatedSummaries::default() };
        let scheduler = Scheduler::start(&context, Pulls::new(store.clone())?).await?;
        Ok(Self { lifecycle: Lifecycle::start(&context, store.clone()), store, scheduler })
    }

    fn router(self: Arc<Self>) -> Router {
        self.store.files.router().merge(self.lifecycle.router()).merge(api::router(self))
    }

    fn findings(&self) -> Vec<Finding> {
        let of_upstreams = self.scheduler.synchroniser().client.findings(Finding::new);
        self.store.outdated.findings().into_iter().chain(of_upstreams).collect()
    }

    async fn on_start(&self, key: &str) {
        self.scheduler.on_start(key).await;
    }

    async fn on_stop(&self, key: &str) {
        // Only the next owner would learn that it is mended.
        if let Ok(repository) = key.parse() {
            self.store.outdated.forget(&repository);
        }
        self.scheduler.on_stop(key).await;
    }

    async fn on_event(&self, event: &Event) -> Result<Effect, Retry> {
        self.scheduler.on_event(event).await?;
        Ok(self.store.files.effect(event))
    }
}
