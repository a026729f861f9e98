//! The plugin: what it declares and how its parts fit together.

use std::sync::Arc;

use axum::Router;
use gossamer_sdk::lifecycle::Lifecycle;
use gossamer_sdk::{
    Action, Chain, Context, Effect, Event, Finding, Plugin, PluginError, Policy, Retry, manifest_of,
};
use tokio::sync::Semaphore;

use crate::file::{CONFIG_TYPE, File};
use crate::hosted::Projects;
use crate::index::{Changed, Index};
use crate::keyed_state::KeyedState;
use crate::names::{Place, Repository};
use crate::state::Pypi;
use crate::upstream::Upstreams;
use crate::{api, management};

/// Concurrent uploads, each with its file on disk. Other clients wait.
const UPLOADS_MAX: usize = 16;

impl Plugin for Pypi {
    const NAME: &'static str = "pypi";
    const VERSION: &'static str = env!("CARGO_PKG_VERSION");
    const MEDIA_TYPES: &'static [&'static str] = &[CONFIG_TYPE];

    fn policy() -> Policy {
        Policy {
            module: include_str!("../../../../policies/pypi.rego").to_owned(),
            data: include_str!("../../../../policies/pypi.json").to_owned(),
        }
    }

    async fn start(context: Context) -> Result<Self, PluginError> {
        let index = Arc::new(Index::new(context.registry.clone()));
        let upstreams = Arc::new(Upstreams::open(&context, Arc::clone(&index))?);
        let projects = Projects {
            context: context.clone(),
            index: Arc::clone(&index),
            upstreams: Arc::clone(&upstreams),
        };
        let lifecycle = Lifecycle::start(&context, projects);
        Ok(Self {
            context,
            index,
            lifecycle,
            uploads: Semaphore::new(UPLOADS_MAX),
            publishing: KeyedState::default(),
            upstreams,
        })
    }

    fn router(self: Arc<Self>) -> Router {
        self.lifecycle
            .router()
            .merge(self.upstreams.proxy.router())
            .merge(management::router(Arc::clone(&self)))
            .merge(api::router(self))
    }

    fn findings(&self) -> Vec<Finding> {
        self.upstreams.proxy.findings()
    }

    async fn on_stop(&self, key: &str) {
        self.upstreams.proxy.forget(key);
    }

    async fn on_start(&self, key: &str) {
        self.lifecycle.changed(key);
    }

    /// An event only tells where to look; the current state is read from the registry. So handling an event twice or
    /// late does no harm, and its effects are in the registry, not here.
    async fn on_event(&self, event: &Event) -> Result<Effect, Retry> {
        if let (Some(place), Some(changed)) = (Place::of(&event.repository), changed(event)) {
            self.index.refresh(&place, &changed).await.map_err(|error| Retry::later(Chain(&error)))?;
        }
        if let Some(repository) = with_deleted_list(event) {
            self.index.restore_list(&repository).await.map_err(|error| Retry::later(Chain(&error)))?;
        }
        Ok(self.lifecycle.after(event, Effect::none()))
    }
}

/// The repository whose list of projects the event has deleted.
fn with_deleted_list(event: &Event) -> Option<Repository> {
    let repository: Repository = event.repository.as_str().rsplit_once('/')?.0.parse().ok()?;
    (event.action == Action::RepositoryDelete && *repository.content() == event.repository)
        .then_some(repository)
}

/// What an event may have changed on a project's page.
fn changed(event: &Event) -> Option<Changed> {
    match (event.action, &event.tag) {
        (Action::ManifestPut | Action::TagPut | Action::TagDelete | Action::ManifestDelete, Some(tag)) => {
            Some(Changed::AtLeast(tag.clone()))
        }
        (Action::ManifestDelete, None) => {
            let file = File::read(&manifest_of(event).ok()?).ok()?;
            file.name.tag().map(Changed::AtLeast)
        }
        (Action::RepositoryDelete, _) => Some(Changed::Everything),
        (Action::ManifestPut | Action::TagPut | Action::TagDelete, None) => None, // not a file until it has a tag
    }
}
