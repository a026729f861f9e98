//! Plugins as resources, and what agents say of them.

use std::collections::BTreeMap;

use super::Secret;

requests! {
    /// A plugin that agents run because the catalog says so.
    #[serde(default)]
    struct PluginResource {
        name: String,
        settings: PluginSettings,
        /// Only read: what a rollout puts in the place of `settings`.
        #[serde(skip_serializing_if = "Option::is_none")]
        next: Option<PluginSettings>,
        /// Only read: whether `next` is a canary.
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        next_is_canary: bool,
        /// Only read: the archive that ran before. The registry keeps it.
        #[serde(skip_serializing_if = "Option::is_none")]
        previous: Option<PluginArchive>,
        /// As for a user.
        #[serde(skip_serializing_if = "Option::is_none")]
        revision: Option<String>,
    }

    #[serde(default)]
    struct PluginSettings {
        /// How many run on each agent. By default one.
        #[serde(skip_serializing_if = "Option::is_none")]
        instances: Option<u16>,
        /// The names of the agents that run it. By default all that run the catalog's plugins.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        agents: Vec<String>,
        /// The names of the variables whose values are secret.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        secrets: Vec<String>,
        /// Never read. A secret that is left out keeps its value.
        #[serde(skip_serializing_if = "BTreeMap::is_empty")]
        secret_values: BTreeMap<String, Secret>,
        #[serde(skip_serializing_if = "BTreeMap::is_empty")]
        variables: BTreeMap<String, String>,
        /// Without one, the bundled plugin of this name runs.
        #[serde(skip_serializing_if = "Option::is_none")]
        archive: Option<PluginArchive>,
    }

    /// A blob in the repository `gossamer.plugins`, with the plugin's files and its manifest `plugin.json`.
    struct PluginArchive {
        digest: String,
        version: String,
        /// Such as `linux/amd64`, for a compiled program.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        platform: Option<String>,
        /// What the plugin may claim.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        media_types: Vec<String>,
    }

    #[serde(default)]
    struct PluginRollout {
        /// `begin` has agents run `next`. `finish` makes that the plugin's settings, and `cancel` drops it.
        step: String,
        /// For `begin`.
        #[serde(skip_serializing_if = "Option::is_none")]
        next: Option<PluginSettings>,
        /// For `begin`: whether `next` is a canary. The calls about policies pin the running version, and set the share.
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        is_canary: bool,
        /// The step is made only if the plugin still has this revision.
        #[serde(skip_serializing_if = "Option::is_none")]
        revision: Option<String>,
    }

    #[serde(default)]
    struct PluginLogQuery {
        /// The `next` of an earlier answer.
        #[serde(skip_serializing_if = "Option::is_none")]
        after: Option<String>,
        /// How much to take from the end of each log that `after` does not know. 64 KiB by default.
        #[serde(skip_serializing_if = "Option::is_none")]
        tail_bytes: Option<u64>,
    }
}

answers! {
    struct PluginLog {
        lines: Vec<PluginLogLine>,
        next: String,
        /// The agents that have not answered.
        unheard: Vec<String>,
    }

    struct PluginLogLine {
        /// Its name.
        agent: String,
        instance: u16,
        line: String,
    }

    struct AgentStates {
        agents: Vec<AgentState>,
        /// The plugins that need no archive.
        bundled: Vec<String>,
    }

    /// What an agent may run.
    struct AgentState {
        node: String,
        /// Why the rest is unknown.
        reason: Option<String>,
        name: String,
        platform: String,
        /// Whether it has opted in to running the catalog's plugins.
        runs_catalog_plugins: bool,
        /// The plugins that its certificate allows. A `*` at the end matches any rest.
        granted_plugins: Vec<String>,
        /// What the plugins of its configuration file may claim.
        granted_media_types: Vec<String>,
        /// The names that its configuration file takes.
        file_plugins: Vec<String>,
        catalog_plugins: Vec<AssignedPlugin>,
    }

    struct AssignedPlugin {
        name: String,
        /// The revision of the resource that the state is about.
        revision: u64,
        /// `starting`, `serving`, `trial`, `failed`, `overridden` or `stopping`.
        state: String,
        reason: Option<String>,
    }
}

impl PluginSettings {
    pub fn runs_on(&self, agent: &str) -> bool {
        self.agents.is_empty() || self.agents.iter().any(|name| name == agent)
    }
}
