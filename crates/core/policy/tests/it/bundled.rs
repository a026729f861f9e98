//! Tests of the bundled policies: the static plugin's router and the core's own authorisation.

use std::sync::Arc;

use gossamer_policy::{Body, Decision, Input, Policies, Policy};
use serde_json::json;

use crate::support::{PLACES, Registry, blob, decide, forward, layer, policies, source};

const FILE: &str = "application/vnd.ciq.static.v1.file";

fn md5(text: &str) -> String {
    use md5::Digest as _;
    hex::encode(md5::Md5::digest(text.as_bytes()))
}

/// The router's decision for a file. Names can point to new content later, so clients must revalidate.
fn cached(decision: Decision) -> Decision {
    let Decision::Blob { repository, digest, media_type, .. } = decision else { panic!("{decision:?}") };
    Decision::Blob { repository, digest, media_type, cache_control: Some("no-cache".to_owned()) }
}

#[tokio::test]
async fn the_static_router_sends_every_request_where_it_belongs() {
    let (policies, registry) = (policies().await, Arc::new(Registry::default()));
    let name = "Grüße aus Köln \u{1f642}.txt";
    let files = "artifacts/static/docs/2026/files";
    registry.put(&format!("{files}:{}", md5(name)), &[layer(FILE, "greeting")]);
    registry.put(&format!("artifacts/static/api/v1/files:{}", md5("x")), &[layer(FILE, "hidden")]);
    let found = cached(blob(files, &layer(FILE, "greeting")));
    let file = format!("/artifacts/static/docs/2026/file/{name}");
    let docs = "artifacts/static/docs/2026";
    let nested = "deep/file/c++ & more";
    registry.put(&format!("{files}:{}", md5(nested)), &[layer(FILE, "nested")]);
    let rows = [
        ("GET", file.clone(), "", "", found.clone()),
        ("HEAD", file.clone(), "", "", found),
        ("GET", format!("/{docs}/file/{nested}"), "", "", cached(blob(files, &layer(FILE, "nested")))),
        ("PUT", format!("/{docs}/file/{nested}"), "content", "", forward(docs)),
        ("PUT", "/artifacts/static/file/file/file/x".to_owned(), "", "", forward("artifacts/static/file")),
        ("PUT", file.clone(), "content", "", forward(docs)),
        ("DELETE", file.clone(), "", "", forward(docs)),
        ("GET", format!("/{docs}/"), "", "", forward(docs)),
        ("HEAD", format!("/{docs}/"), "", "", forward(docs)),
        ("GET", format!("/{docs}"), "", "", forward(docs)),
        ("GET", "/artifacts/static/".to_owned(), "", "", forward("")),
        ("GET", "/artifacts/static".to_owned(), "", "", forward("")),
        ("GET", format!("/{docs}/file/"), "", "", forward(docs)),
        ("GET", format!("/{docs}/file/Deep er/file/"), "", "", forward(docs)),
        ("GET", "/artifacts/static/api/v1/doc/swagger.yaml".to_owned(), "", "", forward("")),
        ("POST", "/artifacts/static/api/v1/repository".to_owned(), r#"{"repository":"R"}"#, "", forward("R")),
        (
            "POST",
            "/artifacts/static/api/v1/repository".to_owned(),
            r#"{"repository":"R"}"#,
            "S",
            forward("R"),
        ),
        ("POST", "/artifacts/static/api/v1/repository".to_owned(), r#"{"repository":5}"#, "", forward("")),
        ("GET", "/artifacts/static/api/v1/repository/file:list".to_owned(), "", "R", forward("R")),
        ("GET", "/artifacts/static/api/v1/repository/file:list".to_owned(), "{}", "R", forward("R")),
        ("GET", "/artifacts/static/api/v1/repository/file:list".to_owned(), "[]", "", forward("")),
        ("GET", "/artifacts/static/api/v1/repository/file:list".to_owned(), "[\"S\"]", "R", forward("")),
        ("GET", "/artifacts/static/api/v1/repository/file:list".to_owned(), "", "", forward("")),
        ("GET", "/artifacts/static/api/v1/file/x".to_owned(), "", "", forward("")),
    ];
    for place in PLACES {
        let policy = place.take(&policies, &shipped()).await.unwrap();
        for (method, path, body, repository, expected) in &rows {
            let mut input = Input::new(*method, path);
            input.body = Body::Whole((*body).into());
            if !repository.is_empty() {
                input.query.insert("repository".to_owned(), vec![(*repository).to_owned()]);
            }
            let (decision, _) = decide(&policies, &policy, input, &registry).await.unwrap();
            assert_eq!(decision, *expected, "{place:?} {method} {path} {body} {repository}");
        }
    }
}

#[tokio::test]
async fn the_static_router_says_what_is_not_there() {
    let (policies, registry) = (policies().await, Arc::new(Registry::default()));
    let policy = policies.trust(&shipped()).unwrap();
    let ask = async |method: &str, path: &str, body: &'static str| {
        let input = Input::new(method, path).with_body(body);
        decide(&policies, &policy, input, &registry).await.unwrap().0
    };
    let not_found = |reason: &str| Decision::NotFound { reason: reason.to_owned() };
    let advice = "no such path: files are at /artifacts/static/REPOSITORY/file/NAME, and repositories have lower-case \
        names";
    assert_eq!(ask("GET", "/artifacts/static/docs/file/a", "").await, not_found("no such file"));
    assert_eq!(ask("GET", "/artifacts/static/DOCS/", "").await, not_found(advice));
    assert_eq!(ask("POST", "/artifacts/static/docs/", "").await, not_found(advice));
    let unnamed = ask("POST", "/artifacts/static/api/v1/repository", "{}").await;
    assert_eq!(unnamed, not_found("no repository is named"));
    let post = ask("POST", "/artifacts/static/docs/file/a", "").await;
    assert!(matches!(post, Decision::Deny { status: 405, .. }), "{post:?}");
}

#[tokio::test]
async fn a_name_too_long_for_a_repository_is_not_found() {
    let (policies, registry) = (policies().await, Arc::new(Registry::default()));
    let module = include_str!("../../../../../policies/yum.rego");
    let yum = source(module, include_str!("../../../../../policies/yum.json"));
    let long = "x".repeat(255);
    for (source, path) in [
        (shipped(), format!("/artifacts/static/{long}/file/a")),
        (yum.clone(), format!("/artifacts/yum/{long}/repo/repodata/repomd.xml")),
        (yum, format!("/artifacts/yum/{long}/repo/a.rpm")),
    ] {
        let policy = policies.trust(&source).unwrap();
        let (decision, _) = decide(&policies, &policy, Input::new("GET", path), &registry).await.unwrap();
        assert_eq!(decision, Decision::NotFound { reason: "no such file".to_owned() });
    }
}

#[tokio::test]
async fn an_upload_does_not_wait_for_its_body() {
    let (policies, registry) = (policies().await, Arc::new(Registry::default()));
    let policy = policies.trust(&shipped()).unwrap();
    let mut input = Input::new("PUT", "/artifacts/static/docs/file/a");
    input.body = Body::Unread;
    let (decision, trail) = decide(&policies, &policy, input, &registry).await.unwrap();
    assert_eq!((decision, trail.body_read), (forward("artifacts/static/docs"), false));
}

fn shipped() -> gossamer_policy::PolicySource {
    source(
        include_str!("../../../../../policies/static.rego"),
        include_str!("../../../../../policies/static.json"),
    )
}

fn authz(policies: &Policies, data: &str) -> Arc<Policy> {
    policies.trust(&source(include_str!("../../../../../policies/authz.rego"), data)).unwrap()
}

/// Returns 0 if the request is allowed.
async fn status(policies: &Policies, policy: &Arc<Policy>, principal: &str, request: &str) -> u16 {
    let mut words = request.split(' ');
    let mut access = json!({
        "principal": { "name": principal, "kind": principal.split('/').next().unwrap(), "groups": [] },
        "action": words.next().unwrap(),
    });
    if let Some(repository) = words.next() {
        access["repository"] = json!(repository);
    }
    let mut input = Input::default();
    input.access = Some(access);
    let (decision, _) = decide(policies, policy, input, &Arc::new(Registry::default())).await.unwrap();
    if decision == (Decision::Forward { key: None }) {
        return 0;
    }
    let Decision::Deny { status, .. } = decision else { panic!("{decision:?}") };
    status
}

#[tokio::test]
async fn nothing_that_changes_state_is_anonymous() {
    let policies = policies().await;
    // The request, then the expected status for: anonymous with public pulling, anonymous without, a plugin named yum,
    // admin.
    let rows = [
        ("pull", 401, 401, 0, 0), // `/v2/` itself, where clients find out whether to log in
        ("pull artifacts/yum/epel/packages", 0, 401, 0, 0),
        ("pull library/alpine", 0, 401, 403, 0),
        ("list", 401, 401, 0, 0),
        ("push library/alpine", 401, 401, 403, 0),
        ("create library/alpine", 401, 401, 403, 0),
        ("update library/alpine", 401, 401, 403, 0),
        ("push artifacts/yum/epel/packages", 401, 401, 0, 0),
        ("delete artifacts/yum/epel/packages", 401, 401, 0, 0),
        ("push artifacts/yummy/epel", 401, 401, 403, 0),
        ("push artifacts/yum", 401, 401, 403, 0),
        ("delete artifacts/static/docs/files", 401, 401, 403, 0),
        ("administer", 401, 401, 403, 0),
    ];
    let open = authz(
        &policies,
        r#"{"open": false, "rules": [{"principals": ["anonymous"], "repositories": ["**"], "actions": ["pull"]}]}"#,
    );
    let closed = authz(&policies, r#"{"open": false, "rules": []}"#);
    for (request, public, private, plugin, admin) in rows {
        for (policy, principal, expected) in [
            (&open, "anonymous", public),
            (&closed, "anonymous", private),
            (&closed, "plugin/yum", plugin),
            (&closed, "admin", admin),
        ] {
            assert_eq!(
                status(&policies, policy, principal, request).await,
                expected,
                "{principal} {request}"
            );
        }
    }
}

#[tokio::test]
async fn a_grant_on_everything_below_a_plugins_repository_includes_the_repository() {
    let policies = policies().await;
    let rules = r#"{"rules": [{
        "principals": ["password/writer"], "actions": ["push"],
        "repositories": ["artifacts/static/docs/**", "team/**"]
    }]}"#;
    let policy = authz(&policies, rules);
    for (repository, expected) in [
        ("artifacts/static/docs/files", 0),
        ("artifacts/static/docs", 0),
        ("artifacts/static/documents", 403),
        ("artifacts/static", 403),
        ("team/app", 0),
        ("team", 403),
    ] {
        let request = format!("push {repository}");
        assert_eq!(status(&policies, &policy, "password/writer", &request).await, expected, "{repository}");
    }
}

#[tokio::test]
async fn only_an_open_core_lets_everybody_in() {
    let policies = policies().await;
    let request = "administer";
    assert_eq!(status(&policies, &authz(&policies, r#"{"open": true}"#), "anonymous", request).await, 0);
    assert_eq!(status(&policies, &authz(&policies, ""), "anonymous", request).await, 401);
    assert_eq!(status(&policies, &authz(&policies, r#"{"open": "true"}"#), "nobody", request).await, 403);
}
