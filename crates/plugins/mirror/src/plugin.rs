//! The plugin: what it declares and how its parts fit together.

use std::sync::Arc;

use axum::Router;
use gossamer_egress::Client;
use gossamer_sdk::beskar::ApiError;
use gossamer_sdk::files::{File, FileFormat, Files};
use gossamer_sdk::layout::{self, Layout};
use gossamer_sdk::lifecycle::{Hosted, Lifecycle, Newest, Role};
use gossamer_sdk::sync::{Scheduler, has_one_state};
use gossamer_sdk::{
    Context, Effect, Event, Finding, Migration, Plugin, PluginError, Policy, RepositoryName, Retry, Schema,
    TagEntry,
};

use crate::entry::{DIRECTORY, Details};
use crate::settings::SETTINGS_TYPE;
use crate::sync::Syncs;
use crate::{api, web};

/// Beskar's URLs of files are in lower case.
const SCHEMA: Schema = Schema::new(
    "mirror",
    &[Migration::Sql("CREATE INDEX files_by_lower_name ON files (repository, lower(name))")],
);

/// The names and types of Beskar's mirror plugin.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Format;

pub(crate) type Repository = layout::Repository<Format>;

/// The mirror plugin.
#[derive(Debug)]
pub struct Mirror {
    pub(crate) files: Files<Format>,
    pub(crate) scheduler: Arc<Scheduler<Syncs>>,
    lifecycle: Arc<Lifecycle<Trees>>,
}

/// A mirror has snapshots. What it keeps is up to its upstream.
#[derive(Debug)]
struct Trees(Files<Format>);

impl Layout for Format {
    const PLUGIN: &'static str = "mirror";
    const CONTENT: &'static str = "files";
    const METADATA: &'static str = "settings";
    const RESERVED: &'static str = "that of a mirror has no slash, and \"api\" and \"web\" are reserved";

    fn is_reserved(path: &str) -> bool {
        path == "web" || path.contains('/')
    }
}

impl FileFormat for Format {
    const CONFIG_TYPE: &'static str = "application/vnd.ciq.mirror.file.v1.config+json";
    const FILE_TYPE: &'static str = "application/vnd.ciq.mirror.v1.file";

    fn is_directory(file: &File) -> bool {
        Details::of(file).kind() == DIRECTORY
    }
}

impl Mirror {
    /// Starts without reading the environment. `client` makes the requests to upstreams.
    pub(crate) async fn start_with(context: Context, client: Client) -> Result<Self, PluginError> {
        let files = Files::start(&context).await?;
        context.database.migrate(SCHEMA).await?;
        let client = client.asking(context.registry.reader(), gossamer_sdk::records_epoch);
        let scheduler = Scheduler::start(&context, Syncs::new(files.clone(), client)).await?;
        Ok(Self { lifecycle: Lifecycle::start(&context, Trees(files.clone())), files, scheduler })
    }
}

impl Plugin for Mirror {
    const NAME: &'static str = Format::PLUGIN;
    const VERSION: &'static str = env!("CARGO_PKG_VERSION");
    const MEDIA_TYPES: &'static [&'static str] = &[Format::CONFIG_TYPE, SETTINGS_TYPE];
    const GROUP_COMMIT: bool = true;

    fn policy() -> Policy {
        let module = concat!(
            include_str!("../../../../policies/mirror.rego"),
            include_str!("../../../../policies/management.rego")
        );
        Policy { module: module.to_owned(), data: "{}".to_owned() }
    }

    async fn start(context: Context) -> Result<Self, PluginError> {
        Self::start_with(context, Client::from_env()?).await
    }

    fn router(self: Arc<Self>) -> Router {
        web::router(self.files.clone()).merge(self.lifecycle.router()).merge(api::router(self))
    }

    fn findings(&self) -> Vec<Finding> {
        [self.scheduler.findings(), self.scheduler.synchroniser().client.findings(Finding::new)].concat()
    }

    async fn on_start(&self, key: &str) {
        self.scheduler.on_start(key).await;
    }

    async fn on_stop(&self, key: &str) {
        self.scheduler.on_stop(key).await;
    }

    async fn on_event(&self, event: &Event) -> Result<Effect, Retry> {
        self.scheduler.on_event(event).await?;
        Ok(self.files.effect(event))
    }
}

impl Hosted for Trees {
    type Layout = Format;
    type Version = ();

    fn role(part: &str, _: &TagEntry) -> Role {
        if part == Format::CONTENT { Role::Index } else { Role::Private }
    }

    async fn ensure_hosted(&self, repository: &Repository) -> Result<(), ApiError> {
        Err(ApiError::FailedPrecondition(format!(
            "{repository} has what its upstream has; take a snapshot instead"
        )))
    }

    async fn is_indexed(&self, source: &Repository, _: &Repository) -> Result<bool, ApiError> {
        has_one_state::<Syncs>(&self.0.context().registry, source).await
    }

    async fn settle(&self, repository: &Repository, _: &[RepositoryName]) -> Result<(), ApiError> {
        self.0.recheck(repository).await
    }

    async fn versions(&self, _: &Repository, _: &mut Newest<()>) -> Result<(), ApiError> {
        Ok(())
    }
}
