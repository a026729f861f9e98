//! `GET /api/v1/agents` and `/api/v1/plugin-logs`: what agents may run, and what has become of the catalog's plugins.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Path, State};
use axum::middleware::from_fn_with_state;
use axum::{Extension, Json, Router};
use bytes::Bytes;
use futures::future::join_all;
use gossamer_cluster::Cluster;
use gossamer_oci::PluginName;
use gossamer_server_access::access::Principal;
use gossamer_server_api::api::calls;
use gossamer_server_api::{Fields, api, texts};
use gossamer_server_resources::resources::Resources;
use gossamer_wire::agent_status::{AgentStatus, AssignmentStatus, LogPiece, LogPieces, LogRequest};
use gossamer_wire::{NodeId, Role, method};
use tokio::time::timeout;

use super::input::{QueryOf, bad, query};
use super::{Admin, administer, resources};
use crate::http::handler::Serve as _;
use crate::http::problem::Problem;

/// How long an agent may take to respond. It has its status in memory, and reads little of a log.
const ANSWER_MAX: Duration = Duration::from_secs(3);

/// Some hundred lines, beside one for each member of a large mesh.
const TAIL_BYTES: u64 = 64 << 10;

/// How a grant names a plugin among its media types.
const GRANTED_PLUGIN: &str = "plugin/";

type WithResources = State<(Arc<Admin>, Arc<Resources>)>;

/// Where each log goes on, by agent and instance. As text it is `NODE.INSTANCE.OFFSET`, joined by commas.
#[derive(Debug, Default, PartialEq)]
struct Cursor(BTreeMap<NodeId, BTreeMap<u16, u64>>);

/// Why an agent has not answered.
type Unheard = String;

pub(in crate::http) fn router(admin: &Arc<Admin>, resources: &Arc<Resources>) -> Router {
    let state = (Arc::clone(admin), Arc::clone(resources));
    Router::new()
        .serve(calls::AGENTS, &state, list)
        .serve(calls::PLUGIN_LOG, &state, log)
        .route_layer(from_fn_with_state(Arc::clone(admin), administer))
        .with_state(())
}

async fn list(State((admin, resources)): WithResources) -> Json<api::AgentStates> {
    let agents = states(&admin.cluster).await;
    Json(Fields::<api::AgentStates> { agents, bundled: resources.in_force().bundled_plugins() }.build())
}

pub(super) async fn states(cluster: &Cluster) -> Vec<api::AgentState> {
    let answers = statuses(cluster).await.into_iter();
    let mut states: Vec<_> = answers.map(|(node, status)| state(node, status)).collect();
    states.sort_by(|one, other| (&one.name, &one.node).cmp(&(&other.name, &other.node)));
    states
}

async fn statuses(cluster: &Cluster) -> Vec<(NodeId, Result<AgentStatus, Unheard>)> {
    let agents: Vec<_> = cluster.view().having(&Role::Agent).map(|agent| agent.node).collect();
    join_all(agents.into_iter().map(|node| async move { (node, status(cluster, node).await) })).await
}

async fn status(cluster: &Cluster, agent: NodeId) -> Result<AgentStatus, Unheard> {
    let answer = call(cluster, agent, method::AGENT_STATUS, Bytes::new()).await?;
    AgentStatus::decode(&answer).map_err(|error| error.to_string())
}

async fn call(cluster: &Cluster, agent: NodeId, method: &str, request: Bytes) -> Result<Bytes, Unheard> {
    match timeout(ANSWER_MAX, cluster.call_having(agent, Role::Agent, method, request)).await {
        Ok(Ok(answer)) => Ok(answer),
        Ok(Err(error)) => Err(gossamer_node::Chain(&error).to_string()),
        Err(_) => Err("it did not answer in time".to_owned()),
    }
}

fn state(node: NodeId, status: Result<AgentStatus, Unheard>) -> api::AgentState {
    let mut state = api::AgentState::default();
    state.node = node.to_string();
    match status {
        Ok(AgentStatus { name, platform, runs_catalog_plugins, grant, file_plugins, plugins }) => {
            for pattern in grant {
                match pattern.strip_prefix(GRANTED_PLUGIN) {
                    Some(plugin) => state.granted_plugins.push(plugin.to_owned()),
                    None => state.granted_media_types.push(pattern),
                }
            }
            state.name = name;
            state.platform = platform;
            state.runs_catalog_plugins = runs_catalog_plugins;
            state.file_plugins = file_plugins;
            state.catalog_plugins = plugins.into_iter().map(assigned).collect();
        }
        Err(reason) => state.reason = Some(reason),
    }
    state
}

