//! `gossamer export` and `apply`: the resources of a registry as a file.

use std::collections::BTreeSet;
use std::io::IsTerminal as _;
use std::path::Path;

use anyhow::{Context as _, ensure};
use gossamer_oci::refusal::words;
use gossamer_server::api::{ApplyResources, ExportQuery, ResourceChanges, Resources, calls};
use serde_json::Value;

use super::{resource, team};
use crate::api::{Answer, Api};
use crate::cli::{Apply, Output};
use crate::exit::{Class, Failure};
use crate::{names, print};

const WOULD_UNDO: &str = "This would undo changes that were made by other means:";
const HAS_UNDONE: &str = "This has undone changes that were made by other means:";

pub(super) async fn export(api: &Api, output: Output) -> anyhow::Result<()> {
    let mut query = ExportQuery::default();
    query.stamp = true;
    let mut exported = api.ask_with(calls::EXPORT.untyped(), &query).await?.json;
    let stored = names::all_parts(api).await?;
    for kind in ["teams", "rules", "webhooks"] {
        for pattern in items_mut(&mut exported, kind).flat_map(|resource| items_mut(resource, "repositories"))
        {
            *pattern = names::literal(pattern.as_str().unwrap_or_default(), &stored).into();
        }
    }
    if output == Output::Json {
        return print::json(&exported);
    }
    // Leaving out what this program does not know would have `apply` remove it.
    let mut resources: Resources =
        serde_json::from_value(exported).context("the core is newer than this program")?;
    let all: BTreeSet<_> = resources.repositories.iter().map(|repository| repository.name.clone()).collect();
    for repository in &mut resources.repositories {
        // The short form of `artifacts/npm/shop/**` would name one repository.
        repository.name = if repository.name.contains('*') || !repository.name.starts_with("artifacts/") {
            names::literal(&repository.name, &stored)
        } else if all.contains(names::short(&repository.name)) {
            // The short form names the settings of images.
            continue;
        } else {
            names::short(&repository.name).to_owned()
        };
    }
    println!("# For `gossamer apply -f FILE`. It has no passwords or other secrets.");
    if resources.stamp.is_some() {
        println!("# Leave the stamp as it is: by it, `apply` knows what was changed since this export.");
    }
    print!("\n{}", toml::to_string(&resources)?);
    Ok(())
}

fn items_mut<'a>(object: &'a mut Value, key: &'static str) -> impl Iterator<Item = &'a mut Value> {
    object.get_mut(key).and_then(Value::as_array_mut).into_iter().flatten()
}

pub(super) async fn apply(
    Apply { file, prune, dry_run, yes }: Apply,
    api: &Api,
    output: Output,
) -> anyhow::Result<()> {
    let mut resources = read(&file).with_context(|| format!("cannot use {}", file.display()))?;
    let stamp = resources.stamp.take();
    // A failed `export` leaves an empty file.
    ensure!(
        resources != Resources::default(),
        "{} has no users, teams, rules, repositories, webhooks, guards or plugins",
        file.display()
    );
    expand(api, &mut resources).await?;
    let mut call = ApplyResources::default();
    call.resources = resources;
    call.resources.stamp = stamp;
    call.prune = prune;
    if !dry_run {
        call.dry_run = true;
        let plan = send(api, &call).await?.typed;
        call.undo.clone_from(&plan.undone);
        if !yes {
            confirm(&plan, &call.undo)?;
        }
    }
    call.dry_run = dry_run;
    let answer = send(api, &call).await?;
    resource::print_changes(&answer, dry_run, output)?;
    if output == Output::Text {
        list_undone(if dry_run { WOULD_UNDO } else { HAS_UNDONE }, &answer.typed.undone);
    }
    Ok(())
}

fn list_undone(heading: &str, undone: &[String]) {
    if !undone.is_empty() {
        eprintln!("{heading}");
    }
    undone.iter().for_each(|line| eprintln!("  {}", print::visible(line)));
}

