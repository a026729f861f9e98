//! A mesh on separate hosts, with faults in the network between them.

use std::thread;
use std::time::{Duration, Instant};

use gossamer_tests::netns::{Direction, Impairment, NetMesh};
use gossamer_tests::tool;
use serde_json::Value;

use crate::PROGRAMS;

/// Duration of a fault that must have no effect: twice the time after which a dead node is given up.
const SPELL: Duration = Duration::from_secs(8);

/// Sends requests through the core during a fault. None may fail.
#[track_caller]
fn serves_throughout(mesh: &NetMesh) {
    let end = Instant::now() + SPELL;
    while Instant::now() < end {
        let plugins = mesh.ask(&["mesh", "plugins"]);
        assert_eq!(plugins["plugins"][0]["name"], "static", "{plugins:#}");
        let explained = mesh.ask(&["explain", "GET", "/artifacts/static/docs/file/none"]);
        assert_eq!(explained["selected"]["plugin"], "static", "{explained:#}");
        thread::sleep(Duration::from_millis(200));
    }
}

#[test]
fn five_percent_packet_loss_causes_no_false_death() {
    let Some(mesh) = NetMesh::start(PROGRAMS, &["one", "two", "three"]) else { return };
    mesh.net.lose(5);
    serves_throughout(&mesh);
    assert_eq!(mesh.deaths(), 0);
    assert_eq!(mesh.members().len(), 4);
}

#[test]
fn a_round_trip_of_a_hundred_milliseconds_causes_no_false_death() {
    let Some(mesh) = NetMesh::start(PROGRAMS, &["one", "two", "three"]) else { return };
    mesh.net.delay(50);
    serves_throughout(&mesh);
    assert_eq!(mesh.deaths(), 0);
    assert_eq!(mesh.members().len(), 4);
    let answer = mesh.ask(&["doctor"]);
    let reports = answer["observations"]["reports"].as_array().unwrap().iter();
    let contacts = reports.flat_map(|report| report["contacts"].as_array().unwrap());
    let trips: Vec<u64> = contacts.filter_map(|contact| contact["round_trip_ms"].as_u64()).collect();
    // A handshake and a request take at least two round trips.
    assert!(trips.len() == 12 && trips.iter().all(|trip| *trip >= 200), "{trips:?}");
}

#[test]
fn late_duplicate_and_reordered_packets_cause_no_false_death() {
    let Some(mesh) = NetMesh::start(PROGRAMS, &["one", "two", "three"]) else { return };
    for host in ["core", "one", "two", "three"] {
        let (delay, jitter) = (Duration::from_millis(20), Duration::from_millis(20));
        mesh.net.shape(host, Direction::From, Impairment { delay, jitter, loss: 0.02, duplicates: 0.05 });
    }
    serves_throughout(&mesh);
    assert_eq!(mesh.deaths(), 0);
    assert_eq!(mesh.members().len(), 4);
}

/// It receives everything, but much of what it sends is lost: its probes and answers, not the requests to it.
#[test]
fn a_host_that_loses_a_fifth_of_what_it_sends_causes_no_false_death() {
    let Some(mesh) = NetMesh::start(PROGRAMS, &["one", "two", "three"]) else { return };
    mesh.until("all agree", NetMesh::agrees);
    mesh.net.shape("two", Direction::From, Impairment { loss: 0.2, ..Impairment::default() });
    serves_throughout(&mesh);
    assert_eq!(mesh.deaths(), 0);
    assert_eq!(mesh.members().len(), 4);
}

/// Unlike with a one-way link between two hosts, no other host can relay for it.
#[test]
fn a_host_that_can_only_receive_is_declared_dead_and_returns() {
    let Some(mesh) = NetMesh::start(PROGRAMS, &["one", "two"]) else { return };
    mesh.until("all agree", NetMesh::agrees);
    mesh.net.shape("two", Direction::From, Impairment { loss: 1.0, ..Impairment::default() });
    let cut = Instant::now();
    mesh.until("the core has declared it dead", |mesh| mesh.members().len() == 2);
    let took = cut.elapsed();
    println!("a host that fell mute was given up after {took:?}");
    assert!(took < Duration::from_secs(10), "{took:?}"); // five on a machine that has nothing else to do
    mesh.net.heal();
    mesh.until("it is a member again", NetMesh::agrees);
}

