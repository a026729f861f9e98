//! `gossamer job check`: everything that can be known of a job without running it.

use std::path::Path;
use std::process::ExitCode;

use gossamer_drivers::manifest::Problem;
use gossamer_jobs::context::ContextError;
use gossamer_jobs::dependencies::{Dependencies, Known, resolve};
use gossamer_jobs::job::{Job, JobName, Spec};
use gossamer_jobs::plan::Step;
use gossamer_jobs::plugin::{Kind, Plugin, PluginError, Plugins};
use gossamer_jobs::run::{PlanError, plan};
use gossamer_jobs::runtime::Runtime;
use gossamer_jobs::workspace::{ReadError, Workspace};
use serde::Serialize;

use crate::cli::Output;
use crate::print;

/// What was found out about a job.
#[derive(Debug, Default, Serialize)]
struct Findings {
    job: Option<String>,
    problems: Vec<Problem>,
    warnings: Vec<Problem>,
    /// In the order in which they run.
    steps: Vec<Step>,
    /// What the job writes to.
    destination: Option<String>,
    dependencies: Dependencies,
}

pub(super) async fn check(path: &Path, output: Output) -> anyhow::Result<ExitCode> {
    let directory = super::directory(path);
    let workspace = Workspace::around(directory)?;
    let mut findings = Findings::default();
    match workspace.spec(directory) {
        Ok(spec) => {
            findings.job = Some(spec.value.job.name.to_string());
            findings.warnings = spec.warnings;
            findings.examine(&workspace, directory, spec.value).await?;
        }
        Err(ReadError::Invalid(file, invalid)) if file.ends_with(gossamer_jobs::workspace::JOB_FILE) => {
            findings.problems = invalid.problems
        }
        Err(error) => return Err(error.into()),
    }
    let is_valid = findings.problems.is_empty();
    match output {
        Output::Json => print::json(&findings)?,
        Output::Text => findings.print(path),
    }
    Ok(if is_valid { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

impl Findings {
    /// Asks the job's plugins. One that is not installed is a warning: the machine that runs the job may have it.
    async fn examine(&mut self, workspace: &Workspace, directory: &Path, spec: Spec) -> anyhow::Result<()> {
        let (runtime, own) = (Runtime::of(spec, super::plugins()?), directory.canonicalize()?);
        let others: Vec<_> = workspace
            .directories()
            .into_iter()
            .filter_map(|other| Some((workspace.spec(&other).ok()?.value.job, other)))
            .collect();
        for (_, other) in others.iter().filter(|(job, other)| job.name == runtime.job().name && *other != own)
        {
            self.problems.push(Problem {
                path: "name".to_owned(),
                reason: format!("is also that of {}", other.display()),
            });
        }
        self.examine_templates(&runtime).await;
        match plan(&runtime).await {
            Ok(plan) => self.steps = plan.steps().to_vec(),
            Err(PlanError::Plugin(error)) => self.warn("hooks", error),
            Err(error @ PlanError::Circle(_)) => {
                self.problems.push(Problem { path: "hooks".to_owned(), reason: error.to_string() });
            }
        }
        match depends_on(others.into_iter().map(|(job, _)| job), &runtime).await {
            Ok((destination, dependencies)) => {
                let unknown = |job| Problem {
                    path: "dependencies".to_owned(),
                    reason: format!("there is no job {job:?} in this project"),
                };
                let unknown = dependencies.unknown_jobs.iter().map(unknown);
                // Without a project's file, only this job is known.
                let findings = if workspace.is_project() { &mut self.problems } else { &mut self.warnings };
                findings.extend(unknown);
                let unread = |destination| Problem {
                    path: "task".to_owned(),
                    reason: format!("no known job writes to {destination}, which this job reads"),
                };
                self.warnings.extend(dependencies.unknown_destinations.iter().map(unread));
                self.destination = Some(destination).filter(|destination| !destination.is_empty());
                self.dependencies = dependencies;
            }
            Err(error) => self.warn("task", error),
        }
        Ok(())
    }

    async fn examine_templates(&mut self, runtime: &Runtime) {
        let task = runtime.plugins().get(Kind::Task, &runtime.job().task.name).await;
        for error in runtime.check_templates(time::UtcDateTime::now().truncate_to_second()) {
            let ContextError::Template { path, reason } = error else { continue };
            // A program rewrites the assets before their macros are filled in.
            let is_certain = path != "asset" || matches!(task, Ok(Plugin::Declared(_)));
            if is_certain { &mut self.problems } else { &mut self.warnings }.push(Problem { path, reason });
        }
        for ((kind, name), version) in &runtime.spec().plugin_versions {
            if let Ok(Err(error)) =
                runtime.plugins().get(*kind, name).await.map(|plugin| plugin.schema_at(Some(version)))
            {
                self.problems.push(Problem { path: format!("{kind}.version"), reason: error.to_string() });
            }
        }
    }

    fn warn(&mut self, path: &str, error: PluginError) {
        let reason = format!("{:#}", anyhow::Error::from(error));
        self.warnings.push(Problem { path: path.to_owned(), reason });
    }

    fn print(&self, path: &Path) {
        let path = path.display();
        self.problems.iter().for_each(|problem| println!("{path}: {problem}"));
        self.warnings.iter().for_each(|warning| println!("{path}: warning: {warning}"));
        let steps: Vec<_> = self.steps.iter().map(|step| format!("{} {}", step.kind, step.name)).collect();
        if !steps.is_empty() {
            println!("runs {}", steps.join(", "));
        }
        if let Some(destination) = &self.destination {
            println!("writes {destination}");
        }
        for upstream in &self.dependencies.jobs {
            let by = upstream.destination.as_ref().map(|destination| format!(", which writes {destination}"));
            println!("needs {} ({}){}", upstream.job, upstream.kind, by.unwrap_or_default());
        }
        if let (Some(job), true) = (&self.job, self.problems.is_empty()) {
            println!("{path}: {job} is valid");
        }
    }
}

/// Returns what the job writes to, and which jobs of its project must run before.
async fn depends_on(
    jobs: impl Iterator<Item = Job>,
    runtime: &Runtime,
) -> Result<(String, Dependencies), PluginError> {
    let (job, project, plugins) = (runtime.job(), runtime.project(), runtime.plugins());
    let task = plugins.get(Kind::Task, &job.task.name).await?;
    let destination = task.destination(job).await?;
    let reads = task.dependencies(job, project).await?;
    let mut others: Vec<(JobName, String)> = Vec::new();
    for other in jobs {
        let destination = written_by(&other, plugins).await.unwrap_or_default();
        others.push((other.name, destination));
    }
    // A project's file covers one project.
    let known = |(job, destination)| Known { project: &project.name, job, destination };
    let others: Vec<_> = others.iter().map(|(job, destination)| known((job, destination.as_str()))).collect();
    let dependencies = resolve(&known((&job.name, destination.as_str())), &reads, &job.dependencies, &others);
    Ok((destination, dependencies))
}

/// Another job's plugin may be faulty or missing, which is not a problem of this job.
async fn written_by(job: &Job, plugins: &Plugins) -> Option<String> {
    plugins.get(Kind::Task, &job.task.name).await.ok()?.destination(job).await.ok()
}
