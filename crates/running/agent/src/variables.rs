//! Which of the agent's own variables its plugins get, and which only seem to apply to them.

use std::path::Path;

use gossamer_drivers::{Manifest, Secret, Task};
use gossamer_wire::Finding;

use crate::config::Loaded;
use crate::confinement::text;

/// Besides those of OpenTelemetry.
const PASSED: [&str; 3] = ["DOCKER_HOST", "CONTAINER_HOST", "GOSSAMER_EGRESS_ALLOW"];

/// The beginnings of the settings that only plugins read. They may hold credentials, so each plugin is given its own.
const OF_PLUGINS: [&str; 8] = [
    "GOSSAMER_APT_",
    "GOSSAMER_EGRESS_CERTS",
    "GOSSAMER_JOBS_",
    "GOSSAMER_NETRC",
    "GOSSAMER_YUM_",
    "ALL_PROXY",
    "HTTP_PROXY",
    "HTTPS_PROXY",
];

/// In either case.
const OF_PROXIES: [&str; 4] = ["ALL_PROXY", "HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY"];

/// Whether it runs a bundled plugin, and names no proxy itself. The address of a proxy may have a password, which is not
/// for the programs of others, or for jobs.
pub(crate) fn takes_proxy(manifest: &Manifest, is_foreign: bool) -> bool {
    bundled_plugin(manifest, is_foreign).is_some_and(|name| name != "jobs")
        && !names(manifest).any(|name| name != "NO_PROXY" && OF_PROXIES.contains(&name.as_str()))
}

/// The name of the plugin, if the manifest has Gossamer's own program run it. A foreign plugin writes its manifest itself,
/// so a program that it could have brought does not count.
pub(crate) fn bundled_plugin(manifest: &Manifest, is_foreign: bool) -> Option<&str> {
    let words: Vec<_> = manifest.command.iter().flatten().filter_map(text).collect();
    let [program, "plugin", "run", name, ..] = words.as_slice() else { return None };
    let directory = manifest.config.get("working_directory").and_then(|value| value.as_str());
    let file = Path::new(program);
    let is_this_program =
        file.canonicalize().is_ok_and(|real| std::env::current_exe().is_ok_and(|own| own == real));
    let is_brought = if program.contains('/') {
        is_foreign
            || file.is_relative()
            || program.contains("..")
            || program.starts_with("/proc")
            || directory.is_some_and(|directory| file.starts_with(directory))
    } else {
        names(manifest).any(|name| name == "PATH")
    };
    let is_gossamer = file.file_name().is_some_and(|name| name.to_string_lossy().starts_with("gossamer"));
    let loads_code = names(manifest).any(|name| name.starts_with("LD_"));
    ((file.is_absolute() && is_this_program || is_gossamer && !is_brought) && !loads_code).then_some(name)
}

pub(crate) fn pass_proxy(task: &mut Task) {
    for (name, value) in own().filter(|(name, _)| OF_PROXIES.contains(&name.to_ascii_uppercase().as_str())) {
        if !task.environment.keys().any(|set| set.eq_ignore_ascii_case(&name)) {
            task.credentials.entry(name).or_insert(Secret::new(value));
        }
    }
}

/// Adds what the manifest does not set; as secrets, because headers may have a key. The plugin keeps its own name.
///
/// Only a bundled plugin gets the credentials for tracing. A sidecar would pass them on to its program.
pub(crate) fn pass_on(task: &mut Task, is_own_program: bool, is_member: bool) {
    let is_passed = |(name, value): &(String, String)| {
        let is_for_tracing = name.starts_with("OTEL_") && name != "OTEL_SERVICE_NAME";
        (is_for_tracing && (is_own_program || !is_tracing_credential(name, value)))
            || PASSED.contains(&name.as_str())
    };
    for (name, value) in own().filter(is_passed) {
        if !task.environment.contains_key(&name) {
            task.credentials.entry(name).or_insert(Secret::new(value));
        }
    }
    if is_member {
        // A process has stored where the cores were, which is of no use once all of them have moved.
        if let Ok(cores) = std::env::var("GOSSAMER_CORES") {
            task.environment.entry("GOSSAMER_CORES".to_owned()).or_insert(cores);
        }
        task.environment.entry("GOSSAMER_SUPERVISED".to_owned()).or_insert("1".to_owned());
    }
}

