//! Pushes while the core and its plugins are killed at random. Afterwards every event has taken effect once, in order.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use gossamer_tests::mesh::TestMesh;
use gossamer_tests::oci::{self, Artifact};
use gossamer_tests::wait;
use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};
use reqwest::{Client, StatusCode};
use rusqlite::{Connection, OpenFlags};
use serde_json::json;

use crate::core;
use crate::events_owners::{self, recorder};
use crate::sinks::lane;

/// Total number of pushes. GOSSAMER_PUSHES overrides it.
const PUSHES: usize = 200;

/// Three kills in a row may interrupt the same delivery, which would rightly make it a dead letter.
const SETTINGS: &[(&str, &str)] = &[("RECORDER_NEVER_GIVES_UP", "1")];

const PUSHERS: usize = 8;

/// Number of tags that a client moves, in turn.
const TAGS: usize = 20;

/// One client. It pushes to two repositories, one for each plugin.
struct Pusher {
    client: Client,
    base: String,
    number: usize,
}

/// The acknowledged pushes of a client.
#[derive(Default)]
struct Acknowledged {
    /// Digests, for the recorder.
    manifests: Vec<String>,
    /// The name of the last pushed file by repository and tag, for the static plugin.
    files: BTreeMap<(String, String), String>,
}

// === impl Pusher ===

impl Pusher {
    /// Pushes the blobs before any process is killed, as events are about manifests.
    async fn prepare(mesh: &TestMesh, number: usize) -> Self {
        let client = Client::builder().timeout(Duration::from_secs(10)).build().unwrap();
        let pusher = Self { client, base: mesh.base(), number };
        for repository in [pusher.team(), pusher.docs()] {
            for content in [&b""[..], b"x"] {
                oci::put_blob(&pusher.client, &pusher.base, &repository, content).await;
            }
        }
        pusher
    }

    fn team(&self) -> String {
        format!("teams/r{}", self.number)
    }

    fn docs(&self) -> String {
        format!("artifacts/static/docs-{}/files", self.number)
    }

    async fn run(self, left: Arc<AtomicUsize>) -> Acknowledged {
        let mut acknowledged = Acknowledged::default();
        let take = |left: usize| left.checked_sub(1);
        while let Ok(left) = left.try_update(Ordering::Relaxed, Ordering::Relaxed, take) {
            let tag = format!("t{}", left % TAGS);
            let name = format!("file {left}");
            if left.is_multiple_of(2) {
                let mut manifest = events_owners::artifact("x").manifest();
                manifest["annotations"] = json!({ "push": name });
                let manifest = manifest.to_string();
                self.push(&self.team(), &tag, &manifest).await;
                acknowledged.manifests.push(oci::digest(manifest.as_bytes()));
            } else {
                self.push(&self.docs(), &tag, &Artifact::file(&name, "x").manifest().to_string()).await;
                acknowledged.files.insert((format!("artifacts/static/docs-{}", self.number), tag), name);
            }
        }
        acknowledged
    }

    /// Repeats a push until it is acknowledged.
    async fn push(&self, repository: &str, tag: &str, manifest: &str) {
        let url = format!("{}/v2/{repository}/manifests/{tag}", self.base);
        loop {
            let request = self.client.put(&url).body(manifest.to_owned());
            let request = request.header("content-type", "application/vnd.oci.image.manifest.v1+json");
            match request.send().await {
                Ok(answer) if answer.status() == StatusCode::CREATED => return,
                Ok(answer) if !answer.status().is_server_error() => {
                    panic!("{}", answer.text().await.unwrap())
                }
                Ok(_) | Err(_) => tokio::time::sleep(Duration::from_millis(20)).await,
            }
        }
    }
}

/// Kills the core, a plugin, or several of them at once, and restarts them.
async fn strike(mesh: &mut TestMesh, rng: &mut SmallRng) -> usize {
    let struck = rng.random_range(1..8_u8);
    let [core, recording, serving] = [1, 2, 4].map(|bit| struck & bit != 0);
    if core {
        mesh.core().kill();
    }
    if recording {
        mesh.process("recorder-1").kill();
        let command = recorder(mesh, "recorder-1", SETTINGS);
        mesh.spawn_plugin(command, "recorder-1", "");
    }
    if serving {
        mesh.process("static-1").kill();
        let mut command = mesh.command();
        command.args(["plugin", "run", "static"]);
        mesh.spawn_plugin(command, "static-1", "");
    }
    if core {
        mesh.start_core();
    }
    struck.count_ones() as usize
}

