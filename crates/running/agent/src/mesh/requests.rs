//! Answers the requests that cores make to an agent.

use std::sync::Arc;

use bytes::Bytes;
use gossamer_cluster::{Refusal, RefusalKind};
use gossamer_identity::Peer;
use gossamer_install::Platform;
use gossamer_sdk::member::Answers;
use gossamer_wire::agent_status::{AgentStatus, AssignmentStatus, LogRequest};
use gossamer_wire::{Findings, Role, method};
use tokio::sync::watch;
use tokio::task::spawn_blocking;

use super::Mesh;
use crate::agent::{Agent, Stopping};
use crate::confinement::Confining;
use crate::logs;

#[derive(Clone)]
pub(crate) struct RequestHandler {
    pub(crate) agent: Agent,
    pub(crate) mesh: Mesh,
    pub(crate) confining: Confining,
    /// The states of the catalog's plugins.
    pub(crate) statuses: watch::Receiver<Vec<AssignmentStatus>>,
}

impl Answers for RequestHandler {
    async fn answer(&self, peer: Peer, method: &str, request: Bytes) -> Result<Bytes, Refusal> {
        if ![method::PROCESSES, method::FINDINGS, method::AGENT_STATUS, method::LOG].contains(&method) {
            return Err(Refusal::new(RefusalKind::UnknownMethod, method));
        }
        if peer.id.role != Role::Core {
            return Err(Refusal::new(RefusalKind::Forbidden, "only cores may ask an agent for this"));
        }
        match method {
            method::FINDINGS => self.findings().await,
            method::AGENT_STATUS => Ok(self.status().encode()),
            method::LOG => self.log(&request).await,
            _ => Ok(self.agent.report().await.map_err(unavailable)?.processes().encode()),
        }
    }
}

impl RequestHandler {
    async fn findings(&self) -> Result<Bytes, Refusal> {
        let of_processes = self.agent.findings().await.map_err(unavailable)?;
        let mut findings = self.confining.findings().await;
        findings.extend(gossamer_node::log::findings());
        findings.extend(of_processes);
        Ok(Findings::new(findings).encode())
    }

    fn status(&self) -> AgentStatus {
        let source = Arc::clone(&self.agent.sources().borrow());
        AgentStatus {
            name: source.name(),
            platform: Platform::here().to_string(),
            runs_catalog_plugins: source.keys.catalog_plugins,
            grant: self.mesh.grant(),
            file_plugins: source.names.iter().cloned().collect(),
            plugins: self.statuses.borrow().clone(),
        }
    }

    /// An agent that has not opted in keeps its logs to itself, as released ones do.
    async fn log(&self, request: &[u8]) -> Result<Bytes, Refusal> {
        if !self.agent.sources().borrow().keys.catalog_plugins {
            return Err(Refusal::new(
                RefusalKind::Forbidden,
                "this agent does not run the catalog's plugins",
            ));
        }
        let request = LogRequest::decode(request)
            .map_err(|error| Refusal::new(RefusalKind::Invalid, error.to_string()))?;
        let report = self.agent.report().await.map_err(unavailable)?;
        let name = request.plugin.to_string();
        // The configuration file may give the plugin's process another name.
        let running = report.processes.iter().find(|entry| entry.plugin.as_ref() == Some(&name));
        let process = running.map_or(name, |entry| entry.seat.process.clone());
        let current: Vec<_> = report.processes.into_iter().map(|entry| entry.seat).collect();
        let directory = self.agent.logs.clone();
        let read = spawn_blocking(move || logs::pieces::read(&directory, &process, &current, &request)).await;
        let pieces = read.map_err(|_| unavailable(Stopping))?;
        Ok(pieces.map_err(|error| Refusal::new(RefusalKind::Unavailable, error.to_string()))?.encode())
    }
}

fn unavailable(stopping: Stopping) -> Refusal {
    Refusal::new(RefusalKind::Unavailable, stopping.to_string())
}
