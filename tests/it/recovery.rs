//! Cores, plugins and databases that go back in time: no event id is used twice, none is skipped, and plugins agree
//! with the registry again.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::read_to_string;
use std::process::Command;

use flate2::read::MultiGzDecoder;
use gossamer_test_stores::{Postgres, S3};
use gossamer_tests::mesh::TestMesh;
use gossamer_tests::oci::{self, Artifact};
use gossamer_tests::process::Process;
use gossamer_tests::python::Distribution;
use gossamer_tests::receiver::Receiver;
use gossamer_tests::rpms::Rpm;
use gossamer_tests::{tool, wait};
use reqwest::Method;
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::events::{handled, listed};
use crate::events_owners::{artifact, join};
use crate::sidecar;
use crate::sinks::{add_webhook, core_with_webhook};
use crate::stores::shared;
use crate::{PROGRAMS, core};

const YUM: &str = "/artifacts/yum/tools/repo";

fn process<'a>(mesh: &'a mut TestMesh, node: &str) -> &'a mut Process {
    if node == "core" { mesh.core() } else { mesh.process(node) }
}

fn copy(mesh: &TestMesh, from: &str, to: &str) {
    assert!(Command::new("cp").arg("-a").args([mesh.path(from), mesh.path(to)]).status().unwrap().success());
}

/// Copies the directory of a running node at one instant, as a snapshot of its disk does.
fn snapshot(mesh: &mut TestMesh, node: &str, name: &str) {
    process(mesh, node).freeze();
    copy(mesh, node, name);
    process(mesh, node).signal(Signal::CONT);
}

/// Stops the node, and replaces its directory.
fn restore(mesh: &mut TestMesh, node: &str, name: &str) {
    process(mesh, node).stop();
    fs::remove_dir_all(mesh.path(node)).unwrap();
    copy(mesh, name, node);
}

/// Pushes a static file without the plugin.
async fn push_at(mesh: &TestMesh, base: &str, name: &str) {
    let tag = hex::encode(<md5::Md5 as md5::Digest>::digest(name));
    oci::push(mesh.client(), base, "artifacts/static/docs/files", &tag, &Artifact::file(name, name)).await;
}

async fn push(mesh: &TestMesh, names: &[&str]) {
    for name in names {
        push_at(mesh, &mesh.base(), name).await;
    }
}

async fn until_listed(mesh: &TestMesh, names: &[&str]) {
    mesh.until("the files are listed", async || wait::equal(listed(mesh).await, names)).await;
    mesh.until("their events arrived", async || {
        names.iter().all(|name| handled(mesh).iter().any(|known| known == name))
    })
    .await;
}

/// Waits for events with this many manifests, and returns their ids, of which each has exactly one.
async fn until_received(mesh: &TestMesh, receiver: &Receiver, count: usize) -> BTreeSet<String> {
    let events = || {
        receiver
            .taken()
            .into_iter()
            .map(|one| (one.json()["subject"].to_string(), one.header("webhook-id").to_owned()))
    };
    mesh.until("the webhook has every event", async || events().collect::<BTreeMap<_, _>>().len() == count)
        .await;
    let pairs: BTreeSet<_> = events().collect();
    let ids: BTreeSet<_> = events().map(|(_, id)| id).collect();
    assert_eq!((pairs.len(), ids.len()), (count, count), "{pairs:#?}");
    ids
}

fn tail(mesh: &TestMesh) -> Process {
    let mut command = mesh.command();
    command.args(["events", "tail", "--after", "0", "--output", "json"]);
    Process::start(command.stdout(File::create(mesh.path("tail")).unwrap()), &mesh.path("tail.log"))
}

async fn until_tailed(mesh: &TestMesh, ids: BTreeSet<String>) {
    let printed = || {
        let text = fs::read_to_string(mesh.path("tail")).unwrap();
        let lines = text.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
        lines.map(|event| event["id"].as_str().unwrap().to_owned()).collect::<Vec<_>>()
    };
    mesh.until("every event is printed", async || BTreeSet::from_iter(printed()) == ids).await;
    assert_eq!(printed().len(), ids.len(), "none is printed twice");
}

async fn until_uploaded(mesh: &TestMesh, name: &str) {
    let rpm = Rpm::new(name, "1.0");
    let put = || mesh.request(Method::PUT, &format!("{YUM}/{}", rpm.file())).body(rpm.content.clone()).send();
    mesh.until("the plugin takes a package", async || put().await.unwrap().status().is_success()).await;
}

/// The packages in the metadata, which cores serve without asking the plugin.
async fn published(mesh: &TestMesh) -> Option<Vec<String>> {
    let repomd = mesh.get(&format!("{YUM}/repodata/repomd.xml")).await.text().await.ok()?;
    let primary = repomd.split('"').find(|part| part.ends_with("primary.xml.gz"))?;
    let packed = mesh.get(&format!("{YUM}/{primary}")).await.bytes().await.ok()?;
    let text = read_to_string(MultiGzDecoder::new(&*packed)).ok()?;
    let names = text.split("<name>").skip(1).filter_map(|rest| Some(rest.split_once('<')?.0.to_owned()));
    Some(names.collect::<BTreeSet<_>>().into_iter().collect())
}

