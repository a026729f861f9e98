//! Forwarding continues to work while instances are replaced, killed and stopped under load.

use std::time::{Duration, Instant};

use gossamer_tests::load::Load;
use gossamer_tests::mesh::{Programs, TestMesh};
use gossamer_tests::steady_load::{SteadyLoad, reads_and_writes};
use reqwest::{Client, Method, StatusCode};
use rustix::process::Signal;

use crate::mounts::EVERYTHING;
use crate::{PROGRAMS, core};

async fn guests(count: usize, settings: &str) -> TestMesh {
    with_guests(TestMesh::start_with(PROGRAMS, settings).await, count).await
}

async fn with_guests(mut mesh: TestMesh, count: usize) -> TestMesh {
    for number in 1..=count {
        mesh.start_guest(&format!("guest-{number}"), "guest", EVERYTHING).await;
    }
    mesh.until_instances("guest", count).await;
    mesh
}

#[tokio::test(flavor = "multi_thread")]
async fn replacing_every_instance_under_load_fails_no_request() {
    let mut mesh = core().await.plugin("static").await.plugin("static").await;
    let base = mesh.base();
    let mixed = move |client: &Client, number: usize| {
        if number.is_multiple_of(2) {
            client.get(format!("{base}/artifacts/static/api/v1/doc/swagger.yaml"))
        } else {
            let url = format!("{base}/artifacts/static/docs{}/file/f{number}", number % 7);
            client.put(url).body(format!("content of {number}"))
        }
    };
    let load = Load::start(mesh.client(), 8, Duration::from_millis(40), mixed);

    for number in 1..=2 {
        mesh.start_plugin("static", &format!("static-new-{number}")).await;
        let before = load.good();
        mesh.until("requests continue to succeed", async || load.good() > before + 20).await;
        assert!(mesh.process(&format!("static-{number}")).stop().success());
    }
    let before = load.good();
    mesh.until("requests continue to succeed", async || load.good() > before + 50).await;

    let counts = load.finish().await;
    assert_eq!(counts.failed, Vec::<String>::new());
    assert!(counts.good > 150);
}

/// Requests per second, unless `GOSSAMER_RATE` says otherwise.
const RATE: u32 = 200;

