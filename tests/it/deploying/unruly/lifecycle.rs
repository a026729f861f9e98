//! A plugin's life under an agent: added, upgraded beside a pinned version, and removed.

use gossamer_tests::process::Process;
use serde_json::json;

use super::{CURL, HOST, LOOPBACK, Mesh, core, get};

const AGENT: &str = "gossamer agent --config agent.toml";
const SETTINGS: &str = "data = 'agent'\njoin_file = 'agent.token'\nconfine = true\n";

impl Mesh {
    /// Its processes end with it, as when the machine stops.
    fn agent(&self, variables: &str) -> Process {
        self.site.start(
            HOST,
            "agent.log",
            &format!("{variables} exec unshare --pid --fork --mount-proc --kill-child {AGENT}"),
        )
    }

    /// Names this version in `agent.toml`, with a manifest of its own.
    fn put_in_place(&self, version: &str, behaviour: &str) {
        self.program("notes", behaviour, &json!({ "version": version }));
        self.sh(&format!("mv notes.json {version}.json"));
        self.site.write(
            "agent.toml",
            format!("{SETTINGS}[[process]]\nname = 'notes'\nmanifest = '{version}.json'"),
        );
    }

    #[track_caller]
    fn until_versions(&self, versions: &str, states: &str) {
        let announced =
            r#"[.plugins[].instances[] | select(.state == "admitted").version] | sort | debug | join(" ")"#;
        self.until(&format!(
            r#"gossamer mesh plugins --output json | jq -r '{announced}' | grep -x '{versions}'
            {AGENT} status --output json | jq -r '.processes | debug | map(.state) | join(" ")' | grep -x '{states}'"#
        ));
    }

    #[track_caller]
    fn refuses(&self, script: &str, cause: &str) {
        let said = self.site.fails(HOST, script);
        assert!(said.contains(cause), "{script}: {said}");
    }
}

