//! `gossamer import`: copies an OCI registry, or packages. The target is its only state, so it resumes anywhere.

mod beskar;
mod catalog;
mod copy;
mod dates;
mod gossamer;
mod groups;
mod guards;
mod harbor;
mod image_settings;
mod kind;
mod packages;
mod report;
mod retention;

use std::collections::BTreeMap;

use anyhow::Context as _;
use gossamer_egress::{Client, Guard, RemoteRegistry, SendError, Settings, authorization};
use gossamer_oci::Digest;
use gossamer_plugin_mirror::Record;
use reqwest::Method;
use serde_json::json;

use self::catalog::Asked;
use self::copy::Copier;
use self::kind::Kind;
use self::report::Report;
use crate::api::{Api, scheme};
use crate::cli::{Import, Output};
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
    /// An image that the user has asked for by its digest.
    Named(Digest),
    /// Of a tree that Beskar mirrors.
    Entry(Box<Record>),
}

pub(super) async fn run(options: Import, api: &Api, output: Output) -> anyhow::Result<()> {
    if let Some(kind) = options.from {
        return Box::pin(packages::run(kind, &options, api, output)).await;
    }
    let (copier, mut report) = (Copier::new(source(&options)?, api, options.overwrite), Report::default());
    let asked = Asked::parse(&options.repositories)?;
    require_answer(&copier.source).await?;
    let kind = Kind::of(&copier.source).await.unwrap_or_else(|error| {
        report.fail("the source", &error);
        Kind::Other
    });
    let mut works = Vec::new();
    for pass in 1..=PASSES_MAX {
        let names = asked.repositories((&copier.source, &kind), &mut report).await?;
        works = self::works(&copier, &names, options.dry_run, &mut report).await;
        if !options.dry_run {
            kind.add_untagged(&mut works, &mut report).await;
        }
        works.extend(asked.images.iter().map(|(repository, digests)| Work {
            repository: repository.clone(),
            items: digests.iter().copied().map(Item::Named).collect(),
        }));
        if options.dry_run {
            list(&works, output)?;
            return report.end();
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
    match &kind {
        Kind::Gossamer(_) if options.without_guards => {}
        Kind::Gossamer(peer) => {
            let brought = guards::bring(peer, api, &works, &options.repositories, &mut report).await;
            if let Err(error) = brought {
                report.fail("the guards", &error);
            }
            let brought = image_settings::bring(peer, api, &works, &options.repositories, &mut report).await;
            if let Err(error) = brought {
                report.fail("the settings of images", &error);
            }
        }
        Kind::Harbor(_) => {}
        Kind::Other => report.warnings.push(
            "the source does not list images without a tag: name those that deployments use as REPOSITORY@DIGEST"
                .to_owned(),
        ),
    }
    report.print(output)?;
    report.end()
}

/// A source that is away would otherwise be waited for at each of the first questions.
async fn require_answer(source: &RemoteRegistry) -> Result<(), SendError> {
    match source.fetch(Method::GET, "/v2/", |request| request).await {
        Ok(_) | Err(SendError::Withheld { .. } | SendError::Answer { .. }) => Ok(()),
        Err(error) => Err(error),
    }
}

/// What the source has now.
async fn works(
    copier: &Copier<'_>,
    names: &BTreeMap<String, bool>,
    is_dry_run: bool,
    report: &mut Report,
) -> Vec<Work> {
    // A snapshot takes nothing once it is marked as one, and `repo keep` is judged with all files in place.
    let (marks, names): (Vec<_>, Vec<_>) = names
        .iter()
        .partition(|(name, _)| name.ends_with("/gossamer.snapshot") || name.ends_with(retention::PART));
    let (mut plugins, mut works) = (beskar::Plugins::new(copier, is_dry_run), Vec::new());
    for (name, is_listed) in names.into_iter().chain(marks) {
        match plugins.work(name, *is_listed, &mut report.warnings).await {
            Ok(work) => works.extend(work),
            Err(error) => report.fail(name, &error),
        }
        if report.has_given_up() {
            break;
        }
    }
    works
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
