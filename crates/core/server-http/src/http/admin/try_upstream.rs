//! `POST /api/v1/try-upstream`: one request to a repository's upstream, by the process that fetches from it.

use std::sync::Arc;

use axum::extract::State;
use axum::{Extension, Json, Router};
use gossamer_oci::RepositoryName;
use gossamer_server_access::access::{Action, Principal};
use gossamer_server_api::api::{self, calls};
use gossamer_server_gateway::gateway::Gateway;
use gossamer_server_resources::resources::{Error, FormatCall, Resources};
use http::StatusCode;
use serde_json::json;

use super::formats::AsCaller;
use super::input::{BodyOf, body, field};
use super::resources::problem;
use crate::http::caches::LiveCaches;
use crate::http::handler::Serve as _;
use crate::http::problem::Problem;

#[derive(Clone)]
struct Trials {
    gateway: Arc<Gateway>,
    resources: Arc<Resources>,
    caches: LiveCaches,
}

pub(in crate::http) fn router(
    gateway: &Arc<Gateway>,
    resources: &Arc<Resources>,
    caches: &LiveCaches,
) -> Router {
    let trials =
        Trials { gateway: Arc::clone(gateway), resources: Arc::clone(resources), caches: caches.clone() };
    Router::new().serve(calls::TRY_UPSTREAM, &trials, answer).with_state(())
}

async fn answer(
    State(trials): State<Trials>,
    Extension(by): Extension<Principal>,
    call: BodyOf<api::TryUpstream>,
) -> Result<Json<api::TriedUpstream>, Problem> {
    let repository: RepositoryName = field("repository", &body(call)?.repository)?;
    let access = &trials.gateway.access;
    if !access.may_everywhere(&by, Action::Administer).await {
        let checked = access.require_configure(&by, Action::Update, &repository).await;
        checked.map_err(|missing| Problem::missing(&missing))?;
    }
    let tried = match repository.plugin() {
        Some(_) => trials.of_format(&by, &repository).await,
        None => trials.of_cache(&repository).await,
    };
    let nothing =
        || Problem::new(StatusCode::NOT_FOUND, format!("{repository} has no upstream that can be tried"));
    tried.map_err(|error| problem(&by, error))?.map(Json).ok_or_else(nothing)
}

impl Trials {
    async fn of_cache(&self, prefix: &RepositoryName) -> Result<Option<api::TriedUpstream>, Error> {
        // It may have been set at another core a moment ago.
        self.resources.latest().await?;
        let Some(caches) = self.caches.current() else { return Ok(None) };
        caches.try_upstream(prefix).await.map_err(Error::Conflict)
    }

    async fn of_format(
        &self,
        by: &Principal,
        repository: &RepositoryName,
    ) -> Result<Option<api::TriedUpstream>, Error> {
        let client = AsCaller::new(Arc::clone(&self.gateway), by.clone());
        match client
            .call(FormatCall {
                method: "POST",
                repository,
                path: "/try-upstream",
                fields: json!({}),
                step: None,
            })
            .await
        {
            // A plugin from elsewhere may answer anything, which must not pass for a success.
            Ok(answer) => {
                Ok(serde_json::from_value::<api::TriedUpstream>(answer).ok().filter(|it| !it.url.is_empty()))
            }
            Err(Error::Format(404 | 405 | 501, ..)) => Ok(None),
            Err(error) => Err(error),
        }
    }
}
