//! A plugin answers a download with a stored file, and the core serves it under its own rules.

use gossamer_tests::mesh::TestMesh;
use gossamer_tests::oci::{self, Artifact};
use reqwest::{Method, RequestBuilder};
use serde_json::{Value, json};

use crate::governed;

const ROUTER: &str = r#"package router
import rego.v1
output := {"action": "forward", "repository": "artifacts/guest/open"}"#;

const ADMISSION: &str = r#"package admission
import rego.v1
default output := {"action": "forward"}
output := {"action": "deny", "status": 403, "reason": "it is bad"} if {
    input.access.action == "pull"
    "bad" in input.access.artifact.tags
}"#;

const OPEN: &str = "artifacts/guest/open/files";
const CLOSED: &str = "artifacts/guest/closed/files";

/// How often the core has sent a range of a blob through `/v2`, which is how content reaches a plugin. A plugin passes
/// its client's range on, and reads its settings and indexes whole.
pub(crate) async fn ranges_read(mesh: &TestMesh) -> u64 {
    let metrics = mesh.get("/metrics").await.error_for_status().unwrap().text().await.unwrap();
    let series = r#"gossamer_v2_requests_total{method="GET",object="blob",status="206""#;
    let lines = metrics.lines().filter(|line| line.starts_with(series));
    lines.map(|line| line.rsplit(' ').next().unwrap().parse::<u64>().unwrap()).sum()
}

/// A download that the guest answers by naming this file.
fn naming(mesh: &TestMesh, part: &str, tag: Option<&str>, content: &str) -> RequestBuilder {
    let file = json!({ "part": part, "tag": tag, "digest": oci::digest(content.as_bytes()) });
    governed::request(mesh, "ann", Method::GET, "/artifacts/guest/open/a").header("x-serve", file.to_string())
}

/// The status, and the code of a refusal or else the content.
async fn outcome(request: RequestBuilder) -> String {
    let answer = request.send().await.unwrap();
    assert!(!answer.headers().contains_key("gossamer-serve") && !answer.headers().contains_key("location"));
    let status = answer.status().as_u16();
    match answer.headers().get("gossamer-code") {
        Some(code) => format!("{status} {}", code.to_str().unwrap()),
        None => format!("{status} {}", answer.text().await.unwrap()),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_named_file_is_served_like_any_other_and_only_to_those_who_may_have_it() {
    let rules = r#"{ principals = ["user/ann"], repositories = ["artifacts/guest/open/**", "app"], actions = ["pull"] }"#;
    let mut mesh = governed::start(rules, Some(ADMISSION)).await;
    mesh.start_guest("guest-1", "guest", ROUTER).await;
    mesh.until_routed("guest", "guest-1").await;
    for (part, name) in [(OPEN, "good"), (OPEN, "bad"), (CLOSED, "secret"), ("app", "layer")] {
        let file = Artifact { config_type: "application/vnd.example.config", ..Artifact::file(name, name) };
        mesh.push(part, name, &file).await;
    }

    let good = || naming(&mesh, OPEN, Some("good"), "good");
    let headers = good().send().await.unwrap().headers().clone();
    assert_eq!(headers["content-type"], "text/plain; charset=utf-8");
    let rest = || good().header("range", "bytes=2-");
    for (request, expected) in [
        (good(), "200 good"),
        (rest(), "206 od"),
        (rest().header("if-range", &headers["last-modified"]), "206 od"),
        (rest().header("if-range", "Mon, 01 Jan 2001 00:00:00 GMT"), "200 good"),
        (good().header("if-none-match", &headers["etag"]), "304 "),
        (good().header("if-modified-since", &headers["last-modified"]), "304 "),
        (good().header("if-modified-since", "Fri, 01 Jan 2021 00:00:00 GMT"), "200 good"),
        (naming(&mesh, OPEN, None, "good"), "200 good"),
        (naming(&mesh, OPEN, Some("bad"), "bad"), "403 policy"),
        (naming(&mesh, OPEN, None, "bad"), "403 policy"),
        (naming(&mesh, OPEN, Some("good"), "bad"), "503 unavailable"),
        (naming(&mesh, CLOSED, Some("secret"), "secret"), "403 forbidden"),
        (naming(&mesh, OPEN, None, "secret"), "404 not_found"),
        (naming(&mesh, "app", Some("layer"), "layer"), "502 unavailable"),
        (naming(&mesh, "no name", None, "good"), "502 unavailable"),
    ] {
        let asked = format!("{request:?}");
        assert_eq!(outcome(request).await, expected, "{asked}");
    }
    let path = format!("/api/v1/content/artifact?stored={OPEN}&tag=good");
    mesh.until("the whole downloads are counted", async || mesh.api(&path).await["downloads"] == 5).await;

    let upload = mesh.request(Method::POST, "/artifacts/guest/open/a").header("gossamer-serve", "1");
    let echo: Value = upload.send().await.unwrap().json().await.unwrap();
    assert_eq!(echo["method"], "POST");
    assert!(echo["headers"]["gossamer-serve"].is_null(), "{echo}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_first_download_of_a_plain_file_does_not_return_to_its_plugin() {
    let mut mesh = crate::core().await;
    let token = mesh.token("static", &["*"]).await;
    let mut command = mesh.command();
    command.args(["plugin", "run", "static"]).env("GOSSAMER_EGRESS_ALLOW", "127.0.0.1");
    mesh.spawn_plugin(command, "static-1", &token);
    mesh.until_routed("static", "static-1").await;
    mesh.put("/artifacts/static/own/file/a", "content").await;
    let upstream = format!("{}/artifacts/static/own/file/", mesh.base());
    gossamer_tests::tool::run(mesh.command().args(["repo", "set", "static/cache", "--upstream", &upstream]));

    let rest = |path: &str| outcome(mesh.request(Method::GET, path).header("range", "bytes=3-"));
    assert_eq!(rest("/artifacts/static/cache/file/a").await, "206 tent");
    assert_eq!(ranges_read(&mesh).await, 0);
    rest(&format!("/v2/artifacts/static/own/files/blobs/{}", oci::digest(b"content"))).await;
    assert_eq!(ranges_read(&mesh).await, 1, "a read would have been seen");
}
