//! Real processes on this machine: cores, and plugins that join, are killed, and restart.
//!
//! Started by `run` in this folder. Prints a table.

mod table;

use std::process::Command;
use std::time::{Duration, Instant};

use gossamer_tests::mesh::{Programs, TestMesh};
use gossamer_tests::wait;
use reqwest::StatusCode;
use serde_json::Value;

use crate::table::{head, row};

const PROGRAMS: Programs = Programs {
    gossamer: env!("CARGO_BIN_EXE_gossamer-under-test"),
    guest: env!("CARGO_BIN_EXE_guest-plugin"),
};

const MEMBERS: &[usize] = &[3, 20, 50];

/// Time after which only the regular traffic of the protocol is left.
const SETTLING: Duration = Duration::from_secs(10);

/// How long traffic and processor time are counted.
const WATCHED: Duration = Duration::from_secs(20);

/// Clusters of at least this size have three cores.
const CORES_FROM: usize = 20;

/// Number of restarts: about a hundred samples with three cores.
const RESTARTS: usize = 34;

/// Restarts per plugin. A core delays members that publish new announcements more often.
const RESTARTS_EACH: usize = 4;

/// Number of plugins that are killed and not restarted, one after another.
const KILLS: usize = 8;

/// /proc counts processor time in hundredths of a second.
const TICKS_PER_SECOND: f64 = 100.0;

/// Processor time of a process in ticks, and what it has sent.
#[derive(Clone, Copy)]
struct Used {
    ticks: u64,
    packets: f64,
    bytes: f64,
}

fn main() {
    println!("\n== real");
    head(&[
        "members",
        "cores",
        "join s",
        "routable p50",
        "p99 s",
        "again p50",
        "p99 s",
        "gone s",
        "on all s",
        "packets/s",
        "bytes/s",
        "core RSS",
        "RSS MiB",
        "core CPU %",
        "CPU %",
    ]);
    let runtime = tokio::runtime::Runtime::new().unwrap();
    for members in MEMBERS {
        runtime.block_on(measure(*members));
    }
}

/// One row. Packets and bytes are those of gossip and letters that the core sends, as any member does. `routable` and
/// `again` are measured from the start of a process that was killed and restarted on its address: `routable` until all
/// cores route to its new announcement, `again` until a core counts its new generation. `gone` is the time from a kill,
/// which only gossip reports, until the first and until the last core no longer counts the member.
async fn measure(members: usize) {
    let mut mesh = TestMesh::start(PROGRAMS).await;
    let cores = if members < CORES_FROM { 1 } else { 3 };
    let mut bases = vec![mesh.base()];
    for name in ["second", "third"].iter().take(cores - 1) {
        mesh.start_further_core(name).await;
        bases.push(mesh.further_core(name).base());
    }
    let plugins: Vec<String> = (1..=members - cores).map(|plugin| format!("static-{plugin}")).collect();
    let begin = Instant::now();
    for plugin in &plugins {
        let token = mesh.token_for("static", &["application/vnd.ciq.static.*"], 600).await;
        spawn(&mut mesh, plugin, &token, None);
    }
    wait::closely("all have joined", async || {
        count(&mesh, &bases).await.iter().all(|count| *count == members)
    })
    .await;
    let joined = begin.elapsed();
    tokio::time::sleep(SETTLING).await;

    let processes: Vec<u32> = plugins.iter().map(|plugin| mesh.process(plugin).id()).collect();
    let core = mesh.core().id();
    let (before, plugins_before) = (used(&mesh, core).await, total_ticks(&processes));
    tokio::time::sleep(WATCHED).await;
    let (after, plugins_after) = (used(&mesh, core).await, total_ticks(&processes));
    let resident: u64 = processes.iter().map(|process| resident_kib(*process)).sum();
    let core_resident = resident_kib(core);

    let (mut routable, mut again) = (Vec::new(), Vec::new());
    for plugin in plugins.iter().cycle().take(RESTARTS.min(RESTARTS_EACH * plugins.len())) {
        let (seen, routed) = restart(&mut mesh, &bases, plugin).await;
        again.extend(seen);
        routable.extend(routed);
    }
    let (mut first, mut last) = (Vec::new(), Vec::new());
    for plugin in plugins.iter().rev().take(KILLS) {
        tokio::time::sleep(SETTLING).await;
        let all = count(&mesh, &bases).await[0];
        mesh.process(plugin).kill();
        let killed = Instant::now();
        let noticed = async || count(&mesh, &bases).await.iter().filter(|count| **count < all).count();
        wait::closely("a core has noticed the death", async || noticed().await > 0).await;
        first.push(killed.elapsed());
        wait::closely("all cores have noticed the death", async || noticed().await == cores).await;
        last.push(killed.elapsed());
    }

    let seconds = WATCHED.as_secs_f64();
    let share = |ticks: u64| format!("{:.2}", ticks as f64 / TICKS_PER_SECOND / seconds * 100.0);
    let others = processes.len().max(1) as u64;
    row(&[
        members.to_string(),
        cores.to_string(),
        format!("{:.1}", joined.as_secs_f64()),
        quantile(&mut routable, 0.5),
        quantile(&mut routable, 0.99),
        quantile(&mut again, 0.5),
        quantile(&mut again, 0.99),
        quantile(&mut first, 1.0),
        quantile(&mut last, 1.0),
        format!("{:.0}", (after.packets - before.packets) / seconds),
        format!("{:.0}", (after.bytes - before.bytes) / seconds),
        format!("{:.1}", core_resident as f64 / 1_024.0),
        format!("{:.1}", resident as f64 / 1_024.0 / others as f64),
        share(after.ticks - before.ticks),
        share((plugins_after - plugins_before) / others),
    ]);
}

