//! `/api/v1/usage` and `/api/v1/activity`: what teams store, and who did what. Members see their teams.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::extract::State;
use axum::{Extension, Json, Router};
use gossamer_events::{is_marks_of_images, owner_key};
use gossamer_oci::RepositoryName;
use gossamer_registry::Registry;
use gossamer_registry::management::{HistoryOf, UsageRow};
use gossamer_server_access::access::{Action, Missing, Principal};
use gossamer_server_api::api::calls;
use gossamer_server_api::{Fields, api};
use gossamer_server_browse::content::failed;
use gossamer_server_gateway::gateway::Gateway;
use gossamer_server_resources::resources::{Document, Kind, Resources};

use super::input::{QueryOf, bad, field, query};
use super::resources::problem;
use crate::activity::Activity;
use crate::http::handler::Serve as _;
use crate::http::problem::Problem;

const ENTRIES: usize = 50;
const ENTRIES_MAX: usize = 1_000;

#[derive(Clone)]
pub(in crate::http) struct Reports {
    pub(in crate::http) gateway: Arc<Gateway>,
    pub(in crate::http) resources: Arc<Resources>,
    pub(in crate::http) activity: Arc<Activity>,
}

pub(in crate::http) fn router(reports: &Reports) -> Router {
    Router::new()
        .serve(calls::USAGE, reports, usage)
        .serve(calls::USAGE_HISTORY, reports, history)
        .serve(calls::ACTIVITY, reports, activity)
        .with_state(())
}

async fn usage(
    State(Reports { gateway, resources, .. }): State<Reports>,
    Extension(by): Extension<Principal>,
    wanted: QueryOf<api::UsageQuery>,
) -> Result<Json<api::Usage>, Problem> {
    let only = query(wanted)?.team;
    let mut teams = visible_teams(&resources, &by, only.as_deref()).await?;
    let is_observer = gateway.access.may_observe(&by).await;
    let sees_all = is_observer && only.is_none();
    if !sees_all && teams.is_empty() {
        return Ok(Json(api::Usage::default()));
    }
    let shares = gateway.registry.team_shares();
    let mut repositories = BTreeMap::<String, api::RepositoryUsage>::new();
    let mut after = String::new();
    loop {
        let rows = gateway.registry.usage_rows(after).await.map_err(|error| failed(&error))?;
        let Some(last) = rows.last() else { break };
        after = last.name.to_string();
        for UsageRow { name, bytes, downloads } in rows {
            let mut team = shares.owner(name.as_str()).and_then(|share| teams.get_mut(share.team.as_str()));
            if let Some(team) = &mut team {
                team.bytes += bytes;
                team.downloads += downloads;
            }
            if bytes > 0 && (sees_all || team.is_some()) {
                let repository = repositories.entry(counted_for(&name).to_owned()).or_default();
                repository.repository = counted_for(&name).to_owned();
                repository.team = team.map(|team| team.name.clone());
                repository.bytes += bytes;
                repository.downloads += downloads;
            }
        }
    }
    let duplicates = gateway.registry.duplicate_bytes(|team| teams.contains_key(team)).await;
    for (name, bytes) in duplicates.map_err(|error| failed(&error))? {
        teams.entry(name).and_modify(|team| team.bytes = team.bytes.saturating_sub(bytes));
    }
    let usage = Fields::<api::Usage> {
        teams: teams.into_values().collect(),
        repositories: repositories.into_values().collect(),
        free_bytes: gateway.registry.free_bytes().filter(|_| is_observer),
    };
    Ok(Json(usage.build()))
}

/// The marks of a snapshot of images are no repository to users.
fn counted_for(stored: &RepositoryName) -> &str {
    let snapshot = stored.as_str().rsplit_once('/').filter(|_| is_marks_of_images(stored));
    snapshot.map_or_else(|| owner_key(stored), |(snapshot, _)| snapshot)
}

