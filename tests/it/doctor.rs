//! Faults that are caused on purpose, to check that the doctor reports their causes.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use gossamer_tests::mesh::TestMesh;
use gossamer_tests::netns::NetMesh;
use gossamer_tests::oci::Artifact;
use gossamer_tests::process::Process;
use gossamer_tests::{running, tool};
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::{PROGRAMS, core};

/// Longer than the interval of probes, shorter than it takes to be declared dead.
const PAUSE: Duration = Duration::from_millis(1_200);

/// The first node of each finding with this cause.
fn named(answer: &Value, cause: &str) -> Vec<String> {
    let findings = answer["findings"].as_array().cloned().unwrap_or_default();
    let of_cause = findings.iter().filter(|finding| finding["cause"] == cause);
    of_cause.filter_map(|finding| finding["nodes"][0].as_str().map(str::to_owned)).collect()
}

async fn until_named(mesh: &TestMesh, cause: &str, node: &str) {
    mesh.until(&format!("the doctor reports {cause}"), async || {
        let answer = mesh.api("/api/v1/doctor").await;
        named(&answer, cause).contains(&node.to_owned())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_healthy_mesh_has_no_findings_and_exit_code_zero() {
    let mesh = core().await.plugin("static").await.plugin("static").await;
    mesh.until("the plugins have heard of each other", async || {
        let answer = mesh.api("/api/v1/doctor").await;
        let reports = answer["observations"]["reports"].as_array().unwrap();
        reports.len() == 3 && reports.iter().all(|report| report["contacts"].as_array().unwrap().len() >= 2)
    })
    .await;
    let output = tool::output(mesh.command().args(["doctor", "--output", "json"]));
    let answer: Value = serde_json::from_slice(&output.stdout).unwrap();
    // On a busy machine, processes really get no processor at times.
    let findings = answer["findings"].as_array().unwrap();
    assert!(findings.iter().all(|finding| finding["cause"] == "starved-observer"), "{answer:#}");
    if findings.is_empty() {
        assert!(output.status.success(), "{output:?}");
    }
    let output = tool::output(mesh.command().arg("doctor"));
    let said = String::from_utf8_lossy(&output.stdout);
    assert!(said.contains("Asked 3 nodes."), "{said}");
    let has_no_findings = said.contains("No problems found") || said.contains("There are warnings");
    assert_eq!(output.status.success(), has_no_findings, "{said}");
    let reports = answer["observations"]["reports"].as_array().unwrap();
    assert!(reports.iter().all(|report| report["contacts"].as_array().unwrap().len() == 2), "{answer:#}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_killed_process_is_reported_dead_with_a_separate_exit_code() {
    let mut mesh = core().await.plugin("static").await.plugin("static").await;
    let node = mesh.node_of("static-2").await;
    mesh.process("static-2").kill();
    until_named(&mesh, "dead-process", &node).await;
    let output = tool::output(mesh.command().arg("doctor"));
    assert_eq!(output.status.code(), Some(6));
    let said = String::from_utf8_lossy(&output.stdout);
    assert!(said.contains("dead-process") && said.contains("start it again"), "{said}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_process_that_gets_no_processor_is_a_starved_observer() {
    let mut mesh = core().await.plugin("static").await.plugin("static").await;
    let node = mesh.node_of("static-1").await;
    mesh.process("static-1").signal(Signal::STOP);
    tokio::time::sleep(PAUSE).await; // the pause is the fault
    mesh.process("static-1").signal(Signal::CONT);
    // All starved nodes are in one finding, and a busy machine may add others.
    mesh.until("the doctor reports it as starved", async || {
        let answer = mesh.api("/api/v1/doctor").await;
        let mut findings = answer["findings"].as_array().unwrap().iter();
        let starved = findings.find(|finding| finding["cause"] == "starved-observer");
        starved.is_some_and(|finding| finding["nodes"].as_array().unwrap().iter().any(|one| *one == *node))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn two_processes_with_copies_of_one_directory_are_a_duplicate_node() {
    let mesh = core().await.plugin("static").await;
    let node = mesh.node_of("static-1").await;
    let copy = mesh.path("copy");
    copy_directory(&mesh.path("static-1"), &copy);
    let mut command = mesh.command();
    command.args(["plugin", "run", "static"]).env("GOSSAMER_DATA", &copy);
    command.env("GOSSAMER_LISTEN", "127.0.0.1:0").env("GOSSAMER_BIND", "127.0.0.1:0");
    let _second = Process::start(&mut command, &mesh.path("copy.log"));
    until_named(&mesh, "duplicate-node", &node).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_seed_that_belongs_to_another_mesh_has_the_wrong_ca() {
    let (mesh, data) = (core().await, tempfile::tempdir().unwrap());
    let config = data.path().join("core.toml");
    let text = format!(
        "mesh = \"other\"\ndata = {:?}\nlisten = \"127.0.0.1:0\"\nmesh_listen = \"127.0.0.1:0\"\n\n\
         [cluster]\nlisten = \"127.0.0.1:0\"\nseeds = [\"{}\"]\n\n[access]\nmode = \"open\"\n",
        data.path().join("data"),
        mesh.cluster()
    );
    fs::write(&config, text).unwrap();
    let mut command = Command::new(PROGRAMS.gossamer);
    command.args(["core", "--output", "json", "--config"]).arg(&config);
    let (_other, line) = Process::start_and_read_line(&mut command, &data.path().join("log"));
    let ready: Value = serde_json::from_str(&line).unwrap();
    let mut doctor = Command::new(PROGRAMS.gossamer);
    doctor.args(["--address", &format!("http://{}", ready["http"].as_str().unwrap())]);
    let output = tool::output(doctor.args(["doctor", "--output", "json"]));
    let answer: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(named(&answer, "wrong-ca").len(), 1, "{answer:#}");
    assert_eq!(output.status.code(), Some(6));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_route_that_never_matches_is_a_warning_and_its_plugin_is_admitted() {
    let policy = r#"package router
gossamer_routes := [
    {"path": "/{repository}/{name+}", "action": "file"},
    {"path": "/{repository}/index.json", "action": "forward", "methods": ["GET"], "right": "pull"},
]
output := {"action": "not_found"}
"#;
    let mut mesh = core().await.plugin("static").await;
    mesh.start_guest("guest-1", "guest", policy).await;
    mesh.until_instances("guest", 1).await;

    let answer = mesh.api("/api/v1/doctor").await;
    let warnings = answer["warnings"].as_array().unwrap();
    let found: Vec<_> = warnings.iter().filter(|warning| warning["cause"] == "route-unreachable").collect();
    assert_eq!(found.len(), 1, "{answer:#}");
    let evidence = found[0]["evidence"][0].as_str().unwrap();
    for part in ["guest ", "gossamer_routes[1] (GET /{repository}/index.json)", "earlier gossamer_routes[0]"]
    {
        assert!(evidence.contains(part), "{evidence}");
    }
}

/// Starts a sidecar whose `mesh` section has these keys, and whose program fails at every event.
async fn start_sidecar(mesh: &mut TestMesh, name: &str, mut keys: Value) {
    keys["version"] = json!("1.0.0");
    keys["events"] = json!("/events");
    let program = ["sh", "-c", "exec python3 -m http.server -b 127.0.0.1 $PORT"];
    let manifest = mesh.path(format!("{name}.json"));
    fs::write(&manifest, json!({ "name": name, "command": program, "mesh": keys }).to_string()).unwrap();
    let token = mesh.token(name, &["text/*"]).await;
    let mut command = mesh.command();
    command.args(["sidecar", "--manifest"]).arg(&manifest);
    mesh.spawn_plugin(command, name, &token);
    mesh.until_instances(name, 1).await;
}

/// The evidence of all warnings with this cause.
async fn warned(mesh: &TestMesh, cause: &str) -> String {
    let answer = mesh.api("/api/v1/doctor").await;
    let warnings = answer["warnings"].as_array().unwrap().iter().filter(|warning| warning["cause"] == cause);
    warnings.map(|warning| warning["evidence"].to_string()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn plugins_that_ask_for_events_and_get_none_are_warnings() {
    if tool::find("python3").is_none() {
        return;
    }
    let limit = "gateway.subscriptions.scan.repositories = [\"team/allowed\"]\n";
    let mut mesh = TestMesh::start_with(PROGRAMS, limit).await;
    start_sidecar(&mut mesh, "scan", json!({ "subscribe": { "repositories": ["team/*"] } })).await;
    start_sidecar(&mut mesh, "idle", json!({ "repositories": ["team/*"] })).await;
    let artifact = Artifact::file("a", "a");

    let idle = warned(&mesh, "plugin-unsubscribed").await;
    assert!(idle.contains("idle names `repositories`") && !idle.contains("scan"), "{idle}");
    assert_eq!(warned(&mesh, "subscription-unmatched").await, "", "an empty registry is not judged");
    mesh.push("other/app", "1", &artifact).await;
    let unmatched = warned(&mesh, "subscription-unmatched").await;
    assert!(unmatched.contains("scan subscribes") && !unmatched.contains("limit"), "{unmatched}");
    mesh.push("team/app", "1", &artifact).await;
    let limited = warned(&mesh, "subscription-unmatched").await;
    assert!(limited.contains("the operator's limit"), "{limited}");
    mesh.push("team/allowed", "1", &artifact).await;
    assert_eq!(warned(&mesh, "subscription-unmatched").await, "");

    let sentence = "scan subscribes to every media type in team/*. \
                    The operator allows every media type in team/allowed.";
    for command in [["events", "lanes"], ["mesh", "plugins"], ["mesh", "routes"]] {
        let output = tool::output(mesh.command().args(command));
        assert!(String::from_utf8_lossy(&output.stdout).contains(sentence), "{output:?}");
    }
    let listed = mesh.api("/api/v1/events?subscriber=scan").await;
    assert_eq!(listed["events"].as_array().unwrap().len(), 1, "{listed}");
    let shown = mesh.api("/api/v1/events/3").await;
    assert_eq!(shown["subscribers"][0]["subscriber"], "scan");
    assert_ne!(shown["subscribers"][0]["handled"], true, "{shown}");

    start_sidecar(&mut mesh, "typed", json!({ "subscribe": { "media_types": ["application/*"] } })).await;
    start_sidecar(&mut mesh, "typo", json!({ "subscribe": { "media_types": ["aplication/*"] } })).await;
    let mistyped = warned(&mesh, "subscription-unmatched").await;
    assert!(mistyped.contains("typo subscribes") && mistyped.contains("no media type"), "{mistyped}");
    assert!(!mistyped.contains("typed subscribes"), "{mistyped}");
}

/// Far more than clocks may differ, far less than certificates tolerate.
#[tokio::test(flavor = "multi_thread")]
async fn a_process_whose_clock_is_ahead_has_a_skewed_clock() {
    let Some(clock) = tool::clock("+120s") else { return };
    let mut mesh = core().await.plugin("static").await;
    let token = mesh.token("static", &["application/vnd.ciq.static.*"]).await;
    let mut command = mesh.command();
    command.args(["plugin", "run", "static"]).envs(clock);
    mesh.spawn_plugin(command, "early", &token);
    let node = mesh.node_of("early").await;
    until_named(&mesh, "clock-skew", &node).await;
}

fn copy_directory(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap().map(Result::unwrap) {
        let target = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            copy_directory(&entry.path(), &target);
        } else {
            fs::copy(entry.path(), target).unwrap();
        }
    }
}

// === in network namespaces ===

/// A mesh on a machine that is otherwise idle. For a minute after a node's timers were a quarter of a second late, the
/// doctor takes that for the cause of its suspicions and of unanswered handshakes, and names no fault of the network.
fn quiet_mesh(plugins: &[&str]) -> Option<NetMesh> {
    running::alone();
    NetMesh::start(PROGRAMS, plugins)
}

fn until_found(mesh: &NetMesh, cause: &str, host: &str) {
    let node = mesh.node_of(host);
    mesh.until(&format!("the doctor reports {cause}"), |mesh| {
        named(&mesh.ask(&["doctor"]), cause).contains(&node)
    });
}

#[test]
fn a_path_that_is_dead_in_one_direction_is_reported_as_a_one_way_link() {
    let Some(mesh) = quiet_mesh(&["one", "two", "three"]) else { return };
    mesh.until("all agree", NetMesh::agrees);
    mesh.net.drop_one_way("one", "two");
    let pair = [mesh.node_of("one"), mesh.node_of("two")];
    mesh.until("the doctor reports the pair", |mesh| {
        let named = named(&mesh.ask(&["doctor"]), "one-way-link");
        !named.is_empty() && named.iter().all(|node| pair.contains(node))
    });
}

#[test]
fn a_host_whose_udp_is_blocked_is_reported() {
    let Some(mesh) = quiet_mesh(&["one", "two"]) else { return };
    mesh.until("all agree", NetMesh::agrees);
    mesh.net.block_udp("two");
    until_found(&mesh, "blocked-udp", "two");
}

/// Disconnected repeatedly, each time long enough to be suspected and too briefly to be declared dead.
#[test]
fn a_host_that_is_repeatedly_disconnected_has_a_flapping_link() {
    let Some(mesh) = quiet_mesh(&["one", "two", "three"]) else { return };
    mesh.until("all agree", NetMesh::agrees);
    let node = mesh.node_of("two");
    let state = |mesh: &NetMesh| {
        let answer = mesh.ask(&["mesh", "members"]);
        let members = answer["members"].as_array().unwrap().iter();
        let member = members.into_iter().find(|member| member["node"] == *node);
        member.map(|member| member["state"].as_str().unwrap().to_owned())
    };
    mesh.until("the doctor reports flapping-link", |mesh| {
        mesh.net.partition(&["two"], &["core", "one", "three"]);
        mesh.until("it is suspected", |mesh| state(mesh).as_deref() != Some("alive"));
        mesh.net.heal();
        mesh.until("it is alive again", |mesh| state(mesh).as_deref() == Some("alive"));
        named(&mesh.ask(&["doctor"]), "flapping-link").contains(&node)
    });
}

#[test]
fn a_closed_service_port_is_reported() {
    let Some(mesh) = NetMesh::start(PROGRAMS, &["one", "two"]) else { return };
    mesh.net.block_tcp("one");
    until_found(&mesh, "unreachable-service", "one");
}

#[test]
fn a_path_with_a_small_mtu_is_reported() {
    let Some(mesh) = NetMesh::start(PROGRAMS, &["one", "two"]) else { return };
    mesh.until("all agree", NetMesh::agrees);
    mesh.net.narrow("core", 1_000);
    until_found(&mesh, "mtu", "core");
}
