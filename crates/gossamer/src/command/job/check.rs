//! `gossamer job check`: everything that can be known of a job without running it.

use std::path::Path;
use std::process::ExitCode;

use gossamer_jobs::check::{Findings, Missing, Neighbour, Surroundings};
use gossamer_jobs::plugin::Plugins;
use gossamer_jobs::runtime::Runtime;
use gossamer_jobs::workspace::{JOB_FILE, ReadError, Workspace};

use crate::cli::Output;
use crate::print;

pub(super) async fn check(path: &Path, output: Output) -> anyhow::Result<ExitCode> {
    let findings = examine(path, |_| super::plugins()).await?;
    match output {
        Output::Json => print::json(&findings)?,
        Output::Text => show(&findings, path),
    }
    Ok(if findings.problems.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

pub(in crate::command) async fn examine(
    path: &Path,
    plugins: fn(&Workspace) -> anyhow::Result<Plugins>,
) -> anyhow::Result<Findings> {
    let directory = super::directory(path);
    let workspace = Workspace::around(directory)?;
    let mut findings = Findings::default();
    match workspace.spec(directory) {
        Ok(spec) => {
            findings.job = Some(spec.value.job.name.to_string());
            findings.warnings = spec.warnings;
            let runtime = Runtime::of(spec.value, plugins(&workspace)?);
            let mut neighbours = Vec::new();
            for other in workspace.directories() {
                if let Ok(spec) = workspace.spec(&other) {
                    neighbours.push(Neighbour::of(&spec.value.job, other, runtime.plugins()).await);
                }
            }
            let (directory, is_project) = (&directory.canonicalize()?, workspace.is_project());
            findings
                .examine(
                    &runtime,
                    Surroundings {
                        directory,
                        neighbours: &neighbours,
                        is_project,
                        missing: Missing::IsWarning,
                    },
                )
                .await;
        }
        Err(ReadError::Invalid(file, invalid)) if file.ends_with(JOB_FILE) => {
            findings.problems = invalid.problems
        }
        Err(error) => return Err(error.into()),
    }
    Ok(findings)
}

fn show(findings: &Findings, path: &Path) {
    let path = path.display();
    findings.problems.iter().for_each(|problem| println!("{path}: {problem}"));
    findings.warnings.iter().for_each(|warning| println!("{path}: warning: {warning}"));
    let steps: Vec<_> = findings.steps.iter().map(|step| format!("{} {}", step.kind, step.name)).collect();
    if !steps.is_empty() {
        println!("runs {}", steps.join(", "));
    }
    if let Some(destination) = &findings.destination {
        println!("writes {destination}");
    }
    for upstream in &findings.dependencies.jobs {
        let by = upstream.destination.as_ref().map(|destination| format!(", which writes {destination}"));
        println!("needs {} ({}){}", upstream.job, upstream.kind, by.unwrap_or_default());
    }
    if let (Some(job), true) = (&findings.job, findings.problems.is_empty()) {
        println!("{path}: {job} is valid");
    }
}
