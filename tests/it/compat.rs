//! What the releases stored opens whole, and what a newer one stored is refused. The data is in `tests/compat`.

mod additions;
mod packages;
mod recording;
mod resources;
mod served;

use std::fs;
use std::io::Read as _;
use std::sync::atomic::{AtomicBool, Ordering};

use gossamer_identity::{EvictionsFile, Identity, JoinToken, LedgerFile};
use gossamer_test_stores::{Postgres, S3};
use gossamer_tests::process::Process;
use gossamer_tests::rpms::Rpm;
use gossamer_tests::{oci, wait};
use reqwest::Client;
use serde_json::Value;

use self::recording::{C51F357, RAC0FD97B, RELEASES, Recording, Release, files};

/// The recorded upload has been idle for years.
const KEEP_UPLOADS: &str = "limits = { upload_idle_seconds = 1_000_000_000 }";

#[tokio::test(flavor = "multi_thread")]
async fn a_released_mesh_on_sqlite_and_files_opens_whole() {
    drop(opens_whole(&Recording::unpack(C51F357, "sqlite"), &format!("registry.{KEEP_UPLOADS}\n")).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_released_mesh_on_postgresql_and_a_bucket_opens_whole() {
    let Some(postgres) = Postgres::shared() else { return };
    let (mesh, _, _s3, stores) = on_postgres(C51F357, postgres);
    drop(opens_whole(&mesh, &stores).await);
}

#[test]
fn no_core_migrates_a_catalog_that_an_older_one_still_reads() {
    let Some(postgres) = Postgres::shared() else { return };
    let (mesh, database, _s3, stores) = on_postgres(RAC0FD97B, postgres);
    let recorded = mesh.read("core-1.toml");
    let without_cache = recorded.lines().filter(|line| !line.starts_with("caches"));
    mesh.write("new.toml", &format!("{stores}{}", without_cache.collect::<Vec<_>>().join("\n")));
    let is_running = AtomicBool::new(true);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            while is_running.load(Ordering::Relaxed) {
                postgres.ask(&database, "SELECT max(revision) FROM resources");
                std::thread::sleep(std::time::Duration::from_millis(200));
            }
        });
        let mut core = mesh.start("core --config new.toml");
        let status = core.wait();
        is_running.store(false, Ordering::Relaxed);
        assert!(!status.success() && core.logged().contains("an older core still runs"));
    });
    assert_eq!(postgres.ask(&database, "SELECT max(version) FROM schema_version"), "16");
}

