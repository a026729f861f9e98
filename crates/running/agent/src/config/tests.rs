//! Checks that the agent can read the bundled examples, and that changes make another revision.

use std::path::Path;

use super::{Config, Desired};
use crate::confinement::Keys;
use crate::program::Program;
use crate::supervision::SeatName;

const EXAMPLE: &str = include_str!("../../../../../config/agent.toml");

/// A configuration with one process, `sleep`, in its own directory.
fn write(directory: &Path, seconds: u32, more: &str) -> Result<Desired, String> {
    let config = directory.join("agent.toml");
    std::fs::write(
        &config,
        format!("data = \"data\"\n[[process]]\nname = \"p\"\nmanifest = \"p.json\"\n{more}"),
    )
    .unwrap();
    let manifest = format!(r#"{{"name": "p", "command": ["sleep", "{seconds}"]}}"#);
    std::fs::write(directory.join("p.json"), manifest).unwrap();
    let read = Config::read(&config).and_then(|config| config.desired());
    read.map_err(|error| gossamer_sdk::Chain(&error).to_string())
}

fn revision(desired: &Desired) -> String {
    desired.seats[&SeatName { process: "p".to_owned(), instance: 1 }].revision.clone()
}

#[test]
fn the_example_is_read_and_shows_every_key() {
    let config = std::env::current_dir().unwrap().join("../../../config/agent.toml");
    let config = Config::read(&config).unwrap();
    assert_eq!(config.processes.len(), 2);
    for process in &config.processes {
        let program = Program::read(&process.manifest).unwrap();
        assert_eq!(program.mesh_config.is_some(), process.plugin.is_none());
    }
    // The error for an unknown key lists all valid ones.
    for (table, text) in [("", "nothing = 1"), ("process", "data = \"d\"\n[[process]]\nnothing = 1")] {
        let error = toml::from_str::<Config>(text).unwrap_err().to_string();
        let keys = error.split('`').skip(3).step_by(2);
        for key in keys.filter(|key| *key != "process") {
            assert!(EXAMPLE.contains(&format!("{key} = ")), "config/agent.toml does not show {key} {table}");
        }
    }
    for key in Keys::TOP.into_iter().chain(Keys::OF_PROCESS) {
        assert!(EXAMPLE.contains(&format!("{key} = ")), "config/agent.toml does not show {key}");
    }
}

#[test]
fn the_commented_keys_of_the_example_show_the_defaults() {
    const NO_DEFAULTS: [&str; 9] =
        ["control", "metrics_listen", "drivers", "plugins", "hide", "expose", "driver", "name", "installed"];
    let is_default = |line: &&str| {
        let table = line.parse::<toml::Table>().unwrap_or_default();
        line.contains(" = ") && table.keys().any(|key| !NO_DEFAULTS.contains(&key.as_str()))
    };
    let lines = EXAMPLE.lines().map(|line| line.strip_prefix("# ").filter(is_default).unwrap_or(line));
    let uncommented = lines.collect::<Vec<_>>().join("\n");
    assert!(uncommented.contains("\nfailures_max = "), "{uncommented}");
    let read = |text| format!("{:?}", Config::without_keys(text).unwrap());
    assert_eq!(read(&uncommented), read(EXAMPLE));
}

#[test]
fn a_configuration_is_read_from_where_it_is_and_holds_from_everywhere() {
    let config = Config::read(Path::new("../../../config/agent.toml")).unwrap();
    for process in &config.processes {
        assert!(
            process.manifest.is_absolute() && process.manifest.is_file(),
            "{}",
            process.manifest.display()
        );
    }
}

#[test]
fn only_what_a_run_is_made_of_makes_another_revision() {
    let home = tempfile::tempdir().unwrap();
    let first = revision(&write(home.path(), 60, "").unwrap());
    assert_eq!(revision(&write(home.path(), 60, "stop_seconds = 5\ninstances = 3\n").unwrap()), first);
    assert_ne!(revision(&write(home.path(), 61, "").unwrap()), first);
    assert_ne!(revision(&write(home.path(), 60, "plugin = \"p\"\n").unwrap()), first);
}

#[test]
fn a_program_that_was_exchanged_is_another_revision() {
    let home = tempfile::tempdir().unwrap();
    let manifest = r#"{"name": "p", "command": ["./program"]}"#;
    let read = || {
        std::fs::write(home.path().join("p.json"), manifest).unwrap();
        let config = "data = \"data\"\n[[process]]\nname = \"p\"\nmanifest = \"p.json\"\n";
        std::fs::write(home.path().join("agent.toml"), config).unwrap();
        revision(&Config::read(&home.path().join("agent.toml")).unwrap().desired().unwrap())
    };
    std::fs::write(home.path().join("program"), "one").unwrap();
    let first = read();
    assert_eq!(read(), first);
    std::fs::write(home.path().join("program"), "another").unwrap();
    assert_ne!(read(), first);
}

#[test]
fn what_is_wrong_names_the_process_and_the_place() {
    let home = tempfile::tempdir().unwrap();
    assert!(
        write(home.path(), 1, "restart = \"sometimes\"\n")
            .unwrap_err()
            .contains("unknown variant `sometimes`")
    );
    std::fs::write(home.path().join("bad.json"), r#"{"name": "p", "command": "sleep"}"#).unwrap();
    std::fs::write(
        home.path().join("a.toml"),
        "data = \"d\"\n[[process]]\nname = \"p\"\nmanifest = \"bad.json\"\n",
    )
    .unwrap();
    let error = Config::read(&home.path().join("a.toml")).unwrap().desired().unwrap_err();
    let error = gossamer_sdk::Chain(&error).to_string();
    assert!(
        error.contains("process \"p\"") && error.contains("bad.json") && error.contains("command"),
        "{error}"
    );
}
