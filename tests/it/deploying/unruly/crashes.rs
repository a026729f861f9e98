//! A request that crashes a program harms only its own caller, and the program's log says why.

use gossamer_tests::process::Process;
use gossamer_tests::site::Site;
use serde_json::{Value, json};

use super::{CURL, HOST, mesh, start_sidecar};

const AGENT: &str = "gossamer agent --config agent.toml";
const NOTES: &str = "127.0.0.1:5000/artifacts/notes";

/// Writes the manifest `NAME.json` of the program `crashing.py`.
fn write_manifest(site: &Site, name: &str, behaviour: &str, mesh: &Value) {
    site.write("crashing.py", include_str!("../../../fixtures/crashing.py"));
    let manifest = json!({ "name": "notes", "command": ["python3", "crashing.py", behaviour], "mesh": mesh });
    site.write(format!("{name}.json"), manifest.to_string());
}

/// Names this version of the format in `agent.toml`. A single failure of the process would end it.
fn put_in_place(site: &Site, version: &str, behaviour: &str) {
    write_manifest(site, version, behaviour, &json!({ "version": version, "format": {} }));
    let process = format!("[[process]]\nname = 'notes'\nmanifest = '{version}.json'\nfailures_max = 1");
    site.write("agent.toml", format!("data = 'agent'\njoin_file = 'agent.token'\n{process}"));
}

fn start_agent(site: &Site) -> Process {
    put_in_place(site, "1.0.0", "sound");
    site.sh(
        "gossamer token create --agent notes --media-types 'application/vnd.gossamer.notes.*' >agent.token",
    );
    let script = format!("exec unshare --pid --fork --mount-proc --kill-child {AGENT}");
    let agent = site.start(HOST, "agent.log", &script);
    site.eventually(&format!("{CURL} {NOTES}/team/index && {AGENT} status | grep running"));
    agent
}

fn upload(site: &Site, path: &str) -> (u16, String) {
    site.curl(&format!("-u admin:$(cat admin.token) -X PUT -d text {NOTES}/{path}"))
}

/// Uploads to `team` that crash the program, and uploads that do not.
fn crashes_are_contained(site: &Site) {
    assert_eq!(upload(site, "team/odd/1").0, 502);
    assert_eq!(upload(site, "other/a/1").0, 201, "it waits for the restart");
    let (status, reason) = upload(site, "team/odd/1");
    assert!(status == 503 && reason.contains("has crashed"), "{status}: {reason}");
    site.sh("grep -iE '^retry-after: [0-9]+' head");
    assert_eq!(upload(site, "team/a/1").0, 201);

    assert_eq!(upload(site, "team/odd/2").0, 502);
    assert_eq!(upload(site, "team/odd/3").0, 503);
    assert_eq!(upload(site, "other/b/1").0, 201);
    assert_eq!(site.sh("wc -l <crashes"), "2");
    site.eventually("gossamer doctor | grep 'PUT by admin in artifacts/notes/team: all paths'");
}

#[test]
fn an_upload_that_crashes_a_format_is_refused_and_other_repositories_are_served() {
    let Some((site, _core)) = mesh(&["unshare"]) else { return };
    let _agent = start_agent(&site);
    // For a second after its answer, the request for the index is a possible cause of a crash, too.
    site.sh("sleep 1");
    crashes_are_contained(&site);

    let slow = format!("exec {CURL} -X PUT -d text {NOTES}/other/slow/1");
    let mut innocent = site.start(HOST, "innocent.log", &slow);
    site.eventually("test -e began");
    assert_eq!(upload(&site, "third/odd/1").0, 502);
    assert!(innocent.wait().success(), "{}", innocent.logged());
    site.eventually(&format!("{AGENT} status | grep running"));
}

#[test]
fn a_request_that_crashes_a_plain_program_reaches_no_other_instance() {
    let Some((site, _core)) = mesh(&[]) else { return };
    write_manifest(&site, "notes", "sound", &json!({ "version": "1.0.0" }));
    site.sh("gossamer token create --plugin notes --uses 2 >notes.token");
    let _sidecars = ["first", "second"].map(|data| start_sidecar(&site, "notes", data));
    site.until_instances(HOST, "notes", 2);
    crashes_are_contained(&site);
}

#[test]
fn an_instance_leaves_the_mesh_while_its_program_is_slow_to_restart() {
    let Some((site, _core)) = mesh(&[]) else { return };
    write_manifest(&site, "notes", "sluggish", &json!({ "version": "1.0.0" }));
    site.sh("gossamer token create --plugin notes --uses 2 >notes.token");
    let _sidecars = ["first", "second"].map(|data| start_sidecar(&site, "notes", data));
    site.until_instances(HOST, "notes", 2);
    assert_eq!(upload(&site, "team/odd/1").0, 502);
    site.until_instances(HOST, "notes", 1);
    assert_eq!(upload(&site, "team/a/1").0, 201);
    site.sh("touch mended");
    site.until_instances(HOST, "notes", 2);
    assert_eq!(upload(&site, "team/a/2").0, 201);
}

#[test]
fn the_log_of_a_canary_can_be_read_after_its_rollback() {
    let Some((site, _core)) = mesh(&["unshare"]) else { return };
    let _agent = start_agent(&site);
    site.sh("gossamer policy pin notes 1.0.0");
    put_in_place(&site, "2.0.0", "raising");
    site.sh(&format!("{AGENT} upgrade; gossamer policy canary notes 2.0.0 --percent 100"));
    site.eventually(&format!("{CURL} {NOTES}/team/index 2>&1 | grep 'error: 502'"));
    site.eventually(&format!("{AGENT} logs notes | grep the-cause"));
    site.sh("gossamer policy rollback notes");
    site.eventually(&format!("{AGENT} status >status && ! grep notes.1001 status"));
    for name in ["notes", "notes.1001"] {
        assert!(site.sh(&format!("{AGENT} logs {name}")).contains("the-cause"), "{name}");
    }
    assert!(!site.sh(&format!("{AGENT} logs notes.1")).contains("the-cause"));
}
