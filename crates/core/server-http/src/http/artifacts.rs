//! `/artifacts/…` and every path that no other module serves: the entrance to the gateway.

use std::sync::Arc;

use axum::Router;
use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use futures::FutureExt as _;
use futures::future::{BoxFuture, Either, ready};
use gossamer_server_gateway::gateway::store::Uploader;
use gossamer_server_gateway::gateway::{Gateway, Offer};
use http::header::LOCATION;
use http::{Method, StatusCode};
use percent_encoding::percent_decode_str;

use super::authenticate::authenticated;
use super::image_names::{self, Prefix};
use super::{manual, package_login};

/// The gateway, and what stores the bodies that its routes receive.
pub(super) struct Entrance {
    pub(super) gateway: Arc<Gateway>,
    pub(super) uploader: Uploader,
}

impl Entrance {
    fn equip(&self, mut request: Request) -> Request {
        if !request.method().is_safe() {
            request.extensions_mut().insert(Arc::clone(&self.uploader));
        }
        request
    }
}

/// Passes every request to the gateway.
pub fn router(gateway: Arc<Gateway>) -> Router {
    Router::new().fallback(serve).with_state(gateway)
}

/// Like [`router`] behind [`authenticate`](super::authenticate::authenticate) and [`mounted_hosts`]. As middleware, each
/// would clone and box all that is behind it for every download.
pub(super) fn public_router(entrance: Arc<Entrance>) -> Router {
    let handler = async |State(entrance): State<Arc<Entrance>>, mut request: Request| {
        let gateway = &entrance.gateway;
        gateway.resolve_repository_mount(&mut request);
        let token_prefix = gateway.move_token(&mut request);
        if let Some(call) = gateway.token_call(&request) {
            return Box::pin(package_login::answer(Arc::clone(gateway), call, request)).await;
        }
        let with_token = token_prefix.map(|prefix| (prefix, request.uri().clone()));
        let mut response = authenticated(gateway, request, |request| {
            if let Some(page) = console(gateway, &request) {
                return Either::Left(page);
            }
            let is_root = is_root(gateway, &request) && !gateway.is_on_mounted_host(&request);
            if is_root {
                Either::Left(ready(root(request.method())).boxed())
            } else {
                Either::Right(gateway.respond(entrance.equip(request)))
            }
        })
        .await;
        if let Some((prefix, asked)) = with_token {
            keep_token(&mut response, &prefix, asked.path());
        }
        response
    };
    Router::new().fallback(handler).with_state(entrance)
}

/// A client that is sent to the same path again, to wait for an upstream, needs its token there too.
fn keep_token(response: &mut Response, prefix: &str, path: &str) {
    let decoded = |path| percent_decode_str(path).decode_utf8_lossy();
    if let Some(location) = response.headers().get(LOCATION).and_then(|location| location.to_str().ok())
        && location.split('?').next().map(decoded) == Some(decoded(path))
        && let Ok(location) = format!("{prefix}{location}").parse()
    {
        response.headers_mut().insert(LOCATION, location);
    }
}

/// Like [`router`], and routes can store bodies.
pub(super) fn mesh_router(entrance: Arc<Entrance>) -> Router {
    let handler = async |State(entrance): State<Arc<Entrance>>, request: Request| {
        serve(State(Arc::clone(&entrance.gateway)), entrance.equip(request)).await
    };
    Router::new().fallback(handler).with_state(entrance)
}

/// Like [`mounted_hosts`], and routes can store bodies.
pub(super) async fn mounted(
    State(entrance): State<Arc<Entrance>>,
    mut request: Request,
    next: Next,
) -> Response {
    if request.extensions().get::<Prefix>().is_some() {
        return next.run(request).await;
    } else if entrance.gateway.resolve_repository_mount(&mut request) {
        return entrance.gateway.respond(entrance.equip(request)).await;
    }
    mounted_hosts(State(Arc::clone(&entrance.gateway)), entrance.equip(request), next).await
}

async fn serve(State(gateway): State<Arc<Gateway>>, request: Request) -> Response {
    if is_root(&gateway, &request) { root(request.method()) } else { gateway.respond(request).await }
}

/// A plugin that is mounted at the console's paths keeps them.
fn console(gateway: &Gateway, request: &Request) -> Option<BoxFuture<'static, Response>> {
    let path = request.method().is_safe().then(|| request.uri().path())?;
    let page = match path.strip_prefix(manual::PREFIX) {
        Some(name) => manual::answer(name.to_owned()).boxed(),
        None => ready(super::console::answer(path, request.headers())?).boxed(),
    };
    let snapshot = gateway.directory.snapshot();
    let is_taken = ["/", "/console", "/console/"].into_iter().any(|path| snapshot.is_mounted(path));
    (!is_taken && !gateway.is_on_mounted_host(request)).then_some(page)
}

/// Load balancers and people request the bare root. It belongs to no plugin unless one is mounted there.
fn is_root(gateway: &Gateway, request: &Request) -> bool {
    request.uri().path() == "/" && !gateway.directory.snapshot().is_mounted("/")
}

/// On a host that is mounted to a plugin, every path is the plugin's: a repository may have a directory called `v2`.
pub async fn mounted_hosts(State(gateway): State<Arc<Gateway>>, request: Request, next: Next) -> Response {
    if gateway.is_on_mounted_host(&request) {
        gateway.respond(request).await
    } else {
        next.run(request).await
    }
}

/// Lets a plugin answer a read of the registry if its policy decides to.
pub async fn offers(State(gateway): State<Arc<Gateway>>, request: Request, next: Next) -> Response {
    if is_renamed(&request) {
        return next.run(request).await;
    }
    match gateway.offer_read(request).await {
        Offer::Taken(response) => response,
        Offer::Declined(request) => next.run(request).await,
    }
}

/// Whether the path has another name than that of the repository which answers.
pub(super) fn is_renamed(request: &Request) -> bool {
    let name = request.uri().path().trim_start_matches("/v2/");
    request.extensions().get::<Prefix>().is_some()
        || image_names::layout(request.extensions()).is_some_and(|layout| layout.group_of(name).is_some())
}

fn root(method: &Method) -> Response {
    match *method {
        Method::GET | Method::HEAD => "gossamer\n".into_response(),
        _ => StatusCode::METHOD_NOT_ALLOWED.into_response(),
    }
}
