//! Tells a plugin the newest event that an answer depends on, so that it notices if the registry loses it.

use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::Response;
use gossamer_events::Sequence;
use gossamer_node::Chain;
use gossamer_registry::Registry;
use gossamer_registry::premises::HEAD_HEADER;
use gossamer_server_base::headers::{GOSSAMER_LOG, GOSSAMER_SEQUENCE, value};
use gossamer_server_base::warn;
use gossamer_wire::contents::CONTENTS_PATH;
use gossamer_wire::handshake::SEEN_HEADER;

/// Applies to writes, and to the listings with which plugins compare their state. Every answer has the head of the log.
pub(super) async fn name(State(registry): State<Registry>, request: Request, next: Next) -> Response {
    let is_listing = request.uri().path().starts_with(CONTENTS_PATH);
    let mut response = next.run(request).await;
    let headers = response.headers_mut();
    headers.insert(HEAD_HEADER, value(*registry.events_head().borrow()));
    let written = headers.get(GOSSAMER_SEQUENCE).and_then(|text| text.to_str().ok()?.parse().ok());
    if is_listing || written.is_some() {
        match registry.event_id(written.map(Sequence::new)).await {
            Ok(event) => {
                headers.insert(GOSSAMER_LOG, value(registry.log()));
                headers.insert(SEEN_HEADER, value(event));
            }
            Err(error) => warn!(error = %Chain(&error), "Cannot tell a plugin which event it has seen"),
        }
    }
    response
}
