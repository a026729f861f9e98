//! The peer: the same number of publishers to JetStream, each waiting for its acknowledgement, with every message
//! synced; and durable consumers in place of subscribers.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use async_nats::jetstream::consumer::pull;
use async_nats::jetstream::{self, message::PublishMessage};
use futures::StreamExt as _;
use futures::future::BoxFuture;
use gossamer_tests::nats::NatsServer;
use gossamer_tests::usage::Usage;
use serde_json::{Value, json};
use tokio::task::JoinSet;

use crate::steady::{self, Broker, Handled, REPOSITORIES};

/// Approximate size of an event as a CloudEvent, including its manifest.
const MESSAGE_BYTES: usize = 1024;

const STREAM: &str = "E";

/// A server with durable pull consumers. Each is a task with its own connection, and acknowledges every message.
pub struct Consumers {
    /// The server's version, and whether it syncs.
    pub name: String,
    /// Ends the consumers when it is dropped.
    _tasks: JoinSet<()>,
    handled: Vec<Arc<Mutex<Handled>>>,
    publisher: jetstream::Context,
    server: NatsServer,
}

pub async fn measure(publishers: usize, time: Duration) -> Option<Value> {
    let (server, synced) = NatsServer::start_syncing()?;
    drop(server.stream(STREAM).await);
    publish(&server, publishers, Duration::from_secs(1)).await;
    let before = Usage::of(server.id());
    let began = Instant::now();
    let mut millis = publish(&server, publishers, time).await;
    let took = began.elapsed().as_secs_f64();
    let after = Usage::of(server.id());
    millis.sort_by(f64::total_cmp);
    let at = |part: f64| millis.get((millis.len() as f64 * part) as usize).copied();
    Some(json!({
        "version": server.version(),
        "synced": synced,
        "publishers": publishers,
        "events": millis.len(),
        "per_second": millis.len() as f64 / took,
        "ms": { "p50": at(0.5), "p99": at(0.99) },
        "cpu_us_per_event": after.cpu_since(&before).as_micros() as f64 / millis.len() as f64,
        "peak_mib": after.peak_mib,
    }))
}

async fn publish(server: &NatsServer, publishers: usize, time: Duration) -> Vec<f64> {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    let until = Instant::now() + time;
    let url: Arc<str> = server.url().into();
    let tasks: Vec<_> = (0..publishers)
        .map(|number| {
            let url = Arc::clone(&url);
            tokio::spawn(async move {
                let context = jetstream::new(async_nats::connect(&*url).await.unwrap());
                let mut millis = Vec::new();
                while Instant::now() < until {
                    let id = NEXT.fetch_add(1, Ordering::Relaxed);
                    let message = message(id);
                    let began = Instant::now();
                    let subject = format!("gossamer.events.bench-{number}");
                    context.send_publish(subject, message).await.unwrap().await.unwrap();
                    millis.push(began.elapsed().as_secs_f64() * 1e3);
                }
                millis
            })
        })
        .collect();
    let mut all = Vec::new();
    for task in tasks {
        all.extend(task.await.unwrap());
    }
    all
}

fn message(id: u64) -> PublishMessage {
    PublishMessage::build().message_id(id.to_string()).payload(vec![b'x'; MESSAGE_BYTES].into())
}

// === impl Consumers ===

impl Consumers {
    /// `None` if nats-server is not installed.
    pub async fn start(consumers: usize) -> Option<Self> {
        let (server, synced) = NatsServer::start_syncing()?;
        drop(server.stream(STREAM).await);
        let mut tasks = JoinSet::new();
        let mut handled = Vec::new();
        for number in 0..consumers {
            let durable_name = Some(format!("consumer-{number}"));
            let config = pull::Config { durable_name, ..pull::Config::default() };
            let context = connect(&server).await;
            let consumer = context.create_consumer_on_stream(config, STREAM).await.unwrap();
            let messages = consumer.messages().await.unwrap();
            let times = Arc::new(Mutex::new(Handled::new()));
            tasks.spawn(consume(messages, Arc::clone(&times)));
            handled.push(times);
        }
        let syncing = if synced { "synced" } else { "NOT synced" };
        let name = format!("{} ({syncing})", server.version());
        let publisher = connect(&server).await;
        Some(Self { name, _tasks: tasks, handled, publisher, server })
    }
}

impl Broker for Consumers {
    fn server(&self) -> u32 {
        self.server.id()
    }

    fn subscribers(&self) -> Vec<u32> {
        Vec::new()
    }

    fn push(&self, number: usize) -> BoxFuture<'static, Result<String, String>> {
        let publisher = self.publisher.clone();
        let subject = format!("gossamer.events.bench-{}", number % REPOSITORIES);
        let message = message(number as u64);
        Box::pin(async move {
            let sent = publisher.send_publish(subject, message).await.map_err(|error| error.to_string())?;
            let acknowledgement = sent.await.map_err(|error| error.to_string())?;
            Ok::<_, String>(acknowledgement.sequence.to_string())
        })
    }

    fn handled(&self) -> Vec<Handled> {
        self.handled.iter().map(|times| times.lock().unwrap().clone()).collect()
    }
}

async fn connect(server: &NatsServer) -> jetstream::Context {
    jetstream::new(async_nats::connect(server.url()).await.unwrap())
}

/// Ends at the first error. Later messages then count as missing.
async fn consume(mut messages: pull::Stream, handled: Arc<Mutex<Handled>>) {
    while let Some(Ok(message)) = messages.next().await {
        let time = steady::now();
        let id = message.info().unwrap().stream_sequence.to_string();
        handled.lock().unwrap().entry(id).or_insert(time);
        if message.ack().await.is_err() {
            return;
        }
    }
}
