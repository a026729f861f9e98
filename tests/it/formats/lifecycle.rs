//! The commands for promotion, snapshots and retention, and what a core adds to them: quotas, admission and rights.
//! `promises.rs` checks what they do for each package format.

use std::fs;

use gossamer_oci::files::Naming;
use gossamer_tests::mesh::TestMesh;
use gossamer_tests::oci::digest;
use gossamer_tests::rpms::Rpm;
use gossamer_tests::tool;
use reqwest::{Method, StatusCode};

use super::{CORE, World};
use crate::PROGRAMS;

async fn with_static(settings: &str) -> TestMesh {
    TestMesh::start_with(PROGRAMS, &format!("{settings}\n")).await.plugin("static").await
}

/// Runs a command in the mesh's directory. Returns whether it has succeeded, and all that it has said.
fn attempt(mesh: &TestMesh, command: &str) -> (bool, String) {
    let output = tool::output(mesh.command().args(command.split(' ')).current_dir(mesh.path("")));
    (output.status.success(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

#[track_caller]
pub(super) fn run(mesh: &TestMesh, command: &str) -> String {
    let (is_success, said) = attempt(mesh, command);
    assert!(is_success, "{command}: {said}");
    said.trim().to_owned()
}

#[track_caller]
pub(super) fn refuses(mesh: &TestMesh, command: &str, cause: &str) {
    let (is_success, said) = attempt(mesh, command);
    assert!(!is_success && said.contains(cause), "{command}: expected {cause:?} in: {said}");
}

fn file(repository: &str, name: &str) -> String {
    format!("/artifacts/static/{repository}/file/{name}")
}

/// None if the file is missing.
async fn content(mesh: &TestMesh, repository: &str, name: &str) -> Option<String> {
    let answer = mesh.get(&file(repository, name)).await;
    if answer.status() == StatusCode::NOT_FOUND {
        return None;
    }
    assert_eq!(answer.status(), StatusCode::OK);
    Some(answer.text().await.unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn retention_can_be_set_before_the_first_upload() {
    let mesh = with_static("").await;
    let said = run(&mesh, "repo keep static/nightly");
    assert!(said.contains("keeps all versions.") && said.contains("does not exist yet"), "{said}");
    assert!(run(&mesh, "repo keep static/nightly 1").contains("has nothing yet"));
    assert!(run(&mesh, "repo keep static/nightly").ends_with("keeps the last 1 versions."));

    for name in ["app-1.2", "app-1.3"] {
        mesh.put(&file("nightly", name), name).await;
    }
    mesh.eventually(&file("nightly", "app-1.2"), StatusCode::NOT_FOUND).await;
    assert_eq!(run(&mesh, "repo keep static/nightly 1 --dry-run").lines().count(), 1);
    assert!(content(&mesh, "nightly", "app-1.3").await.is_some());
}

#[tokio::test(flavor = "multi_thread")]
async fn nobody_changes_a_snapshot_and_a_refused_promotion_changes_nothing() {
    let mesh = with_static("").await;
    for (repository, name, content) in [("new", "a", "1"), ("new", "b", "2"), ("old", "b", "0")] {
        mesh.put(&file(repository, name), content).await;
    }
    refuses(&mesh, "repo promote static/new static/old", "--force");
    refuses(&mesh, "repo promote static/new static/old a missing", "\"missing\"");
    assert_eq!(content(&mesh, "old", "a").await, None);

    run(&mesh, "repo snapshot static/old static/then");
    run(&mesh, "repo promote static/new static/old --force");
    assert_eq!(content(&mesh, "old", "b").await.unwrap(), "2");
    let files = "/v2/artifacts/static/then/files";
    for (method, path) in [
        (Method::PUT, file("then", "a")),
        (Method::DELETE, file("then", "b")),
        (Method::DELETE, format!("{files}/manifests/{}", Naming::Md5.tag("b"))),
        (Method::DELETE, format!("{files}/blobs/{}", digest(b"0"))),
        (Method::PUT, format!("{files}/manifests/other")),
        (Method::DELETE, "/v2/artifacts/static/then/gossamer.snapshot/manifests/frozen".to_owned()),
        (Method::PUT, "/v2/artifacts/static/old/gossamer.snapshot/manifests/frozen".to_owned()),
    ] {
        let body = if method == Method::PUT { "1" } else { "" };
        let answer = mesh.request(method.clone(), &path).body(body).send().await.unwrap();
        assert_eq!(answer.status(), StatusCode::CONFLICT, "{method} {path}");
    }
    refuses(&mesh, "repo promote static/new static/then a", "is a snapshot");
    refuses(&mesh, "repo keep static/then 1", "is a snapshot");
    refuses(&mesh, "repo snapshot static/new static/then", "exists");
    refuses(&mesh, "repo delete-snapshot static/old", "404");
    assert_eq!(content(&mesh, "then", "b").await.unwrap(), "0");

    run(&mesh, "repo delete-snapshot static/then");
    mesh.put(&file("then", "a"), "1").await;
    assert_eq!(content(&mesh, "then", "b").await, None);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_quota_is_named_to_who_uploads_or_promotes() {
    let quotas = "registry.quotas = [{ below = 'artifacts/static/full', tags = 1 }, { below = 'artifacts/yum/full', tags = 1 }]";
    let mesh = with_static(quotas).await.plugin("yum").await;
    for name in ["a", "b"] {
        mesh.put(&file("new", name), name).await;
    }
    refuses(&mesh, "repo promote static/new static/full", "the quota of 1 tags");
    assert_eq!(mesh.get("/artifacts/static/full/").await.status(), StatusCode::NOT_FOUND);
    mesh.put(&file("full", "a"), "a").await;
    let refusal = mesh.request(Method::PUT, &file("full", "b")).body("b").send().await.unwrap();
    assert_eq!(refusal.status(), StatusCode::FORBIDDEN);
    assert!(refusal.text().await.unwrap().contains("the quota of 1 tags"));

    // The package fits, and its metadata needs no quota.
    let rpms = ["1.0", "2.0"].map(|version| Rpm::new("demo", version));
    rpms.iter().for_each(|rpm| fs::write(mesh.path(rpm.file()), &rpm.content).unwrap());
    run(&mesh, &format!("push yum --repo new {}", rpms[0].file()));
    run(&mesh, "repo promote yum/new yum/full");
    run(&mesh, "repo snapshot yum/full yum/then");
    refuses(&mesh, &format!("push yum --repo full {}", rpms[1].file()), "the quota of 1 tags");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_that_takes_several_commits_is_checked_as_a_whole() {
    // All files have the same 100 kB, which count once. Their manifests have between 100 and 200 kB together.
    let quotas = "registry.quotas = [
        { below = 'artifacts/static/few', tags = 259 },
        { below = 'artifacts/static/small', bytes = 200_000 },
        { below = 'artifacts/static/exact', tags = 260, manifests = 260, bytes = 300_000 },
    ]";
    let mut mesh = with_static(quotas).await;
    fs::create_dir(mesh.path("new")).unwrap();
    for number in 1..=260 {
        fs::write(mesh.path(format!("new/{number}")), vec![0; 100_000]).unwrap();
    }
    run(&mesh, "push static --repo new new");
    assert_nothing_is_copied(&mesh, "few", "quota of 259 tags").await;
    assert_nothing_is_copied(&mesh, "small", "quota of 200000 bytes").await;
    // Its marks are tags, too.
    refuses(&mesh, "repo snapshot static/new static/exact", "quota of 260");
    run(&mesh, "repo promote static/new static/exact 1");
    run(&mesh, "repo promote static/new static/exact");
    // The last tag belongs to the last commit.
    let last = (1..=260).max_by_key(|number: &u32| Naming::Md5.tag(&number.to_string())).unwrap();
    assert!(content(&mesh, "exact", &last.to_string()).await.is_some());

    // The policy comes only now, because it makes each check ten times as slow.
    let policy = format!(
        r#"package admission
        output := {{"action": "deny", "reason": "not this one"}} if {{
            contains(input.access.repository, "/guarded/")
            input.access.artifact.layers[0].annotations["org.opencontainers.image.title"] == "{last}"
        }} else := {{"action": "forward"}}"#
    );
    fs::write(mesh.path("admission.rego"), policy).unwrap();
    mesh.set_settings(&format!("admission.policy = {:?}\n", mesh.path("admission.rego")));
    mesh.core().stop();
    mesh.start_core();
    mesh.until_instances("static", 1).await;
    let cause = format!("\"{last}\": refused by the admission policy: not this one");
    assert_nothing_is_copied(&mesh, "guarded", &cause).await;
    run(&mesh, "repo promote static/new static/guarded 1");
}

async fn assert_nothing_is_copied(mesh: &TestMesh, target: &str, cause: &str) {
    for command in ["promote --dry-run", "promote", "snapshot"] {
        refuses(mesh, &format!("repo {command} static/new static/{target}"), cause);
    }
    assert!(!mesh.api("/v2/_catalog").await.to_string().contains(target), "{target}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_rule_of_a_pattern_spares_a_snapshot() {
    let mesh = with_static("").await;
    let [old, new] = ["app-1.1", "app-1.2"];
    for name in [old, new] {
        mesh.put(&file("now", name), name).await;
    }
    run(&mesh, "repo snapshot static/now static/then");
    run(&mesh, "repo keep static/** 1 --yes");
    mesh.eventually(&file("now", old), StatusCode::NOT_FOUND).await;
    run(&mesh, "gc --grace-seconds 0");
    for (repository, name) in [("now", new), ("then", old), ("then", new)] {
        assert!(content(&mesh, repository, name).await.is_some(), "{repository} {name}");
    }
}

#[test]
fn dnf_and_pip_install_from_snapshots_promotions_and_what_retention_leaves() {
    let Some(world) = World::new(&["dnf"]).and_then(World::with_python) else { return };
    let world = world.with_core("", &["yum", "pypi"]);
    for version in ["1.8", "2.0"] {
        world.rpm(version, "demo", version);
        world.wheel(version, "demo", version);
    }
    let twine = "COLUMNS=300 twine upload -u ada -p a-long-password --repository-url http://127.0.0.1:5000/artifacts/pypi";
    world.sh(&format!("gossamer push yum --repo new 1.8; {twine}/new/ 1.8/*.whl"));
    world.refuses("GOSSAMER_TOKEN=bob:a-long-password gossamer repo promote yum/new yum/stable", "403");
    assert_eq!(world.status("", "/artifacts/yum/stable/repo/demo-1.8-1.noarch.rpm"), "404");

    world.sh("for plugin in yum pypi; do gossamer repo snapshot $plugin/new $plugin/then; done");
    world.refuses("gossamer push yum --repo then 2.0", "is a snapshot");
    world.refuses(&format!("{twine}/then/ 2.0/*.whl"), "is a snapshot");
    world
        .sh(&format!("dnf -y --nogpgcheck --repofrompath=r,{CORE}/artifacts/yum/then/repo install demo-1.8"));
    world.sh(&format!("pip install --index-url {CORE}/artifacts/pypi/then/simple/ demo==1.8"));

    world.sh(&format!("gossamer push yum --repo new 2.0; {twine}/new/ 2.0/*.whl"));
    for plugin in ["yum", "pypi"] {
        world.sh(&format!("gossamer repo promote {plugin}/new {plugin}/stable 'demo-1.8*'"));
        world.sh(&format!("gossamer repo keep {plugin}/new 1"));
    }
    let versions = |name: &str| {
        let dnf = format!(
            "dnf -q --refresh --repofrompath=r,{CORE}/artifacts/yum/{name}/repo repoquery --qf '%{{version}}'"
        );
        let pip = format!("pip index versions demo --index-url {CORE}/artifacts/pypi/{name}/simple/");
        world.sh(&format!("echo $({dnf}) / $({pip} | sed -n 's/Available versions: //p')"))
    };
    assert_eq!(["new", "stable"].map(versions), ["2.0 / 2.0", "1.8 / 1.8"]);
}
