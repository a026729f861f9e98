//! The calls that add, sync and remove a source. Cores list the sources, so that needs no plugin.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use axum::body::Body;
use axum::extract::{Path, State};
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse as _, Response};
use axum::routing::{post, put};
use axum::{Json, Router};
use gossamer_guards::source::Settings;
use gossamer_sdk::Tag;
use gossamer_sdk::beskar::ApiError;
use serde_json::{Value, json};
use tokio::sync::oneshot;
use tokio::time::timeout;

use crate::directory::Progress;
use crate::sync::Syncer;

const PROGRESS_EVERY: Duration = Duration::from_secs(1);

type Host = State<Arc<Syncer>>;

pub(crate) fn router(syncer: Arc<Syncer>) -> Router {
    Router::new()
        .route("/artifacts/advisories/api/v1/sources/{name}", put(add).delete(remove))
        .route("/artifacts/advisories/api/v1/sources/{name}/sync", post(sync))
        .with_state(syncer)
}

async fn add(
    State(syncer): Host,
    Path(name): Path<Tag>,
    Json(settings): Json<Settings>,
) -> Result<Response, ApiError> {
    start(syncer, name, Some(settings)).await
}

async fn sync(State(syncer): Host, Path(name): Path<Tag>) -> Result<Response, ApiError> {
    start(syncer, name, None).await
}

/// Answers with lines of JSON: `records` while it works, and at last `source` or `error`. It goes on without its client.
async fn start(syncer: Arc<Syncer>, name: Tag, settings: Option<Settings>) -> Result<Response, ApiError> {
    syncer.store.require_administrator().await?;
    let progress = Arc::<Progress>::default();
    let (sender, result) = oneshot::channel();
    let counted = Arc::clone(&progress);
    syncer.context.clone().spawn(async move {
        let last = match syncer.sync(&name, settings, &counted).await {
            Ok(source) => json!({ "source": source }),
            Err(error) => json!({ "error": format!("{error:#}") }),
        };
        drop(sender.send(last));
    });
    let lines = futures::stream::unfold(Some((result, progress)), async |state| {
        let (mut result, progress) = state?;
        let (line, next) = match timeout(PROGRESS_EVERY, &mut result).await {
            Ok(last) => (last.ok()?, None),
            Err(_) => (json!({ "records": progress.load(Ordering::Relaxed) }), Some((result, progress))),
        };
        Some((Ok::<_, Infallible>(format!("{line}\n")), next))
    });
    Ok(([(CONTENT_TYPE, "application/x-ndjson")], Body::from_stream(lines)).into_response())
}

async fn remove(State(syncer): Host, Path(name): Path<Tag>) -> Result<Json<Value>, ApiError> {
    syncer.store.remove(&name).await?;
    Ok(Json(json!({ "removed": name })))
}
