//! Programs that crash, hang, flood or lose their disks harm no other, and no event disappears unseen.

mod lifecycle;

use gossamer_tests::process::Process;
use gossamer_tests::site::Site;
use rand::SeedableRng as _;
use rand::seq::SliceRandom as _;
use serde_json::{Value, json};

use super::{CURL, LOOPBACK, NO_FINDINGS, core, site};

const HOST: &str = "host";

struct Mesh {
    core: Process,
    site: Site,
}

impl Mesh {
    fn new(programs: &[&str]) -> Option<Self> {
        let site = site(&[HOST], &[programs, &["python3"]].concat())?;
        site.write("unruly.py", include_str!("../../fixtures/unruly.py"));
        Some(Self { core: core(&site, HOST, LOOPBACK), site })
    }

    #[track_caller]
    fn sh(&self, script: &str) -> String {
        self.site.run(HOST, script)
    }

    #[track_caller]
    fn until(&self, script: &str) {
        self.site.until(HOST, script);
    }

    /// Writes the manifest, with these keys in its section `mesh`.
    fn program(&self, name: &str, threads: &str, more: &Value) {
        let mut mesh =
            json!({ "version": "1.0.0", "media_types": [format!("text/{name}")], "events": "/events" });
        mesh.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        let manifest =
            json!({ "name": name, "command": ["python3", "unruly.py", name, threads], "mesh": mesh });
        self.site.write(format!("{name}.json"), manifest.to_string());
        self.sh(&format!(
            "gossamer token create --plugin {name} --media-types text/{name} --uses 9 >{name}.token"
        ));
    }

    fn sidecar(&self, name: &str, data: &str) -> Process {
        let sidecar =
            format!("exec gossamer sidecar --manifest {name}.json --join-file {name}.token --data {data}");
        self.site.start(HOST, &format!("{data}.log"), &sidecar)
    }

    /// The process that answers for the repository `docs`, once there are so many instances.
    fn pid(&self, name: &str, instances: usize) -> String {
        self.site.until_instances(HOST, name, instances);
        self.until(&format!("{} >pid", get(name)));
        self.sh("cat pid")
    }

    /// One event for each of the tags, which are separated by commas.
    fn push(&self, name: &str, repository: &str, tags: &str) {
        let empty = gossamer_tests::oci::digest(b"");
        let config = json!({ "mediaType": format!("text/{name}"), "digest": empty, "size": 0 });
        let manifest = json!({ "schemaVersion": 2, "config": config, "layers": [] });
        let url = format!("127.0.0.1:5000/v2/artifacts/{name}/{repository}/files");
        self.sh(&format!(
            "{CURL} -X POST '{url}/blobs/uploads/?digest={empty}'
            {CURL} -X PUT -H 'Content-Type: application/vnd.oci.image.manifest.v1+json' -d '{manifest}' '{url}/manifests/{{{tags}}}'"
        ));
    }

    /// Waits until the inbox of the only instance has so many events, and the core counts them as delivered.
    fn until_stored(&self, name: &str, count: usize) {
        self.until(&format!(
            "gossamer events lanes --plugin {name} --output json | jq -ne 'input | .subscribers[0] | .lag == 0 and .inboxes[0].pending == {count}'"
        ));
    }

    /// Runs the command that `doctor` advises for this cause and plugin.
    fn follow_advice(&self, cause: &str, name: &str) {
        self.until(&format!(
            r#"gossamer doctor --output json | jq -r '.findings[] | select(.cause == "{cause}").advice' |
            grep -o 'gossamer events [a-z-]* --plugin {name} [^`]*' >advice"#
        ));
        self.sh("sh -e advice");
    }
}

fn get(name: &str) -> String {
    format!("{CURL} 127.0.0.1:5000/artifacts/{name}/docs/a")
}

