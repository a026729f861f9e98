//! `gossamer ls`: lists repositories, and the tags, packages, versions and files of one, or of a group.

use std::collections::BTreeSet;

use anyhow::ensure;
use gossamer_policy::Verb;
use gossamer_server::api::{ContentEntry, RepositorySummary};
use serde_json::json;

use super::answer::{cell, short};
use super::content::{self, Content};
use crate::api::Api;
use crate::cli::{Ls, Output};
use crate::exit::{Class, Failure};
use crate::{names, print, size};

pub(super) async fn run(Ls { repository, name }: Ls, api: &Api, output: Output) -> anyhow::Result<()> {
    let Some(given) = repository.as_deref().map(|given| given.trim_matches('/')) else {
        // Any name shows whether the core is new enough.
        Content::of(api, "0").await?;
        return print_repositories(&content::repositories(api, "").await?, output);
    };
    let mut content = Content::of(api, given).await?;
    if content.repository.answer.is_also_image {
        content.repository = content.repository.into_image();
    }
    content.repository.require(Verb::List)?;
    let member = content.repository.answer.member.clone();
    if member.is_none() {
        let described = content::describe(api, content.repository.name()).await;
        let Ok(Some(described)) = described else {
            if let Some(group) = &content.repository.answer.group {
                return list_group(api, group, given, name.as_deref(), output).await;
            }
            // A user may have rights below a name, and none for the name itself.
            let below = at_or_below(api, given).await;
            if name.is_none() && below.as_ref().is_ok_and(|below| !below.is_empty()) {
                return print_repositories(&below?, output);
            }
            described?;
            let unknown = Failure::new(Class::NotFound, format!("there is no repository {given}"));
            return Err(unknown.advise("See `gossamer ls`.").into());
        };
        content.with_members = described.plugin.is_some() && described.source.as_deref() == Some("group");
    }
    let mut entries = match &name {
        Some(name) => named(&content, name).await?,
        None => content.top().await?,
    };
    if member.is_some() {
        entries.iter_mut().for_each(|tag| tag.member.clone_from(&member));
    }
    let repository = &content.repository;
    match output {
        Output::Json => print::json(
            &json!({ "repository": repository.name(), "kind": repository.kind(), "entries": entries }),
        )?,
        Output::Text => print_entries(&entries),
    }
    if entries.is_empty() && repository.plugin().is_none() {
        eprintln!("{repository} has no tags.");
    } else if entries.is_empty() && content.with_members {
        eprintln!("{repository} is a group, and no member that you may read stores anything for it.");
    } else if entries.is_empty() {
        eprintln!(
            "{repository} stores nothing. `gossamer repo show {repository}` shows its upstream, if it has one."
        );
    }
    Ok(())
}

/// Lists the images below `given`, which is a group of images or a name in it that no member stores.
async fn list_group(
    api: &Api,
    group: &str,
    given: &str,
    tag: Option<&str>,
    output: Output,
) -> anyhow::Result<()> {
    let mut images = content::in_group(api, group).await?;
    let start = format!("{given}/");
    images.retain(|one| one.name_in_group.as_ref().is_some_and(|name| name.starts_with(&start)));
    if tag.is_some() || (images.is_empty() && given != group) {
        let sentence = format!("{group} is a group, and serves no stored image {given} that you may pull");
        return Err(Failure::new(Class::NotFound, sentence)
            .advise(format!("See `gossamer ls {group}`."))
            .into());
    }
    print_repositories(&images, output)?;
    if images.is_empty() {
        eprintln!("{group} is a group, and no member that you may read stores anything for it.");
    }
    Ok(())
}

async fn at_or_below(api: &Api, given: &str) -> anyhow::Result<Vec<RepositorySummary>> {
    let mut found = content::repositories(api, given.trim_start_matches("artifacts/")).await?;
    let start = format!("{given}/");
    found.retain(|one| {
        [&one.repository, short_name(one)].iter().any(|name| format!("{name}/").starts_with(&start))
    });
    Ok(found)
}

/// What the first meaning of the name has: a tag, a version, a file, a package or a directory.
async fn named(content: &Content<'_>, name: &str) -> anyhow::Result<Vec<ContentEntry>> {
    let mut entries;
    if content.repository.plugin().is_none() {
        entries = content.top().await?;
        entries.retain(|tag| tag.name == name);
    } else {
        entries = content.files(name).await?;
        if entries.is_empty() && content.has_packages() {
            entries = content.versions(&content.spelling(name).await?).await?;
        }
        if entries.is_empty() {
            entries = content.directory(name).await?;
        }
    }
    ensure!(!entries.is_empty(), content.lacks(name));
    Ok(entries)
}

fn short_name(summary: &RepositorySummary) -> &str {
    if summary.plugin.is_some() { names::short(&summary.repository) } else { &summary.repository }
}

fn print_repositories(all: &[RepositorySummary], output: Output) -> anyhow::Result<()> {
    let taken: BTreeSet<_> = all.iter().map(|one| one.repository.as_str()).collect();
    // A group has only images, so their kind would say nothing.
    let is_of_group = all.iter().any(|one| one.name_in_group.is_some());
    let heading = if is_of_group { "MEMBER" } else { "KIND" };
    let mut rows = Vec::new();
    let mut described = Vec::new();
    for one in all {
        let RepositorySummary { repository, plugin, source, team, bytes, pushed, name_in_group, .. } = one;
        // Where an image has the short name, only the long one leads to the format's repository.
        let name = if taken.contains(short_name(one)) { repository } else { short_name(one) };
        let name = name_in_group.as_deref().unwrap_or(name);
        let kind = plugin.as_deref().unwrap_or(gossamer_guards::IMAGE);
        let detail = if is_of_group { repository } else { kind };
        rows.push([name.to_owned(), detail.to_owned(), cell(source), cell(team), size::text(*bytes)]);
        described.push(json!({
            "name": name,
            "repository": repository,
            "kind": kind,
            "source": source,
            "team": team,
            "bytes": bytes,
            "pushed": pushed,
        }));
    }
    rows.sort();
    match output {
        Output::Json => print::json(&json!({ "repositories": described }))?,
        Output::Text => print::table(["NAME", heading, "SOURCE", "TEAM", "SIZE"], &rows),
    }
    Ok(())
}

fn print_entries(entries: &[ContentEntry]) {
    let Some(first) = entries.first() else { return };
    let (name, heading, detail): (_, _, fn(&ContentEntry) -> String) = match first.kind.as_str() {
        "tag" => ("TAG", "DIGEST", |tag| short(&cell(&tag.digest))),
        "package" => ("PACKAGE", "HIGHEST", |package| cell(&package.version)),
        "version" => ("VERSION", "FILES", |version| cell(&version.count)),
        _ => ("PATH", "FILES", |path| path.count.unwrap_or(1).to_string()),
    };
    let mut rows = Vec::new();
    for entry in entries {
        let more = if entry.is_partial { "+" } else { "" };
        let day = entry.pushed.as_deref().and_then(|time| time.split('T').next());
        rows.push([entry.name.clone(), detail(entry), size::text(entry.bytes) + more, cell(&day)]);
    }
    if first.member.is_none() {
        return print::table([name, heading, "SIZE", "STORED"], &rows);
    }
    let mut with_members = Vec::new();
    for ([name, detail, size, day], entry) in rows.into_iter().zip(entries) {
        let member = names::short(entry.member.as_deref().unwrap_or_default());
        with_members.push([name, detail, size, day, member.to_owned()]);
    }
    print::table([name, heading, "SIZE", "STORED", "MEMBER"], &with_members);
}
