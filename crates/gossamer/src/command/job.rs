//! `gossamer job`: creates, checks, runs and deploys jobs, and lists their plugins.

mod batches;
mod check;
mod create;
mod deploy;
mod deployed;
mod logs;
mod run;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::Context as _;
use gossamer_agent::discovery::{self, Discovery, Found};
use gossamer_jobs::plugin::{Installed, Kind, Plugins};
use gossamer_jobs::workspace::JOB_FILE;
use tracing::warn;

use super::plugin::Place;
use crate::api::Api;
use crate::cli::{self, Job, Output};
use crate::{locations, print};

pub(super) use check::examine;

pub(super) async fn run(command: Job, address: &str, output: Output) -> anyhow::Result<ExitCode> {
    match command {
        Job::Create(options) => create::create(options, output).await.map(|()| ExitCode::SUCCESS),
        Job::Check { job } => check::check(&job, output).await,
        Job::Run(options) => run::run(options, output).await,
        Job::Plugins => list(output).await.map(|()| ExitCode::SUCCESS),
        Job::Deploy { directory, project } => {
            deploy::deploy(&directory, project, &Api::new(address)?, output).await
        }
        Job::Deployed(command) => deployed::run(command, &Api::new(address)?, output).await,
    }
}

/// Runs the jobs plugin in this process until it exits.
pub(crate) fn serve(options: gossamer_sdk::Options) -> ExitCode {
    match super::driver::executor() {
        Ok(executor) => gossamer_plugin_jobs::main_with(
            options,
            gossamer_plugin_jobs::Program::new(executor, plugins_from)
                .guarding(locations::all, trusted_plugins),
        ),
        Err(error) => {
            gossamer_node::log::last_words(&format!("jobs: {error:#}"));
            ExitCode::FAILURE
        }
    }
}

/// The plugins of this machine: those that are files, and those that are programs.
fn plugins() -> anyhow::Result<Plugins> {
    Ok(plugins_from(&std::env::current_dir().context("cannot determine the working directory")?))
}

/// The same, with those in a project's directory first.
pub(super) fn plugins_from(project: &Path) -> Plugins {
    trusted_plugins(project, &|_| true)
}

/// The same, without the places of this machine that are not trusted.
fn trusted_plugins(project: &Path, is_trusted: &dyn Fn(&Path) -> bool) -> Plugins {
    let mut places = places(project, is_trusted);
    places.retain(|place| {
        let is_used = place == project || is_trusted(place);
        if !is_used && has_plugins(place) {
            warn!(
                directory = %place.display(),
                "Secrets are bound and steps can write here, so its plugins are not used; name it in GOSSAMER_PLUGINS"
            );
        }
        is_used
    });
    let Discovery { found, passed_over: _ } = discovery::discover(&places);
    let installed = |Found { kind, name, version: _, path }: Found| {
        let kind = match kind {
            discovery::Kind::Task => Kind::Task,
            discovery::Kind::Hook => Kind::Hook,
        };
        // Both have the same letters, but a plugin of the mesh can have a shorter name.
        Some(Installed { kind, name: name.as_str().parse().ok()?, path })
    };
    Plugins::find(&places, found.into_iter().filter_map(installed))
}

/// Goes by names alone, since a step may have written the files.
fn has_plugins(place: &Path) -> bool {
    let mut entries = place.read_dir().into_iter().flatten().flatten();
    entries.any(|entry| {
        entry.file_name().to_string_lossy().starts_with("optimus-") || entry.path().join("current").is_dir()
    })
}

fn places(project: &Path, is_trusted: &dyn Fn(&Path) -> bool) -> Vec<PathBuf> {
    let here = std::env::current_dir().unwrap_or_else(|_| project.to_owned());
    let home = std::env::var_os("HOME").map(PathBuf::from);
    let usual = discovery::places(&here, std::env::current_exe().ok().as_deref(), home.as_deref());
    // Where `plugin install` would install, which comes before all but the working directory, and where it has.
    let location = std::env::var_os("GOSSAMER_PLUGINS").map(PathBuf::from);
    // The configuration in the working directory can name any place.
    let chosen = if is_trusted(&here) {
        Place::open(cli::Place { config: None, location }).ok().map(|place| place.location)
    } else {
        location
    };
    let chosen = chosen.map(|location| here.join(location)).filter(|location| !usual.contains(location));
    let mut seen = BTreeSet::new();
    let all = [project.to_owned(), here.clone()]
        .into_iter()
        .chain(chosen)
        .chain(usual)
        .chain([here.join(".plugins")])
        .chain(locations::all());
    all.filter(|place| place.canonicalize().is_ok_and(|real| seen.insert(real))).collect()
}

/// The directory of a job that is given by it or by its file.
fn directory(path: &Path) -> &Path {
    let is_file = path.file_name().is_some_and(|name| name == JOB_FILE);
    match path.parent() {
        Some(parent) if is_file && parent.as_os_str().is_empty() => Path::new("."),
        Some(parent) if is_file => parent,
        _ => path,
    }
}

async fn list(output: Output) -> anyhow::Result<()> {
    let mut listed = plugins()?.list().await;
    listed.sort_by_key(|plugin| plugin.problem.is_some());
    if output == Output::Json {
        return print::json(&listed);
    }
    let row = |plugin: &gossamer_jobs::plugin::Listed| {
        [
            plugin.kind.map(|kind| kind.to_string()).unwrap_or_default(),
            plugin.name.clone().unwrap_or_default(),
            plugin.description.clone(),
            plugin.path.display().to_string(),
        ]
    };
    print::table(["KIND", "NAME", "", "FILE"], &listed.iter().map(row).collect::<Vec<_>>());
    for plugin in &listed {
        if let Some(problem) = &plugin.problem {
            println!("{}: {problem}", plugin.path.display());
        }
    }
    Ok(())
}
