//! `gossamer manifest run`: runs a manifest on this machine until it ends.

mod relay;

use std::collections::BTreeMap;
use std::fs::Permissions;
use std::os::unix::fs::{DirBuilderExt as _, PermissionsExt as _};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use gossamer_drivers::{Driver, Ended, Exit, Signal, Survival, Task};
use serde_json::json;

use crate::cli::{ManifestRun, Output};
use crate::command::{driver, manifest, stop_signal};
use crate::exit::{Class, Failure};
use crate::print;

/// Time from Ctrl-C to SIGKILL: short, as for any program in a terminal.
const GRACE: Duration = Duration::from_secs(10);

/// Lets a task that runs as another user reach its own directory below this one, without listing it.
const PASSABLE: u32 = 0o711;

pub(super) async fn run(options: ManifestRun, output: Output) -> anyhow::Result<ExitCode> {
    let ManifestRun { file, driver: named, drivers, parameters, directory, provider, detach } = options;
    let manifest = manifest::usable(&file)?;
    let parameters = parameters.iter().map(|pair| parameter(pair)).collect::<Result<BTreeMap<_, _>, _>>()?;
    for unused in manifest.unused_parameters(&parameters) {
        eprintln!("gossamer: the command has no Ref::{unused}");
    }
    if let Some(kind) = provider {
        if let Some(drivers) = drivers {
            eprintln!(
                "gossamer: {} is not read, since {kind} has its own drivers and secrets",
                drivers.display()
            );
        }
        return super::provider::submit(kind, (&manifest, &parameters), detach, output).await;
    }
    let (config, drivers) = driver::open(drivers.as_deref()).await?;
    let driver = drivers.get(named.as_deref().unwrap_or(manifest.driver_name()))?;
    let credentials = config.secrets.resolve(&manifest.credentials).await?;
    let (directory, ours) = match directory {
        Some(directory) => (std::path::absolute(directory)?, None),
        None => {
            let ours = tempfile::Builder::new().prefix("gossamer-run-").tempdir();
            let ours = ours.context("cannot create a directory for the task")?;
            std::fs::set_permissions(&ours, Permissions::from_mode(PASSABLE))?;
            (ours.path().to_owned(), Some(ours))
        }
    };
    let mut runs = 0;
    let exit = loop {
        let id = format!("{}-{}-{runs}", manifest.name, std::process::id()).parse()?;
        let task = Task::new(&manifest, id, directory.clone(), &parameters, credentials.clone())?;
        let (exit, stopped) = attempt(driver, task, output).await?;
        runs += 1;
        if stopped || !manifest.is_retried(runs, exit) {
            break exit;
        }
        eprintln!("gossamer: {} {exit}; run {} of {}", manifest.name, runs + 1, manifest.retry_attempts + 1);
    };
    drop(ours);
    if !exit.is_success() {
        eprintln!("gossamer: {} {exit}", manifest.name);
    }
    if output == Output::Json {
        print::json(&json!({ "name": manifest.name.to_string(), "exit": exit, "runs": runs }))?;
    }
    Ok(code(exit))
}

/// Runs the task once. Returns how it ended, and whether it was interrupted from this terminal.
async fn attempt(driver: &Arc<dyn Driver>, task: Task, output: Output) -> anyhow::Result<(Exit, bool)> {
    let directory = &task.directory;
    // The container driver makes the directory private, unless others may list it.
    let created = std::fs::DirBuilder::new().recursive(true).mode(PASSABLE).create(directory);
    created.with_context(|| format!("cannot create {}", directory.display()))?;
    // With JSON, standard output is for the result alone.
    let outputs = relay::Outputs::open(output == Output::Json).context("cannot pass on the task's output")?;
    let (stdout, stderr) = outputs.paths();
    let task = Task { stdout, stderr, survival: Survival::None, ..task };
    let stopping = stop_signal()?;
    let id = driver.start(task).await?.task;
    let (exit, stopped) = tokio::select! {
        exit = driver.wait(&id) => (exit?, false),
        () = stopping => {
            driver.stop(&id, Signal::TERM, GRACE).await?;
            (driver.wait(&id).await?, true)
        }
    };
    driver.destroy(&id, false).await?;
    outputs.end().await;
    Ok((exit, stopped))
}

fn parameter(pair: &str) -> Result<(String, String), Failure> {
    let (name, value) = pair
        .split_once('=')
        .ok_or_else(|| Failure::new(Class::Failed, format!("{pair:?} is not NAME=VALUE")))?;
    Ok((name.to_owned(), value.to_owned()))
}

/// The exit code as a shell reports it; 124 after a timeout, like timeout(1).
pub(super) fn code(exit: Exit) -> ExitCode {
    let code = match exit.ended {
        _ if exit.timed_out => 124,
        Ended::Code(code) => code,
        Ended::Signal(signal) => 128 + signal,
        Ended::Unseen => 255,
    };
    ExitCode::from(u8::try_from(code).unwrap_or(u8::MAX))
}
