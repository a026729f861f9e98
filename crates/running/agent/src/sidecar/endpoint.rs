//! The registry as the program sees it: plain HTTP on loopback, below a path that only the program knows.
//!
//! Below `/<secret>` the program has the plugin's rights. Each request and event that it gets names another URL,
//! `/<secret>-<number>`, which lasts as long as that does, and has the rights of its user or the fences of its handler.

mod files;

use std::collections::HashMap;
use std::io;
use std::net::Ipv4Addr;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use axum::Router;
use axum::extract::{Request, State};
use axum::response::{IntoResponse as _, Response};
use axum::serve::ListenerExt as _;
use base64::Engine as _;
use gossamer_sdk::{Chain, ClientError, Digest, MediaType, RegistryClient, TaskScope};
use http::{HeaderMap, HeaderName, HeaderValue, StatusCode, Uri, header};
use serde_json::json;
use tokio::net::TcpListener;
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::TaskTracker;

/// In requests and events: the URL to use for them.
pub(super) const HEADER: HeaderName = HeaderName::from_static("gossamer-registry");

/// In the environment of the program: the URL with the plugin's rights.
pub(super) const VARIABLE: &str = "GOSSAMER_REGISTRY";

/// Variable `GOSSAMER_REGISTRY_FILE`: The file to which a sidecar writes the URL of the registry, for a program that
/// the sidecar does not start itself.
const FILE_VARIABLE: &str = "GOSSAMER_REGISTRY_FILE";

/// Listens until the last clone is dropped.
#[derive(Clone)]
pub(super) struct Endpoint {
    shared: Arc<Shared>,
    _listening: Arc<DropGuard>,
}

struct Shared {
    url: String,
    /// Hashes are compared, so that the time this takes says nothing about the secret.
    secret: Digest,
    /// The artifact type of files, unless the program names another.
    artifact_type: Option<MediaType>,
    state: Mutex<Open>,
}

#[derive(Default)]
struct Open {
    /// `None` while the plugin is not in the mesh.
    registry: Option<RegistryClient>,
    scopes: HashMap<u64, TaskScope>,
    last_scope: u64,
}

/// The URL of one request or event, until this is dropped.
pub(super) struct ScopedUrl {
    shared: Arc<Shared>,
    number: u64,
}

// === impl Endpoint ===

impl Endpoint {
    pub(super) async fn open(artifact_type: Option<MediaType>) -> io::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let secret = format!("{:032x}", rand::random::<u128>());
        let url = format!("http://{}/{secret}", listener.local_addr()?);
        if let Some(path) = std::env::var_os(FILE_VARIABLE).filter(|path| !path.is_empty()) {
            let unwritable =
                |error: io::Error| io::Error::other(format!("cannot write {FILE_VARIABLE}: {error}"));
            write_for_group(Path::new(&path), &url).map_err(unwritable)?;
        }
        let shared = Arc::new(Shared {
            url,
            secret: Digest::sha256(secret.as_bytes()),
            artifact_type,
            state: Mutex::default(),
        });
        let (stop, router) =
            (CancellationToken::new(), Router::new().fallback(answer).with_state(Arc::clone(&shared)));
        let listener = listener.tap_io(|stream| drop(stream.set_nodelay(true)));
        TaskTracker::new().spawn(crate::serve::serve(listener, router, stop.clone()));
        Ok(Self { shared, _listening: Arc::new(stop.drop_guard()) })
    }

    pub(super) fn url(&self) -> &str {
        &self.shared.url
    }

    pub(super) fn connect(&self, registry: Option<RegistryClient>) {
        self.shared.open().registry = registry;
    }

    /// A URL for the request or handler that calls this.
    pub(super) fn scoped(&self) -> ScopedUrl {
        let mut open = self.shared.open();
        open.last_scope += 1;
        let number = open.last_scope;
        open.scopes.insert(number, TaskScope::current());
        ScopedUrl { shared: Arc::clone(&self.shared), number }
    }
}

// === impl ScopedUrl ===

impl ScopedUrl {
    pub(super) fn tell(&self, headers: &mut HeaderMap) {
        if let Ok(mut url) = HeaderValue::try_from(format!("{}-{}", self.shared.url, self.number)) {
            url.set_sensitive(true);
            headers.insert(HEADER, url);
        }
    }
}

impl Drop for ScopedUrl {
    fn drop(&mut self) {
        self.shared.open().scopes.remove(&self.number);
    }
}

// === impl Shared ===

impl Shared {
    fn open(&self) -> MutexGuard<'_, Open> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn scope(&self, key: &str) -> Option<TaskScope> {
        let (secret, number) =
            key.split_once('-').map_or((key, None), |(secret, number)| (secret, Some(number)));
        (Digest::sha256(secret.as_bytes()) == self.secret).then_some(())?;
        number.map_or_else(
            || Some(TaskScope::default()),
            |number| self.open().scopes.get(&number.parse().ok()?).cloned(),
        )
    }
}

