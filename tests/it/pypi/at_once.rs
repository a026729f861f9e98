//! Uploads, undoes and deletions that come in numbers, or beside each other.

use std::path::Path;

use futures::future::join_all;
use gossamer_tests::mesh::TestMesh;
use gossamer_tests::python::Distribution;
use gossamer_tests::{tool, wait};
use reqwest::{Method, StatusCode};
use serde_json::json;

use super::{TEAM, files, page, publish, publish_to, upload};
use crate::core;

fn count_files(directory: &Path) -> usize {
    let paths = std::fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    paths.map(|path| if path.is_dir() { count_files(&path) } else { 1 }).sum()
}

async fn until_listed(mesh: &TestMesh, project: &str, count: usize) {
    mesh.eventually(&format!("{TEAM}simple/{project}/"), StatusCode::OK).await;
    mesh.until("the page has all files", async || wait::equal(files(mesh, project).await.len(), count)).await;
}

/// Publishes each version in a repository of its own, and pushes all from there to `/v2`. Returns the sorted statuses.
async fn push_at_once(mesh: &TestMesh, versions: &[String]) -> Vec<u16> {
    let mut pushes = Vec::new();
    for (number, version) in versions.iter().enumerate() {
        let wheel = Distribution::wheel("demo", version, &[]);
        publish_to(mesh, &format!("/artifacts/pypi/source{number}/"), &wheel).await;
        let source = format!("artifacts/pypi/source{number}/demo");
        let tag = gossamer_sdk::layout::name_tag(&wheel.file).unwrap();
        let found = mesh.get(&format!("/v2/{source}/manifests/{tag}")).await.error_for_status().unwrap();
        let media_type = found.headers()["content-type"].clone();
        let content = found.bytes().await.unwrap();
        let parsed_type = media_type.to_str().unwrap().parse().unwrap();
        for blob in gossamer_sdk::Manifest::parse(&content, Some(&parsed_type)).unwrap().blobs() {
            let mount = format!("/v2{TEAM}demo/blobs/uploads/?mount={}&from={source}", blob.digest);
            assert_eq!(
                mesh.request(Method::POST, &mount).send().await.unwrap().status(),
                StatusCode::CREATED
            );
        }
        let push = mesh.request(Method::PUT, &format!("/v2{TEAM}demo/manifests/{tag}"));
        pushes.push(push.header("content-type", media_type).body(content));
    }
    let answers = join_all(pushes.into_iter().map(reqwest::RequestBuilder::send)).await;
    let mut statuses = Vec::from_iter(answers.into_iter().map(|answer| answer.unwrap().status().as_u16()));
    statuses.sort_unstable();
    statuses
}

