//! Sinks: events are sent signed, in order, at least once, and only to permitted addresses.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{SystemTime, UNIX_EPOCH};

use gossamer_events::{Action, Event, LogId, Occasion, Origin, Sequence};
use gossamer_oci::Digest;
use gossamer_sinks::signature::{self, Secrets};
use gossamer_sinks::{NatsConfig, Sink};
use gossamer_tests::mesh::TestMesh;
use gossamer_tests::nats::{NatsServer, Tls};
use gossamer_tests::oci::Artifact;
use gossamer_tests::receiver::{Received, Receiver};
use gossamer_tests::{tool, wait};
use http::StatusCode;
use reqwest::Method;
use serde_json::{Value, json};

use crate::PROGRAMS;
use crate::authority::Authority;

const SECRET: &str = "a secret of the test, long enough";

/// Short pauses between attempts, to keep the tests fast.
const RETRY: &str = "retry = { backoff_min_ms = 20, backoff_max_ms = 200 }";

/// A webhook named `ci` that may reach this machine, except where `keys` say otherwise.
pub fn webhook(url: &str, keys: Value) -> Value {
    let retry = json!({ "backoff_min_ms": 20, "backoff_max_ms": 200 });
    let mut webhook =
        json!({ "name": "ci", "url": url, "secret": SECRET, "allow": ["127.0.0.1"], "retry": retry });
    let Value::Object(keys) = keys else { panic!("{keys} is no object") };
    webhook.as_object_mut().unwrap().extend(keys);
    webhook
}

/// Adds a [`webhook`], and returns its name as a subscriber.
pub async fn add_webhook(mesh: &TestMesh, url: &str, keys: Value) -> String {
    let webhook = webhook(url, keys);
    let name = webhook["name"].as_str().unwrap();
    // `apply` takes no secrets.
    let answer =
        mesh.request(Method::PUT, &format!("/api/v1/webhooks/{name}")).json(&webhook).send().await.unwrap();
    assert!(answer.status().is_success(), "{}", answer.text().await.unwrap());
    let start = format!("sink:{name}--");
    mesh.until("the webhook has a lane", async || {
        let lanes = mesh.api("/api/v1/events/lanes").await;
        let mut names = lanes["subscribers"].as_array()?.iter().filter_map(|one| one["subscriber"].as_str());
        names.find(|name| name.starts_with(&start)).map(str::to_owned)
    })
    .await
}

/// A core with one [`webhook`], and that webhook's name as a subscriber.
pub async fn core_with_webhook(url: &str, keys: Value) -> (TestMesh, String) {
    let mesh = TestMesh::start(PROGRAMS).await;
    let sink = add_webhook(&mesh, url, keys).await;
    (mesh, sink)
}

async fn push_some(mesh: &TestMesh, repositories: &[&str], numbers: std::ops::Range<u32>) {
    for number in numbers {
        for repository in repositories {
            let artifact = Artifact::file(&format!("file-{number}"), format!("{repository} {number}"));
            mesh.push(repository, &format!("t{number}"), &artifact).await;
        }
    }
}

/// The sequences of each repository in order of arrival, without repetitions.
fn orders(received: &[Received]) -> BTreeMap<String, Vec<u64>> {
    let mut orders: BTreeMap<String, Vec<u64>> = BTreeMap::new();
    for (repository, sequence) in received.iter().map(Received::place) {
        let order = orders.entry(repository).or_default();
        if !order.contains(&sequence) {
            order.push(sequence);
        }
    }
    orders
}

fn assert_ordered(received: &[Received]) {
    for (repository, order) in orders(received) {
        assert!(order.is_sorted(), "{repository}: {order:?}");
    }
}

