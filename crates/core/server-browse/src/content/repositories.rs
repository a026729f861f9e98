//! The list of repositories, and what is known of one.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use gossamer_events::snapshot_marks_of_any;
use gossamer_oci::RepositoryName;
use gossamer_registry::Page;
use gossamer_registry::browse::RepositoryRow;
use gossamer_registry::management::TeamShares;
use gossamer_server_access::access::{Action, Principal};
use gossamer_server_api::{Fields, api};
use gossamer_server_gateway::gateway::Gateway;
use gossamer_server_gateway::responses::problem::Problem;
use gossamer_settings::images::{Candidates, Layout, below};
use http::StatusCode;
use time::OffsetDateTime;

use super::failed;
use super::list::timestamp;
use super::order::{DESCRIBED_PAGE, Filter, PAGE, Paging};
use super::parts::Reader;
use super::place::{Place, may_browse, repository_of, sees_users, shown_name};
use super::source::{self, Prefixes};

const RIGHTS: [(&str, Action); 4] = [
    ("create", Action::Create),
    ("update", Action::Update),
    ("delete", Action::Delete),
    ("administer", Action::Administer),
];

/// Which repositories a list has, besides what its filter says.
pub struct Selection {
    pub has_prefixes: bool,
    pub source: Option<String>,
    pub team: Option<String>,
    pub group: Option<String>,
}

pub async fn list(
    gateway: &Gateway,
    principal: &Principal,
    prefixes: Prefixes<'_>,
    selection: Selection,
    Paging { filter, sort, offset, after }: Paging,
) -> Result<api::ContentRepositories, Problem> {
    may_browse(gateway, principal).await?;
    let mut reader = Reader::begin(gateway, principal).await?;
    let rows = reader.candidates("").await?;
    let stored: HashSet<_> =
        rows.iter().filter(|_| selection.source.is_some()).map(|row| row.name.clone()).collect();
    let prefix_names = if selection.has_prefixes { names_of(prefixes) } else { Vec::new() };
    let mut grouped = by_repository(gateway, rows, &prefix_names);
    let teams = teams_shown_to(gateway, principal).await;
    let team_of = |repository: &str| teams.owner(repository).map(|share| share.team.to_string());
    let in_group = |repository: &str| name_in_group(prefixes.1?, selection.group.as_deref()?, repository);
    grouped.retain(|(name, _)| selection.team.is_none() || team_of(name) == selection.team);
    grouped.retain(|(name, _)| selection.group.is_none() || in_group(name).is_some());
    match &after {
        Some(after) => grouped.retain(|(name, _)| name > after),
        None => grouped.sort_by_cached_key(|(name, parts)| {
            let (pushed, bytes) = totals(parts);
            sort.key(shown_name(name), pushed, bytes)
        }),
    }
    // Rights cost most, so they are checked only up to the end of the page.
    let length = if after.is_some() { DESCRIBED_PAGE } else { PAGE };
    let end = offset.saturating_add(length);
    let mut found = Vec::new();
    for (name, parts) in grouped {
        if found.len() > end || !reader.may_go_on() {
            break;
        }
        if let Some(name) = in_group(&name)
            && !may_pull(gateway, principal, &name).await
        {
            continue;
        }
        if let Some(wanted) = &selection.source {
            let has_plugin = parts.first().is_some_and(|part| has_plugin(gateway, &part.name));
            let source = source::of(gateway, prefixes, (&name, has_plugin), |it| stored.contains(it)).await;
            reader.is_partial |= source.is_none();
            if source != Some(wanted) {
                continue;
            }
        }
        // Rights such as those for `hub/**` hold below a prefix, and not for its own name.
        let is_prefix = prefix_names.iter().any(|prefix| prefix.as_str() == name);
        let is_usable = is_prefix && may_pull(gateway, principal, &format!("{name}/image")).await;
        found.extend(summary(&mut reader, &filter, parts, is_usable).await);
    }
    let next = (found.len() > end).then_some(end);
    let mut repositories: Vec<_> = found.into_iter().skip(offset).take(length).collect();
    for summary in &mut repositories {
        let named = (summary.repository.as_str(), summary.plugin.is_some());
        summary.source = source::of(gateway, prefixes, named, |_| true).await.map(str::to_owned);
        summary.team = team_of(&summary.repository);
        summary.name_in_group = in_group(&summary.repository);
    }
    Ok(Fields::<api::ContentRepositories> { repositories, next, is_partial: reader.is_partial }.build())
}

/// Each repository with its parts, in the order of their names.
fn by_repository(
    gateway: &Gateway,
    rows: Vec<RepositoryRow>,
    prefixes: &[RepositoryName],
) -> Vec<(String, Vec<RepositoryRow>)> {
    let mut grouped: BTreeMap<String, Vec<RepositoryRow>> = BTreeMap::new();
    for row in rows {
        grouped.entry(repository_of(gateway, &row.name).to_owned()).or_default().push(row);
    }
    // A cache or a group of images has nothing under its own name.
    for name in prefixes.iter().cloned() {
        grouped.entry(name.to_string()).or_insert(vec![RepositoryRow { name, bytes: 0, pushed: None }]);
    }
    grouped.into_iter().collect()
}

fn names_of((caches, layout): Prefixes<'_>) -> Vec<RepositoryName> {
    let groups = layout.iter().flat_map(|layout| layout.groups()).filter_map(|group| group.parse().ok());
    caches.iter().flat_map(|caches| caches.prefixes()).map(|(name, _)| name).chain(groups).collect()
}

