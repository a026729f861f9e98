//! Which of the agent's own variables its plugins get, and which only seem to apply to them.

use gossamer_drivers::{Secret, Task};
use gossamer_wire::Finding;

use crate::config::Desired;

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

/// Adds what the manifest does not set; as secrets, because headers may have a key. The plugin keeps its own name.
pub(crate) fn pass_on(task: &mut Task, is_member: bool) {
    let is_passed =
        |name: &str| (name.starts_with("OTEL_") && name != "OTEL_SERVICE_NAME") || PASSED.contains(&name);
    for (name, value) in own().filter(|(name, _)| is_passed(name)) {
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

/// Names the settings of plugins that the agent has and no manifest does.
pub(crate) fn ignored(desired: &Desired) -> Option<Finding> {
    let manifests = || desired.workloads.values().map(|workload| &workload.manifest);
    let set =
        manifests().flat_map(|manifest| &manifest.environment).map(|variable| variable.name.to_string());
    let secret = manifests().flat_map(|manifest| &manifest.credentials).map(|secret| secret.name.to_string());
    let set: Vec<_> = set.chain(secret).map(|name| name.to_ascii_uppercase()).collect();
    let is_ignored =
        |name: String| OF_PLUGINS.iter().any(|known| name.starts_with(known)) && !set.contains(&name);
    let ignored = own().filter(|(name, value)| !value.is_empty() && is_ignored(name.to_ascii_uppercase()));
    let evidence: Vec<_> =
        ignored.map(|(name, _)| format!("the agent has {name}, and its plugins do not")).collect();
    let advice = "Set it in the `environment` of the manifest of each plugin that needs it, and run `gossamer agent upgrade`.";
    // Warning `setting-ignored`: An agent has an environment variable that is meant for plugins, and its plugins do not
    // get it. Set the variable in their manifests.
    (!evidence.is_empty()).then(|| Finding::new("setting-ignored", evidence, advice))
}

fn own() -> impl Iterator<Item = (String, String)> {
    std::env::vars_os().filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()))
}
