//! Retention in the log of events: it keeps as much as is configured, and everything that a subscriber has not received
//! yet.

use gossamer_tests::mesh::TestMesh;
use gossamer_tests::oci::Artifact;
use gossamer_tests::receiver::{Received, Receiver};
use gossamer_tests::{ports, tool, wait};
use serde_json::{Value, json};

use crate::sinks::{core_with_webhook, lane};

/// A core whose only subscriber is a webhook, and which can be restarted with another retention.
struct Stage {
    mesh: TestMesh,
    receiver: Receiver,
    /// The webhook's name as a subscriber.
    sink: String,
}

impl Stage {
    async fn new() -> Self {
        let receiver = Receiver::start().await;
        let (mesh, sink) = core_with_webhook(&receiver.url(), json!({})).await;
        Self { mesh, receiver, sink }
    }

    async fn push(&self, numbers: std::ops::RangeInclusive<u32>) {
        for number in numbers {
            self.mesh.push("a", &format!("t{number}"), &Artifact::file("x", number.to_string())).await;
        }
    }

    /// The log is trimmed at every start, so tests need not wait for the next regular time.
    fn restart(&mut self, retention: &str) {
        assert!(self.mesh.core().stop().success());
        self.mesh.set_settings(&format!("retention = {{ {retention} }}\n"));
        self.mesh.start_core();
    }

    async fn until_kept(&self, sequences: std::ops::RangeInclusive<u64>) {
        let expected: Vec<u64> = sequences.collect();
        self.mesh.until("the log is trimmed", async || wait::equal(&self.kept().await, &expected)).await;
    }

    async fn kept(&self) -> Vec<u64> {
        let answer = self.mesh.api("/api/v1/events").await;
        let events = answer["events"].as_array().unwrap();
        events.iter().map(|event| event["sequence"].as_u64().unwrap()).collect()
    }

    async fn delivered(&self) {
        self.mesh
            .until("the sink has received everything", async || {
                lane(&self.mesh, &self.sink).await["lag"] == 0
            })
            .await;
    }

    /// What the readiness check reports about events that are kept or missed.
    async fn ready(&self, check: &str) -> String {
        let answer = self.mesh.get("/readyz?verbose").await;
        assert!(answer.status().is_success(), "none of this keeps a core from serving");
        let text = answer.text().await.unwrap();
        text.lines().filter(|line| line.contains(check)).collect()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn delivered_events_are_deleted_by_count_size_and_age() {
    let mut stage = Stage::new().await;
    stage.push(1..=8).await;
    stage.delivered().await;
    stage.until_kept(1..=8).await;

    stage.restart("events = 6");
    stage.until_kept(3..=8).await;

    let bytes = stage.mesh.api("/api/v1/events/lanes").await["log"]["bytes"].as_u64().unwrap();
    stage.restart(&format!("bytes = {}", bytes * 2 / 3));
    stage.until_kept(5..=8).await;

    assert!(stage.mesh.core().stop().success());
    let database = rusqlite::Connection::open(stage.mesh.path("core/registry/catalog.db")).unwrap();
    let hours_ago = "UPDATE events SET time = time - 7200000000 WHERE sequence <= 6";
    assert_eq!(database.execute(hours_ago, []).unwrap(), 2);
    drop(database);
    stage.mesh.start_core();
    stage.restart("age_seconds = 3600");
    stage.until_kept(7..=8).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_removed_sink_holds_the_log_until_it_is_forgotten() {
    let mut stage = Stage::new().await;
    // A deleted webhook is forgotten at once, so only a sink of the configuration can be left behind.
    assert!(stage.mesh.core().stop().success());
    stage.mesh.set_settings(&format!(
        "nats = [{{ name = 'bus', url = 'nats://127.0.0.1:{}' }}]\n",
        ports::reserve()
    ));
    stage.mesh.start_core();
    stage.push(1..=6).await;
    stage.delivered().await;
    let forget =
        |stage: &Stage, sink: &str| tool::output(stage.mesh.command().args(["events", "forget", sink]));
    for (sink, cause) in [("sink:bus", "is configured"), (&stage.sink, "webhook delete")] {
        let refused = forget(&stage, sink);
        assert!(String::from_utf8_lossy(&refused.stderr).contains(cause), "{refused:?}");
    }

    stage.restart("events = 2");
    stage
        .mesh
        .until("readiness names the subscriber that holds the log", async || {
            stage.ready("events").await.contains("sink:bus")
        })
        .await;
    assert_eq!(stage.kept().await, [1, 2, 3, 4, 5, 6]);

    let forgotten = forget(&stage, "sink:bus");
    assert!(forgotten.status.success(), "{forgotten:?}");
    stage.restart("events = 2");
    stage.until_kept(5..=6).await;
    assert_eq!(forget(&stage, "sink:bus").status.code(), Some(3), "the subscriber no longer exists");
}

#[tokio::test(flavor = "multi_thread")]
async fn undelivered_events_are_kept_or_reported_as_missed() {
    let mut stage = Stage::new().await;
    stage.receiver.stop().await; // it never got anything
    stage.push(1..=6).await;

    stage.restart("events = 2");
    stage
        .mesh
        .until("readiness names the subscriber that holds the log", async || {
            stage.ready("events").await.contains(&stage.sink)
        })
        .await;
    assert_eq!(stage.kept().await, [1, 2, 3, 4, 5, 6]);

    stage.restart("events = 2, unpassed_events = 3");
    stage.until_kept(4..=6).await;
    stage
        .mesh
        .until("readiness reports missed events", async || !stage.ready("events-missed").await.is_empty())
        .await;
    let said = stage.ready("events-missed").await;
    let sink = &stage.sink;
    assert!(said.contains(&format!("1 to 3 of {sink}")), "{said}");
    let metrics = stage.mesh.get("/metrics").await.text().await.unwrap();
    assert!(metrics.contains(&format!("gossamer_events_missed{{plugin=\"{sink}\"}} 3")), "{metrics}");
    let gap = &stage.mesh.api("/api/v1/events/lanes").await["gaps"][0];
    let told = ["subscriber", "first", "last", "events"].map(|key| gap[key].clone());
    assert_eq!(Value::from(told.to_vec()), json!([sink, 1, 3, 3]));

    stage.receiver.resume().await;
    stage.delivered().await;
    let taken: Vec<_> = stage.receiver.taken().iter().map(Received::place).map(|place| place.1).collect();
    // Some of the others may arrive as well, as an event can be recreated while its manifest exists.
    assert!(taken.ends_with(&[4, 5, 6]) && taken.is_sorted(), "what is left arrives: {taken:?}");
}
