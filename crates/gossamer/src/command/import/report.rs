//! Goes through what there is to import, and says in the end whether all of it is here.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use futures::{StreamExt as _, stream};
use gossamer_oci::Digest;
use gossamer_server::backup::Progress;
use serde_json::json;

use super::copy::{Copier, Outcome, is_forbidden};
use super::{Item, Work, beskar, retention};
use crate::cli::Output;
use crate::command::stages;
use crate::exit::{Class, Failure};
use crate::{names, print};

/// With this many failures, one of the registries is gone, or refuses everything.
const FAILURES_MAX: usize = 100;

#[derive(Default)]
pub(super) struct Report {
    /// By repository, and by what follows that in a message.
    handled: BTreeMap<String, HashMap<String, Handled>>,
    failures: Vec<String>,
    /// The repositories that those failures are about.
    failed: BTreeSet<String>,
    pub(super) warnings: Vec<String>,
}

#[derive(Clone, Copy)]
struct Handled {
    outcome: Outcome,
    /// What the tag named at the source.
    digest: Option<Digest>,
}

impl Item {
    fn name(&self) -> String {
        match self {
            Self::Tag(tag) => format!(":{tag}"),
            Self::Untagged(digest) | Self::Named(digest) => format!("@{digest}"),
            Self::Entry(record) => format!(": {}", record.name()),
        }
    }

    /// `earlier` is the result of the pass before.
    async fn copy(
        &self,
        copier: &Copier<'_>,
        repository: &str,
        earlier: Option<Handled>,
    ) -> anyhow::Result<Handled> {
        let (outcome, digest) = match self {
            Self::Entry(record) => (beskar::entry(copier, repository, record).await?, None),
            Self::Untagged(digest) => (copier.untagged(repository, *digest).await?, None),
            Self::Named(digest) => (copier.named(repository, *digest).await?, None),
            Self::Tag(tag) if beskar::is_state(repository, tag) => {
                (state(copier, repository, tag).await?, None)
            }
            Self::Tag(tag) => {
                let (outcome, digest) =
                    copier.tag(repository, tag, earlier.and_then(|earlier| earlier.digest)).await?;
                (outcome, Some(digest))
            }
        };
        let was_copied =
            outcome == Outcome::Present && earlier.is_some_and(|earlier| earlier.outcome == Outcome::Copied);
        Ok(Handled { outcome: if was_copied { Outcome::Copied } else { outcome }, digest })
    }
}

/// For what [`Item::name`] returns.
fn is_untagged(name: &str) -> bool {
    name.starts_with('@')
}

/// Copies a tag that a plugin here writes, too, unless that is first.
async fn state(copier: &Copier<'_>, repository: &str, tag: &str) -> anyhow::Result<Outcome> {
    let is_here = async || anyhow::Ok(copier.digest_here(repository, tag).await?.is_some());
    if is_here().await? {
        return Ok(Outcome::Present);
    }
    match copier.tag(repository, tag, None).await {
        Ok((Outcome::Copied, _)) => Ok(Outcome::Copied),
        Err(error) if !is_here().await? => Err(error),
        Ok(_) | Err(_) => Ok(Outcome::Present),
    }
}

impl Report {
    pub(super) async fn copy(&mut self, copier: &Copier<'_>, works: &[Work], jobs: usize) {
        let (total, mut done) = (works.iter().map(|work| work.items.len() as u64).sum(), 0);
        let (show, stage) = (stages::show(), if self.handled.is_empty() { "import" } else { "recheck" });
        for Work { repository, items } in works {
            // An index must not name what is missing, and a snapshot must be whole.
            if self.failed.iter().any(|failed| beskar::is_needed_by(failed, repository)) {
                self.warnings.push(format!("{repository} waits until the rest of its repository is here"));
                continue;
            }
            match retention::objection(copier, repository).await {
                Ok(None) => {}
                Ok(Some(warning)) => {
                    self.warnings.push(warning);
                    continue;
                }
                Err(error) => {
                    self.fail(repository, &error);
                    continue;
                }
            }
            let jobs = if repository.ends_with("/gossamer.snapshot") { 1 } else { jobs };
            let handled = self.handled.entry(repository.clone()).or_default();
            let items: Vec<_> = items.iter().map(|item| (item, handled.get(&item.name()).copied())).collect();
            let mut outcomes = stream::iter(items)
                .map(async |(item, earlier)| (item, item.copy(copier, repository, earlier).await))
                .buffer_unordered(jobs);
            while !self.has_given_up()
                && let Some((item, outcome)) = outcomes.next().await
            {
                let name = item.name();
                match outcome {
                    Ok(handled) => {
                        self.handled.entry(repository.clone()).or_default().insert(name, handled);
                    }
                    // No deployment can pull it there, such as an old image without a signature.
                    Err(error) if matches!(item, Item::Untagged(_)) && is_forbidden(&error) => {
                        self.warnings.push(format!("{repository}{name} is left out: {error:#}"));
                    }
                    Err(error) => self.fail(&format!("{repository}{name}"), &error),
                }
                done += 1;
                show(Progress { stage, done, total });
            }
        }
    }

