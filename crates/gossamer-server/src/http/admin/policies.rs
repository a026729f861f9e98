//! `/api/v1/policies`: the versions of each plugin's policy, and the operator's plan for them.

use std::sync::Arc;

use axum::extract::{Path, State};
use axum::routing::{get, post};
use axum::{Extension, Json, Router};
use gossamer_oci::PluginName;
use gossamer_policy::rollout::{Canary, Command, Plan, Versions};
use gossamer_policy::{Difference, Input};
use http::StatusCode;
use semver::Version;
use tracing::error;

use super::Admin;
use super::conflicts::with_summaries;
use super::input::{BodyOf, QueryOf, body, field, query};
use crate::api::{self, mirror, text};
use crate::directory::{Active, Held, Plugin, Shelved};
use crate::http::logs;
use crate::http::problem::Problem;
use crate::trials::{AskError, Change};
use gossamer_node::Chain;

/// Recent requests with which two versions are compared.
const COMPARED_MAX: usize = 256;

/// Differing requests that are returned.
const SHOWN_MAX: usize = 20;

pub(super) fn router() -> Router<Arc<Admin>> {
    Router::new()
        .route("/api/v1/policies", get(list))
        .route("/api/v1/policies/{plugin}", get(show))
        .route("/api/v1/policies/{plugin}", post(ask))
        .route("/api/v1/policies/{plugin}/diff", get(diff))
}

async fn list(State(admin): State<Arc<Admin>>) -> Json<api::Policies> {
    let snapshot = admin.gateway.directory.snapshot();
    let plans = admin.gateway.trials.plans().table();
    let policies = snapshot
        .plugins()
        .iter()
        .map(|(name, plugin)| outline(name, plugin, plans.get(name).unwrap_or(&Plan::default())))
        .collect();
    let overlaps = admin.gateway.directory.overlaps();
    Json(api::Policies {
        policies,
        conflicts: with_summaries(snapshot.conflicts()),
        overlaps: with_summaries(overlaps.iter()),
    })
}

/// One plugin: its versions with their sources, its plan, the counts of its canary's guard, differing decisions of its
/// shadows, and conflicting plugins.
async fn show(
    State(admin): State<Arc<Admin>>,
    Path(name): Path<String>,
) -> Result<Json<api::PolicyDetails>, Problem> {
    let snapshot = admin.gateway.directory.snapshot();
    let (name, plugin) = known(snapshot.plugins(), &name)?;
    let trials = &admin.gateway.trials;
    let plan = trials.plans().table().get(name).cloned().unwrap_or_default();
    let overlaps = admin.gateway.directory.overlaps();
    Ok(Json(api::PolicyDetails {
        policy: outline(name, plugin, &plan),
        guard: trials
            .plans()
            .tallies(name)
            .map(|(canary, active)| api::Tallies { canary: mirror(&canary), active: mirror(&active) }),
        shadows: mirror(&trials.shadows().differences(name)),
        sources: plugin.versions.values().map(source).collect(),
        overlaps: with_summaries(overlaps.iter().filter(|overlap| overlap.concerns(name))),
    }))
}

/// Carries out an operator's request. The plan is in force and on disk when this returns.
async fn ask(
    State(admin): State<Arc<Admin>>,
    Path(name): Path<String>,
    wish: BodyOf<api::PolicyCommand>,
) -> Result<(Extension<logs::Change>, Json<api::Planned>), Problem> {
    let wish = body(wish)?;
    let (change, command) = (logs::Change::of(&wish), command(wish)?);
    let snapshot = admin.gateway.directory.snapshot();
    let (name, plugin) = known(snapshot.plugins(), &name)?;
    let versions = Versions {
        active: plugin.active.as_ref().map(|active| active.announcement.version.clone()),
        admitted: plugin.versions.keys().cloned().collect(),
    };
    let asked = admin.gateway.trials.plans().ask(name.clone(), command, versions).await;
    match asked {
        Ok(plan) => {
            Ok((Extension(change), Json(api::Planned { name: name.to_string(), plan: mirror(&plan) })))
        }
        Err(AskError::Unwanted(unwanted)) => Err(Problem::new(StatusCode::CONFLICT, unwanted.to_string())),
        Err(error @ AskError::Kept(_)) => {
            error!(%name, error = %Chain(&error), "A plan is in force but not stored, so a restart loses it");
            Err(Problem::new(StatusCode::INSUFFICIENT_STORAGE, error.to_string()))
        }
    }
}

