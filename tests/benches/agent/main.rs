//! Many plugin processes under one agent: the cost of running them, and how soon the death of one is noticed.
//!
//! Started by `run` in this folder. Prints a table, and a JSON document as the last line.

use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use gossamer_tests::mesh::{Programs, TestMesh};
use gossamer_tests::process::Process;
use gossamer_tests::tool;
use rustix::event::{PollFd, PollFlags, poll};
use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};
use serde::Serialize;
use serde_json::{Value, json};

const PROGRAMS: Programs = Programs {
    gossamer: env!("CARGO_BIN_EXE_gossamer-under-test"),
    guest: env!("CARGO_BIN_EXE_guest-plugin"),
};

/// How long the processes are left alone before the measurement, and how long it then takes.
const SETTLE: Duration = Duration::from_secs(30);
const MEASURE: Duration = Duration::from_secs(30);

/// How long all processes together may take to start.
const START_MAX: Duration = Duration::from_secs(600);

/// Processes that are killed while all others only serve, and as many that are killed right after each other.
const DEATHS: usize = 60;

/// How often the core is asked whether it still routes to a dead process. Asked without a pause, it would be busy with the
/// answers, each of which lists all instances.
const LOOK_AGAIN: Duration = Duration::from_millis(2);

/// How long the machine rests between the return of a process and the next death.
const REST: Duration = Duration::from_millis(500);

/// Clock ticks per second in /proc on Linux (proc(5)).
const TICKS: f64 = 100.0;

/// How long the core continued to route to a process, in milliseconds.
#[derive(Clone, Copy, Debug, Serialize)]
struct Withdrawal {
    /// Since the kernel reported that the process had exited, which is the first that anybody can know of it.
    since_death: f64,
    /// Since SIGKILL was sent. A process needs a processor to die, and may have to wait for one.
    since_signal: f64,
}