fn spawn(mesh: &mut TestMesh, plugin: &str, token: &str, address: Option<&str>) {
    let mut command = mesh.command();
    command.args(["plugin", "run", "static"]);
    match address {
        // `spawn_plugin` lets the kernel choose the port, and this wrapper overrides it.
        Some(address) => {
            let mut wrapper = Command::new("env");
            wrapper.arg(format!("GOSSAMER_BIND={address}")).arg(PROGRAMS.gossamer);
            wrapper.args(["plugin", "run", "static"]).env("GOSSAMER_ADDRESS", mesh.base());
            mesh.spawn_plugin(wrapper, plugin, token);
        }
        None => mesh.spawn_plugin(command, plugin, token),
    }
}

/// Kills a plugin and restarts it on its address. Returns how long each core took to count its new generation, and to
/// route to it.
async fn restart(mesh: &mut TestMesh, bases: &[String], plugin: &str) -> (Vec<Duration>, Vec<Duration>) {
    let node = mesh.node_of(plugin).await;
    let member = life(&api(mesh, &bases[0], "/api/v1/members").await, &node);
    let (address, generation) = member.expect("the plugin is a member");
    mesh.process(plugin).kill();
    let begin = Instant::now();
    spawn(mesh, plugin, "", Some(&address));
    let mut seen = vec![None; bases.len()];
    let mut routed = seen.clone();
    while seen.iter().chain(&routed).any(Option::is_none) {
        assert!(begin.elapsed() < Duration::from_secs(30), "{plugin} has not come back");
        for (index, base) in bases.iter().enumerate() {
            if seen[index].is_none() {
                let life = life(&api(mesh, base, "/api/v1/members").await, &node);
                seen[index] = life.filter(|life| life.1 > generation).map(|_| begin.elapsed());
            }
            if routed[index].is_none()
                && is_routed(&api(mesh, base, "/api/v1/plugins").await, &node, generation)
            {
                routed[index] = Some(begin.elapsed());
            }
        }
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
    (seen.into_iter().flatten().collect(), routed.into_iter().flatten().collect())
}

/// The address and generation of a member.
fn life(members: &Value, node: &str) -> Option<(String, u64)> {
    let member = members["members"].as_array()?.iter().find(|member| member["node"] == node)?;
    Some((member["address"].as_str()?.to_owned(), member["generation"].as_u64()?))
}

/// Whether an announcement later than that of this generation is routed to.
fn is_routed(plugins: &Value, node: &str, generation: u64) -> bool {
    let plugins = plugins["plugins"].as_array().cloned().unwrap_or_default();
    let mut instances = plugins.iter().filter_map(|plugin| plugin["instances"].as_array()).flatten();
    instances.any(|instance| {
        let is_later = instance["generation"].as_u64().is_some_and(|later| later > generation);
        instance["node"] == node && instance["state"] == "admitted" && is_later
    })
}

/// In seconds.
fn quantile(times: &mut [Duration], share: f64) -> String {
    times.sort_unstable();
    let index = (times.len() as f64 * share).ceil() as usize;
    times.get(index.saturating_sub(1)).map_or_else(String::new, |time| format!("{:.2}", time.as_secs_f64()))
}

async fn api(mesh: &TestMesh, base: &str, path: &str) -> Value {
    mesh.client().get(format!("{base}{path}")).send().await.unwrap().json().await.unwrap()
}

/// The number of members that each core sees.
async fn count(mesh: &TestMesh, bases: &[String]) -> Vec<usize> {
    let mut counts = Vec::new();
    for base in bases {
        counts.push(api(mesh, base, "/api/v1/members").await["members"].as_array().map_or(0, Vec::len));
    }
    counts
}

async fn used(mesh: &TestMesh, process: u32) -> Used {
    let answer = mesh.get("/metrics").await;
    assert_eq!(answer.status(), StatusCode::OK);
    let metrics = answer.text().await.unwrap();
    let sent = |name: &str| -> f64 {
        let lines = metrics.lines().filter(|line| line.starts_with(name) && line.contains("sent"));
        lines.filter_map(|line| line.rsplit_once(' ')?.1.parse::<f64>().ok()).sum()
    };
    Used {
        ticks: ticks(process),
        packets: sent("gossamer_cluster_messages_total"),
        bytes: sent("gossamer_cluster_bytes_total"),
    }
}

fn total_ticks(processes: &[u32]) -> u64 {
    processes.iter().map(|process| ticks(*process)).sum()
}

/// User and system time: fields 14 and 15 of `stat` in proc(5), the 12th and 13th after the name.
fn ticks(process: u32) -> u64 {
    let stat = std::fs::read_to_string(format!("/proc/{process}/stat")).unwrap_or_default();
    let fields = stat.rsplit_once(')').map(|(_, fields)| fields).unwrap_or_default();
    fields.split_whitespace().skip(11).take(2).filter_map(|field| field.parse::<u64>().ok()).sum()
}

fn resident_kib(process: u32) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{process}/status")).unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
    line.and_then(|line| line.split_whitespace().next()?.parse().ok()).unwrap_or_default()
}
