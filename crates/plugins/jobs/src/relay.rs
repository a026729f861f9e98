//! The registry as a run sees it: it may read the repository that was pushed to, and attach to that one artifact,
//! each as long as the project's deployer may.

use std::sync::Arc;

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::extract::{Request, State};
use axum::http::{HeaderMap, Method, StatusCode, Uri, header};
use axum::response::{IntoResponse, Response};
use axum::routing::any;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use gossamer_sdk::feed::Push;
use gossamer_sdk::{Digest, Manifest, RegistryClient};
use serde_json::json;

use crate::deployer::Deployer;

struct Grant {
    registry: RegistryClient,
    deployer: Deployer,
    push: Push,
    /// Comparing digests takes a time that says nothing of the password.
    password: Digest,
}

/// What a request may do.
#[derive(Debug, PartialEq, Eq)]
enum Allowed {
    Read,
    Upload,
    IfReferrer,
}

pub(crate) fn router(registry: RegistryClient, deployer: Deployer, push: Push, password: &str) -> Router {
    let grant = Arc::new(Grant { registry, deployer, push, password: Digest::sha256(password.as_bytes()) });
    Router::new().route("/v2/", any(relay)).route("/v2/{*rest}", any(relay)).with_state(grant)
}

async fn relay(State(grant): State<Arc<Grant>>, request: Request) -> Response {
    let Grant { registry, deployer, push, password: expected } = &*grant;
    if password(request.headers()).is_none_or(|given| Digest::sha256(given.as_bytes()) != *expected) {
        let challenge = [(header::WWW_AUTHENTICATE, "Basic realm=\"run\"")];
        return (
            challenge,
            refusal(StatusCode::UNAUTHORIZED, "UNAUTHORIZED", "send GOSSAMER_REGISTRY_PASSWORD"),
        )
            .into_response();
    }
    let allowed = allowed(request.method(), request.uri(), push.repository.as_str());
    let request = match allowed {
        Some(Allowed::Read | Allowed::Upload) => Some(request),
        Some(Allowed::IfReferrer) => referring(request, push.digest).await,
        None => None,
    };
    let Some(request) = request else {
        let rights = format!(
            "this run may read {}, and push by digest what has the subject {}",
            push.repository, push.digest
        );
        return refusal(StatusCode::FORBIDDEN, "DENIED", &rights);
    };
    let rights = match deployer.rights_in(&push.repository).await {
        Ok(rights) => rights,
        Err(error) => return refusal(StatusCode::SERVICE_UNAVAILABLE, "UNAVAILABLE", &error.to_string()),
    };
    let denied =
        |right| refusal(StatusCode::FORBIDDEN, "DENIED", &rights.refusal(right, push.repository.as_str()));
    if !rights.may_pull(&push.repository) {
        return denied("pull");
    }
    if allowed != Some(Allowed::Read) && !rights.may_attach(&push.repository) {
        return denied("create");
    }
    registry
        .relay(request)
        .await
        .unwrap_or_else(|error| refusal(error.status(), "UNAVAILABLE", &error.reason()))
}

fn allowed(method: &Method, uri: &Uri, repository: &str) -> Option<Allowed> {
    let (path, is_read) = (uri.path().strip_prefix("/v2/")?, method == Method::GET || method == Method::HEAD);
    if path.is_empty() {
        return is_read.then_some(Allowed::Read);
    }
    let rest = path.strip_prefix(repository)?.strip_prefix('/')?.replace("%3A", ":").replace("%3a", ":");
    let is_plain =
        |part: &str| part.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-:".contains(&byte));
    // With a mount a step could copy blobs from any repository, and with a tag replace what others pull.
    let has_only_digest =
        uri.query().unwrap_or_default().split('&').all(|pair| pair.is_empty() || pair.starts_with("digest="));
    match rest.split('/').collect::<Vec<_>>().as_slice() {
        ["manifests" | "blobs" | "referrers", last] if is_read && is_plain(last) => Some(Allowed::Read),
        ["tags", "list"] if is_read => Some(Allowed::Read),
        ["blobs", "uploads", id] if is_plain(id) && has_only_digest => Some(Allowed::Upload),
        ["manifests", digest]
            if method == Method::PUT && uri.query().is_none() && digest.parse::<Digest>().is_ok() =>
        {
            Some(Allowed::IfReferrer)
        }
        _ => None,
    }
}

async fn referring(request: Request, subject: Digest) -> Option<Request> {
    let (head, body) = request.into_parts();
    let content = to_bytes(body, Manifest::SIZE_MAX).await.ok()?;
    let content_type =
        head.headers.get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok()?.parse().ok());
    let refers = Manifest::parse(&content, content_type.as_ref()).ok()?.subject()?.digest == subject;
    refers.then(|| Request::from_parts(head, Body::from(content)))
}

fn password(headers: &HeaderMap) -> Option<String> {
    let (scheme, value) = headers.get(header::AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    if scheme.eq_ignore_ascii_case("bearer") {
        return Some(value.to_owned());
    }
    Some(String::from_utf8(STANDARD.decode(value).ok()?).ok()?.split_once(':')?.1.to_owned())
}

fn refusal(status: StatusCode, code: &str, message: &str) -> Response {
    (status, axum::Json(json!({ "errors": [{ "code": code, "message": message }] }))).into_response()
}

#[cfg(test)]
mod tests {
    use super::{Allowed, Digest, allowed};

    #[test]
    fn a_run_reaches_one_repository_and_sets_no_tag() {
        let digest = Digest::sha256(b"").to_string();
        let check = |request: &str| {
            let (method, path) = request.split_once(' ').unwrap();
            allowed(
                &method.parse().unwrap(),
                &format!("/v2/{}", path.replace('@', &digest)).parse().unwrap(),
                "a/b",
            )
        };
        for request in ["GET ", "GET a/b/manifests/1", "HEAD a/b/blobs/@", "GET a/b/tags/list?n=1"] {
            assert_eq!(check(request), Some(Allowed::Read), "{request}");
        }
        for request in ["POST a/b/blobs/uploads/", "PUT a/b/blobs/uploads/x?digest=@"] {
            assert_eq!(check(request), Some(Allowed::Upload), "{request}");
        }
        assert_eq!(check("PUT a/b/manifests/@"), Some(Allowed::IfReferrer));
        for request in [
            "GET _catalog",
            "GET a/bc/manifests/1",
            "GET a/b/c/manifests/1",
            "GET a/b/blobs/manifests/1",
            "GET a/b/manifests/c%2Fmanifests%2F1",
            "PUT a/b/manifests/1",
            "PUT a/b/manifests/@?tag=1",
            "DELETE a/b/manifests/@",
            "DELETE a/b/blobs/@",
            "POST a/b/blobs/uploads/?mount=@&from=c",
            "POST a/b/blobs/uploads/?digest=@&%6dount=@",
        ] {
            assert_eq!(check(request), None, "{request}");
        }
    }
}
