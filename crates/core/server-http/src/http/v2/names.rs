//! Requests whose name is not that of a stored repository: at a host at which names lack a prefix, or in a group.

use axum::response::Response;
use gossamer_oci::RepositoryName;
use gossamer_server_gateway::admission::guards::Through;
use http::header::LOCATION;

use super::body::RequestBody;
use super::error::Failure;
use super::headers::value;
use super::route::Route;
use super::{Call, answer_stored, groups};
use crate::http::image_names::{self, Prefix};

/// In the extensions of such a request: the name as the client has sent it.
#[derive(Clone)]
pub(super) struct Typed(pub(super) RepositoryName);

pub(super) fn is_renamed(call: &Call<'_>, route: &Route) -> bool {
    let extensions = &call.parts.extensions;
    let Some((layout, name)) = image_names::layout(extensions).zip(route.repository()) else { return false };
    extensions.get::<Prefix>().is_some() || layout.group_of(name.as_str()).is_some()
}

/// The name that the client means at its host.
pub(super) fn meant(call: &Call<'_>, typed: &str) -> Result<RepositoryName, Failure> {
    match call.parts.extensions.get::<Prefix>() {
        Some(prefix) => Ok(prefix.before(typed).parse()?),
        None => Ok(typed.parse()?),
    }
}

pub(super) async fn answer(call: &Call<'_>, route: Route, body: RequestBody) -> Result<Response, Failure> {
    let typed = route.repository().ok_or(Failure::NotFound)?.clone();
    let name = meant(call, typed.as_str())?;
    let mut parts = call.parts.clone();
    parts.extensions.insert(Typed(typed.clone()));
    let candidates =
        image_names::layout(&parts.extensions).and_then(|layout| layout.candidates(name.as_str()));
    if candidates.is_some() {
        parts.extensions.insert(Through(name.clone()));
    }
    let call = Call { parts: &parts, query: call.query.clone(), ..*call };
    let route = route.at(name.clone());
    let mut response = match &candidates {
        Some(candidates) => Box::pin(groups::answer(&call, (&name, candidates), route, body)).await?,
        None => Box::pin(answer_stored(&call, route, body)).await?,
    };
    rename_location(&mut response, &typed);
    Ok(response)
}

/// The client goes on under its own name. A redirect to a bucket has no such path.
fn rename_location(response: &mut Response, typed: &RepositoryName) {
    let location = response.headers().get(LOCATION).and_then(|location| location.to_str().ok());
    let Some(location) = location.filter(|location| location.starts_with("/v2/")) else { return };
    let Ok(route) = Route::parse(location) else { return };
    let rest = route.repository().and_then(|stored| location.strip_prefix(&format!("/v2/{stored}")));
    if let Some(renamed) = rest.map(|rest| value(format_args!("/v2/{typed}{rest}"))) {
        response.headers_mut().insert(LOCATION, renamed);
    }
}
