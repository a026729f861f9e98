//! Events and owners of repositories: handed over under load, backfilled, parked, held and redriven, with real
//! processes.

use std::collections::BTreeMap;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use gossamer_tests::mesh::TestMesh;
use gossamer_tests::oci::{self, Artifact};
use reqwest::Method;
use serde_json::{Value, json};

use crate::core;
use crate::events_crash;

/// Number of changes of owners. CI uses 500.
const MOVES: usize = 60;
/// A third of these changes owner whenever a third instance joins or leaves.
const REPOSITORIES: usize = 100;
/// Repositories in which a slow instance has a backlog when it is stopped, and events in each: more than it can handle
/// in the five seconds that it is given to stop.
const BACKLOGS: u32 = 8;
const BACKLOG: u32 = 16;
/// Far less than a third.
const MOVED_AT_ONCE: usize = REPOSITORIES / 10;

/// One line written by an instance of the recorder.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Line {
    instance: String,
    what: String,
    name: String,
    sequence: u64,
    occasion: String,
}

pub fn artifact(content: &str) -> Artifact {
    Artifact {
        config_type: "application/vnd.recorder.v1+json",
        layer_type: "application/vnd.recorder.layer",
        title: "x".to_owned(),
        content: content.as_bytes().to_vec(),
    }
}

fn lines(mesh: &TestMesh) -> Vec<Line> {
    let text = std::fs::read_to_string(mesh.path("recorded")).unwrap_or_default();
    let line = |line: &str| {
        let words: Vec<_> = line.split(' ').collect();
        let word = |at: usize| words[at].to_owned();
        Line {
            instance: word(0),
            what: word(1),
            name: word(2),
            sequence: words[3].parse().unwrap(),
            occasion: word(4),
        }
    };
    text.lines().map(line).collect()
}

/// The handled events in order: repository, sequence and occasion.
fn events(mesh: &TestMesh) -> Vec<(String, u64, String)> {
    let lines = lines(mesh).into_iter().filter(|line| line.what == "event");
    lines.map(|line| (line.name, line.sequence, line.occasion)).collect()
}

pub fn recorder(mesh: &TestMesh, instance: &str, settings: &[(&str, &str)]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_recorder-plugin"));
    command.env("RECORDER_FILE", mesh.path("recorded")).env("RECORDER_NAME", instance);
    command.env("RECORDER_CURE", mesh.path("cured"));
    command.envs(settings.iter().copied());
    command
}

pub async fn join(mesh: &mut TestMesh, instance: &str, settings: &[(&str, &str)]) {
    let is_new = !mesh.path(instance).exists();
    let token =
        if is_new { mesh.token("recorder", &["application/vnd.recorder.*"]).await } else { String::new() };
    let command = recorder(mesh, instance, settings);
    mesh.spawn_plugin(command, instance, &token);
    mesh.until_routed("recorder", instance).await;
}

async fn dead(mesh: &TestMesh) -> Vec<Value> {
    let letters = mesh.api("/api/v1/events/dead?subscriber=recorder").await;
    letters["letters"].as_array().unwrap().clone()
}

