//! Programs that crash, hang, flood or lose their disks harm no other, and no event disappears unseen.

mod crashes;
mod lifecycle;

use gossamer_tests::process::Process;
use gossamer_tests::site::Site;
use rand::SeedableRng as _;
use rand::seq::SliceRandom as _;
use serde_json::{Value, json};

use super::findings::until_found;
use super::{CURL, LOOPBACK, NO_FINDINGS, core, site};

const HOST: &str = "host";

/// Succeeds if no instance that is gone has events left that nobody has taken over.
const NOTHING_UNHANDLED: &str = "gossamer events lanes --output json | jq -ne 'input | .unhandled == []'";

/// A site with the program `unruly.py`, and its core.
fn mesh(programs: &[&str]) -> Option<(Site, Process)> {
    let site = site(&[HOST], &[programs, &["python3"]].concat())?;
    site.write("unruly.py", include_str!("../../fixtures/unruly.py"));
    let core = core(&site, HOST, LOOPBACK);
    Some((site, core))
}

/// Writes the manifest, with these keys in its section `mesh`.
fn write_program(site: &Site, name: &str, threads: &str, more: &Value) {
    let mut mesh =
        json!({ "version": "1.0.0", "media_types": [format!("text/{name}")], "events": "/events" });
    mesh.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    let manifest = json!({ "name": name, "command": ["python3", "unruly.py", name, threads], "mesh": mesh });
    site.write(format!("{name}.json"), manifest.to_string());
    site.sh(&format!(
        "gossamer token create --plugin {name} --media-types text/{name} --uses 9 >{name}.token"
    ));
}

fn start_sidecar(site: &Site, name: &str, data: &str) -> Process {
    let sidecar =
        format!("exec gossamer sidecar --manifest {name}.json --join-file {name}.token --data {data}");
    site.start(HOST, &format!("{data}.log"), &sidecar)
}

/// The process that answers for the repository `docs`, once there are so many instances.
fn answering_pid(site: &Site, name: &str, instances: usize) -> String {
    site.until_instances(HOST, name, instances);
    site.eventually(&format!("{} >pid", get(name)));
    site.sh("cat pid")
}

/// One event for each of the tags, which are separated by commas.
fn push(site: &Site, name: &str, repository: &str, tags: &str) {
    let empty = gossamer_tests::oci::digest(b"");
    let config = json!({ "mediaType": format!("text/{name}"), "digest": empty, "size": 0 });
    let manifest = json!({ "schemaVersion": 2, "config": config, "layers": [] });
    let url = format!("127.0.0.1:5000/v2/artifacts/{name}/{repository}/files");
    site.sh(&format!(
        "{CURL} -X POST '{url}/blobs/uploads/?digest={empty}'
        {CURL} -X PUT -H 'Content-Type: application/vnd.oci.image.manifest.v1+json' -d '{manifest}' '{url}/manifests/{{{tags}}}'"
    ));
}

/// Waits until the inbox of the only instance has so many events, and the core counts them as delivered.
fn until_stored(site: &Site, name: &str, count: usize) {
    site.eventually(&format!(
        "gossamer events lanes --plugin {name} --output json | jq -ne 'input | .subscribers[0] | .lag == 0 and .inboxes[0].pending == {count}'"
    ));
}

/// Runs the command that `doctor` advises for this cause and plugin.
fn follow_advice(site: &Site, cause: &str, name: &str) {
    site.eventually(&format!(
        r#"gossamer doctor --output json | jq -r '.findings[] | select(.cause == "{cause}").advice' |
        grep -o 'gossamer events [a-z-]* --plugin {name} [^`]*' >advice"#
    ));
    site.sh("sh -e advice");
}

fn get(name: &str) -> String {
    format!("{CURL} 127.0.0.1:5000/artifacts/{name}/docs/a")
}

