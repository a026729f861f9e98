//! Tests of the calls with the SDK's registry in memory.

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::middleware::{Next, from_fn};
use gossamer_sdk::testing::Registry;
use serde_json::Value;

use super::*;

async fn call(core: &Router, method: &str, query: &str, body: &str) -> (u16, Value) {
    let request = Request::builder().method(method).uri(format!("/files/artifacts/notes/docs{query}"));
    let request = request.body(Body::from(body.to_owned())).unwrap();
    let registry = RegistryClient::in_process(core.clone());
    let answer = answer(&registry, Some(&"application/vnd.notes.v1".parse().unwrap()), request).await;
    let status = answer.status().as_u16();
    (
        status,
        serde_json::from_slice(&to_bytes(answer.into_body(), 1 << 20).await.unwrap()).unwrap_or_default(),
    )
}

#[tokio::test]
async fn files_are_put_listed_in_pages_committed_and_deleted() {
    let core = Registry::default().router();
    for query in ["?name=b&package=p&facts=%7B%22a%22:1%7D", "?name=a&package=p", "?name=c"] {
        assert_eq!(call(&core, "PUT", query, "content").await.0, 201);
    }
    let (_, first) = call(&core, "GET", "?package=p&limit=1", "").await;
    let (_, second) =
        call(&core, "GET", &format!("?package=p&after={}", first["next"].as_str().unwrap()), "").await;
    assert_eq!((&first["files"][0]["name"], &second["next"]), (&json!("a"), &Value::Null));
    assert_eq!(second["files"], json!([call(&core, "GET", "?name=b", "").await.1]));
    assert_eq!(second["files"][0]["facts"], json!({ "a": 1 }));

    let delete = |name| json!({ "changes": [{ "delete": { "name": name } }], "package_revisions": { "p": first["revision"] } });
    assert_eq!(call(&core, "POST", "", &delete("a").to_string()).await.0, 200);
    let (status, refused) = call(&core, "POST", "", &delete("b").to_string()).await;
    assert_eq!((status, &refused["error"]["unmet"]), (412, &json!({ "revision": "p" })));
    assert_eq!(call(&core, "GET", "?name=a", "").await.0, 404);
}

#[tokio::test]
async fn only_a_commit_whose_answer_was_lost_says_that_it_is_repeated() {
    let seen = std::sync::Arc::new(std::sync::Mutex::new(Vec::new()));
    let noted = seen.clone();
    let core = Registry::default().router().layer(from_fn(move |request: Request, next: Next| {
        let mut noted = noted.lock().unwrap();
        noted.push(request.headers().contains_key("gossamer-repeated"));
        let attempt = noted.len();
        async move {
            match attempt {
                1 => StatusCode::SERVICE_UNAVAILABLE.into_response(), // before the call was looked at
                2 => (StatusCode::SERVICE_UNAVAILABLE, [("gossamer-files", "1")]).into_response(),
                _ => next.run(request).await,
            }
        }
    }));
    assert_eq!(call(&core, "POST", "", r#"{"changes": [{"delete": {"name": "a"}}]}"#).await.0, 200);
    assert_eq!(*seen.lock().unwrap(), [false, false, true]);
}