    pub(super) fn fail(&mut self, name: &str, error: &anyhow::Error) {
        eprintln!("Cannot import {}: {error:#}", names::shortened(name));
        self.failures.push(format!("{name}: {error:#}"));
        let (repository, _tag) = name.split_once([':', '@']).unwrap_or((name, ""));
        self.failed.insert(repository.to_owned());
    }

    pub(super) fn has_failed(&self) -> bool {
        !self.failures.is_empty()
    }

    pub(super) fn has_given_up(&self) -> bool {
        self.failures.len() >= FAILURES_MAX
    }

    fn with(&self, outcome: Outcome) -> impl Iterator<Item = (&String, &String)> {
        self.handled.iter().flat_map(move |(repository, items)| {
            items
                .iter()
                .filter(move |(_, item)| item.outcome == outcome)
                .map(move |(name, _)| (repository, name))
        })
    }

    fn kept(&self) -> Vec<String> {
        let mut kept: Vec<_> =
            self.with(Outcome::Kept).map(|(repository, name)| format!("{repository}{name}")).collect();
        kept.sort();
        kept
    }

    pub(super) fn print(&mut self, output: Output) -> anyhow::Result<()> {
        self.warnings.sort();
        self.warnings.dedup();
        let [copied, present] = [Outcome::Copied, Outcome::Present]
            .map(|outcome| self.with(outcome).filter(|(_, name)| !is_untagged(name)).count());
        let untagged = self.with(Outcome::Copied).count() - copied;
        match output {
            Output::Json => print::json(&json!({
                "copied": copied, "present": present, "untagged": untagged, "kept": self.kept(),
                "failures": self.failures, "warnings": self.warnings,
            }))?,
            Output::Text => println!(
                "Copied {copied} tags into {} repositories, which had {present} already.",
                self.handled.len()
            ),
        }
        if output == Output::Text && untagged > 0 {
            println!("Copied {untagged} images without a tag.");
        }
        Ok(())
    }

    pub(super) fn end(self) -> anyhow::Result<()> {
        self.warnings.iter().for_each(|warning| eprintln!("Warning: {warning}"));
        for name in self.kept() {
            eprintln!("Kept {}, which differs from the source's.", names::shortened(&name));
        }
        let is_content = |(repository, name): &(&String, &String)| {
            !beskar::is_setting(repository, name.trim_start_matches(':'))
        };
        let (cause, advice) = match (self.failures.len(), self.with(Outcome::Kept).filter(is_content).count())
        {
            (0, 0) => return Ok(()),
            (0, kept) => (
                format!("tags that differ from the source's: {kept}"),
                "To replace them, run the command again with --overwrite.",
            ),
            (FAILURES_MAX.., _) => {
                (format!("it stopped after {FAILURES_MAX} failures"), "Run the command again to continue.")
            }
            (failures, _) if self.failed.iter().all(|failed| failed.ends_with("/gossamer.snapshot")) => (
                format!("failures: {failures}"),
                "Snapshots need the administrator's token: set GOSSAMER_TOKEN_FILE.",
            ),
            (failures, _) => (format!("failures: {failures}"), "Run the command again to continue."),
        };
        Err(Failure::new(Class::Failed, format!("the import is incomplete; {cause}")).advise(advice).into())
    }
}