#[tokio::test(flavor = "multi_thread")]
async fn owners_change_under_load_and_every_repository_keeps_its_order() {
    let moves = std::env::var("GOSSAMER_MOVES").map_or(MOVES, |text| text.parse().unwrap());
    let mut mesh = core().await;
    for instance in ["one", "two"] {
        join(&mut mesh, instance, &[]).await;
    }
    let (over, client, base) = (Arc::new(AtomicBool::new(false)), mesh.client().clone(), mesh.base());
    let stop = Arc::clone(&over);
    let pushing = tokio::spawn(async move {
        let mut pushed = 0_usize;
        while !stop.load(Ordering::Relaxed) || pushed < 2 * REPOSITORIES {
            let repository = format!("teams/r{}", pushed % REPOSITORIES);
            oci::push(&client, &base, &repository, "v1", &artifact(&pushed.to_string())).await;
            pushed += 1;
        }
        pushed
    });
    let starts = |mesh: &TestMesh| lines(mesh).iter().filter(|line| line.what == "start").count();
    mesh.until("every repository has an owner", async || starts(&mesh) >= REPOSITORIES).await;
    while starts(&mesh) < REPOSITORIES + moves {
        let before = starts(&mesh);
        join(&mut mesh, "three", &[]).await;
        mesh.until("something changed hands", async || starts(&mesh) >= before + MOVED_AT_ONCE).await;
        let before = starts(&mesh);
        mesh.process("three").stop();
        mesh.until("and back", async || starts(&mesh) >= before + MOVED_AT_ONCE).await;
    }
    over.store(true, Ordering::Relaxed);
    let pushed = pushing.await.unwrap();
    mesh.until("every push was handled", async || events(&mesh).len() >= pushed).await;

    let handled = events(&mesh);
    assert_eq!(handled.len(), pushed, "each exactly once");
    let mut last: BTreeMap<&str, u64> = BTreeMap::new();
    for (repository, sequence, _) in &handled {
        let before = last.insert(repository, *sequence).unwrap_or_default();
        assert!(before < *sequence, "{sequence} of {repository} came after {before}");
    }
    let mut owners: BTreeMap<String, String> = BTreeMap::new();
    for Line { instance, what, name, .. } in lines(&mesh) {
        match what.as_str() {
            "start" => {
                let before = owners.insert(name.clone(), instance.clone());
                assert!(before.is_none(), "{name} went to {instance} while {before:?} owned it");
            }
            "stop" => assert_eq!(owners.remove(&name), Some(instance), "{name}"),
            _ => assert_eq!(owners.get(&name), Some(&instance), "an event of {name}"),
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn events_left_over_at_a_restart_are_handled_once() {
    let mut mesh = core().await;
    let slow = [("RECORDER_TAKES", "500")];
    join(&mut mesh, "one", &slow).await;
    for number in 0..BACKLOGS * BACKLOG {
        mesh.push(&format!("teams/r{}", number % BACKLOGS), "v1", &artifact(&number.to_string())).await;
    }
    // Some repositories move to the new instance at once, the others when the first one leaves.
    join(&mut mesh, "two", &[]).await;
    assert!(mesh.process("one").stop().success());
    join(&mut mesh, "one", &slow).await;
    let recorded = |mesh: &TestMesh| {
        let sql = "SELECT sequence FROM recorded ORDER BY entry";
        let of = |instance| events_crash::read(&mesh.path(instance), sql, |row| row.get::<_, u32>(0));
        let mut sequences = [of("one"), of("two")].concat();
        sequences.sort_unstable();
        sequences
    };
    let pending = |mesh: &TestMesh| ["one", "two"].map(|instance| events_crash::pending(mesh, instance));
    mesh.until("everything is handled, and nothing is left anywhere", async || {
        recorded(&mesh).len() >= (BACKLOGS * BACKLOG) as usize && pending(&mesh) == [0, 0]
    })
    .await;
    assert_eq!(recorded(&mesh), (1..=BACKLOGS * BACKLOG).collect::<Vec<_>>());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_plugin_gets_a_backfill_before_new_events_and_a_returning_one_what_it_missed() {
    let mut mesh = core().await;
    for (tag, content) in [("v1", "one"), ("v1", "two"), ("v2", "three")] {
        mesh.push("teams/a", tag, &artifact(content)).await;
    }
    let gone = mesh.push("teams/a", "v3", &artifact("four")).await;
    let path = format!("/v2/teams/a/manifests/{gone}");
    assert!(mesh.request(Method::DELETE, &path).send().await.unwrap().status().is_success());
    let settings = [("RECORDER_BACKFILL", "1")];
    join(&mut mesh, "one", &settings).await;
    mesh.push("teams/a", "v4", &artifact("five")).await;
    let expected = |known: &[(u64, &str)]| {
        known.iter().map(|(at, why)| ("teams/a".to_owned(), *at, (*why).to_owned())).collect::<Vec<_>>()
    };
    let first = expected(&[(1, "backfill"), (2, "backfill"), (3, "backfill"), (6, "live")]);
    mesh.until("the backfill and the push arrived", async || events(&mesh) == first).await;
    let starts: Vec<_> = lines(&mesh).into_iter().filter(|line| line.what == "start").collect();
    assert_eq!(starts.len(), 1, "{starts:?}");
    assert_eq!(lines(&mesh)[0].what, "start");

    // The lines are written before the event is marked as handled. If the recorder were killed in between, it would
    // write a line again.
    mesh.until("the effects are stored", async || events_crash::pending(&mesh, "one") == 0).await;
    mesh.process("one").kill();
    mesh.push("teams/a", "v5", &artifact("six")).await;
    join(&mut mesh, "one", &settings).await;
    let all = [first, expected(&[(7, "live")])].concat();
    mesh.until("it gets what it missed", async || events(&mesh) == all).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_event_that_a_handler_gives_up_becomes_a_dead_letter_that_can_be_redriven() {
    let mut mesh = core().await;
    join(&mut mesh, "one", &[]).await;
    for (tag, content) in [("bad", "one"), ("good", "two")] {
        mesh.push("teams/a", tag, &artifact(content)).await;
    }
    let sequences =
        |mesh: &TestMesh| events(mesh).into_iter().map(|event| (event.1, event.2)).collect::<Vec<_>>();
    mesh.until("the lane goes on", async || sequences(&mesh) == [(2, "live".to_owned())]).await;
    let letters = dead(&mesh).await;
    assert_eq!(letters.len(), 1, "{letters:?}");
    assert_eq!((&letters[0]["sequence"], &letters[0]["attempts"]), (&json!(1), &json!(3)), "{letters:?}");

    std::fs::write(mesh.path("cured"), "").unwrap();
    let redrive = mesh.request(Method::POST, "/api/v1/events/dead/redrive");
    let answer = redrive.json(&json!({ "subscriber": "recorder" })).send().await.unwrap();
    assert!(answer.status().is_success(), "{}", answer.text().await.unwrap());
    let both = [(2, "live".to_owned()), (1, "again".to_owned())];
    mesh.until("it is handled after all", async || sequences(&mesh) == both).await;
    mesh.until("no letter is left", async || dead(&mesh).await.is_empty()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_plugin_that_holds_a_failed_event_delays_only_that_repository() {
    let mut mesh = core().await;
    join(&mut mesh, "one", &[("RECORDER_HOLDS", "1"), ("RECORDER_FAILS", "never")]).await;
    for (repository, tag) in [("teams/a", "bad"), ("teams/a", "good"), ("teams/b", "good")] {
        mesh.push(repository, tag, &artifact(repository)).await;
    }
    let sequences = |mesh: &TestMesh| events(mesh).into_iter().map(|event| event.1).collect::<Vec<_>>();
    mesh.until("the other repository goes on", async || sequences(&mesh) == [3]).await;
    assert!(dead(&mesh).await.is_empty());
    std::fs::write(mesh.path("cured"), "").unwrap();
    mesh.until("the lane goes on", async || sequences(&mesh) == [3, 1, 2]).await;
}
