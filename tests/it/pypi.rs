//! Python packages: published with twine and uv, installed with pip and uv, even while the plugin is down or restarted.

mod at_once;
mod upstream;

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use gossamer_tests::mesh::TestMesh;
use gossamer_tests::python::{Distribution, program};
use gossamer_tests::tool;
use reqwest::{Method, StatusCode};
use serde_json::{Value, json};

use crate::core;

const TEAM: &str = "/artifacts/pypi/team/";
const JSON: &str = "application/vnd.pypi.simple.v1+json";

async fn upload(mesh: &TestMesh, repository: &str, file: &Distribution) -> reqwest::Response {
    let (content_type, form) = file.form();
    let request = mesh.request(Method::POST, repository).header("content-type", content_type);
    request.body(form).send().await.unwrap()
}

async fn publish(mesh: &TestMesh, file: &Distribution) {
    publish_to(mesh, TEAM, file).await;
}

async fn publish_to(mesh: &TestMesh, repository: &str, file: &Distribution) {
    let answer = upload(mesh, repository, file).await;
    assert_eq!(answer.status(), StatusCode::OK, "{}: {}", file.file, answer.text().await.unwrap());
}

/// A page of the index as JSON.
async fn page(mesh: &TestMesh, path: &str) -> Value {
    let answer = mesh
        .request(Method::GET, &format!("{TEAM}simple/{path}"))
        .header("accept", JSON)
        .send()
        .await
        .unwrap();
    assert_eq!(answer.status(), StatusCode::OK, "{path}");
    answer.json().await.unwrap()
}

async fn files(mesh: &TestMesh, project: &str) -> BTreeSet<String> {
    let page = page(mesh, &format!("{project}/")).await;
    page["files"]
        .as_array()
        .unwrap()
        .iter()
        .map(|file| file["filename"].as_str().unwrap().to_owned())
        .collect()
}

/// `pip install` or `uv pip install` from the repository into a directory.
fn install(mut command: Command, mesh: &TestMesh, target: &Path, wanted: &str) -> Command {
    if command.get_program().to_string_lossy().ends_with("uv") {
        command.args(["pip", "install", "--no-cache", "--python"]).arg(tool::find_python("python3").unwrap());
    } else {
        command.args(["install", "--no-cache-dir", "--retries", "0"]);
    }
    let index = format!("{}{TEAM}simple/", mesh.base());
    command.args(["--index-url", &index, "--target"]).arg(target).arg(wanted);
    command
}