fn has_plugin(gateway: &Gateway, stored: &RepositoryName) -> bool {
    gateway.directory.snapshot().plugin_of_path(stored).is_some()
}

/// None if the group of images cannot serve the repository.
fn name_in_group(layout: &Layout, group: &str, repository: &str) -> Option<String> {
    let members = layout.stored_below(group);
    let mut names =
        members.iter().filter_map(|member| Some(format!("{group}/{}", below(repository, member)?)));
    let leads_here = |found: Candidates| found.all.iter().any(|it| it.repository.as_str() == repository);
    names.find(|name| layout.candidates(name).is_some_and(leads_here))
}

async fn may_pull(gateway: &Gateway, principal: &Principal, name: &str) -> bool {
    let Ok(name) = name.parse() else { return false };
    gateway.access.may(principal, Action::Pull, &name).await
}

async fn teams_shown_to(gateway: &Gateway, principal: &Principal) -> Arc<TeamShares> {
    if sees_users(gateway, principal).await { gateway.registry.team_shares() } else { Arc::default() }
}

/// `deletes` is `registry.deletes` of the configuration.
pub async fn describe(
    gateway: &Gateway,
    principal: &Principal,
    prefixes: Prefixes<'_>,
    repository: &RepositoryName,
    deletes: bool,
) -> Result<api::ContentRepository, Problem> {
    let mut reader = Reader::begin(gateway, principal).await?;
    let (place, parts) = reader.parts(repository, None).await?;
    let name = place.repository.parse::<RepositoryName>();
    let name = name.map_err(|error| Problem::new(StatusCode::BAD_REQUEST, format!("repository: {error}")))?;
    let access = &gateway.access;
    let mut is_public = access.may_on_whole(&Principal::Anonymous, Action::Pull, &name).await;
    for part in parts.iter().filter(|part| part.is_content()) {
        is_public = is_public
            && reader.may_go_on()
            && part.is_visible(gateway, &Principal::Anonymous).await == Some(true);
    }
    let mut rights = vec!["pull".to_owned()];
    for (right, action) in RIGHTS {
        if (deletes || action != Action::Delete) && access.may_on_whole(principal, action, &name).await {
            rights.push(right.to_owned());
        }
    }
    if place.plugin.is_some() && access.may_deploy(principal, &name).await {
        rights.push("deploy".to_owned());
    }
    let may_copy = place.plugin.as_ref().is_some_and(|plugin| {
        rights.iter().any(|right| right == "create")
            || access.might_create_below(principal, &format!("artifacts/{plugin}/"))
    });
    let mut marks = Vec::new();
    if let Some(part) = snapshot_marks_of_any(&place.stored) {
        marks =
            gateway.registry.tag_digests(&part, &Page::default()).await.map_err(|error| failed(&error))?;
    }
    let is_snapshot = !marks.is_empty();
    let source = source::of(gateway, prefixes, (&place.repository, place.plugin.is_some()), |_| true).await;
    let teams = teams_shown_to(gateway, principal).await;
    let answer = Fields::<api::ContentRepository> {
        source: source.map(str::to_owned),
        team: teams.owner(&place.repository).map(|share| share.team.to_string()),
        label: place.label(),
        presentation: place.presentation.as_deref().and_then(|declared| serde_json::to_value(declared).ok()),
        repository: place.repository,
        plugin: place.plugin,
        is_public,
        is_snapshot,
        is_unfinished: is_snapshot && marks.iter().all(|(tag, _)| tag.as_str() != "frozen"),
        rights,
        may_copy,
        may_configure: !is_snapshot
            && (access.require_configure(principal, Action::Update, &name).await.is_ok()
                || access.may_everywhere(principal, Action::Administer).await),
    };
    Ok(answer.build())
}

/// A prefix that the caller may use is listed even without a part that they see.
async fn summary(
    reader: &mut Reader<'_>,
    filter: &Filter,
    parts: Vec<RepositoryRow>,
    is_usable_prefix: bool,
) -> Option<api::RepositorySummary> {
    let place = Place::of(reader.gateway, parts.first()?.name.clone());
    let label = place.label();
    if place.is_internal() || !filter.admits(&format!("{} {label}", shown_name(&place.repository))) {
        return None;
    }
    let mut visible = Vec::new();
    for part in parts {
        if reader.sees(&Place::of(reader.gateway, part.name.clone())).await {
            visible.push(part);
        }
    }
    let (pushed, bytes) = totals(&visible);
    // A plugin deletes a repository by its tags, and the empty parts stay until a collection.
    if (visible.is_empty() && !is_usable_prefix) || (pushed.is_none() && place.presentation.is_some()) {
        return None;
    }
    let Place { repository, plugin, .. } = place;
    Some(
        Fields::<api::RepositorySummary> {
            repository,
            plugin,
            label,
            bytes,
            pushed: pushed.and_then(timestamp),
            source: None,
            team: None,
            name_in_group: None,
        }
        .build(),
    )
}

fn totals(parts: &[RepositoryRow]) -> (Option<OffsetDateTime>, u64) {
    parts
        .iter()
        .fold((None, 0), |(pushed, bytes), part| (pushed.max(part.pushed), part.bytes.saturating_add(bytes)))
}
