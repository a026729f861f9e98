//! `GET /api/v1/processes`: the processes that the agents of the mesh run, and the drivers that they have announced.

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::State;
use bytes::Bytes;
use gossamer_cluster::{CallError, Cluster, Member};
use gossamer_server_api::{Fields, api, text, texts};
use gossamer_wire::{AgentAnnouncement, DriverReport, Process, Processes, Role, method};
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::Admin;

/// How long an agent may take to respond. It has the data in memory.
const ANSWER_MAX: Duration = Duration::from_secs(3);

pub(super) async fn list(State(admin): State<Arc<Admin>>) -> Json<api::Agents> {
    let announced = admin.agents.announced();
    let mut asked = JoinSet::new();
    for member in admin.cluster.view().having(&Role::Agent) {
        asked.spawn(ask(admin.cluster.clone(), Arc::clone(member)));
    }
    let mut answers = asked.join_all().await;
    answers.sort_by_key(|(member, _)| member.node);
    let agents = answers
        .into_iter()
        .map(|(member, answer)| agent(&member, announced.get(&member.node).map(Arc::as_ref), answer));
    Json(Fields::<api::Agents> { agents: agents.collect() }.build())
}

async fn ask(cluster: Cluster, agent: Arc<Member>) -> (Arc<Member>, Result<Processes, String>) {
    let answer = timeout(ANSWER_MAX, cluster.call(agent.node, method::PROCESSES, Bytes::new())).await;
    let answer = match answer {
        Ok(Ok(answer)) => Processes::decode(&answer).map_err(|error| error.to_string()),
        Ok(Err(CallError::Refused(refusal))) => Err(refusal.to_string()),
        Ok(Err(error)) => Err(error.to_string()),
        Err(_) => Err("it did not answer in time".to_owned()),
    };
    (agent, answer)
}

/// What an agent has announced is included even if it does not respond.
fn agent(
    member: &Member,
    announced: Option<&AgentAnnouncement>,
    answer: Result<Processes, String>,
) -> api::Agent {
    let version = member.record.as_ref().and_then(|record| record.version.as_ref());
    let (processes, reason) = match answer {
        Ok(Processes { processes }) => (Some(processes.into_iter().map(process).collect::<Vec<_>>()), None),
        Err(reason) => (None, Some(reason)),
    };
    Fields::<api::Agent> {
        node: member.node.to_string(),
        version: text(version),
        kinds: announced.map(|announced| texts(&announced.kinds)),
        drivers: announced.map(|announced| announced.drivers.iter().map(driver).collect()),
        processes,
        reason,
    }
    .build()
}

fn process(process: Process) -> api::Process {
    let Process {
        name,
        instance,
        state,
        reason,
        failures,
        driver,
        plugin,
        node,
        pid,
        running,
        memory_bytes,
        cpu_percent,
    } = process;
    let plugin = text(plugin);
    let node = text(node);
    let running_seconds = running.as_secs();
    Fields::<api::Process> {
        name,
        instance,
        state,
        reason,
        failures,
        driver,
        plugin,
        node,
        pid,
        running_seconds,
        memory_bytes,
        cpu_percent,
    }
    .build()
}

fn driver(driver: &DriverReport) -> api::Driver {
    let DriverReport { name, health, description, attributes } = driver.clone();
    Fields::<api::Driver> { name, health, description, attributes }.build()
}
