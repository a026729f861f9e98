//! A plugin for the tests. Its policy comes from the file in `GUEST_POLICY`. It echoes requests, or misbehaves as the
//! last segment of the path says. Below `measured/` it answers only with the length of a request's body. With
//! `GUEST_TWIN` it is another plugin, `twin`, that claims the same media type; with `GUEST_VERSION=2.0.0` it is a later
//! version of itself. With `?do=` it passes the request on to the registry, and checks nothing. With
//! `GUEST_SUBSCRIBER` it is a plugin of that name that only subscribes, and lists its events in the file `GUEST_EVENTS`.
//! It has the core serve the file that the header `x-serve` names.

#![allow(clippy::unwrap_used, reason = "test code, which is also built as an example of the program's crate")]

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::fs::File;
use std::io::Write as _;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use axum::Router;
use axum::body::{Body, Bytes};
use axum::extract::{Query, Request, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use gossamer_sdk::{
    Artifact, Context, Declaration, Effect, Event, Plugin, PluginError, RegistryClient, RepositoryName,
    Retry, Subscribe, Tag,
};
use gossamer_wire::Policy;
use serde::Deserialize;
use serde_json::json;

struct Guest<const TWIN: bool, const LATER: bool>(Context);

/// Writes one line for each event: its digest, and when it was handled, in seconds since 1970.
struct Subscriber(File);

/// What to ask of the registry.
#[derive(Deserialize)]
struct Order {
    r#do: String,
    r#in: Option<RepositoryName>,
    tag: Option<Tag>,
    /// `own` for the plugin's own rights, `spawn` for a background task.
    how: Option<String>,
}

/// The longest body that is echoed.
const BODY_BYTES_MAX: usize = 1 << 20;

/// One piece of a flood.
const FLOOD_BYTES: usize = 64 << 10;

impl<const TWIN: bool, const LATER: bool> Plugin for Guest<TWIN, LATER> {
    const NAME: &'static str = if TWIN { "twin" } else { "guest" };
    const VERSION: &'static str = if LATER { "2.0.0" } else { "1.0.0" };
    const MEDIA_TYPES: &'static [&'static str] = &["application/vnd.guest.file.v1.config+json"];

    fn policy() -> Policy {
        let module = std::env::var("GUEST_POLICY").map(std::fs::read_to_string).unwrap().unwrap();
        Policy { module, data: "{}".to_owned() }
    }

    async fn start(context: Context) -> Result<Self, PluginError> {
        Ok(Self(context))
    }

    fn router(self: Arc<Self>) -> Router {
        Router::new().fallback(answer).with_state(self.0.clone())
    }
}

async fn answer(State(context): State<Context>, request: Request) -> Response {
    if let Ok(Query(order)) = Query::<Order>::try_from_uri(request.uri()) {
        return obey(&context, order, request.into_body()).await.into_response();
    }
    if let Some(file) = request.headers().get("x-serve") {
        if !request.headers().contains_key("gossamer-serve") {
            return StatusCode::NOT_FOUND.into_response();
        }
        let headers = [("last-modified", "Wed, 01 Jan 2020 00:00:00 GMT"), ("location", "/v2/internal")];
        return (StatusCode::TEMPORARY_REDIRECT, [("gossamer-serve", file)], headers, "").into_response();
    }
    if request.uri().path().contains("/measured/") {
        return measure(request).await;
    }
    match request.uri().path().rsplit('/').next() {
        Some("hang") => std::future::pending().await,
        Some("trickle") => dripping(Duration::from_secs(1), Bytes::from_static(b".")),
        Some("flood") => dripping(Duration::ZERO, Bytes::from_static(&[b'x'; FLOOD_BYTES])),
        Some("fail") => StatusCode::INTERNAL_SERVER_ERROR.into_response(),
        Some(_) | None => echo(request).await.into_response(),
    }
}

async fn obey(context: &Context, order: Order, body: Body) -> StatusCode {
    let (how, registry) = (order.how.clone().unwrap_or_default(), &context.registry);
    let work = carry_out(if how == "own" { registry.as_plugin() } else { registry.clone() }, order, body);
    let work = async { work.await.unwrap_or(StatusCode::INTERNAL_SERVER_ERROR) };
    if how != "spawn" {
        return work.await;
    }
    let (done, status) = tokio::sync::oneshot::channel();
    context.spawn(async { done.send(work.await).unwrap_or_default() });
    status.await.unwrap()
}

