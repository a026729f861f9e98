//! Tells who reads a file: by its keys or, since a broken file has none, by its name.

use std::ffi::OsStr;
use std::path::Path;

use gossamer_drivers::manifest::Node;
use gossamer_jobs::workspace::{DEFAULTS_FILE, JOB_FILE};

/// Top-level keys that only one kind of TOML file has.
const TOML_KEYS: [(Kind, &[&str]); 4] = [
    (Kind::Agent, &["process"]),
    (Kind::Core, &["mesh"]),
    (Kind::Agent, &["control", "drivers", "plugins", "confine", "hide", "survive_seconds", "log_bytes_max"]),
    (Kind::Drivers, &["container", "nomad", "secrets"]),
];

/// Top-level keys of the documents that lie beside ours: Compose, Prometheus, Grafana, Kubernetes and the chart's values.
const FOREIGN_KEYS: [&str; 5] = ["services", "groups", "panels", "apiVersion", "core"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Core,
    Agent,
    Drivers,
    Manifest,
    /// Those to install.
    Plugins,
    Environment,
    /// Rego, or the data beside it.
    Policy,
    AdminToken,
    JoinToken,
    Job,
    Project,
    JobPlugin,
    Unknown,
}

impl Kind {
    pub(super) fn of(file: &Path) -> Self {
        let text = gossamer_disk::text::read(file).unwrap_or_default();
        let table: toml::Table = text.parse().unwrap_or_default();
        if let Some((kind, _)) =
            TOML_KEYS.iter().find(|(_, keys)| keys.iter().any(|key| table.contains_key(*key)))
        {
            return *kind;
        }
        let name = file.file_name().and_then(OsStr::to_str).unwrap_or_default();
        let has_line = |start: &str| text.lines().any(|line| line.trim_start().starts_with(start));
        match name.rsplit('.').next().unwrap_or_default().to_ascii_lowercase().as_str() {
            "json" | "yaml" | "yml" => Self::of_document(file, name, &text),
            "env" => Self::Environment,
            "rego" => Self::Policy,
            "token" if name == "admin.token" => Self::AdminToken,
            "token" => Self::JoinToken,
            "toml" if name.contains("agent") || has_line("[[process]]") => Self::Agent,
            "toml" if name.contains("drivers") => Self::Drivers,
            "toml" | "conf" => Self::Core,
            "hcl" | "tpl" => Self::Unknown,
            _ if has_line("mesh") => Self::Core,
            _ if has_line("GOSSAMER_") => Self::Environment,
            _ => Self::Unknown,
        }
    }

    fn of_document(file: &Path, name: &str, text: &str) -> Self {
        let document =
            serde_json::from_str(text).ok().or_else(|| Node::from_yaml(text).ok().map(Node::into_json));
        let has = |key: &str| {
            document.as_ref().is_some_and(|document: &serde_json::Value| document.get(key).is_some())
        };
        let is_manifest = ["name", "command", "mesh"].into_iter().any(has);
        if name == JOB_FILE {
            Self::Job
        } else if name.starts_with("optimus-plugin-") {
            Self::JobPlugin
        } else if name == DEFAULTS_FILE || name.trim_start_matches('.').starts_with("optimus.y") {
            Self::Project
        } else if !is_manifest && name.ends_with(".json") && file.with_extension("rego").exists() {
            Self::Policy
        } else if FOREIGN_KEYS.into_iter().any(has) {
            Self::Unknown
        } else if has("plugins") || (!is_manifest && name.starts_with("plugins")) {
            Self::Plugins
        } else {
            Self::Manifest
        }
    }

    /// As in JSON.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Core => "core",
            Self::Agent => "agent",
            Self::Drivers => "drivers",
            Self::Manifest => "manifest",
            Self::Plugins => "plugins",
            Self::Environment => "environment",
            Self::Policy => "policy",
            Self::AdminToken | Self::JoinToken => "token",
            Self::Job => "job",
            Self::Project => "project",
            Self::JobPlugin => "plugin",
            Self::Unknown => "unknown",
        }
    }

    /// What is said of a file without a problem.
    pub(super) fn approval(self) -> String {
        let name = self.name();
        format!("the {name} {} valid", if name.ends_with('s') { "are" } else { "is" })
    }
}
