//! What of a plugin's schema and of a manifest is run.

use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;

use gossamer_drivers::Manifest;
use serde_json::json;

use super::{PASSABLE, PRIVATE, Secret, adapt, create, manifest};
use crate::plugin::Declared;

const PLUGIN: &str = "
name: neo
plugintype: task
image: example.io/neo:1
entrypoint: { script: python3 main.py }
manifest: { retry_attempts: 2 }
";

fn given(manifest: &serde_json::Value) -> Manifest {
    Manifest::from_json(&manifest.to_string()).unwrap().manifest
}

#[test]
fn a_manifest_changes_what_a_plugin_runs_or_only_how() {
    let plugin = Declared::from_yaml(PLUGIN).unwrap();
    let words = |manifest: &Manifest| {
        let command =
            manifest.command.iter().flatten().map(ToString::to_string).collect::<Vec<_>>().join(" ");
        (manifest.driver_name().to_owned(), command, manifest.retry_attempts)
    };
    let own = manifest(plugin.schema(), None);
    assert_eq!(words(&own), ("container".to_owned(), "/bin/sh -c python3 main.py".to_owned(), 2));
    let limited = given(&json!({ "name": "x", "execution_timeout": 5 }));
    let limited = manifest(plugin.schema(), Some(&limited));
    assert_eq!(words(&limited), ("container".to_owned(), "/bin/sh -c python3 main.py".to_owned(), 0));
    let program = given(&json!({ "name": "x", "command": ["true"] }));
    assert_eq!(words(&manifest(plugin.schema(), Some(&program))), ("exec".to_owned(), "true".to_owned(), 0));
}

#[test]
fn a_container_reaches_the_runtime_and_its_secret() {
    let secret = Secret { here: PathBuf::from("/run/x/secret"), there: PathBuf::from("/tmp/key.json") };
    let mut container = given(&json!({ "name": "x", "image_and_tag": "x" }));
    adapt(&mut container, true, Some(&secret));
    assert_eq!(
        serde_json::Value::from(container.config),
        json!({
            "network": "host",
            "local_also_at": "/data",
            "mounts": [{ "source": "/run/x/secret", "target": "/tmp/key.json" }],
        })
    );
    let mut own = given(&json!({ "name": "x", "image_and_tag": "x", "config": { "network": "mine" } }));
    adapt(&mut own, true, None);
    assert_eq!(serde_json::Value::from(own.config), json!({ "network": "mine", "local_also_at": "/data" }));
}

#[test]
fn a_directory_of_an_earlier_run_is_as_private_as_a_new_one() {
    let run = tempfile::tempdir().unwrap();
    let directory = run.path().join("0-neo");
    for mode in [PASSABLE, PRIVATE, PASSABLE] {
        create(&directory, mode).unwrap();
        assert_eq!(directory.metadata().unwrap().permissions().mode() & 0o777, mode);
    }
}
