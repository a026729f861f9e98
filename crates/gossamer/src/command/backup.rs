//! `gossamer backup`, `restore` and `verify`.

mod formats;
mod order;
pub(super) mod repair;
mod repository;
mod resources;

use std::num::NonZeroUsize;

use anyhow::Context as _;
use gossamer_server::Settings;
use gossamer_server::backup::{self, BackupError, ProgressCallback, Scope, SnapshotInfo, Target};
use indicatif::HumanBytes;
use serde_json::json;
use time::format_description::well_known::Rfc3339;

use super::stages;
use crate::cli::{Backup, Output, Restore, Verify};
use crate::exit::{Class, Failure};
use crate::{logging, print};

const PUSH_AGAIN: &str =
    "Run `gossamer repair --config FILE --from BACKUP`, and push again what it cannot bring back.";

const NO_ROOT_KEY: &str =
    "Warning: the root key is not included, and without it no core can join or be renewed.";

pub(super) async fn back_up(options: Backup, output: Output) -> anyhow::Result<()> {
    let Backup { directory, options_file, config, keep, list: only_list, prune: only_prune } = options;
    let target = Target::parse(&directory, options_file.as_deref())?;
    let config = match (config.filter(|_| !only_list && !only_prune), keep) {
        (Some(config), _) => config,
        (None, Some(keep)) => return prune(target, keep, output).await,
        (None, None) => return list(target, output).await,
    };
    let settings = Settings::read(&config)?;
    let report = with_progress(move |progress| {
        if target.directory().is_none() {
            return Ok(settings.back_up_to(&target, keep, &progress)?);
        }
        // It has the root key, so jobs on this machine must not see it.
        let mut paths = gossamer_node::PrivatePaths::default();
        paths.hidden.insert(directory.clone());
        let is_new = !directory.exists();
        // A directory with other files is refused, and must not be hidden for good because of a typing mistake.
        let is_empty = directory
            .read_dir()
            .is_ok_and(|entries| entries.flatten().all(|entry| entry.file_name() == "lost+found"));
        if is_new || is_empty || target.snapshots().is_ok_and(|all| !all.is_empty()) {
            paths.record_directory(&directory);
        }
        let report = settings.back_up_to(&target, keep, &progress);
        if report.is_ok() {
            paths.record(&directory);
        } else if is_new {
            drop(std::fs::remove_dir(&directory)); // it stays if anything was written
        }
        Ok(report?)
    });
    let report = report.await.context("the backup did not finish")?;
    if output == Output::Json {
        print::json(&report)?;
    } else {
        println!("Stored {}.", describe(&report.snapshot));
        println!("{} blobs ({}) were new.", report.copied_blobs, HumanBytes(report.copied_bytes));
        if let Some(number) = report.identity_from {
            println!("This core lacks the root key, so the identity is still that of snapshot {number}.");
        }
        if report.lacks_root_key {
            println!("{NO_ROOT_KEY} Back up the first core of the mesh, which holds it.");
        }
        if !report.removed.is_empty() {
            println!(
                "Removed {} older snapshots and {} of blobs.",
                report.removed.len(),
                HumanBytes(report.freed_bytes)
            );
        }
        report.damaged.iter().for_each(|digest| println!("damaged: {digest}"));
    }
    unless_damaged(
        report.damaged.len(),
        "the snapshot lacks blobs that are damaged in the registry",
        PUSH_AGAIN,
    )?;
    anyhow::ensure!(
        !report.identity_is_outdated,
        Failure::new(Class::Ailing, "the snapshot has a root key from before the last `ca rotate`")
            .advise("Back up the core that holds the root key.")
    );
    Ok(())
}

async fn prune(target: Target, keep: NonZeroUsize, output: Output) -> anyhow::Result<()> {
    let report = with_progress(move |progress| Ok(target.prune(keep, &progress)?));
    let report = report.await.context("pruning did not finish")?;
    if output == Output::Json {
        return print::json(&report);
    }
    println!(
        "Removed {} older snapshots and {} of blobs. No backup was made.",
        report.removed.len(),
        HumanBytes(report.freed_bytes)
    );
    if let Some(number) = report.last_whole {
        println!("Kept snapshot {number} as well, because all newer ones lack blobs.");
    }
    Ok(())
}