#[test]
fn crashes_count_against_their_event_and_not_against_the_process() {
    let Some((site, _core)) = mesh(&["unshare"]) else { return };
    write_program(&site, "notes", "", &json!({ "events": { "path": "/events", "attempts": 4 } }));
    site.sh("gossamer token create --agent notes --media-types text/notes >agent.token");
    let process = "[[process]]\nname = 'notes'\nmanifest = 'notes.json'\nfailures_max = 2";
    site.write("agent.toml", format!("data = 'agent'\njoin_file = 'agent.token'\n{process}"));
    let daemon = std::os::unix::net::UnixListener::bind(site.path("daemon")).unwrap();
    daemon.set_nonblocking(true).unwrap();
    let agent = "DOCKER_HOST=unix://$PWD/daemon exec unshare --pid --fork --mount-proc --kill-child gossamer agent --config agent.toml";
    let _agent = site.start(HOST, "agent.log", agent);
    answering_pid(&site, "notes", 1);
    push(&site, "notes", "docs", "crash,next");
    site.eventually("grep next notes.handled");
    assert_eq!(site.sh("grep -c crash notes.tried"), "4");
    assert!(site.sh("gossamer events dead list").contains("crashed while it handled this event"));
    site.eventually(NO_FINDINGS);
    site.sh("touch mended; gossamer events dead redrive --plugin notes");
    site.eventually("grep crash notes.handled");
    assert!(daemon.accept().is_err(), "nothing has needed the container daemon");
}

#[test]
fn crashes_add_up_while_their_event_passes_between_two_instances() {
    let Some((site, _core)) = mesh(&[]) else { return };
    write_program(&site, "notes", "", &json!({ "events": { "path": "/events", "attempts": 4 } }));
    let _sidecars = ["first", "second"].map(|data| start_sidecar(&site, "notes", data));
    answering_pid(&site, "notes", 2);
    push(&site, "notes", "docs", "crash,next");
    site.eventually("grep next notes.handled");
    // If no report reaches the core in time, each instance counts for itself.
    let crashes: u32 = site.sh("grep -c crash notes.tried").parse().unwrap();
    assert!((4..=8).contains(&crashes), "{crashes}");
}

#[test]
fn the_container_daemon_is_that_of_the_file_or_else_of_the_variables() {
    let Some(site) = site(&[HOST], &[]) else { return };
    site.write("drivers.toml", "container.socket = 'of-file'");
    for (variables, options, expected) in [
        ("DOCKER_HOST=unix://$PWD/of-docker CONTAINER_HOST=unix://$PWD/other", "", "/of-docker"),
        ("DOCKER_HOST= CONTAINER_HOST=unix://$PWD/of-podman", "", "/of-podman"),
        ("DOCKER_HOST=unix://$PWD/other", "--drivers drivers.toml", "at of-file"),
        ("CONTAINER_HOST=ssh://ada:secret@127.0.0.1/run", "", "not one at ssh://: name a unix:// socket"),
    ] {
        let said = site.sh(&format!("{variables} gossamer driver list {options}"));
        assert!(said.contains(expected), "{said}");
    }
}

#[test]
fn attempts_outlast_a_restart_and_go_to_the_next_owner() {
    let Some((site, _core)) = mesh(&[]) else { return };
    write_program(&site, "notes", "", &json!({ "events": { "path": "/events", "attempts": 9 } }));
    let attempts = |count: u8| {
        site.eventually(&format!("[ $(wc -l <notes.tried) = {count} ]"));
    };
    site.sh("touch busy.all");
    let mut first = start_sidecar(&site, "notes", "first");
    answering_pid(&site, "notes", 1);
    push(&site, "notes", "docs", "a");
    attempts(1);
    assert!(first.stop().success());
    first = start_sidecar(&site, "notes", "first");
    attempts(2);
    let _second = start_sidecar(&site, "notes", "second");
    answering_pid(&site, "notes", 2);
    assert!(first.stop().success());
    site.eventually("grep 'will retry' second.log");
    site.sh("gossamer events give-up --plugin notes --repository artifacts/notes/docs/files");
    assert_eq!(site.sh("gossamer events dead list --output json | jq '.. | .attempts? // empty'"), "3");
    assert_eq!(site.sh("gossamer events lanes --output json | jq -c .unhandled"), "[]");
}