#[test]
fn crashes_count_against_their_event_and_not_against_the_process() {
    let Some(mesh) = Mesh::new(&["unshare"]) else { return };
    mesh.program("notes", "", &json!({ "events": { "path": "/events", "attempts": 4 } }));
    mesh.sh("gossamer token create --agent notes --media-types text/notes >agent.token");
    let process = "[[process]]\nname = 'notes'\nmanifest = 'notes.json'\nfailures_max = 2";
    mesh.site.write("agent.toml", format!("data = 'agent'\njoin_file = 'agent.token'\n{process}"));
    let daemon = std::os::unix::net::UnixListener::bind(mesh.site.path("daemon")).unwrap();
    daemon.set_nonblocking(true).unwrap();
    let agent = "DOCKER_HOST=unix://$PWD/daemon exec unshare --pid --fork --mount-proc --kill-child gossamer agent --config agent.toml";
    let _agent = mesh.site.start(HOST, "agent.log", agent);
    mesh.pid("notes", 1);
    mesh.push("notes", "docs", "crash,next");
    mesh.until("grep next notes.handled");
    assert_eq!(mesh.sh("grep -c crash notes.tried"), "4");
    assert!(mesh.sh("gossamer events dead list").contains("crashed while it handled this event"));
    mesh.until(NO_FINDINGS);
    mesh.sh("touch mended; gossamer events dead redrive --plugin notes");
    mesh.until("grep crash notes.handled");
    assert!(daemon.accept().is_err(), "nothing has needed the container daemon");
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
        let said = site.run(HOST, &format!("{variables} gossamer driver list {options}"));
        assert!(said.contains(expected), "{said}");
    }
}

#[test]
fn attempts_outlast_a_restart_and_go_to_the_next_owner() {
    let Some(mesh) = Mesh::new(&[]) else { return };
    mesh.program("notes", "", &json!({ "events": { "path": "/events", "attempts": 9 } }));
    let attempts = |count: u8| {
        mesh.until(&format!("[ $(wc -l <notes.tried) = {count} ]"));
    };
    mesh.sh("touch busy.all");
    let mut first = mesh.sidecar("notes", "first");
    mesh.pid("notes", 1);
    mesh.push("notes", "docs", "a");
    attempts(1);
    assert!(first.stop().success());
    first = mesh.sidecar("notes", "first");
    attempts(2);
    let _second = mesh.sidecar("notes", "second");
    mesh.pid("notes", 2);
    assert!(first.stop().success());
    mesh.until("grep 'will retry' second.log");
    mesh.sh("gossamer events give-up --plugin notes --repository artifacts/notes/docs/files");
    assert_eq!(mesh.sh("gossamer events dead list --output json | jq '.. | .attempts? // empty'"), "3");
    assert_eq!(mesh.sh("gossamer events lanes --output json | jq -c .unhandled"), "[]");
}

#[test]
fn an_instance_that_returns_with_an_older_disk_loses_no_event() {
    let Some(mesh) = Mesh::new(&[]) else { return };
    mesh.program("notes", "", &json!({}));
    let mut first = mesh.sidecar("notes", "first");
    mesh.pid("notes", 1);
    assert!(first.stop().success());
    mesh.sh("cp -a first copy");
    first = mesh.sidecar("notes", "first");
    mesh.sh(&format!("touch busy.{}", mesh.pid("notes", 1)));
    ["a", "b", "c", "d"].into_iter().for_each(|name| mesh.push("notes", name, name));
    mesh.until_stored("notes", 4);
    first.kill();
    let _second = mesh.sidecar("notes", "second");
    ["a", "b", "c", "d"].into_iter().for_each(|name| mesh.push("notes", name, "later"));
    mesh.until("[ $(grep -c later notes.handled) = 4 ]");
    let _restored = mesh.sidecar("notes", "copy");
    mesh.until("[ \"$(sort -u notes.handled | xargs)\" = 'a b c d later' ]");
}

#[test]
fn a_program_whose_requests_hang_is_passed_over_and_a_frozen_one_is_replaced() {
    let Some(mesh) = Mesh::new(&[]) else { return };
    mesh.program("notes", "", &json!({ "probes": { "every_seconds": 1, "silence_seconds": 2 } }));
    let _sidecars = ["first", "second"].map(|data| mesh.sidecar("notes", data));
    let pid = mesh.pid("notes", 2);
    let mut waiting =
        mesh.site.start(HOST, "waiting.log", &format!("touch hang.{pid}; exec {}", get("notes")));
    mesh.until(
        "gossamer explain GET /artifacts/notes/docs/a --output json | grep 'not answering its requests'",
    );
    assert_ne!(mesh.sh(&get("notes")), pid);
    assert!(mesh.site.fails(HOST, "gossamer doctor").contains("requests get no answer"));
    mesh.sh(&format!("rm hang.{pid}"));
    assert!(waiting.wait().success());
    mesh.until(&format!("{} | grep -x {pid}", get("notes")));

    mesh.sh(&format!("kill -STOP {pid}"));
    mesh.until(&format!("{} -m 2", get("notes")));
    mesh.until("grep 'does not respond: it accepts no connection' first.log second.log");
    mesh.until(NO_FINDINGS);
}