fn assigned(AssignmentStatus { plugin, revision, state, reason }: AssignmentStatus) -> api::AssignedPlugin {
    Fields::<api::AssignedPlugin> {
        name: plugin.to_string(),
        revision,
        state: state.as_str().to_owned(),
        reason,
    }
    .build()
}

/// A program may print its secrets, so its log is only for those who could read them by changing it.
async fn log(
    State((admin, resources)): WithResources,
    Extension(by): Extension<Principal>,
    Path(name): Path<String>,
    asked: QueryOf<api::PluginLogQuery>,
) -> Result<Json<api::PluginLog>, Problem> {
    resources.require_runner_of_code(&by).await.map_err(|error| resources::problem(&by, error))?;
    let plugin: PluginName =
        name.parse().map_err(|error| bad(format!("{name:?} is not a plugin: {error}")))?;
    let asked = query(asked)?;
    let mut cursor = Cursor::parse(asked.after.as_deref().unwrap_or_default())
        .ok_or_else(|| bad("`after` is not the `next` of an earlier answer"))?;
    let mut unheard = Vec::new();
    let mut reads = Vec::new();
    for (node, status) in statuses(&admin.cluster).await {
        match status {
            Ok(status) if status.runs_catalog_plugins => {
                let offsets = cursor.0.get(&node).cloned().unwrap_or_default();
                let tail_bytes = asked.tail_bytes.unwrap_or(TAIL_BYTES);
                let request = LogRequest { plugin: plugin.clone(), offsets, tail_bytes };
                let cluster = &admin.cluster;
                reads.push(async move { (node, status.name, read_log(cluster, node, request).await) });
            }
            Ok(_) => {}
            Err(_) => unheard.push(node),
        }
    }
    let mut lines = Vec::new();
    for (node, agent, pieces) in join_all(reads).await {
        unheard.extend(pieces.is_none().then_some(node));
        for LogPiece { instance, text, next } in pieces.unwrap_or_default().pieces {
            cursor.0.entry(node).or_default().insert(instance, next);
            lines.extend(text.lines().map(|line| {
                Fields::<api::PluginLogLine> { agent: agent.clone(), instance, line: line.to_owned() }.build()
            }));
        }
    }
    Ok(Json(Fields::<api::PluginLog> { lines, next: cursor.text(), unheard: texts(&unheard) }.build()))
}

async fn read_log(cluster: &Cluster, agent: NodeId, request: LogRequest) -> Option<LogPieces> {
    LogPieces::decode(&call(cluster, agent, method::LOG, request.encode()).await.ok()?).ok()
}

impl Cursor {
    fn parse(text: &str) -> Option<Self> {
        let mut cursor = Self::default();
        for position in text.split_terminator(',') {
            let (node, rest) = position.split_once('.')?;
            let (instance, offset) = rest.split_once('.')?;
            cursor
                .0
                .entry(node.parse().ok()?)
                .or_default()
                .insert(instance.parse().ok()?, offset.parse().ok()?);
        }
        Some(cursor)
    }

    fn text(&self) -> String {
        let positions = self.0.iter().flat_map(|(node, offsets)| {
            offsets.iter().map(move |(instance, offset)| format!("{node}.{instance}.{offset}"))
        });
        positions.collect::<Vec<_>>().join(",")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cursor_is_read_as_it_was_written_and_nothing_else_is() {
        let [one, other] = [[1; 16], [2; 16]].map(NodeId::from_bytes);
        let cursor = Cursor([(one, [(1, 0), (1001, 300)].into()), (other, [(1, u64::MAX)].into())].into());
        assert_eq!(Cursor::parse(&cursor.text()), Some(cursor));
        assert_eq!(Cursor::parse(""), Some(Cursor::default()));
        for text in ["x".to_owned(), format!("{one}.1"), format!("{one}.1.-1"), format!("{one}.70000.1")] {
            assert_eq!(Cursor::parse(&text), None, "{text}");
        }
    }
}
