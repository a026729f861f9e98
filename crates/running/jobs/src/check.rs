//! Everything that can be known of a job without running it.

mod order;
mod project;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use gossamer_drivers::manifest::Problem;
use serde::Serialize;
use time::UtcDateTime;

pub use project::{CheckedJob, CheckedProject, Finding, Missing};

use crate::context::ContextError;
use crate::dependencies::{Dependencies, Known, resolve};
use crate::job::{Dependency, Job, JobName, Spec};
use crate::plan::Step;
use crate::plugin::{Kind, Plugin, PluginError, Plugins};
use crate::run::{PlanError, plan};
use crate::runtime::Runtime;
use crate::template;
use gossamer_failure::chain;

/// What was found out about a job.
#[derive(Debug, Default, Serialize)]
#[non_exhaustive]
pub struct Findings {
    pub job: Option<String>,
    pub problems: Vec<Problem>,
    pub warnings: Vec<Problem>,
    /// In the order in which they run.
    pub steps: Vec<Step>,
    /// What the job writes to.
    pub destination: Option<String>,
    pub dependencies: Dependencies,
}

/// A job of the project, as the others see it.
#[derive(Debug)]
pub struct Neighbour {
    directory: PathBuf,
    name: JobName,
    destination: String,
    dependencies: Vec<Dependency>,
}

/// Where a job is.
#[derive(Clone, Copy, Debug)]
pub struct Surroundings<'a> {
    pub directory: &'a Path,
    pub neighbours: &'a [Neighbour],
    /// Whether they are all jobs of the project.
    pub is_project: bool,
    pub missing: Missing,
}

impl Neighbour {
    /// Its plugin may be faulty or missing, which is no problem of the others.
    pub async fn of(job: &Job, directory: PathBuf, plugins: &Plugins) -> Self {
        let destination = async { plugins.get(Kind::Task, &job.task.name).await?.destination(job).await };
        Self {
            directory,
            name: job.name.clone(),
            destination: destination.await.unwrap_or_default(),
            dependencies: job.dependencies.clone(),
        }
    }
}

impl Findings {
    /// Asks the job's plugins, and compares it with its neighbours.
    pub async fn examine(&mut self, runtime: &Runtime, around: Surroundings<'_>) {
        self.examine_without_order(runtime, around).await;
        let Spec { project, job, .. } = runtime.spec();
        let named =
            |other: &Neighbour| (other.name.to_string(), order::strict(&project.name, &other.dependencies));
        let mut graph: order::Graph = around.neighbours.iter().map(named).collect();
        graph.insert(job.name.to_string(), self.strict_upstream(runtime.spec()));
        self.problems.extend(order::circle(&graph, job.name.as_str()));
        self.warnings.extend(order::add_tolerated(
            &mut graph,
            &project.name,
            job.name.as_str(),
            &job.dependencies,
        ));
    }

    /// The jobs that write what this one reads, and its [strict](order::strict) dependencies.
    fn strict_upstream(&self, spec: &Spec) -> BTreeSet<String> {
        let writers = self.dependencies.jobs.iter().filter(|upstream| upstream.destination.is_some());
        let named = order::strict(&spec.project.name, &spec.job.dependencies);
        writers.map(|upstream| upstream.job.clone()).chain(named).collect()
    }

    async fn examine_without_order(&mut self, runtime: &Runtime, around: Surroundings<'_>) {
        let twins = around
            .neighbours
            .iter()
            .filter(|other| other.name == runtime.job().name && other.directory != around.directory);
        self.problems.extend(
            twins.map(|twin| problem("name", format!("is also that of {}", twin.directory.display()))),
        );
        self.examine_templates(runtime).await;
        match plan(runtime).await {
            Ok(plan) => self.steps = plan.steps().to_vec(),
            Err(PlanError::Plugin(error)) => self.unusable("hooks", &error, around.missing),
            Err(error @ PlanError::Circle(_)) => self.problems.push(problem("hooks", error.to_string())),
        }
        let found = depends_on(around.neighbours, runtime).await;
        // A check without the plugin is partial, and only warns.
        let is_certain = around.is_project && found.is_ok();
        for name in order::strict(&runtime.project().name, &runtime.job().dependencies) {
            let exists = |name: &str| around.neighbours.iter().any(|other| other.name.as_str() == name);
            let fault = order::fault(&name, exists).map(|reason| problem("dependencies", reason));
            if is_certain { &mut self.problems } else { &mut self.warnings }.extend(fault);
        }
        match found {
            Ok((destination, dependencies)) => {
                let unread = |destination| {
                    problem("task", format!("no known job writes to {destination}, which this job reads"))
                };
                self.warnings.extend(dependencies.unknown_destinations.iter().map(unread));
                self.destination = Some(destination).filter(|destination| !destination.is_empty());
                self.dependencies = dependencies;
            }
            Err(error) => self.unusable("task", &error, around.missing),
        }
    }

