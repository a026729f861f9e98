//! Tests of which requests to the registry carry the user.

use axum::routing::get;
use http::StatusCode;

use super::*;
use crate::RegistryClient;

/// A registry whose only tag is the user of the request, and that refuses the user `mallory`.
fn registry() -> RegistryClient {
    RegistryClient::in_process(Router::new().fallback(async |headers: HeaderMap| {
        let user = headers.get(DELEGATION).map_or("plugin", |user| user.to_str().unwrap());
        let refusal = (user == "mallory").then_some([(REFUSAL, "no pull")]);
        let status = if refusal.is_some() { StatusCode::FORBIDDEN } else { StatusCode::OK };
        (status, refusal, format!("{{\"tags\":[\"{user}\"]}}"))
    }))
}

async fn user(registry: RegistryClient) -> Result<String, StatusCode> {
    let tags = registry.tags(&"a".parse().unwrap()).await.map_err(|_| StatusCode::INTERNAL_SERVER_ERROR)?;
    Ok(tags.iter().map(ToString::to_string).collect())
}

async fn in_other_task() -> Result<String, StatusCode> {
    let work = Delegation::current().scope(user(registry()));
    tokio_util::task::TaskTracker::new().spawn(work).await.unwrap()
}

#[tokio::test]
async fn the_user_goes_along_unless_the_plugin_acts_for_itself() {
    let streamed = || futures::stream::once(async { user(registry()).await.map_err(|_| "refused") });
    let router = Router::new()
        .route("/handler", get(async || user(registry()).await))
        .route("/own", get(async || user(registry().as_plugin()).await))
        .route("/task", get(in_other_task))
        .route("/body", get(async move || Body::from_stream(streamed())))
        .route("/optional", get(async || user(registry()).await.unwrap_or_default()))
        .route("/header", get(async |headers: HeaderMap| headers.contains_key(DELEGATION).to_string()));
    let rows = [
        ("/handler", Some("alice"), "alice", None),
        ("/handler", None, "plugin", None),
        ("/own", Some("mallory"), "plugin", None),
        ("/task", Some("alice"), "alice", None),
        ("/body", Some("alice"), "alice", None),
        ("/header", Some("alice"), "false", None),
        ("/handler", Some("mallory"), "", Some("no pull")),
        ("/task", Some("mallory"), "", Some("no pull")),
        ("/optional", Some("mallory"), "", None),
    ];
    for (path, sender, expected, refusal) in rows {
        let request = sender.into_iter().fold(Request::get(path), |get, user| get.header(DELEGATION, user));
        let request = request.body(Body::empty()).unwrap();
        let (head, body) = serve(router.clone(), request).await.unwrap().into_parts();
        assert_eq!(axum::body::to_bytes(body, 100).await.unwrap(), expected, "{path} {sender:?}");
        assert_eq!(
            head.headers.get(REFUSAL).map(|value| value.to_str().unwrap()),
            refusal,
            "{path} {sender:?}"
        );
    }
}