async fn carry_out(registry: RegistryClient, order: Order, body: Body) -> Result<StatusCode, PluginError> {
    let Order { r#do: verb, r#in: repository, tag, how: _ } = order;
    match (verb.as_str(), repository, tag) {
        ("put", Some(repository), Some(tag)) => {
            let (config_media_type, layer_media_type) = ("text/plain".parse()?, "text/plain".parse()?);
            let file =
                Artifact { repository, title: tag.to_string(), tag, config_media_type, layer_media_type };
            registry.push_artifact(&file, body).await?;
        }
        ("delete", Some(repository), Some(tag)) => {
            let (digest, _) = registry.manifest(&repository, &tag.into()).await?.ok_or("no such tag")?;
            registry.delete_manifest(&repository, &digest).await?;
        }
        ("drop", Some(repository), _) => registry.delete_repository(&repository).await.map(drop)?,
        ("list", Some(repository), _) => registry.contents(&repository, None).await.map(drop)?,
        _ => return Ok(StatusCode::PRECONDITION_FAILED),
    }
    Ok(StatusCode::OK)
}

/// An answer that never ends: one `drop` after each `pause`.
fn dripping(pause: Duration, drop: Bytes) -> Response {
    let drops = futures::stream::unfold((), move |()| {
        let drop = drop.clone();
        async move {
            tokio::time::sleep(pause).await;
            Some((Ok::<_, Infallible>(drop), ()))
        }
    });
    Body::from_stream(drops).into_response()
}

/// Under load, echoes would take more processor time than the mesh that is tested.
async fn measure(request: Request) -> Response {
    match axum::body::to_bytes(request.into_body(), BODY_BYTES_MAX).await {
        Ok(body) => body.len().to_string().into_response(),
        Err(error) => (StatusCode::BAD_REQUEST, error.to_string()).into_response(),
    }
}

async fn echo(request: Request) -> impl IntoResponse {
    let (head, body) = request.into_parts();
    let headers: BTreeMap<String, String> = head
        .headers
        .iter()
        .map(|(name, value)| (name.to_string(), String::from_utf8_lossy(value.as_bytes()).into_owned()))
        .collect();
    let body = axum::body::to_bytes(body, BODY_BYTES_MAX).await.unwrap_or_default();
    axum::Json(json!({
        "method": head.method.as_str(),
        "uri": head.uri.path_and_query().map(|path| path.as_str()),
        "headers": headers,
        "body": String::from_utf8_lossy(&body),
    }))
}

impl Subscriber {
    /// A plugin's name is a constant, so a name from the environment needs a declaration.
    fn run_as(name: &str) -> ExitCode {
        let mut declaration = Declaration::of::<Self>().unwrap();
        declaration.name = name.parse().unwrap();
        gossamer_sdk::main_declared(declaration, None, |_| Self::open())
    }

    fn open() -> Result<Self, PluginError> {
        let path = std::env::var("GUEST_EVENTS")?;
        Ok(Self(File::options().append(true).create(true).open(path)?))
    }
}

impl Plugin for Subscriber {
    const NAME: &'static str = "subscriber";
    const VERSION: &'static str = "1.0.0";
    const SUBSCRIBE: Option<Subscribe> = Some(Subscribe::ALL);

    async fn start(_: Context) -> Result<Self, PluginError> {
        Self::open()
    }

    fn router(self: Arc<Self>) -> Router {
        Router::new()
    }

    async fn on_event(&self, event: &Event) -> Result<Effect, Retry> {
        let now = UNIX_EPOCH.elapsed().map_err(Retry::later)?;
        // One write, so that the lines of concurrent handlers are not interleaved.
        let line = format!("{} {}\n", event.digest, now.as_secs_f64());
        let mut file = &self.0;
        file.write_all(line.as_bytes()).map_err(Retry::later)?;
        Ok(Effect::none())
    }
}

fn main() -> ExitCode {
    if let Ok(name) = std::env::var("GUEST_SUBSCRIBER") {
        return Subscriber::run_as(&name);
    }
    let is_later = std::env::var("GUEST_VERSION").is_ok_and(|version| version == "2.0.0");
    match (std::env::var_os("GUEST_TWIN").is_some(), is_later) {
        (true, _) => gossamer_sdk::main::<Guest<true, false>>(),
        (false, true) => gossamer_sdk::main::<Guest<false, true>>(),
        (false, false) => gossamer_sdk::main::<Guest<false, false>>(),
    }
}
