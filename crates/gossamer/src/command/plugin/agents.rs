//! The agents as the commands about the catalog's plugins see them: which would run a plugin, and how far they are.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{bail, ensure};
use gossamer_install::Platform;
use gossamer_server::api::{AgentState, AssignedPlugin, PluginResource, PluginSettings, calls};
use gossamer_wire::agent_status::AssignmentState;
use tokio::time::{Instant, sleep};

use super::rollout::{find, revision};
use crate::api::Api;
use crate::exit::{Class, Failure};
use crate::print::visible;

pub(super) const PAUSE: Duration = Duration::from_millis(200);

/// How long a command waits while nothing changes. An agent gives a program that hangs 75 s, unless its manifest asks for more.
const PATIENCE: Duration = Duration::from_secs(300);

/// How long it goes on while the core or all agents are away, as during a restart.
const OUTAGE_MAX: Duration = Duration::from_secs(20);

/// How often it says what it is waiting for.
const TELL_EVERY: Duration = Duration::from_secs(10);

const HOW_TO_OPT_IN: &str = "An agent runs added plugins if its agent.toml has `catalog_plugins = true`, and its join token \
    is from `gossamer token create --agent '*'`. `gossamer mesh agents` shows both.";

/// The agents that would run a plugin.
pub(super) struct Placement {
    /// Their names.
    pub(super) agents: Vec<String>,
}