#[test]
fn the_manual_takes_a_plugin_from_new_to_removed() {
    let Some(mut mesh) = Mesh::new(&["unshare", "oras"]) else { return };
    let blocks = include_str!("../../../../docs/extending/shipping-plugins.md")
        .split("```")
        .filter_map(|part| part.strip_prefix("sh"));
    let [publish, add, upgrade, remove] = Vec::from_iter(blocks).try_into().unwrap();
    let settings = format!("{SETTINGS}plugins = 'installed'\n");
    mesh.site.write("agent.toml", &settings);
    mesh.sh("gossamer token create --agent static >agent.token");
    let _agent =
        mesh.agent("GOSSAMER_BIND=127.0.0.1:7000 GOSSAMER_NETRC=netrc GOSSAMER_EGRESS_ALLOW=10.1.0.0/16");
    mesh.until("gossamer doctor | grep 'the agent has GOSSAMER_NETRC'");
    mesh.sh(publish);
    let mistaken =
        add.replace("--agent static,", "--plugin ").replace("upgrade", "upgrade --timeout-seconds 1");
    mesh.refuses(&mistaken, "cannot upgrade notes.1");
    mesh.until("gossamer doctor | grep 'not granted the plugin notes.*has no effect'");
    mesh.site.write("agent.toml", &settings);
    mesh.sh(add);
    assert_eq!(mesh.sh(&format!("{AGENT} exec notes -- printenv GOSSAMER_EGRESS_ALLOW")), "10.1.0.0/16");

    mesh.sh(&format!(
        "printf 1234567 >seven; oras push --plain-http -u admin --password-stdin <admin.token \
            --artifact-type application/vnd.notes.more 127.0.0.1:5000/artifacts/notes/docs/files:more seven
        printf 123 | {} -T -",
        get("notes")
    ));
    mesh.until(&format!("{AGENT} logs notes | grep 'has 3 bytes'"));
    mesh.sh(r#"jq '.mesh |= (.version = "0.2.0" | .media_types += ["application/vnd.notes.more"])' notes/plugin.json >next
        mv next notes/plugin.json"#);
    mesh.sh(upgrade);
    mesh.until("grep 'has 7 bytes' agent/logs/notes.1.log");
    assert_eq!(mesh.sh("grep -c 'has 3 bytes' agent/logs/notes.1.log"), "1");

    mesh.refuses("gossamer policy pin notes 0.2.0; gossamer plugin remove notes", "stop it first");
    mesh.refuses("gossamer plugin remove nodes", "no plugin");
    mesh.site.write("agent.toml", &settings);
    mesh.sh(remove);
    assert!(mesh.core.stop().success());
    mesh.core = core(&mesh.site, HOST, LOOPBACK);
    mesh.refuses(&get("notes"), "no plugin notes is known");
    assert!(!mesh.sh("gossamer events lanes; gossamer policy list").contains("notes"));
}

#[test]
fn both_versions_run_until_the_guard_or_the_operator_decides() {
    let Some(mesh) = Mesh::new(&["unshare"]) else { return };
    let upgrade = format!("{AGENT} upgrade");
    mesh.put_in_place("1.0.0", "");
    mesh.sh("gossamer token create --agent notes --media-types text/notes >agent.token");
    let mut agent = mesh.agent("");
    mesh.until_versions("1.0.0", "running");
    let pinned = mesh.pid("notes", 1);
    mesh.put_in_place("2.0.0", "rejecting");
    assert!(
        mesh.sh(&format!("gossamer policy pin notes 1.0.0 >&2; {upgrade}"))
            .starts_with("take notes.1001\nkeep notes.1")
    );
    assert_eq!(mesh.pid("notes", 2), pinned);
    mesh.sh("gossamer policy canary notes 2.0.0 --percent 100 --requests-min 5");
    mesh.until(&format!(
        "{}/slow -m 3 || true; gossamer policy show notes | grep 'canary: .* [1-9] 5xx'",
        get("notes")
    ));
    mesh.sh("gossamer policy canary notes 2.0.0 --percent 100 --requests-min 6");
    mesh.sh("touch agent/processes/notes.1001/0/mesh/program/task/local/tried");
    mesh.put_in_place("3.0.0", "");
    mesh.refuses(&upgrade, "would replace its canary");
    mesh.push("notes", "docs", "a,b,c,d,e,f,g,h");
    mesh.until_versions("1.0.0", "outdated");
    assert!(mesh.sh("gossamer policy show notes").contains("attempts at events failed"));
    assert_eq!(mesh.pid("notes", 1), pinned);

    agent.kill();
    mesh.until("flock -n agent/lock true");
    let _agent = mesh.agent("");
    mesh.until_versions("1.0.0 3.0.0", "running running");
    assert!(mesh.sh("find agent/processes -name tried").starts_with("agent/processes/notes.1001."));
    let state = "agent/processes/notes.1/0/mesh/program/task/local/state";
    mesh.sh(&format!("touch {state}"));
    let mut client = mesh.site.start(
        HOST,
        "client.log",
        &format!("until [ -e enough ]; do {}; sleep 0.1; done", get("notes")),
    );
    mesh.sh("gossamer policy canary notes 3.0.0; gossamer policy promote notes");
    mesh.until_versions("3.0.0", "running");
    mesh.sh("touch enough");
    assert!(client.wait().success(), "{}", client.logged());
    assert_eq!(mesh.sh("ls agent/processes/notes.1"), "0");
    assert!(mesh.sh("gossamer policy rollback notes 2>&1").contains("no instance of 1.0.0 runs"));
}

#[test]
fn events_at_any_depth_go_with_the_requests_and_a_core_that_was_away_drops_what_is_retired() {
    let Some(mesh) = Mesh::new(&[]) else { return };
    mesh.site.write("second.toml", "mesh = 'test'\ndata = 'second'\nlisten = '127.0.0.1:6000'\nmesh_listen = '127.0.0.1:6001'\ncluster.listen = '127.0.0.1:6002'\naccess.admin_token_file = 'admin.token'");
    mesh.sh("gossamer token create --core >core.token");
    let start = || {
        mesh.site.start(
            HOST,
            "second.log",
            "exec gossamer core --config second.toml --own-registry --join-file core.token",
        )
    };
    let until_known = |port: u16, names: &str| {
        mesh.until(&format!("{CURL} 127.0.0.1:{port}/api/v1/policies | jq -ne 'input | [.policies[] | select(.active).name] | debug == {names}'"));
    };
    let mut second = start();
    mesh.program("notes", "", &json!({}));
    let mut sidecars = ["one", "two"].map(|data| mesh.sidecar("notes", data));
    let pid = mesh.pid("notes", 2);
    (0..8).for_each(|number| mesh.push("notes", &format!("docs/{number}/deep"), "a"));
    mesh.until("[ $(wc -l <notes.handled) = 8 ]");
    assert_eq!(mesh.sh("sort -u notes.handlers"), pid);

    until_known(6000, r#"["notes"]"#);
    assert!(second.stop().success() && sidecars.iter_mut().all(|sidecar| sidecar.stop().success()));
    mesh.until("gossamer events forget notes");
    until_known(5000, r#"["notes"]"#);
    mesh.program("heir", "", &json!({ "media_types": ["text/notes"] }));
    mesh.sh("gossamer token create --plugin heir --media-types text/notes >heir.token");
    let visit = || {
        let mut heir = mesh.sidecar("heir", "heir");
        mesh.pid("heir", 1);
        assert!(heir.stop().success());
    };
    visit();
    let _second = start();
    [6000, 5000].into_iter().for_each(|port| until_known(port, r#"["heir"]"#));
    mesh.until("gossamer plugin remove heir");
    [6000, 5000].into_iter().for_each(|port| until_known(port, "[]"));
    visit();
    [6000, 5000].into_iter().for_each(|port| until_known(port, r#"["heir"]"#));
}
