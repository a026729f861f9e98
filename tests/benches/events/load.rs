//! Clients that push manifests, as fast as they are acknowledged or when they are told to.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use gossamer_tests::mesh::TestMesh;
use gossamer_tests::oci::{self, Artifact, digest};
use reqwest::{Client, RequestBuilder};
use serde_json::Value;

/// A push at a steady rate fails after this time, so that a core that hangs ends the measurement.
const ANSWER_MAX: Duration = Duration::from_secs(30);

/// Clients, each with its own repository and connection.
pub struct Load {
    base: String,
    repositories: Vec<String>,
    clients: Vec<Client>,
    artifact: Artifact,
    /// No manifest is pushed twice.
    next: Arc<AtomicU64>,
}

/// The outcome of some pushes.
pub struct Pushed {
    /// In ascending order.
    millis: Vec<f64>,
    pub failed: u64,
}

/// The core's histogram of the time between the commit of an event and the plugin's acknowledgement.
#[derive(Clone, Debug, Default)]
pub struct Lags {
    /// Upper bounds in seconds, with the number of events up to each.
    buckets: Vec<(f64, f64)>,
}

// === impl Load ===

impl Load {
    /// Pushes the blobs before anything is measured, as events are about manifests.
    pub async fn prepare(mesh: &TestMesh, pushers: usize, prefix: &str) -> Self {
        let artifact = Artifact::file("bench", b"content of the bench".to_vec());
        let repositories: Vec<_> = (0..pushers).map(|number| format!("{prefix}-{number}/files")).collect();
        for repository in &repositories {
            oci::put_blob(mesh.client(), &mesh.base(), repository, b"").await;
            oci::put_blob(mesh.client(), &mesh.base(), repository, &artifact.content).await;
        }
        let clients = (0..pushers).map(|_| Client::builder().tcp_nodelay(true).build().unwrap()).collect();
        Self { base: mesh.base(), repositories, clients, artifact, next: Arc::default() }
    }

    /// Pushes for this long.
    pub async fn run(&self, time: Duration) -> Pushed {
        let until = Instant::now() + time;
        let pushers = self.repositories.iter().zip(&self.clients).map(|(repository, client)| {
            let url = format!("{}/v2/{repository}/manifests", self.base);
            let (client, next, manifest) = (client.clone(), Arc::clone(&self.next), self.artifact.manifest());
            tokio::spawn(async move { push(&client, &url, manifest, &next, until).await })
        });
        let mut all = Pushed { millis: Vec::new(), failed: 0 };
        for pusher in pushers.collect::<Vec<_>>() {
            let Pushed { millis, failed } = pusher.await.unwrap();
            all.millis.extend(millis);
            all.failed += failed;
        }
        all.millis.sort_by(f64::total_cmp);
        all
    }

    /// One push, with the digest of its manifest. The clients take turns by `number`.
    pub fn request(&self, number: usize) -> (String, RequestBuilder) {
        let turn = number % self.clients.len();
        let url = format!("{}/v2/{}/manifests", self.base, self.repositories[turn]);
        let (digest, request) = put(&self.clients[turn], &url, &mut self.artifact.manifest(), number as u64);
        (digest, request.timeout(ANSWER_MAX))
    }
}

async fn push(client: &Client, url: &str, mut manifest: Value, next: &AtomicU64, until: Instant) -> Pushed {
    let mut pushed = Pushed { millis: Vec::new(), failed: 0 };
    while Instant::now() < until {
        let number = next.fetch_add(1, Ordering::Relaxed);
        let (_, request) = put(client, url, &mut manifest, number);
        let began = Instant::now();
        match request.send().await {
            Ok(answer) if answer.status().is_success() => {
                pushed.millis.push(began.elapsed().as_secs_f64() * 1e3);
            }
            Ok(_) | Err(_) => pushed.failed += 1,
        }
    }
    pushed
}

/// The digest of a manifest that `number` makes unique, and the request that pushes it.
fn put(client: &Client, url: &str, manifest: &mut Value, number: u64) -> (String, RequestBuilder) {
    manifest["annotations"] = serde_json::json!({ "bench": number.to_string() });
    let body = manifest.to_string();
    let digest = digest(body.as_bytes());
    let request = client
        .put(format!("{url}/{digest}"))
        .header("content-type", "application/vnd.oci.image.manifest.v1+json")
        .body(body);
    (digest, request)
}

// === impl Pushed ===

impl Pushed {
    pub fn count(&self) -> usize {
        self.millis.len()
    }

    /// In milliseconds.
    pub fn percentile(&self, part: f64) -> f64 {
        let place = (self.millis.len() as f64 * part) as usize;
        self.millis.get(place).or(self.millis.last()).copied().unwrap_or_default()
    }
}

// === what the core reports ===

/// Sequence of the last event in the log.
pub async fn head(mesh: &TestMesh) -> u64 {
    mesh.api("/api/v1/events/lanes").await["log"]["head"].as_u64().unwrap()
}

/// The sequence up to which a subscriber has acknowledged everything.
pub async fn low(mesh: &TestMesh, subscriber: &str) -> u64 {
    let lanes = mesh.api("/api/v1/events/lanes").await;
    let all = lanes["subscribers"].as_array().cloned().unwrap_or_default();
    let one = all.iter().find(|one| one["subscriber"] == subscriber);
    one.and_then(|one| one["low"].as_u64()).unwrap_or_default()
}

/// The delays of events so far.
pub async fn lags(mesh: &TestMesh) -> Lags {
    let text = mesh.get("/metrics").await.text().await.unwrap();
    let bucket = |line: &str| {
        let rest = line.strip_prefix("gossamer_fanout_lag_seconds_bucket{")?;
        let (_, bound) = rest.split_once("le=\"")?;
        let (bound, rest) = bound.split_once('"')?;
        let bound = if bound == "+Inf" { f64::INFINITY } else { bound.parse().ok()? };
        Some((bound, rest.rsplit_once(' ')?.1.parse().ok()?))
    };
    Lags { buckets: text.lines().filter_map(bucket).collect() }
}

// === impl Lags ===

impl Lags {
    pub fn since(&self, before: &Self) -> Self {
        let earlier = |bound: f64| {
            let found = before.buckets.iter().find(|(known, _)| *known == bound);
            found.map_or(0.0, |(_, count)| *count)
        };
        Self {
            buckets: self.buckets.iter().map(|(bound, count)| (*bound, count - earlier(*bound))).collect(),
        }
    }

    /// Interpolated linearly within its bucket.
    pub fn percentile_ms(&self, part: f64) -> f64 {
        let total = self.buckets.last().map_or(0.0, |(_, count)| *count);
        let wanted = total * part;
        let (mut from, mut below) = (0.0, 0.0);
        for (bound, count) in &self.buckets {
            if *count >= wanted && *count > below {
                let within = (wanted - below) / (count - below);
                return (from + (bound - from) * within) * 1e3;
            }
            (from, below) = (*bound, *count);
        }
        f64::NAN
    }
}
