//! `/api/v1/policies`: the versions of each plugin's policy, and the operator's plan for them.

use std::sync::Arc;

use axum::extract::{Path, State};
use axum::{Extension, Json, Router};
use gossamer_node::Chain;
use gossamer_oci::PluginName;
use gossamer_policy::rollout::{Command, Plan, Versions};
use gossamer_policy::{Difference, Input};
use gossamer_server_api::api::calls;
use gossamer_server_api::{Fields, api, json, text};
use gossamer_server_base::error;
use gossamer_server_routing::directory::{Active, Held, Plugin, UnroutedVersion};
use gossamer_server_routing::trials::{AskError, Change, Comparison, DifferenceGroup};
use http::StatusCode;
use semver::Version;
use serde_json::Map;

use super::Admin;
use super::input::{BodyOf, QueryOf, bad, body, field, query};
use crate::http::handler::Serve as _;
use crate::http::logs;
use crate::http::problem::Problem;

/// Recent requests with which two versions are compared.
const COMPARED_MAX: usize = 256;

/// Differing requests that are returned.
const SHOWN_MAX: usize = 20;

pub(super) fn router(admin: &Arc<Admin>) -> Router {
    Router::new()
        .serve(calls::POLICIES, admin, list)
        .serve(calls::POLICY, admin, show)
        .serve(calls::CHANGE_POLICY, admin, ask)
        .serve(calls::DIFF_POLICY, admin, diff)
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
    Json(
        Fields::<api::Policies> {
            policies,
            conflicts: snapshot.conflicts().iter().map(Into::into).collect(),
            overlaps: overlaps.iter().map(Into::into).collect(),
        }
        .build(),
    )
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
    Ok(Json(
        Fields::<api::PolicyDetails> {
            policy: outline(name, plugin, &plan),
            guard: trials.plans().tallies(name).map(|(canary, active)| {
                let [canary_events, active_events] = trials.plans().events(name).map(|events| {
                    Some(Fields::<api::EventTally> { attempts: events.all, failures: events.failed }.build())
                });
                Fields::<api::Tallies> {
                    canary: canary.into(),
                    active: active.into(),
                    canary_events,
                    active_events,
                }
                .build()
            }),
            shadows: trials.shadows().comparisons(name).iter().map(shadow).collect(),
            sources: plugin.versions.values().map(source).collect(),
            overlaps: overlaps.iter().filter(|overlap| overlap.concerns(name)).map(Into::into).collect(),
        }
        .build(),
    ))
}

/// Carries out an operator's request. The plan is in force and on disk when this returns.
async fn ask(
    State(admin): State<Arc<Admin>>,
    Path(name): Path<String>,
    command: BodyOf<api::PolicyCommand>,
) -> Result<(Extension<logs::Change>, Json<api::Planned>), Problem> {
    let command = body(command)?;
    let change = logs::Change::of(&command);
    let command = Command::try_from(command).map_err(bad)?;
    let snapshot = admin.gateway.directory.snapshot();
    let (name, plugin) = known(snapshot.plugins(), &name)?;
    let versions = Versions {
        active: plugin.active.as_ref().map(|active| active.announcement.version.clone()),
        admitted: plugin.versions.keys().cloned().collect(),
    };
    let asked = admin.gateway.trials.plans().ask(name.clone(), command, versions).await;
    admin.gateway.directory.until_planned(name).await;
    match asked {
        Ok(plan) => Ok((
            Extension(change),
            Json(
                Fields::<api::Planned> {
                    name: name.to_string(),
                    plan: (&plan).into(),
                    warning: absence(plugin, &plan),
                }
                .build(),
            ),
        )),
        Err(AskError::Unwanted(unwanted)) => Err(Problem::new(StatusCode::CONFLICT, unwanted.to_string())),
        Err(error @ AskError::Kept(_)) => {
            error!(%name, error = %Chain(&error), "A plan is in force but not stored, so a restart loses it");
            Err(Problem::new(StatusCode::INSUFFICIENT_STORAGE, error.to_string()))
        }
    }
}

fn absence(plugin: &Plugin, plan: &Plan) -> Option<String> {
    let mut chosen = plan.pin.iter().chain(plan.canary.as_ref().map(|canary| &canary.version));
    let absent =
        chosen.find(|version| plugin.instances.iter().all(|instance| instance.version != **version))?;
    Some(format!("no instance of {absent} runs, so only its policy is used until you start one"))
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
    Ok(Json(
        Fields::<api::Diff> {
            name: name.to_string(),
            from: source(from),
            to: source(to),
            requests: compared,
            different,
            differences: differences.iter().map(Into::into).collect(),
        }
        .build(),
    ))
}