async fn send(api: &Api, call: &ApplyResources) -> anyhow::Result<Answer<ResourceChanges>> {
    let answer = api.ask_with(calls::APPLY, call).await;
    let is_refused =
        |error: &anyhow::Error| Failure::status_of(error).is_some_and(|status| status.is_client_error());
    answer.map_err(|error| {
        if call.dry_run || is_refused(&error) { error.context("nothing was changed") } else { error }
    })
}

fn confirm(
    ResourceChanges { changes, notes, .. }: &ResourceChanges,
    undone: &[String],
) -> anyhow::Result<()> {
    let deleted = changes.iter().filter(|change| change.action == "delete");
    let deleted = deleted.map(|it| {
        let action = resource::shown_action(&it.action, &it.kind);
        format!("{action} {} {}", it.kind, resource::shown_name(&it.kind, &it.name))
    });
    let cleaned = notes.iter().filter(|note| words::is_note_of_deletions(note)).cloned();
    let losses: Vec<_> = deleted.chain(cleaned).collect();
    if losses.is_empty() && undone.is_empty() {
        return Ok(());
    }
    losses.iter().for_each(|loss| eprintln!("{}", print::visible(loss)));
    list_undone(WOULD_UNDO, undone);
    if !undone.is_empty() && !std::io::stdin().is_terminal() {
        let failure = Failure::new(Class::Failed, "the file lacks these changes, and nothing was changed");
        let advice = "Copy them into the file, or add --yes to undo them. `gossamer export` shows them.";
        return Err(failure.advise(advice).into());
    }
    super::repo::catalog::confirm("these", "Apply the file, and lose these?")
}

fn read(file: &Path) -> anyhow::Result<Resources> {
    let text = if file == Path::new("-") {
        gossamer_disk::text::read_from(std::io::stdin().lock())?
    } else {
        gossamer_disk::text::read(file)?
    };
    if text.trim_start().starts_with('{') {
        return Ok(serde_json::from_str(&text)?);
    }
    toml::from_str(&text).map_err(|error| {
        // The parser's own text quotes the line, which may have a password.
        let line =
            error.span().and_then(|span| text.get(..span.start)).map(|start| start.matches('\n').count() + 1);
        let place = line.map(|line| format!("line {line}: ")).unwrap_or_default();
        let faulty = line.and_then(|line| text.lines().nth(line - 1)).unwrap_or_default();
        let cause = if faulty.contains('\u{a0}') {
            "; the line has a no-break space"
        } else if faulty.trim_start().starts_with('/') {
            "; a comment begins with #, and JSON has none"
        } else {
            ""
        };
        Failure::new(Class::Failed, format!("{place}{}{cause}", error.message()))
            .advise("Nothing was changed.")
            .into()
    })
}

/// Replaces short names with long ones.
async fn expand(api: &Api, resources: &mut Resources) -> anyhow::Result<()> {
    let parts = names::all_parts(api).await?;
    for pattern in resources.teams.iter_mut().flat_map(|team| &mut team.repositories) {
        *pattern = names::of_file(&team::complete(pattern), &parts);
    }
    let of_rules = resources.rules.iter_mut().flat_map(|rule| &mut rule.repositories);
    let of_webhooks = resources.webhooks.iter_mut().flat_map(|webhook| &mut webhook.repositories);
    for pattern in of_rules.chain(of_webhooks) {
        *pattern = names::of_file(pattern, &parts);
    }
    for repository in resources.repositories.iter_mut().filter(|it| !it.name.starts_with("team:")) {
        if repository.name.contains('*') {
            repository.name = super::repo::keep::pattern_of(api, &repository.name).await?;
        } else if let Some(of_images) = repository.name.strip_prefix('/') {
            repository.name = of_images.to_owned();
        } else if !repository.name.starts_with("artifacts/")
            && !names::is_image(api, &repository.name).await?
        {
            repository.name.insert_str(0, "artifacts/");
        }
    }
    for guard in resources.guards.iter_mut().filter(|guard| !guard.name.starts_with("team:")) {
        guard.name = super::guard::name_of(api, &guard.name).await?;
    }
    Ok(())
}
