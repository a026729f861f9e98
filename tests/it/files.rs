//! The static plugin with curl, through the mesh: trees of files, conditions, checksums, and paged lists.

use std::process::Command;

use gossamer_tests::mesh::TestMesh;
use gossamer_tests::tool;
use reqwest::{Method, StatusCode};
use serde_json::{Value, json};

use crate::core;

/// Names of files as users choose them, and as they are written in a URL.
const NAMES: [(&str, &str); 6] = [
    ("guides/a first guide.html", "guides/a%20first%20guide.html"),
    ("guides/deep/er/c++ & c#.txt", "guides/deep/er/c++%20&%20c%23.txt"),
    ("Grüße/猫 🙂.txt", "Gr%C3%BC%C3%9Fe/%E7%8C%AB%20%F0%9F%99%82.txt"),
    ("100%/file/a=b;c,d.tar.gz", "100%25/file/a=b;c,d.tar.gz"),
    ("back\\slash 'quoted' \"twice\"", "back%5Cslash%20'quoted'%20%22twice%22"),
    ("UPPER_lower-1.2.txt", "UPPER_lower-1.2.txt"),
];

/// Asks with curl for a path of the repository `docs`. Returns the status and the body of the answer.
fn curl(mesh: &TestMesh, path: &str, arguments: &[&str]) -> (u16, String) {
    let mut command = Command::new("curl");
    command.args(["-sS", "-w", "\n%{http_code}"]).args(arguments);
    let said = tool::run(command.arg(format!("{}/artifacts/static/docs/{path}", mesh.base())));
    let (body, status) = said.rsplit_once('\n').unwrap();
    (status.parse().unwrap(), body.to_owned())
}

fn put(mesh: &TestMesh, path: &str, content: &str, arguments: &[&str]) -> u16 {
    let arguments = [&["-X", "PUT", "--data-binary", content], arguments].concat();
    curl(mesh, &format!("file/{path}"), &arguments).0
}

async fn mesh() -> Option<TestMesh> {
    tool::find("curl")?;
    Some(core().await.plugin("static").await)
}

