//! Clients that send one request after another while a test disturbs the mesh, and what became of their requests.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use reqwest::{Client, Method, RequestBuilder, StatusCode};
use tokio::task::JoinHandle;

/// Far longer than an undelayed request takes on a busy machine.
const SLOW: Duration = Duration::from_secs(2);

/// Each client waits for an answer before its next request. For a fixed rate, see [`crate::steady_load`].
pub struct Load {
    counts: Arc<Mutex<Counts>>,
    is_over: Arc<AtomicBool>,
    clients: Vec<JoinHandle<()>>,
}

/// What became of the requests.
#[derive(Clone, Debug, Default)]
pub struct Counts {
    pub good: usize,
    /// The good ones that were held up for seconds.
    pub slow: usize,
    /// Why each of the others failed.
    pub failed: Vec<String>,
}

// === impl Load ===

impl Load {
    /// Starts `width` clients, which pause after each answer. `make` creates a request from its number, and the first
    /// client has the numbers 0, `width`, and so on.
    pub fn start<F>(client: &Client, width: usize, pause: Duration, make: F) -> Self
    where
        F: Fn(&Client, usize) -> RequestBuilder + Clone + Send + 'static,
    {
        let mut load = Self { counts: Arc::default(), is_over: Arc::default(), clients: Vec::new() };
        for mut number in 0..width {
            let client = client.clone();
            let make = make.clone();
            let counts = Arc::clone(&load.counts);
            let is_over = Arc::clone(&load.is_over);
            load.clients.push(tokio::spawn(async move {
                while !is_over.load(Ordering::Relaxed) {
                    let began = Instant::now();
                    let result = send(make(&client, number)).await;
                    counts.lock().unwrap().add(result, began.elapsed());
                    number += width;
                    tokio::time::sleep(pause).await;
                }
            }));
        }
        load
    }

    /// How many requests have succeeded so far.
    pub fn good(&self) -> usize {
        self.counts.lock().unwrap().good
    }

    /// Stops sending, and waits for the last answers.
    pub async fn finish(self) -> Counts {
        self.is_over.store(true, Ordering::Relaxed);
        for client in self.clients {
            client.await.unwrap();
        }
        self.counts.lock().unwrap().clone()
    }
}

// === impl Counts ===

impl Counts {
    fn add(&mut self, result: Result<(), String>, took: Duration) {
        match result {
            Ok(()) => {
                self.good += 1;
                self.slow += usize::from(took > SLOW);
            }
            Err(failure) => self.failed.push(failure),
        }
    }
}

/// A GET must be answered with 200, and any other request with a success.
async fn send(request: RequestBuilder) -> Result<(), String> {
    let (client, request) = request.build_split();
    let request = request.unwrap();
    let is_get = request.method() == Method::GET;
    let line = format!("{} {}", request.method(), request.url());
    let answer = client.execute(request).await.map_err(|error| format!("{line}: {error:?}"))?;
    let status = answer.status();
    let text = answer.text().await.map_err(|error| format!("{line}: {error:?}"))?;
    let is_good = if is_get { status == StatusCode::OK } else { status.is_success() };
    if is_good { Ok(()) } else { Err(format!("{line}: {status} {text}")) }
}
