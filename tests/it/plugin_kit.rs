//! Developing a plugin: `gossamer plugin new`, `gossamer dev --plugin` and `gossamer plugin test`.

use std::path::Path;
use std::process::Command;

use gossamer_tests::process::Process;
use gossamer_tests::tool;
use serde_json::Value;

use crate::PROGRAMS;

/// The SDK's examples: one stateless, one with state, and one that subscribes.
const GREETER: &str = env!("CARGO_BIN_EXE_greeter-plugin");
const LEDGER: &str = env!("CARGO_BIN_EXE_ledger-plugin");
const WATCHER: &str = env!("CARGO_BIN_EXE_watcher-plugin");

/// Runs `gossamer plugin test`. Returns the verdict of each check, and whether all have passed.
fn check(arguments: &[&str]) -> (Vec<(String, String)>, bool) {
    check_by(Command::new(PROGRAMS.gossamer), arguments)
}

fn check_by(mut command: Command, arguments: &[&str]) -> (Vec<(String, String)>, bool) {
    let output = tool::output(command.args(["--output", "json", "plugin", "test"]).args(arguments));
    let said = String::from_utf8_lossy(&output.stderr);
    let report: Value = serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{said}"));
    let checks = report["checks"].as_array().unwrap().iter();
    let verdicts = checks.map(|check| {
        eprintln!("{check}");
        let text = |key: &str| check[key].as_str().unwrap().to_owned();
        (text("check"), text("verdict"))
    });
    (verdicts.collect(), output.status.success())
}

fn verdict<'a>(verdicts: &'a [(String, String)], wanted: &str) -> &'a str {
    &verdicts.iter().find(|(check, _)| check == wanted).unwrap().1
}

#[test]
fn the_examples_and_the_bundled_plugins_keep_the_contract() {
    for (plugin, events) in [
        (GREETER, "skipped"),
        (LEDGER, "passed"),
        (WATCHER, "passed"),
        ("mirror", "passed"),
        ("ostree", "passed"),
        ("pypi", "passed"),
        ("static", "passed"),
        ("yum", "passed"),
    ] {
        let (verdicts, is_well) = check(&[plugin]);
        assert!(is_well, "{plugin}: {verdicts:?}");
        assert_eq!(verdict(&verdicts, "events"), events, "{plugin}");
        assert_eq!(verdict(&verdicts, "drain"), "passed", "{plugin}");
        let subscribes = verdicts.iter().any(|(check, _)| check == "subscription");
        assert_eq!(subscribes, plugin == WATCHER, "{plugin}");
    }
}

#[test]
fn a_program_in_python_keeps_the_contract_behind_a_sidecar() {
    let Some(_) = tool::find("python3") else { return };
    let manifest = crate::sidecar::fixture("notes.json");
    let sidecar = [PROGRAMS.gossamer, "sidecar", "--manifest", manifest.to_str().unwrap()];
    let (verdicts, is_well) = check(&[&["--name", "notes"], &sidecar[..]].concat());
    assert!(is_well && verdicts.iter().all(|(_, verdict)| verdict == "passed"), "{verdicts:?}");
}

#[test]
fn a_new_subscriber_in_each_language_handles_an_event() {
    for (language, program) in [("python", "python3"), ("node", "node"), ("go", "go")] {
        let Some(_) = tool::find(program) else { continue };
        let directory = tempfile::tempdir().unwrap();
        let mut new = Command::new(PROGRAMS.gossamer);
        new.current_dir(&directory).args(["plugin", "new", "audit", "--subscriber", "--language", language]);
        tool::run(&mut new);

        let mut gossamer = Command::new(PROGRAMS.gossamer);
        gossamer.current_dir(&directory).env("GOTOOLCHAIN", "local");
        let said = tool::run(gossamer.args(["plugin", "test", "audit"]));
        assert!(said.contains("it handled the event of a push") && !said.contains("skipped"), "{said}");
    }
}

#[test]
fn a_program_that_is_no_plugin_fails_with_a_reason() {
    let (verdicts, is_well) = check(&["--name", "mute", "/bin/false"]);
    assert!(!is_well);
    assert_eq!(verdicts, [("announcement".to_owned(), "failed".to_owned())]);

    let mut nameless = Command::new(PROGRAMS.gossamer);
    let output = tool::output(nameless.args(["plugin", "test", "/bin/false"]));
    assert!(
        String::from_utf8_lossy(&output.stderr).contains("does not report the name of its plugin"),
        "{output:?}"
    );
}

