//! `gossamer restore`: brings a whole registry back, with its configuration if the snapshot has that.

use std::fs;
use std::path::Path;

use anyhow::{Context as _, ensure};
use gossamer_server::Settings;
use gossamer_server::backup::{
    Attachments, ENCRYPTED, Error, ProgressCallback, RestoreReport, RestoredAccess, Scope, Snapshot, Target,
};
use serde::Serialize;

use super::configuration::PutBack;
use super::{NO_ROOT_KEY, PUSH_AGAIN, describe, encrypted, repository, unless_damaged, with_progress};
use crate::cli::{Output, Restore};
use crate::command::gc::RESTORED_STAYS;
use crate::command::init::plugins::{admit_agent_to_new_mesh, has_expired, readmit_agent};
use crate::exit::{Class, Failure};
use crate::print;

const NEW_MESH: &str =
    "The content, users, teams and settings are now in a new mesh. These secrets are missing:
  the root key: nodes on other machines need new join tokens
  the administrator's token: the core makes a new one
  the TLS key and the signing keys, unless you still have their files
  the logins of upstreams and the secrets of webhooks and plugins: `gossamer doctor` names each
If you still have the backup's key, do not start the core: restore to empty storage with --age-key instead.";

#[derive(Serialize)]
struct Report {
    #[serde(flatten)]
    restore: RestoreReport,
    #[serde(skip_serializing_if = "Option::is_none")]
    configuration: Option<PutBack>,
    #[serde(skip_serializing_if = "Option::is_none")]
    access: Option<RestoredAccess>,
    #[serde(skip)]
    identity: SavedIdentity,
}

struct Refused {
    error: anyhow::Error,
    /// What was written, if the place has turned out to have another registry.
    foreign: Option<Box<PutBack>>,
}

/// What the snapshot has of the core's own files.
#[derive(Clone, Copy)]
enum SavedIdentity {
    Absent,
    /// And no key was given.
    Encrypted,
    Readable,
}

pub(in crate::command) async fn restore(
    options: Restore,
    address: &str,
    output: Output,
) -> anyhow::Result<()> {
    let target = Target::parse(&options.directory, options.options_file.as_deref())?;
    if let Some(name) = options.repository.clone() {
        return repository::restore(target, name, options, address, output).await;
    }
    let Restore { config, snapshot, age_key, reuse_store, identity_only, .. } = options;
    let path = config.context("name the core's configuration with --config")?;
    let scope = match (identity_only, reuse_store) {
        (true, _) => Scope::Identity,
        (false, true) => Scope::ReusingStore,
        (false, false) => Scope::All,
    };
    let config = path.clone();
    let report = with_progress(move |progress| {
        // A mistake in the file is named before the catalog is fetched.
        config.exists().then(|| Settings::read(&config)).transpose()?;
        let snapshot = target.open(snapshot)?;
        match age_key.as_deref() {
            Some(key) if !config.exists() => restore_with_config(snapshot, &config, key, (scope, progress)),
            key => restore_to(snapshot, &config, key, (scope, progress)).map_err(Refused::take_back),
        }
    });
    let mut report = report.await.context("the restore did not finish")?;
    if report.restore.registry.is_some() {
        let access = Settings::read(&path)?.finish_restore().await;
        report.access = Some(
            access
                .context("the registry is restored, but clean-ups may delete from it, and its access is not checked until the core starts")?,
        );
    }
    if report.restore.founds_mesh {
        admit_agent_to_new_mesh(&path).await.context(
            "the registry is restored, but its agent has no new token; `gossamer token create --agent` makes one",
        )?;
    } else if report.configuration.is_some() {
        // A core that is put back may have another address.
        readmit_agent(&path, |agent| report.restore.identity || has_expired(agent)).await.context(
            "the registry is restored, but its agent has no new token; `gossamer serve --init` makes one if it needs it",
        )?;
    }
    match output {
        Output::Json => print::json(&report)?,
        Output::Text => print_text(&report, &path),
    }
    let damaged = report.restore.registry.map_or(0, |registry| registry.damaged.len());
    unless_damaged(damaged, "the registry lacks blobs that are damaged in the backup", PUSH_AGAIN)?;
    let left_out = report.configuration.map_or(0, |it| it.left_out.len());
    unless_damaged(
        left_out,
        "the restore point lacks files of the configuration",
        "Put them back from elsewhere.",
    )
}

/// The configuration gets its name last, so that no core starts with it on an empty registry if this is killed. After
/// an error it gets it too, since it may name a database that must be changed.
fn restore_with_config(
    snapshot: Snapshot,
    config: &Path,
    key: &Path,
    how: (Scope, ProgressCallback),
) -> anyhow::Result<Report> {
    ensure!(
        config.extension().is_some_and(|it| it == "toml"),
        "--config names a file, such as {}",
        config.join("core.toml").display()
    );
    let unfinished = std::path::absolute(config.with_extension("unfinished.toml"))?;
    // A killed restore may have left its unfinished file, possibly of another snapshot.
    drop(fs::remove_file(&unfinished));
    let restored = restore_to(snapshot, &unfinished, Some(key), how).map_err(|refused| {
        let is_occupied = matches!(refused.error.downcast_ref(), Some(Error::Occupied));
        if is_occupied { refused.error } else { refused.take_back() }
    });
    if unfinished.exists() {
        fs::rename(&unfinished, config).with_context(|| format!("cannot write {}", config.display()))?;
    }
    let mut report = restored?;
    for file in report.configuration.iter_mut().flat_map(|it| &mut it.written).filter(|it| **it == unfinished)
    {
        *file = std::path::absolute(config)?;
    }
    Ok(report)
}

