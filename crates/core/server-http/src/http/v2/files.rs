//! `/v2/_gossamer/files/<repository>`, for plugins: gets, lists and commits files.
//!
//! It is a part of the registry API, so that a commit passes the same checks as the pushes and deletes it stands for.

mod check;
mod commit;
mod refusal;
mod upload;

use axum::extract::{Query as Parameters, Request, State};
use axum::response::{IntoResponse, Response};
use axum::routing::any;
use axum::{Json, Router};
use gossamer_oci::files::survey::{Survey, Surveyed};
use gossamer_oci::files::{CALLS_HEADER, Commit, PATH, Query, blobs, released};
use gossamer_oci::{RepositoryName, Tag};
use gossamer_registry::files::FileError;
use gossamer_server_access::access::{Action, Principal};
use http::request::Parts;
use http::{HeaderValue, Method};

use super::body::{self, RequestBody};
use super::error::Failure;
use super::guards::{deletes, pushes};
use super::{Call, Shared, V2, query};
pub(in crate::http) use upload::uploader;

/// For the listener of the mesh. Every request must have a principal in its extensions.
pub(in crate::http) fn router(state: V2) -> Router {
    Router::new().route(&format!("{PATH}{{*repository}}"), any(serve)).with_state(Shared::from(state))
}

async fn serve(State(state): State<Shared>, request: Request) -> Response {
    let (parts, body) = request.into_parts();
    let (body, loan) = body::lend(body, &parts.headers);
    let answer = Box::pin(answer(&state, &parts, body)).await;
    loan.settle(&state.settings).await;
    let mut response = answer.unwrap_or_else(Failure::into_response);
    response.headers_mut().insert(CALLS_HEADER, HeaderValue::from_static("1"));
    response
}

async fn answer(state: &Shared, parts: &Parts, body: RequestBody) -> Result<Response, Failure> {
    let repository: RepositoryName = parts.uri.path().strip_prefix(PATH).unwrap_or_default().parse()?;
    let query = query::Query::parse(parts.uri.query().unwrap_or_default())?;
    let principal = parts.extensions.get().ok_or(Failure::Unauthorized(None))?;
    let call = Call { state, parts, principal, delegated: parts.extensions.get(), query };
    match (call.method(), call.query.get("tag")) {
        (&Method::GET, Some(tag)) => get(&call, &repository, tag.parse()?).await,
        (&Method::GET, None) if call.query.get("subjects").is_some() => subjects(&call, &repository).await,
        (&Method::GET, None) if call.query.get("survey").is_some() => survey(&call).await,
        (&Method::GET, None) if call.query.get("released").is_some() => {
            list_released(&call, &repository).await
        }
        (&Method::GET, None) => list(&call, &repository).await,
        (&Method::POST, _) if call.query.get("check").is_some() => {
            check::answer(&call, &repository, body).await
        }
        (&Method::POST, _) if call.query.get("blobs").is_some() => put_blobs(&call, &repository, body).await,
        (&Method::POST, _) if call.query.get("forget").is_some() => forget(&call, &repository, body).await,
        (&Method::POST, _) => commit::answer(&call, repository, body).await,
        _ => Err(Failure::MethodNotAllowed { allow: "GET, POST" }),
    }
}

/// Answers `null` if there is no such file.
async fn get(call: &Call<'_>, repository: &RepositoryName, tag: Tag) -> Result<Response, Failure> {
    call.require(Action::Pull, repository).await?;
    Ok(Json(call.registry().file(repository, &tag, call.query.get("name")).await?).into_response())
}

async fn list(call: &Call<'_>, repository: &RepositoryName) -> Result<Response, Failure> {
    call.require(Action::Pull, repository).await?;
    let Parameters(query) = Parameters::<Query>::try_from_uri(&call.parts.uri)
        .map_err(|error| Failure::Invalid(error.body_text()))?;
    Ok(Json(call.registry().files(repository, &query).await?).into_response())
}

async fn list_released(call: &Call<'_>, repository: &RepositoryName) -> Result<Response, Failure> {
    call.require(Action::Pull, repository).await?;
    let query =
        serde_json::from_str(call.query.get("released").unwrap_or_default()).map_err(commit::invalid)?;
    Ok(Json(call.registry().released(repository, query).await?).into_response())
}

/// Frees released names, and answers their number. That takes the right to delete their files.
async fn forget(
    call: &Call<'_>,
    repository: &RepositoryName,
    body: RequestBody,
) -> Result<Response, Failure> {
    let body = body.collect(Commit::BYTES_MAX).await?;
    let keys: Vec<Tag> = serde_json::from_slice(&body).map_err(commit::invalid)?;
    if !(1..=released::Query::RECORDS_MAX).contains(&keys.len()) {
        return Err(commit::invalid(format!("a call frees 1 to {} names", released::Query::RECORDS_MAX)));
    }
    deletes::names(call, repository, &keys).await?;
    Ok(Json(call.registry().forget_released(repository, keys).await?).into_response())
}

/// A plugin surveys only its own repositories. It learns of all, since a name stays hidden also from those who may not
/// read the repository that has it.
async fn survey(call: &Call<'_>) -> Result<Response, Failure> {
    let survey: Survey = serde_json::from_str(call.query.get("survey").unwrap_or_default())
        .map_err(|error| Failure::Invalid(error.to_string()))?;
    let is_own = |repository: &RepositoryName| {
        repository.plugin().map(Principal::Plugin).as_ref() == Some(call.principal)
    };
    if !survey.repositories.iter().all(is_own)
        || survey.repositories.len() * survey.packages.len() > Survey::REVISIONS_MAX
    {
        return Err(Failure::Invalid(
            "the survey is too large, or names another plugin's repository".to_owned(),
        ));
    }
    let mut answers = Vec::new();
    for (repository, revisions) in survey.repositories.iter().zip(call.registry().revisions(&survey).await?) {
        let may_pull = match call.delegated {
            Some(delegated) => delegated.may_pull(repository).await,
            None => true,
        };
        answers.push(Surveyed { may_pull, revisions });
    }
    Ok(Json(answers).into_response())
}

/// Answers a page of the digests that have referrers, so that a promotion need not ask about each of its files.
async fn subjects(call: &Call<'_>, repository: &RepositoryName) -> Result<Response, Failure> {
    call.require(Action::Pull, repository).await?;
    let after = call.query.get("after").unwrap_or_default();
    Ok(Json(call.registry().subjects(repository, after).await?).into_response())
}

async fn put_blobs(
    call: &Call<'_>,
    repository: &RepositoryName,
    body: RequestBody,
) -> Result<Response, Failure> {
    pushes::require_push(call, repository).await?;
    let body = body.collect(Commit::BYTES_MAX).await?;
    let blobs = blobs::decode(&body).ok_or_else(|| commit::invalid("the blobs are cut off, or too many"))?;
    let blobs = blobs.into_iter().map(|blob| body.slice_ref(blob)).collect();
    call.registry().put_blobs(repository, &call.principal.name(), blobs).await?;
    Ok(Json(()).into_response())
}

impl From<FileError> for Failure {
    fn from(error: FileError) -> Self {
        match error {
            FileError::Incomplete(_) => Self::NotYet(error.to_string()),
            FileError::TooSlow => Self::Invalid(error.to_string()),
            FileError::Unmet(ref unmet) => Self::Unmet(unmet.clone(), error.to_string()),
            FileError::Registry(error) => error.into(),
        }
    }
}
