//! `gossamer backup`: adds a snapshot.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use gossamer_server::Settings;
use gossamer_server::backup::{BackupReport, Encryption, Target};
use indicatif::HumanBytes;
use serde::Serialize;

use super::configuration::Configuration;
use super::encrypted::Recipients;
use super::{NO_ROOT_KEY, PUSH_AGAIN, describe, list, prune, unless_damaged, with_progress};
use crate::cli::{Backup, Output};
use crate::exit::{Class, Failure};
use crate::print;

#[derive(Serialize)]
struct Report {
    #[serde(flatten)]
    backup: BackupReport,
    /// The files of the configuration. Without a recipient there are none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    encrypted: Vec<PathBuf>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    unreadable: Vec<String>,
}

pub(in crate::command) async fn back_up(options: Backup, output: Output) -> anyhow::Result<()> {
    let Backup { directory, options_file, config, keep, age_recipients, list: only_list, prune: only_prune } =
        options;
    let target = Target::parse(&directory, options_file.as_deref())?;
    let config = match (config.filter(|_| !only_list && !only_prune), keep) {
        (Some(config), _) => config,
        (None, Some(keep)) => return prune(target, keep, output).await,
        (None, None) => return list(target, output).await,
    };
    let recipients = Recipients::parse(&age_recipients)?;
    let settings = Settings::read(&config)?;
    let report = with_progress(move |progress| {
        let configuration = match recipients {
            Some(_) => Configuration::read(&config, &settings)?,
            None => Configuration::default(),
        };
        let encryption = recipients.as_ref().map(|recipients| Encryption {
            encrypt: Box::new(|identity| recipients.encrypt(identity, &configuration)),
            lacks_files: !configuration.unreadable.is_empty(),
        });
        let take = || Ok(settings.back_up_to(&target, keep, encryption.as_ref(), &progress)?);
        let backup = if target.directory().is_some() { hidden(&directory, &target, take) } else { take() }?;
        Ok(Report { backup, encrypted: configuration.paths(), unreadable: configuration.unreadable.clone() })
    });
    let report = report.await.context("the backup did not finish")?;
    match output {
        Output::Json => print::json(&report)?,
        Output::Text => print_text(&report),
    }
    let damaged = report.backup.damaged.len();
    unless_damaged(damaged, "the restore point lacks blobs that are damaged in the registry", PUSH_AGAIN)?;
    unless_damaged(
        report.unreadable.len(),
        "the restore point lacks files of the configuration",
        "Run the command as a user who can read them.",
    )?;
    ensure!(
        !report.backup.identity_is_outdated,
        Failure::new(Class::Ailing, "the restore point has a root key from before the last `ca rotate`")
            .advise("Back up the core that holds the root key.")
    );
    Ok(())
}

/// The directory has the root key, so jobs on this machine must not see it.
fn hidden(
    directory: &Path,
    target: &Target,
    take: impl FnOnce() -> anyhow::Result<BackupReport>,
) -> anyhow::Result<BackupReport> {
    let mut paths = gossamer_node::PrivatePaths::default();
    paths.hidden.insert(directory.to_owned());
    let is_new = !directory.exists();
    // A directory with other files is refused, and must not be hidden for good because of a typing mistake.
    let is_empty = directory
        .read_dir()
        .is_ok_and(|entries| entries.flatten().all(|entry| entry.file_name() == "lost+found"));
    if is_new || is_empty || target.snapshots().is_ok_and(|all| !all.is_empty()) {
        paths.record_directory(directory);
    }
    let report = take();
    if report.is_ok() {
        paths.record(directory);
    } else if is_new {
        drop(std::fs::remove_dir(directory)); // it stays if anything was written
    }
    report
}

fn print_text(Report { backup, encrypted, unreadable }: &Report) {
    println!("Stored {}.", describe(&backup.snapshot));
    println!("{} blobs ({}) were new.", backup.copied_blobs, HumanBytes(backup.copied_bytes));
    if !encrypted.is_empty() {
        println!("Encrypted the core's keys, and these files:");
        encrypted.iter().for_each(|file| println!("  {}", file.display()));
    }
    if let Some(number) = backup.identity_from {
        println!("This core lacks the root key, so the identity is still that of restore point {number}.");
    }
    if backup.lacks_root_key {
        println!("{NO_ROOT_KEY} Back up the first core of the mesh, which holds it.");
    }
    if !backup.removed.is_empty() {
        let freed = HumanBytes(backup.freed_bytes);
        println!("Removed {} older restore points and {freed} of blobs.", backup.removed.len());
    }
    if !backup.set_aside.is_empty() {
        println!(
            "Moved {} damaged blobs of the backup to its `quarantine`, and copied again those that the registry has. \
             Check its disk, and run `gossamer verify` for older restore points.",
            backup.set_aside.len()
        );
    }
    backup.damaged.iter().for_each(|digest| println!("damaged: {digest}"));
    unreadable.iter().for_each(|reason| println!("left out: {reason}"));
}
