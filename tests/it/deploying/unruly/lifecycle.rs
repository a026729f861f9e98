//! A plugin's life under an agent: added, upgraded beside a pinned version, and removed.

use gossamer_tests::process::Process;
use gossamer_tests::site::Site;
use serde_json::json;

use super::{CURL, HOST, LOOPBACK, answering_pid, core, get, mesh, push, start_sidecar, write_program};
use crate::deploying::findings::until_found;

const AGENT: &str = "gossamer agent --config agent.toml";
const SETTINGS: &str = "data = 'agent'\njoin_file = 'agent.token'\nconfine = true\n";

/// Its processes end with it, as when the machine stops.
fn start_agent(site: &Site, variables: &str) -> Process {
    site.start(
        HOST,
        "agent.log",
        &format!("{variables} exec unshare --pid --fork --mount-proc --kill-child {AGENT}"),
    )
}

/// Names this version in `agent.toml`, with a manifest of its own.
fn put_in_place(site: &Site, version: &str, behaviour: &str) {
    write_program(site, "notes", behaviour, &json!({ "version": version }));
    site.sh(&format!("mv notes.json {version}.json"));
    site.write("agent.toml", format!("{SETTINGS}[[process]]\nname = 'notes'\nmanifest = '{version}.json'"));
}

#[track_caller]
fn until_versions(site: &Site, versions: &str, states: &str) {
    let announced =
        r#"[.plugins[].instances[] | select(.state == "admitted").version] | sort | debug | join(" ")"#;
    site.eventually(&format!(
        r#"gossamer mesh plugins --output json | jq -r '{announced}' | grep -x '{versions}'
        {AGENT} status --output json | jq -r '.processes | debug | map(.state) | join(" ")' | grep -x '{states}'"#
    ));
}

