//! Commands take and show a format's repository as `static/docs`, and keep what releases meant by such a name.

use gossamer_tests::mesh::TestMesh;
use gossamer_tests::oci::Artifact;
use gossamer_tests::receiver::Receiver;
use gossamer_tests::tool;
use http::StatusCode;
use serde_json::{Value, json};

use crate::PROGRAMS;
use crate::sinks::{core_with_webhook, lane};

/// What a command has printed.
struct Said {
    out: String,
    error: String,
}

/// Runs a command in the mesh's directory, and expects it to succeed.
#[track_caller]
fn run(mesh: &TestMesh, command: &str) -> Said {
    let output = tool::output(mesh.command().args(command.split(' ')).current_dir(mesh.path("")));
    assert!(output.status.success(), "{command}: {output:?}");
    Said { out: String::from_utf8(output.stdout).unwrap(), error: String::from_utf8(output.stderr).unwrap() }
}

#[track_caller]
fn answer(mesh: &TestMesh, command: &str) -> Value {
    serde_json::from_str(&run(mesh, &format!("{command} --output json")).out).unwrap()
}

/// The field `key` of each element of `list`.
fn fields(list: &Value, key: &str) -> Value {
    list.as_array().unwrap().iter().map(|one| one[key].clone()).collect()
}

#[track_caller]
fn repositories(mesh: &TestMesh) -> Value {
    fields(&answer(mesh, "repo list")["repositories"], "name")
}