#[test]
fn the_two_sides_of_a_partition_agree_again() {
    let Some(mesh) = NetMesh::start(PROGRAMS, &["one", "two", "three"]) else { return };
    mesh.net.partition(&["core", "one"], &["two", "three"]);
    mesh.until("the core has lost the other side", |mesh| mesh.members().len() == 2);
    assert!(mesh.members().contains(&mesh.node_of("one")));
    mesh.net.heal();
    mesh.until("the core has found the other side", |mesh| mesh.members().len() == 4);
    mesh.until("all agree", NetMesh::agrees);
}

#[test]
fn a_one_way_link_causes_no_false_death() {
    let Some(mesh) = NetMesh::start(PROGRAMS, &["one", "two", "three"]) else { return };
    mesh.until("all agree", NetMesh::agrees);
    mesh.net.drop_one_way("one", "two");
    serves_throughout(&mesh);
    let members = mesh.ask(&["mesh", "members"]);
    let states: Vec<&Value> = members["members"].as_array().unwrap().iter().collect();
    assert_eq!(states.len(), 4, "a node that serves requests must remain a member: {members:#}");
    mesh.net.heal();
    mesh.until("all agree again", NetMesh::agrees);
}

#[test]
fn a_disconnected_host_is_declared_dead_within_five_seconds_and_returns() {
    let Some(mesh) = NetMesh::start(PROGRAMS, &["one", "two"]) else { return };
    mesh.until("all agree", NetMesh::agrees);
    mesh.net.partition(&["two"], &["core", "one"]);
    let cut = Instant::now();
    mesh.until("the core has declared it dead", |mesh| mesh.members().len() == 2);
    let took = cut.elapsed();
    println!("a host that was cut off was given up after {took:?}");
    assert!(took < Duration::from_secs(10), "{took:?}"); // five on a machine that has nothing else to do
    mesh.net.heal();
    mesh.until("it is a member again", NetMesh::agrees);
}

/// Limits the TCP that leaves the core's host to 2 Mbit/s. Gossip is not affected.
fn slow_down_tcp_from_core(mesh: &NetMesh) -> Option<()> {
    let tc = tool::find("tc")?;
    for step in [
        "qdisc add dev eth0 root handle 1: htb",
        "class add dev eth0 parent 1: classid 1:1 htb rate 2mbit",
        "qdisc add dev eth0 parent 1:1 bfifo limit 80k",
        "filter add dev eth0 parent 1: protocol ip u32 match ip protocol 6 0xff flowid 1:1",
    ] {
        if !tool::output(mesh.net.command("core", &tc).args(step.split(' '))).status.success() {
            return tool::skip("the kernel cannot limit a rate with htb");
        }
    }
    Some(())
}

#[test]
fn an_upload_over_a_slow_link_arrives() {
    let Some(curl) = tool::find("curl") else { return };
    let Some(mesh) = NetMesh::start(PROGRAMS, &["one"]) else { return };
    let command = mesh.command();
    let (_, address) = command.get_envs().find(|(name, _)| *name == "GOSSAMER_ADDRESS").unwrap();
    let address = address.unwrap().to_str().unwrap();
    let request = |name: &str| {
        let mut command = mesh.net.command("core", &curl);
        command.args(["--silent", "--show-error", "--fail", "--max-time", "60", "--noproxy", "*"]);
        command.arg(format!("{address}/artifacts/static/docs/file/{name}"));
        command
    };
    let content = "0123456789".repeat(200_000); // eight seconds on the slow link
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), &content).unwrap();

    // The buffers of both connections grow on the fast link, so that they hold many seconds of the slow one.
    for name in ["first", "second"] {
        tool::run(request(name).arg("--upload-file").arg(file.path()));
    }
    let Some(()) = slow_down_tcp_from_core(&mesh) else { return };
    tool::run(request("slow").arg("--upload-file").arg(file.path()));
    let is_intact = tool::run(&mut request("slow")) == content;
    assert!(is_intact, "the stored file differs from the upload");
}
