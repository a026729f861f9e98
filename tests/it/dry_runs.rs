//! `gossamer explain METHOD URL` says what then really happens, on every path.

use gossamer_tests::mesh::TestMesh;
use gossamer_tests::oci::{self, Artifact};
use reqwest::Method;
use serde_json::{Value, json};

use crate::governed::{self, explain, explain_in_words, request};
use crate::mounts::{EVERYTHING, GUEST_TYPE};

const RULES: &str = r#"
  { principals = ["group/dev"], repositories = ["team/**", "artifacts/static/docs/**"], actions = ["pull", "create"] },
  { principals = ["user/sam"], repositories = ["**"], actions = ["*"] },
  { principals = ["group/ci/robots"], repositories = ["team/**"], actions = ["pull"] },
"#;

/// A rule can name only an issuer that exists. No test has a token of it.
const ISSUER: &str =
    "issuers = [{ name = 'ci', issuer = 'https://localhost:1', audience = ['a'], groups_claim = 'groups' }]";

const FILE: &str = "/artifacts/static/docs/file/a";
const ACCEPT_STATIC: &str = "Accept: application/vnd.ciq.static.file.v1.config+json";

/// A request, and how both the core and its explanation must answer it.
#[derive(Clone, Copy)]
struct Case<'a> {
    user: &'a str,
    /// The method and the path.
    line: &'a str,
    /// A header, a body in JSON, or nothing.
    more: &'a str,
    status: u16,
    plugin: Option<&'a str>,
}

async fn agree(mesh: &TestMesh, Case { user, line, more, status, plugin }: Case<'_>) {
    let (method, path) = line.split_once(' ').unwrap();
    let mut real = request(mesh, user, method.parse().unwrap(), path);
    let mut arguments = vec!["--user", user, method, path];
    if more.starts_with('{') {
        real =
            real.header("content-type", "application/vnd.oci.image.manifest.v1+json").body(more.to_owned());
        arguments.extend(["--data", more, "-H", "Content-Type: application/vnd.oci.image.manifest.v1+json"]);
    } else if let Some((name, value)) = more.split_once(": ") {
        real = real.header(name, value);
        arguments.extend(["-H", more]);
    }
    let events = mesh.api("/api/v1/events").await;
    let said = explain(mesh, &arguments);
    assert_eq!(mesh.api("/api/v1/events").await, events, "{arguments:?} changed something");
    let real = real.send().await.unwrap();
    assert_eq!(
        (real.status().as_u16(), &said["status"]),
        (status, &json!(status)),
        "{arguments:?}: {said:#}"
    );
    let recorded = match real.headers().get("gossamer-decision") {
        Some(id) => explain(mesh, &[id.to_str().unwrap()]),
        None => Value::Null,
    };
    for said in [&said, &recorded] {
        assert_eq!(said["selected"]["plugin"].as_str(), plugin, "{arguments:?}: {said:#}");
    }
}

async fn mesh() -> TestMesh {
    let mut mesh = governed::start_with(ISSUER, RULES, None).await.plugin("static").await;
    mesh.start_guest("guest-1", "guest", EVERYTHING).await;
    mesh.until_instances("guest", 1).await;
    mesh.put(FILE, "content").await;
    mesh.push("team/app", "plain", &Artifact::file("f", "x")).await;
    mesh.push("team/app", "claimed", &Artifact { config_type: GUEST_TYPE, ..Artifact::file("f", "x") }).await;
    mesh
}