#[test]
fn the_manual_takes_a_plugin_from_new_to_removed() {
    let Some((site, mut first_core)) = mesh(&["unshare", "oras"]) else { return };
    let blocks = include_str!("../../../../docs/reference/agent-files.md")
        .split("```")
        .filter_map(|part| part.strip_prefix("sh"));
    let [publish, add, upgrade, remove] = Vec::from_iter(blocks).try_into().unwrap();
    let settings = format!("{SETTINGS}plugins = 'installed'\n");
    site.write("agent.toml", &settings);
    site.sh("gossamer token create --agent static >agent.token");
    let _agent = start_agent(
        &site,
        "GOSSAMER_BIND=127.0.0.1:7000 GOSSAMER_NETRC=netrc GOSSAMER_EGRESS_ALLOW=10.1.0.0/16",
    );
    site.eventually("gossamer doctor >findings; grep 'Asked 2 nodes' findings");
    assert!(!site.read("findings").contains("setting-ignored"), "no plugin lacks the variable yet");
    site.sh(publish);
    let mistaken =
        add.replace("--agent static,", "--plugin ").replace("upgrade", "upgrade --timeout-seconds 1");
    site.refuses(&mistaken, "cannot upgrade notes.1");
    until_found(&site, "process-stalled", "not granted the plugin notes.*has no effect");
    site.write("agent.toml", &settings);
    site.sh(add);
    until_found(&site, "setting-ignored", "the agent has GOSSAMER_NETRC");
    assert_eq!(site.sh(&format!("{AGENT} exec notes -- printenv GOSSAMER_EGRESS_ALLOW")), "10.1.0.0/16");

    site.sh(&format!(
        "printf 1234567 >seven; oras push --plain-http -u admin --password-stdin <admin.token \
            --artifact-type application/vnd.notes.more 127.0.0.1:5000/artifacts/notes/docs/files:more seven
        printf 123 | {} -T -",
        get("notes")
    ));
    site.eventually(&format!("{AGENT} logs notes | grep 'has 3 bytes'"));
    site.sh(r#"jq '.mesh |= (.version = "0.2.0" | .media_types += ["application/vnd.notes.more"])' notes/plugin.json >next
        mv next notes/plugin.json"#);
    site.sh(upgrade);
    site.eventually("grep 'has 7 bytes' agent/logs/notes.1.log");
    assert_eq!(site.sh("grep -c 'has 3 bytes' agent/logs/notes.1.log"), "1");

    site.refuses("gossamer policy pin notes 0.2.0; gossamer plugin remove notes", "stop it first");
    site.refuses("gossamer plugin remove nodes", "no plugin");
    site.write("agent.toml", &settings);
    site.sh(remove);
    assert!(first_core.stop().success());
    let _core = core(&site, HOST, LOOPBACK);
    site.refuses(&get("notes"), "no plugin notes is known");
    assert!(!site.sh("gossamer events lanes; gossamer policy list").contains("notes"));
}

#[test]
fn both_versions_run_until_the_guard_or_the_operator_decides() {
    let Some((site, _core)) = mesh(&["unshare"]) else { return };
    let upgrade = format!("{AGENT} upgrade");
    put_in_place(&site, "1.0.0", "");
    site.sh("gossamer token create --agent notes --media-types text/notes >agent.token");
    let mut agent = start_agent(&site, "");
    until_versions(&site, "1.0.0", "running");
    let pinned = answering_pid(&site, "notes", 1);
    put_in_place(&site, "2.0.0", "rejecting");
    assert!(
        site.sh(&format!("gossamer policy pin notes 1.0.0 >&2; {upgrade}"))
            .starts_with("take notes.1001\nkeep notes.1")
    );
    assert_eq!(answering_pid(&site, "notes", 2), pinned);
    site.sh("gossamer policy canary notes 2.0.0 --percent 100 --requests-min 5");
    site.eventually(&format!(
        "{}/slow -m 3 || true; gossamer policy show notes | grep 'canary: .* [1-9] 5xx'",
        get("notes")
    ));
    site.sh("gossamer policy canary notes 2.0.0 --percent 100 --requests-min 6");
    site.sh("touch agent/processes/notes.1001/0/mesh/program/task/local/tried");
    put_in_place(&site, "3.0.0", "");
    site.refuses(&upgrade, "would replace its canary");
    push(&site, "notes", "docs", "a,b,c,d,e,f,g,h");
    until_versions(&site, "1.0.0", "outdated");
    assert!(site.sh("gossamer policy show notes").contains("attempts at events failed"));
    assert_eq!(answering_pid(&site, "notes", 1), pinned);

    agent.kill();
    site.eventually("flock -n agent/lock true");
    let _agent = start_agent(&site, "");
    until_versions(&site, "1.0.0 3.0.0", "running running");
    assert!(site.sh("find agent/processes -name tried").starts_with("agent/processes/notes.1001."));
    let state = "agent/processes/notes.1/0/mesh/program/task/local/state";
    site.sh(&format!("touch {state}"));
    let mut client =
        site.start(HOST, "client.log", &format!("until [ -e enough ]; do {}; sleep 0.1; done", get("notes")));
    site.sh("gossamer policy canary notes 3.0.0; gossamer policy promote notes");
    until_versions(&site, "3.0.0", "running");
    site.sh("touch enough");
    assert!(client.wait().success(), "{}", client.logged());
    assert_eq!(site.sh("ls agent/processes/notes.1"), "0");
    assert!(site.sh("gossamer policy rollback notes 2>&1").contains("no instance of 1.0.0 runs"));
    until_found(&site, "version-absent", "notes 1.0.0 has no instance");
}

#[test]
fn events_at_any_depth_go_with_the_requests_and_a_core_that_was_away_drops_what_is_retired() {
    let Some((site, _core)) = mesh(&[]) else { return };
    site.write("second.toml", "mesh = 'test'\ndata = 'second'\nlisten = '127.0.0.1:6000'\nmesh_listen = '127.0.0.1:6001'\ncluster.listen = '127.0.0.1:6002'\naccess.admin_token_file = 'admin.token'");
    site.sh("gossamer token create --core >core.token");
    let start = || {
        site.start(
            HOST,
            "second.log",
            "exec gossamer core --config second.toml --own-registry --join-file core.token",
        )
    };
    let until_known = |port: u16, names: &str| {
        site.eventually(&format!("{CURL} 127.0.0.1:{port}/api/v1/policies | jq -ne 'input | [.policies[] | select(.active).name] | debug == {names}'"));
    };
    let mut second = start();
    write_program(&site, "notes", "", &json!({}));
    let mut sidecars = ["one", "two"].map(|data| start_sidecar(&site, "notes", data));
    let pid = answering_pid(&site, "notes", 2);
    (0..8).for_each(|number| push(&site, "notes", &format!("docs/{number}/deep"), "a"));
    site.eventually("[ $(wc -l <notes.handled) = 8 ]");
    assert_eq!(site.sh("sort -u notes.handlers"), pid);

    until_known(6000, r#"["notes"]"#);
    assert!(second.stop().success() && sidecars.iter_mut().all(|sidecar| sidecar.stop().success()));
    site.eventually("gossamer events forget notes");
    until_known(5000, r#"["notes"]"#);
    write_program(&site, "heir", "", &json!({ "media_types": ["text/notes"] }));
    site.sh("gossamer token create --plugin heir --media-types text/notes >heir.token");
    let visit = || {
        let mut heir = start_sidecar(&site, "heir", "heir");
        answering_pid(&site, "heir", 1);
        assert!(heir.stop().success());
    };
    visit();
    let _second = start();
    [6000, 5000].into_iter().for_each(|port| until_known(port, r#"["heir"]"#));
    site.eventually("gossamer plugin remove heir");
    [6000, 5000].into_iter().for_each(|port| until_known(port, "[]"));
    visit();
    [6000, 5000].into_iter().for_each(|port| until_known(port, r#"["heir"]"#));
}