/// The sources of two versions, and the recent requests that they decide differently.
async fn diff(
    State(admin): State<Arc<Admin>>,
    Path(name): Path<String>,
    pair: QueryOf<api::DiffQuery>,
) -> Result<Json<api::Diff>, Problem> {
    let pair = query(pair)?;
    let (from, to): (Option<Version>, Version) = (field("from", &pair.from)?, field("to", &pair.to)?);
    let snapshot = admin.gateway.directory.snapshot();
    let (name, plugin) = known(snapshot.plugins(), &name)?;
    let version = |version: &Version| {
        let known = plugin.versions.get(version);
        known.ok_or_else(|| {
            Problem::new(
                StatusCode::NOT_FOUND,
                format!("version {version} of {name} is not admitted on this core"),
            )
        })
    };
    let from = match &from {
        Some(from) => version(from)?,
        None => plugin
            .active
            .as_ref()
            .ok_or_else(|| Problem::new(StatusCode::NOT_FOUND, format!("no version of {name} is active")))?,
    };
    let to = version(&to)?;
    let (compared, mut differences) = compare(&admin, name, from, to).await;
    let different = differences.len();
    differences.truncate(SHOWN_MAX);
    Ok(Json(api::Diff {
        name: name.to_string(),
        from: source(from),
        to: source(to),
        requests: compared,
        different,
        differences: mirror(&differences),
    }))
}

/// Decides recent requests again with both versions. Denials come first.
async fn compare(admin: &Admin, name: &PluginName, from: &Active, to: &Active) -> (usize, Vec<Difference>) {
    let gateway = &admin.gateway;
    let (mut compared, mut differences) = (0, Vec::new());
    for trail in gateway.decisions.trails(name, COMPARED_MAX) {
        let lookups = Arc::clone(&gateway.lookups);
        let decided =
            gateway.policies.decide(&from.policy, Input::clone(&trail.input), Arc::clone(&lookups)).await;
        let Ok((_, trail)) = decided else { continue };
        compared += 1;
        if let Ok(Some(difference)) =
            gateway.policies.compare(&from.policy, &trail, &to.policy, lookups).await
        {
            differences.push(difference);
        }
    }
    differences.sort_by_key(Change::of);
    (compared, differences)
}

fn known<'a>(
    plugins: &'a std::collections::BTreeMap<PluginName, Plugin>,
    name: &str,
) -> Result<(&'a PluginName, &'a Plugin), Problem> {
    plugins
        .get_key_value(name)
        .ok_or_else(|| Problem::new(StatusCode::NOT_FOUND, format!("this core knows no plugin {name}")))
}

fn outline(name: &PluginName, plugin: &Plugin, plan: &Plan) -> api::Policy {
    api::Policy {
        name: name.to_string(),
        active: text(plugin.active.as_ref().map(|active| &active.announcement.version)),
        plan: mirror(plan),
        versions: plugin.versions.values().map(version).collect(),
        not_routed: plugin.shelved.iter().map(|shelved| not_routed(plugin, shelved)).collect(),
    }
}

/// A version that was refused, or held back because another plugin holds one of its media types.
fn not_routed(plugin: &Plugin, shelved: &Shelved) -> api::NotRouted {
    let Shelved { announcement, reason } = shelved;
    let held = plugin.held.iter().find(|held| held.active.announcement == *announcement);
    api::NotRouted {
        version: announcement.version.to_string(),
        policy: announcement.policy.digest().to_string(),
        standing: if held.is_some() { "held_back" } else { "not_routed" }.to_owned(),
        reason: reason.to_string(),
        obstacle: held.map(|Held { obstacle, .. }| api::Obstacle {
            media_type: obstacle.media_type.to_string(),
            holder: obstacle.holder.to_string(),
        }),
    }
}

fn version(active: &Active) -> api::PolicyVersion {
    api::PolicyVersion {
        version: active.announcement.version.to_string(),
        policy: active.policy_digest.to_string(),
        trusted: active.policy.is_trusted(),
        quarantined_s: active.policy.quarantined().map(|left| left.as_secs()),
    }
}

fn source(active: &Active) -> api::Source {
    let gossamer_wire::Policy { module, data } = active.announcement.policy.clone();
    api::Source {
        version: active.announcement.version.to_string(),
        policy: active.policy_digest.to_string(),
        module,
        data,
    }
}

fn command(wish: api::PolicyCommand) -> Result<Command, Problem> {
    use api::PolicyCommand as Wish;
    Ok(match wish {
        Wish::Pin { version } => Command::Pin(field("version", &version)?),
        Wish::Unpin => Command::Unpin,
        Wish::Shadow { version } => Command::Shadow(field("version", &version)?),
        Wish::Unshadow => Command::Unshadow,
        Wish::Canary { version, percent, guard } => Command::Canary(Canary {
            version: field("version", &version)?,
            percent: field("percent", &percent)?,
            guard: field("guard", &guard)?,
        }),
        Wish::Promote => Command::Promote,
        Wish::Rollback { reason } => {
            Command::Rollback { reason: reason.unwrap_or_else(|| "an operator asked for it".to_owned()) }
        }
    })
}