async fn answer(State(shared): State<Arc<Shared>>, mut request: Request) -> Response {
    let target = request.uri().path_and_query().map(ToString::to_string).unwrap_or_default();
    let (prefix, rest) = split(&target);
    // Clients of registries cannot put anything in front of `/v2`, but they can send a password.
    let key = prefix.strip_prefix('/').map(str::to_owned).or_else(|| password(request.headers()));
    let (Some(scope), Ok(uri)) = (key.and_then(|key| shared.scope(&key)), rest.parse::<Uri>()) else {
        let message =
            "use GOSSAMER_REGISTRY, or the header Gossamer-Registry of a request that is not answered yet";
        let challenge = [(header::WWW_AUTHENTICATE, "Basic realm=\"gossamer\"")];
        return (challenge, error(StatusCode::UNAUTHORIZED, "UNAUTHORIZED", message)).into_response();
    };
    let Some(registry) = shared.open().registry.clone() else {
        return unavailable("the plugin is not in the mesh; it joins when the program is healthy");
    };
    *request.uri_mut() = uri;
    if files::is_call(rest) {
        return scope.run(Box::pin(files::answer(&registry, shared.artifact_type.as_ref(), request))).await;
    }
    match scope.run(registry.relay(request)).await {
        Ok(mut response) => {
            prefix_links(response.headers_mut(), prefix);
            response
        }
        Err(ClientError::Refused { status, message }) => error(status, "UNSUPPORTED", &message),
        Err(failed) => unavailable(&Chain(&failed).to_string()),
    }
}

/// `/<key>`, which may be missing, and what follows it.
fn split(target: &str) -> (&str, &str) {
    let has_key = !target.starts_with("/v2/") && !files::is_call(target);
    let end = target.match_indices('/').nth(1).filter(|_| has_key).map_or(0, |(at, _)| at);
    target.split_at_checked(end).unwrap_or(("", target))
}

fn password(headers: &HeaderMap) -> Option<String> {
    let (scheme, value) = headers.get(header::AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    if scheme.eq_ignore_ascii_case("bearer") {
        return Some(value.to_owned());
    }
    let pair = String::from_utf8(base64::engine::general_purpose::STANDARD.decode(value).ok()?).ok()?;
    Some(pair.split_once(':')?.1.to_owned())
}

/// Makes the links to an upload and to the next page lead through the same URL.
fn prefix_links(headers: &mut HeaderMap, prefix: &str) {
    for (name, opening) in [(header::LOCATION, ""), (header::LINK, "<")] {
        let path = headers.get(&name).and_then(|link| link.to_str().ok()?.strip_prefix(opening));
        let link =
            path.filter(|path| path.starts_with("/v2/")).map(|path| format!("{opening}{prefix}{path}"));
        if let Some(Ok(link)) = link.map(HeaderValue::try_from) {
            headers.insert(name, link);
        }
    }
}

fn error(status: StatusCode, code: &str, message: &str) -> Response {
    (status, axum::Json(json!({ "errors": [{ "code": code, "message": message }] }))).into_response()
}

fn unavailable(message: &str) -> Response {
    ([(header::RETRY_AFTER, "1")], error(StatusCode::SERVICE_UNAVAILABLE, "UNAVAILABLE", message))
        .into_response()
}

/// The containers of a pod may run as different users, and share a group.
fn write_for_group(path: &Path, text: &str) -> io::Result<()> {
    gossamer_disk::replace(path, text.as_bytes(), gossamer_disk::Readers::Owner)?;
    std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o640))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_the_secret_opens_the_registry_and_a_scoped_url_ends_with_its_request() {
        let endpoint = Endpoint::open(None).await.unwrap();
        let secret = endpoint.url().rsplit('/').next().unwrap().to_owned();
        let opens = |key: &str| endpoint.shared.scope(key).is_some();
        let scoped = endpoint.scoped();
        assert!(opens(&secret) && opens(&format!("{secret}-1")));
        for key in [
            "",
            "-1",
            "1",
            &secret[1..],
            &format!("{secret}-"),
            &format!("{secret}-2"),
            &format!("{secret}0"),
        ] {
            assert!(!opens(key), "{key:?}");
        }
        drop(scoped);
        assert!(!opens(&format!("{secret}-1")));
    }

    #[test]
    fn links_keep_the_key_of_their_request() {
        let (prefix, rest) = split("/key/v2/a/tags/list?n=1");
        assert_eq!(
            [(prefix, rest), split("/v2/"), split("/key")],
            [("/key", "/v2/a/tags/list?n=1"), ("", "/v2/"), ("", "/key")]
        );
        let links =
            [(header::LINK, "</v2/a?last=b>; rel=\"next\""), (header::LOCATION, "https://bucket/v2/a")];
        let mut headers =
            links.into_iter().map(|(name, link)| (name, HeaderValue::from_static(link))).collect();
        prefix_links(&mut headers, prefix);
        assert_eq!(
            [&headers["link"], &headers["location"]],
            ["</key/v2/a?last=b>; rel=\"next\"", "https://bucket/v2/a"]
        );
    }
}
