//! `gossamer import`: copies an OCI registry, or packages. The target is its only state, so it resumes anywhere.

mod beskar;
mod copy;
mod dates;
mod gossamer;
mod groups;
mod guards;
mod image_settings;
mod packages;
mod report;
mod retention;

use std::collections::BTreeMap;

use anyhow::Context as _;
use gossamer_egress::{Client, Guard, RemoteRegistry, SendError, Settings, authorization};
use gossamer_oci::Digest;
use gossamer_plugin_mirror::Record;
use serde_json::json;

use self::copy::Copier;
use self::gossamer::Peer;
use self::report::Report;
use crate::api::{Api, scheme};
use crate::cli::{Import, Output};
use crate::command::repo::catalog::is_nested_repository;
use crate::exit::{Class, Failure};
use crate::{names, print};

/// How often the source is gone through. Only a pass that finds nothing new shows that all is here.
const PASSES_MAX: usize = 4;

/// What to copy into one repository.
struct Work {
    repository: String,
    items: Vec<Item>,
}

enum Item {
    Tag(String),
    /// An image to which no tag leads.
    Untagged(Digest),
    /// Of a tree that Beskar mirrors.
    Entry(Box<Record>),
}

pub(super) async fn run(options: Import, api: &Api, output: Output) -> anyhow::Result<()> {
    if let Some(kind) = options.from {
        return Box::pin(packages::run(kind, &options, api, output)).await;
    }
    let (copier, mut report) = (Copier::new(source(&options)?, api, options.overwrite), Report::default());
    let mut peer = None;
    let mut works = Vec::new();
    for pass in 1..=PASSES_MAX {
        works = self::works(&copier, &options, &mut report).await?;
        if options.dry_run {
            list(&works, output)?;
            return report.end();
        }
        if pass == 1 {
            peer = Peer::of(&copier.source).await.unwrap_or_else(|error| {
                report.fail("the source", &error);
                None
            });
        }
        if let Some(peer) = &peer {
            peer.add_untagged(&mut works, &mut report).await;
        }
        report.copy(&copier, &works, options.jobs.into()).await;
        // What is deleted before this is missed by the next pass.
        retention::losses(&copier, &works).await.iter().for_each(|(name, error)| report.fail(name, error));
        if !options.repositories.is_empty() {
            report.warnings.extend(groups::members_left_out(api, &works).await);
        }
        match copier.changed.take().filter(|_| !report.has_failed()) {
            Some(name) if pass == PASSES_MAX => {
                report.fail(
                    &name,
                    &anyhow::anyhow!(
                        "it differs after each pass: the source is still pushed to, or something deletes here"
                    ),
                );
            }
            Some(_) => {}
            None => break,
        }
    }
    match &peer {
        Some(_) if options.without_guards => {}
        Some(peer) => {
            let brought = guards::bring(peer, api, &works, &options.repositories, &mut report).await;
            if let Err(error) = brought {
                report.fail("the guards", &error);
            }
            let brought = image_settings::bring(peer, api, &works, &options.repositories, &mut report).await;
            if let Err(error) = brought {
                report.fail("the settings of images", &error);
            }
        }
        None => eprintln!(
            "The source lists neither guards nor images without a tag, so any that it has are left out."
        ),
    }
    report.print(output)?;
    report.end()
}

/// What the source has now.
async fn works(copier: &Copier<'_>, options: &Import, report: &mut Report) -> anyhow::Result<Vec<Work>> {
    let names = repositories(&copier.source, &options.repositories, report).await?;
    // A snapshot takes nothing once it is marked as one, and `repo keep` is judged with all files in place.
    let (marks, names): (Vec<_>, Vec<_>) = names
        .iter()
        .partition(|(name, _)| name.ends_with("/gossamer.snapshot") || name.ends_with(retention::PART));
    let (mut plugins, mut works) = (beskar::Plugins::new(copier, options.dry_run), Vec::new());
    for (name, is_listed) in names.into_iter().chain(marks) {
        match plugins.work(name, *is_listed, &mut report.warnings).await {
            Ok(work) => works.extend(work),
            Err(error) => report.fail(name, &error),
        }
        if report.has_given_up() {
            break;
        }
    }
    Ok(works)
}

