//! Cores without local state: PostgreSQL and S3 behind them, any load balancer in front.

use gossamer_test_stores::{Network, Postgres, S3};
use gossamer_tests::mesh::TestMesh;
use gossamer_tests::oci::{self, Artifact};
use gossamer_tests::ports;
use gossamer_tests::standalone::{OPEN, StandaloneCore};
use rcgen::{CertifiedKey, generate_simple_self_signed};
use reqwest::{Client, Method, StatusCode};

use crate::PROGRAMS;
use crate::events::handled;

/// The setting of a core that uses a database and a bucket.
pub(crate) fn shared(database: &str, s3: &S3) -> String {
    format!("registry = {{ postgres = {{ url = {database:?} }}, objects = {} }}\n", bucket(s3, ""))
}

/// `more` are additional settings, each followed by a comma.
pub(crate) fn bucket(s3: &S3, more: &str) -> String {
    format!(
        "{{ url = \"s3://{}/mesh\", {more} options = {{ endpoint = {:?}, region = \"us-east-1\", \
         allow_http = \"true\", access_key_id = {:?}, secret_access_key = {:?} }} }}",
        S3::BUCKET,
        s3.endpoint(),
        S3::ACCESS_KEY,
        S3::SECRET_KEY,
    )
}

/// Three cores with one database and one bucket, or None without PostgreSQL.
async fn cores() -> Option<(TestMesh, S3, [String; 3])> {
    let postgres = Postgres::shared()?;
    let s3 = S3::start();
    let mut mesh =
        TestMesh::start_with(PROGRAMS, &shared(&postgres.database(), &s3)).await.plugin("static").await;
    mesh.start_further_core("second").await;
    mesh.start_further_core("third").await;
    let bases = [mesh.base(), mesh.further_core("second").base(), mesh.further_core("third").base()];
    Some((mesh, s3, bases))
}

