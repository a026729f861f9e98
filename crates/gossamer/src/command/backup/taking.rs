//! `gossamer backup`: adds a snapshot.

use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use gossamer_server::Settings;
use gossamer_server::backup::{BackupReport, Encryption, ProgressCallback, SavedKeys, Secrets, Target};
use indicatif::HumanBytes;
use serde::Serialize;

use super::configuration::Configuration;
use super::encrypted::PublicKeys;
use super::key::{Choice, OwnKey};
use super::{NO_ROOT_KEY, PUSH_AGAIN, describe, kept_for_keys, list, prune, unless_damaged, with_progress};
use crate::cli::{Backup, Output};
use crate::exit::{Class, Failure};
use crate::print;

#[derive(Serialize)]
struct Report {
    #[serde(flatten)]
    backup: BackupReport,
    /// The files of the configuration.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    encrypted: Vec<PathBuf>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    unreadable: Vec<String>,
    /// The key that a backup has made, while `verify` has not seen a copy of it.
    #[serde(skip_serializing_if = "Option::is_none")]
    unverified_key: Option<PathBuf>,
    /// Why the restore point has no secrets.
    #[serde(skip_serializing_if = "Option::is_none")]
    without_secrets: Option<String>,
}

/// One run of the command.
struct Run {
    target: Target,
    config: PathBuf,
    settings: Settings,
    keep: Option<NonZeroUsize>,
    given_recipients: Vec<String>,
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
    PublicKeys::parse(&age_recipients)?;
    let run =
        Run { target, settings: Settings::read(&config)?, config, keep, given_recipients: age_recipients };
    let report = with_progress(move |progress| {
        let take = || run.take(&progress);
        if run.target.directory().is_some() { hidden(&directory, &run.target, take) } else { take() }
    });
    let report = report.await.context("the backup did not finish")?;
    match output {
        Output::Json => print::json(&report)?,
        Output::Text => print_text(&report),
    }
    warn(&report);
    let damaged = report.backup.damaged.len();
    unless_damaged(damaged, "the restore point lacks blobs that are damaged in the registry", PUSH_AGAIN)?;
    if report.backup.keys == SavedKeys::Incomplete {
        unless_damaged(
            report.unreadable.len(),
            "the restore point lacks files of the configuration",
            "Run the command as a user who can read them.",
        )?;
    }
    ensure!(
        !report.backup.identity_is_outdated,
        Failure::new(Class::Ailing, "the restore point has a root key from before the last `ca rotate`")
            .advise("Back up the core that holds the root key.")
    );
    Ok(())
}

impl Run {
    fn take(&self, progress: &ProgressCallback) -> anyhow::Result<Report> {
        let Self { target, config, settings, keep, given_recipients } = self;
        let own_key = OwnKey::of(settings)?;
        let newest = target.newest_secrets()?;
        let recipients = match own_key.choose(settings, given_recipients, newest.as_ref()) {
            Choice::For(recipients) => recipients,
            Choice::Nobody => {
                let reason = "a core without a disk makes no key".to_owned();
                return self.take_without(&Secrets::NoRecipient, reason, progress);
            }
            Choice::Failed(reason) => return self.take_without(&Secrets::LeftOut, reason, progress),
        };
        let public_keys = PublicKeys::parse(&recipients.public_keys)?;
        let configuration = Configuration::read(config, settings)?;
        let none = Configuration::default();
        let secrets = Secrets::Encrypted(Encryption {
            encrypt: Box::new(|files, with_configuration| {
                public_keys.encrypt(files, if with_configuration { &configuration } else { &none })
            }),
            recipients: recipients.clone(),
            is_requested: !given_recipients.is_empty(),
            lacks_files: !configuration.unreadable.is_empty(),
        });
        let backup = settings.back_up(target, *keep, &secrets, progress)?;
        if let Err(error) = own_key.record(newest.and_then(|newest| newest.recipients).as_ref(), &recipients)
        {
            eprintln!("Warning: cannot tell `gossamer doctor` whether the key has a copy: {error}");
        }
        let stored = if backup.identity_from.is_some() { &none } else { &configuration };
        Ok(Report {
            backup,
            encrypted: stored.paths(),
            unreadable: stored.unreadable.clone(),
            unverified_key: recipients.unverified_key,
            without_secrets: None,
        })
    }

    fn take_without(
        &self,
        secrets: &Secrets<'_>,
        reason: String,
        progress: &ProgressCallback,
    ) -> anyhow::Result<Report> {
        let backup = self.settings.back_up(&self.target, self.keep, secrets, progress)?;
        // It may have taken over those of an earlier restore point.
        let without_secrets = (!backup.keys.is_encrypted()).then_some(reason);
        Ok(Report {
            backup,
            encrypted: Vec::new(),
            unreadable: Vec::new(),
            unverified_key: None,
            without_secrets,
        })
    }
}

/// On standard error, so that a script which takes JSON does not swallow it.
fn warn(report: &Report) {
    if let Some(key) = &report.unverified_key {
        eprintln!(
            "The secrets are encrypted with the key {}, which is in no backup. Keep a copy on another machine or in a \
             password manager, and run `gossamer verify PLACE --age-key COPY`. Until then, `gossamer doctor` reports a fault.",
            key.display()
        );
    }
    if let Some(reason) = &report.without_secrets {
        eprintln!(
            "Warning: the keys, the administrator's token and the configuration are left out ({reason}). Keep them \
             yourself, or give --age-recipient."
        );
    }
    if report.backup.keys == SavedKeys::Partial && !report.unreadable.is_empty() {
        eprintln!(
            "Warning: the restore point lacks files of the configuration. Run the command as a user who can read them."
        );
    }
}

/// The directory has all content, so jobs on this machine must not see it.
fn hidden(
    directory: &Path,
    target: &Target,
    take: impl FnOnce() -> anyhow::Result<Report>,
) -> anyhow::Result<Report> {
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

fn print_text(Report { backup, encrypted, unreadable, .. }: &Report) {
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
    backup.last_with_keys.into_iter().for_each(kept_for_keys);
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
