//! `POST /gossamer/v1/events/feed`: what the user who deployed a project of jobs may do now.

use axum::Json;
use axum::extract::{Extension, State};
use gossamer_node::Chain;
use gossamer_server_access::access::{Action, Principal};
use gossamer_server_access::access::{Refusal, RefusalKind};
use gossamer_server_base::warn;
use gossamer_wire::feed::{DeployerQuery, DeployerRights, PUSHES_MAX};
use http::StatusCode;

use super::{Feed, Problem};
use crate::deployers::{Deployer, Deployment};

pub(super) async fn answer(
    State(feed): State<Feed>,
    principal: Option<Extension<Principal>>,
    Json(query): Json<DeployerQuery>,
) -> Result<Json<DeployerRights>, Problem> {
    let DeployerQuery { project, manifest, bundle, repositories, is_without_push, .. } = query;
    let owner = project.plugin().map(Principal::Plugin);
    if principal.is_none_or(|Extension(principal)| Some(principal) != owner) {
        return Err(Problem::new(
            StatusCode::FORBIDDEN,
            "only the plugin that runs a project can ask about it",
        ));
    }
    if repositories.len() > PUSHES_MAX {
        return Err(Problem::new(
            StatusCode::BAD_REQUEST,
            format!("ask about at most {PUSHES_MAX} repositories"),
        ));
    }
    let deployment = Deployment { project, bundle };
    let deployer = deployment.deployer(&feed.registry, manifest).await.map_err(|error| {
        warn!(project = %deployment.project, error = %Chain(&error), "Cannot find the deployer of a project");
        Problem::of_registry(&error, "cannot read who deployed the project")
    })?;
    let mut rights = DeployerRights::default();
    let Some(Deployer { user, stamp, deployed_at }) = deployer else { return Ok(Json(rights)) };
    rights.deployer = Some(user.name().into_owned());
    let current = match stamp {
        Some(stamp) => match feed.access.current_signed_in(&user, &stamp).await {
            Err(refusal) if refusal.kind == RefusalKind::Ended && is_without_push => Ok(None),
            current => current.map_err(Refusal::into_reason),
        },
        None => feed.access.current_deployer(&user, deployed_at).await,
    };
    let Some(deployer) = current.map_err(|reason| Problem::new(StatusCode::SERVICE_UNAVAILABLE, reason))?
    else {
        rights.is_removed = true;
        rights.is_disabled = feed.access.managed().is_disabled(&user);
        return Ok(Json(rights));
    };
    for repository in repositories {
        if feed.may(&deployer, Action::Push, &repository).await? {
            rights.push.insert(repository.clone());
        }
        if feed.may(&deployer, Action::Pull, &repository).await? {
            rights.pull.insert(repository);
        }
    }
    Ok(Json(rights))
}