#[tokio::test(flavor = "multi_thread")]
async fn what_is_pushed_at_one_core_is_pulled_at_another_at_once() {
    let Some((mut mesh, s3, bases)) = cores().await else { return };
    let client = Client::new();
    for (number, (pusher, puller)) in [(0, 1), (1, 2), (2, 0)].into_iter().enumerate() {
        let content = format!("content {number}");
        let digest =
            oci::push(&client, &bases[pusher], "a/b", "latest", &Artifact::file("f", content.clone())).await;
        let found = client.get(format!("{}/v2/a/b/manifests/latest", bases[puller])).send().await.unwrap();
        assert_eq!(found.headers()["docker-content-digest"], digest.as_str());
        let blob = format!("{}/v2/a/b/blobs/{}", bases[puller], oci::digest(content.as_bytes()));
        let mut ranged = client.get(&blob).header("range", "bytes=2-4").send().await.unwrap();
        assert_eq!(ranged.status(), StatusCode::PARTIAL_CONTENT);
        assert_eq!(ranged.chunk().await.unwrap().unwrap(), &content.as_bytes()[2..5]);
        assert_eq!(client.get(&blob).send().await.unwrap().text().await.unwrap(), content);
    }
    // An upload starts at one core, continues at another, and is completed at a third.
    let begun = client.post(format!("{}/v2/a/b/blobs/uploads/", bases[0])).send().await.unwrap();
    let location = begun.headers()["location"].to_str().unwrap().to_owned();
    let patch = client.patch(format!("{}{location}", bases[1])).body("hello, ");
    assert_eq!(patch.send().await.unwrap().status(), StatusCode::ACCEPTED);
    mesh.core().kill();
    let digest = oci::digest(b"hello, world");
    let put = client.put(format!("{}{location}", bases[2])).query(&[("digest", &digest)]).body("world");
    assert_eq!(put.send().await.unwrap().status(), StatusCode::CREATED);
    let blob = client.get(format!("{}/v2/a/b/blobs/{digest}", bases[1])).send().await.unwrap();
    assert_eq!(blob.text().await.unwrap(), "hello, world");
    assert!(s3.objects().iter().all(|name| !name.contains("/uploads/")), "no part is left");
    for log in ["core.log", "second.log", "third.log"] {
        let said = std::fs::read_to_string(mesh.path(log)).unwrap();
        assert!(!said.contains(S3::SECRET_KEY), "{log} tells a secret");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_are_redirected_to_the_bucket_with_a_signed_url_if_configured() {
    let s3 = S3::start();
    let settings = format!("registry = {{ objects = {} }}\n", bucket(&s3, "redirect_seconds = 60,"));
    let mesh = TestMesh::start_with(PROGRAMS, &settings).await;
    mesh.push("a/b", "v1", &Artifact::file("f", "far away")).await;
    let path = format!("/v2/a/b/blobs/{}", oci::digest(b"far away"));
    let sent = mesh.get(&path).await;
    assert_eq!(sent.status(), StatusCode::TEMPORARY_REDIRECT);
    let url = sent.headers()["location"].to_str().unwrap();
    assert!(url.starts_with(&s3.endpoint()), "{url}");
    let part = mesh.client().get(url).header("range", "bytes=4-7").send().await.unwrap();
    assert_eq!((part.status(), &part.text().await.unwrap()[..]), (StatusCode::PARTIAL_CONTENT, "away"));
    let forged = url.replace("X-Amz-Expires=60", "X-Amz-Expires=600");
    assert_ne!(forged, url);
    assert_eq!(mesh.client().get(forged).send().await.unwrap().status(), StatusCode::FORBIDDEN);
    let asked = mesh.request(Method::HEAD, &path).send().await.unwrap();
    assert_eq!(asked.status(), StatusCode::OK);
    assert_eq!(asked.headers()["content-length"], "8");
    assert_eq!(
        mesh.get("/v2/a/b/manifests/v1").await.status(),
        StatusCode::OK,
        "manifests come from the core"
    );
}

/// A self-signed certificate for `localhost`, and its key.
fn certificate() -> (String, String) {
    let CertifiedKey { cert, signing_key } = generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    (cert.pem(), signing_key.serialize_pem())
}

#[test]
fn over_a_network_postgresql_is_reached_only_with_verified_tls() {
    let (s3, (certificate, key), (stranger, _)) = (S3::start(), certificate(), certificate());
    let identity = Some((&certificate[..], &key[..]));
    let Some(secured) = Postgres::on_network(&Network { port: ports::reserve(), identity }) else { return };
    let plain = Postgres::on_network(&Network { port: ports::reserve(), identity: None }).unwrap();
    // Whether a core starts, and its error output if it does not.
    let start = |server: &Postgres, query: &str, ca: &str| -> Result<String, String> {
        let database = server.database();
        let name = database.rsplit('/').next().unwrap();
        let file = s3.bucket().with_file_name("ca.pem");
        std::fs::write(&file, ca).unwrap();
        let settings = format!(
            "registry = {{ postgres = {{ url = \"postgresql://gossamer@localhost:{}/{name}{query}\", ca = {file:?} }}, \
             objects = {} }}\n",
            server.port(),
            bucket(&s3, "").replace("/mesh", &format!("/{name}"))
        );
        let mut core = StandaloneCore::new(PROGRAMS.gossamer, &format!("{OPEN}{settings}"));
        core.try_start()?;
        let sql = "SELECT bool_and(ssl) FROM pg_stat_ssl JOIN pg_stat_activity USING (pid)
            WHERE application_name = 'gossamer' AND datname = current_database()";
        Ok(server.ask(&database, sql))
    };
    assert_eq!(start(&secured, "", &certificate).unwrap(), "t");
    let refused = start(&secured, "", &stranger).unwrap_err();
    assert!(refused.contains("certificate"), "{refused}");
    let refused = start(&plain, "", &certificate).unwrap_err();
    assert!(refused.contains("does not support TLS"), "{refused}");
    assert_eq!(start(&plain, "?sslmode=disable", &certificate).unwrap(), "f");
}

#[tokio::test(flavor = "multi_thread")]
async fn events_pushed_at_any_core_reach_the_plugin_even_if_cores_die() {
    let Some((mut mesh, _s3, bases)) = cores().await else { return };
    let client = Client::new();
    let mut expected = Vec::new();
    for number in 0..24 {
        if number == 12 {
            mesh.further_core("second").process.kill();
        }
        let base = if number < 12 { &bases[number % 3] } else { &bases[2 * (number % 2)] };
        let name = format!("file-{number:02}");
        let artifact = Artifact::file(&name, name.clone());
        oci::push(&client, base, "artifacts/static/docs/files", &format!("t{number}"), &artifact).await;
        expected.push(name);
    }
    mesh.until("every event arrived", async || handled(&mesh) == expected).await;
}

/// The number of deliveries of events that the core at `base` has counted.
async fn delivered(client: &Client, base: &str) -> u64 {
    let metrics = client.get(format!("{base}/metrics")).send().await.unwrap().text().await.unwrap();
    let counts = metrics.lines().filter(|line| {
        line.starts_with("gossamer_fanout_attempts_total") && line.contains("outcome=\"delivered\"")
    });
    counts.map(|line| line.rsplit(' ').next().unwrap().parse::<u64>().unwrap()).sum()
}

/// The deliveries that each of the cores at `bases` has counted, once there are `all`. A core counts an event a moment
/// after the plugin has handled it.
async fn deliveries(mesh: &TestMesh, bases: &[String], all: u64) -> Vec<u64> {
    let mut counts = Vec::new();
    mesh.until("every delivery is counted", async || {
        counts.clear();
        for base in bases {
            counts.push(delivered(mesh.client(), base).await);
        }
        counts.iter().sum::<u64>() >= all
    })
    .await;
    counts
}

#[tokio::test(flavor = "multi_thread")]
async fn one_core_delivers_and_another_follows_when_it_stops_or_dies() {
    let Some((mut mesh, _s3, bases)) = cores().await else { return };
    let client = Client::new();
    let mut expected = Vec::new();
    let mut push = async |bases: &[&String]| {
        for base in bases.iter().cycle().take(12) {
            let name = format!("file-{:02}", expected.len());
            let (repository, artifact) = ("artifacts/static/docs/files", Artifact::file(&name, name.clone()));
            oci::push(&client, base, repository, &name, &artifact).await;
            expected.push(name);
        }
        expected.clone()
    };
    let all: Vec<_> = bases.iter().collect();
    let pushed = push(&all).await;
    mesh.until("every event arrived", async || handled(&mesh) == pushed).await;
    assert_eq!(deliveries(&mesh, &bases, 12).await, [12, 0, 0], "one core, each event once");

    // When stopped in order, it hands over to another core.
    assert!(mesh.core().stop().success());
    let pushed = push(&all[1..]).await;
    mesh.start_core();
    mesh.until("every event arrived", async || handled(&mesh) == pushed).await;
    let counts = deliveries(&mesh, &bases[1..], 12).await;
    assert!(counts == [12, 0] || counts == [0, 12], "one core, each event once: {counts:?}");
    let (busy, other) = if counts[0] > 0 { ("second", 2) } else { ("third", 1) };
    let lanes = format!("{}/api/v1/events/lanes?subscriber=static", bases[other]);
    mesh.until("any core can tell", async || {
        let lanes: serde_json::Value = client.get(&lanes).send().await.unwrap().json().await.unwrap();
        lanes["subscribers"][0]["attached"] == true
    })
    .await;

    mesh.further_core(busy).process.kill();
    let pushed = push(&[&bases[0], &bases[other]]).await;
    mesh.until("every event arrived", async || handled(&mesh) == pushed).await;
}
