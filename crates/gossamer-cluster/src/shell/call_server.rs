//! Answers incoming calls: each on a separate stream, bounded in size, time and number.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use gossamer_identity::{Identity, Peer};
use quinn::{Connection, RecvStream, SendStream};
use tokio::{sync::Semaphore, time::timeout};
use tokio_util::task::TaskTracker;
use tracing::debug;

use super::{
    frame,
    quic::{self, Close},
};
use crate::{
    calls::{AnyCalls, CALL_BYTES_MAX, JOIN_BYTES_MAX},
    error::{Refusal, RefusalKind},
    meter,
};

/// How many calls of members are answered at a time; further ones wait.
const CALLS_MAX: usize = 256;

/// How many nodes without a certificate are served at a time; further ones are turned away.
const STRANGERS_MAX: usize = 32;

/// How long reading a request, answering it and writing the answer may each take.
const STEP_MAX: Duration = Duration::from_secs(10);

/// How soon a node without a certificate must start its request, and have sent it: a node that dials to join does so at
/// once, and places are few.
const STRANGER_ASKS_MAX: Duration = Duration::from_secs(2);

/// How long a node without a certificate may stay: long enough to join and to confirm.
const STRANGER_MAX: Duration = Duration::from_secs(30);

/// Everything that is needed to answer.
pub(super) struct CallServer {
    calls: Box<dyn AnyCalls>,
    identity: Identity,
    members: Semaphore,
    strangers: Semaphore,
    tasks: TaskTracker,
}

// === impl CallServer ===

impl CallServer {
    pub(super) fn new(calls: Box<dyn AnyCalls>, identity: Identity, tasks: TaskTracker) -> Self {
        let (members, strangers) = (Semaphore::new(CALLS_MAX), Semaphore::new(STRANGERS_MAX));
        Self { calls, identity, members, strangers, tasks }
    }

    /// Answers a member's calls until the connection closes.
    pub(super) async fn serve_member(self: Arc<Self>, connection: Connection, peer: Peer) {
        let answer_all = async {
            while let Ok((send, receive)) = connection.accept_bi().await {
                let (this, peer) = (Arc::clone(&self), peer.clone());
                self.tasks.spawn(async move {
                    let Ok(_permit) = this.members.acquire().await else { return };
                    let limit = CALL_BYTES_MAX + frame::OVERHEAD_BYTES_MAX;
                    let call = |method: String, request| {
                        let this = Arc::clone(&this);
                        async move { this.calls.call(peer, &method, request).await }
                    };
                    answer((send, receive), (limit, STEP_MAX), call).await;
                });
            }
        };
        tokio::select! {
            () = answer_all => {}
            reason = quic::until_closed(&connection, &self.identity, &peer) => debug!(%reason, "A connection for calls ended"),
        }
    }

    /// Serves a node without a certificate: one call after the other, for a while.
    pub(super) async fn serve_stranger(self: Arc<Self>, connection: Connection) {
        let Ok(_permit) = self.strangers.try_acquire() else {
            meter::refused("strangers");
            return quic::close(&connection, Close::Refused);
        };
        let answer_all = async {
            while let Ok(Ok(streams)) = timeout(STRANGER_ASKS_MAX, connection.accept_bi()).await {
                let join = |method: String, request| {
                    let this = Arc::clone(&self);
                    async move { this.calls.join(&method, request).await }
                };
                if !answer(streams, (JOIN_BYTES_MAX, STRANGER_ASKS_MAX), join).await {
                    break;
                }
            }
        };
        drop(timeout(STRANGER_MAX, answer_all).await);
        quic::close(&connection, Close::Done);
    }
}

/// Reads one request within these limits of bytes and time, has it answered and writes the answer. Returns whether a
/// request came.
async fn answer<F, A>(streams: (SendStream, RecvStream), limits: (usize, Duration), call: F) -> bool
where
    F: FnOnce(String, Bytes) -> A,
    A: Future<Output = Result<Bytes, Refusal>>,
{
    let (mut send, mut receive) = streams;
    let (bytes_max, time_max) = limits;
    let Ok(Ok(request)) = timeout(time_max, receive.read_to_end(bytes_max)).await else {
        meter::called("received", false);
        return false;
    };
    let answer = match frame::decode_request(request.into()) {
        Some((method, request)) => timeout(STEP_MAX, call(method, request))
            .await
            .unwrap_or_else(|_| Err(Refusal::new(RefusalKind::Unavailable, "not answered in time"))),
        None => Err(Refusal::new(RefusalKind::Invalid, "malformed request")),
    };
    let written = timeout(STEP_MAX, send.write_all(&frame::encode_answer(&answer))).await;
    meter::called("received", matches!(written, Ok(Ok(()))));
    drop(send.finish());
    // Closing a connection right after the answer would lose the answer.
    drop(timeout(STEP_MAX, send.stopped()).await);
    true
}
