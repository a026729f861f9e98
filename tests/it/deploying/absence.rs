//! Nodes that were off for too long name the command that brings them back, and it does.

use gossamer_tests::process::Process;
use gossamer_tests::site::Site;
use gossamer_tests::tool;

use super::{LOOPBACK, core, site};

const HOST: &str = "host";
const PLUGIN: &str = "gossamer plugin run static --join-file static.token";
const AGENT: &str = "unshare --pid --fork --mount-proc --kill-child gossamer agent --config agent.toml";
const SECOND: &str = "gossamer core --own-registry --config second.toml";

/// A script that runs `command` some days from now.
fn after(days: u32, command: &str) -> String {
    format!("{} exec {command}", tool::clock_prefix(&format!("+{days}d")).unwrap())
}

fn first_core_after(site: &Site, days: u32) -> Process {
    let core = site.start(HOST, "host.log", &after(days, "gossamer core --config host.toml"));
    site.until(HOST, "curl -sf 127.0.0.1:5000/readyz");
    core
}

/// An agent does not pass its clock on to its processes.
fn write_manifest(site: &Site, days: u32) {
    let script = after(days, "bin/gossamer plugin run yum");
    site.write(
        "yum.json",
        serde_json::json!({ "name": "yum", "command": ["/bin/sh", "-c", script] }).to_string(),
    );
}

/// Runs the command that `said` suggests.
#[track_caller]
fn follow(site: &Site, said: &str, file: &str) {
    let command = said.split('`').find(|part| part.starts_with("gossamer token create --")).expect(said);
    site.run(HOST, &format!("{command} >new; mv new {file}"));
}

#[test]
fn after_a_missed_rotation_or_a_month_each_node_names_the_token_that_it_needs() {
    let Some(site) = site(&[HOST], &["faketime"]) else { return };
    let first = core(&site, HOST, &format!("{LOOPBACK}root_overlap_seconds = 172800"));
    let ports = LOOPBACK.replace(":500", ":600");
    site.write(
        "second.toml",
        format!(
            "mesh = 'test'\ndata = 'second'\njoin_file = 'core.token'\nlisten = '127.0.0.1:6000'\n{ports}"
        ),
    );
    site.write("agent.toml", "data = 'agent'\njoin_file = 'agent.token'\nprocess = [{ name = 'yum', plugin = 'yum', manifest = 'yum.json' }]");
    write_manifest(&site, 0);
    for (grant, file) in [("--core", "core"), ("--plugin static", "static"), ("--agent yum", "agent")] {
        site.run(HOST, &format!("gossamer token create {grant} >{file}.token"));
    }
    let nodes = [PLUGIN, AGENT].map(|command| site.start(HOST, "before.log", &after(0, command)));
    site.until_instances(HOST, "static", 1);
    site.until_instances(HOST, "yum", 1);
    drop(nodes);
    // The second core comes last, or the others would wait for it too when they return.
    let second = site.start(HOST, "before.log", &after(0, SECOND));
    site.until(HOST, "curl -sf 127.0.0.1:6000/livez");
    drop(second);
    site.run(HOST, "gossamer ca rotate");
    drop(first);

    let first = first_core_after(&site, 4);
    site.until(HOST, "grep 'previous root is no longer trusted' host.log");
    write_manifest(&site, 4);
    let agent = site.start(HOST, "agent.log", &after(4, AGENT));
    let second = site.start(HOST, "second.log", &after(4, SECOND));
    let said = site.fails(HOST, &after(4, PLUGIN));
    assert!(said.contains("missed a rotation"), "{said}");
    follow(&site, &said, "static.token");
    let plugin = site.start(HOST, "static.log", &after(4, PLUGIN));
    let status = "gossamer agent --config agent.toml status | grep 'token create --agent' >status";
    site.until(HOST, status);
    follow(&site, &site.read("status"), "agent.token");
    site.until_instances(HOST, "static", 1);
    site.until_instances(HOST, "yum", 1);
    site.until(HOST, "curl -s 127.0.0.1:6000/readyz | grep -F '[-] rotation' >status");
    follow(&site, &site.read("status"), "core.token");
    let doctor = "GOSSAMER_TOKEN_FILE=second/admin.token gossamer doctor --address http://127.0.0.1:6000";
    assert!(site.fails(HOST, doctor).contains("rotation-missed"));
    drop((second, plugin, agent));
    let second = site.start(HOST, "second.log", &after(4, SECOND));
    site.until(HOST, "gossamer mesh members | grep 127.0.0.1:6002");
    drop((first, second));

    let _first = first_core_after(&site, 120);
    for (command, option) in
        [(PLUGIN, "--plugin static --media-types 'application/vnd.ciq.static.*'"), (SECOND, "--core")]
    {
        let said = site.fails(HOST, &after(120, command));
        assert!(
            said.contains("certificate expired on") && said.contains(&format!("token create {option}`")),
            "{said}"
        );
    }
}

#[test]
fn certificates_that_were_issued_while_the_clock_was_ahead_are_replaced() {
    let Some(site) = site(&[HOST], &["faketime"]) else { return };
    let first = core(&site, HOST, LOOPBACK);
    site.run(HOST, "gossamer token create --plugin static >static.token");
    let plugin = site.start(HOST, "before.log", &after(0, PLUGIN));
    site.until_instances(HOST, "static", 1);
    drop((plugin, first));
    for days in [2, 0] {
        let _core = first_core_after(&site, days);
        let _plugin = site.start(HOST, &format!("static-{days}.log"), &after(days, PLUGIN));
        site.until_instances(HOST, "static", 1);
    }
    assert!(site.read("static-0.log").contains("not valid yet"));
}