/// The recording, with the URL of its database, its bucket, and the settings for both.
fn on_postgres(release: Release, postgres: &Postgres) -> (Recording, String, S3, String) {
    let (mesh, database, s3) = (Recording::unpack(release, "postgres"), postgres.database(), S3::start());
    postgres.ask(&database, &format!("\\i {}", mesh.path("catalog.sql").display()));
    fs::rename(mesh.path("bucket/mesh"), s3.bucket().join("mesh")).unwrap();
    let stores = crate::stores::shared(&database, &s3).replacen('{', &format!("{{ {KEEP_UPLOADS},"), 1);
    (mesh, database, s3, stores)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_released_core_is_backed_up_whole_without_being_migrated() {
    let mesh = Recording::unpack(C51F357, "sqlite");
    restores_whole(&mesh, "").await;
    let catalog = rusqlite::Connection::open(mesh.path("original/registry/catalog.db")).unwrap();
    assert_eq!(catalog.query_row("PRAGMA user_version", [], |row| row.get::<_, i64>(0)).unwrap(), 7);

    let Some(postgres) = Postgres::shared() else { return };
    let (mesh, database, _s3, stores) = on_postgres(C51F357, postgres);
    restores_whole(&mesh, &stores).await;
    assert_eq!(postgres.ask(&database, "SELECT max(version) FROM schema_version"), "4");
}

async fn restores_whole(mesh: &Recording, settings: &str) {
    mesh.write("original.toml", &format!("{settings}{}", mesh.read("core-1.toml")));
    mesh.run("backup backups --config original.toml");
    fs::rename(mesh.path("core-1"), mesh.path("original")).unwrap();
    mesh.run("restore backups --config core-1.toml --age-key original/backup.key");
    let _core = mesh.start_core("");
    let _plugins = mesh.start_plugins().await;
    mesh.assert_same_answers().await;
}

/// Returns the plugins and the core, which still run.
async fn opens_whole(mesh: &Recording, settings: &str) -> Vec<Process> {
    let client = Client::new();
    let get = async |path: &str| client.get(mesh.url(path)).send().await.unwrap();
    let text = async |path: &str| get(path).await.text().await.unwrap();
    let node =
        |home: &str| Identity::load(&mesh.path(home).join("identity")).unwrap().unwrap().node().to_string();
    let core_node = node("core-1");
    let nodes: Vec<_> = mesh.release.plugins.iter().map(|name| node(&format!("{name}-1"))).collect();

    let core = mesh.start_core(settings);
    assert!(text("/api/v1/members").await.contains(&core_node));
    assert_eq!(text("/artifacts/static/docs/file/hello.txt").await, "hello", "by the cached announcement");
    let mut processes = mesh.start_plugins().await;
    processes.push(core);
    let listed = text("/api/v1/plugins").await;
    assert!(nodes.iter().all(|node| listed.contains(node)), "the plugins are the same nodes: {listed}");
    // In the inbox, because a list would also find the file by comparing with the registry.
    let inbox = rusqlite::Connection::open(mesh.path("static-1/plugin.db")).unwrap();
    let late =
        "SELECT 1 FROM inbox_events WHERE repository = 'artifacts/static/late/files' AND event IS NULL";
    wait::until("the event that waited is handled", async || {
        inbox.prepare(late).unwrap().exists([]).unwrap()
    })
    .await;
    mesh.assert_same_answers().await;
    wait::until("the recorded files are listed", async || core_has_listed_files(mesh, settings)).await;
    mesh.run("gc");
    mesh.assert_same_answers().await;

    let digest = oci::digest(b"begun, ended");
    let upload = client.put(mesh.url(&mesh.read("upload"))).query(&[("digest", &digest)]).body("ended");
    assert_eq!(upload.send().await.unwrap().status(), 201);
    assert_eq!(text(&format!("/v2/team/app/blobs/{digest}")).await, "begun, ended");

    let unsigned = Rpm::new("new", "1");
    for (repository, is_taken) in [("signed", false), ("copy", false), ("plain", true)] {
        let url = mesh.url(&format!("/artifacts/yum/{repository}/repo/{}", unsigned.file()));
        let status = client.put(url).body(unsigned.content.clone()).send().await.unwrap().status();
        assert!(if is_taken { status.is_success() } else { status == 400 }, "{repository}: {status}");
    }
    wait::until("new metadata lists the recorded package beside the new one", async || {
        let repomd = text("/artifacts/yum/plain/repo/repodata/repomd.xml").await;
        let primary = repomd.split('"').find(|part| part.ends_with("primary.xml.gz")).unwrap();
        let packed = get(&format!("/artifacts/yum/plain/repo/{primary}")).await.bytes().await.unwrap();
        let mut list = String::new();
        flate2::read::MultiGzDecoder::new(&packed[..]).read_to_string(&mut list).unwrap();
        list.contains("<name>plain</name>") && list.contains("<name>new</name>")
    })
    .await;
    processes
}

fn core_has_listed_files(mesh: &Recording, settings: &str) -> bool {
    mesh.write("verified.toml", &format!("{settings}{}", mesh.read("core-1.toml")));
    let verified = mesh.json("verify --config verified.toml");
    assert_eq!(verified["wrong_file_lists"], serde_json::json!([]), "{verified}");
    verified["files"].as_u64() > Some(0)
}

/// They have expired, so a running core would not show them.
#[test]
fn released_join_tokens_their_ledger_and_evictions_are_read_whole() {
    for release in RELEASES {
        let mesh = Recording::unpack(release, "sqlite");
        let stored = |name| serde_json::from_str::<Value>(&mesh.read(name)).unwrap();
        let (tokens, evictions) = ("core-1/identity/tokens.json", "core-1/identity/evictions.json");
        let ledger = serde_json::to_value(LedgerFile::open(&mesh.path(tokens)).unwrap().ledger()).unwrap();
        assert_eq!(ledger, stored(tokens));
        assert_eq!(mesh.read("tokens").lines().count(), 3);
        for text in mesh.read("tokens").lines() {
            let token: JoinToken = text.parse().unwrap();
            assert_eq!(token.reveal(), text);
            assert!(ledger.to_string().contains(&token.id().to_string()));
        }
        let evicted = EvictionsFile::open(&mesh.path(evictions)).unwrap().evictions().nodes();
        assert_eq!(evicted, ["0123456789abcdef".repeat(2).parse().unwrap()].into());
    }
}

#[tokio::test]
async fn a_released_agent_keeps_its_runs_its_homes_and_what_was_stopped() {
    for release in RELEASES {
        let host = Recording::unpack(release, "host");
        let mut agent = host.start("agent --config agent.toml");
        wait::until("the program finds the state of its first start", async || {
            files(&host.path("agent/logs"))
                .iter()
                .any(|log| fs::read_to_string(log).unwrap().contains("2 starts"))
        })
        .await;
        assert!(agent.logged().contains("Found a process that an earlier agent started"));
        let stopped = &host.json("agent --config agent.toml status")["processes"][1];
        assert_eq!([&stopped["process"], &stopped["state"]], ["stopped"; 2]);
        assert!(agent.stop().success());

        host.write("agent/runs/homes", "[[");
        assert_refuses(host.start("agent --config agent.toml"), "may start processes without their state");
        host.write("agent/runs/stopped", "[{");
        assert_refuses(host.start("agent --config agent.toml"), "starts the processes that were stopped");
    }
}

#[test]
fn a_released_lock_still_pins_what_is_installed() {
    for release in RELEASES {
        let host = Recording::unpack(release, "host");
        let lock = host.read("plugins.lock");
        fs::remove_file(host.path("dist/counter")).unwrap();
        host.run("plugin verify -c plugins.yaml");
        host.run("plugin install --locked -c plugins.yaml");
        assert!(host.run("plugin list -c plugins.yaml").contains("1.0.0"));
        assert_eq!(host.read("plugins.lock"), lock);
    }
}

#[test]
fn the_released_examples_of_configuration_are_valid() {
    for release in RELEASES {
        let host = Recording::unpack(release, "host");
        let core = gossamer_server::Settings::read(&host.path("config/core.toml")).unwrap();
        assert!(format!("{core:?}").contains("example"));
        gossamer_agent::Config::read(&host.path("config/agent.toml")).unwrap();
        gossamer_install::Config::read(&host.path("config/plugins.yaml")).unwrap();
        toml::from_str::<gossamer_drivers::Config>(&host.read("config/drivers.toml")).unwrap();
        host.run("manifest check config/static.json");
        host.run("manifest check config/notes.json");
        host.run("job check config/jobs/is_last_day_on_earth");
    }
}

#[tokio::test]
async fn released_passwords_and_the_admin_token_still_log_in() {
    for release in RELEASES {
        let (mesh, host) = (Recording::unpack(release, "sqlite"), Recording::unpack(release, "host"));
        let admin = mesh.read("core-1/admin.token");
        mesh.write("core-1.toml", &mesh.read("core-1.toml").replace("\"open\"", "\"private\""));
        let rule = r#"{ principals = ["group/dev", "user/bob"], repositories = ["**"], actions = ["pull"] }"#;
        let _core = mesh
            .start_core(&format!("access.accounts = {:?}\naccess.rules = [{rule}]\n", host.path("accounts")));
        let pull = || Client::new().get(mesh.url("/v2/team/app/manifests/v1"));
        for (user, password, status) in
            [("ann", "ann-password", 200), ("bob", "bob-password", 200), ("bob", "", 401)]
        {
            assert_eq!(
                pull().basic_auth(user, Some(password)).send().await.unwrap().status(),
                status,
                "{user}"
            );
        }
        assert_eq!(pull().bearer_auth(admin.trim()).send().await.unwrap().status(), 200);
    }
}

fn assert_refuses(mut process: Process, reason: &str) {
    assert!(!process.wait().success());
    assert!(process.logged().contains(reason), "expected {reason:?}");
}

#[test]
fn files_of_a_newer_release_are_refused_and_left_alone() {
    let (core, plugin) = ("core --config core-1.toml", "plugin run yum --data yum-1");
    let install = "plugin install -c plugins.yaml";
    for (archive, file, content, command) in [
        ("sqlite", "core-1/format", "99", core),
        ("sqlite", "core-1/identity/format", "99", core),
        ("sqlite", "yum-1/format", "99", plugin),
        ("sqlite", "yum-1/identity/format", "99", plugin),
        ("host", "agent/format", "99", "agent --config agent.toml"),
        ("host", "installed/.gossamer/format", "99", install),
        ("host", "plugins.lock", r#"{"pins": [], "format": 99}"#, install),
    ] {
        let recording = Recording::unpack(C51F357, archive);
        recording.write(file, content);
        assert_refuses(recording.start(command), "has format version 99");
        assert_eq!(recording.read(file), content);
    }
}

#[test]
fn tables_of_a_newer_plugin_are_refused() {
    let mesh = Recording::unpack(C51F357, "sqlite");
    let _core = mesh.start_core("");
    for (plugin, schema) in [("static", "static"), ("yum", "yum"), ("pypi", "sdk.inbox")] {
        let tables = rusqlite::Connection::open(mesh.path(&format!("{plugin}-1/plugin.db"))).unwrap();
        gossamer_sdk::Schema::new(schema, &[gossamer_sdk::Migration::Sql(""); 99]).migrate(&tables).unwrap();
        assert_refuses(mesh.start_plugin(plugin), &format!("the schema {schema} has format version 99"));
    }
}