#[tokio::test(flavor = "multi_thread")]
async fn of_several_spellings_at_once_one_is_published() {
    let mesh = core().await.plugin("pypi").await;
    let wheels = ["1", "1.0", "1.0.0", "1.0.0.0"].map(|version| Distribution::wheel("demo", version, &[]));
    let answers = join_all(wheels.iter().map(|wheel| upload(&mesh, TEAM, wheel))).await;
    let mut statuses: Vec<_> = answers.iter().map(|answer| answer.status().as_u16()).collect();
    statuses.sort_unstable();
    assert_eq!(statuses, [200, 400, 400, 400]);
    assert_eq!(files(&mesh, "demo").await.len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn of_several_spellings_that_one_user_pushes_at_once_one_is_stored() {
    let mesh = core().await.plugin("pypi").await;
    let statuses = push_at_once(&mesh, &["1", "1.0", "1.0.0", "1.0.0.0"].map(str::to_owned)).await;
    assert_eq!(statuses, [201, 409, 409, 409]);
    until_listed(&mesh, "demo", 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn versions_that_are_pushed_at_once_are_all_stored() {
    let mesh = core().await.plugin("pypi").await;
    let versions = Vec::from_iter((0..12).map(|minor| format!("1.{minor}")));
    assert_eq!(push_at_once(&mesh, &versions).await, [201; 12]);
    until_listed(&mesh, "demo", 12).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_undo_brings_back_a_second_spelling_of_the_same_content() {
    let mesh = core().await.plugin("pypi").await;
    let mut wheel = Distribution::wheel("demo", "1.0", &[]);
    publish(&mesh, &wheel).await;
    tool::run(mesh.command().args(["package", "delete", "pypi/team", "demo@1.0", "--forget"]));
    wheel.file = wheel.file.replace("demo", "Demo");
    publish(&mesh, &wheel).await;
    tool::run(mesh.command().args(["repo", "undo", "pypi/team", "demo@1.0"]));
    until_listed(&mesh, "demo", 2).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_undo_brings_back_no_second_spelling() {
    let mesh = core().await.plugin("pypi").await;
    publish(&mesh, &Distribution::wheel("demo", "1.0", &[])).await;
    tool::run(mesh.command().args(["package", "delete", "pypi/team", "demo@1.0", "--forget"]));
    publish(&mesh, &Distribution::wheel("demo", "1.0.0", &[])).await;
    let undone = tool::output(mesh.command().args(["repo", "undo", "pypi/team", "demo@1.0"]));
    let said = String::from_utf8_lossy(&undone.stderr);
    assert!(!undone.status.success() && said.contains("another spelling of demo-1.0.0"), "{said}");
    assert_eq!(files(&mesh, "demo").await.len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn forever_also_drops_the_bytes_that_an_unfinished_upload_has_left() {
    let mesh = core().await.plugin("pypi").await;
    let wheel = Distribution::wheel("demo", "1.0", &[]);
    publish(&mesh, &wheel).await;
    tool::run(mesh.command().args(["package", "delete", "pypi/team", "demo@1.0"]));
    let digest = gossamer_sdk::Digest::sha256(&wheel.content);
    let unfinished = mesh.request(Method::POST, &format!("/v2{TEAM}demo/blobs/uploads/?digest={digest}"));
    assert_eq!(unfinished.body(wheel.content).send().await.unwrap().status(), StatusCode::CREATED);
    let said = tool::run(mesh.command().args(["package", "delete", "pypi/team", "Demo@1.0", "--forever"]));
    assert!(!said.contains("still have it"), "{said}");
    assert_eq!(mesh.get(&format!("/v2{TEAM}demo/blobs/{digest}")).await.status(), StatusCode::NOT_FOUND);
}

#[tokio::test(flavor = "multi_thread")]
async fn forever_finds_a_version_under_any_spelling_also_if_it_is_deleted_already() {
    let mesh = core().await.plugin("pypi").await;
    for version in ["2024.01.5", "1.0.0", "1.0.1"] {
        publish(&mesh, &Distribution::wheel("demo", version, &[])).await;
    }
    let run = |line: &str| tool::run(mesh.command().args(line.split(' ')));
    run("package delete pypi/team demo@2024.1.5 --forever");
    run("package delete pypi/team demo");
    run("package delete pypi/team demo@1.0 --forever");
    let deleted = run("repo undo pypi/team");
    assert_eq!(Vec::from_iter(deleted.split_whitespace().filter(|it| it.contains('@'))), ["demo@1.0.1"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_undo_waits_for_the_plugin_that_must_check_its_name() {
    let mut mesh = core().await.plugin("pypi").await;
    publish(&mesh, &Distribution::wheel("demo", "1.0", &[])).await;
    tool::run(mesh.command().args(["package", "delete", "pypi/team", "demo@1.0"]));
    mesh.process("pypi-1").kill();
    let undone = tool::output(mesh.command().args(["repo", "undo", "pypi/team", "demo@1.0"]));
    let said = String::from_utf8_lossy(&undone.stderr);
    assert!(!undone.status.success() && said.contains("the plugin pypi must tell"), "{said}");
}

#[tokio::test(flavor = "multi_thread")]
async fn neither_uploads_nor_their_undo_leave_a_page_for_each_version() {
    const VERSIONS: usize = 30;
    // The present page, the replaced ones that are kept, and the list of projects.
    const PAGES_MAX: usize = 11;
    let mesh = core().await.plugin("pypi").await;
    for version in 0..VERSIONS {
        publish(&mesh, &Distribution::wheel("demo", &format!("1.{version}"), &[])).await;
    }
    // Each version has a wheel and its metadata, and each page has two forms.
    let pages = || (count_files(&mesh.path("core/registry/blobs")) - 2 * VERSIONS) / 2;
    let after_uploads = pages();
    assert!(after_uploads <= PAGES_MAX, "{after_uploads}");

    tool::run(mesh.command().args(["repo", "delete", "pypi/team", "--yes"]));
    tool::run(mesh.command().args(["repo", "undo", "pypi/team", "*"]));
    until_listed(&mesh, "demo", VERSIONS).await;
    // The pages of the deleted repository stay too.
    assert!(pages() <= after_uploads + PAGES_MAX, "{after_uploads} {}", pages());
}

#[tokio::test(flavor = "multi_thread")]
async fn the_list_of_projects_returns_after_a_deletion_that_was_broken_off() {
    let mut mesh = core().await.plugin("pypi").await;
    for project in ["one", "two"] {
        publish(&mesh, &Distribution::wheel(project, "1.0", &[])).await;
    }
    // The first two steps of `repo delete`.
    mesh.process("pypi-1").kill();
    for part in ["simple.index", "one"] {
        let deletion = mesh.request(Method::DELETE, &format!("/api/v1/repositories{TEAM}{part}"));
        assert!(deletion.send().await.unwrap().status().is_success(), "{part}");
    }
    mesh.restart_plugin("pypi", "pypi-1").await;
    mesh.eventually(&format!("{TEAM}simple/"), StatusCode::OK).await;
    mesh.until("the list has what is left", async || {
        wait::equal(page(&mesh, "").await["projects"].take(), json!([{ "name": "two" }]))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn uploads_beside_a_deletion_are_stored_or_told_why_not() {
    let mesh = core().await.plugin("pypi").await;
    publish(&mesh, &Distribution::wheel("first", "1.0", &[])).await;
    let uploading = join_all((0..4).map(async |job| {
        for version in 0..6 {
            let answer =
                upload(&mesh, TEAM, &Distribution::wheel(&format!("job{job}"), &format!("1.{version}"), &[]))
                    .await;
            let (status, said) = (answer.status(), answer.text().await.unwrap());
            assert!(status == StatusCode::OK || said.contains("deleted meanwhile"), "{status} {said}");
        }
    }));
    let deleting = async {
        for _ in 0..3 {
            let call = json!({ "repository": "artifacts/pypi/team" });
            let answer = mesh
                .request(Method::DELETE, "/artifacts/pypi/api/v1/repository")
                .json(&call)
                .send()
                .await
                .unwrap();
            assert!([StatusCode::OK, StatusCode::NOT_FOUND].contains(&answer.status()), "{answer:?}");
        }
    };
    tokio::join!(uploading, deleting);
}
