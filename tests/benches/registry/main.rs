//! The registry compared with Debian's `docker-registry` and nginx, with the same content, in one run.
//!
//! Started by `run` in this folder. Prints a table, and a JSON document as the last line.

mod load;
mod peers;

use gossamer_tests::standalone::{OPEN, StandaloneCore};
use gossamer_tests::tool;
use gossamer_tests::usage::Usage;
use serde_json::{Value, json};

use load::{CONNECTIONS, Load};
use peers::{Content, Peer};

const GOSSAMER: &str = env!("CARGO_BIN_EXE_gossamer-under-test");

/// Rounds of all measurements, alternating between servers so that a busy minute affects all of them. Each result is
/// the median.
const ROUNDS: usize = 5;

/// The kind of request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Ask {
    SmallBlob,
    LargeBlob,
    Manifest,
    Push,
}

/// One kind of request to one server, and its result in each round.
struct Row {
    ask: Ask,
    peer: usize,
    loads: Vec<Load>,
}

/// One figure of `ask`, divided by that of `peer`.
struct Ratio {
    ask: Ask,
    peer: &'static str,
    what: &'static str,
    of: fn(&Load) -> f64,
}

const RATIOS: [Ratio; 5] = [
    Ratio { ask: Ask::SmallBlob, peer: "nginx", what: "CPU", of: |load| load.cpu_micros },
    Ratio { ask: Ask::SmallBlob, peer: "docker-registry", what: "CPU", of: |load| load.cpu_micros },
    Ratio { ask: Ask::LargeBlob, peer: "nginx", what: "throughput", of: |load| load.per_second },
    Ratio { ask: Ask::Manifest, peer: "docker-registry", what: "CPU", of: |load| load.cpu_micros },
    Ratio { ask: Ask::Push, peer: "docker-registry", what: "per second", of: |load| load.per_second },
];

fn main() {
    let missing =
        ["wrk", "nginx", "docker-registry"].into_iter().any(|program| tool::find(program).is_none());
    if missing {
        return;
    }
    let mut core = StandaloneCore::new(GOSSAMER, OPEN);
    core.start();
    let folder = tempfile::tempdir().unwrap();
    let content = Content::make();
    let peers = [
        peers::nginx(folder.path(), &content),
        peers::docker_registry(folder.path(), &content),
        peers::gossamer(&core, &content),
    ];
    let asks = [Ask::SmallBlob, Ask::LargeBlob, Ask::Manifest, Ask::Push];
    let mut rows: Vec<_> = asks
        .into_iter()
        .flat_map(|ask| (0..peers.len()).map(move |peer| Row { ask, peer, loads: Vec::new() }))
        .filter(|row| peers[row.peer].can(row.ask))
        .collect();
    for round in 0..ROUNDS {
        for row in &mut rows {
            row.loads.push(row.ask.run(&peers[row.peer], &content, round));
        }
    }
    let rows: Vec<_> = rows.iter().map(|row| (row.ask, &peers[row.peer], Load::median(&row.loads))).collect();
    let documents = print(&rows);
    let ratios = compare(&rows);
    println!("{}", json!({ "connections": CONNECTIONS, "rows": documents, "ratios": ratios }));
}

// === impl Ask ===

impl Ask {
    fn name(self) -> &'static str {
        match self {
            Self::SmallBlob => "GET a blob of 1 KiB",
            Self::LargeBlob => "GET a blob of 64 MiB",
            Self::Manifest => "GET a manifest by tag",
            Self::Push => "push 1 KiB and a manifest",
        }
    }

    fn run(self, peer: &Peer, content: &Content, round: usize) -> Load {
        let processes = peer.processes();
        processes.iter().for_each(|process| Usage::forget_peak(*process));
        let before = Usage::of_all(&processes);
        let load = match self {
            Self::SmallBlob => load::get(&peer.blob(&content.small), CONNECTIONS),
            // Few enough for the loopback interface and the load generator's processor.
            Self::LargeBlob => load::get(&peer.blob(&content.large), 4),
            Self::Manifest => load::get(&peer.manifest(), CONNECTIONS),
            Self::Push => load::push(peer, round),
        };
        let after = Usage::of_all(&processes);
        let cpu_micros = after.cpu_since(&before).as_secs_f64() * 1e6 / load.requests;
        Load { cpu_micros, peak_mib: after.peak_mib, ..load }
    }
}

fn print(rows: &[(Ask, &Peer, Load)]) -> Value {
    println!("| request | server | per second | MiB/s | p50 ms | p99 ms | CPU µs | peak MiB |");
    println!("|---|---|---|---|---|---|---|---|");
    let mut documents = Vec::new();
    for (ask, peer, load) in rows {
        let Load { requests: _, per_second, mib_per_second, p50_ms, p99_ms, cpu_micros, peak_mib } = load;
        println!(
            "| {} | {} | {per_second:.0} | {mib_per_second:.0} | {p50_ms:.2} | {p99_ms:.2} | {cpu_micros:.0} | {peak_mib:.0} |",
            ask.name(),
            peer.name
        );
        documents.push(json!({
            "request": ask.name(), "server": peer.name, "per_second": per_second, "mib_per_second": mib_per_second,
            "p50_ms": p50_ms, "p99_ms": p99_ms, "cpu_micros": cpu_micros, "peak_mib": peak_mib,
        }));
    }
    documents.into()
}

fn compare(rows: &[(Ask, &Peer, Load)]) -> Value {
    println!("\n| gossamer | over | ratio |\n|---|---|---|");
    let mut documents = Vec::new();
    for Ratio { ask, peer, what, of } in RATIOS {
        let figure = |name: &str| {
            let row = rows.iter().find(|row| row.0 == ask && row.1.name == name).unwrap();
            of(&row.2)
        };
        let ratio = figure("gossamer") / figure(peer);
        println!("| {}, {what} | {peer} | {ratio:.3} |", ask.name());
        documents.push(json!({ "request": ask.name(), "what": what, "over": peer, "ratio": ratio }));
    }
    println!();
    documents.into()
}
