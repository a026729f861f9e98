//! An upstream index behind a repository: missing files come from there, and files that differ from what was announced
//! are refused.

use std::collections::BTreeSet;
use std::net::TcpListener;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use axum::Router;
use axum::routing::get;
use gossamer_test_stores::{Reply, Upstream};
use gossamer_tests::mesh::TestMesh;
use gossamer_tests::oci::digest;
use gossamer_tests::python::{Distribution, program};
use gossamer_tests::tool;
use reqwest::{Method, StatusCode};
use serde_json::{Value, json};

use super::{JSON, TEAM, files, install, installed, publish, publish_to};
use crate::core;

/// Another repository of the same mesh, which represents the public index.
const WORLD: &str = "/artifacts/pypi/world/";

/// A mesh whose plugin may connect to this machine.
async fn mesh() -> TestMesh {
    let mut mesh = core().await;
    let token = mesh.token("pypi", &["*"]).await;
    let mut command = mesh.command();
    command.args(["plugin", "run", "pypi"]).env("GOSSAMER_EGRESS_ALLOW", "127.0.0.1");
    mesh.spawn_plugin(command, "pypi-1", &token);
    mesh.until_routed("pypi", "pypi-1").await;
    mesh
}

/// A socket of the test's own, and its URL. No plugin here has leave to reach its address.
fn forbidden() -> (TcpListener, String) {
    let listener = TcpListener::bind("127.0.0.2:0").unwrap();
    let url = format!("http://{}/latest/", listener.local_addr().unwrap());
    (listener, url)
}

async fn set_upstream(mesh: &TestMesh, url: &str) -> StatusCode {
    let request =
        mesh.request(Method::PUT, &format!("{TEAM}upstream")).body(json!({ "url": url }).to_string());
    request.send().await.unwrap().status()
}

/// An index served by the test with one project, `demo`, and these files. Also returns how many files were requested.
async fn index(page: Value, content: &'static [u8]) -> (String, Arc<AtomicUsize>) {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let base = format!("http://{}/", listener.local_addr().unwrap());
    let asked = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&asked);
    let file = get(move || {
        counted.fetch_add(1, Ordering::Relaxed);
        async move { content }
    });
    let page = get(move || async move { ([("content-type", JSON)], page.to_string()) });
    let routes = Router::new().route("/demo/", page).route("/files/{name}", file);
    tokio::spawn(async move { axum::serve(listener, routes).await });
    (base, asked)
}

