//! PostgreSQL with other defaults, behind a pooler, with certificates, frozen, and failing over.

use std::fs;

use futures::future::join_all;
use gossamer_test_stores::{Network, Postgres, S3};
use gossamer_tests::oci::Artifact;
use gossamer_tests::pgbouncer::PgBouncer;
use gossamer_tests::ports;
use gossamer_tests::standalone::{OPEN, StandaloneCore};

use super::*;
use crate::PROGRAMS;
use crate::authority::Authority;
use crate::events::handled;
use crate::stores::shared;

/// The database that every server has.
const DATABASE: &str = "postgres";

fn server() -> Option<Postgres> {
    Postgres::on_network(&Network { port: ports::reserve(), identity: None })
}

async fn core(ports: &[u16], s3: &S3) -> TestMesh {
    let hosts: Vec<_> = ports.iter().map(|port| format!("127.0.0.1:{port}")).collect();
    let url = format!("postgresql://gossamer@{}/{DATABASE}?sslmode=disable", hosts.join(","));
    TestMesh::start_with(PROGRAMS, &shared(&url, s3)).await
}

/// Two cores take pushes at the same time, and every event reaches the plugin.
async fn push_side_by_side(server: &Postgres, port: u16, isolation: &str) -> TestMesh {
    server.ask(DATABASE, &format!("ALTER ROLE gossamer SET default_transaction_isolation = '{isolation}'"));
    let s3 = S3::start();
    let mut mesh = core(&[port], &s3).await.plugin("static").await;
    mesh.start_further_core("second").await;
    let bases = [mesh.base(), mesh.further_core("second").base()];
    let names: Vec<_> = (0..33).map(|number| format!("file-{number:02}")).collect();
    let push = async |(name, base): (&String, &String)| {
        oci::push(
            mesh.client(),
            base,
            "artifacts/static/docs/files",
            name,
            &Artifact::file(name, name.clone()),
        )
        .await
    };
    join_all(names[1..].iter().zip(bases.iter().cycle()).map(&push)).await;
    // The core that delivers has to learn of this one without writing an event itself.
    push((&names[0], &bases[1])).await;
    mesh.until("every event arrived", async || handled(&mesh) == names).await;
    mesh
}

#[tokio::test(flavor = "multi_thread")]
async fn the_default_isolation_of_the_database_fails_no_push() {
    let Some(server) = server() else { return };
    let mut mesh = push_side_by_side(&server, server.port(), "repeatable read").await;
    assert!(mesh.core().logged().contains("\"through_pooler\":false"));
}

