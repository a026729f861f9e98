//! `gossamer backup`, `restore` and `verify`.

mod configuration;
mod encrypted;
mod formats;
mod key;
mod order;
mod records;
pub(super) mod repair;
mod repository;
mod resources;
mod restoring;
mod taking;
mod versions;

use std::num::NonZeroUsize;
use std::path::Path;

use anyhow::Context as _;
use gossamer_server::Settings;
use gossamer_server::backup::{self, BackupError, ProgressCallback, Snapshot, SnapshotInfo, Target};
use indicatif::HumanBytes;
use serde_json::json;
use time::format_description::well_known::Rfc3339;

pub(super) use self::restoring::restore;
pub(super) use self::taking::back_up;
use super::stages;
use crate::cli::{Output, Verify};
use crate::exit::{Class, Failure};
use crate::{logging, print};

const PUSH_AGAIN: &str =
    "Run `gossamer repair --config FILE --from BACKUP`, and push again what it cannot bring back.";

const NO_ROOT_KEY: &str =
    "Warning: the root key is not included, and without it no core can join or be renewed.";

async fn prune(target: Target, keep: NonZeroUsize, output: Output) -> anyhow::Result<()> {
    let report = with_progress(move |progress| Ok(target.prune(keep, &progress)?));
    let report = report.await.context("pruning did not finish")?;
    if output == Output::Json {
        return print::json(&report);
    }
    println!(
        "Removed {} older restore points and {} of blobs. No backup was made.",
        report.removed.len(),
        HumanBytes(report.freed_bytes)
    );
    if let Some(number) = report.last_whole {
        println!("Kept restore point {number} as well, because all newer ones lack blobs or files.");
    }
    report.last_with_keys.into_iter().for_each(kept_for_keys);
    Ok(())
}

fn kept_for_keys(number: u64) {
    println!(
        "Kept restore point {number} as well, because no newer one is known to bring the core's keys back."
    );
}

/// Fails unless the key in `file` opens the snapshot.
fn verify_key(target: &Target, snapshot: &Snapshot, file: &Path) -> anyhow::Result<()> {
    encrypted::decrypt(&mut snapshot.attachments()?, file)?;
    match key::record_copy(target, snapshot.info().number, file)? {
        None => eprintln!("{} opens the secrets of this restore point.", file.display()),
        Some(original) => eprintln!(
            "Warning: {} would be lost with the core's disk, so it does not count as a copy of {}.",
            file.display(),
            original.display()
        ),
    }
    Ok(())
}

pub(super) async fn verify(options: Verify, output: Output) -> anyhow::Result<()> {
    let Verify { directory, options_file, snapshot, age_key, config } = options;
    let report = with_progress(move |progress| match config {
        Some(config) => Ok(Settings::read(&config)?.verify(&progress)?),
        None => {
            let target = Target::parse(&directory.unwrap_or_default(), options_file.as_deref())?;
            let snapshot = target.open(snapshot)?;
            if let Some(file) = age_key {
                verify_key(&target, &snapshot, &file)?;
            }
            Ok(snapshot.verify(&progress)?)
        }
    });
    let report = report.await.context("cannot verify")?;
    let (what, advice) = match report.snapshot {
        Some(number) => (
            format!("restore point {number}"),
            "Remove their files from the backup's `blobs`, and back up again.",
        ),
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
        ["NUMBER", "TIME", "NEWEST EVENT", "BLOBS", "SIZE"],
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
    format!("restore point {number} of {} with {blobs} blobs ({})", time(snapshot), HumanBytes(*bytes))
}

fn time(snapshot: &SnapshotInfo) -> String {
    snapshot.time.format(&Rfc3339).unwrap_or_default()
}

fn unless_damaged(count: usize, message: &str, advice: &str) -> anyhow::Result<()> {
    anyhow::ensure!(count == 0, Failure::new(Class::Ailing, format!("{message} ({count})")).advise(advice));
    Ok(())
}
