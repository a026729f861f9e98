//! `gossamer usage` and `activity`: what teams store, and who did what.

use gossamer_server::api::{self, ActivityEntry, ActivityQuery, Usage, UsageQuery, calls};
use serde_json::{Value, json};

use super::answer::{cell, date, items, short, text};
use super::resource;
use crate::api::Api;
use crate::cli::{Activity, Output};
use crate::{names, print, size};

pub(super) async fn usage(team: Option<String>, api: &Api, output: Output) -> anyhow::Result<()> {
    let mut query = UsageQuery::default();
    query.team = team;
    let answer = api.ask_with(calls::USAGE, &query).await?;
    answer.print(output, |Usage { teams, repositories, free_bytes, .. }| {
        let of_team = |api::TeamUsage { name, bytes, quota_bytes, downloads, .. }: &_| {
            [
                name.clone(),
                size::text(*bytes),
                quota_bytes.map_or("none".to_owned(), size::text),
                downloads.to_string(),
            ]
        };
        print::table(
            ["TEAM", "STORED", "QUOTA", "DOWNLOADS"],
            &teams.iter().map(of_team).collect::<Vec<_>>(),
        );
        let of_repository = |api::RepositoryUsage { repository, team, bytes, downloads, .. }: &_| {
            [names::short(repository).to_owned(), cell(team), size::text(*bytes), downloads.to_string()]
        };
        println!();
        print::table(
            ["REPOSITORY", "TEAM", "STORED", "DOWNLOADS"],
            &repositories.iter().map(of_repository).collect::<Vec<_>>(),
        );
        if let Some(free) = free_bytes {
            println!("\n{} are free on the core's disk.", size::text(*free));
        }
    })
}

pub(super) async fn activity(
    Activity { team, repository, user, action, limit }: Activity,
    api: &Api,
    output: Output,
) -> anyhow::Result<()> {
    let mut entries = Vec::new();
    for mut query in queries(api, team, repository).await? {
        if let Some(repository) = &query.repository {
            names::warn_if_absent(api, repository).await;
        }
        query.user.clone_from(&user);
        query.action.clone_from(&action);
        entries.extend(read(api, query, limit).await?);
    }
    entries.sort_by_key(|entry| std::cmp::Reverse(entry.time));
    entries.truncate(limit);
    match output {
        Output::Json => print::json(&json!({ "entries": entries }))?,
        Output::Text => print::table(
            ["TIME", "USER", "ACTION", "WHAT", "CHANGE"],
            &entries.iter().map(row).collect::<Vec<_>>(),
        ),
    }
    Ok(())
}

/// Without a name, whoever cannot see everything gets their teams.
async fn queries(
    api: &Api,
    team: Option<String>,
    repository: Option<String>,
) -> anyhow::Result<Vec<ActivityQuery>> {
    let of = |team, repository| {
        let mut query = ActivityQuery::default();
        query.team = team;
        query.repository = repository;
        query
    };
    if let Some(repository) = repository {
        let expanded = names::patterns(api, &[repository]).await?;
        return Ok(expanded
            .iter()
            .map(|name| of(None, Some(name.trim_end_matches("/**").to_owned())))
            .collect());
    } else if team.is_some() || api.ask(calls::SESSION).await?.typed.may_observe {
        return Ok(vec![of(team, None)]);
    }
    let own = api.ask(calls::TEAMS.untyped()).await?.json;
    Ok(items(&own, "teams").map(|team| of(Some(text(team, "name")), None)).collect())
}

async fn read(api: &Api, mut query: ActivityQuery, limit: usize) -> anyhow::Result<Vec<ActivityEntry>> {
    let mut entries = Vec::new();
    loop {
        query.limit = Some(limit.saturating_sub(entries.len()));
        let page = api.ask_with(calls::ACTIVITY, &query).await?.typed;
        if page.is_behind {
            eprintln!("gossamer: the core has not recorded the latest changes of content yet");
        }
        entries.extend(page.entries);
        query.before = page.next;
        if query.before.is_none() || entries.len() >= limit {
            return Ok(entries);
        }
    }
}

fn row(entry: &ActivityEntry) -> [String; 5] {
    let ActivityEntry {
        time,
        user,
        action,
        resource,
        repository,
        package,
        version,
        file,
        tag,
        before,
        after,
        ..
    } = entry;
    let mut what = resource
        .as_ref()
        .map(|resource| resource.replacen("repository/artifacts/", "repository/", 1))
        .unwrap_or_else(|| names::short(repository.as_deref().unwrap_or_default()).to_owned());
    match (tag, package.as_ref().zip(version.as_ref()), file) {
        (Some(tag), ..) => what += &format!(":{tag}"),
        (None, Some((package, version)), Some(file)) => {
            what += &format!(" {package}@{version} ({})", file.rsplit('/').next().unwrap_or(file));
        }
        (None, _, Some(file)) => what += &format!(" {file}"),
        (None, _, None) => {}
    }
    let digest = |side: &Option<Value>| side.as_ref().and_then(Value::as_str).map(short);
    let change = match (digest(before), digest(after)) {
        (Some(before), Some(after)) => format!("{before} -> {after}"),
        (Some(only), None) | (None, Some(only)) => only,
        (None, None) if after.is_none() => String::new(),
        (None, None) if action == "refuse" => {
            after.as_ref().and_then(|after| after.get("reason")?.as_str()).unwrap_or_default().to_owned()
        }
        (None, None) => resource::differences(before.as_ref(), after.as_ref()).join("; "),
    };
    let kind = resource.as_ref().and_then(|resource| resource.split('/').next()).unwrap_or_default();
    [date(*time), user.clone(), resource::shown_action(action, kind).to_owned(), what, change]
}