#[tokio::test(flavor = "multi_thread")]
async fn missing_files_come_from_the_upstream_and_are_kept() {
    let mut mesh = mesh().await;
    let library = Distribution::wheel("library", "1.0", &[]);
    publish_to(&mesh, WORLD, &library).await;
    publish(&mesh, &Distribution::wheel("program", "1.0", &["library"])).await;
    let path = format!("{TEAM}simple/library/{}", library.file);
    assert_eq!(mesh.get(&path).await.status(), StatusCode::NOT_FOUND);
    assert_eq!(set_upstream(&mesh, &format!("{}{WORLD}simple", mesh.base())).await, StatusCode::NO_CONTENT);

    for name in ["pip", "uv"] {
        let Some(program) = program(name) else { break };
        tool::run(&mut install(program, &mesh, &mesh.path(name), "program"));
        assert_eq!(installed(&mesh.path(name), "library"), "what = 'library 1.0'\n");
    }
    for path in [&path, &format!("{path}.metadata")] {
        assert_eq!(mesh.get(path).await.status(), StatusCode::OK, "{path}");
        mesh.until("it is in the registry", async || mesh.get(path).await.headers().contains_key("etag"))
            .await;
    }
    mesh.process("pypi-1").kill();
    assert_eq!(mesh.get(&path).await.bytes().await.unwrap(), library.content);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_locally_published_name_is_never_taken_from_the_upstream() {
    let mesh = mesh().await;
    publish(&mesh, &Distribution::wheel("demo", "1.0", &[])).await;
    publish_to(&mesh, WORLD, &Distribution::wheel("demo", "9.0", &[])).await;
    assert_eq!(set_upstream(&mesh, &format!("{}{WORLD}simple/", mesh.base())).await, StatusCode::NO_CONTENT);
    let remove = async |path: &str| {
        let request = mesh.request(Method::DELETE, &format!("{TEAM}simple/demo/{path}"));
        assert_eq!(request.send().await.unwrap().status(), StatusCode::NO_CONTENT);
    };

    let theirs = format!("{TEAM}simple/demo/demo-9.0-py3-none-any.whl");
    assert_eq!(files(&mesh, "demo").await, BTreeSet::from(["demo-1.0-py3-none-any.whl".to_owned()]));
    assert_eq!(mesh.get(&theirs).await.status(), StatusCode::NOT_FOUND);
    remove("demo-1.0-py3-none-any.whl").await;
    assert!(files(&mesh, "demo").await.is_empty());
    assert_eq!(mesh.get(&theirs).await.status(), StatusCode::NOT_FOUND);
    remove("").await;
    assert_eq!(mesh.get(&theirs).await.status(), StatusCode::NOT_FOUND);
    let repository = TEAM.trim_matches('/');
    let forgotten =
        mesh.command().args(["package", "delete", repository, "demo", "--forget"]).output().unwrap();
    assert!(forgotten.status.success(), "{forgotten:?}");
    assert_eq!(files(&mesh, "demo").await, BTreeSet::from(["demo-9.0-py3-none-any.whl".to_owned()]));
    assert_eq!(mesh.get(&theirs).await.status(), StatusCode::OK);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_that_differs_from_its_announced_digest_is_never_delivered_completely() {
    const CONTENT: &[u8] = &[7; 300_000];
    let mesh = mesh().await;
    let entry = |name: &str, sha256: &str| json!({ "filename": name, "url": format!("../files/{name}"), "hashes": { "sha256": sha256 } });
    let (_listener, forbidden) = forbidden();
    let honest = digest(CONTENT);
    let page = json!({ "name": "demo", "files": [
        entry("demo-1.0.tar.gz", honest.strip_prefix("sha256:").unwrap()),
        entry("demo-2.0.tar.gz", &"0".repeat(64)),
        { "filename": "demo-3.0.tar.gz", "url": forbidden, "hashes": { "sha256": "00" } },
    ] });
    let (base, asked) = index(page, CONTENT).await;
    assert_eq!(set_upstream(&mesh, &base).await, StatusCode::NO_CONTENT);

    let path = |version: u8| format!("{TEAM}simple/demo/demo-{version}.0.tar.gz");
    let honest =
        futures::future::join_all((0..8).map(async |_| mesh.get(&path(1)).await.bytes().await.unwrap()))
            .await;
    assert!(honest.iter().all(|content| content == CONTENT));
    assert_eq!(asked.load(Ordering::Relaxed), 1, "fetched once for all");
    for _ in 0..2 {
        let whole = async || {
            let answer = mesh.request(Method::GET, &path(2)).send().await?.error_for_status()?;
            answer.bytes().await
        };
        assert!(whole().await.is_err());
    }
    assert_eq!(mesh.get(&path(3)).await.status(), StatusCode::BAD_GATEWAY);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_upstream_must_have_a_public_address_unless_the_operator_allows_others() {
    let mesh = core().await.plugin("pypi").await;
    let (_listener, forbidden) = forbidden();
    let near = Upstream::start();
    let by_name = format!("http://localhost:{}/simple", near.address().port());
    for url in [near.url("").as_str(), &forbidden, "https://u:p@example.org/", "file:///etc/"] {
        assert_eq!(set_upstream(&mesh, url).await, StatusCode::BAD_REQUEST, "{url}");
    }
    let settings = format!("{TEAM}upstream");
    assert_eq!(mesh.get(&settings).await.status(), StatusCode::NOT_FOUND);
    // A host name is checked when it is resolved.
    assert_eq!(set_upstream(&mesh, &by_name).await, StatusCode::NO_CONTENT);
    assert_eq!(mesh.api(&settings).await, json!({ "url": format!("{by_name}/") }));
    assert_eq!(mesh.get(&format!("{TEAM}simple/demo/")).await.status(), StatusCode::BAD_GATEWAY);
    let removed = mesh.request(Method::DELETE, &settings).send().await.unwrap();
    assert_eq!(removed.status(), StatusCode::NO_CONTENT);
    assert_eq!(mesh.get(&format!("{TEAM}simple/demo/")).await.status(), StatusCode::NOT_FOUND);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_merged_project_has_its_own_versions_and_the_others_of_the_upstream() {
    let mesh = mesh().await;
    for name in ["demo", "apart"] {
        publish(&mesh, &Distribution::wheel(name, "1.0", &[])).await;
        for version in ["1.0.0", "2.0"] {
            publish_to(&mesh, WORLD, &Distribution::wheel(name, version, &[])).await;
        }
    }
    let upstream = format!("{}{WORLD}simple/", mesh.base());
    tool::run(mesh.command().args(["repo", "set", "pypi/team", "--upstream", &upstream, "--merge", "Demo"]));
    let wheel = |stem: &str| format!("{stem}-py3-none-any.whl");
    assert_eq!(files(&mesh, "demo").await, ["demo-1.0", "demo-2.0"].map(wheel).into());
    assert_eq!(files(&mesh, "apart").await, [wheel("apart-1.0")].into());
    for (file, status) in
        [("demo/demo-1.0", 200), ("demo/demo-2.0", 200), ("demo/demo-1.0.0", 404), ("apart/apart-2.0", 404)]
    {
        assert_eq!(mesh.get(&format!("{TEAM}simple/{}", wheel(file))).await.status(), status, "{file}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_slow_file_is_passed_on_as_it_arrives_and_what_is_gone_is_not_found() {
    let mesh = mesh().await;
    let upstream = Upstream::start();
    upstream.put("demo/", "<a href=demo-1.0.tar.gz>");
    upstream.put_reply("demo/demo-1.0.tar.gz", Reply::ok([7; 9000]).stall_after(100));
    upstream.put_reply("gone/", Reply::status(410));
    assert_eq!(set_upstream(&mesh, &upstream.url("")).await, StatusCode::NO_CONTENT);
    assert_eq!(mesh.get(&format!("{TEAM}simple/gone/")).await.status(), StatusCode::NOT_FOUND);
    let answer = mesh.get(&format!("{TEAM}simple/demo/demo-1.0.tar.gz")).await;
    upstream.recover();
    assert_eq!(answer.bytes().await.unwrap()[..], [7; 9000]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_slow_download_is_broken_off_if_its_name_is_published_meanwhile() {
    let mesh = mesh().await;
    let upstream = Upstream::start();
    upstream.put("demo/", "<a href=demo-1.0.tar.gz>");
    upstream.put_reply("demo/demo-1.0.tar.gz", Reply::ok([7; 9000]).stall_after(100));
    assert_eq!(set_upstream(&mesh, &upstream.url("")).await, StatusCode::NO_CONTENT);
    let path = format!("{TEAM}simple/demo/demo-1.0.tar.gz");
    let begun = mesh.get(&path).await;
    assert_eq!(begun.status(), StatusCode::OK);
    publish(&mesh, &Distribution::wheel("demo", "2.0", &[])).await;
    upstream.recover();
    assert!(begun.bytes().await.is_err());
    assert_eq!(mesh.get(&path).await.status(), StatusCode::NOT_FOUND);
}
