//! `gossamer import`: copies a running Beskar, or any OCI registry. The target is its only state, so it resumes anywhere.

mod beskar;
mod copy;

use std::collections::BTreeSet;

use anyhow::Context as _;
use futures::{StreamExt as _, stream};
use gossamer_egress::{Client, Guard, RemoteRegistry, SendError, Settings, authorization};
use gossamer_plugin_mirror::Record;
use gossamer_server::backup::{Progress, ProgressCallback};
use serde::Serialize;
use serde_json::json;

use self::copy::{Copier, Outcome};
use super::stages;
use crate::api::{Api, normal};
use crate::cli::{Import, Output};
use crate::exit::{Class, Failure};
use crate::print;

/// With this many failures, one of the registries is gone, or refuses everything.
const FAILURES_MAX: usize = 100;

/// What to copy into one repository.
struct Work {
    repository: String,
    items: Vec<Item>,
}

enum Item {
    Tag(String),
    /// Of a tree that Beskar mirrors.
    Entry(Box<Record>),
}

#[derive(Default, Serialize)]
struct Report {
    copied: u64,
    present: u64,
    /// Tags that point at something else here.
    kept: Vec<String>,
    failures: Vec<String>,
    warnings: Vec<String>,
}

pub(super) async fn run(options: Import, api: &Api, output: Output) -> anyhow::Result<()> {
    let (copier, mut report) = (Copier::new(source(&options)?, api, options.overwrite), Report::default());
    let names = repositories(&copier.source, &options.repositories).await?;
    let mut works = Vec::new();
    // A snapshot takes nothing once it is marked as one.
    let (marks, names): (Vec<_>, Vec<_>) =
        names.iter().partition(|name| name.ends_with("/gossamer.snapshot"));
    let mut plugins = beskar::Plugins::new(&copier, options.dry_run);
    for name in names.into_iter().chain(marks) {
        match plugins.work(name, &mut report.warnings).await {
            Ok(work) => works.extend(work),
            Err(error) => report.fail(name, &error)?,
        }
    }
    if options.dry_run {
        list(&works, output)?;
        return report.end();
    }
    report.copy(&copier, &works, (options.jobs.into(), stages::show())).await?;
    match output {
        Output::Json => print::json(&report)?,
        Output::Text => println!(
            "Copied {} tags into {} repositories, which had {} already.",
            report.copied,
            works.len(),
            report.present
        ),
    }
    report.end()
}

fn source(options: &Import) -> anyhow::Result<RemoteRegistry> {
    let is_plain = options.source.contains("://") || crate::api::is_loopback(&normal(&options.source));
    let url = if is_plain { normal(&options.source) } else { format!("https://{}", options.source) };
    let url: reqwest::Url = url.parse().context("the source is not a URL")?;
    anyhow::ensure!(
        url.password().is_none(),
        "the source's URL has a password, which others can see: use --credentials-file"
    );
    anyhow::ensure!(
        matches!(url.path().trim_matches('/'), "" | "v2"),
        "the source is a registry without a path; name repositories after it"
    );
    let secret = options
        .credentials_file
        .as_ref()
        .map(gossamer_disk::text::read_value)
        .transpose()
        .context("cannot read --credentials-file")?;
    let client = Client::with(Guard::open(), Settings::from_env()?.loopback_direct())?;
    Ok(RemoteRegistry::new(client, url, secret.as_deref().map(authorization)).patient())
}