async fn history(
    State(Reports { gateway, resources, activity }): State<Reports>,
    Extension(by): Extension<Principal>,
    wanted: QueryOf<api::UsageQuery>,
) -> Result<Json<api::UsageHistory>, Problem> {
    let only = query(wanted)?.team;
    let teams = visible_teams(&resources, &by, only.as_deref()).await?;
    let sees_all = only.is_none() && gateway.access.may_observe(&by).await;
    let samples = activity.samples().await.map_err(|error| failed(&error))?.into_iter().map(|sample| {
        let bytes = if sees_all {
            sample.bytes
        } else {
            teams.keys().filter_map(|team| sample.teams.get(team)).sum()
        };
        Fields::<api::UsageSample> { time: sample.time, bytes }.build()
    });
    Ok(Json(Fields::<api::UsageHistory> { samples: samples.collect() }.build()))
}

async fn visible_teams(
    resources: &Resources,
    by: &Principal,
    only: Option<&str>,
) -> Result<BTreeMap<String, api::TeamUsage>, Problem> {
    let teams = match only {
        Some(team) => resources.get(by, Kind::Team, team).await.map(|team| vec![team]),
        None => resources.list(by, Kind::Team).await,
    };
    Ok(teams.map_err(|error| problem(by, error))?.into_iter().filter_map(unused).collect())
}

fn unused(document: Document) -> Option<(String, api::TeamUsage)> {
    let Document::Team(team) = document else { return None };
    let usage = Fields::<api::TeamUsage> {
        name: team.name.clone(),
        bytes: 0,
        quota_bytes: team.quota_bytes,
        downloads: 0,
    };
    Some((team.name, usage.build()))
}

/// What happened in a team is of interest also once it is deleted.
async fn recorded_team(registry: &Registry, team: &str) -> Result<Option<HistoryOf>, Problem> {
    for of in [HistoryOf::Team(team.to_owned()), HistoryOf::DeletedTeam(team.to_owned())] {
        let newest = registry.history_rows(of.clone(), u64::MAX, 1).await.map_err(|error| failed(&error))?;
        if !newest.is_empty() {
            return Ok(Some(of));
        }
    }
    Ok(None)
}

async fn activity(
    State(Reports { gateway, resources, activity }): State<Reports>,
    Extension(by): Extension<Principal>,
    wanted: QueryOf<api::ActivityQuery>,
) -> Result<Json<api::Activity>, Problem> {
    let Fields::<api::ActivityQuery> { team, repository, user, action, before, limit } =
        query(wanted)?.into();
    let access = &gateway.access;
    let is_observer = access.may_observe(&by).await;
    let of = match (team, repository) {
        (Some(_), Some(_)) => return Err(bad("name a team or a repository, not both")),
        (Some(team), None) => match recorded_team(&gateway.registry, &team).await? {
            Some(of) if is_observer => of,
            Some(_) | None => {
                resources.get(&by, Kind::Team, &team).await.map_err(|error| problem(&by, error))?;
                HistoryOf::Team(team)
            }
        },
        (None, Some(repository)) => {
            let name: RepositoryName = field("repository", &repository)?;
            let team = gateway.registry.team_shares().owner(name.as_str()).map(|share| share.team.clone());
            if !is_observer && team.is_none_or(|team| access.role_in(&by, team.as_str()).is_none()) {
                let missing = Missing::new(&by, Action::Administer, None);
                return Err(Problem::missing(
                    &missing.needed_to("see the activity of what none of their teams owns"),
                ));
            }
            HistoryOf::Repository(repository)
        }
        (None, None) if is_observer => HistoryOf::All,
        (None, None) => {
            let missing = Missing::new(&by, Action::Administer, None);
            return Err(Problem::missing(&missing.needed_to("see all activity; name a team")));
        }
    };
    let limit = limit.unwrap_or(ENTRIES).clamp(1, ENTRIES_MAX);
    let user = user.unwrap_or_default().to_lowercase();
    let is_wanted = |entry: &api::ActivityEntry| {
        entry.user.to_lowercase().contains(&user)
            && action.as_ref().is_none_or(|action| *action == entry.action)
    };
    let mut page = activity.read(of, before, limit, &is_wanted).await.map_err(|error| failed(&error))?;
    resources.hide_settings(&by, &mut page.entries).await;
    Ok(Json(page))
}