pub fn read<T>(
    directory: &Path,
    sql: &str,
    row: impl FnMut(&rusqlite::Row<'_>) -> rusqlite::Result<T>,
) -> Vec<T> {
    let path = directory.join("plugin.db");
    let database = Connection::open_with_flags(path, OpenFlags::SQLITE_OPEN_READ_ONLY).unwrap();
    let mut statement = database.prepare(sql).unwrap();
    statement.query_map([], row).unwrap().collect::<Result<_, _>>().unwrap()
}

/// Number of events in an instance's inbox that were not handled, or whose effect is not stored yet.
pub fn pending(mesh: &TestMesh, instance: &str) -> u32 {
    let sql = "SELECT count(*) FROM inbox_events WHERE event IS NOT NULL";
    read(&mesh.path(instance), sql, |row| row.get(0))[0]
}

/// Waits until both plugins have received and handled everything, as long as they make progress.
async fn everything_arrives(mesh: &TestMesh) {
    let mut least = u64::MAX;
    while least > 0 {
        let look = async || {
            let mut left = 0;
            for (subscriber, instance) in [("recorder", "recorder-1"), ("static", "static-1")] {
                left += lane(mesh, subscriber).await["lag"].as_u64().unwrap_or(u64::from(u32::MAX));
                left += u64::from(pending(mesh, instance));
            }
            if left < least { Ok(left) } else { Err(format!("{left} events are left")) }
        };
        least = wait::until("the plugins make progress", look).await;
        // While events arrive, every first look succeeds, and so no wait would pause.
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// Checks that the recorder's own table contains exactly what was acknowledged.
fn recorded_once_and_in_order(directory: &Path, acknowledged: &[String]) {
    let sql = "SELECT repository, sequence, digest FROM recorded ORDER BY entry";
    let recorded: Vec<(String, i64, String)> =
        read(directory, sql, |row| Ok((row.get(0)?, row.get(1)?, row.get(2)?)));
    let mut last: BTreeMap<&str, i64> = BTreeMap::new();
    for (repository, sequence, _) in &recorded {
        let before = last.insert(repository, *sequence).unwrap_or_default();
        assert!(before < *sequence, "{sequence} of {repository} came after {before}");
    }
    let digests: BTreeSet<_> = recorded.iter().map(|(.., digest)| digest).collect();
    assert_eq!(digests, acknowledged.iter().collect(), "each, and no other");
    assert_eq!(recorded.len(), acknowledged.len(), "once");
}

#[tokio::test(flavor = "multi_thread")]
async fn every_acknowledged_push_takes_effect_once_and_in_order_while_all_processes_are_killed() {
    let pushes = std::env::var("GOSSAMER_PUSHES").map_or(PUSHES, |text| text.parse().unwrap());
    let seed = std::env::var("GOSSAMER_SEED").map_or_else(|_| rand::random(), |text| text.parse().unwrap());
    println!("GOSSAMER_SEED={seed}");
    let mut rng = SmallRng::seed_from_u64(seed);
    let mut mesh = core().await;
    mesh.start_plugin("static", "static-1").await;
    events_owners::join(&mut mesh, "recorder-1", SETTINGS).await;
    let (left, began) = (Arc::new(AtomicUsize::new(pushes)), Instant::now());
    let mut pushing = Vec::new();
    for number in 0..PUSHERS {
        pushing.push(tokio::spawn(Pusher::prepare(&mesh, number).await.run(Arc::clone(&left))));
    }
    let mut killed = 0;
    while left.load(Ordering::Relaxed) > 0 {
        // Few pushes need short pauses, or they would be over before the first process is killed.
        let pause_max = pushes.clamp(600, 2_000) as u64;
        tokio::time::sleep(Duration::from_millis(rng.random_range(0..pause_max))).await;
        killed += strike(&mut mesh, &mut rng).await;
    }
    let mut acknowledged = Acknowledged::default();
    for pusher in pushing {
        let Acknowledged { manifests, files } = pusher.await.unwrap();
        acknowledged.manifests.extend(manifests);
        acknowledged.files.extend(files);
    }
    println!("{pushes} pushes and {killed} processes killed in {:?}", began.elapsed());
    everything_arrives(&mesh).await;
    println!("and handled after {:?}", began.elapsed());

    for plugin in ["recorder-1", "static-1"] {
        mesh.process(plugin).kill();
    }
    recorded_once_and_in_order(&mesh.path("recorder-1"), &acknowledged.manifests);
    let sql = "SELECT repository, tag, name FROM files";
    let listed = read(&mesh.path("static-1"), sql, |row| Ok(((row.get(0)?, row.get(1)?), row.get(2)?)));
    assert_eq!(BTreeMap::from_iter(listed), acknowledged.files, "the last one of each tag");
}