#[test]
fn doctor_names_the_events_that_a_killed_instance_has_left() {
    let Some((site, _core)) = mesh(&[]) else { return };
    write_program(&site, "notes", "", &json!({}));
    let mut sidecar = start_sidecar(&site, "notes", "node");
    site.sh(&format!("touch busy.{}", answering_pid(&site, "notes", 1)));
    push(&site, "notes", "docs", "a");
    until_stored(&site, "notes", 1);
    sidecar.kill();
    site.eventually("gossamer events lanes --output json | jq -ne 'input.unhandled[0]'");
    until_found(&site, "events-unhandled", "an instance of notes is away");
}

#[test]
fn a_killed_owner_that_returns_does_not_repeat_an_event_after_later_ones() {
    let Some((site, _core)) = mesh(&[]) else { return };
    write_program(&site, "notes", "", &json!({}));
    let mut first = start_sidecar(&site, "notes", "first");
    site.sh(&format!("touch busy.{}", answering_pid(&site, "notes", 1)));
    push(&site, "notes", "a", "a");
    until_stored(&site, "notes", 1);
    first.kill();
    let mut second = start_sidecar(&site, "notes", "second");
    push(&site, "notes", "a", "a-later");
    site.eventually("grep -q a-later notes.handled");
    assert!(second.stop().success());

    let _returned = start_sidecar(&site, "notes", "first");
    push(&site, "notes", "a", "a-last");
    site.eventually("grep -q a-last notes.handled");
    assert_eq!(site.sh("xargs <notes.handled"), "a a-later a-last");
}

#[test]
fn the_next_owner_begins_with_what_a_killed_one_has_left_and_an_older_disk_changes_nothing() {
    let Some((site, _core)) = mesh(&[]) else { return };
    write_program(&site, "notes", "", &json!({}));
    let mut first = start_sidecar(&site, "notes", "first");
    answering_pid(&site, "notes", 1);
    assert!(first.stop().success());
    site.sh("cp -a first copy");
    first = start_sidecar(&site, "notes", "first");
    site.sh(&format!("touch busy.{}", answering_pid(&site, "notes", 1)));
    ["a", "b", "c", "d"].into_iter().for_each(|name| push(&site, "notes", name, name));
    until_stored(&site, "notes", 4);
    first.kill();
    let _second = start_sidecar(&site, "notes", "second");
    let push_to_each = |suffix: &str| {
        for name in ["a", "b", "c", "d"] {
            push(&site, "notes", name, &format!("{name}-{suffix}"));
        }
        site.eventually(&format!("[ $(sort -u notes.handled | grep -c {suffix}) = 4 ]"));
    };
    push_to_each("later");
    for name in ["a", "b", "c", "d"] {
        assert_eq!(site.sh(&format!("grep ^{name} notes.handled | xargs")), format!("{name} {name}-later"));
    }
    site.eventually(NOTHING_UNHANDLED);

    let _restored = start_sidecar(&site, "notes", "copy");
    site.until_instances(HOST, "notes", 2);
    push_to_each("last");
}

#[test]
fn a_program_whose_requests_hang_is_passed_over_and_a_frozen_one_is_replaced() {
    let Some((site, _core)) = mesh(&[]) else { return };
    write_program(&site, "notes", "", &json!({ "probes": { "every_seconds": 1, "silence_seconds": 2 } }));
    let _sidecars = ["first", "second"].map(|data| start_sidecar(&site, "notes", data));
    let pid = answering_pid(&site, "notes", 2);
    let mut waiting = site.start(HOST, "waiting.log", &format!("touch hang.{pid}; exec {}", get("notes")));
    site.eventually(
        "gossamer explain GET /artifacts/notes/docs/a --output json | grep 'not answering its requests'",
    );
    assert_ne!(site.sh(&get("notes")), pid);
    assert!(site.fails(HOST, "gossamer doctor").contains("requests get no answer"));
    site.sh(&format!("rm hang.{pid}"));
    assert!(waiting.wait().success());
    site.eventually(&format!("{} | grep -x {pid}", get("notes")));

    site.sh(&format!("kill -STOP {pid}"));
    site.eventually(&format!("{} -m 2", get("notes")));
    site.eventually("grep 'does not respond: it accepts no connection' first.log second.log");
    site.eventually(NO_FINDINGS);
}