#[test]
fn a_program_with_one_thread_may_take_its_time_for_an_event() {
    let Some(mesh) = Mesh::new(&[]) else { return };
    let probes = json!({ "every_seconds": 1, "answer_seconds": 2, "failures_max": 2 });
    mesh.program("notes", "single", &json!({ "health": "/health", "probes": probes }));
    let _sidecar = mesh.sidecar("notes", "node");
    let pid = mesh.pid("notes", 1);
    mesh.push("notes", "docs", "slow");
    mesh.until("grep slow notes.handled");
    assert_eq!([mesh.sh(&get("notes")), mesh.sh("cat notes.tried")], [&*pid, "slow"]);
}

#[test]
fn among_failing_plugins_the_others_serve_and_each_event_is_handled_or_shown() {
    let Some(mut mesh) = Mesh::new(&[]) else { return };
    let count = std::env::var("GOSSAMER_SIDECARS").map_or(6, |text| text.parse().unwrap());
    let seed = std::env::var("GOSSAMER_SEED").map_or(33, |text| text.parse().unwrap());
    let kinds = ["sound", "crash", "hang", "flood", "lost", "sound"].into_iter().cycle();
    let mut plugins: Vec<_> =
        kinds.zip(0..count).map(|(kind, number)| (kind, format!("{kind}{number}"))).collect();
    plugins.shuffle(&mut rand::rngs::StdRng::seed_from_u64(seed));
    let start = |(_, name): &(&str, String)| {
        mesh.program(name, "", &json!({}));
        (mesh.sidecar(name, name), mesh.pid(name, 1))
    };
    let mut sidecars: Vec<_> = plugins.iter().map(start).collect();
    let of_kind = |wanted: &'static str| {
        plugins.iter().filter(move |(kind, _)| *kind == wanted).map(|(_, name)| name.as_str())
    };
    let requests: Vec<_> = of_kind("sound").map(get).collect();
    let requests = format!("until [ -e enough ]; do {}; sleep 0.2; done", requests.join("; "));
    let (mut client, mut victims) = (mesh.site.start(HOST, "client.log", &requests), Vec::new());
    for ((kind, name), (sidecar, pid)) in plugins.iter().zip(&mut sidecars) {
        let mut victim = |script: String| victims.push(mesh.site.start(HOST, "victims.log", &script));
        match *kind {
            "crash" => mesh.push(name, "docs", "crash"),
            "hang" => victim(format!("touch hang.{pid}; exec {}", get(name))),
            "flood" => victim(format!("exec {}/flood --limit-rate 2M -o /dev/null", get(name))),
            "lost" => mesh.site.write(format!("busy.{pid}"), ""),
            _ => {}
        }
        mesh.push(name, "docs", "a,b,c");
        mesh.push(name, "other", "d");
        if *kind == "lost" {
            mesh.until_stored(name, 4);
            sidecar.kill();
            *sidecar = mesh.sidecar(name, &format!("{name}-new"));
        }
    }
    for name in of_kind("crash") {
        mesh.until(&format!("gossamer events lanes | grep 'in {name} .*crashed' && {}", get(name)));
        mesh.until(&format!("[ $(sort -u {name}.handled) = d ]"));
        mesh.follow_advice("plugin-stuck", name);
        assert!(["3", "4"].contains(&&*mesh.sh(&format!("grep -c crash {name}.tried"))));
    }
    mesh.sh("touch enough");
    assert!(client.wait().success(), "{}", client.logged());
    victims.clear();

    // What is known of lost events is in the catalog.
    assert!(mesh.core.stop().success());
    mesh.core = core(&mesh.site, HOST, LOOPBACK);
    for name in of_kind("lost") {
        mesh.follow_advice("events-unhandled", name);
    }
    for (_, name) in &plugins {
        mesh.until(&format!("[ \"$(sort -u {name}.handled | xargs)\" = 'a b c d' ]"));
    }
    mesh.until("gossamer events lanes --output json | jq -ne 'input | .unhandled == []'");
}
