//! Records the events that answers of the registry depend on.

use std::sync::Arc;

use axum::body::Body;
use futures::future::BoxFuture;
use gossamer_events::{EventId, LogId};
use gossamer_wire::NodeId;
use gossamer_wire::handshake::SEEN_HEADER;
use http::{HeaderMap, Request, Response};

use super::{LOG_HEADER, RegistryClient, SEQUENCE_HEADER, Transport, TransportError};
use crate::seen::Unsaved;

struct Recording {
    transport: Arc<dyn Transport>,
    seen: Unsaved,
}

impl RegistryClient {
    pub(crate) fn recording(self, seen: Unsaved) -> Self {
        Self { transport: Arc::new(Recording { transport: self.transport, seen }), ..self }
    }
}

impl Transport for Recording {
    fn cores(&self) -> BoxFuture<'_, Vec<NodeId>> {
        self.transport.cores()
    }

    fn send(
        &self,
        core: NodeId,
        request: Request<Body>,
    ) -> BoxFuture<'_, Result<Response<Body>, TransportError>> {
        Box::pin(async move {
            let answer = self.transport.send(core, request).await?;
            if let Some((log, event)) = seen(answer.headers()) {
                self.seen.add(log, event, answer.headers().contains_key(SEQUENCE_HEADER));
            }
            Ok(answer)
        })
    }
}

fn seen(headers: &HeaderMap) -> Option<(LogId, EventId)> {
    let text = |name| headers.get(name)?.to_str().ok();
    Some((text(LOG_HEADER)?.parse().ok()?, text(SEEN_HEADER)?.parse().ok()?))
}
