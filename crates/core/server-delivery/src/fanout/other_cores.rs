//! What other cores deliver from the log that this core shares with them: an operator may ask any of them.

use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use gossamer_cluster::{Cluster, Refusal, RefusalKind};
use gossamer_events::Lane;
use gossamer_node::Chain;
use gossamer_server_base::debug;
use gossamer_wire::{DeliveryRequest, DeliveryResponse, NodeId, Role, method};
use tokio::time::timeout;

use super::{Fanout, State};

/// Short, because a core answers from memory.
const ANSWER_MAX: Duration = Duration::from_secs(2);

impl Fanout {
    /// Returns the current state, including what other cores deliver from the same log.
    pub async fn state_of_all(&self, cluster: &Cluster) -> State {
        self.ask_others(cluster, None).await
    }

    /// Lets the lane continue without the event that it is held at, whichever core delivers to it.
    pub async fn give_up(&self, cluster: &Cluster, lane: Lane) {
        self.give_up_here(lane.clone()).await;
        self.ask_others(cluster, Some(lane)).await;
    }

    async fn ask_others(&self, cluster: &Cluster, give_up: Option<Lane>) -> State {
        let mut state = State::clone(&*self.state_now().await);
        let Some(log) = self.shares else { return state };
        let request = DeliveryRequest { log, give_up }.encode();
        let view = cluster.view();
        let cores = view.others().filter(|member| member.role() == Some(&Role::Core) && !member.is_leaving());
        let answers = cores.map(|core| ask(cluster, core.node, request.clone()));
        for DeliveryResponse { progress, held } in join_all(answers).await {
            state.progress.extend(progress);
            state.held.extend(held);
        }
        state
    }

    /// Answers another core.
    pub async fn answer(&self, request: &[u8]) -> Result<Bytes, Refusal> {
        let DeliveryRequest { log, give_up } = DeliveryRequest::decode(request)
            .map_err(|error| Refusal::new(RefusalKind::Invalid, error.to_string()))?;
        if self.shares != Some(log) {
            return Ok(DeliveryResponse::default().encode());
        }
        if let Some(lane) = give_up {
            self.give_up_here(lane).await;
        }
        let State { progress, held } = State::clone(&*self.state_now().await);
        Ok(DeliveryResponse { progress, held }.encode())
    }
}

/// Returns an empty response if the core does not answer: another core soon delivers in its place.
async fn ask(cluster: &Cluster, core: NodeId, request: Bytes) -> DeliveryResponse {
    let reason = match timeout(ANSWER_MAX, cluster.call(core, method::DELIVERY, request)).await {
        Ok(Ok(answer)) => match DeliveryResponse::decode(&answer) {
            Ok(response) => return response,
            Err(error) => Chain(&error).to_string(),
        },
        Ok(Err(error)) => Chain(&error).to_string(),
        Err(_) => "it did not answer in time".to_owned(),
    };
    debug!(%core, reason, "A core did not report the state of its deliveries");
    DeliveryResponse::default()
}
