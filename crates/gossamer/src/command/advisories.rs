//! `gossamer advisories`: the sources of advisories.

mod affected;

use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use gossamer_guards::source::{Settings, Source};
use gossamer_oci::Tag;
use gossamer_server::api::{AdvisorySources, calls};
use reqwest::{Method, RequestBuilder};
use serde::Deserialize;
use tokio::time::Instant;

use super::answer::date;
use super::guard;
use crate::api::{Answer, Api};
use crate::cli::{Advisories, Output};
use crate::exit::{Class, Failure};
use crate::{duration, print};
pub(super) use affected::print_effect;

const PROGRESS_EVERY: Duration = Duration::from_secs(3);

/// One line of the plugin's answer.
#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum Line {
    Records(u64),
    Source(Box<Source>),
    Error(String),
}

pub(super) async fn run(command: Advisories, api: &Api, output: Output) -> anyhow::Result<()> {
    let mut failures = Vec::new();
    match command {
        Advisories::Affected { advisory, scope } => {
            return affected::run(api, advisory, &scope, output).await;
        }
        Advisories::List => {}
        Advisories::Add { name, location, ecosystem, every, allow, supplement } => {
            let settings = Settings {
                location: if location.contains("://") {
                    location
                } else {
                    std::path::absolute(location)?.display().to_string()
                },
                ecosystems: ecosystem.into_iter().collect(),
                every_seconds: duration::seconds(&every)?,
                allow,
                supplement,
            };
            let added = follow(api, &name, api.request(Method::PUT, &path(&name)?).json(&settings)).await;
            failures = added.with_context(|| format!("cannot add {name}"))?;
        }
        Advisories::Sync { name } => {
            let names = match name {
                Some(name) => vec![name],
                None => sources(api).await?.typed.sources.into_keys().collect(),
            };
            ensure!(!names.is_empty(), "there is no source yet: see `gossamer advisories add`");
            for name in names {
                let synced = follow(api, &name, api.request(Method::POST, &(path(&name)? + "/sync"))).await;
                failures.extend(synced.unwrap_or_else(|error| vec![format!("{name}: {error:#}")]));
            }
        }
        Advisories::Remove { name } => drop(api.send(api.request(Method::DELETE, &path(&name)?)).await?),
    }
    // With this, the core also adopts the sync at once.
    let answer = sources(api).await?;
    answer.print(output, show)?;
    if failures.is_empty() {
        guard::warn(&answer.typed.warnings);
        return Ok(());
    }
    guard::warn(&failures);
    bail!(
        Failure::new(Class::Failed, "the sync is incomplete")
            .advise("What was read, now or before, is in force.")
    )
}

fn path(name: &str) -> anyhow::Result<String> {
    let name: Tag =
        name.parse().ok().context("a source's name has only letters, digits, `.`, `_` and `-`")?;
    Ok(format!("/artifacts/advisories/api/v1/sources/{name}"))
}

async fn sources(api: &Api) -> anyhow::Result<Answer<AdvisorySources>> {
    api.ask(calls::ADVISORIES).await
}

/// Shows the progress of a sync. Returns what it could not read.
async fn follow(api: &Api, name: &str, request: RequestBuilder) -> anyhow::Result<Vec<String>> {
    let mut answer = api.send(request).await.map_err(|error| match Failure::status_of(&error) {
        Some(reqwest::StatusCode::NOT_FOUND) => {
            error.context("this needs the plugin: run `gossamer plugin add advisories`")
        }
        Some(_) | None => error,
    })?;
    let mut pending = Vec::new();
    let mut shown = Instant::now();
    while let Ok(Some(chunk)) = answer.chunk().await {
        pending.extend(chunk);
        while let Some(end) = pending.iter().position(|byte| *byte == b'\n') {
            match serde_json::from_slice(pending.drain(..=end).as_slice())? {
                Line::Source(source) => {
                    return Ok(source.failures.iter().map(|it| format!("{name}: {it}")).collect());
                }
                Line::Error(error) => bail!(error.replace("GOSSAMER_EGRESS_ALLOW", "--allow")),
                Line::Records(_) if shown.elapsed() < PROGRESS_EVERY => {}
                Line::Records(count) => {
                    eprintln!("{name}: {count} records read");
                    shown = Instant::now();
                }
            }
        }
    }
    bail!("the answer has broken off: `gossamer advisories list` shows whether the sync has ended")
}

fn show(AdvisorySources { sources, .. }: &AdvisorySources) {
    if sources.is_empty() {
        println!("There is no source of advisories.");
    }
    for (name, Source { settings, directories, synced, changed, .. }) in sources {
        println!(
            "{name}{}: {}, every {}",
            if settings.supplement { " (supplement)" } else { "" },
            print::visible(&settings.location),
            duration::text(settings.every_seconds)
        );
        println!("Synced at {}. The last news came at {}.", date(*synced), date(*changed));
        let ecosystems = directories.iter().filter(|(name, _)| !name.starts_with('['));
        let rows = ecosystems.map(|(name, directory)| {
            let releases: Vec<_> = directory.ecosystems.iter().filter(|it| *it != name).cloned().collect();
            [
                name.clone(),
                directory.advisories.to_string(),
                directory.unrated.to_string(),
                directory.without_effect.to_string(),
                releases.join(", "),
            ]
        });
        print::table(
            ["ECOSYSTEM", "ADVISORIES", "UNRATED", "WITHOUT EFFECT", "RELEASES"],
            &rows.collect::<Vec<_>>(),
        );
        for (name, directory) in directories.iter().filter(|(_, directory)| directory.partial > 0) {
            println!("Records of {name} that apply only in part: {}", directory.partial);
            directory.partial_records.iter().for_each(|line| println!("  {}", print::visible(line)));
        }
    }
}