/// Unoptimised programs reach no high rate, so `GOSSAMER_CURRENT` and `GOSSAMER_GUEST` may name others.
fn programs_for_rate() -> Programs {
    let named = |variable| std::env::var(variable).ok().map(|path| &*path.leak());
    Programs {
        gossamer: named("GOSSAMER_CURRENT").unwrap_or(PROGRAMS.gossamer),
        guest: named("GOSSAMER_GUEST").unwrap_or(PROGRAMS.guest),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn replacing_every_instance_at_a_steady_rate_fails_no_request() {
    gossamer_tests::running::alone();
    let rate = std::env::var("GOSSAMER_RATE").map_or(RATE, |text| text.parse().unwrap());
    // The first request for each path is evaluated, and a busy machine may interrupt that for long.
    let settings = "policies.tuning.evaluation_ms_max = 10000\n";
    let mut mesh = with_guests(TestMesh::start_with(programs_for_rate(), settings).await, 3).await;
    let load = SteadyLoad::start(mesh.registry(), rate, reads_and_writes("/artifacts/guest/measured"));

    for number in 1..=3 {
        mesh.until("the mesh takes the whole rate", async || load.is_on_time()).await;
        let new = format!("guest-new-{number}");
        mesh.start_guest(&new, "guest", EVERYTHING).await;
        mesh.until_routed("guest", &new).await;
        let stopped = tokio::task::block_in_place(|| mesh.process(&format!("guest-{number}")).stop());
        assert!(stopped.success(), "{stopped}");
    }
    mesh.until("the mesh takes the whole rate", async || load.is_on_time()).await;

    let failures = tokio::task::block_in_place(|| load.finish());
    assert!(failures.is_empty(), "{} requests failed, the first with {:?}", failures.len(), failures.first());
}

#[tokio::test(flavor = "multi_thread")]
async fn killing_an_instance_under_load_fails_no_request_that_can_be_retried() {
    let mut mesh = guests(2, "").await;
    let base = mesh.base();
    let mixed = move |client: &Client, number: usize| {
        let url = format!("{base}/artifacts/guest/f{number}");
        if number.is_multiple_of(2) { client.get(url) } else { client.put(url).body("x".repeat(1 << 14)) }
    };
    let load = Load::start(mesh.client(), 8, Duration::from_millis(5), mixed);
    mesh.until("requests succeed", async || load.good() > 50).await;
    mesh.process("guest-1").kill();
    let before = load.good();
    mesh.until("requests continue to succeed", async || load.good() > before + 200).await;
    assert_eq!(load.finish().await.failed, Vec::<String>::new());
}

#[tokio::test(flavor = "multi_thread")]
async fn an_instance_that_hangs_delays_only_its_own_requests_and_is_used_again_afterwards() {
    let width = 8;
    let mesh = guests(2, "").await;
    let base = mesh.base();
    let reads = move |client: &Client, number: usize| client.get(format!("{base}/artifacts/guest/f{number}"));
    let load = Load::start(mesh.client(), width, Duration::from_millis(10), reads);
    mesh.until("requests succeed", async || load.good() > 50).await;

    let mut mesh = mesh;
    mesh.process("guest-1").signal(Signal::STOP);
    let before = load.good();
    mesh.until("the other one takes over", async || load.good() > before + 300).await;
    mesh.process("guest-1").signal(Signal::CONT);
    mesh.until_instances("guest", 2).await;

    let counts = load.finish().await;
    assert_eq!(counts.failed, Vec::<String>::new(), "reads go on to the other instance");
    let slow = counts.slow;
    assert!(slow <= 2 * width, "{slow} requests were held up");
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_beyond_a_plugins_limits_are_answered_503_with_the_time_to_retry() {
    let limits = "proxy.plugins.guest = { requests_max = 2, queue_max = 1, queue_wait_ms = 400 }\n";
    let mesh = guests(1, limits).await;
    let held = [mesh.get("/artifacts/guest/trickle").await, mesh.get("/artifacts/guest/trickle").await];
    assert!(held.iter().all(|answer| answer.status() == StatusCode::OK));

    let refused = mesh.get("/artifacts/guest/x").await;
    assert_eq!(refused.status(), StatusCode::SERVICE_UNAVAILABLE);
    assert_eq!(refused.headers()["retry-after"], "1");
    let metrics = mesh.get("/metrics").await.text().await.unwrap();
    assert!(
        metrics.contains("gossamer_proxy_limited_total{plugin=\"guest\",limit=\"queue_wait\"}"),
        "{metrics}"
    );
    drop(held);
    mesh.eventually("/artifacts/guest/x", StatusCode::OK).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_management_call_may_take_longer_than_a_file_and_is_never_sent_twice() {
    let mesh =
        guests(2, "proxy.plugins.guest = { first_byte_ms = 100, management_first_byte_ms = 1000 }\n").await;
    let timeouts = async || {
        let metrics = mesh.get("/metrics").await.text().await.unwrap();
        let line = metrics.lines().find_map(|line| {
            line.strip_prefix("gossamer_proxy_attempts_total{plugin=\"guest\",outcome=\"timeout\"} ")
        });
        line.map_or(0, |count| count.parse().unwrap())
    };
    let began = Instant::now();
    assert_eq!(mesh.get("/artifacts/guest/api/v1/hang").await.status(), StatusCode::GATEWAY_TIMEOUT);
    assert!(began.elapsed() >= Duration::from_secs(1), "{:?}", began.elapsed());
    assert_eq!(timeouts().await, 1, "the call may have started a synchronisation");
    assert_eq!(mesh.get("/artifacts/guest/hang").await.status(), StatusCode::GATEWAY_TIMEOUT);
    assert_eq!(timeouts().await, 3, "a file is requested from both");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_slow_upload_does_not_move_its_repository_to_another_instance() {
    let stall = Duration::from_millis(200);
    let mesh = guests(2, "proxy.ejection = { stall_ms = 200 }\n").await;
    let path = "/artifacts/guest/docs";
    let asked = async || {
        let answer = mesh.get(path).await;
        let id = answer.headers()["gossamer-decision"].to_str().unwrap().to_owned();
        let record = mesh.api(&format!("/api/v1/decisions/{id}")).await;
        let chosen =
            record["replicas"].as_array().unwrap().iter().find(|one| one["verdict"]["verdict"] == "chosen");
        chosen.unwrap()["node"].as_str().unwrap().to_owned()
    };
    let owner = asked().await;
    let first = futures::stream::iter([Ok::<_, std::io::Error>("the first byte of many")]);
    let body = reqwest::Body::wrap_stream(futures::StreamExt::chain(first, futures::stream::pending()));
    let upload = tokio::spawn(mesh.request(Method::PUT, path).body(body).send());
    for _ in 0..3 {
        tokio::time::sleep(stall * 3).await; // the instance answers nothing meanwhile
        assert_eq!(asked().await, owner);
    }
    assert!(!upload.is_finished());
    upload.abort();
}

#[tokio::test(flavor = "multi_thread")]
async fn an_instance_that_times_out_is_avoided_and_used_again_later() {
    let settings = "proxy.plugins.guest = { first_byte_ms = 200 }\n\
                    proxy.ejection = { failures_max = 3, first_ms = 5000 }\n";
    let mesh = guests(1, settings).await;
    for _ in 0..3 {
        let late = mesh.request(Method::POST, "/artifacts/guest/hang").send().await.unwrap();
        assert_eq!(late.status(), StatusCode::GATEWAY_TIMEOUT);
    }
    let refused = mesh.get("/artifacts/guest/x").await;
    assert_eq!(refused.status(), StatusCode::SERVICE_UNAVAILABLE, "the instance would have answered");
    let ejections = mesh.get("/metrics").await.text().await.unwrap();
    assert!(ejections.contains("gossamer_proxy_ejections_total{plugin=\"guest\",cause=\"failures\"} 1"));

    mesh.eventually("/artifacts/guest/x", StatusCode::OK).await;
}
