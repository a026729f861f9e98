//! Translates the path of a request into the plugin's own, whichever mount or media type led to it.
//!
//! Policies, plugins and `authz.rego` know only paths of the form `/artifacts/<plugin>/…`. Requests that arrive in
//! another way are rewritten to that form before anything inspects them.

#[cfg(test)]
mod tests;

use gossamer_oci::{Reference, RepositoryName};
use gossamer_policy::{Input, Mount, Selected};
use gossamer_server_access::access::{Action, Principal};
use gossamer_server_routing::directory::{Route, Snapshot};
use http::request::Parts;
use http::uri::PathAndQuery;
use http::{Request, StatusCode, Uri};

use super::{Gateway, input};
use crate::responses::problem::Problem;

/// The prefix of requests whose media type selects the plugin.
const BY_MEDIA_TYPE: &str = "/artifacts/-";

/// For `/artifacts/-/<repository>/manifests/<reference>`, the type of the named manifest takes precedence over the
/// request's own. For a client that may not pull it, it is as if the manifest did not exist.
pub(super) async fn resolve_media_type(
    gateway: &Gateway,
    principal: &Principal,
    input: &mut Input,
) -> Result<(), Problem> {
    let Some(rest) = input.path.strip_prefix(BY_MEDIA_TYPE).and_then(|rest| rest.strip_prefix('/')) else {
        return Ok(());
    };
    let Some((repository, reference)) = parse_manifest_path(rest) else { return Ok(()) };
    if !gateway.access.may(principal, Action::Pull, &repository).await {
        return Ok(());
    }
    match gateway.registry.manifest(&repository, &reference).await {
        Ok(found) => {
            input.media_type = found.manifest.event_media_type().cloned().or(input.media_type.take())
        }
        Err(error) => return Problem::unavailable(&error).map_or(Ok(()), Err),
    }
    Ok(())
}

/// apt asks a flat repository for `./InRelease`. Only a policy that is written for package clients gets such a request.
pub(super) fn drop_single_dots<B>(gateway: &Gateway, request: &mut Request<B>) -> Result<(), Problem> {
    let path = request.uri().path();
    if path.contains("/./") && request.method().is_safe() && gateway.refusals(request).is_some() {
        let path = path.split('/').filter(|segment| *segment != ".").collect::<Vec<_>>().join("/");
        let cleaned = with_path(request.uri(), &path)?;
        let sent = std::mem::replace(request.uri_mut(), cleaned);
        // `./api/…` would become a management call behind the checks for those.
        if super::is_management(&path) || gateway.refusals(request).is_none() {
            *request.uri_mut() = sent;
        }
    }
    Ok(())
}

/// Repository and reference of `<repository>/manifests/<reference>`.
pub(super) fn parse_manifest_path(path: &str) -> Option<(RepositoryName, Reference)> {
    let (repository, reference) = path.rsplit_once("/manifests/")?;
    Some((repository.parse().ok()?, reference.parse().ok()?))
}

/// Rewrites the request's path to the one below `/artifacts/<plugin>`, and notes its mount in the extensions.
pub(super) fn rewrite_path(
    snapshot: &Snapshot,
    route: &Route,
    input: &mut Input,
    head: &mut Parts,
) -> Result<(), Problem> {
    let prefix = match route.by {
        Selected::Path => return Ok(()),
        Selected::Mount => {
            let mount =
                snapshot.mount(input).inspect(|mount| drop(head.extensions.insert(Mount::clone(mount))));
            mount.and_then(|mount| mount.prefix.clone()).unwrap_or_default()
        }
        Selected::MediaType if input.path.starts_with(BY_MEDIA_TYPE) => BY_MEDIA_TYPE.to_owned(),
        Selected::MediaType => return Ok(()), // below /v2, where the plugin answers for the registry
    };
    replace_prefix(prefix.trim_end_matches('/'), &format!("/artifacts/{}", route.plugin), input, head)
}

/// Neither prefix ends with a slash.
pub(super) fn replace_prefix(
    prefix: &str,
    new: &str,
    input: &mut Input,
    head: &mut Parts,
) -> Result<(), Problem> {
    let under = |rest: &str| format!("{new}{rest}");
    let path = under(input.path.strip_prefix(prefix).unwrap_or(&input.path));
    let sent = under(without_segments(head.uri.path(), prefix.matches('/').count()));
    // An encoded slash can make the two prefixes differ. They would then refer to two different files.
    if input::path(&sent)? != path {
        return Err(Problem::new(
            StatusCode::BAD_REQUEST,
            "a slash in the mount's part of the path is percent-encoded",
        ));
    }
    head.uri = with_path(&head.uri, &sent)?;
    input.path = path;
    Ok(())
}

/// What follows the first `count` segments of a path.
fn without_segments(path: &str, count: usize) -> &str {
    let mut slashes = path.match_indices('/').map(|(at, _)| at);
    slashes.nth(count).and_then(|at| path.get(at..)).unwrap_or_default()
}

pub(super) fn with_path(uri: &Uri, path: &str) -> Result<Uri, Problem> {
    let unusable = || Problem::new(StatusCode::BAD_REQUEST, "cannot forward the request's target");
    let target = uri.query().map_or_else(|| path.to_owned(), |query| format!("{path}?{query}"));
    let mut parts = uri.clone().into_parts();
    parts.path_and_query = Some(PathAndQuery::try_from(target).map_err(|_| unusable())?);
    Uri::from_parts(parts).map_err(|_| unusable())
}