/// What a command waits for.
#[derive(Clone, Copy)]
pub(super) enum Goal<'a> {
    /// All agents have this revision, and those that the settings name serve it.
    Serving(u64, &'a PluginSettings),
    /// The same, but the earlier version may stay beside it.
    Trial(u64, &'a PluginSettings),
    Gone,
}

/// Why a plugin does not serve.
pub(super) struct Setback {
    /// The name of the agent, if one has said so.
    pub(super) agent: Option<String>,
    pub(super) reason: String,
}

enum Verdict {
    Reached,
    /// One line for each agent that is not there yet.
    Open(Vec<String>),
    /// No agent that would run it is in the mesh.
    Deserted,
    Failed(Setback),
}

pub(super) async fn states(api: &Api) -> anyhow::Result<Vec<AgentState>> {
    Ok(api.ask(calls::AGENTS).await?.typed.agents)
}

pub(super) fn has_in_file(agents: &[AgentState], plugin: &str) -> bool {
    agents.iter().any(|agent| agent.file_plugins.iter().any(|name| name == plugin))
}

/// The platform of the agents that may get a plugin, if they have only one.
pub(super) fn platform(agents: &[AgentState], named: Option<&[String]>) -> Option<Platform> {
    let is_named = |agent: &AgentState| {
        named.is_none_or(|names| names.iter().any(|it| it.is_empty() || *it == agent.name))
    };
    let agents = agents.iter().filter(|agent| agent.runs_catalog_plugins && is_named(agent));
    let platforms: BTreeSet<_> = agents.map(|agent| agent.platform.as_str()).collect();
    platforms.first().filter(|_| platforms.len() == 1)?.parse().ok()
}

pub(super) fn all_serve(agents: &[AgentState], plugin: &PluginResource) -> bool {
    matches!(judge(agents, &plugin.name, Goal::Serving(0, &plugin.settings)), Verdict::Reached)
}

/// Whether a rollout that is no canary lacks only its last step, as after Ctrl-C.
pub(super) fn all_serve_next(agents: &[AgentState], plugin: &PluginResource) -> bool {
    let next = plugin.next.as_ref().filter(|_| !plugin.next_is_canary);
    let goal = next.zip(revision(plugin).ok()).map(|(next, revision)| Goal::Serving(revision, next));
    goal.is_some_and(|goal| matches!(judge(agents, &plugin.name, goal), Verdict::Reached))
}

/// Why an agent would not run a plugin of the catalog, if it would not.
fn obstacle(agent: &AgentState, plugin: &str) -> Option<String> {
    let names = |pattern: &String| {
        pattern.strip_suffix('*').map_or(pattern == plugin, |start| plugin.starts_with(start))
    };
    if let Some(reason) = &agent.reason {
        Some(reason.clone())
    } else if agent.file_plugins.iter().any(|name| name == plugin) {
        Some(format!("its agent.toml has {plugin}, and wins"))
    } else if !agent.runs_catalog_plugins {
        Some("its agent.toml lacks `catalog_plugins = true`".to_owned())
    } else if !agent.granted_plugins.iter().any(names) {
        Some(format!("its join token does not name {plugin}"))
    } else {
        None
    }
}

fn label(agent: &AgentState) -> &str {
    if agent.name.is_empty() { &agent.node } else { &agent.name }
}

impl Placement {
    /// `named` are the agents on the command line, each of which must be there.
    pub(super) fn of(
        plugin: &str,
        settings: &PluginSettings,
        agents: &[AgentState],
        named: Option<&[String]>,
    ) -> anyhow::Result<Self> {
        let chosen = || agents.iter().filter(|agent| settings.runs_on(&agent.name));
        let able: Vec<_> = chosen().filter(|agent| obstacle(agent, plugin).is_none()).collect();
        let missing = named
            .into_iter()
            .flatten()
            .find(|it| !it.is_empty() && able.iter().all(|agent| agent.name != **it));
        if able.is_empty() || missing.is_some() {
            let unable = chosen().filter(|agent| missing.is_none_or(|name| agent.name == *name));
            let reasons =
                unable.filter_map(|agent| Some(format!("; {}: {}", label(agent), obstacle(agent, plugin)?)));
            let called = missing.map(|name| format!(" called {name}")).unwrap_or_default();
            let message = format!("no agent{called} can run {plugin}{}", reasons.collect::<String>());
            let in_file =
                format!("Change it in that agent.toml, or take it out there first. {HOW_TO_OPT_IN}");
            let advice = if has_in_file(agents, plugin) { in_file } else { HOW_TO_OPT_IN.to_owned() };
            return Err(Failure::new(Class::Failed, message).advise(advice).into());
        }
        let built_for = settings.archive.as_ref().and_then(|archive| archive.platform.as_ref());
        if let Some((agent, built_for)) =
            able.iter().find_map(|it| Some((it, built_for.filter(|p| **p != it.platform)?)))
        {
            bail!(
                "{plugin} is built for {built_for}, and the agent {} runs on {}: choose with --agents",
                agent.name,
                agent.platform
            );
        }
        for agent in chosen().filter(|agent| agent.runs_catalog_plugins) {
            if let Some(reason) = obstacle(agent, plugin) {
                eprintln!("gossamer: the agent {} is left out: {}", visible(label(agent)), visible(&reason));
            }
        }
        Ok(Self { agents: able.into_iter().map(|agent| agent.name.clone()).collect() })
    }
}

/// Waits until the agents in the mesh have reached `goal`. One that is away catches up when it returns.
pub(super) async fn wait(api: &Api, plugin: &str, goal: Goal<'_>) -> anyhow::Result<Result<(), Setback>> {
    let mut last = Vec::new();
    let [mut changed, mut told, mut heard] = [Instant::now(); 3];
    loop {
        let verdict = match states(api).await {
            Ok(agents) => judge(&agents, plugin, goal),
            Err(error) => {
                ensure!(is_outage(&error) && heard.elapsed() < OUTAGE_MAX, error);
                sleep(PAUSE).await;
                continue;
            }
        };
        let open = match verdict {
            Verdict::Reached => return Ok(Ok(())),
            Verdict::Failed(setback) => return Ok(Err(setback)),
            Verdict::Deserted if heard.elapsed() >= OUTAGE_MAX => {
                return Ok(Err(Setback {
                    agent: None,
                    reason: "no agent that would run it is in the mesh".to_owned(),
                }));
            }
            Verdict::Deserted => vec!["an agent".to_owned()],
            Verdict::Open(open) => {
                heard = Instant::now();
                open
            }
        };
        if open != last {
            (last, changed) = (open, Instant::now());
        }
        if !matches!(goal, Goal::Gone) && matches!(find(api, plugin).await, Ok(None)) {
            bail!("somebody has removed {plugin} meanwhile");
        }
        if changed.elapsed() >= PATIENCE {
            return Ok(Err(Setback {
                agent: None,
                reason: format!("it is not done in time: {}", last.join("; ")),
            }));
        } else if told.elapsed() >= TELL_EVERY {
            eprintln!("Waiting for {}", visible(&last.join("; ")));
            told = Instant::now();
        }
        sleep(PAUSE).await;
    }
}

pub(super) fn is_outage(error: &anyhow::Error) -> bool {
    error.downcast_ref::<Failure>().is_some_and(|failure| failure.class == Class::Unavailable)
}

fn judge(agents: &[AgentState], plugin: &str, goal: Goal<'_>) -> Verdict {
    let mut open = Vec::new();
    let mut has_instances = false;
    for agent in agents {
        let assigned = agent.catalog_plugins.iter().find(|assigned| assigned.name == plugin);
        match judge_agent(agent, plugin, assigned, goal) {
            Verdict::Reached => has_instances = true,
            Verdict::Deserted => {}
            Verdict::Open(lines) => open.extend(lines),
            failed @ Verdict::Failed(_) => return failed,
        }
    }
    match (open.is_empty(), has_instances || matches!(goal, Goal::Gone)) {
        (true, true) => Verdict::Reached,
        (true, false) => Verdict::Deserted,
        (false, _) => Verdict::Open(open),
    }
}

/// `Deserted` if the agent has nothing to do with the plugin.
fn judge_agent(
    agent: &AgentState,
    plugin: &str,
    assigned: Option<&AssignedPlugin>,
    goal: Goal<'_>,
) -> Verdict {
    let open = |reason: Option<&String>| {
        let reason = reason.map(|reason| format!(" ({reason})")).unwrap_or_default();
        Verdict::Open(vec![format!("the agent {}{reason}", label(agent))])
    };
    let failed = |reason: String| Verdict::Failed(Setback { agent: Some(agent.name.clone()), reason });
    if agent.reason.is_some() {
        return open(agent.reason.as_ref());
    }
    let (Goal::Serving(wanted, settings) | Goal::Trial(wanted, settings)) = goal else {
        return if assigned.is_some() { open(None) } else { Verdict::Deserted };
    };
    let is_chosen = settings.runs_on(&agent.name) && obstacle(agent, plugin).is_none();
    let Some(AssignedPlugin { revision, state, reason, .. }) = assigned else {
        return if is_chosen { open(None) } else { Verdict::Deserted };
    };
    match AssignmentState::named(state) {
        AssignmentState::Stopping => open(None),
        // It keeps the earlier settings until the rollout is finished, or has the plugin in its file.
        _ if !is_chosen && *revision >= wanted => Verdict::Deserted,
        _ if *revision < wanted => open(None),
        AssignmentState::Serving => Verdict::Reached,
        AssignmentState::Trial if matches!(goal, Goal::Trial(..)) => Verdict::Reached,
        AssignmentState::Trial => open(Some(&"the earlier version is pinned".to_owned())),
        AssignmentState::Starting | AssignmentState::Overridden => open(reason.as_ref()),
        AssignmentState::Failed => failed(reason.clone().unwrap_or_default()),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// An agent that has opted in, with `notes` in this state at this revision.
    fn agent(name: &str, notes: Option<(&str, u64)>) -> AgentState {
        let notes =
            notes.map(|(state, revision)| json!({ "name": "notes", "state": state, "revision": revision }));
        let agent = json!({
            "name": name, "runs_catalog_plugins": true, "granted_plugins": ["no*"],
            "catalog_plugins": Vec::from_iter(notes),
        });
        serde_json::from_value(agent).unwrap()
    }

    #[test]
    fn a_command_returns_only_when_every_chosen_agent_serves_its_own_revision() {
        let mut settings = PluginSettings::default();
        settings.agents = vec!["a".to_owned(), "b".to_owned()];
        let silent: AgentState = serde_json::from_value(json!({ "reason": "no answer" })).unwrap();
        for (other, expected) in [
            (agent("b", Some(("serving", 7))), "reached"),
            (agent("b", Some(("serving", 6))), "open"),
            (agent("b", Some(("failed", 6))), "open"),
            (agent("b", Some(("failed", 7))), "failed"),
            (agent("b", Some(("trial", 7))), "open"),
            (agent("b", None), "open"),
            (agent("c", None), "reached"),
            (agent("c", Some(("failed", 7))), "reached"),
            (agent("c", Some(("stopping", 0))), "open"),
            (silent, "open"),
        ] {
            let agents = [agent("a", Some(("serving", 7))), other];
            let verdict = match judge(&agents, "notes", Goal::Serving(7, &settings)) {
                Verdict::Reached => "reached",
                Verdict::Open(_) => "open",
                Verdict::Deserted => "deserted",
                Verdict::Failed(_) => "failed",
            };
            assert_eq!(verdict, expected, "{agents:?}");
        }
        assert!(matches!(
            judge(&[agent("c", None)], "notes", Goal::Serving(7, &settings)),
            Verdict::Deserted
        ));
    }
}
