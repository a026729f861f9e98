//! `gossamer job`: creates, checks and runs jobs, and lists their plugins.

mod check;
mod create;
mod run;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::Context as _;
use gossamer_agent::discovery::{self, Discovery, Found};
use gossamer_jobs::plugin::{Installed, Kind, Plugins};
use gossamer_jobs::workspace::JOB_FILE;

use super::plugin::Place;
use crate::cli::{self, Job, Output};
use crate::{locations, print};

pub(super) async fn run(command: Job, output: Output) -> anyhow::Result<ExitCode> {
    match command {
        Job::Create(options) => create::create(options, output).await.map(|()| ExitCode::SUCCESS),
        Job::Check { job } => check::check(&job, output).await,
        Job::Run(options) => run::run(options, output).await,
        Job::Plugins => list(output).await.map(|()| ExitCode::SUCCESS),
    }
}

/// The plugins of this machine: those that are files, and those that are programs.
fn plugins() -> anyhow::Result<Plugins> {
    let places = places()?;
    let Discovery { found, passed_over: _ } = discovery::discover(&places);
    let installed = |Found { kind, name, version: _, path }: Found| {
        let kind = match kind {
            discovery::Kind::Task => Kind::Task,
            discovery::Kind::Hook => Kind::Hook,
        };
        // Both have the same letters, but a plugin of the mesh can have a shorter name.
        Some(Installed { kind, name: name.as_str().parse().ok()?, path })
    };
    Ok(Plugins::find(&places, found.into_iter().filter_map(installed)))
}

fn places() -> anyhow::Result<Vec<PathBuf>> {
    let here = std::env::current_dir().context("cannot determine the working directory")?;
    let home = std::env::var_os("HOME").map(PathBuf::from);
    let usual = discovery::places(&here, std::env::current_exe().ok().as_deref(), home.as_deref());
    // Where `plugin install` would install, which comes before all but the working directory, and where it has.
    let chosen = Place::open(cli::Place {
        config: None,
        location: std::env::var_os("GOSSAMER_PLUGINS").map(PathBuf::from),
    })
    .ok();
    let chosen = chosen.map(|place| here.join(place.location)).filter(|location| !usual.contains(location));
    let mut seen = BTreeSet::new();
    let all = [here.clone()]
        .into_iter()
        .chain(chosen)
        .chain(usual)
        .chain([here.join(".plugins")])
        .chain(locations::all());
    Ok(all.filter(|place| place.canonicalize().is_ok_and(|real| seen.insert(real))).collect())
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
