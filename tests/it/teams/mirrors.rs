//! yum, ostree and mirror take their settings as all other repositories do.

use gossamer_test_stores::{Reply, Upstream};
use gossamer_tests::rpms::Rpm;

use super::*;

const KINDS: [&str; 3] = ["yum", "ostree", "mirror"];
const LOGIN: &str = "--upstream-allow 127.0.0.1 --upstream-user ada --upstream-password-file password";

async fn mesh() -> TestMesh {
    let mut mesh = TestMesh::start_private(PROGRAMS, "", "").await;
    for kind in KINDS {
        mesh = mesh.plugin(kind).await;
    }
    std::fs::write(mesh.path("password"), "one").unwrap();
    mesh
}

fn apply(admin: &Person<'_>, text: &str) -> String {
    std::fs::write(admin.mesh.path("file.toml"), text).unwrap();
    admin.run("apply -f file.toml --prune --yes")
}

#[tokio::test(flavor = "multi_thread")]
async fn repo_set_makes_a_mirror_of_a_private_upstream() {
    let mesh = mesh().await;
    let admin = Person::admin(&mesh);
    let rpm = Rpm::new("tool", "1.0");
    let upload = admin.request(Method::PUT, &format!("/artifacts/yum/own/repo/{}", rpm.file()));
    upload.body(rpm.content.clone()).send().await.unwrap().error_for_status().unwrap();
    let url = format!("{}/artifacts/yum/own/repo/", mesh.base());
    std::fs::write(mesh.path("token"), ADMIN_TOKEN).unwrap();
    let upstream = format!("--upstream {url} --upstream-allow 127.0.0.1 --upstream-token-file token");
    admin.is_refused(&format!("repo set yum/own {upstream}"), "a mirror deletes");
    admin.is_refused(&format!("repo set yum/base --upstream {url}"), "--upstream-allow");

    let answer = admin.json(&format!("repo set yum/base {upstream}"));
    assert!(answer["warnings"].to_string().contains("`gossamer yum sync yum/base`"), "{answer}");
    admin.run("yum sync yum/base");
    admin.run(&format!("repo set yum/hourly {upstream} --refresh 1h"));
    for name in ["base", "hourly"] {
        let path = format!("/artifacts/yum/{name}/repo/{}", rpm.file());
        mesh.until("the package is mirrored", async || admin.status(Method::GET, &path).await == 200).await;
    }

    admin.run("team create shop");
    let dev = admin.add_user("dev");
    admin.run("team add shop user/dev --role developer");
    for kind in KINDS {
        dev.is_refused(&format!("repo set {kind}/shop --upstream http://localhost:1/a/"), "lacks");
        assert_eq!(admin.json(&format!("repo show {kind}/shop"))["revision"], "");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_export_has_whole_mirrors_and_a_released_one_changes_none() {
    let (first, second) = tokio::join!(mesh(), mesh());
    let [admin, elsewhere] = [&first, &second].map(Person::admin);
    let upstream = Upstream::start();
    upstream.handle(
        |asked, reply| if asked.header("authorization").is_some() { reply } else { Reply::status(401) },
    );
    let root = upstream.url("");
    let origin = root.trim_end_matches('/');
    let mut released = String::new();
    for (kind, option) in KINDS.into_iter().zip(["extra_files=a,b", "refs=a,b", "exclusions=*.iso"]) {
        let set = admin.json(&format!(
            "repo set {kind}/base --upstream {origin}/base/ {LOGIN} --refresh 6h --option {option}"
        ));
        assert!(set["tried"].is_object() && set["tried"]["failure"].is_null(), "{set}");
        let login = admin.json(&format!("repo set {kind}/base --upstream {root} {LOGIN}"));
        assert_eq!(login["settings"], set["settings"]);
        assert!(admin.run(&format!("repo show {kind}/base")).contains(option));
        let entries = admin.json(&format!("activity --repository {kind}/base --action configure"));
        assert_eq!(entries["entries"][0]["after"], set["settings"]);
        admin.is_refused(&format!("repo set {kind}/base --reserve a"), kind);
        admin.is_refused(&format!("repo set {kind}/base --option a=b"), "has no option a");
        admin.is_refused(&format!("repo set {kind}/base --upstream http://localhost:1"), "add the path");
        let of_root = admin.json(&format!("repo set {kind}/root --upstream {root} {LOGIN}"));
        assert_eq!(of_root["settings"]["upstream"], root);
        released += &format!(
            "[[repositories]]\nname = '{kind}/base'\nupstream = {{ url = '{origin}', allow = ['127.0.0.1'] }}\n"
        );
    }
    admin.run(&format!("repo set mirror/part --upstream {origin} {LOGIN}"));
    admin.run(&format!("repo set mirror/part --upstream {origin}/a --destination a"));
    let part = first.api("/artifacts/mirror/api/v1/repository?repository=artifacts/mirror/part").await;
    assert_eq!(part["properties"]["mirror_configs"].as_array().unwrap().len(), 2, "the root stays: {part}");
    for (url, directory) in [("rsync://127.0.0.1:1/a", "a"), ("rsync://127.0.0.1:1/b", "b")] {
        admin.run(&format!(
            "repo set mirror/two --upstream {url} --destination {directory} --upstream-allow 127.0.0.1"
        ));
    }
    admin.run(&format!("repo set mirror/two --upstream {origin} {LOGIN}"));
    let exported = admin.run("export");
    assert!(apply(&admin, &exported).contains("Nothing to change"));

    let settings = |person: &Person<'_>, name| {
        KINDS.map(|kind| person.json(&format!("repo show {kind}/{name}"))["settings"].take())
    };
    let before = ["base", "root"].map(|name| settings(&admin, name));
    apply(&admin, &released);
    assert_eq!(["base", "root"].map(|name| settings(&admin, name)), before);
    // `apply` refuses a file without any resource.
    elsewhere.run("team create shop");
    let empty = elsewhere.run("export");
    apply(&elsewhere, &released);
    assert!(settings(&elsewhere, "base").iter().all(|settings| settings["upstream"].is_null()));

    for file in [&empty, &exported, &empty] {
        apply(&elsewhere, file);
        assert_eq!(without_stamp(&elsewhere.run("export")), without_stamp(file));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_resource_with_only_defaults_creates_its_repository() {
    let mesh = mesh().await.plugin("pypi").await.plugin("npm").await.plugin("static").await;
    let admin = Person::admin(&mesh);
    for kind in KINDS.into_iter().chain(["pypi", "npm", "static"]) {
        let path = format!("/api/v1/repository-settings/artifacts/{kind}/new");
        admin.request(Method::PUT, &path).json(&json!({})).send().await.unwrap().error_for_status().unwrap();
        assert!(admin.run("repo list").contains(&format!("{kind}/new")), "{kind}");
        let entries = admin.json(&format!("activity --repository {kind}/new --action configure"));
        assert_eq!(entries["entries"][0]["after"], admin.json(&format!("repo show {kind}/new"))["settings"]);
    }
    for path in ["/artifacts/yum/new/repo/repodata/repomd.xml", "/artifacts/ostree/new/repo/config"] {
        assert_eq!(admin.status(Method::GET, path).await, 200, "{path}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_brings_back_a_missing_resource_and_its_readers_only_on_request() {
    let mesh = mesh().await.plugin("npm").await;
    let admin = Person::admin(&mesh);
    let upstream = Upstream::start();
    for name in ["yum/base", "npm/base"] {
        admin.run(&format!("repo set {name} --upstream {} {LOGIN} --readers anonymous", upstream.url("a/")));
    }
    admin.push("shop/web", "1", "").await;
    admin.run("repo keep shop/web --older-than 30d --yes");
    admin.run("repo set shop/web --readers anonymous");
    admin.run("backup backups --config core.toml");
    for name in ["yum/base", "npm/base", "shop/web"] {
        let resource = || {
            let mut resource = admin.json(&format!("repo show {name}"))["resource"].take();
            ["readers", "upstream", "keep"].map(|key| resource[key].take())
        };
        let mut expected = resource();
        for flag in [" --with-readers", ""] {
            admin.run(&format!("repo delete {name} --yes"));
            admin.run(&format!("restore backups --repository {name}{flag}"));
            assert_eq!(resource(), expected, "{name}{flag}");
            expected[0] = Value::Null;
        }
        admin.run(&format!("restore backups --repository {name} --with-readers"));
        assert_eq!(resource(), expected, "{name}");
    }
}
