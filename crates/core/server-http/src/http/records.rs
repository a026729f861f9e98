//! The calls from which a plugin gets the records of its own repositories, and the logins for their upstreams.

use std::sync::Arc;

use axum::extract::{Path, State};
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use axum::{Extension, Json, Router};
use gossamer_egress::{OWN_SETTINGS_PATH, OwnSettings};
use gossamer_oci::RepositoryName;
use gossamer_oci::files::CALLS_HEADER;
use gossamer_registry::Registry;
use gossamer_server_access::access::Principal;
use gossamer_server_cache::cache::own_upstream;
use gossamer_server_resources::resources::Resources;
use gossamer_settings::calls::{GROUPS_PATH, RECORD_PATH, Record};
use http::StatusCode;

use super::admin::resources::problem;
use super::handler::boxed;
use super::problem::Problem;

/// Only for the listener of the mesh.
pub(super) fn router(resources: &Arc<Resources>, registry: &Registry) -> Router {
    let state = (Arc::clone(resources), registry.clone());
    Router::new()
        .route(&format!("{OWN_SETTINGS_PATH}{{*repository}}"), get(boxed(&state, logins)))
        .route(&format!("{RECORD_PATH}{{*repository}}"), get(boxed(resources, record)))
        .route(GROUPS_PATH, get(boxed(resources, groups)))
        .with_state(())
}

async fn record(
    State(resources): State<Arc<Resources>>,
    Extension(principal): Extension<Principal>,
    Path(repository): Path<RepositoryName>,
) -> Result<Json<Record>, Problem> {
    if !is_its_plugin(&principal, &repository) {
        return Err(Problem::new(StatusCode::FORBIDDEN, "only a repository's plugin gets its record"));
    }
    resources.reconcile_repository(repository.as_str()).await.map_err(|error| problem(&principal, error))?;
    Ok(Json(resources.in_force().for_plugin(repository.as_str())))
}

async fn groups(
    State(resources): State<Arc<Resources>>,
    Extension(principal): Extension<Principal>,
) -> Result<Json<Vec<RepositoryName>>, Problem> {
    let in_force = resources.latest().await.map_err(|error| problem(&principal, error))?;
    let names = in_force.groups().filter_map(|name| name.parse().ok());
    Ok(Json(names.filter(|name| is_its_plugin(&principal, name)).collect()))
}

async fn logins(
    State((resources, registry)): State<(Arc<Resources>, Registry)>,
    principal: Option<Extension<Principal>>,
    Path(repository): Path<RepositoryName>,
) -> Response {
    // An answer without this header is taken for that of a registry without this call.
    let known = [(CALLS_HEADER, "1")];
    if !principal.is_some_and(|principal| is_its_plugin(&principal, &repository)) {
        let problem =
            Problem::new(StatusCode::FORBIDDEN, "only a repository's plugin gets its upstream's login");
        return (known, problem).into_response();
    }
    // A core that cannot reach its catalog keeps what it last knew.
    let in_force = resources.latest().await.unwrap_or_else(|_| resources.in_force());
    let servers =
        in_force.upstream(repository.as_str()).into_iter().chain(in_force.logins(repository.as_str()));
    let settings = OwnSettings {
        is_of_team: registry.team_shares().owner(repository.as_str()).is_some(),
        servers: servers.map(|server| own_upstream(&server)).collect(),
    };
    (known, Json(settings)).into_response()
}

fn is_its_plugin(principal: &Principal, repository: &RepositoryName) -> bool {
    repository.plugin().is_some_and(|plugin| *principal == Principal::Plugin(plugin))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_plugin_of_a_repository_gets_its_login() {
        let npm = Principal::Plugin("npm".parse().unwrap());
        let own = "artifacts/npm/shop".parse().unwrap();
        assert!(is_its_plugin(&npm, &own));
        for other in ["artifacts/pypi/shop", "artifacts/npm-2/shop", "npm/shop", "hub"] {
            assert!(!is_its_plugin(&npm, &other.parse().unwrap()), "{other}");
        }
        for other in [Principal::Anonymous, Principal::Admin, Principal::Core] {
            assert!(!is_its_plugin(&other, &own));
        }
    }
}