async fn until_published(mesh: &TestMesh, names: &[&str]) {
    mesh.until(&format!("{names:?} are published"), async || {
        published(mesh).await.is_some_and(|found| found == names)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_core_that_is_restored_twice_reuses_no_id_and_its_readers_follow() {
    let receiver = Receiver::start().await;
    let mut mesh = core_with_webhook(&receiver.url(), json!({})).await.0.plugin("static").await;
    let _tail = tail(&mesh);
    push(&mesh, &["a"]).await;
    snapshot(&mut mesh, "core", "copy");
    push(&mesh, &["b", "c"]).await;
    until_listed(&mesh, &["a", "b", "c"]).await;
    until_tailed(&mesh, until_received(&mesh, &receiver, 3).await).await;

    restore(&mut mesh, "core", "copy");
    mesh.start_core();
    until_listed(&mesh, &["a"]).await;
    push(&mesh, &["d"]).await;
    until_listed(&mesh, &["a", "d"]).await;
    until_tailed(&mesh, until_received(&mesh, &receiver, 4).await).await;

    // The log grows past its old head before the plugin returns.
    mesh.process("static-1").stop();
    restore(&mut mesh, "core", "copy");
    mesh.start_core();
    push(&mesh, &["e", "f", "g"]).await;
    mesh.restart_plugin("static", "static-1").await;
    until_listed(&mesh, &["a", "e", "f", "g"]).await;
    until_tailed(&mesh, until_received(&mesh, &receiver, 7).await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn yum_metadata_equals_the_registry_whichever_side_is_restored() {
    let mut mesh = core().await.plugin("yum").await;
    for (name, node) in [("a", "yum-1"), ("b", "core"), ("c", "yum-1")] {
        until_uploaded(&mesh, name).await;
        snapshot(&mut mesh, node, &format!("after-{name}"));
    }
    restore(&mut mesh, "yum-1", "after-a");
    mesh.restart_plugin("yum", "yum-1").await;
    until_uploaded(&mesh, "d").await;
    until_published(&mesh, &["a", "b", "c", "d"]).await;

    for (copy, name) in [("after-c", "e"), ("after-a", "f")] {
        restore(&mut mesh, "yum-1", copy);
        restore(&mut mesh, "core", "after-b");
        mesh.start_core();
        mesh.restart_plugin("yum", "yum-1").await;
        until_uploaded(&mesh, name).await;
        until_published(&mesh, &["a", "b", name]).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_page_that_the_registry_has_lost_is_written_again() {
    const PROJECT: &str = "/v2/artifacts/pypi/team/hello";
    let mut mesh = core().await.plugin("pypi").await;
    let wheel = Distribution::wheel("hello", "1.0", &[]);
    let (content_type, form) = wheel.form();
    let upload = mesh.request(Method::POST, "/artifacts/pypi/team/").header("content-type", content_type);
    upload.body(form).send().await.unwrap().error_for_status().unwrap();
    let is_shown = async |mesh: &TestMesh| {
        mesh.get("/artifacts/pypi/team/simple/hello/").await.text().await.unwrap().contains(&wheel.file)
    };

    // The copy has the deletion, but not the page that the plugin writes for it.
    mesh.process("pypi-1").stop();
    let tags = mesh.api(&format!("{PROJECT}/tags/list")).await;
    let file = format!("{PROJECT}/manifests/{}", tags["tags"][0].as_str().unwrap());
    mesh.request(Method::DELETE, &file).send().await.unwrap().error_for_status().unwrap();
    assert!(is_shown(&mesh).await);
    snapshot(&mut mesh, "core", "copy");
    mesh.restart_plugin("pypi", "pypi-1").await;
    mesh.until("the page is written", async || !is_shown(&mesh).await).await;

    mesh.process("pypi-1").stop();
    restore(&mut mesh, "core", "copy");
    mesh.start_core();
    mesh.restart_plugin("pypi", "pypi-1").await;
    mesh.until("the page is written again", async || !is_shown(&mesh).await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_program_of_a_sidecar_gets_the_same_ids_as_a_webhook() {
    if tool::find("python3").is_none() {
        return;
    }
    let receiver = Receiver::start().await;
    let (mut mesh, _) = core_with_webhook(&receiver.url(), json!({})).await;
    // The copy does not know the plugin at all.
    snapshot(&mut mesh, "core", "copy");
    sidecar::start(&mut mesh, "notes", "notes-1").await;
    let push = async |mesh: &TestMesh, count: usize| {
        mesh.push("artifacts/notes/book", "latest", &sidecar::note(&count.to_string())).await;
        let ids = until_received(mesh, &receiver, count).await;
        mesh.until("the program has these ids", async || {
            let events: Vec<Value> =
                mesh.get("/artifacts/notes/events").await.json().await.unwrap_or_default();
            ids == events.iter().map(|event| event["id"].as_str().unwrap().to_owned()).collect()
        })
        .await;
    };
    push(&mesh, 1).await;
    restore(&mut mesh, "core", "copy");
    mesh.start_core();
    push(&mesh, 2).await;
}

/// Pushes the event with this sequence, and waits until the recorder's table has each up to it, once and in order.
async fn record(mesh: &TestMesh, sequence: i64) {
    let tag = format!("v{sequence}");
    mesh.push("team/app", &tag, &artifact(&tag)).await;
    let recorded = || {
        let tables = rusqlite::Connection::open(mesh.path("one/plugin.db"))?;
        let mut select = tables.prepare("SELECT sequence FROM recorded ORDER BY entry")?;
        select.query_map([], |row| row.get(0))?.collect::<Result<Vec<i64>, _>>()
    };
    mesh.until("the event is recorded", async || recorded().is_ok_and(|all| all.contains(&sequence))).await;
    assert_eq!(recorded().unwrap(), Vec::from_iter(1..=sequence));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restored_or_emptied_plugin_gets_the_events_that_it_lacks_and_a_restarted_one_none() {
    let starts =
        |mesh: &TestMesh| fs::read_to_string(mesh.path("recorded")).unwrap().matches(" start ").count();
    let mut mesh = core().await;
    join(&mut mesh, "one", &[]).await;
    record(&mesh, 1).await;
    mesh.process("one").kill();
    join(&mut mesh, "one", &[]).await;
    record(&mesh, 2).await;
    mesh.core().kill();
    mesh.start_core();
    record(&mesh, 3).await;
    assert_eq!(starts(&mesh), 1, "restarts begin no tenure");

    snapshot(&mut mesh, "one", "copy");
    record(&mesh, 4).await;
    for sequence in [5, 6] {
        restore(&mut mesh, "one", "copy");
        join(&mut mesh, "one", &[]).await;
        record(&mesh, sequence).await;
    }
    mesh.process("one").stop();
    mesh.core().stop();
    for file in ["plugin.db", "plugin.db-wal", "plugin.db-shm"].map(|name| mesh.path("one").join(name)) {
        assert!(!file.exists() || fs::remove_file(file).is_ok());
    }
    mesh.start_core();
    join(&mut mesh, "one", &[]).await;
    record(&mesh, 7).await;
    assert_eq!(starts(&mesh), 4);
}

#[tokio::test(flavor = "multi_thread")]
async fn cores_whose_database_goes_back_under_them_skip_no_event() {
    let Some(postgres) = Postgres::shared() else { return };
    let receiver = Receiver::start().await;
    let (url, s3) = (postgres.database(), S3::start());
    let mut mesh = TestMesh::start_with(PROGRAMS, &shared(&url, &s3)).await.plugin("static").await;
    add_webhook(&mesh, &receiver.url(), json!({})).await;
    mesh.start_further_core("second").await;
    let (bases, _tail) = ([mesh.base(), mesh.further_core("second").base()], tail(&mesh));
    let push_in_turn = async |names: &[&str]| {
        for (name, base) in names.iter().zip(bases.iter().cycle()) {
            push_at(&mesh, base, name).await;
        }
    };
    let administer = |statements: &[&str]| {
        for statement in statements {
            postgres.ask("postgres", &statement.replace("{db}", url.rsplit('/').next().unwrap()));
        }
    };
    push_in_turn(&["a", "b"]).await;
    administer(&[
        "ALTER DATABASE {db} ALLOW_CONNECTIONS false",
        "SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity WHERE datname = '{db}'",
        "CREATE DATABASE {db}_standby TEMPLATE {db}",
        "ALTER DATABASE {db} ALLOW_CONNECTIONS true",
    ]);
    until_ready(&mesh, &bases).await;
    push_in_turn(&["c", "d", "e"]).await;
    until_listed(&mesh, &["a", "b", "c", "d", "e"]).await;
    until_tailed(&mesh, until_received(&mesh, &receiver, 5).await).await;

    administer(&["DROP DATABASE {db} WITH (FORCE)", "ALTER DATABASE {db}_standby RENAME TO {db}"]);
    until_ready(&mesh, &bases).await;
    push_in_turn(&["f", "g", "h", "i"]).await;
    until_listed(&mesh, &["a", "b", "f", "g", "h", "i"]).await;
    until_tailed(&mesh, until_received(&mesh, &receiver, 9).await).await;
}

/// Waits until the cores write to their database again.
async fn until_ready(mesh: &TestMesh, bases: &[String]) {
    for base in bases {
        let write = || mesh.client().post(format!("{base}/v2/probe/blobs/uploads/")).send();
        mesh.until("the core has reconnected", async || write().await.unwrap().status().is_success()).await;
    }
}