#[tokio::test(flavor = "multi_thread")]
async fn cores_work_through_pgbouncer_in_transaction_mode() {
    let Some(server) = server() else { return };
    let Some(pooler) = PgBouncer::start(server.port()) else { return };
    let mut mesh = push_side_by_side(&server, pooler.port, "serializable").await;
    assert!(mesh.core().logged().contains("\"through_pooler\":true"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_core_reports_the_loss_of_the_primary_and_finds_the_next_one() {
    let Some(primary) = server() else { return };
    let (s3, port) = (S3::start(), ports::reserve());
    let mesh = core(&[port, primary.port()], &s3).await.plugin("static").await;
    mesh.put(FILE, "kept").await;
    let create = ["access-token", "create", "ci", "--robot", "ci", "--repositories", "**"];
    let token = tool::run(mesh.command().args(create));
    let with_token = async || {
        let request = mesh.client().get(format!("{}/api/v1/session", mesh.base()));
        request.bearer_auth(token.trim()).send().await.unwrap()
    };
    let standby = primary.standby(port);
    drop(primary);

    let reason = "the database has no primary";
    assert_reported(&mesh, "catalog-unavailable", reason).await;
    assert_eq!(mesh.get("/readyz?reads").await.status(), StatusCode::SERVICE_UNAVAILABLE);
    assert_unavailable(post_blob(&mesh, b"new").await, reason).await;
    for path in [
        "/v2/_catalog",
        "/v2/a/manifests/v1",
        FILE,
        "/artifacts/-/a/manifests/v1",
        "/api/v1/events",
        "/api/v1/scrub",
    ] {
        assert_unavailable(mesh.get(path).await, reason).await;
    }
    mesh.until("the token is looked up again", async || with_token().await.status() != StatusCode::OK).await;
    assert_unavailable(with_token().await, reason).await;
    standby.ask(DATABASE, "SELECT pg_promote()");
    assert_recovers(&mesh).await;
    assert!(with_token().await.text().await.unwrap().contains("robot/ci"));
    assert_eq!(mesh.get(FILE).await.text().await.unwrap(), "kept");

    standby.set("default_transaction_read_only", "on");
    assert_reported(&mesh, "catalog-unavailable", "the database refuses writes").await;
    assert_eq!(mesh.get("/readyz?reads").await.status(), StatusCode::OK);
    assert_eq!(post_blob(&mesh, b"new").await.status(), StatusCode::SERVICE_UNAVAILABLE);
    assert_stored(&mesh, b"after").await;
    standby.set("default_transaction_read_only", "off");
    assert_recovers(&mesh).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn frozen_backends_are_replaced_and_a_frozen_server_is_an_outage() {
    let Some(server) = server() else { return };
    let s3 = S3::start();
    let mesh = core(&[server.port()], &s3).await;
    assert_eq!(post_blob(&mesh, b"kept").await.status(), StatusCode::CREATED);

    let frozen = server.freeze_idle_backends();
    let (pushed, ()) = tokio::join!(post_blob(&mesh, b"new"), assert_stored(&mesh, b"kept"));
    assert_eq!(pushed.status(), StatusCode::CREATED);
    drop(frozen);

    let frozen = server.freeze();
    // Many more than the core has connections.
    for answer in join_all((0..40).map(|_| get_blob(&mesh, b"kept"))).await {
        assert_unavailable(answer, "the database does not answer").await;
    }
    assert_eq!(mesh.get("/readyz").await.status(), StatusCode::SERVICE_UNAVAILABLE);
    drop(frozen);
    assert_recovers(&mesh).await;
}

#[test]
fn each_sslmode_verifies_what_it_promises_and_client_certificates_log_in() {
    let (s3, directory) = (S3::start(), tempfile::tempdir().unwrap());
    let path = |name: &str| directory.path().join(name);
    let read = |name: &str| fs::read_to_string(path(name)).unwrap();
    let authority = Authority::new(&path("ca.pem"));
    Authority::new(&path("other.pem"));
    authority.certify(&path("server"), "the server", None);
    authority.certify(&path("core"), "gossamer", None);
    let (certificate, key) = (read("server.pem"), read("server.key"));
    let network = Network { port: ports::reserve(), identity: Some((&certificate, &key)) };
    let Some(server) = Postgres::on_network(&network) else { return };
    server.require_certificates(&read("ca.pem"));
    let common = format!(
        "user=gossamer port={} sslrootcert=~/ca.pem sslcert=~/core.pem sslkey=~/core.key",
        server.port()
    );
    for (more, refusal) in [
        ("host=localhost sslmode=verify-full", None),
        ("host=localhost hostaddr=127.0.0.1 sslmode=prefer", None),
        ("host=127.0.0.1 sslmode=verify-ca", None),
        ("host=127.0.0.1 sslmode=verify-full", Some("not valid for name")),
        ("host=127.0.0.1 sslmode=verify-ca sslrootcert=~/other.pem", Some("UnknownIssuer")),
        ("host=localhost sslmode=require sslrootcert=~/other.pem", Some("UnknownIssuer")),
        ("host=localhost sslmode=verify-ca sslrootcert=system", Some("set sslrootcert")),
        ("host=localhost sslrootcert=~/core.key", Some("contains no certificate")),
        ("host=localhost sslcert='' sslkey=''", Some("requires a valid client certificate")),
    ] {
        let database = server.database();
        let name = database.rsplit('/').next().unwrap();
        let url = format!("{common} dbname={name} {more}").replace('~', directory.path().to_str().unwrap());
        let stores = shared(&url, &s3).replace("/mesh", &format!("/{name}"));
        let mut core = StandaloneCore::new(PROGRAMS.gossamer, &format!("{OPEN}{stores}"));
        let has_started = core.try_start().is_ok();
        let log = core.logged();
        assert_eq!(has_started, refusal.is_none(), "{more}: {log}");
        assert!(log.contains(refusal.unwrap_or("\"through_pooler\":false")), "{more}: {log}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replaced_password_needs_no_restart_and_a_backup_is_recorded() {
    let Some(server) = server() else { return };
    let s3 = S3::start();
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, "first\n").unwrap();
    server.require_password("first");
    let url = format!("postgresql://gossamer@127.0.0.1:{}/{DATABASE}?sslmode=disable", server.port());
    let settings = shared(&url, &s3).replacen("url", &format!("password_file = {:?}, url", file.path()), 1);
    let mesh = TestMesh::start_with(PROGRAMS, &settings).await;
    server.require_password("second");
    server.disconnect_all();
    assert_reported(&mesh, "catalog-unavailable", "the database denies access").await;
    fs::write(&file, "second\r\n").unwrap();
    assert_recovers(&mesh).await;
    assert!(!mesh.api("/api/v1/doctor").await.to_string().contains("password_file"));

    tool::run(mesh.command().args(["backup", "saved", "--config", "core.toml"]).current_dir(mesh.path("")));
    let checks = async || mesh.get("/readyz?verbose").await.text().await.unwrap();
    mesh.until("the core knows of it", async || checks().await.contains("backup ended 0 hours ago")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_writer_that_cannot_log_in_is_reported_while_readers_are_connected() {
    let Some(server) = server() else { return };
    let s3 = S3::start();
    server.require_password("first");
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, "first").unwrap();
    let url = format!("postgresql://gossamer@127.0.0.1:{}/{DATABASE}?sslmode=disable", server.port());
    let settings = shared(&url, &s3).replacen("url", &format!("password_file = {:?}, url", file.path()), 1);
    let mesh = TestMesh::start_with(PROGRAMS, &settings).await;
    assert_recovers(&mesh).await;
    server.require_password("second");
    let end_writer = "SELECT pg_terminate_backend(pid, 5000) FROM pg_stat_activity
        WHERE client_addr IS NOT NULL AND query LIKE '%COMMIT'";
    mesh.until("writes fail", async || {
        server.query("postgres", end_writer);
        post_blob(&mesh, b"refused").await.status() == StatusCode::SERVICE_UNAVAILABLE
    })
    .await;
    assert_reported(&mesh, "catalog-unavailable", "the database denies access").await;
    fs::write(&file, "second").unwrap();
    assert_recovers(&mesh).await;
}
