//! The cost of a routed request compared with a direct one, with nginx and with Beskar: processor time per
//! request, measured in one run.
//!
//! Started by `run` in this folder. Prints tables, and a JSON document as the last line.

use std::process::Command;
use std::time::Duration;

use gossamer_tests::beskar::Beskar;
use gossamer_tests::mesh::{Programs, TestMesh};
use gossamer_tests::oci::Artifact;
use gossamer_tests::usage::{Memory, Usage};
use gossamer_tests::{nginx, oci, tool};
use serde_json::json;

const PROGRAMS: Programs = Programs {
    gossamer: env!("CARGO_BIN_EXE_gossamer-under-test"),
    guest: env!("CARGO_BIN_EXE_guest-plugin"),
};

/// Rounds of all measurements. Each result is their median.
const ROUNDS: usize = 5;

/// Seconds per measurement: hundreds of the clock ticks in which /proc counts processor time.
const SECONDS: u32 = 3;

/// Connections of the load generator, which has one thread and keeps them all busy.
const CONNECTIONS: u32 = 16;

/// The place of the routed request among the rows.
const ROUTED: usize = 2;

/// How many times as many routed downloads per second as Beskar's there should be.
const OVER_BESKAR_MIN: f64 = 5.0;

const FILE: &str = "one.bin";
const FILE_BYTES: usize = 1024;
const REPOSITORY: &str = "artifacts/static/docs/files";

/// Number of announced instances when the idle memory of the core is measured.
const INSTANCES: usize = 20;

/// The SDK's first example, a program of its own: what an author of plugins gets.
const EXAMPLE: &str = env!("CARGO_BIN_EXE_greeter-plugin");

/// Number of instances of the example. They join after the core has been measured.
const EXAMPLES: usize = 5;

/// Time after which all members know each other and only the regular traffic of the protocol is left.
const SETTLING: Duration = Duration::from_secs(10);

/// A request, the server that it is sent to, and the row that it is compared with.
struct Row {
    name: &'static str,
    /// What a client asks for until it has the content: more than one URL if it is redirected.
    urls: Vec<String>,
    pids: Vec<u32>,
    /// The row that this one is compared with, and the highest acceptable ratio.
    over: Option<(usize, f64)>,
}

/// One measurement.
#[derive(Clone, Copy, Debug)]
struct Sample {
    cpu_micros: f64,
    per_second: f64,
}

fn main() {
    let missing = ["wrk", "nginx"].into_iter().any(|program| tool::find(program).is_none());
    if missing {
        return;
    }
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().unwrap();
    let routing = runtime.block_on(routing());
    let memory = runtime.block_on(memory());
    println!("{}", json!({ "requests": routing, "idle_memory": memory }));
}

