//! Processes whose programs `gossamer plugin install` installed: the agent runs the current release of each.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use gossamer_drivers::manifest::Node;
use gossamer_oci::PluginName;
use serde_json::{Value, json};

use crate::config::{InvalidConfig, Process};
use crate::discovery::Found;

/// The manifest of a plugin, unless the configuration names another one.
const MANIFEST: &str = "manifest.json";

/// What `gossamer plugin new` writes, and the same in YAML.
const FOR_SIDECAR: [&str; 3] = ["plugin.json", "plugin.yaml", "plugin.yml"];

/// Returns the process with the plugin's own manifest. A plugin that has none, but only one program, gets a manifest
/// that runs it; its text is returned as well. A program of Optimus is bridged.
pub(crate) fn resolve(
    process: &Process,
    installed: &PluginName,
    plugins: Option<&Path>,
) -> Result<(Process, Option<String>), InvalidConfig> {
    let invalid = |reason| InvalidConfig::Process { process: process.name.clone(), reason };
    let plugins = plugins.ok_or_else(|| {
        invalid("a process that is `installed` needs `plugins`, the directory of the installed plugins")
    })?;
    let current = plugins.join(installed.as_str()).join("current");
    // Without links, so that another release is another path, and a running one keeps its own.
    let directory = current
        .canonicalize()
        .map_err(|_| invalid("its plugin is not installed in `plugins`: run `gossamer plugin install`"))?;
    let mut process = process.clone();
    let is_default = process.manifest.as_os_str().is_empty();
    process.manifest =
        directory.join(if is_default { Path::new(MANIFEST) } else { process.manifest.as_path() });
    if !is_default || process.manifest.exists() {
        return Ok((process, None));
    }
    let program = only_program(&directory);
    // Beside a program, a file of such a name may be its own.
    let is_manifest = |file: &PathBuf| {
        gossamer_disk::text::read(file).is_ok_and(|text| program.is_none() || is_for_sidecar(&text))
    };
    if let Some(manifest) = FOR_SIDECAR.map(|name| directory.join(name)).into_iter().find(is_manifest) {
        return Ok((Process { manifest, ..process }, None));
    }
    let program = program.ok_or_else(|| {
        invalid("the installed plugin has no manifest.json, no plugin.json and not exactly one program: name its `manifest`")
    })?;
    let optimus = Found::named(&program).ok().flatten();
    let gossamer = std::env::current_exe();
    let command = match (&optimus, gossamer) {
        (Some(found), Ok(gossamer)) => {
            process.plugin = process.plugin.or_else(|| found.announced().parse().ok());
            json!([gossamer, "plugin", "bridge", program])
        }
        (Some(_), Err(_)) | (None, _) => json!([program]),
    };
    let manifest = json!({ "name": installed, "command": command });
    Ok((process, Some(manifest.to_string())))
}

/// Also if it has a mistake, which is then reported.
fn is_for_sidecar(text: &str) -> bool {
    let document: Option<Value> =
        serde_json::from_str(text).ok().or_else(|| Node::from_yaml(text).ok().map(Node::into_json));
    let Some(document) = document else { return text.contains("\"mesh\"") || text.contains("\nmesh:") };
    let keys = ["/name", "/command", "/mesh/version", "/mesh/media_types"];
    keys.iter().filter(|key| document.pointer(key).is_some()).count() > 1
        && document.get("mesh").is_some_and(Value::is_object)
}

fn only_program(directory: &Path) -> Option<PathBuf> {
    let files = fs::read_dir(directory).ok()?.flatten().map(|entry| entry.path());
    let is_program = |path: &PathBuf| {
        path.metadata().is_ok_and(|about| about.is_file() && about.permissions().mode() & 0o111 != 0)
    };
    let mut programs = files.filter(is_program);
    programs.next().filter(|_| programs.next().is_none())
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_manifest_with_a_mistake_is_one_and_a_programs_own_file_is_none() {
        for (text, is_one) in [
            (r#"{"name": "a", "comand": ["./a"], "mesh": {"version": "1.0.0"}}"#, true),
            (r#"{"name": "a", "command": ["./a"], "mesh": {"version": "1.0.0"}"#, true),
            ("name: a\nmesh:\n  version: 1.0.0", true),
            (r#"{"name": "a", "command": "b", "mesh": "prod"}"#, false),
            (r#"{"name": "a", "mesh": {"size": 3}}"#, false),
        ] {
            assert_eq!(super::is_for_sidecar(text), is_one, "{text}");
        }
    }
}