pub(super) async fn restore(options: Restore, address: &str, output: Output) -> anyhow::Result<()> {
    let target = Target::parse(&options.directory, options.options_file.as_deref())?;
    if let Some(name) = options.repository.clone() {
        return repository::restore(target, name, options, address, output).await;
    }
    let Restore { config, snapshot, reuse_store, identity_only, .. } = options;
    let path = config.context("name the core's configuration with --config")?;
    let settings = Settings::read(&path)?;
    let private = settings.private_paths();
    let scope = match (identity_only, reuse_store) {
        (true, _) => Scope::Identity,
        (false, true) => Scope::ReusingStore,
        (false, false) => Scope::All,
    };
    let report = with_progress(move |progress| {
        let snapshot = target.open(snapshot)?;
        let has_identity = !snapshot.attachments()?.is_empty();
        let report = settings.restore(snapshot, scope, progress);
        private.record(settings.data());
        Ok((report?, has_identity))
    });
    let (report, has_identity) = report.await.context("the restore did not finish")?;
    let damaged = report.registry.as_ref().map_or(&[][..], |registry| &registry.damaged);
    if output == Output::Json {
        print::json(&report)?;
    } else {
        if let Some(registry) = &report.registry {
            println!("Restored {} to {}.", describe(&report.snapshot), registry.place);
            println!(
                "Access tokens that were revoked after that time work again: revoke them once the core runs."
            );
        }
        if has_identity {
            let identity = if report.identity { "Restored" } else { "Kept" };
            println!("{identity} the core's identity and certificate authority.");
        } else {
            println!("The snapshot has no identity: each core makes its own from the root in `ca`.");
        }
        damaged.iter().for_each(|digest| println!("damaged: {digest}"));
        for file in &report.missing {
            println!("The configuration names {}, which is not in the backup: put it back.", file.display());
        }
        for file in &report.kept {
            println!("Kept {}, which differs from the file in the snapshot.", file.display());
        }
        if report.lacks_root_key {
            println!("{NO_ROOT_KEY} Start or restore the first core of the mesh, which holds it.");
        }
        println!("Start the core with `gossamer core --config {}`.", path.display());
    }
    unless_damaged(damaged.len(), "the registry lacks blobs that are damaged in the backup", PUSH_AGAIN)
}

pub(super) async fn verify(options: Verify, output: Output) -> anyhow::Result<()> {
    let Verify { directory, options_file, snapshot, config } = options;
    let report = with_progress(move |progress| match config {
        Some(config) => Ok(Settings::read(&config)?.verify(&progress)?),
        None => {
            let target = Target::parse(&directory.unwrap_or_default(), options_file.as_deref())?;
            Ok(target.open(snapshot)?.verify(&progress)?)
        }
    });
    let report = report.await.context("cannot verify")?;
    let (what, advice) = match report.snapshot {
        Some(number) => {
            (format!("snapshot {number}"), "Remove their files from the backup's `blobs`, and back up again.")
        }
        None => ("the registry".to_owned(), PUSH_AGAIN),
    };
    if output == Output::Json {
        print::json(&report)?;
    } else {
        let (manifests, blobs, bytes) = (report.manifests, report.blobs, HumanBytes(report.bytes));
        println!(
            "Hashed {manifests} manifests and {blobs} blobs ({bytes}) of {what}: {} damaged.",
            report.damaged.len()
        );
        for item in &report.damaged {
            println!("damaged: {} in {}", item.digest, item.repositories.join(", "));
        }
        println!("Compared {} files with their manifests.", report.files);
        report.wrong_file_lists.iter().for_each(|repository| println!("wrong list of files: {repository}"));
    }
    unless_damaged(report.damaged.len(), &format!("{what} has damaged blobs or manifests"), advice)?;
    unless_damaged(
        report.wrong_file_lists.len(),
        &format!("{what} has lists of files that differ from the manifests"),
        "Nothing is lost. Run `DELETE FROM file_lists` in the catalog of the running or restored registry, and its cores \
         list all files again.",
    )
}

async fn list(target: Target, output: Output) -> anyhow::Result<()> {
    let snapshots = with_progress(move |_| Ok(target.snapshots()?)).await?;
    if output == Output::Json {
        return print::json(&json!({ "snapshots": snapshots }));
    }
    let row = |one: &SnapshotInfo| {
        [
            one.number.to_string(),
            time(one),
            one.head.to_string(),
            one.blobs.to_string(),
            HumanBytes(one.bytes).to_string(),
        ]
    };
    print::table(
        ["SNAPSHOT", "TIME", "NEWEST EVENT", "BLOBS", "SIZE"],
        &snapshots.iter().map(row).collect::<Vec<_>>(),
    );
    Ok(())
}

async fn with_progress<T: Send + 'static>(
    work: impl FnOnce(ProgressCallback) -> anyhow::Result<T> + Send + 'static,
) -> anyhow::Result<T> {
    logging::start("warn");
    tokio::task::spawn_blocking(|| work(stages::show())).await?.map_err(with_advice)
}

fn with_advice(error: anyhow::Error) -> anyhow::Error {
    let cause = if let Some(backup::Error::Backup(cause)) = error.downcast_ref() {
        Some(cause)
    } else {
        error.downcast_ref()
    };
    match cause.and_then(BackupError::advice) {
        Some(advice) => Failure::new(Class::Failed, format!("{error:#}")).advise(advice).into(),
        None => error,
    }
}

fn describe(snapshot: &SnapshotInfo) -> String {
    let SnapshotInfo { number, blobs, bytes, .. } = snapshot;
    format!("snapshot {number} of {} with {blobs} blobs ({})", time(snapshot), HumanBytes(*bytes))
}

fn time(snapshot: &SnapshotInfo) -> String {
    snapshot.time.format(&Rfc3339).unwrap_or_default()
}

fn unless_damaged(count: usize, message: &str, advice: &str) -> anyhow::Result<()> {
    anyhow::ensure!(count == 0, Failure::new(Class::Ailing, format!("{message} ({count})")).advise(advice));
    Ok(())
}
