//! `/api/v1/images`: promotions and snapshots of images, for every user within their rights.
//!
//! [`selection`] decides which tags are meant. [`plan`] checks each manifest as a pull from the source and a push to the
//! target, and then copies them. [`snapshot`] puts its marks around such a copy.

mod plan;
mod selection;
mod snapshot;

use std::sync::Arc;

use axum::extract::rejection::JsonRejection;
use axum::extract::{Path, State};
use axum::{Extension, Json, Router};
use gossamer_events::{Sequence, is_marks_of_images};
use gossamer_oci::RepositoryName;
use gossamer_server_access::access::{Action, Principal};
use gossamer_server_api::api::calls;
use gossamer_server_api::{Fields, api};
use gossamer_server_gateway::admission::guards::Through;
use gossamer_server_gateway::gateway::Gateway;
use http::StatusCode;
use http::request::Parts;
use tokio::sync::Semaphore;

use self::plan::{Counts, Plan};
use super::call_of;
use crate::http::handler::Serve as _;
use crate::http::problem::Problem;
use crate::http::v2::error::Failure;
use crate::http::v2::guards::{pushes, snapshots};
use crate::http::v2::{Shared, V2};

/// How often a promotion is planned while its repositories keep changing.
const ATTEMPTS_MAX: usize = 4;

/// The copies that a core makes at once. Each holds its plan in memory, and the others wait.
static TURNS: Semaphore = Semaphore::const_new(4);

type BodyOf<T> = Result<Json<T>, JsonRejection>;

#[derive(Clone)]
struct Images {
    shared: Shared,
    gateway: Arc<Gateway>,
}

struct Promotion {
    from: RepositoryName,
    to: RepositoryName,
    names: Vec<String>,
    force: bool,
    dry_run: bool,
}

/// Every request must have a [`Principal`] in its extensions.
pub(in crate::http) fn router(v2: V2, gateway: &Arc<Gateway>) -> Router {
    let images = Images { shared: Shared::from(v2), gateway: Arc::clone(gateway) };
    Router::new()
        .serve(calls::PROMOTE_IMAGES, &images, promote)
        .serve(calls::SNAPSHOT_IMAGES, &images, take_snapshot)
        .serve(calls::DELETE_IMAGE_SNAPSHOT, &images, delete_snapshot)
        .with_state(())
}

async fn promote(
    State(images): State<Images>,
    Extension(principal): Extension<Principal>,
    mut parts: Parts,
    body: BodyOf<api::PromoteImages>,
) -> Result<Json<api::CopiedImages>, Problem> {
    let Json(body) = body.map_err(|error| bad(error.body_text()))?;
    let Fields::<api::PromoteImages> { from, repository, names, force, dry_run } = body.into();
    let (from, to) = images.source_and_target(&from, &repository)?;
    parts.extensions.insert(Through(to.clone()));
    let promotion = Promotion { from, to, names, force, dry_run };
    let counts = promotion.carry_out(&images.shared, &parts).await;
    counts.map(answer).map_err(|failure| failure.into_problem(&principal))
}

async fn take_snapshot(
    State(images): State<Images>,
    Extension(principal): Extension<Principal>,
    parts: Parts,
    body: BodyOf<api::SnapshotImages>,
) -> Result<Json<api::CopiedImages>, Problem> {
    let Json(body) = body.map_err(|error| bad(error.body_text()))?;
    let Fields::<api::SnapshotImages> { from, repository } = body.into();
    let (from, to) = images.source_and_target(&from, &repository)?;
    let counts = snapshot::take(&images.shared, parts, &from, &to).await;
    counts.map(answer).map_err(|failure| failure.into_problem(&principal))
}

async fn delete_snapshot(
    State(images): State<Images>,
    Extension(principal): Extension<Principal>,
    Path(name): Path<String>,
    parts: Parts,
) -> Result<Json<api::DeletedRepository>, Problem> {
    let repository = images.repository(&name)?;
    if !images.shared.settings.deletes {
        return Err(Problem::new(
            StatusCode::METHOD_NOT_ALLOWED,
            "deletes are turned off (registry.deletes)",
        ));
    }
    let deleted = snapshot::delete(&images.shared, parts, &repository).await;
    let sequence = deleted.map_err(|failure| failure.into_problem(&principal))?.map(Sequence::get);
    Ok(Json(Fields::<api::DeletedRepository> { repository: name, sequence }.build()))
}

fn answer(Counts { copied, present, attachments }: Counts) -> Json<api::CopiedImages> {
    Json(Fields::<api::CopiedImages> { copied, present, attachments }.build())
}

fn bad(detail: String) -> Problem {
    Problem::new(StatusCode::BAD_REQUEST, detail)
}

// === impl Images ===

impl Images {
    fn source_and_target(&self, from: &str, to: &str) -> Result<(RepositoryName, RepositoryName), Problem> {
        let source = self.repository(from)?;
        let target = self.repository(to)?;
        if source == target {
            return Err(bad("the source and the target are the same".to_owned()));
        }
        Ok((source, target))
    }

    /// Refuses the name of a plugin's repository with 422.
    fn repository(&self, name: &str) -> Result<RepositoryName, Problem> {
        let directory = self.gateway.directory.snapshot();
        if let Some((first, _)) = name.split_once('/')
            && (first == "artifacts"
                || (directory.plugins().contains_key(first) && first != gossamer_guards::source::PLUGIN))
        {
            let detail = format!("{name} belongs to a plugin: use its calls below /artifacts");
            return Err(Problem::new(StatusCode::UNPROCESSABLE_ENTITY, detail));
        }
        let parsed = name.parse::<RepositoryName>();
        let repository =
            parsed.map_err(|error| bad(format!("{name:?}: {error}; write it without a host and a tag")))?;
        if is_marks_of_images(&repository) {
            return Err(bad(format!("{name} has the marks of a snapshot, and no images")));
        }
        Ok(repository)
    }
}

// === impl Promotion ===

impl Promotion {
    /// Every promotion of images passes here, also a dry run.
    async fn carry_out(&self, state: &Shared, parts: &Parts) -> Result<Counts, Failure> {
        let Self { from, to, names, force, dry_run } = self;
        let call = call_of(state, parts)?;
        call.require(Action::Pull, from).await?;
        pushes::require_push(&call, to).await?;
        if let Some(access) = state.guard.access() {
            call.refuse(access.require_promotion(call.principal, to).await).await?;
        }
        // The guard lets the administrator push to an unfinished one, but only so that an import can finish it.
        if snapshots::is_snapshot(&call, to).await? {
            return Err(Failure::ReadOnly(format!("{to} is a snapshot, and does not change")));
        }
        let _turn = TURNS.acquire().await;
        let mut attempts = 0;
        loop {
            let mut selection = plan::select(&call, from, names).await?;
            plan::leave_out_refused(&call, from, &mut selection).await?;
            let plan = Plan::checked(&call, (from, to), &selection, *force).await?;
            let copied = if *dry_run { Ok(()) } else { plan.carry_out(&call).await };
            attempts += 1;
            // All was checked, so another request has caused a refusal. Checking again finds what holds after that.
            if attempts == ATTEMPTS_MAX || !copied.as_ref().is_err_and(Failure::is_refusal) {
                return copied.map(|()| plan.counts);
            }
        }
    }
}