#[tokio::main]
async fn main() {
    let wanted: usize =
        std::env::var("GOSSAMER_PROCESSES").ok().and_then(|text| text.parse().ok()).unwrap_or(200);
    let mesh = TestMesh::start(PROGRAMS).await;
    let mut agent = start_agent(&mesh, wanted).await;
    let began = Instant::now();
    while mesh.instances("static").await.len() < wanted {
        assert!(began.elapsed() < START_MAX, "only {} have joined", mesh.instances("static").await.len());
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
    let start_seconds = began.elapsed().as_secs_f64();
    tokio::time::sleep(SETTLE).await;

    let plugins: Vec<u32> = status(&mesh).iter().map(pid).collect();
    let groups = [
        ("agent", vec![agent.id()]),
        ("core and evaluators", with_children(mesh.core_id())),
        ("executors", plugins.iter().filter_map(|pid| stat(*pid)?[1].parse().ok()).collect()),
        ("plugin processes", plugins),
    ];
    let before = groups.each_ref().map(|(_, pids)| ticks(pids));
    tokio::time::sleep(MEASURE).await;
    let mut rows = Vec::new();
    for ((name, pids), before) in groups.iter().zip(before) {
        let percent = (ticks(pids) - before) as f64 / TICKS / MEASURE.as_secs_f64() * 100.0;
        let megabytes = pids.iter().map(|pid| pss_kib(*pid)).sum::<u64>() as f64 / 1024.0;
        println!(
            "{name:<22} {:>4} processes {percent:>7.1} % of a processor {megabytes:>8.1} MiB",
            pids.len()
        );
        rows.push(
            json!({ "name": name, "processes": pids.len(), "cpu_percent": percent, "memory_mib": megabytes }),
        );
    }
    println!("start time             {start_seconds:.1} s");
    let mut single = Vec::new();
    for running in status(&mesh).iter().take(DEATHS) {
        single.push(death(&mesh, running).await);
        until_complete(&mesh, wanted).await;
    }
    print_deaths("one at a time", &single);
    // Soon the replacements of the first ones start, and take all the processor time that there is.
    let mut rapid = Vec::new();
    for running in status(&mesh).iter().rev().take(DEATHS) {
        rapid.push(death(&mesh, running).await);
    }
    print_deaths("while others restart", &rapid);
    agent.stop();
    let deaths = json!({ "single": single, "rapid": rapid });
    println!("{}", json!({ "idle": rows, "start_seconds": start_seconds, "death_ms": deaths }));
}

async fn start_agent(mesh: &TestMesh, processes: usize) -> Process {
    let directory = mesh.path("agent");
    fs::create_dir_all(&directory).unwrap();
    let grant = json!({ "agent": ["static"], "media_types": ["application/vnd.ciq.*"], "ttl_seconds": 60 });
    fs::write(directory.join("token"), mesh.create_token(grant).await).unwrap();
    let manifest = json!({ "name": "static", "command": [PROGRAMS.gossamer, "plugin", "run", "static"] });
    fs::write(directory.join("static.json"), manifest.to_string()).unwrap();
    let config = format!(
        "data = \"data\"\njoin_file = \"token\"\n[[process]]\nname = \"static\"\nmanifest = \"static.json\"\n\
         instances = {processes}\nready_seconds = 600\nplugin = \"static\"\n\
         media_types = [\"application/vnd.ciq.static.*\"]\n"
    );
    fs::write(directory.join("agent.toml"), config).unwrap();
    let mut command = mesh.command();
    command.args(["agent", "--config"]).arg(directory.join("agent.toml"));
    Process::start_and_read_line(&mut command, &directory.join("agent.log")).0
}

fn status(mesh: &TestMesh) -> Vec<Value> {
    let config = mesh.path("agent/agent.toml");
    let text =
        tool::run(mesh.command().args(["agent", "status", "--output", "json", "--config"]).arg(config));
    let report: Value = serde_json::from_str(&text).unwrap();
    report["processes"].as_array().cloned().unwrap_or_default()
}

/// Kills a process and returns how long the core continued to route to it. This includes the time for the answer
/// that no longer names it. Answers are not parsed, which would take longer than what is measured.
async fn death(mesh: &TestMesh, running: &Value) -> Withdrawal {
    let node = running["node"].as_str().unwrap();
    let pid = Pid::from_raw(pid(running).try_into().unwrap()).unwrap();
    let process = pidfd_open(pid, PidfdFlags::empty()).unwrap();
    let killed = Instant::now();
    pidfd_send_signal(&process, Signal::KILL).unwrap();
    poll(&mut [PollFd::new(&process, PollFlags::IN)], None).unwrap();
    let died = Instant::now();
    while mesh.get("/api/v1/plugins").await.text().await.unwrap().contains(node) {
        assert!(killed.elapsed() < Duration::from_secs(30), "the routes were not removed");
        tokio::time::sleep(LOOK_AGAIN).await;
    }
    let [since_death, since_signal] = [died, killed].map(|at| at.elapsed().as_secs_f64() * 1000.0);
    Withdrawal { since_death, since_signal }
}

/// Waits until the core routes to all processes again and the machine is idle.
async fn until_complete(mesh: &TestMesh, wanted: usize) {
    let began = Instant::now();
    while mesh.instances("static").await.len() < wanted {
        assert!(began.elapsed() < START_MAX, "a process has not returned");
        tokio::time::sleep(REST).await;
    }
    tokio::time::sleep(REST).await;
}

fn print_deaths(when: &str, deaths: &[Withdrawal]) {
    let spread = |since: fn(&Withdrawal) -> f64| {
        let mut times: Vec<_> = deaths.iter().map(since).collect();
        times.sort_by(f64::total_cmp);
        format!("p50 {:.0} ms, max {:.0} ms", times[times.len() / 2], times[times.len() - 1])
    };
    let (death, signal) = (spread(|times| times.since_death), spread(|times| times.since_signal));
    println!("death to route removal {death} of {} {when} (from the signal: {signal})", deaths.len());
}

fn pid(process: &Value) -> u32 {
    process["pid"].as_u64().unwrap_or_default().try_into().unwrap()
}

fn with_children(pid: u32) -> Vec<u32> {
    let children = fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten();
    let children = children.filter_map(|task| fs::read_to_string(task.path().join("children")).ok());
    let children = children
        .flat_map(|text| text.split_whitespace().map(|pid| pid.parse().unwrap()).collect::<Vec<u32>>());
    std::iter::once(pid).chain(children).collect()
}

/// The fields of a process's `stat` file from the state on (proc_pid_stat(5)).
fn stat(pid: u32) -> Option<Vec<String>> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    Some(stat.rsplit_once(')')?.1.split_whitespace().map(str::to_owned).collect())
}

/// Processor time of these processes, in ticks.
fn ticks(pids: &[u32]) -> u64 {
    let of = |pid: &u32| {
        let fields = stat(*pid)?;
        Some(fields[11].parse::<u64>().ok()? + fields[12].parse::<u64>().ok()?)
    };
    pids.iter().filter_map(of).sum()
}

/// Proportional set size: memory that processes share is divided among them.
fn pss_kib(pid: u32) -> u64 {
    let rollup = Path::new("/proc").join(pid.to_string()).join("smaps_rollup");
    let text = fs::read_to_string(rollup).unwrap_or_default();
    let line = text.lines().find_map(|line| line.strip_prefix("Pss:"));
    line.and_then(|line| line.split_whitespace().next()?.parse().ok()).unwrap_or_default()
}