fn installed(target: &Path, module: &str) -> String {
    std::fs::read_to_string(target.join(module).with_extension("py")).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn twine_and_uv_publish_what_pip_and_uv_install() {
    let (Some(mut twine), Some(mut uv), Some(pip)) = (program("twine"), program("uv"), program("pip")) else {
        return;
    };
    let mesh = core().await.plugin("pypi").await;
    let library = Distribution::wheel("demo_lib", "1.10", &[]).write_to(&mesh.path("dist"));
    let older = Distribution::source("demo_lib", "1.9").write_to(&mesh.path("dist"));
    let application = Distribution::wheel("demo_app", "0.1", &["demo-lib>=1"]).write_to(&mesh.path("dist"));
    let url = format!("{}{TEAM}", mesh.base());

    let token = std::fs::read_to_string(mesh.path("core/admin.token")).unwrap();
    let account = ["--username", "x", "--password", token.trim()];
    tool::run(
        twine
            .args(["upload", "--non-interactive", "--disable-progress-bar", "--repository-url", &url])
            .args(account)
            .args([&library, &older]),
    );
    tool::run(uv.args(["publish", "--publish-url", &url]).args(account).arg(&application));

    tool::run(&mut install(pip, &mesh, &mesh.path("by-pip"), "Demo.App"));
    assert_eq!(installed(&mesh.path("by-pip"), "demo_lib"), "what = 'demo_lib 1.10'\n");
    tool::run(&mut install(program("uv").unwrap(), &mesh, &mesh.path("by-uv"), "demo-app"));
    assert_eq!(installed(&mesh.path("by-uv"), "demo_lib"), "what = 'demo_lib 1.10'\n");
    // A source distribution is built with the build backend that it contains.
    tool::run(&mut install(program("pip").unwrap(), &mesh, &mesh.path("built"), "demo-lib==1.9"));
    assert_eq!(installed(&mesh.path("built"), "demo_lib"), "what = 'demo_lib 1.9'\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn what_uv_builds_by_default_is_accepted() {
    let Some(_) = program("uv") else { return };
    let mesh = core().await.plugin("pypi").await;
    let python = tool::find_python("python3").unwrap();
    let run = |arguments: &[&str]| {
        let mut command = program("uv").unwrap();
        command.current_dir(mesh.path("")).env("UV_PYTHON", &python).arg("--no-cache");
        tool::run(command.args(arguments))
    };
    run(&["init", "--lib", "--vcs", "none", "demo"]);
    run(&["build", "--offline", "demo"]);
    let token = std::fs::read_to_string(mesh.path("core/admin.token")).unwrap();
    let url = format!("{}{TEAM}", mesh.base());
    run(&["publish", "--publish-url", &url, "--username", "x", "--password", token.trim(), "demo/dist/*"]);
    let expected = ["demo-0.1.0-py3-none-any.whl", "demo-0.1.0.tar.gz"];
    assert_eq!(files(&mesh, "demo").await, expected.map(str::to_owned).into());
}

#[tokio::test(flavor = "multi_thread")]
async fn packages_install_while_no_plugin_runs() {
    let mut mesh = core().await.plugin("pypi").await;
    publish(&mesh, &Distribution::wheel("demo", "1.0", &[])).await;
    mesh.process("pypi-1").kill();

    assert_eq!(files(&mesh, "demo").await.len(), 1);
    let metadata = mesh.get(&format!("{TEAM}simple/demo/demo-1.0-py3-none-any.whl.metadata")).await;
    assert!(metadata.text().await.unwrap().starts_with("Metadata-Version: 2.1\nName: demo\n"));
    for name in ["pip", "uv"] {
        let Some(program) = program(name) else { return };
        tool::run(&mut install(program, &mesh, &mesh.path(name), "demo"));
        assert_eq!(installed(&mesh.path(name), "demo"), "what = 'demo 1.0'\n");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn pages_and_files_follow_the_standards() {
    let mesh = core().await.plugin("pypi").await;
    let wheel = Distribution::wheel("Demo_App", "1.0", &[]);
    publish(&mesh, &wheel).await;

    assert_eq!(page(&mesh, "").await["projects"], json!([{ "name": "demo-app" }]));
    let json = page(&mesh, "demo-app/").await;
    assert_eq!(json["versions"], json!(["1.0"]));
    assert_eq!(json["files"][0]["size"], wheel.content.len());
    let html = mesh.get(&format!("{TEAM}simple/demo-app/")).await;
    assert_eq!(html.headers()["content-type"], "text/html");
    assert_eq!(html.headers()["cache-control"], "no-cache");
    assert!(html.headers().contains_key("etag"));
    let hash = json["files"][0]["hashes"]["sha256"].as_str().unwrap();
    assert!(html.text().await.unwrap().contains(&format!("{}#sha256={hash}", wheel.file)));
    let spelled = mesh.get(&format!("{TEAM}simple/Demo.App/")).await;
    assert_eq!(
        (spelled.status(), &spelled.headers()["location"]),
        (StatusCode::TEMPORARY_REDIRECT, &"../demo-app/".parse().unwrap())
    );
    let file = mesh.get(&format!("{TEAM}simple/demo-app/{}", wheel.file)).await;
    assert_eq!(file.bytes().await.unwrap(), wheel.content);
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_distributions_are_refused_with_a_clear_error() {
    let mesh = core().await.plugin("pypi").await;
    let good = Distribution::wheel("demo", "1.0", &[]);
    let cut = good.content[..good.content.len() / 2].to_vec();
    let rows = [
        (Distribution { content: cut, ..good.clone() }, "cannot be read"),
        (Distribution { version: "2.0".to_owned(), ..good.clone() }, "version"),
        (Distribution { file: "../demo-1.0-py3-none-any.whl".to_owned(), ..good.clone() }, "project"),
        (Distribution { file: "demo-1.0.exe".to_owned(), ..good.clone() }, ".whl"),
        (
            Distribution { content: Distribution::wheel("other", "1.0", &[]).content, ..good.clone() },
            "another project",
        ),
    ];
    for (bad, word) in rows {
        let refused = upload(&mesh, TEAM, &bad).await;
        assert_eq!(refused.status(), StatusCode::BAD_REQUEST, "{}", bad.file);
        assert_eq!(refused.headers()["content-type"], "application/problem+json");
        let problem: Value = refused.json().await.unwrap();
        assert!(problem["detail"].as_str().unwrap().contains(word), "{word}: {problem}");
    }
    assert_eq!(mesh.get(&format!("{TEAM}simple/demo/")).await.status(), StatusCode::NOT_FOUND);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_yanked_release_is_installed_only_by_its_number() {
    let mesh = core().await.plugin("pypi").await;
    for version in ["1.0", "1.1"] {
        publish(&mesh, &Distribution::wheel("demo", version, &[])).await;
    }
    let ask = async |path: &str, wish: Value| {
        let request = mesh.request(Method::PATCH, &format!("{TEAM}simple/demo/{path}"));
        request.body(wish.to_string()).send().await.unwrap().status()
    };
    assert_eq!(ask("", json!({ "version": "1.1", "yanked": "it <breaks>" })).await, StatusCode::NO_CONTENT);
    assert_eq!(ask("", json!({ "version": "3", "yanked": true })).await, StatusCode::NOT_FOUND);
    assert_eq!(ask("", json!({ "yanked": true })).await, StatusCode::BAD_REQUEST);
    assert_eq!(page(&mesh, "demo/").await["files"][1]["yanked"], "it <breaks>");

    if let (Some(pip), Some(uv)) = (program("pip"), program("uv")) {
        tool::run(&mut install(pip, &mesh, &mesh.path("newest"), "demo"));
        assert_eq!(installed(&mesh.path("newest"), "demo"), "what = 'demo 1.0'\n");
        tool::run(&mut install(uv, &mesh, &mesh.path("pinned"), "demo==1.1"));
        assert_eq!(installed(&mesh.path("pinned"), "demo"), "what = 'demo 1.1'\n");
    }
    assert_eq!(ask("demo-1.1-py3-none-any.whl", json!({ "yanked": false })).await, StatusCode::NO_CONTENT);
    assert_eq!(page(&mesh, "demo/").await["files"][1].get("yanked"), None);
}

#[tokio::test(flavor = "multi_thread")]
async fn removed_files_leave_the_index_and_the_name_of_a_removed_project_is_free_again() {
    let mesh = core().await.plugin("pypi").await;
    for version in ["1.0", "1.1"] {
        publish(&mesh, &Distribution::wheel("demo", version, &[])).await;
    }
    let remove = async |path: &str| {
        mesh.request(Method::DELETE, &format!("{TEAM}simple/{path}")).send().await.unwrap().status()
    };
    assert_eq!(remove("demo/demo-1.1-py3-none-any.whl").await, StatusCode::NO_CONTENT);
    assert_eq!(remove("demo/demo-1.1-py3-none-any.whl").await, StatusCode::NOT_FOUND);
    assert_eq!(files(&mesh, "demo").await, BTreeSet::from(["demo-1.0-py3-none-any.whl".to_owned()]));
    assert_eq!(remove("demo/demo-1.0-py3-none-any.whl").await, StatusCode::NO_CONTENT);
    assert!(files(&mesh, "demo").await.is_empty(), "the name is still taken");
    assert_eq!(page(&mesh, "").await["projects"], json!([]));
    assert_eq!(remove("demo/").await, StatusCode::NO_CONTENT);
    assert_eq!(mesh.get(&format!("{TEAM}simple/demo/")).await.status(), StatusCode::NOT_FOUND);

    // The name of a file stays taken, whether it was removed by itself or with its project.
    publish(&mesh, &Distribution::wheel("demo", "1.2", &[])).await;
    assert_eq!(remove("demo/").await, StatusCode::NO_CONTENT);
    for version in ["1.1", "1.2"] {
        let (content_type, body) = Distribution::wheel_with("demo", version, &[], b"other").form();
        let upload = mesh.request(Method::POST, TEAM).header("content-type", content_type).body(body);
        let said = upload.send().await.unwrap().text().await.unwrap();
        assert!(said.contains("was published and deleted"), "{said}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn another_spelling_of_a_name_gets_no_other_content() {
    let mesh = core().await.plugin("pypi").await;
    let first = Distribution::wheel("my_demo", "1.0", &[]);
    publish(&mesh, &first).await;
    publish(&mesh, &Distribution::wheel("my_demo", "2.0", &[])).await;
    publish_to(&mesh, "/artifacts/pypi/other/", &Distribution::wheel("My_Demo", "1.0", &[])).await;
    for is_deleted in [false, true] {
        for (project, version) in [("My_Demo", "1.0"), ("my.demo", "1.0"), ("my_demo", "1.0.0")] {
            let answer = upload(&mesh, TEAM, &Distribution::wheel(project, version, &[])).await;
            let said = answer.text().await.unwrap();
            assert!(said.contains("another spelling"), "{project} {version}, deleted {is_deleted}: {said}");
        }
        let call = json!({ "repository": "artifacts/pypi/team", "from": "artifacts/pypi/other" });
        let promotion = mesh.request(Method::POST, "/artifacts/pypi/api/v1/repository/promote").json(&call);
        let said = promotion.send().await.unwrap().text().await.unwrap();
        assert!(said.contains("another spelling"), "deleted {is_deleted}: {said}");
        let file = format!("{TEAM}simple/my-demo/{}", first.file);
        mesh.request(Method::DELETE, &file).send().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_promotion_leaves_out_a_yank_or_what_the_clean_up_would_delete_only_on_request() {
    let mesh = core().await.plugin("pypi").await;
    publish(&mesh, &Distribution::wheel("demo", "2.0", &[])).await;
    for version in ["1.0", "3.0", "4.0", "5.0"] {
        publish_to(&mesh, "/artifacts/pypi/other/", &Distribution::wheel("demo", version, &[])).await;
    }
    tool::run(mesh.command().args(["repo", "keep", "pypi/team", "2", "--yes"]));
    let promote = async |name: &str, allow_incomplete: bool| {
        let call = json!({
            "repository": "artifacts/pypi/team", "from": "artifacts/pypi/other", "names": [name], "allow_incomplete": allow_incomplete,
        });
        let promotion = mesh.request(Method::POST, "/artifacts/pypi/api/v1/repository/promote").json(&call);
        promotion.send().await.unwrap()
    };
    assert_eq!(promote("demo", false).await.status(), StatusCode::CONFLICT);
    let all: Value = promote("demo", true).await.json().await.unwrap();
    assert_eq!(all["copied"], 2, "{all}");
    assert!(all["warning"].as_str().unwrap().contains("demo@1.0 is not among the 2 highest"), "{all}");
    let old = promote("demo@3.0", true).await;
    assert_eq!(old.status(), StatusCode::CONFLICT);
    assert!(old.text().await.unwrap().contains("demo@3.0 is not among the 2 highest"));

    let file = format!("/artifacts/pypi/other/simple/demo/{}", Distribution::wheel("demo", "5.0", &[]).file);
    let yank = mesh.request(Method::PATCH, &file).json(&json!({ "yanked": "broken" }));
    yank.send().await.unwrap().error_for_status().unwrap();
    let yanked = promote("demo@5.0", false).await;
    assert_eq!(yanked.status(), StatusCode::CONFLICT);
    assert!(yanked.text().await.unwrap().contains("is yanked only in the source"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_is_deleted_although_the_quota_has_no_room_for_its_record() {
    let mesh = core().await.plugin("pypi").await;
    let wheel = Distribution::wheel("demo", "1.0", &[]);
    publish(&mesh, &wheel).await;
    let team = mesh.request(Method::PUT, "/api/v1/teams/team").json(&json!({ "quota_bytes": 1 }));
    assert_eq!(team.send().await.unwrap().status(), StatusCode::OK);
    let file = format!("{TEAM}simple/demo/{}", wheel.file);
    assert_eq!(mesh.get(&file).await.status(), StatusCode::OK);
    mesh.request(Method::DELETE, &file).send().await.unwrap();
    assert_eq!(mesh.get(&file).await.status(), StatusCode::NOT_FOUND);
}

#[tokio::test(flavor = "multi_thread")]
async fn uploads_at_the_same_time_all_end_up_in_the_index_while_owners_come_and_go() {
    const FILES: usize = 24;
    let mut mesh = core().await.plugin("pypi").await.plugin("pypi").await;
    let file =
        |number: usize| Distribution::wheel(&format!("demo{}", number % 3), &format!("1.{number}"), &[]);
    let publish_all = async |mesh: &TestMesh, numbers: std::ops::Range<usize>| {
        futures::future::join_all(numbers.map(async |number| {
            // The instance that handled it may be gone. The upload is repeated, as a person would do.
            mesh.until("it is taken", async || {
                upload(mesh, TEAM, &file(number)).await.status() == StatusCode::OK
            })
            .await;
        }))
        .await;
    };
    publish_all(&mesh, 0..FILES / 3).await;
    mesh.process("pypi-1").kill();
    publish_all(&mesh, FILES / 3..FILES * 2 / 3).await;
    mesh.restart_plugin("pypi", "pypi-1").await;
    mesh.process("pypi-2").stop();
    publish_all(&mesh, FILES * 2 / 3..FILES).await;

    assert_eq!(page(&mesh, "").await["projects"].as_array().unwrap().len(), 3);
    for project in 0..3 {
        let wanted: BTreeSet<_> = (project..FILES).step_by(3).map(|number| file(number).file).collect();
        mesh.until("every file is on its page", async || {
            files(&mesh, &format!("demo{project}")).await == wanted
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_that_was_pushed_by_oci_is_in_the_index_too() {
    let mesh = core().await.plugin("pypi").await;
    publish(&mesh, &Distribution::wheel("demo", "1.0", &[])).await;
    let tags = mesh.api("/v2/artifacts/pypi/team/demo/tags/list").await;
    let tag =
        tags["tags"].as_array().unwrap().iter().find(|tag| **tag != "simple").unwrap().as_str().unwrap();
    let manifest = mesh.request(Method::GET, &format!("/v2/artifacts/pypi/team/demo/manifests/{tag}"));
    let manifest = manifest.send().await.unwrap();
    let (kind, manifest) = (manifest.headers()["content-type"].clone(), manifest.bytes().await.unwrap());

    // As a mirror of the registry would copy it: blobs first, then the manifest.
    let parsed: Value = serde_json::from_slice(&manifest).unwrap();
    let layers = parsed["layers"].as_array().unwrap().iter().chain([&parsed["config"]]);
    for digest in layers.map(|layer| layer["digest"].as_str().unwrap()) {
        let mount = format!(
            "/v2/artifacts/pypi/copy/demo/blobs/uploads/?mount={digest}&from=artifacts/pypi/team/demo"
        );
        let mounted = mesh.request(Method::POST, &mount).header("content-length", 0).send().await.unwrap();
        assert_eq!(mounted.status(), StatusCode::CREATED, "{digest}");
    }
    let put = mesh.request(Method::PUT, &format!("/v2/artifacts/pypi/copy/demo/manifests/{tag}"));
    let put = put.header("content-type", kind).body(manifest).send().await.unwrap();
    assert_eq!(put.status(), StatusCode::CREATED);

    mesh.eventually("/artifacts/pypi/copy/simple/demo/", StatusCode::OK).await;
    mesh.eventually("/artifacts/pypi/copy/simple/", StatusCode::OK).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_command_line_yanks_versions() {
    let mesh = core().await.plugin("pypi").await;
    let run = |arguments: &[&str]| tool::run(mesh.command().arg("pypi").args(arguments));
    publish(&mesh, &Distribution::wheel("demo", "1.0", &[])).await;
    run(&["yank", "team", "demo", "1.0", "--reason", "it breaks"]);
    assert_eq!(page(&mesh, "demo/").await["files"][0]["yanked"], "it breaks");
    run(&["yank", "team", "demo", "1.0", "--undo"]);
    assert_eq!(page(&mesh, "demo/").await["files"][0].get("yanked"), None);
}