#[test]
fn a_program_with_one_thread_may_take_its_time_for_an_event() {
    let Some((site, _core)) = mesh(&[]) else { return };
    let probes = json!({ "every_seconds": 1, "answer_seconds": 2, "failures_max": 2 });
    write_program(&site, "notes", "single", &json!({ "health": "/health", "probes": probes }));
    let _sidecar = start_sidecar(&site, "notes", "node");
    let pid = answering_pid(&site, "notes", 1);
    push(&site, "notes", "docs", "slow");
    site.eventually("grep slow notes.handled");
    assert_eq!([site.sh(&get("notes")), site.sh("cat notes.tried")], [&*pid, "slow"]);
}

#[test]
fn among_failing_plugins_the_others_serve_and_each_event_is_handled_or_shown() {
    let Some((site, mut first_core)) = mesh(&[]) else { return };
    let count = std::env::var("GOSSAMER_SIDECARS").map_or(6, |text| text.parse().unwrap());
    let seed = std::env::var("GOSSAMER_SEED").map_or(33, |text| text.parse().unwrap());
    let kinds = ["sound", "crash", "hang", "flood", "lost", "sound"].into_iter().cycle();
    let mut plugins: Vec<_> =
        kinds.zip(0..count).map(|(kind, number)| (kind, format!("{kind}{number}"))).collect();
    plugins.shuffle(&mut rand::rngs::StdRng::seed_from_u64(seed));
    let start = |(_, name): &(&str, String)| {
        write_program(&site, name, "", &json!({}));
        (start_sidecar(&site, name, name), answering_pid(&site, name, 1))
    };
    let mut sidecars: Vec<_> = plugins.iter().map(start).collect();
    let of_kind = |wanted: &'static str| {
        plugins.iter().filter(move |(kind, _)| *kind == wanted).map(|(_, name)| name.as_str())
    };
    let requests: Vec<_> = of_kind("sound").map(get).collect();
    let requests = format!("until [ -e enough ]; do {}; sleep 0.2; done", requests.join("; "));
    let (mut client, mut victims) = (site.start(HOST, "client.log", &requests), Vec::new());
    for ((kind, name), (sidecar, pid)) in plugins.iter().zip(&mut sidecars) {
        let mut victim = |script: String| victims.push(site.start(HOST, "victims.log", &script));
        match *kind {
            "crash" => push(&site, name, "docs", "crash"),
            "hang" => victim(format!("touch hang.{pid}; exec {}", get(name))),
            "flood" => victim(format!("exec {}/flood --limit-rate 2M -o /dev/null", get(name))),
            "lost" => site.write(format!("busy.{pid}"), ""),
            _ => {}
        }
        push(&site, name, "docs", "a,b,c");
        push(&site, name, "other", "d");
        if *kind == "lost" {
            until_stored(&site, name, 4);
            sidecar.kill();
            *sidecar = start_sidecar(&site, name, &format!("{name}-new"));
        }
    }
    for name in of_kind("crash") {
        site.eventually(&format!("gossamer events lanes | grep 'in {name} .*crashed' && {}", get(name)));
        site.eventually(&format!("[ $(sort -u {name}.handled) = d ]"));
        follow_advice(&site, "plugin-stuck", name);
        assert!(["3", "4"].contains(&&*site.sh(&format!("grep -c crash {name}.tried"))));
    }
    site.sh("touch enough");
    assert!(client.wait().success(), "{}", client.logged());
    victims.clear();

    // The events on a lost disk go to the next instance without an operator, whichever run of the core sends them.
    assert!(first_core.stop().success());
    let _core = core(&site, HOST, LOOPBACK);
    for (_, name) in &plugins {
        site.eventually(&format!("[ \"$(sort -u {name}.handled | xargs)\" = 'a b c d' ]"));
    }
    for name in of_kind("lost") {
        let first_handlings = format!("awk '!seen[$0]++' {name}.handled | grep -vx d | xargs");
        assert_eq!(site.sh(&first_handlings), "a b c", "{name}");
    }
    site.eventually(NOTHING_UNHANDLED);
}
