//! `gossamer mesh`: the mesh as a core sees it.

use gossamer_server::api::{
    AgentState, AgentStates, Agents, CoreRoutes, Driver, Member, Members, Plugins, Route, RoutedVersion,
    Routes, calls,
};

use super::answer::{cell, short};
use super::conflicts;
use super::events::subscription;
use crate::api::Api;
use crate::bundled;
use crate::cli::{Mesh, Output};
use crate::print;

pub(super) async fn run(command: Mesh, api: &Api, output: Output) -> anyhow::Result<()> {
    match command {
        Mesh::Evict { node } => {
            api.ask(calls::EVICT.of(&node)).await?.print(output, |_| println!("evicted {node}"))
        }
        Mesh::Members => api.ask(calls::MEMBERS).await?.print(output, members),
        Mesh::Plugins => api.ask(calls::PLUGINS).await?.print(output, plugins),
        Mesh::Routes => api.ask(calls::ROUTES).await?.print(output, routes),
        Mesh::Processes => api.ask(calls::PROCESSES).await?.print(output, processes),
        Mesh::Agents => api.ask(calls::AGENTS).await?.print(output, agents),
    }
}

fn members(answer: &Members) {
    let row = |one: &Member| {
        [
            one.node.clone(),
            cell(&one.role),
            one.state.clone(),
            one.address.clone(),
            cell(&one.service),
            cell(&one.version),
        ]
    };
    print::table(
        ["NODE", "ROLE", "STATE", "CLUSTER", "SERVICE", "VERSION"],
        &answer.members.iter().map(row).collect::<Vec<_>>(),
    );
}

fn plugins(answer: &Plugins) {
    let instances =
        || answer.plugins.iter().flat_map(|plugin| plugin.instances.iter().map(|one| (&plugin.name, one)));
    let rows = instances().map(|(name, one)| {
        [
            name.clone(),
            one.node.clone(),
            one.state.clone(),
            cell(&one.version),
            cell(&one.service),
            short(&cell(&one.policy)),
        ]
    });
    print::table(["PLUGIN", "NODE", "STATE", "VERSION", "SERVICE", "POLICY"], &rows.collect::<Vec<_>>());
    for (name, one) in instances() {
        one.reason.iter().for_each(|reason| println!("{name} on {} is {}: {reason}", one.node, one.state));
    }
    for plugin in &answer.plugins {
        if let Some(subscribed) = plugin.active.as_ref().and_then(|active| active.subscription.as_ref()) {
            println!("{}", subscription::describe(&plugin.name, subscribed));
        }
    }
    print!("{}", conflicts::describe(&answer.conflicts));
}

fn processes(answer: &Agents) {
    let (mut rows, mut drivers) = (Vec::new(), Vec::new());
    for agent in &answer.agents {
        agent
            .reason
            .iter()
            .for_each(|reason| println!("cannot list the processes of the agent {}: {reason}", agent.node));
        for one in agent.processes.iter().flatten() {
            let (name, memory) = (
                format!("{}.{}", one.name, one.instance),
                format!("{:.1} MiB", one.memory_bytes as f64 / 1_048_576.0),
            );
            rows.push([
                short(&agent.node),
                name,
                one.state.clone(),
                cell(&one.plugin),
                cell(&one.pid),
                memory,
                cell(&one.reason),
            ]);
        }
        for Driver { name, health, description, attributes, .. } in agent.drivers.iter().flatten().cloned() {
            let attributes: Vec<_> =
                attributes.iter().map(|(name, value)| format!("{name}={value}")).collect();
            drivers.push([short(&agent.node), name, health, description, attributes.join(", ")]);
        }
    }
    print::table(["AGENT", "PROCESS", "STATE", "PLUGIN", "PID", "MEMORY", "REASON"], &rows);
    println!();
    print::table(["AGENT", "DRIVER", "HEALTH", "DESCRIPTION", "ATTRIBUTES"], &drivers);
}

fn agents(answer: &AgentStates) {
    let list = |names: &[String]| if names.is_empty() { "-".to_owned() } else { names.join(",") };
    let mut agents = Vec::new();
    let mut added = Vec::new();
    for agent in &answer.agents {
        if let Some(reason) = &agent.reason {
            println!("cannot ask the agent {}: {reason}", agent.node);
            continue;
        }
        agents.push([
            agent.name.clone(),
            short(&agent.node),
            list(&agent.granted_plugins),
            if agent.runs_catalog_plugins { "yes" } else { "no" }.to_owned(),
            list(&agent.file_plugins),
        ]);
        for plugin in &agent.catalog_plugins {
            added.push([plugin.name.clone(), agent.name.clone(), plugin.state.clone(), cell(&plugin.reason)]);
        }
    }
    print::table(["AGENT", "NODE", "MAY RUN", "RUNS ADDED PLUGINS", "IN AGENT.TOML"], &agents);
    for AgentState { name, granted_media_types, .. } in &answer.agents {
        // The name of a bundled plugin implies its media types.
        let further = granted_media_types.iter().filter(|pattern| !bundled::has_in_grant(pattern));
        let further = further.cloned().collect::<Vec<_>>().join(", ");
        if !further.is_empty() {
            println!(
                "{}",
                print::visible(&format!("Plugins in the agent.toml of {name} may claim {further}."))
            );
        }
    }
    if !added.is_empty() {
        println!();
        print::table(["ADDED PLUGIN", "AGENT", "STATE", "REASON"], &added);
    }
}

fn routes(answer: &Routes) {
    let row = |one: &Route| {
        [
            one.plugin.clone(),
            one.version.clone(),
            short(&one.policy),
            one.instances.len().to_string(),
            one.media_types.join(" "),
        ]
    };
    print::table(
        ["PLUGIN", "VERSION", "POLICY", "INSTANCES", "MEDIA TYPES"],
        &answer.routes.iter().map(row).collect::<Vec<_>>(),
    );
    for route in &answer.routes {
        if let Some(subscribed) = &route.subscription {
            println!("{}", subscription::describe(&route.plugin, subscribed));
        }
    }
    println!();
    print::table(
        ["CORE", "ROUTE TABLE", "AGREES", "DIFFERS FOR"],
        &answer.cores.iter().map(core).collect::<Vec<_>>(),
    );
    let way = |way: &Option<RoutedVersion>| {
        way.as_ref()
            .map_or("unknown".to_owned(), |way| format!("{} with policy {}", way.version, short(&way.policy)))
    };
    for CoreRoutes { node, differs, mounts_differ, reason, .. } in &answer.cores {
        for difference in differs.iter().flatten() {
            println!(
                "{}: {} here, {} on {node}",
                difference.plugin,
                way(&difference.here),
                way(&difference.there)
            );
        }
        if *mounts_differ == Some(true) {
            println!("the mounts differ on {node}");
        }
        reason.iter().for_each(|reason| println!("cannot get the routes of {node}: {reason}"));
    }
    print!("{}", conflicts::describe(&answer.conflicts));
}

fn core(core: &CoreRoutes) -> [String; 4] {
    let agrees = core.agrees.map(|agrees| if agrees { "yes" } else { "no" });
    [
        core.node.clone(),
        short(&cell(&core.digest)),
        cell(&agrees),
        cell(&core.differing_seconds.map(|seconds| format!("{seconds:.1} s"))),
    ]
}