/// A URL may have a login before its host.
fn is_tracing_credential(name: &str, value: &str) -> bool {
    name.ends_with("_HEADERS")
        || name.contains("_CLIENT_")
        || (name.ends_with("_ENDPOINT") && value.contains('@'))
}

/// Names the settings of plugins that the agent has and no manifest does.
pub(crate) fn ignored(Loaded { desired, rules, .. }: &Loaded) -> Option<Finding> {
    // Such as the agent of `gossamer dev`, whose variables are meant for the plugins that run beside it.
    if desired.workloads.is_empty() {
        return None;
    }
    let mut set: Vec<_> = desired.workloads.values().flat_map(|workload| names(&workload.manifest)).collect();
    if !rules.proxied.is_empty() {
        set.extend(OF_PROXIES.map(str::to_owned));
    }
    let is_ignored =
        |name: String| OF_PLUGINS.iter().any(|known| name.starts_with(known)) && !set.contains(&name);
    let ignored = own().filter(|(name, value)| !value.is_empty() && is_ignored(name.to_ascii_uppercase()));
    let evidence: Vec<_> =
        ignored.map(|(name, _)| format!("the agent has {name}, and its plugins do not")).collect();
    let advice = "Set it in the `environment` of the manifest of each plugin that needs it, and run `gossamer agent upgrade`. \
        For a proxy, `share_proxy = true` in agent.toml is enough.";
    // Warning `setting-ignored`: An agent has an environment variable that is meant for plugins, and its plugins do not
    // get it. Set the variable in their manifests.
    (!evidence.is_empty()).then(|| Finding::new("setting-ignored", evidence, advice))
}

/// Of the variables that it sets, in upper case.
fn names(manifest: &Manifest) -> impl Iterator<Item = String> {
    let plain = manifest.environment.iter().map(|variable| variable.name.to_string());
    let secret = manifest.credentials.iter().map(|secret| secret.name.to_string());
    plain.chain(secret).map(|name| name.to_ascii_uppercase())
}

fn own() -> impl Iterator<Item = (String, String)> {
    std::env::vars_os().filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn headers_keys_and_logins_are_the_credentials_for_tracing() {
        for (name, value, expected) in [
            ("OTEL_EXPORTER_OTLP_TRACES_HEADERS", "key=1", true),
            ("OTEL_EXPORTER_OTLP_CLIENT_KEY", "/etc/key", true),
            ("OTEL_EXPORTER_OTLP_ENDPOINT", "https://user:key@traces.example.org", true),
            ("OTEL_EXPORTER_OTLP_ENDPOINT", "https://traces.example.org", false),
        ] {
            assert_eq!(is_tracing_credential(name, value), expected, "{name}");
        }
    }

    #[test]
    fn only_a_bundled_plugin_without_a_proxy_of_its_own_takes_that_of_the_agent() {
        for (command, variable, expected) in [
            ("gossamer plugin run npm", "RUST_LOG", true),
            ("gossamer plugin run npm", "NO_PROXY", true),
            ("gossamer plugin run npm", "https_proxy", false),
            ("gossamer plugin run jobs", "RUST_LOG", false),
            ("python3 main.py", "RUST_LOG", false),
            ("python3 plugin run npm", "RUST_LOG", false),
            ("./gossamer plugin run npm", "RUST_LOG", false),
            ("gossamer plugin run npm", "LD_PRELOAD", false),
        ] {
            let words = Vec::from_iter(command.split(' '));
            let manifest =
                json!({ "name": "a", "command": words, "environment": [{ "name": variable, "value": "a" }] });
            let manifest = Manifest::from_json(&manifest.to_string()).unwrap().manifest;
            assert_eq!(takes_proxy(&manifest, true), expected, "{command} {variable}");
        }
        let manifest = json!({ "name": "a", "command": ["/opt/gossamer", "plugin", "run", "npm"] });
        let manifest = Manifest::from_json(&manifest.to_string()).unwrap().manifest;
        assert!(takes_proxy(&manifest, false) && !takes_proxy(&manifest, true));
    }
}
