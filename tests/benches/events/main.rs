//! Events compared with JetStream, pushes with and without a backlog, and pushes with many subscribers.
//!
//! Started by `run` in this folder. Prints tables, and a JSON document as the last line.

mod backlog;
mod fan_out;
mod jetstream;
mod load;
mod steady;

use std::time::{Duration, Instant};

use gossamer_tests::mesh::{Programs, TestMesh};
use gossamer_tests::usage::Usage;
use gossamer_tests::wait;
use serde_json::{Value, json};

use self::load::{Load, Pushed};

const PROGRAMS: Programs = Programs {
    gossamer: env!("CARGO_BIN_EXE_gossamer-under-test"),
    guest: env!("CARGO_BIN_EXE_guest-plugin"),
};

/// Concurrent clients, each with its own repository.
const PUSHERS: usize = 64;

#[tokio::main]
async fn main() {
    if let Ok(part) = std::env::var("EVENTS_ONLY") {
        assert_eq!(part, "fan-out", "EVENTS_ONLY names no part that runs alone");
        let fan_out = fan_out::measure().await;
        println!("{}", json!({ "fan_out": fan_out }));
        return;
    }
    let seconds = Duration::from_secs(number("EVENTS_SECONDS", 10));
    let durable = durable(seconds).await;
    let peer = jetstream::measure(PUSHERS, seconds).await;
    print(&durable, peer.as_ref());
    let backlog = backlog::measure(seconds).await;
    let fan_out = fan_out::measure().await;
    println!("{}", json!({ "durable": durable, "jetstream": peer, "backlog": backlog, "fan_out": fan_out }));
}

/// A number from an environment variable.
pub fn number(name: &str, default: u64) -> u64 {
    std::env::var(name).ok().and_then(|text| text.parse().ok()).unwrap_or(default)
}

/// Measures pushes and the plugin's inbox behind them.
async fn durable(seconds: Duration) -> Value {
    let mut mesh = TestMesh::start(PROGRAMS).await.plugin("static").await;
    let load = Load::prepare(&mesh, PUSHERS, "artifacts/static/bench").await;
    load.run(Duration::from_secs(1)).await; // opens connections and warms caches
    caught_up(&mesh).await;
    let (core, plugin) = (mesh.core().id(), mesh.process("static-1").id());
    let before = (Usage::of(core), Usage::of(plugin), load::lags(&mesh).await);
    let began = Instant::now();
    let pushed = load.run(seconds).await;
    let pushing = began.elapsed();
    caught_up(&mesh).await;
    let all = began.elapsed();
    let lags = load::lags(&mesh).await.since(&before.2);
    let events = pushed.count() as f64;
    let usage = (Usage::of(core), Usage::of(plugin));
    let Pushed { failed, .. } = pushed;
    json!({
        "pushers": PUSHERS,
        "events": pushed.count(),
        "failed": failed,
        "pushes_per_second": events / pushing.as_secs_f64(),
        "durable_per_second": events / all.as_secs_f64(),
        "behind_ms_at_the_end": (all - pushing).as_millis(),
        "push_ms": { "p50": pushed.percentile(0.5), "p99": pushed.percentile(0.99) },
        "lag_ms": { "p50": lags.percentile_ms(0.5), "p99": lags.percentile_ms(0.99) },
        "core_cpu_us_per_event": usage.0.cpu_since(&before.0).as_micros() as f64 / events,
        "plugin_cpu_us_per_event": usage.1.cpu_since(&before.1).as_micros() as f64 / events,
        "core_peak_mib": usage.0.peak_mib,
        "plugin_peak_mib": usage.1.peak_mib,
    })
}

/// Waits until the static plugin has acknowledged everything.
async fn caught_up(mesh: &TestMesh) {
    let head = load::head(mesh).await;
    wait::closely("the plugin has everything", async || load::low(mesh, "static").await >= head).await;
}

fn print(durable: &Value, peer: Option<&Value>) {
    let number = |value: &Value, path: &str| value.pointer(path).and_then(Value::as_f64).unwrap_or(f64::NAN);
    println!("{PUSHERS} clients, one event in flight each, every acknowledgement after an fsync\n");
    println!("{:<54}{:>12}{:>10}{:>15}{:>10}", "", "per second", "p99 ms", "CPU µs/event", "peak MiB");
    let row = |what: &str, value: &Value, [rate, p99, cpu, peak]: [&str; 4]| {
        println!(
            "{what:<54}{:>12.0}{:>10.1}{:>15.0}{:>10.0}",
            number(value, rate),
            number(value, p99),
            number(value, cpu),
            number(value, peak)
        );
    };
    let core = ["/pushes_per_second", "/push_ms/p99", "/core_cpu_us_per_event", "/core_peak_mib"];
    row("manifest pushes acknowledged (core)", durable, core);
    let plugin = ["/durable_per_second", "/lag_ms/p99", "/plugin_cpu_us_per_event", "/plugin_peak_mib"];
    row("events durable in the inbox (plugin; p99 is the lag)", durable, plugin);
    match peer {
        Some(peer) => {
            let synced = peer["synced"] == true;
            let what =
                if synced { "NATS JetStream publish, synced" } else { "NATS JetStream publish, NOT synced" };
            row(what, peer, ["/per_second", "/ms/p99", "/cpu_us_per_event", "/peak_mib"]);
            println!("\nNATS: {}", peer["version"].as_str().unwrap_or_default());
        }
        None => println!("NATS JetStream: nats-server is not installed"),
    }
    println!();
}