/// Does not know where to forward requests to a path that ends in /f.
const UNSURE: &str = "package router\nimport rego.v1\n\
    output := {\"found\": true, \"repository\": \"\", \"redirect_url\": \"\"}\n\
    output := {\"found\": false, \"repository\": \"\", \"redirect_url\": \"\"} if endswith(input.path, \"/e/f\")\n";

#[test]
fn every_violation_of_the_contract_is_reported() {
    let directory = tempfile::tempdir().unwrap();
    let policy = directory.path().join("unsure.rego");
    std::fs::write(&policy, UNSURE).unwrap();
    let mut gossamer = Command::new(PROGRAMS.gossamer);
    gossamer.env("GUEST_POLICY", policy);
    // The shell exits with an error when it is told to stop.
    let guest = format!("trap 'exit 7' TERM; {} & wait", PROGRAMS.guest);

    let (verdicts, is_well) = check_by(gossamer, &["--name", "guest", "/bin/sh", "-c", &guest]);

    assert!(!is_well);
    let failed = verdicts.iter().filter(|(_, verdict)| verdict == "failed").map(|(check, _)| check.as_str());
    assert_eq!(failed.collect::<Vec<_>>(), ["policy", "drain"]);
}

/// Runs `gossamer dev` with one custom plugin, and returns what it prints once it is ready.
fn dev(plugin: &Path, directory: &Path) -> (Process, Value) {
    let mut command = Command::new(PROGRAMS.gossamer);
    command.args(["dev", "--output", "json", "--listen", "127.0.0.1:0", "--plugins", "", "--instances", "1"]);
    command.arg("--data").arg(directory.join("data")).arg("--plugin").arg(plugin);
    let (dev, line) = Process::start_and_read_line(&mut command, &directory.join("log"));
    (dev, serde_json::from_str(&line).unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn dev_runs_a_custom_plugin() {
    let directory = tempfile::tempdir().unwrap();
    let (mut dev, ready) = dev(Path::new(GREETER), directory.path());
    assert_eq!(ready["plugins"][0]["plugin"], "greeter");
    let url = format!("http://{}/artifacts/greeter/world", ready["http"].as_str().unwrap());
    assert_eq!(reqwest::get(url).await.unwrap().text().await.unwrap(), "Hello, world!\n");
    assert!(dev.stop().success(), "{}", dev.logged());
}

#[test]
fn a_new_plugin_is_an_example_under_another_name() {
    let directory = tempfile::tempdir().unwrap();
    let new = |arguments: &[&str]| {
        let mut command = Command::new(PROGRAMS.gossamer);
        tool::output(command.current_dir(&directory).args(["plugin", "new"]).args(arguments))
    };
    let read = |file: &str| std::fs::read_to_string(directory.path().join(file)).unwrap();

    let made = new(&["my-notes", "--media-type", "application/vnd.notes.v1+json"]);
    assert!(made.status.success(), "{made:?}");
    let said = String::from_utf8_lossy(&made.stdout);
    assert!(said.contains(" dev --plugin my-notes"), "{said}");
    assert!(read("my-notes/src/main.rs").contains("struct MyNotes"));
    assert!(read("my-notes/Cargo.toml").contains("/crates/gossamer-sdk\" }"), "it is built with this SDK");

    for (arguments, reason) in [
        (&["my-notes"][..], "already exists"),
        (&["My_Notes"], "is not a valid name"),
        (&["other", "--media-type", "notes"], "is not a media type"),
        (&["other", "--subscriber", "--format"], "cannot be used with"),
    ] {
        let refused = new(arguments);
        assert!(!refused.status.success());
        assert!(String::from_utf8_lossy(&refused.stderr).contains(reason), "{refused:?}");
    }
}

#[test]
#[ignore = "builds a separate crate, which takes minutes; .ci/full runs it"]
fn a_new_plugin_builds_and_keeps_the_contract() {
    let target = std::env::var_os("GOSSAMER_BUILDS").unwrap_or_else(|| env!("CARGO_TARGET_TMPDIR").into());
    let directory = tempfile::tempdir().unwrap();
    for arguments in [
        &["first"][..],
        &["second", "--media-type", "application/vnd.second.v1+json"],
        &["third", "--format"],
        &["fourth", "--subscriber"],
    ] {
        let gossamer = || {
            let mut command = Command::new(PROGRAMS.gossamer);
            command.current_dir(&directory).env("CARGO_TARGET_DIR", &target);
            command
        };
        tool::run(gossamer().args(["plugin", "new"]).args(arguments));
        tool::run(gossamer().args(["plugin", "test", arguments[0]]));
    }
}
