//! Requests for a name in a group of images. One member answers each, with its own rights and guards.

use std::sync::{Arc, OnceLock};

use axum::response::Response;
use gossamer_oci::{ErrorCode, RepositoryName};
use gossamer_server_access::access::Action;
use gossamer_settings::images::Candidates;
use http::Method;
use http::header::USER_AGENT;

use super::body::RequestBody;
use super::error::Failure;
use super::route::Route;
use super::{Call, answer_stored, cached};
use crate::http::image_names;
use crate::image_groups::{self, Holders};

/// In the extensions of a request that `explain` has made up: the repository that answers it.
#[derive(Clone, Default)]
pub(in crate::http) struct ChosenMember(pub(in crate::http) Arc<OnceLock<RepositoryName>>);

/// The full name, and what the group's settings say about it.
type Named<'a> = (&'a RepositoryName, &'a Candidates);

pub(super) async fn answer(
    call: &Call<'_>,
    named: Named<'_>,
    route: Route,
    body: RequestBody,
) -> Result<Response, Failure> {
    let (name, _) = named;
    let target = image_names::layout(&call.parts.extensions).and_then(|it| it.upload_target(name.as_str()));
    let is_read = call.method().is_safe() && !matches!(route, Route::Uploads(_) | Route::Upload(..));
    if !is_read {
        return write(call, named, target, route, body).await;
    }
    call.require(Action::Pull, name).await?;
    if let Some(target) = target
        && is_part_of_push(call, &route, &target).await
    {
        return read_from(call, name, &target, route, body).await;
    }
    read(call, named, route, body).await
}

/// With `HEAD`, a client finds out what it need not push, so only the member that gets the push may answer. But runtimes
/// pull a manifest with `HEAD` too. The scope of a token tells them from clients that push, and with a password only
/// the client's name does.
async fn is_part_of_push(call: &Call<'_>, route: &Route, target: &RepositoryName) -> bool {
    let principal = call.principal;
    let has_token_to_push =
        principal.is_of_token_server() && principal.is_in_scope(Action::Push, Some(target));
    call.method() == Method::HEAD
        && (matches!(route, Route::Blob(..)) || has_token_to_push || pulls_with_get(call, route))
        && call.holder_may(Action::Push, target).await
}

/// crane's library tries `GET` when `HEAD` fails. That of oras and Helm sends `HEAD` for a digest before a push.
fn pulls_with_get(call: &Call<'_>, route: &Route) -> bool {
    let Route::Manifest(_, reference) = route else { return false };
    let agent = call.headers().get(USER_AGENT).and_then(|agent| agent.to_str().ok()).unwrap_or_default();
    let is_of_oras = ["oras", "Helm/"].iter().any(|name| agent.starts_with(name));
    agent.contains("go-containerregistry") || (is_of_oras && reference.digest().is_some())
}

async fn read(
    call: &Call<'_>,
    (name, candidates): Named<'_>,
    route: Route,
    body: RequestBody,
) -> Result<Response, Failure> {
    let holders = Holders::read(call.registry(), candidates).await?;
    if let Some(reason) = holders.refusal() {
        return Err(Failure::Forbidden(reason));
    }
    let asked = if let Route::Manifest(_, reference) = &route { Some(reference) } else { None };
    if is_private_elsewhere(call, &holders).await? {
        return Err(Failure::Unknown(format!(
            "no upstream is asked for {name}, since its other spelling is published or reserved"
        )));
    }
    let member = holders.member(call.parts.extensions.get(), asked).await;
    let Some(member) = member.map_err(|miss| cached::failure(miss, ErrorCode::NameUnknown))? else {
        let reserved = if candidates.is_reserved { ", and no upstream is asked for it" } else { "" };
        return Err(Failure::Unknown(format!("no member of the group has {name}{reserved}")));
    };
    let again = asked.map(|reference| Route::Manifest(name.clone(), reference.clone()));
    let response = read_from(call, name, &member.repository, route, body).await?;
    let Some(again) = again.filter(|_| !call.is_dry_run() && !holders.is_source(member)) else {
        return Ok(response);
    };
    // A member may have published the name while the upstream was asked. From now on, the stored image prevents that.
    let holders = Holders::read(call.registry(), candidates).await?;
    if member.is_cache && (holders.is_private() || is_private_elsewhere(call, &holders).await?) {
        return Box::pin(read(call, (name, candidates), again, RequestBody::empty())).await;
    }
    holders.record(member).await;
    Ok(response)
}

async fn is_private_elsewhere(call: &Call<'_>, holders: &Holders<'_>) -> Result<bool, Failure> {
    let Some(layout) = image_names::layout(&call.parts.extensions) else { return Ok(false) };
    Ok(image_groups::is_private_elsewhere(call.registry(), layout, holders).await?)
}

async fn read_from(
    call: &Call<'_>,
    name: &RepositoryName,
    member: &RepositoryName,
    route: Route,
    body: RequestBody,
) -> Result<Response, Failure> {
    note(call, member);
    let principal = call.principal.reaching(member);
    let call = Call { principal: &principal, query: call.query.clone(), ..*call };
    if !call.holder_may(Action::Pull, member).await {
        return Err(refusal(&call, format!("{name} belongs to a member of the group that you may not read")));
    }
    Box::pin(answer_stored(&call, route.at(member.clone()), body)).await
}

async fn write(
    call: &Call<'_>,
    (name, candidates): Named<'_>,
    target: Option<RepositoryName>,
    route: Route,
    body: RequestBody,
) -> Result<Response, Failure> {
    // A token for a delete has no other scope.
    if !call.holder_may(Action::Pull, name).await {
        call.require(Action::Pull, name).await?;
    }
    let group = &candidates.group;
    let Some(target) = target else {
        return Err(Failure::ReadOnly(format!(
            "the group {group} is only for pulls: name one of its members, or give it --upload-to"
        )));
    };
    note(call, &target);
    if !call.holder_may(Action::Push, &target).await && !call.holder_may(Action::Delete, &target).await {
        return Err(refusal(
            call,
            format!("the group {group} passes pushes to a member to which you may not push"),
        ));
    }
    if !matches!(route, Route::Upload(..)) {
        let holders = Holders::read(call.registry(), candidates).await?;
        if let Some(reason) = holders.refusal_of_lost_source() {
            return Err(Failure::Conflict(reason));
        }
        let publisher = holders.publisher().await?;
        let is_its = candidates.all.iter().any(|candidate| candidate.repository == target);
        if !is_its || publisher.is_some_and(|publisher| publisher.repository != target) {
            return Err(Failure::Conflict(format!(
                "the group {group} does not serve {name} from {target}, to which it passes pushes: see --include and --assign"
            )));
        }
    }
    let adds_content = matches!(*call.method(), Method::POST | Method::PUT) && !call.is_dry_run();
    let is_first_request = matches!(route, Route::Uploads(_) | Route::Manifest(..));
    let response = Box::pin(answer_stored(call, route.at(target.clone()), body)).await?;
    if adds_content
        && is_first_request
        && let Some(layout) = image_names::layout(&call.parts.extensions)
    {
        image_groups::record_upload(call.registry(), layout, candidates, &target).await?;
    }
    Ok(response)
}

/// The usual refusal would name the member.
fn refusal(call: &Call<'_>, reason: String) -> Failure {
    if call.principal.is_anonymous() { Failure::Unauthorized(None) } else { Failure::Forbidden(reason) }
}

fn note(call: &Call<'_>, member: &RepositoryName) {
    if let Some(ChosenMember(chosen)) = call.parts.extensions.get() {
        chosen.get_or_init(|| member.clone());
    }
}
