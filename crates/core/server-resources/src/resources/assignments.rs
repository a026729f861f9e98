//! Which of the catalog's plugins an agent runs, and with which settings. Pure.

use std::num::NonZeroU16;

use gossamer_oci::{Digest, PluginName};
use gossamer_server_api::api;
use gossamer_wire::assignment::{Archive, AssignedSecret, Assignment, AssignmentsRequest};
use gossamer_wire::rollout::Rollouts;

use super::InForce;
use super::plugins::{Plugin, Settings};
use super::state::Kind;

impl InForce {
    /// The plugins for an agent, as far as it `may_run` them. None if one of them cannot be read, since
    /// the agent would stop what the list leaves out.
    pub fn assignments(
        &self,
        AssignmentsRequest { agent, served }: &AssignmentsRequest,
        may_run: &dyn Fn(&PluginName) -> bool,
        rollouts: &Rollouts,
    ) -> Option<Vec<Assignment>> {
        let mut assignments = Vec::new();
        for (name, _) in self.0.of_kind(Kind::Plugin) {
            let plugin = name.parse().ok()?;
            if !may_run(&plugin) {
                continue;
            }
            let stored = self.0.plugin(name)?;
            if lacks_pinned_version(agent, stored, served.get(&plugin)) {
                // No command may take this step on the way for its end.
                assignments.push(Assignment { revision: 0, ..self.assignment(plugin, &stored.current)? });
            } else if let Some(settings) = settings_for(agent, stored, rollouts.get(&plugin)) {
                assignments.push(self.assignment(plugin, settings)?);
            }
        }
        Some(assignments)
    }

    /// The archives that a plugin's resource holds.
    pub fn archives_of(&self, plugin: &PluginName) -> Vec<api::PluginArchive> {
        self.0.plugin(plugin.as_str()).into_iter().flat_map(Plugin::archives).cloned().collect()
    }

    pub fn plugin_names(&self) -> Vec<String> {
        self.0.plugins().map(|(name, _)| name.to_owned()).collect()
    }

    pub fn bundled_plugins(&self) -> Vec<String> {
        self.0.defined.bundled.iter().cloned().collect()
    }

    fn assignment(&self, plugin: PluginName, settings: &Settings) -> Option<Assignment> {
        let secrets = settings.shown.secrets.iter().map(|variable| {
            let sealed = serde_json::json!(settings.sealed.get(variable)).to_string();
            let id = Digest::sha256(sealed.as_bytes()).hex().to_string();
            let value = settings.open(plugin.as_str(), variable, &self.0.keys).map(|secret| secret.0);
            (variable.clone(), AssignedSecret { id, value })
        });
        let archive = match &settings.shown.archive {
            Some(archive) => Some(Archive {
                digest: archive.digest.parse().ok()?,
                version: archive.version.parse().ok()?,
                platform: archive.platform.clone(),
                media_types: archive.media_types.clone(),
            }),
            None => None,
        };
        Some(Assignment {
            revision: self.0.entry(Kind::Plugin, plugin.as_str())?.revision,
            instances: NonZeroU16::new(settings.shown.instances.unwrap_or(1))?,
            archive,
            variables: settings.shown.variables.clone(),
            secrets: secrets.collect(),
            plugin,
        })
    }
}

/// An agent starts a canary beside what it runs. So a new one, or one that was away, first gets the present version.
fn lacks_pinned_version(agent: &str, plugin: &Plugin, served: Option<&Digest>) -> bool {
    let has_served = |settings: &Settings| {
        settings.shown.archive.as_ref().is_some_and(|archive| archive.digest.parse().ok().as_ref() == served)
    };
    plugin.next_is_canary
        && plugin.current.shown.runs_on(agent)
        && !plugin.next.iter().chain([&plugin.current]).any(has_served)
}

/// An agent from which a rollout moves the plugin away keeps it until that is finished, so that some instance serves.
fn settings_for<'a>(
    agent: &str,
    plugin: &'a Plugin,
    rollout: Option<&gossamer_wire::rollout::Rollout>,
) -> Option<&'a Settings> {
    let rolled_back = rollout.and_then(|rollout| rollout.rolled_back.as_ref()).map(ToString::to_string);
    let is_rolled_back = |next: &Settings| {
        let version = next.shown.archive.as_ref().map(|archive| &archive.version);
        plugin.next_is_canary && version == rolled_back.as_ref()
    };
    let next = plugin.next.as_ref().filter(|next| !is_rolled_back(next));
    next.into_iter().chain([&plugin.current]).find(|settings| settings.shown.runs_on(agent))
}