fn source(options: &Import) -> anyhow::Result<RemoteRegistry> {
    let url = scheme::probed(&options.source)?;
    let mut url: reqwest::Url = url.parse().context("the source is not a URL")?;
    anyhow::ensure!(
        url.password().is_none(),
        "the source's URL has a password, which others can see: use --credentials-file"
    );
    if options.from.is_some() && !url.path().ends_with('/') {
        url.set_path(&format!("{}/", url.path()));
    }
    anyhow::ensure!(
        options.from.is_some() || matches!(url.path().trim_matches('/'), "" | "v2"),
        "the source is a registry without a path; name repositories after it, or say what it is with --from"
    );
    let secret = options
        .credentials_file
        .as_ref()
        .map(gossamer_disk::text::read_value)
        .transpose()
        .context("cannot read --credentials-file")?;
    let client = Client::with(Guard::open(), Settings::from_env()?.loopback_direct())?;
    let source = RemoteRegistry::new(client, url, secret.as_deref().map(authorization));
    Ok(source.rotated_in(options.credentials_file.as_deref()).patient())
}

/// The repositories that are asked for, and whether the catalog lists each. Many registries show none, and a new mirror
/// of Beskar is not in it.
async fn repositories(
    source: &RemoteRegistry,
    asked: &[String],
    report: &mut Report,
) -> anyhow::Result<BTreeMap<String, bool>> {
    let listed = match source.list("/v2/_catalog", "repositories").await {
        Err(SendError::Withheld { status, .. }) if !asked.is_empty() => Err(status.code()),
        Err(error @ SendError::Answer { .. }) if !asked.is_empty() => {
            report.fail("the catalog", &error.into());
            Ok(Vec::new())
        }
        listed => listed?,
    };
    let catalog: Vec<String> = match listed {
        Ok(catalog) => catalog,
        Err(status) if matches!(status.as_u16(), 408 | 429 | 500 | 502..) => {
            report.fail(
                "the catalog",
                &anyhow::anyhow!("the source answers {status}, so only named repositories are copied"),
            );
            Vec::new()
        }
        Err(status) if !asked.is_empty() => {
            report.warnings.push(format!("the source answers {status} for its catalog, so nothing below the named repositories is copied"));
            Vec::new()
        }
        Err(status) => {
            let refused =
                Failure::new(Class::Refused, format!("the source answers {status} for its catalog"));
            return Err(refused
                .advise("Give credentials with --credentials-file, or name the repositories.")
                .into());
        }
    };
    if asked.is_empty() {
        return Ok(catalog.into_iter().map(|name| (name, true)).collect());
    }
    let below = |asked: &String| {
        let asked = names::existing(asked.trim_matches('/'), |name| has_in_or_below(&catalog, name));
        let asked = asked.as_str();
        let is_nested = is_nested_repository(asked, catalog.iter().map(String::as_str));
        let is_below = |name: &&String| {
            name.strip_prefix(asked)
                .is_some_and(|rest| (rest.is_empty() && !is_nested) || rest.starts_with('/'))
        };
        let found: Vec<_> = catalog.iter().filter(is_below).map(|name| (name.clone(), true)).collect();
        if found.is_empty() { vec![(asked.to_owned(), false)] } else { found }
    };
    Ok(asked.iter().flat_map(below).collect())
}

fn has_in_or_below(catalog: &[String], name: &str) -> bool {
    let mut rests = catalog.iter().filter_map(|listed| listed.strip_prefix(name));
    rests.any(|rest| rest.is_empty() || rest.starts_with('/'))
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
                .map(|work| [names::short(&work.repository).to_owned(), work.items.len().to_string()])
                .collect::<Vec<_>>(),
        ),
    }
    Ok(())
}
