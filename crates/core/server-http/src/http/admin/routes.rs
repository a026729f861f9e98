//! `GET /api/v1/routes`: the route table of this core, and the cores whose tables differ.

use std::sync::Arc;
use std::time::Instant;

use axum::Json;
use axum::extract::State;
use futures::{StreamExt as _, stream};
use gossamer_cluster::Member;
use gossamer_oci::Digest;
use gossamer_server_api::{Fields, api, text, texts};
use gossamer_server_routing::directory::{self, Difference, Instance, Snapshot, Way, differences};
use gossamer_wire::{PluginRoute, Role};

use super::{Admin, subscription};

/// Only cores whose tables differ are asked.
const ASKED_AT_ONCE: usize = 32;

pub(super) async fn list(State(admin): State<Arc<Admin>>) -> Json<api::Routes> {
    let snapshot = admin.gateway.directory.snapshot();
    let routes = snapshot.routes();
    let view = admin.cluster.view();
    let cores: Vec<_> =
        view.having(&Role::Core).map(|member| core(&admin, &snapshot, &routes.plugins, member)).collect();
    Json(
        Fields::<api::Routes> {
            digest: routes.digest.to_string(),
            routes: routes.plugins.iter().map(|route| show(&snapshot, route)).collect(),
            mounts: snapshot
                .mounts()
                .iter()
                .map(Into::into)
                .chain(snapshot.repository_mounts().iter().map(of_repository))
                .collect(),
            conflicts: snapshot.conflicts().iter().map(Into::into).collect(),
            cores: stream::iter(cores).buffered(ASKED_AT_ONCE).collect().await,
        }
        .build(),
    )
}

fn show(snapshot: &Snapshot, route: &PluginRoute) -> api::Route {
    let PluginRoute { plugin, version, policy, media_types, instances: _ } = route;
    let since = snapshot.plugins().get(plugin).and_then(|plugin| plugin.last_good.as_ref());
    Fields::<api::Route> {
        plugin: plugin.to_string(),
        version: version.to_string(),
        policy: policy.to_string(),
        media_types: texts(media_types),
        instances: snapshot.instances(plugin).iter().map(instance).collect(),
        since_ms: since.map(|(_, kept)| kept.since.as_millis()),
        subscription: snapshot.subscribed(plugin).map(subscription::show),
    }
    .build()
}

fn instance(instance: &Instance) -> api::Instance {
    Fields::<api::Instance> {
        node: instance.node.to_string(),
        version: instance.version.to_string(),
        generation: instance.generation.get(),
        service: instance.service.to_string(),
    }
    .build()
}

/// One core, which may be this one. A core whose table differs is asked for the differences.
async fn core(admin: &Admin, snapshot: &Snapshot, here: &[PluginRoute], member: &Member) -> api::CoreRoutes {
    let is_me = member.node == admin.cluster.node();
    let record = member.record.as_deref();
    let digest = if is_me { Some(snapshot.digest()) } else { record.and_then(|record| record.route_table) };
    let agrees = digest.map(|digest| digest == snapshot.digest());
    let found = if agrees == Some(false) { Some(ask(admin, here, member).await) } else { None };
    let (asked, reason) = match found {
        Some(Ok(asked)) => (Some(asked), None),
        Some(Err(reason)) => (None, Some(reason)),
        None => (None, None),
    };
    let now = tokio::time::Instant::now().into_std();
    let since: Option<Instant> = admin.gateway.directory.dissent().get(&member.node).copied();
    let differs = asked.as_ref().map(|(_, differs)| differs);
    // Apart from plugins, a table contains only mounts.
    let mounts_differ =
        asked.as_ref().map(|(there, differs)| *there != snapshot.digest() && differs.is_empty());
    Fields::<api::CoreRoutes> {
        node: member.node.to_string(),
        me: is_me,
        generation: record.map(|record| record.generation.get()),
        digest: text(digest),
        agrees,
        differing_seconds: since.map(|since| now.saturating_duration_since(since).as_secs_f64()),
        differs: differs.map(|differs| differs.iter().map(difference).collect()),
        mounts_differ,
        reason,
    }
    .build()
}

/// The core's current digest, and the plugins in which its table differs.
async fn ask(
    admin: &Admin,
    here: &[PluginRoute],
    member: &Member,
) -> Result<(Digest, Vec<Difference>), String> {
    let there = directory::ask(&admin.cluster, member.node).await?;
    Ok((there.digest, differences(here, &there.plugins)))
}

fn difference(Difference { plugin, here, there }: &Difference) -> api::RouteDifference {
    let routed = |Way { version, policy, media_types }: &Way| {
        Fields::<api::RoutedVersion> {
            version: version.clone(),
            policy: policy.to_string(),
            media_types: texts(media_types),
        }
        .build()
    };
    Fields::<api::RouteDifference> {
        plugin: plugin.to_string(),
        here: here.as_ref().map(routed),
        there: there.as_ref().map(routed),
    }
    .build()
}

fn of_repository((mount, repository): &(gossamer_policy::Mount, gossamer_oci::RepositoryName)) -> api::Mount {
    let mut shown = api::Mount::from(mount);
    shown.repository = Some(repository.to_string());
    shown
}

#[cfg(test)]
mod tests {
    use gossamer_server_api::json;

    use super::*;

    /// Clients of the releases got the JSON of the difference itself.
    #[test]
    fn a_difference_keeps_its_json() {
        let way = |version: &str| Way {
            version: version.to_owned(),
            policy: Digest::sha256(b"policy"),
            media_types: ["a/b".parse().unwrap(), "a/c".parse().unwrap()].into(),
        };
        let both = Difference {
            plugin: "yum".parse().unwrap(),
            here: Some(way("1.0.0")),
            there: Some(way("2.0.0")),
        };
        let only_here = Difference { there: None, ..both.clone() };
        let only_there = Difference { here: None, ..both.clone() };
        for own in [both, only_here, only_there] {
            assert_eq!(json(&difference(&own)), json(&own));
        }
    }
}
