//! Finds what keeps the catalog's resources from having the effect that they seem to have.

use gossamer_server_access::access::settings::{Right, Rule};
use gossamer_server_api::api;
use gossamer_server_resources::resources::Resources;
use gossamer_wire::agent_status::AssignmentState;

use super::{Admin, finding_of};
use crate::http::admin::agents;
use crate::image_groups;

const CONTESTED: &str = "name-contested";

pub(super) fn faults(admin: &Admin) -> Vec<api::Finding> {
    let access = &admin.gateway.access;
    let managed = access.managed();
    let here = [admin.cluster.node()];
    let mut faults = Vec::new();
    if !managed.unreadable.is_empty() {
        let advice = "Upgrade this core if a later release has written it. Otherwise replace or delete it.";
        // Fault `resource-unreadable`: The core cannot read a resource of the catalog. It grants nothing,
        // and such a user is disabled.
        faults.push(finding_of(&here, "resource-unreadable", &managed.unreadable, advice));
    }
    faults
}

/// Formats report the same about their own groups.
pub(super) async fn contested_images(admin: &Admin, resources: Option<&Resources>) -> Option<api::Finding> {
    let layout = resources?.in_force().layout();
    // A catalog that cannot be read has a finding of its own.
    let evidence = image_groups::contested(&admin.gateway.registry, &layout).await.ok()?;
    let advice = "Choose with `gossamer repo set GROUP --assign MEMBER=NAME`.";
    (!evidence.is_empty()).then(|| finding_of(&[admin.cluster.node()], CONTESTED, &evidence, advice))
}

/// The catalog's plugins that do not run as it says.
pub(super) async fn idle_plugins(admin: &Admin, resources: Option<&Resources>) -> Option<api::Finding> {
    let names = resources?.in_force().plugin_names();
    if names.is_empty() {
        return None;
    }
    let agents = agents::states(&admin.cluster).await;
    let mut evidence = Vec::new();
    for name in names {
        let mut is_run = false;
        for agent in &agents {
            let Some(plugin) = agent.catalog_plugins.iter().find(|plugin| plugin.name == name) else {
                continue;
            };
            let state = AssignmentState::named(&plugin.state);
            is_run |= state != AssignmentState::Overridden;
            if state == AssignmentState::Failed {
                let reason = plugin.reason.as_deref().unwrap_or_default();
                evidence.push(format!("{name} has failed on the agent {}: {reason}", agent.name));
            }
        }
        if !is_run {
            evidence.push(format!("no agent runs {name} as the catalog has it"));
        }
    }
    let advice = "See `gossamer mesh agents` and `gossamer plugin logs NAME`.";
    // Warning `plugin-not-running`: No agent runs a plugin that was added with `gossamer plugin add`, or its newest
    // settings do not start on some agent.
    (!evidence.is_empty())
        .then(|| finding_of(&[admin.cluster.node()], "plugin-not-running", &evidence, advice))
}

pub(super) fn warnings(admin: &Admin, resources: Option<&Resources>) -> Vec<api::Finding> {
    let access = &admin.gateway.access;
    let here = [admin.cluster.node()];
    let mut warnings = Vec::new();
    let missing = resources.map(|it| it.in_force().missing_secrets()).unwrap_or_default();
    if !missing.is_empty() {
        let advice = if resources.is_some_and(Resources::lacks_keys) {
            "This core lacks a key. Start the core at which the secret was set, or set the secret again."
        } else {
            "Set the secret."
        };
        // Warning `secret-missing`: An upstream's login, a webhook or a plugin has no secret, or the core cannot open
        // it.
        warnings.push(finding_of(&here, "secret-missing", &missing, advice));
    }
    let damaged = resources.map(|it| it.in_force().damaged_settings()).unwrap_or_default();
    if !damaged.is_empty() {
        let advice = "Replace them. Until then, `gossamer export` fails.";
        // Warning `settings-unreadable`: The settings or the clean-up of a format's repository cannot be read. Until they
        // are replaced, it serves nothing of an upstream, or deletes nothing.
        warnings.push(finding_of(&here, "settings-unreadable", &damaged, advice));
    }
    warnings.extend(plugins_that_read_all(&access.managed().rules));
    if admin.gateway.registry.has_short_undo() {
        let evidence = "registry.collection.undo_seconds gives deletions up in less than seven days";
        // Warning `unsafe-setting`: A key of the core's configuration turns a protection off.
        warnings.push(finding_of(&here, "unsafe-setting", &[evidence.to_owned()], "Remove the key."));
    }
    if resources.is_some_and(Resources::keeps_all_events) {
        let evidence = "the event log had no limit before an upgrade, and still keeps every event";
        let advice = "Set a limit in [retention] of core.toml, such as `events = 1_000_000`.";
        // Warning `event-log-unlimited`: The registry is from a release whose event log had no limit, and `[retention]`
        // sets none.
        warnings.push(finding_of(&here, "event-log-unlimited", &[evidence.to_owned()], advice));
    }
    warnings
}

fn plugins_that_read_all(rules: &[Rule]) -> Option<api::Finding> {
    let is_for_all = |rule: &&Rule| rule.actions == [Right::Pull] && rule.repositories == ["**"];
    let named = rules.iter().filter(is_for_all).flat_map(|rule| &rule.principals);
    let plugins = named.filter(|name| name.starts_with("plugin/"));
    let evidence: Vec<_> =
        plugins.map(|name| format!("a rule lets {name} pull from every repository")).collect();
    let advice = "A plugin reads what it claims or subscribes to without a rule. If that is enough, delete the rule that \
        `gossamer rule list` shows for it.";
    // Warning `plugin-reads-all`: A rule lets a plugin pull from every repository, as all could before 0.5.0.
    (!evidence.is_empty()).then(|| finding_of(&[], "plugin-reads-all", &evidence, advice))
}