async fn routing() -> serde_json::Value {
    let mut mesh = TestMesh::start(PROGRAMS).await.plugin("static").await;
    let content: Vec<u8> = (0..FILE_BYTES).map(|at| (at % 251) as u8).collect();
    mesh.put(&format!("/artifacts/static/docs/file/{FILE}"), content.clone()).await;
    let tags = mesh.api(&format!("/v2/{REPOSITORY}/tags/list")).await;
    let tag = tags["tags"][0].as_str().unwrap().to_owned();
    std::fs::create_dir(mesh.path("files")).unwrap();
    std::fs::write(mesh.path("files").join(FILE), &content).unwrap();
    let (mut nginx, nginx_url) = nginx::serve(&mesh.path("nginx"), &mesh.path("files")).await;
    let (base, core) = (mesh.base(), mesh.core().id());
    let under = |path: String| vec![format!("{base}{path}")];
    let mut rows = vec![
        Row {
            name: "nginx, 1 KiB file",
            urls: vec![format!("{nginx_url}/{FILE}")],
            pids: family(nginx.id()),
            over: None,
        },
        Row {
            name: "blob of 1 KiB, direct",
            urls: under(format!("/v2/{REPOSITORY}/blobs/{}", oci::digest(&content))),
            pids: vec![core],
            over: Some((0, 3.0)),
        },
        Row {
            name: "the same, routed",
            urls: round_trips(&base, &content).await,
            pids: vec![core],
            over: Some((1, 2.0)),
        },
        Row {
            name: "manifest by tag",
            urls: under(format!("/v2/{REPOSITORY}/manifests/{tag}")),
            pids: vec![core],
            over: None,
        },
    ];
    let beskar = Beskar::start(&mesh.path("beskar"), "static").await;
    if let Some(beskar) = &beskar {
        beskar.push(REPOSITORY, &Artifact::file(FILE, content.clone())).await;
        let urls = round_trips(beskar.base(), &content).await;
        rows.push(Row { name: "Beskar, routed", urls, pids: vec![beskar.ids()[0]], over: None });
    }
    let mut samples: Vec<Vec<Sample>> = rows.iter().map(|_| Vec::new()).collect();
    for _ in 0..ROUNDS {
        for (row, samples) in rows.iter().zip(&mut samples) {
            samples.push(measure(row));
        }
    }
    let medians: Vec<_> = samples.iter().map(|samples| Sample::median(samples)).collect();
    let documents = print(&rows, &medians);
    if let Some(theirs) = beskar.and(medians.last()) {
        let ratio = medians[ROUTED].per_second / theirs.per_second;
        println!("routed downloads per second over Beskar's: {ratio:.1} (at least {OVER_BESKAR_MIN})\n");
    }
    nginx.stop(); // its workers exit only if nginx is asked to
    documents
}

/// Downloads the file by its artifact URL, and returns the URLs that this took.
async fn round_trips(base: &str, content: &[u8]) -> Vec<String> {
    let client = reqwest::Client::builder().redirect(reqwest::redirect::Policy::none()).build().unwrap();
    let mut urls = vec![format!("{base}/artifacts/static/docs/file/{FILE}")];
    loop {
        let answer = client.get(urls.last().unwrap()).send().await.unwrap();
        let Some(location) = answer.headers().get("location") else {
            assert_eq!(answer.bytes().await.unwrap(), content, "{urls:?}");
            return urls;
        };
        urls.push(answer.url().join(location.to_str().unwrap()).unwrap().into());
    }
}

/// wrk follows no redirects, so each URL is measured on its own, and their times are added.
fn measure(row: &Row) -> Sample {
    let parts: Vec<_> = row.urls.iter().map(|url| load(url, &row.pids)).collect();
    Sample {
        cpu_micros: parts.iter().map(|part| part.cpu_micros).sum(),
        per_second: parts.iter().map(|part| part.per_second.recip()).sum::<f64>().recip(),
    }
}

fn load(url: &str, pids: &[u32]) -> Sample {
    let before = Usage::of_all(pids);
    let mut wrk = Command::new("wrk");
    wrk.args(["-t1", &format!("-c{CONNECTIONS}"), &format!("-d{SECONDS}s"), url]);
    let said = tool::run(&mut wrk);
    let spent = Usage::of_all(pids).cpu_since(&before).as_secs_f64() * 1e6;
    assert!(!said.contains("Non-2xx") && !said.contains("Socket errors"), "{url}: {said}");
    let line = said.lines().find(|line| line.contains(" requests in ")).unwrap();
    let requests: f64 = line.split_whitespace().next().unwrap().parse().unwrap();
    Sample { cpu_micros: spent / requests, per_second: requests / f64::from(SECONDS) }
}