#[tokio::test(flavor = "multi_thread")]
async fn explain_agrees_with_the_answer_on_every_path() {
    let mut mesh = mesh().await;
    let other = Artifact::file("g", "x").manifest().to_string();
    let blob = format!("/v2/team/app/blobs/{}", oci::digest(b"x"));
    let (get_blob, delete_blob) = (format!("GET {blob}"), format!("DELETE {blob}"));
    let (get_file, accept_guest) = (format!("GET {FILE}"), format!("Accept: {GUEST_TYPE}"));
    let unchanged = format!("If-None-Match: \"{}\"", oci::digest(b"content"));
    let weighted = format!("{ACCEPT_STATIC};q=0.5, {GUEST_TYPE}");
    let rows: &[(&str, &str, &str, u16, Option<&str>)] = &[
        ("anonymous", "GET /livez", "", 200, None),
        ("anonymous", "GET /", "", 200, None),
        ("anonymous", "GET /nowhere", "", 404, None),
        ("anonymous", "GET /api/v1/version", "", 200, None),
        ("anonymous", "GET /api/v1/members", "", 401, None),
        ("ann", "POST /api/v1/ca/rotate", "", 403, None),
        ("ann", "GET /api/v1/nothing", "", 404, None),
        ("nobody", "GET /v2/", "", 401, None),
        ("anonymous", "GET /v2/", "", 401, None),
        ("ann", "GET /v2/_catalog", "", 200, None),
        ("ann", "GET /v2/other/tags/list", "", 403, None),
        ("ann", "HEAD /v2/team/app/manifests/plain", "", 200, None),
        ("ann", "GET /v2/team/app/manifests/absent", "", 404, None),
        ("ann", "GET /v2/team/app/manifests/claimed", "", 200, None),
        ("sam", "GET /v2/team/app/manifests/claimed", "", 200, Some("guest")),
        ("sam", "GET /v2/team/app/manifests/absent", &accept_guest, 200, Some("guest")),
        ("ann", &get_blob, "Range: bytes=0-0", 206, None),
        ("ann", &delete_blob, "", 403, None),
        ("ann", "POST /v2/team/app/blobs/uploads/", "", 202, None),
        ("ann", "POST /v2/team/app/tags/list", "", 405, None),
        ("ann", "PUT /v2/team/app/manifests/plain", &other, 403, None),
        ("ann", "PUT /v2/team/app/manifests/new", "{}", 400, None),
        ("ann", "PUT /v2/team/app/manifests/new", &other, 201, None),
        ("ann", "DELETE /v2/team/app/manifests/new", "", 403, None),
        ("sam", "DELETE /v2/team/app/manifests/new", "", 202, None),
        ("sam", "DELETE /v2/team/app/manifests/new", "", 404, None),
        ("ann", &get_file, "", 200, Some("static")),
        ("ann", &get_file, &unchanged, 304, Some("static")),
        ("ann", "DELETE /artifacts/static/docs/file/a", "", 403, Some("static")),
        ("ann", "GET /artifacts/static/other/file/a", "", 403, Some("static")),
        ("ann", "GET /artifacts/-/docs/file/a", ACCEPT_STATIC, 200, Some("static")),
        ("sam", "GET /artifacts/-/docs/file/a", &weighted, 200, Some("guest")),
        ("sam", "GET /artifacts/-/docs/file/a", "", 404, None),
    ];
    for &(user, line, more, status, plugin) in rows {
        agree(&mesh, Case { user, line, more, status, plugin }).await;
    }
    mesh.process("guest-1").stop();
    mesh.until_instances("guest", 0).await;
    let gone =
        Case { user: "sam", line: "GET /artifacts/guest/x", more: "", status: 503, plugin: Some("guest") };
    agree(&mesh, gone).await;
    agree(&mesh, Case { line: "GET /v2/team/app/manifests/claimed", status: 200, plugin: None, ..gone })
        .await;

    let before = mesh.api("/api/v1/ca").await;
    for (method, path) in [("POST", "/api/v1/ca/rotate"), ("DELETE", "/api/v1/repositories/team/app")] {
        assert_eq!(explain(&mesh, &[method, path])["status"], 200, "{path}");
    }
    assert_eq!(mesh.api("/api/v1/ca").await["roots"], before["roots"]);
    assert_eq!(mesh.get("/v2/team/app/manifests/plain").await.status(), 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refusal_is_explained_by_its_user_and_the_missing_right() {
    let mesh = governed::start_with(ISSUER, RULES, None).await.plugin("static").await;
    mesh.put(FILE, "content").await;
    for (method, path, right) in [
        (Method::DELETE, FILE, "delete"),
        (Method::GET, "/v2/other/tags/list", "pull"),
        (Method::GET, "/api/v1/members", "administer"),
    ] {
        let refused = request(&mesh, "ann", method.clone(), path).send().await.unwrap();
        let id = refused.headers()["gossamer-decision"].to_str().unwrap();
        for arguments in [&[id][..], &["--user", "ann", method.as_str(), path]] {
            let words = explain_in_words(&mesh, arguments);
            let message = words.lines().find(|line| line.starts_with("  message")).unwrap();
            assert!(message.contains("user/ann") && message.contains(right), "{words}");
            assert!(words.contains("status     403"), "{words}");
        }
    }
    let robot = ["--user", "oidc/ci/build", "GET", "/v2/team/app/tags/list"];
    assert_eq!(explain(&mesh, &robot)["status"], 403);
    assert_eq!(explain(&mesh, &[&robot[..], &["--group", "ci/robots"]].concat())["status"], 404);
}