/// The repositories that are asked for. Many registries show no catalog, and a new mirror of Beskar is not in it.
async fn repositories(source: &RemoteRegistry, asked: &[String]) -> anyhow::Result<BTreeSet<String>> {
    let listed = match source.list("/v2/_catalog", "repositories").await {
        Err(SendError::Withheld { status, .. }) if !asked.is_empty() => Err(status.code()),
        listed => listed?,
    };
    let catalog: Vec<String> = match listed {
        Ok(catalog) => catalog,
        Err(_) if !asked.is_empty() => Vec::new(),
        Err(status) => {
            let refused =
                Failure::new(Class::Refused, format!("the source answers {status} for its catalog"));
            return Err(refused
                .advise("Give credentials with --credentials-file, or name the repositories.")
                .into());
        }
    };
    if asked.is_empty() {
        return Ok(catalog.into_iter().collect());
    }
    let below = |asked: &String| {
        let asked = asked.trim_matches('/');
        let is_below = |name: &&String| {
            name.strip_prefix(asked).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
        };
        let found: Vec<_> = catalog.iter().filter(is_below).cloned().collect();
        if found.is_empty() { vec![asked.to_owned()] } else { found }
    };
    Ok(asked.iter().flat_map(below).collect())
}

fn list(works: &[Work], output: Output) -> anyhow::Result<()> {
    match output {
        Output::Json => print::json(
            &works
                .iter()
                .map(|work| json!({ "repository": work.repository, "tags": work.items.len() }))
                .collect::<Vec<_>>(),
        )?,
        Output::Text => print::table(
            ["REPOSITORY", "TAGS"],
            &works
                .iter()
                .map(|work| [work.repository.clone(), work.items.len().to_string()])
                .collect::<Vec<_>>(),
        ),
    }
    Ok(())
}

impl Item {
    /// Returns its name, too.
    async fn copy(&self, copier: &Copier<'_>, repository: &str) -> (String, anyhow::Result<Outcome>) {
        match self {
            Self::Tag(tag) => (format!("{repository}:{tag}"), copier.tag(repository, tag).await),
            Self::Entry(record) => {
                (format!("{repository}: {}", record.name()), beskar::entry(copier, repository, record).await)
            }
        }
    }
}

impl Report {
    async fn copy(
        &mut self,
        copier: &Copier<'_>,
        works: &[Work],
        (jobs, show): (usize, ProgressCallback),
    ) -> anyhow::Result<()> {
        let (total, mut done) = (works.iter().map(|work| work.items.len() as u64).sum(), 0);
        for Work { repository, items } in works {
            // An index must not name what is missing, and a snapshot must be whole.
            if self.failures.iter().any(|failure| beskar::is_needed_by(failure, repository)) {
                self.warnings.push(format!("{repository} waits until the rest of its repository is here"));
                continue;
            }
            let jobs = if repository.ends_with("/gossamer.snapshot") { 1 } else { jobs };
            let mut outcomes =
                stream::iter(items).map(|item| item.copy(copier, repository)).buffer_unordered(jobs);
            while let Some((name, outcome)) = outcomes.next().await {
                match outcome {
                    Ok(Outcome::Copied) => self.copied += 1,
                    Ok(Outcome::Present) => self.present += 1,
                    Ok(Outcome::Kept) => self.kept.push(name),
                    Err(error) => self.fail(&name, &error)?,
                }
                done += 1;
                show(Progress { stage: "import", done, total });
            }
        }
        Ok(())
    }

    fn fail(&mut self, name: &str, error: &anyhow::Error) -> anyhow::Result<()> {
        eprintln!("Cannot import {name}: {error:#}");
        self.failures.push(format!("{name}: {error:#}"));
        anyhow::ensure!(
            self.failures.len() < FAILURES_MAX,
            "stopped after {FAILURES_MAX} failures; run the command again to continue"
        );
        Ok(())
    }

    fn end(self) -> anyhow::Result<()> {
        self.warnings.iter().for_each(|warning| eprintln!("Warning: {warning}"));
        self.kept.iter().for_each(|name| {
            eprintln!("Kept {name}, which differs from the source's; to replace it, use --overwrite.")
        });
        let incomplete = Failure::new(
            Class::Failed,
            format!("the import is incomplete: {} failures", self.failures.len()),
        );
        if self.failures.is_empty() {
            Ok(())
        } else {
            Err(incomplete.advise("Run the command again to continue.").into())
        }
    }
}
