//! The plugin: what it declares, and which projects it works on.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::{fmt, io};

use axum::Router;
use gossamer_sdk::{Context, Effect, Event, Finding, Plugin, PluginError, Policy, Retry};
use tracing::warn;

use crate::host::Host;
use crate::types::{PROJECT_TYPE, ProjectName};
use crate::worker::Project;
use crate::{api, report};

type Projects = Mutex<BTreeMap<ProjectName, Arc<Project>>>;

/// The jobs plugin.
pub struct Jobs {
    pub(crate) host: Arc<Host>,
    projects: Arc<Projects>,
}

impl Plugin for Jobs {
    const NAME: &'static str = "jobs";
    const VERSION: &'static str = env!("CARGO_PKG_VERSION");
    const MEDIA_TYPES: &'static [&'static str] = &[PROJECT_TYPE];
    const REPOSITORIES: &'static [&'static str] = &["artifacts/jobs/*/project"];

    fn policy() -> Policy {
        Policy { module: include_str!("../../../../policies/jobs.rego").to_owned(), data: "{}".to_owned() }
    }

    async fn start(context: Context) -> Result<Self, PluginError> {
        let jobs = Self { host: Arc::new(Host::open(context).await?), projects: Arc::default() };
        // After a restart, the cores do not repeat what this instance owns.
        let known = jobs.host.projects()?.read_dir().into_iter().flatten().flatten();
        for name in known.filter_map(|entry| entry.file_name().to_str()?.parse().ok()) {
            jobs.ensure(name)?;
        }
        let projects = Arc::clone(&jobs.projects);
        jobs.host.context.spawn(report::meter(move || all_owned(&projects)));
        Ok(jobs)
    }

    fn router(self: Arc<Self>) -> Router {
        api::router(self)
    }

    async fn on_start(&self, key: &str) {
        // What was loaded before may be ahead of the registry.
        self.on_stop(key).await;
        if let Some(Err(error)) = ProjectName::of_key(key).map(|name| self.ensure(name)) {
            warn!(key, %error, "Cannot create the directory of a project");
        }
    }

    async fn on_stop(&self, key: &str) {
        let project = ProjectName::of_key(key).and_then(|name| self.all().remove(&name));
        if let Some(project) = project {
            project.stop().await;
        }
    }

    async fn on_event(&self, event: &Event) -> Result<Effect, Retry> {
        if let Some(name) = event.repository.as_str().strip_suffix("/project").and_then(ProjectName::of_key) {
            self.ensure(name).map_err(Retry::later)?.pushed.notify_one();
        }
        Ok(Effect::none())
    }

    fn findings(&self) -> Vec<Finding> {
        // A provider runs all steps elsewhere.
        let confinement = self.host.provider.is_none().then(|| self.host.confinement.finding());
        let deployers = crate::worker::findings(self.all().values().map(Arc::as_ref));
        let runs = report::findings(&all_owned(&self.projects));
        runs.into_iter().chain(confinement.flatten()).chain(deployers).collect()
    }
}

impl Jobs {
    pub(crate) fn owned(&self, name: &ProjectName) -> Option<Arc<Project>> {
        self.all().get(name).filter(|project| !project.commands.is_closed()).cloned()
    }

    fn ensure(&self, name: ProjectName) -> io::Result<Arc<Project>> {
        let mut all = self.all();
        if let Some(project) = all.get(&name).filter(|project| !project.commands.is_closed()) {
            return Ok(Arc::clone(project));
        }
        let directory = self.host.projects()?.join(name.to_string());
        std::fs::create_dir_all(&directory)?;
        let project = Project::start(&self.host, name.clone(), directory);
        all.insert(name, Arc::clone(&project));
        Ok(project)
    }

    fn all(&self) -> MutexGuard<'_, BTreeMap<ProjectName, Arc<Project>>> {
        self.projects.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn all_owned(projects: &Projects) -> Vec<Arc<Project>> {
    let all = projects.lock().unwrap_or_else(PoisonError::into_inner);
    all.values().filter(|project| !project.commands.is_closed()).cloned().collect()
}

impl fmt::Debug for Jobs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Jobs").finish_non_exhaustive()
    }
}