fn restore_to(
    snapshot: Snapshot,
    config: &Path,
    key: Option<&Path>,
    (scope, progress): (Scope, ProgressCallback),
) -> Result<Report, Refused> {
    let mut files = snapshot.attachments().map_err(anyhow::Error::new)?;
    let configuration = match key {
        Some(key) => Some(encrypted::decrypt(&mut files, key)?.put_back(config)?),
        None if !config.exists() && files.contains_key(ENCRYPTED) => {
            return Err(needs_config(&snapshot, config).into());
        }
        None => None,
    };
    let settings = Settings::read(config).map_err(anyhow::Error::new)?;
    let private = settings.private_paths();
    let identity = SavedIdentity::of(&files);
    let restore = settings.restore_with(snapshot, files, scope, progress);
    private.record(settings.data());
    match restore {
        Ok(restore) => Ok(Report { restore, configuration, identity, access: None }),
        Err(error) => {
            let is_foreign = matches!(error, Error::OtherMesh { .. } | Error::OtherCore(_) | Error::Occupied);
            Err(Refused { error: error.into(), foreign: configuration.filter(|_| is_foreign).map(Box::new) })
        }
    }
}

impl Refused {
    fn take_back(self) -> anyhow::Error {
        self.foreign.iter().for_each(|files| files.take_back());
        self.error
    }
}

impl From<anyhow::Error> for Refused {
    fn from(error: anyhow::Error) -> Self {
        Self { error, foreign: None }
    }
}

impl SavedIdentity {
    fn of(files: &Attachments) -> Self {
        if files.contains_key(ENCRYPTED) {
            Self::Encrypted
        } else if files.keys().all(|name| name.starts_with('/')) {
            Self::Absent
        } else {
            Self::Readable
        }
    }
}

fn needs_config(snapshot: &Snapshot, config: &Path) -> anyhow::Error {
    let mesh = snapshot.core().split('/').next().unwrap_or_default();
    let directory = Path::new(".").join(config.parent().unwrap_or(config));
    let message = format!("{} does not exist, and the restore point has it only encrypted", config.display());
    let advice = format!(
        "Name the file with the secret key in --age-key. If that key is lost, run `gossamer init {} --mesh {mesh}`, and \
         then this command again: it brings back all but the secrets.",
        directory.display()
    );
    Failure::new(Class::Failed, message).advise(advice).into()
}

fn print_access(access: Option<&RestoredAccess>) {
    let (heading, lines) = match access {
        Some(RestoredAccess::WithdrawnAgain(lines)) => {
            ("Access that was taken away after that time stays so:", lines)
        }
        Some(RestoredAccess::Unchecked(lines)) => (
            "The data directory has no record of later changes of access. Check these, which are as they were then:",
            lines,
        ),
        None => return,
    };
    if !lines.is_empty() {
        println!("{heading}");
        lines.iter().for_each(|line| println!("  {line}"));
    }
}

fn print_text(Report { restore, configuration, identity, access }: &Report, config: &Path) {
    if let Some(registry) = &restore.registry {
        println!("Restored {} to {}.", describe(&restore.snapshot), registry.place);
        println!("{RESTORED_STAYS}");
        print_access(access.as_ref());
        registry.damaged.iter().for_each(|digest| println!("damaged: {digest}"));
    }
    let sentence = match identity {
        SavedIdentity::Readable if restore.identity => {
            "Restored the core's identity and certificate authority."
        }
        SavedIdentity::Readable => "Kept the core's identity and certificate authority.",
        SavedIdentity::Encrypted => {
            "The core's keys and the configuration in the restore point are encrypted, and were not restored. That takes --age-key."
        }
        SavedIdentity::Absent => "The restore point has no keys and no configuration.",
    };
    println!("{sentence}");
    if restore.founds_mesh {
        println!("{NEW_MESH}");
    } else if restore.lacks_secrets {
        println!(
            "The registry belongs to the mesh of the first core that starts with it. With another root than before, \
             `gossamer doctor` names the secrets to set again."
        );
    }
    for file in configuration.iter().flat_map(|it| &it.written) {
        println!("Put back {}.", file.display());
    }
    for reason in configuration.iter().flat_map(|it| &it.left_out) {
        println!("The backup has left a file out: {reason}");
    }
    for file in &restore.missing {
        println!("The configuration names {}, which is not in the backup: put it back.", file.display());
    }
    for file in restore.kept.iter().chain(configuration.iter().flat_map(|it| &it.kept)) {
        println!("Kept {}, which differs from the file in the restore point.", file.display());
    }
    if configuration.as_ref().is_some_and(|it| it.lacks_carried_keys) {
        println!(
            "The restore point is from before the upgrade, when users, rules, caches and webhooks were in files. Before you \
             start the registry, put each *.before-upgrade back, and run `gossamer upgrade {}` again.",
            config.display()
        );
    }
    if restore.lacks_root_key {
        println!("{NO_ROOT_KEY} Start or restore the first core of the mesh, which holds it.");
    }
    let is_for_serve = (configuration.is_some() || restore.founds_mesh) && config.ends_with("core.toml");
    match config.parent().filter(|directory| is_for_serve && directory.join("agent.toml").exists()) {
        Some(directory) => println!(
            "Start it with `gossamer serve {}`, or its units.",
            Path::new(".").join(directory).display()
        ),
        None => println!("Start the core with `gossamer core --config {}`.", config.display()),
    }
}
