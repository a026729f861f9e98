//! Certificates that are valid for seconds, and a new root, under load: no client notices.

use std::time::{Duration, Instant};

use gossamer_identity::{Authority, Grant, Identity, JoinToken, NodeKey};
use gossamer_tests::load::{Counts, Load};
use gossamer_tests::mesh::TestMesh;
use gossamer_tests::tool;
use reqwest::{Client, Method, StatusCode};
use serde_json::{Value, json};

use crate::PROGRAMS;
use crate::attacks::request;

/// Validity of every certificate in seconds. Each node renews after half of it.
const SETTINGS: &str = "certificate_seconds = 3\n";

const INSTANCES: usize = 12;
const RENEWALS: f64 = 200.0;

/// A limit for failures: the renewals take half a minute on an idle machine.
const LOAD_MAX: Duration = Duration::from_secs(180);

#[tokio::test(flavor = "multi_thread")]
async fn two_hundred_renewals_and_a_new_root_under_load_fail_no_request() {
    gossamer_tests::running::alone();
    let mut mesh = TestMesh::start_with(PROGRAMS, SETTINGS).await;
    for number in 1..=INSTANCES {
        mesh.start_plugin("static", &format!("static-{number}")).await;
    }
    let load = puts_and_gets(&mesh, 4);

    let begun = Instant::now();
    let before = renewals(&mesh).await;
    let mut rotated = false;
    let is_enough = async || renewals(&mesh).await - before >= RENEWALS && load.good() > 200;
    while !is_enough().await && begun.elapsed() < LOAD_MAX {
        if !rotated && renewals(&mesh).await - before > RENEWALS / 2.0 {
            let answer = mesh.request(Method::POST, "/api/v1/ca/rotate").send().await.unwrap();
            assert_eq!(answer.status(), StatusCode::OK, "{}", answer.text().await.unwrap());
            rotated = true;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    let Counts { good, failed, .. } = load.finish().await;

    let renewed = renewals(&mesh).await - before;
    assert!(renewed >= RENEWALS, "only {renewed} renewals in {:?}", begun.elapsed());
    assert!(rotated && good > 200, "{good} requests are no load");
    assert_eq!(failed, Vec::<String>::new(), "beside {good} good requests");
    assert_eq!(mesh.instances("static").await.len(), INSTANCES, "every instance is still routed to");
}

/// Clients that put and get files of many repositories, so that every instance owns some.
fn puts_and_gets(mesh: &TestMesh, clients: usize) -> Load {
    let base = mesh.base();
    Load::start(&Client::new(), clients, Duration::from_millis(5), move |http: &Client, number: usize| {
        let client = number % clients;
        let turn = number / clients;
        let url = format!("{base}/artifacts/static/docs-{client}-{}/file/a", turn % 16);
        let method = if turn % 32 < 16 { Method::PUT } else { Method::GET };
        http.request(method, url).body("content")
    })
}

/// The number of certificates that the core has renewed for others.
async fn renewals(mesh: &TestMesh) -> f64 {
    let text = mesh.get("/metrics").await.text().await.unwrap();
    let line = text.lines().find(|line| {
        line.starts_with("gossamer_identity_issued_total") && line.contains("occasion=\"renew\"")
    });
    line.and_then(|line| line.rsplit(' ').next()?.parse().ok()).unwrap_or_default()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_root_reaches_every_core_and_old_tokens_remain_valid() {
    let mut mesh = crate::core().await;
    mesh.start_further_core("second").await;
    let token = mesh.token("static", &["application/vnd.ciq.static.*"]).await;
    let before = mesh.api("/api/v1/ca").await;

    let refused = Client::new().post(format!("{}/api/v1/ca/rotate", mesh.further_core("second").base()));
    assert_eq!(refused.send().await.unwrap().status(), StatusCode::CONFLICT, "it does not hold the root");
    let answer = mesh.request(Method::POST, "/api/v1/ca/rotate").send().await.unwrap();
    assert_eq!(answer.status(), StatusCode::OK);
    let after = mesh.api("/api/v1/ca").await;
    assert_ne!(after["pin"], before["pin"]);
    assert_eq!(after["roots"][1], before["pin"], "the old root is trusted until its certificates have ended");

    let second = format!("{}/api/v1/ca", mesh.further_core("second").base());
    mesh.until("the second core trusts both roots and issues below the new one", async || {
        let shown: serde_json::Value = reqwest::get(&second).await.unwrap().json().await.unwrap();
        shown["roots"] == after["roots"] && shown["pin"] == after["pin"]
    })
    .await;
    let mut command = mesh.command();
    command.args(["plugin", "run", "static"]);
    mesh.spawn_plugin(command, "static-1", &token);
    mesh.until("a token that pins the old root lets a node in", async || {
        mesh.instances("static").await.len() == 1
    })
    .await;

    let answer = mesh.request(Method::POST, "/api/v1/ca/rotate").send().await.unwrap();
    assert_eq!(answer.status(), StatusCode::CONFLICT, "one rotation at a time");
    mesh.core().stop();
    mesh.start_core();
    assert_eq!(mesh.api("/api/v1/ca").await["pin"], after["pin"], "it is on disk");
}

/// Certificates that are valid for three seconds, and an overlap of three such periods.
const SHORT: &str = "certificate_seconds = 3\nroot_overlap_seconds = 9\n";

#[tokio::test(flavor = "multi_thread")]
async fn an_old_root_is_retired_and_only_its_certificates_are_refused() {
    gossamer_tests::running::alone();
    let mut mesh = TestMesh::start_with(PROGRAMS, SHORT).await;
    mesh.start_plugin("static", "static-1").await;
    mesh.start_further_core("second").await;
    // A node whose certificate from the old root is valid for an hour.
    let old = mesh.path("old");
    std::fs::create_dir_all(&old).unwrap();
    for file in ["ca.key", "ca.crt"] {
        std::fs::copy(mesh.path("core/identity").join(file), old.join(file)).unwrap();
    }
    let authority = Authority::open(&old, &"test".parse().unwrap()).unwrap().unwrap();
    let (key, life) = (NodeKey::generate().unwrap(), Duration::from_secs(3_600));
    let grant = Grant::role(gossamer_wire::Role::Plugin("static".parse().unwrap()));
    let stale = authority.enrol(key, &grant, life, time::OffsetDateTime::now_utc()).unwrap();
    let door = mesh.mesh().parse().unwrap();
    assert!(request(&stale, door, "GET", "/livez").await.is_some());

    let load = puts_and_gets(&mesh, 1);
    let answer = mesh.request(Method::POST, "/api/v1/ca/rotate").send().await.unwrap();
    assert_eq!(answer.status(), StatusCode::OK, "{}", answer.text().await.unwrap());
    assert!(request(&stale, door, "GET", "/livez").await.is_some(), "while the two overlap it is good");
    let second = format!("{}/api/v1/ca", mesh.further_core("second").base());
    mesh.until("every core trusts the new root alone", async || {
        let first = mesh.api("/api/v1/ca").await;
        let shown: serde_json::Value = reqwest::get(&second).await.unwrap().json().await.unwrap();
        first["roots"].as_array().unwrap().len() == 1 && first["roots"] == shown["roots"]
    })
    .await;

    assert_eq!(request(&stale, door, "GET", "/livez").await, None, "a certificate of the retired root");
    mesh.until("the plugin trusts the new root alone", async || {
        let stored = Identity::load(&mesh.path("static-1/identity")).unwrap().unwrap();
        stored.roots().len() == 1
    })
    .await;
    tokio::time::sleep(Duration::from_secs(3)).await; // a whole life later
    let Counts { good, failed, .. } = load.finish().await;

    assert_eq!(failed, Vec::<String>::new(), "beside {good} good requests");
    mesh.start_plugin("static", "static-2").await;
    assert_eq!(mesh.instances("static").await.len(), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn join_tokens_that_end_with_the_old_root_are_named_until_they_are_revoked() {
    let mut mesh =
        TestMesh::start_with(PROGRAMS, "certificate_seconds = 6\nroot_overlap_seconds = 12\n").await;
    mesh.start_further_core("second").await;
    let second = mesh.further_core("second").base();
    let lasting = mesh.create_token(json!({ "plugin": "static", "uses": "unlimited" })).await;
    let of_agent = Client::new().post(format!("{second}/api/v1/tokens")).json(&json!({ "agent": ["yum"] }));
    let of_agent: Value = of_agent.send().await.unwrap().json().await.unwrap();
    let ids = [id_of(&lasting), of_agent["id"].as_str().unwrap().to_owned()];
    mesh.until("each core lists the tokens of both", async || {
        let there: Value =
            reqwest::get(format!("{second}/api/v1/tokens")).await.unwrap().json().await.unwrap();
        let here = mesh.api("/api/v1/tokens").await;
        ids.iter().all(|id| here.to_string().contains(id) && there.to_string().contains(id))
    })
    .await;

    let said = tool::run(mesh.command().args(["ca", "rotate"]));
    assert!(ids.iter().all(|id| said.contains(id)) && said.contains("token create"), "{said}");
    let during = id_of(&mesh.token("static", &["*"]).await);
    let warned = token_warnings(&mesh.base()).await;
    assert!(ids.iter().all(|id| warned.contains(id)) && !warned.contains(&during), "{warned}");
    assert!(warned.contains("token-ending"), "{warned}");

    mesh.until("the other core says that both have ended", async || {
        let warned = token_warnings(&second).await;
        warned.contains("token-ended") && ids.iter().all(|id| warned.contains(id))
    })
    .await;
    let listed = tool::run(mesh.command().args(["token", "list"]));
    assert_eq!(listed.matches("no longer works").count(), 2, "{listed}");
    let mut command = mesh.command();
    command.args(["plugin", "run", "static"]);
    mesh.spawn_plugin(command, "late", &lasting);
    let log = mesh.path("late.log");
    mesh.until("the node names the cause", async || {
        std::fs::read_to_string(&log).unwrap().contains("before a rotation of the root")
    })
    .await;

    for id in &ids {
        tool::run(mesh.command().args(["token", "revoke", id.as_str()]));
    }
    assert_eq!(token_warnings(&mesh.base()).await, "");
}

fn id_of(token: &str) -> String {
    token.parse::<JoinToken>().unwrap().id().to_string()
}

/// What the doctor of the core at `base` says about join tokens, as JSON.
async fn token_warnings(base: &str) -> String {
    let answer: Value = reqwest::get(format!("{base}/api/v1/doctor")).await.unwrap().json().await.unwrap();
    let warnings = answer["warnings"].as_array().unwrap().iter();
    let of_tokens = warnings.filter(|warning| warning["cause"].as_str().unwrap().starts_with("token-"));
    of_tokens.map(Value::to_string).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn readiness_reports_certificate_renewal_authority_and_root() {
    let mut mesh = crate::core().await;
    mesh.start_plugin("static", "static-1").await;
    let text = mesh.get("/readyz?verbose").await.text().await.unwrap();
    for line in
        ["[+] certificate: expires", "[+] renewal: in time", "[+] authority: expires", "[+] root: expires"]
    {
        assert!(text.contains(line), "{text}");
    }
    let metrics = mesh.get("/metrics").await.text().await.unwrap();
    for metric in
        ["identity_renewal_overdue_seconds 0", "identity_authority_not_after_seconds{authority=\"root\"}"]
    {
        assert!(metrics.contains(metric), "{metric}");
    }
    let members = mesh.api("/api/v1/members").await;
    let members = members["members"].as_array().unwrap();
    let plugin = members.iter().find(|member| member["role"] == "plugin/static").unwrap();
    let service = plugin["service"].as_str().unwrap().parse().unwrap();
    let core = Identity::load(&mesh.path("core/identity")).unwrap().unwrap();
    let readiness = async || request(&core, service, "GET", "/readyz?verbose").await.unwrap();
    mesh.until("the plugin has learnt that the core routes to it", async || {
        readiness().await.contains("[+] cores")
    })
    .await;
    let text = readiness().await;
    assert!(text.contains(" 200 ") && text.contains("[+] renewal: in time"), "{text}");
}
