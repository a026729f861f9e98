//! Every refusal has a code, whoever gives it and whatever the shape of its body.

use gossamer_oci::refusal::Code;
use gossamer_tests::mesh::TestMesh;
use reqwest::{Method, RequestBuilder};
use serde_json::{Value, json};

use crate::{PROGRAMS, governed};

async fn code(request: RequestBuilder) -> String {
    let answer = request.send().await.unwrap();
    let code = answer.headers().get("gossamer-code").unwrap_or_else(|| panic!("{answer:?}"));
    let code = code.to_str().unwrap().to_owned();
    if answer.headers().get("content-type").is_some_and(|kind| kind == "application/problem+json") {
        assert_eq!(answer.json::<Value>().await.unwrap()["code"], code);
    }
    code
}

#[tokio::test(flavor = "multi_thread")]
async fn cores_and_plugins_give_each_refusal_a_code() {
    let mesh = TestMesh::start_private(PROGRAMS, "registry.quotas = [{ bytes = 10 }]\n", "").await;
    let mesh = mesh.plugin("static").await.plugin("maven").await;
    for (method, path, expected) in [
        (Method::GET, "/api/v1/nothing", "unknown_call"),
        (Method::DELETE, "/api/v1/version", "invalid"),
        (Method::GET, "/api/v1/content/repository?repository=nothing", "unknown_repository"),
        (Method::GET, "/v2/nothing/tags/list", "unknown_repository"),
        (Method::GET, "/artifacts/nothing/a", "not_found"),
        (Method::GET, "/artifacts/maven/own/a/b/1/b-1.jar", "not_found"),
        (Method::GET, "/artifacts/static/api/v1/nothing", "not_found"),
    ] {
        assert_eq!(code(mesh.request(method, path)).await, expected, "{path}");
    }
    for path in ["/artifacts/static/own/file/a", "/artifacts/maven/own/a/b/1/b-1.txt"] {
        assert_eq!(
            code(mesh.request(Method::PUT, path).body("more than ten bytes")).await,
            "quota",
            "{path}"
        );
    }

    let wanted = json!({ "name": "narrow", "repositories": ["other"], "rights": ["pull"] });
    let made = mesh.request(Method::POST, "/api/v1/access-tokens").json(&wanted).send().await.unwrap();
    let made: Value = made.json().await.unwrap();
    let token = made["token"].as_str().unwrap_or_else(|| panic!("{made}"));
    for path in ["/api/v1/members", "/v2/app/tags/list", "/artifacts/maven/own/a/b/1/b-1.jar"] {
        let request = || governed::request(&mesh, "anonymous", Method::GET, path);
        assert_eq!(code(request()).await, "unauthenticated", "{path}");
        assert_eq!(code(request().bearer_auth(token)).await, "token_scope", "{path}");
    }
}

#[test]
fn the_reference_lists_every_code() {
    let page = include_str!("../../docs/reference/errors.md");
    let listed: Vec<_> =
        page.lines().filter_map(|line| line.strip_prefix("| `")?.split('`').next()).collect();
    assert_eq!(listed, Code::ALL.iter().map(|code| code.as_str()).collect::<Vec<_>>());
}
