//! The packaged units of systemd, on a machine that systemd has booted. They are installed as their comments say.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;

use gossamer_tests::machine::Machine;
use gossamer_tests::{tool, wait};
use serde_json::Value;

use crate::PROGRAMS;
use crate::manual::{blocks, lines};

const UNITS: [&str; 4] = [
    "gossamer-agent.service",
    "gossamer-core.service",
    "gossamer-plugin@.service",
    "gossamer-sidecar@.service",
];

/// A file that the core serves, and a list that only the plugin can answer with.
const FILE: &str = "http://127.0.0.1:5000/artifacts/static/docs/file/hello.txt";
const FILES: &str =
    "http://127.0.0.1:5000/artifacts/static/api/v1/repository/file:list?repository=artifacts/static/docs";

pub(crate) fn example(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../config").join(name)
}

#[test]
fn systemd_accepts_the_packaged_units() {
    if tool::find("systemd-analyze").is_none() {
        return;
    }
    let directory = tempfile::tempdir().unwrap();
    for unit in UNITS {
        let text = std::fs::read_to_string(example(unit)).unwrap();
        // SIGTERM must not reach the children: they are needed while the process drains, or must outlive it.
        let spared = if unit == "gossamer-agent.service" { "KillMode=process" } else { "KillMode=mixed" };
        assert!(text.lines().any(|line| line == spared), "{unit} has no {spared}");
        let unit = directory.path().join(unit.replace('@', "@static"));
        std::fs::write(&unit, text.replace("/usr/bin/gossamer", PROGRAMS.gossamer)).unwrap();
        let output = tool::output(Command::new("systemd-analyze").args(["verify", "--man=no"]).arg(unit));
        assert!(output.status.success() && output.stderr.is_empty(), "{output:?}");
    }
}

/// A machine with the packaged units, the example configurations and their program in Python, and a core that runs.
fn machine_with_a_core() -> Option<Machine> {
    tool::find("python3")?;
    tool::find("curl")?;
    let machine = Machine::boot(PROGRAMS.gossamer)?;
    for unit in UNITS {
        std::fs::copy(example(unit), machine.path("etc/systemd/system").join(unit)).unwrap();
    }
    for file in ["core.toml", "agent.toml", "static.json", "notes.json"] {
        std::fs::copy(example(file), machine.path("etc/gossamer").join(file)).unwrap();
    }
    let manifest = machine.path("etc/gossamer/notes.json");
    let text = std::fs::read_to_string(&manifest).unwrap();
    std::fs::write(&manifest, text.replace("/usr/lib/notes/", "/etc/gossamer/")).unwrap();
    std::fs::copy(crate::sidecar::fixture("notes.py"), machine.path("etc/gossamer/notes.py")).unwrap();
    machine.run("systemctl enable --now gossamer-core");
    Some(machine)
}

/// Creates a join token where the unit of the process expects it.
fn create_token(machine: &Machine, name: &str, grant: &str) {
    let token = machine.run(&format!("gossamer token create {grant}"));
    std::fs::write(machine.path("etc/gossamer").join(format!("{name}.token")), token).unwrap();
}

/// Sends a request as the administrator, without retrying, and returns the body of the answer.
fn request(machine: &Machine, arguments: &str) -> String {
    let token = std::fs::read_to_string(machine.path("var/lib/private/gossamer/admin.token")).unwrap();
    machine.run(&format!("curl --silent --show-error --fail --oauth2-bearer {} {arguments}", token.trim()))
}

/// The ids of all members.
fn members(machine: &Machine) -> BTreeSet<String> {
    let members: Value = serde_json::from_str(&machine.run("gossamer mesh members --output json")).unwrap();
    let members = members["members"].as_array().unwrap().iter();
    members.map(|member| member["node"].as_str().unwrap().to_owned()).collect()
}

fn property(machine: &Machine, unit: &str, name: &str) -> String {
    machine.run(&format!("systemctl show --value --property {name} {unit}")).trim().to_owned()
}

/// Kills the main process of a unit and waits until systemd has replaced it.
fn kill(machine: &Machine, unit: &str) {
    let killed = property(machine, unit, "MainPID");
    machine.run(&format!("systemctl kill --kill-who=main --signal=KILL {unit}"));
    wait::blocking(&format!("{unit} is active again"), || {
        let state = machine.run(&format!("systemctl show --property ActiveState,MainPID {unit}"));
        let has = |line: &str| state.lines().any(|found| found == line);
        has("ActiveState=active") && !has("MainPID=0") && !has(&format!("MainPID={killed}"))
    });
}

#[test]
fn a_core_and_a_plugin_return_after_restarts_kills_and_a_reboot() {
    let Some(mut machine) = machine_with_a_core() else { return };
    create_token(&machine, "static", "--plugin static --media-types application/vnd.ciq.static.*");
    let (core, plugin) = ("gossamer-core", "gossamer-plugin@static");
    machine.run(&format!("systemctl enable --now {plugin}"));
    // Both were ready when systemctl returned, so nothing here waits.
    request(&machine, &format!("--data-binary hello --request PUT {FILE}"));
    let known = members(&machine);
    assert_eq!(known.len(), 2);

    std::fs::remove_file(machine.path("etc/gossamer/static.token")).unwrap();
    machine.run(&format!("systemctl restart {core} {plugin}"));
    assert_eq!(request(&machine, FILE), "hello");
    for unit in [core, plugin] {
        kill(&machine, unit);
    }
    assert_eq!(request(&machine, FILE), "hello");
    machine.reboot();
    assert_eq!(request(&machine, FILE), "hello");
    assert!(request(&machine, FILES).contains("hello.txt"));
    assert_eq!(members(&machine), known, "they are still the same nodes");

    for unit in [plugin, core] {
        machine.run(&format!("systemctl stop {unit}"));
        assert_eq!(property(&machine, unit, "Result"), "success");
    }
}