fn seconds() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs().try_into().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_webhook_gets_every_event_signed_and_in_order() {
    let receiver = Receiver::start().await;
    let (mesh, _) = core_with_webhook(&receiver.url(), json!({})).await;

    push_some(&mesh, &["team/a", "team/b"], 0..10).await;

    mesh.until("all events arrived", async || receiver.taken().len() >= 20).await;
    let received = receiver.taken();
    assert_ordered(&received);
    let secrets = Secrets::parse(SECRET).unwrap();
    let stranger = Secrets::parse("another secret, just as long as that").unwrap();
    for one in &received {
        let headers =
            (one.header(signature::ID), one.header(signature::TIMESTAMP), one.header(signature::SIGNATURE));
        assert_eq!(signature::verify(&secrets, headers, &one.body, seconds()), Ok(()));
        assert!(signature::verify(&stranger, headers, &one.body, seconds()).is_err());
        let event = one.json();
        assert_eq!(event["specversion"], "1.0");
        assert_eq!(event["type"], "io.github.gossamer-mesh.manifest-put");
        assert_eq!(event["id"], one.header(signature::ID));
        assert!(event["source"].as_str().unwrap().starts_with("gossamer://test/team/"));
        assert_eq!(event["data"]["manifest"]["schemaVersion"], 2);
    }
    let ids: BTreeSet<_> = received.iter().map(|one| one.header(signature::ID).to_owned()).collect();
    assert_eq!(ids.len(), 20);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sink_gets_only_the_events_that_it_selects() {
    let receiver = Receiver::start().await;
    let keys = json!({ "mode": "binary", "repositories": ["team/*"] });
    let (mesh, sink) = core_with_webhook(&receiver.url(), keys).await;

    push_some(&mesh, &["other/a", "team/a", "team/a/below"], 0..3).await;

    mesh.until("its events arrived", async || receiver.taken().len() >= 3).await;
    mesh.until("the others were passed over", async || lane(&mesh, &sink).await["lag"] == 0).await;
    let received = receiver.taken();
    assert_eq!(received.len(), 3);
    for one in &received {
        assert_eq!(one.header("ce-type"), "io.github.gossamer-mesh.manifest-put");
        assert_eq!(one.header("content-type"), "application/json");
        assert_eq!(one.json()["repository"], "team/a");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn restarts_of_receiver_and_core_lose_no_event() {
    let mut receiver = Receiver::start().await;
    let (mut mesh, _) = core_with_webhook(&receiver.url(), json!({})).await;
    push_some(&mesh, &["team/a"], 0..3).await;
    mesh.until("the first arrived", async || receiver.taken().len() >= 3).await;

    receiver.stop().await;
    push_some(&mesh, &["team/a", "team/b"], 3..8).await;
    mesh.core().kill();
    mesh.start_core();
    push_some(&mesh, &["team/b"], 8..10).await;
    receiver.resume().await;

    mesh.until("everything arrived", async || {
        orders(&receiver.taken()).values().map(Vec::len).sum::<usize>() == 15
    })
    .await;
    assert_ordered(&receiver.taken());
}

#[tokio::test(flavor = "multi_thread")]
async fn doctor_names_a_sink_until_a_repository_matches_it() {
    let receiver = Receiver::start().await;
    let (mesh, _) = core_with_webhook(&receiver.url(), json!({ "repositories": ["shop/**"] })).await;
    let is_named = async || {
        let answer = mesh.api("/api/v1/doctor").await;
        answer["warnings"].as_array().unwrap().iter().any(|warning| warning["cause"] == "sink-unmatched")
    };
    push_some(&mesh, &["team/a"], 0..1).await;
    assert!(is_named().await);
    push_some(&mesh, &["shop/a"], 0..1).await;
    assert!(!is_named().await);
}

#[tokio::test(flavor = "multi_thread")]
async fn doctor_names_a_sink_for_as_long_as_it_is_away() {
    let mut receiver = Receiver::start().await;
    let (mesh, sink) = core_with_webhook(&receiver.url(), json!({})).await;
    let is_named = async || {
        let answer = mesh.api("/api/v1/doctor").await;
        answer["findings"].as_array().unwrap().iter().any(|finding| finding["cause"] == "sink-unavailable")
    };
    receiver.stop().await;
    push_some(&mesh, &["team/a"], 0..1).await;
    mesh.until("the outage is named", async || is_named().await).await;
    let last_error = async || lane(&mesh, &sink).await["last_error"].as_str().map(str::to_owned);
    let names_cause = async || last_error().await.is_some_and(|error| error.contains("connect"));
    mesh.until("the lanes name its cause", names_cause).await;
    receiver.resume().await;
    mesh.until("the outage is over", async || !is_named().await).await;
    mesh.until("the lanes have no error", async || last_error().await.is_none()).await;
    assert_eq!(receiver.taken()[0].place(), ("team/a".to_owned(), 1));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_webhook_cannot_reach_this_machine_unless_configured() {
    let receiver = Receiver::start().await;
    let url = format!("http://localhost:{}/", receiver.address().port());
    let (mesh, _) = core_with_webhook(&url, json!({ "allow": [], "timeout_ms": 1000 })).await;

    push_some(&mesh, &["team/a"], 0..1).await;

    mesh.until("it was tried", async || {
        let metrics = mesh.get("/metrics").await.text().await.unwrap();
        let is_count =
            |line: &&str| line.starts_with("gossamer_sinks_deliveries_total") && line.contains("unreachable");
        metrics.lines().filter(is_count).any(|line| !line.ends_with(" 0"))
    })
    .await;
    assert!(receiver.received().is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_webhook_that_names_a_forbidden_address_is_refused() {
    let mesh = TestMesh::start(PROGRAMS).await;
    for (url, words) in
        [("http://127.0.0.1:1/", ["loopback", "allow"]), ("ftp://localhost:1/", ["https", "URL"])]
    {
        let request =
            mesh.request(Method::PUT, "/api/v1/webhooks/ci").json(&webhook(url, json!({ "allow": [] })));
        let answer = request.send().await.unwrap();
        assert_eq!(answer.status(), 400, "{url}");
        let said = answer.text().await.unwrap();
        assert!(words.iter().all(|word| said.contains(word)), "{said}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn redirects_are_not_followed() {
    let (receiver, elsewhere) = (Receiver::start().await, Receiver::start().await);
    let target = elsewhere.url();
    receiver.answer(move |_| (StatusCode::TEMPORARY_REDIRECT, Some(target.clone())));
    let (mesh, _) = core_with_webhook(&receiver.url(), json!({})).await;

    push_some(&mesh, &["team/a"], 0..1).await;
    mesh.until("it was offered twice", async || receiver.received().len() >= 2).await;
    receiver.answer(|_| (StatusCode::OK, None));

    mesh.until("it arrived here", async || receiver.taken().len() == 1).await;
    assert!(elsewhere.received().is_empty());
}

// === NATS ===

fn nats(server: &NatsServer) -> String {
    format!("nats = [{{ name = \"bus\", url = {:?}, timeout_ms = 1000, {RETRY} }}]\n", server.url())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_jetstream_has_every_event_once_even_if_the_server_is_killed() {
    let Some(mut server) = NatsServer::start() else { return };
    server.stream("E").await;
    let mesh = TestMesh::start_with(PROGRAMS, &nats(&server)).await;
    push_some(&mesh, &["team/a", "team/b"], 0..5).await;
    mesh.until("the first are stored", async || server.messages("E").await.len() >= 10).await;

    server.kill();
    push_some(&mesh, &["team/a", "team/b"], 5..10).await;
    server.restart();

    mesh.until("all are stored", async || server.messages("E").await.len() >= 20).await;
    let messages = server.messages("E").await;
    let ids: BTreeSet<_> = messages.iter().map(|(_, id, _)| id.clone()).collect();
    assert_eq!((messages.len(), ids.len()), (20, 20));
    for repository in ["a", "b"] {
        let subject = format!("gossamer.events.team.{repository}.manifest-put");
        let bodies = messages.iter().filter(|(known, ..)| *known == subject).map(|(_, _, body)| body);
        let sequences: Vec<_> = bodies
            .map(|body| serde_json::from_slice::<Value>(body).unwrap()["data"]["sequence"].as_u64().unwrap())
            .collect();
        assert_eq!(sequences.len(), 10);
        assert!(sequences.is_sorted(), "{sequences:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn without_a_stream_events_wait_for_one() {
    let Some(server) = NatsServer::start() else { return };
    let mesh = TestMesh::start_with(PROGRAMS, &nats(&server)).await;
    push_some(&mesh, &["team/a"], 0..2).await;
    mesh.until("it was tried", async || lane(&mesh, "sink:bus").await["waiting"] != 0).await;

    server.stream("E").await;

    mesh.until("they are stored", async || server.messages("E").await.len() == 2).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn events_are_sent_over_tls_only_to_a_server_with_a_trusted_certificate() {
    let directory = tempfile::tempdir().unwrap();
    let path = |name: &str| directory.path().join(name);
    let authority = Authority::new(&path("ca.pem"));
    Authority::new(&path("other.pem"));
    authority.certify(&path("server"), "the server", None);
    authority.certify(&path("core"), "the core", None);
    let tls = Tls { authority: path("ca.pem"), certificate: path("server.pem"), key: path("server.key") };
    let Some(server) = NatsServer::start_with_tls(tls) else { return };
    server.stream("E").await;
    let settings = |authority: &str| {
        format!(
            "nats = [{{ name = \"bus\", url = {:?}, ca_file = {:?}, certificate_file = {:?}, key_file = {:?}, \
             timeout_ms = 1000, {RETRY} }}]\n",
            server.url().replace("tls://", "nats://"),
            path(authority),
            path("core.pem"),
            path("core.key"),
        )
    };
    let mut mesh = TestMesh::start_with(PROGRAMS, &settings("other.pem")).await;
    push_some(&mesh, &["team/a"], 0..2).await;
    mesh.until("it was tried", async || lane(&mesh, "sink:bus").await["waiting"] != 0).await;
    assert!(server.messages("E").await.is_empty());

    assert!(mesh.core().stop().success());
    mesh.set_settings(&settings("ca.pem"));
    mesh.start_core();

    mesh.until("they are stored", async || server.messages("E").await.len() == 2).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_without_tls_gets_no_events_if_an_authority_is_configured() {
    let Some(server) = NatsServer::start() else { return };
    server.stream("E").await;
    let directory = tempfile::tempdir().unwrap();
    let authority = directory.path().join("ca.pem");
    Authority::new(&authority);
    let sink = format!("{{ name = \"bus\", url = {:?}, ca_file = {authority:?}, {RETRY} }}", server.url());
    let mesh = TestMesh::start_with(PROGRAMS, &format!("nats = [{sink}]\n")).await;
    push_some(&mesh, &["team/a"], 0..1).await;
    mesh.until("it was tried", async || lane(&mesh, "sink:bus").await["waiting"] != 0).await;
    assert!(server.messages("E").await.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_password_for_nats_is_never_logged_and_can_be_corrected_without_a_restart() {
    let Some(server) = NatsServer::start_with_password("hush@1") else { return };
    server.stream("E").await;
    let kept = tempfile::NamedTempFile::new().unwrap();
    let file = kept.path().display().to_string();
    std::fs::write(&file, "user = core\npassword = hush-wrong\n").unwrap();
    let from_file = nats(&server).replace("timeout_ms", &format!("credentials_file = {file:?}, timeout_ms"));
    let mut mesh = TestMesh::start_with(PROGRAMS, &from_file).await;
    let log = |mesh: &TestMesh| std::fs::read_to_string(mesh.path("core.log")).unwrap();
    push_some(&mesh, &["team/a"], 0..1).await;
    let is_refusal = |line: &str| line.contains("\"bus\"") && line.contains("authorization violation");
    mesh.until("the refusal is logged", async || log(&mesh).lines().any(is_refusal)).await;
    std::fs::write(&file, "user = core\npassword = hush@1\n").unwrap();
    mesh.until("it is stored", async || server.messages("E").await.len() == 1).await;

    assert!(mesh.core().stop().success());
    let in_url = nats(&server).replace("://", "://core:hush%401@");
    mesh.set_settings(&in_url);
    mesh.start_core();
    push_some(&mesh, &["team/a"], 1..2).await;
    mesh.until("it is stored", async || server.messages("E").await.len() == 2).await;
    assert!(!log(&mesh).contains("hush"));

    std::fs::write(&file, in_url.replace("timeout_ms", "timeuot_ms")).unwrap();
    let said =
        String::from_utf8(tool::output(mesh.command().args(["core", "--config", &file])).stderr).unwrap();
    assert!(said.contains("timeuot_ms") && !said.contains("hush"), "{said}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_event_too_large_for_the_nats_stream_or_server_becomes_a_dead_letter() {
    let Some(server) = NatsServer::start() else { return };
    server.stream_with_limit("E", 8 << 10).await;
    let settings = nats(&server).replace("timeout_ms", "manifest_bytes_max = 4000000, timeout_ms");
    let mesh = TestMesh::start_with(PROGRAMS, &settings).await;
    for bytes in [8 << 10, 1 << 20, 1] {
        mesh.push("team/a", &format!("t{bytes}"), &Artifact::file(&"x".repeat(bytes), "content")).await;
    }
    mesh.until("the small one is stored", async || server.messages("E").await.len() == 1).await;
    mesh.until("the others are dead letters", async || {
        let dead = mesh.api("/api/v1/events/dead").await.to_string();
        dead.contains("max_msg_size") && dead.contains("max_payload")
    })
    .await;
}

#[tokio::test]
async fn a_redelivery_is_no_second_message() {
    let Some(server) = NatsServer::start() else { return };
    server.stream("E").await;
    let config: NatsConfig =
        toml::from_str(&format!("name = \"bus\"\nurl = {:?}\nstream = \"E\"", server.url())).unwrap();
    let sink = config.open("test").unwrap();
    let again = Event { occasion: Occasion::Again { order: 1 }, ..event() };

    for event in [&event(), &event(), &again, &again] {
        // The first connection is made in the background.
        wait::until("it is delivered", async || sink.deliver(LogId::UNNAMED, event).await.is_ok()).await;
    }

    let ids: Vec<_> = server.messages("E").await.into_iter().map(|(_, id, _)| id).collect();
    let id = format!("{}-1", LogId::UNNAMED);
    assert_eq!(ids, [id.clone(), format!("{id}-again-1")]);
}

fn event() -> Event {
    Event {
        sequence: Sequence::new(1),
        repository: "team/a".parse().unwrap(),
        digest: Digest::sha256(b"{}"),
        tag: None,
        media_type: None,
        payload: bytes::Bytes::from_static(b"{}"),
        action: Action::ManifestPut,
        origin: Origin::External { principal: "admin".to_owned() },
        time: time::OffsetDateTime::UNIX_EPOCH,
        traceparent: None,
        occasion: Occasion::Live,
    }
}

/// The state of a subscriber's lane.
pub async fn lane(mesh: &TestMesh, subscriber: &str) -> Value {
    let lanes = mesh.api("/api/v1/events/lanes").await;
    let all = lanes["subscribers"].as_array().unwrap();
    all.iter().find(|one| one["subscriber"] == subscriber).cloned().unwrap_or_default()
}