    async fn examine_templates(&mut self, runtime: &Runtime) {
        let task = runtime.plugins().get(Kind::Task, &runtime.job().task.name).await;
        for error in runtime.check_templates(UtcDateTime::now().truncate_to_second()) {
            let ContextError::Template { path, reason } = error else { continue };
            // A program rewrites the assets before their macros are filled in.
            let is_certain = path != "asset" || matches!(task, Ok(Plugin::Declared(_)));
            if is_certain { &mut self.problems } else { &mut self.warnings }.push(Problem { path, reason });
        }
        for ((kind, name), version) in &runtime.spec().plugin_versions {
            if let Ok(Err(error)) =
                runtime.plugins().get(*kind, name).await.map(|plugin| plugin.schema_at(Some(version)))
            {
                self.problems.push(problem(&format!("{kind}.version"), error.to_string()));
            }
        }
    }

    fn unusable(&mut self, path: &str, error: &PluginError, missing: Missing) {
        match missing {
            Missing::IsWarning => &mut self.warnings,
            Missing::IsProblem => &mut self.problems,
        }
        .push(problem(path, chain(error)));
    }
}

/// The secrets that a job names: in its templates, in the manifests of its plugins, and by their `secretpath`.
pub async fn secrets(spec: &Spec, plugins: &Plugins) -> BTreeSet<String> {
    let job = &spec.job;
    let mut texts: Vec<&str> = job.assets.iter().map(|(_, content)| content).collect();
    let mut names = BTreeSet::new();
    let hooks = job.hooks.iter().map(|hook| (Kind::Hook, hook));
    for (kind, unit) in hooks.chain([(Kind::Task, &job.task)]).collect::<Vec<_>>() {
        texts.extend(unit.config.iter().map(|(_, value)| value.as_str()));
        let version = spec.plugin_versions.get(&(kind, unit.name.clone())).map(String::as_str);
        // A plugin that cannot be used is a finding of its own.
        let plugin = plugins.get(kind, &unit.name).await;
        let Ok(schema) = plugin.and_then(|plugin| plugin.schema_at(version)) else { continue };
        let credentials = schema.manifest.iter().flat_map(|manifest| &manifest.credentials);
        names.extend(credentials.map(|credential| credential.secret.clone()));
        names.extend(schema.secret_path.as_ref().map(|_| format!("optimus-{kind}-{}", schema.name)));
    }
    names.extend(texts.into_iter().flat_map(template::secrets).map(str::to_owned));
    names
}

fn problem(path: &str, reason: String) -> Problem {
    Problem { path: path.to_owned(), reason }
}

/// Returns what the job writes to, and which jobs of its project must run before.
async fn depends_on(
    neighbours: &[Neighbour],
    runtime: &Runtime,
) -> Result<(String, Dependencies), PluginError> {
    let (job, project) = (runtime.job(), runtime.project());
    let task = runtime.plugins().get(Kind::Task, &job.task.name).await?;
    let (destination, reads) = (task.destination(job).await?, task.dependencies(job, project).await?);
    // A project's file covers one project.
    let known = |(job, destination)| Known { project: &project.name, job, destination };
    let others: Vec<_> =
        neighbours.iter().map(|other| known((&other.name, other.destination.as_str()))).collect();
    let dependencies = resolve(&known((&job.name, destination.as_str())), &reads, &job.dependencies, &others);
    Ok((destination, dependencies))
}