fn names(list: &Value) -> Vec<&str> {
    list["repository_files"].as_array().unwrap().iter().map(|file| file["name"].as_str().unwrap()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tree_with_typical_names_is_put_listed_checked_and_deleted() {
    let Some(mesh) = mesh().await else { return };
    for (name, path) in NAMES {
        assert_eq!(put(&mesh, path, name, &[]), 201, "{name}");
        assert_eq!(curl(&mesh, &format!("file/{path}"), &["-f"]), (200, name.to_owned()));
    }

    let mut expected = NAMES.map(|(name, _)| name);
    expected.sort_unstable();
    let everything: Value = serde_json::from_str(&curl(&mesh, "", &[]).1).unwrap();
    assert_eq!(names(&everything), expected);
    let directory: Value = serde_json::from_str(&curl(&mesh, "file/guides/", &[]).1).unwrap();
    assert_eq!(directory["directories"], json!(["deep"]));
    assert_eq!(names(&directory), ["guides/a first guide.html"]);

    // The input of sha256sum matches the files that curl downloads.
    let sums = curl(&mesh, "", &["-H", "accept: text/plain"]).1;
    let place = mesh.path("downloaded");
    for (name, path) in NAMES {
        let file = place.join(name);
        std::fs::create_dir_all(file.parent().unwrap()).unwrap();
        curl(&mesh, &format!("file/{path}"), &["-f", "-o", file.to_str().unwrap()]);
    }
    std::fs::write(mesh.path("sums"), sums).unwrap();
    let mut check = Command::new("sha256sum");
    let checked = tool::run(check.args(["--check", "--strict"]).arg(mesh.path("sums")).current_dir(&place));
    assert_eq!(checked.matches(": OK").count(), NAMES.len(), "{checked}");

    for (name, path) in NAMES {
        assert_eq!(curl(&mesh, &format!("file/{path}"), &["-X", "DELETE"]).0, 204, "{name}");
    }
    assert_eq!(curl(&mesh, "", &[]).0, 404);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_browser_can_navigate_the_directories() {
    let Some(mesh) = mesh().await else { return };
    for (name, path) in NAMES {
        assert_eq!(put(&mesh, path, name, &[]), 201, "{name}");
    }
    let browse = |path: &str| {
        let (status, page) = curl(&mesh, path, &["-H", "accept: text/html,application/xml;q=0.9,*/*;q=0.8"]);
        assert_eq!(status, 200, "{path}");
        assert!(page.starts_with("<!doctype html>"), "{page}");
        let links = page.split("href=\"").skip(1).map(|rest| rest.split('"').next().unwrap().to_owned());
        links.collect::<Vec<_>>()
    };
    assert_eq!(browse("../"), ["docs/"]);
    assert_eq!(curl(&mesh, "../docs", &["-L"]).1, curl(&mesh, "", &[]).1);
    assert_eq!(curl(&mesh, "../../static", &["-L"]).1, curl(&mesh, "../", &[]).1);
    // Every link works, from the top down to each file.
    let (mut open, mut files) = (vec![String::new()], 0);
    while let Some(directory) = open.pop() {
        for link in browse(&directory).into_iter().filter(|link| link != "../") {
            let path = format!("{directory}{link}");
            if path.ends_with('/') {
                open.push(path);
            } else {
                assert_eq!(curl(&mesh, &path, &[]).0, 200, "{path}");
                files += 1;
            }
        }
    }
    assert_eq!(files, NAMES.len());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_is_put_only_where_the_conditions_hold_and_the_content_is_whole() {
    let Some(mesh) = mesh().await else { return };
    let etag = |content: &str| format!("\"{}\"", gossamer_tests::oci::digest(content.as_bytes()));
    let matches = |content: &str| format!("if-match: {}", etag(content));

    assert_eq!(put(&mesh, "a", "none yet", &["-H", "if-match: *"]), 412);
    assert_eq!(put(&mesh, "a", "one", &["-H", "if-none-match: *"]), 201);
    assert_eq!(put(&mesh, "a", "two", &["-H", "if-none-match: *"]), 412);
    assert_eq!(put(&mesh, "a", "two", &["-H", &matches("one")]), 201);
    assert_eq!(put(&mesh, "a", "three", &["-H", &matches("one")]), 412);
    let head = mesh.request(Method::HEAD, "/artifacts/static/docs/file/a").send().await.unwrap();
    assert_eq!(head.headers()["etag"], etag("two"));

    let digest = gossamer_tests::oci::digest(b"three");
    assert_eq!(put(&mesh, &format!("a?digest={digest}"), "thre", &[]), 400);
    assert_eq!(curl(&mesh, "file/a", &[]), (200, "two".to_owned()));
    assert_eq!(put(&mesh, &format!("a?digest={digest}"), "three", &[]), 201);
    assert_eq!(curl(&mesh, "file/a", &["-r", "1-2"]), (206, "hr".to_owned()));
    assert_eq!(curl(&mesh, "file/a", &["-X", "DELETE", "-H", &matches("two")]).0, 412);
    assert_eq!(curl(&mesh, "file/a", &["-X", "DELETE", "-H", &matches("three")]).0, 204);
}

#[tokio::test(flavor = "multi_thread")]
async fn of_many_conditional_creations_of_a_file_one_succeeds() {
    let mesh = core().await.plugin("static").await;
    let path = "/artifacts/static/docs/file/contended";
    let creations = (0..16).map(|number| {
        let request = mesh.request(Method::PUT, path).header("if-none-match", "*");
        async move { request.body(format!("by {number}")).send().await.unwrap().status() }
    });
    let mut statuses = futures::future::join_all(creations).await;
    statuses.sort();
    assert_eq!(statuses[0], StatusCode::CREATED);
    assert!(statuses[1..].iter().all(|status| *status == StatusCode::PRECONDITION_FAILED), "{statuses:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn pages_cover_every_file_once_and_a_push_that_changes_nothing_causes_no_event() {
    let mesh = core().await.plugin("static").await;
    let path = |number: usize| format!("/artifacts/static/docs/file/part-{}/{number:03}", number % 3);
    for number in 0..100 {
        mesh.put(&path(number), format!("{number}")).await;
    }
    let head = mesh.api("/api/v1/events/lanes").await["log"]["head"].clone();
    for number in 0..100 {
        mesh.put(&path(number), format!("{number}")).await;
    }
    assert_eq!(mesh.api("/api/v1/events/lanes").await["log"]["head"], head);

    for list in [
        "/artifacts/static/api/v1/repository/file:list?repository=artifacts/static/docs&",
        "/artifacts/static/docs/?",
    ] {
        let (mut found, mut pages, mut token) = (Vec::new(), 0, String::new());
        loop {
            let page = mesh.api(&format!("{list}page_size=7&page_token={token}")).await;
            found.extend(names(&page).into_iter().map(str::to_owned));
            pages += 1;
            let Some(next) = page["next_page_token"].as_str() else { break };
            token = next.replace('/', "%2F");
        }
        assert_eq!((found.len(), pages), (100, 15), "{list}");
        assert!(found.is_sorted_by(|one, next| one < next), "{found:?}");
    }
}