/// Idle memory of a core with its evaluators and many announced instances, and of the median instance: of a bundled
/// plugin, which the `gossamer` binary runs, and of a plugin that was built on its own.
async fn memory() -> serde_json::Value {
    let mut mesh = TestMesh::start(PROGRAMS).await;
    let names =
        |plugin: &str, most| (1..=most).map(|number| format!("{plugin}-{number}")).collect::<Vec<_>>();
    let (bundled, examples) = (names("static", INSTANCES), names("greeter", EXAMPLES));
    for name in &bundled {
        mesh.start_plugin("static", name).await;
    }
    tokio::time::sleep(SETTLING).await;
    let core = family(mesh.core().id());
    let evaluators = core.len() - 1;
    let core: Memory = core.into_iter().map(Memory::of).sum();
    for name in &examples {
        let token = mesh.token("greeter", &[]).await;
        mesh.spawn_plugin(Command::new(EXAMPLE), name, &token);
    }
    mesh.until_instances("greeter", EXAMPLES).await;
    tokio::time::sleep(SETTLING).await;
    let mut median = |names: &[String]| {
        let mut all: Vec<_> = names.iter().map(|name| Memory::of(mesh.process(name).id())).collect();
        all.sort_unstable_by_key(|memory| memory.resident_kib);
        all[all.len() / 2]
    };
    let rows = [
        (format!("core and {evaluators} evaluators"), core, 64),
        ("plugin built with the SDK, median".to_owned(), median(&examples), 15),
        ("static plugin, run by `gossamer`, median".to_owned(), median(&bundled), 15),
    ];
    println!("| idle memory in MiB, {INSTANCES} instances announced | resident | at most | private |");
    println!("|---|---|---|---|");
    for (name, Memory { resident_kib, private_kib }, most) in &rows {
        let mib = |kib: &u64| *kib as f64 / 1024.0;
        println!("| {name} | {:.1} | {most} | {:.1} |", mib(resident_kib), mib(private_kib));
    }
    println!();
    let document = |memory: &Memory| {
        let Memory { resident_kib, private_kib } = memory;
        json!({ "resident_kib": resident_kib, "private_kib": private_kib })
    };
    let [core, example, bundled] = rows.each_ref().map(|(_, memory, _)| document(memory));
    json!({
        "instances": INSTANCES, "core_with_evaluators": core, "sdk_plugin": example, "bundled_plugin": bundled,
    })
}

// === impl Sample ===

impl Sample {
    fn median(samples: &[Self]) -> Self {
        let of = |field: fn(&Self) -> f64| {
            let mut values: Vec<f64> = samples.iter().map(field).collect();
            values.sort_by(f64::total_cmp);
            values[values.len() / 2]
        };
        Self { cpu_micros: of(|sample| sample.cpu_micros), per_second: of(|sample| sample.per_second) }
    }
}

// === what the kernel counts ===

/// The process and its children.
fn family(pid: u32) -> Vec<u32> {
    let mut all = vec![pid];
    for thread in std::fs::read_dir(format!("/proc/{pid}/task")).unwrap() {
        let children = std::fs::read_to_string(thread.unwrap().path().join("children")).unwrap();
        all.extend(children.split_whitespace().map(|child| child.parse::<u32>().unwrap()));
    }
    all
}

fn print(rows: &[Row], samples: &[Sample]) -> serde_json::Value {
    let mut documents = Vec::new();
    println!(
        "| request | round trips | CPU µs | per second | peak memory, MiB | CPU over | ratio | at most |"
    );
    println!("|---|---|---|---|---|---|---|---|");
    for (row, sample) in rows.iter().zip(samples) {
        let Sample { cpu_micros, per_second } = sample;
        let (peak, trips) = (Usage::of_all(&row.pids).peak_mib, row.urls.len());
        let over =
            row.over.map(|(peer, most)| (rows[peer].name, cpu_micros / samples[peer].cpu_micros, most));
        let compared =
            over.map_or("| | |".to_owned(), |(peer, ratio, most)| format!("{peer} | {ratio:.2} | {most}"));
        println!("| {} | {trips} | {cpu_micros:.1} | {per_second:.0} | {peak:.1} | {compared} |", row.name);
        documents.push(json!({
            "request": row.name, "cpu_micros": cpu_micros, "per_second": per_second, "peak_memory_mib": peak,
            "round_trips": trips,
            "over": over.map(|(peer, ..)| peer), "ratio": over.map(|(_, ratio, _)| ratio),
            "at_most": over.map(|(_, _, most)| most),
        }));
    }
    println!();
    documents.into()
}