async fn push(mesh: &TestMesh, repository: &str) {
    mesh.push(repository, "1", &Artifact::file("a.txt", repository)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_take_and_show_short_names() {
    let mesh = TestMesh::start(PROGRAMS).await.plugin("static").await.plugin("pypi").await;
    std::fs::write(mesh.path("a.txt"), "a").unwrap();

    for name in ["static/docs", "docs", "artifacts/static/docs"] {
        let pushed = run(&mesh, &format!("push static --repo {name} a.txt"));
        assert_eq!(pushed.out, "/artifacts/static/docs/file/a.txt\n", "{name}");
    }
    run(&mesh, "repo set pypi/team --reserve demo");
    assert_eq!(repositories(&mesh), json!(["artifacts/pypi/team", "artifacts/static/docs"]));
    let listed = answer(&mesh, "repo list");
    assert_eq!(fields(&listed["repositories"], "short_name"), json!(["pypi/team", "static/docs"]));
    assert_eq!(run(&mesh, "repo list").out, "NAME         FORMAT\npypi/team    pypi\nstatic/docs  static\n");
    assert_eq!(run(&mesh, "repo keep artifacts/static/docs").out, "static/docs keeps all versions.\n");

    let copied = run(&mesh, &format!("import {} static/docs --dry-run", mesh.base())).out;
    assert!(copied.contains("\nstatic/docs/files "), "{copied}");
    run(&mesh, "backup saved --config core.toml");
    run(&mesh, "repo delete static/docs --yes");
    assert_eq!(repositories(&mesh), json!(["artifacts/pypi/team"]));
    let restored = run(&mesh, "restore saved --repository static/docs").out;
    assert!(restored.contains("repository: static/docs/files\n"), "{restored}");
    assert_eq!(repositories(&mesh), json!(["artifacts/pypi/team", "artifacts/static/docs"]));

    // A release has created this repository for `--repo static/old`, so a script goes on using it.
    run(&mesh, "push static --repo artifacts/static/static/old a.txt");
    let pushed = run(&mesh, "push static --repo static/old a.txt");
    assert_eq!(pushed.out, "/artifacts/static/static/old/file/a.txt\n");
    assert!(pushed.error.contains("write artifacts/static/old"), "{}", pushed.error);

    push(&mesh, "static/docs").await;
    let listed = run(&mesh, "repo list docs").out;
    assert!(listed.contains("\nartifacts/static/docs ") && listed.contains("\nstatic/docs "), "{listed}");
    let deleted = run(&mesh, "repo delete static/docs --yes");
    assert!(deleted.error.contains("write artifacts/static/docs"), "{}", deleted.error);
    let left = json!(["artifacts/pypi/team", "artifacts/static/docs", "artifacts/static/static/old"]);
    assert_eq!(repositories(&mesh), left);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_short_name_selects_the_events_of_all_parts() {
    let receiver = Receiver::start().await;
    receiver.answer(|_| (StatusCode::UNPROCESSABLE_ENTITY, None));
    let (mesh, sink) = core_with_webhook(&receiver.url(), json!({})).await;
    let nats = "nats = [{ name = 'bus', url = 'nats://127.0.0.1:1', repositories = ['npm/shop', '**'] }]\n";
    let config = std::fs::read_to_string(mesh.path("core.toml")).unwrap();
    std::fs::write(mesh.path("with-nats.toml"), format!("{nats}{config}")).unwrap();
    let checked = run(&mesh, "config check with-nats.toml").out;
    assert!(checked.contains("nats bus: `npm/shop` matches only images"), "{checked}");

    // No bundled format is called charts.
    for part in ["shop/files", "shop/index", "shop/old/files", "both/files"] {
        push(&mesh, &format!("artifacts/charts/{part}")).await;
    }
    push(&mesh, "charts/both").await;
    mesh.until("all are dead letters", async || lane(&mesh, &sink).await["dead"] == 5).await;

    for (name, expected) in [
        ("charts/shop", json!([1, 2])),
        ("artifacts/charts/shop", json!([1, 2])),
        ("charts/shop/index", json!([2])),
        ("artifacts/charts/shop/index", json!([2])),
        ("charts/both", json!([5])),
        ("artifacts/charts/both", json!([4])),
    ] {
        let events = answer(&mesh, &format!("events list --repository {name}"));
        assert_eq!(fields(&events["events"], "sequence"), expected, "{name}");
        let letters = answer(&mesh, &format!("events dead list --repository {name}"));
        assert_eq!(fields(&letters["letters"], "sequence"), expected, "{name}");
    }
    let first = answer(&mesh, "events tail --repository charts/shop --after 0 --count 1");
    assert_eq!(first["repository"], "artifacts/charts/shop/files");
    assert_eq!(
        answer(&mesh, "events dead list --repository charts/shop --limit 1")["next"],
        format!("{sink}/1")
    );
    let table = run(&mesh, "events list").out;
    assert!(table.contains(" charts/shop/index ") && !table.contains("artifacts/"), "{table}");
    // Scripts for earlier releases search this table for the stored name.
    assert!(run(&mesh, "events dead list").out.contains(" artifacts/charts/shop/index "));
    for command in ["events list", "events dead list"] {
        let warning = run(&mesh, &format!("{command} --repository charts/both")).error;
        assert!(warning.contains("write artifacts/charts/both"), "{warning}");
    }

    assert_eq!(answer(&mesh, "events dead delete --all --repository charts/shop"), json!({ "dropped": 2 }));
    assert_eq!(fields(&answer(&mesh, "events dead list")["letters"], "sequence"), json!([3, 4, 5]));
    assert_eq!(
        answer(&mesh, &format!("events replay --plugin {sink} --from 1 --repository charts/shop"))["replayed"],
        2
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_push_below_artifacts_creates_no_format() {
    let mesh = TestMesh::start(PROGRAMS).await;
    push(&mesh, "artifacts/team/app/web").await;

    let listed = &answer(&mesh, "ls")["repositories"];
    assert_eq!([&listed[0]["name"], &listed[0]["kind"]], ["artifacts/team/app/web", "image"]);
    assert_eq!(fields(&answer(&mesh, "ls artifacts/team/app/web")["entries"], "name"), json!(["1"]));
    assert_eq!(fields(&answer(&mesh, "repo list")["repositories"], "format"), json!(["oci"]));
    run(&mesh, "team create shop --own team/**");
    let owned = &answer(&mesh, "export")["teams"][0]["repositories"];
    assert!(owned.as_array().unwrap().contains(&json!("team/**")), "{owned}");
}

#[tokio::test(flavor = "multi_thread")]
async fn ls_reaches_the_last_page_and_get_replaces_no_file_unasked() {
    let mesh = TestMesh::start(PROGRAMS).await.plugin("static").await;
    run(&mesh, "team create shop");
    let tags: Vec<_> = (0..205).map(|number| number.to_string()).collect();
    for tag in &tags {
        mesh.push("shop/web", tag, &Artifact::file("a.txt", "a")).await;
    }
    assert_eq!(fields(&answer(&mesh, "ls shop/web")["entries"], "name"), json!(tags));
    assert_eq!(fields(&answer(&mesh, "ls shop")["repositories"], "name"), json!(["shop/web"]));

    mesh.put("/artifacts/static/shop/file/icons/a@2x%23.png", "stored").await;
    assert_eq!(fields(&answer(&mesh, "ls")["repositories"], "team"), json!(["shop", "shop"]));
    std::fs::write(mesh.path("a@2x#.png"), "local").unwrap();
    let get = "get static/shop icons/a@2x#.png";
    assert!(!tool::output(mesh.command().args(get.split(' ')).current_dir(mesh.path(""))).status.success());
    assert_eq!(std::fs::read(mesh.path("a@2x#.png")).unwrap(), b"local");
    run(&mesh, &format!("{get} --to ."));
    assert_eq!(std::fs::read(mesh.path("a@2x#.png")).unwrap(), b"stored");
    assert_eq!(answer(&mesh, "package delete static/shop icons/a@2x#.png")["deleted"], 1);
}