/// Decides recent requests again with both versions. Denials come first.
async fn compare(admin: &Admin, name: &PluginName, from: &Active, to: &Active) -> (usize, Vec<Difference>) {
    let gateway = &admin.gateway;
    let mut compared = 0;
    let mut differences = Vec::new();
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
    Fields::<api::Policy> {
        name: name.to_string(),
        active: text(plugin.active.as_ref().map(|active| &active.announcement.version)),
        plan: plan.into(),
        versions: plugin.versions.values().map(version).collect(),
        not_routed: plugin.shelved.iter().map(|unrouted| not_routed(plugin, unrouted)).collect(),
    }
    .build()
}

/// A version that was refused, or held back because another plugin holds one of its media types.
fn not_routed(plugin: &Plugin, unrouted: &UnroutedVersion) -> api::NotRouted {
    let UnroutedVersion { announcement, reason } = unrouted;
    let held = plugin.held.iter().find(|held| held.active.announcement == *announcement);
    Fields::<api::NotRouted> {
        version: announcement.version.to_string(),
        policy: announcement.policy.digest().to_string(),
        standing: if held.is_some() { "held_back" } else { "not_routed" }.to_owned(),
        reason: reason.to_string(),
        obstacle: held.map(|Held { obstacle, .. }| {
            Fields::<api::Obstacle> {
                media_type: obstacle.media_type.to_string(),
                holder: obstacle.holder.to_string(),
            }
            .build()
        }),
    }
    .build()
}

fn version(active: &Active) -> api::PolicyVersion {
    Fields::<api::PolicyVersion> {
        version: active.announcement.version.to_string(),
        policy: active.policy_digest.to_string(),
        trusted: active.policy.is_trusted(),
        quarantined_s: active.policy.quarantined().map(|left| left.as_secs()),
    }
    .build()
}

fn source(active: &Active) -> api::Source {
    let gossamer_wire::Policy { module, data } = active.announcement.policy.clone();
    Fields::<api::Source> {
        version: active.announcement.version.to_string(),
        policy: active.policy_digest.to_string(),
        module,
        data,
        routes: active.policy.written_routes(),
    }
    .build()
}

fn shadow(comparison: &Comparison) -> api::Shadow {
    let Comparison { active, shadow, requests, different, others, differences } = comparison;
    Fields::<api::Shadow> {
        active: active.to_string(),
        shadow: shadow.to_string(),
        requests: *requests,
        different: *different,
        others: *others,
        differences: differences.iter().map(group).collect(),
    }
    .build()
}

fn group(DifferenceGroup { from, to, rules, count, witness }: &DifferenceGroup) -> api::DifferenceGroup {
    Fields::<api::DifferenceGroup> {
        from: (*from).to_owned(),
        to: (*to).to_owned(),
        count: *count,
        witness: witness.into(),
        more: Map::from_iter([("rules".to_owned(), json(rules))]),
    }
    .build()
}

#[cfg(test)]
mod tests {
    use gossamer_policy::Decision;

    use super::*;

    /// Clients of the releases got the JSON of the comparison itself.
    #[test]
    fn a_shadow_and_its_groups_keep_their_json() {
        let witness = |theirs| Difference {
            method: "GET".to_owned(),
            path: "/a".to_owned(),
            ours: Decision::Forward { key: None },
            theirs,
            rules: Vec::new(),
        };
        let denied = DifferenceGroup {
            from: "forward",
            to: "deny",
            rules: ["file".to_owned(), "output".to_owned()].into(),
            count: 4,
            witness: witness(Ok(Decision::Deny { status: 403, reason: "no".to_owned() })),
        };
        let failed = DifferenceGroup {
            from: "forward",
            to: "failure",
            rules: [].into(),
            count: 2,
            witness: witness(Err("it failed".to_owned())),
        };
        let comparison = Comparison {
            active: Version::new(1, 0, 0),
            shadow: Version::new(2, 0, 0),
            requests: 9,
            different: 7,
            others: 1,
            differences: vec![denied, failed],
        };
        assert_eq!(json(&shadow(&comparison)), json(&comparison));
    }
}