#[test]
fn a_sidecar_runs_its_program_as_a_unit() {
    let Some(machine) = machine_with_a_core() else { return };
    create_token(&machine, "notes", "--plugin notes --media-types application/vnd.notes.*");
    let unit = "gossamer-sidecar@notes";
    machine.run(&format!("systemctl start {unit}"));
    let greeting = || request(&machine, "http://127.0.0.1:5000/artifacts/notes/");
    assert_eq!(greeting(), "hello\n");
    kill(&machine, unit);
    assert_eq!(greeting(), "hello\n");
    machine.run(&format!("systemctl stop {unit}"));
    assert_eq!(property(&machine, unit, "Result"), "success");
}

#[test]
fn the_processes_of_an_agent_outlive_it_unless_its_unit_is_stopped() {
    let Some(machine) = machine_with_a_core() else { return };
    let grant = "--agent static,notes --media-types application/vnd.ciq.static.*,application/vnd.notes.*";
    create_token(&machine, "agent", grant);
    let running = |machine: &Machine| {
        let status = "gossamer agent --config /etc/gossamer/agent.toml --output json status";
        let status: Value = serde_json::from_str(&machine.run(status)).unwrap();
        let processes = status["processes"].as_array().unwrap().iter();
        let running = processes.filter(|process| process["state"] == "running");
        running.map(|process| process["pid"].as_u64()).collect::<Vec<_>>()
    };
    machine.run("systemctl start gossamer-agent");
    wait::blocking("all processes run", || wait::equal(running(&machine).len(), 3));
    let started = running(&machine);
    kill(&machine, "gossamer-agent");
    wait::blocking("the next agent has found them", || running(&machine) == started);
    machine.run("systemctl stop gossamer-agent");
    assert_eq!(property(&machine, "gossamer-agent", "Result"), "success");
    wait::blocking("only the core is left", || wait::equal(members(&machine).len(), 1));
}

/// A machine on which the package is installed, and nothing else is done.
fn machine_with_the_units() -> Option<Machine> {
    let machine = Machine::boot(PROGRAMS.gossamer)?;
    for unit in UNITS {
        std::fs::copy(example(unit), machine.path("etc/systemd/system").join(unit)).unwrap();
    }
    Some(machine)
}

/// Runs a script as root, who has not logged in to a core.
fn as_root(machine: &Machine, script: &str) -> String {
    let start = "unset GOSSAMER_TOKEN_FILE; export HOME=/root; mkdir -p /root/demo; cd; umask 077; sudo() { \"$@\"; }";
    std::fs::write(machine.path("etc/script"), format!("{start}\n{script}")).unwrap();
    machine.run("sh -e /etc/script")
}

#[test]
fn the_manual_sets_a_registry_up_under_systemd_and_finds_its_audit_records() {
    let Some(machine) = machine_with_the_units() else { return };
    std::fs::write(machine.path("etc/hosts"), "10.0.0.1 registry.example.org\n").unwrap();
    let [_, _, systemd, ..] = blocks::<8>("operating/deploying");
    let [init, enable, login] = lines(&systemd);
    let typed = "echo a-long-password |";
    as_root(&machine, &format!("rmdir /etc/gossamer\n{typed} {init}\n{enable}\n{typed} {login}"));
    wait::blocking("the three formats serve", || {
        let plugins = as_root(&machine, "gossamer mesh plugins --output json");
        wait::equal(plugins.matches("\"admitted\"").count(), 3)
    });

    as_root(&machine, "echo hello >note; gossamer push static --repo shop note; journalctl --sync");
    let [audit, _] = blocks("operating/monitoring");
    let [_, from_journal] = lines(&audit);
    let records = as_root(&machine, from_journal);
    let is_of_the_push =
        |line: &str| ["Committed", "user/ada", "static/shop"].iter().all(|text| line.contains(text));
    assert!(records.lines().any(is_of_the_push), "{records}");
}

#[test]
fn what_init_writes_runs_under_the_units_and_its_user_may_deploy() {
    let Some(machine) = machine_with_the_units() else { return };
    let shell = |script: &str| as_root(&machine, script);
    // A unit that was started too early has created the state directory, for its own user.
    shell(
        "rmdir /etc/gossamer; ! systemctl start gossamer-core; systemctl stop gossamer-core; echo a-long-password >password
         gossamer init --systemd --user ada --password-file password --host 10.0.0.1 --plugins jobs
         systemctl start gossamer-core gossamer-agent
         gossamer config check /etc/gossamer/core.toml /etc/gossamer/agent.toml
         gossamer login https://10.0.0.1:5000 --user ada --password-file password --ca /etc/gossamer/tls.pem",
    );
    wait::blocking("the plugin serves", || {
        shell("gossamer mesh plugins --output json").contains("\"admitted\"")
    });
    shell(
        "cd demo; echo 'project: { name: demo }' >optimus.yaml; gossamer job deploy; gossamer init --systemd --renew",
    );
    assert_eq!(
        shell("stat -c %a /var/lib/gossamer/tls.key /etc/gossamer/agent.token /etc/gossamer/tls.pem"),
        "600\n600\n644\n"
    );
}
