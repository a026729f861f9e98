//! Tells the guard of a canary of requests whose clients have stopped waiting, since these never get a status.

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use axum::body::{Body, Bytes, HttpBody};
use gossamer_policy::rollout::Outcome;
use gossamer_server_routing::directory::Instance;
use gossamer_server_routing::trials::Plans;
use http_body::{Frame, SizeHint};
use tokio::sync::watch;
use tokio::time::Instant;

/// A client that leaves sooner says nothing about the plugin.
const WAITED_MIN: Duration = Duration::from_secs(2);

/// Since when the plugin is waited for. None while the client's body is.
type Turn = watch::Sender<Option<Instant>>;

/// Counts a failure if it is dropped before it is [answered](Self::answered).
pub(super) struct Unanswered<'a> {
    plans: &'a Plans,
    instance: Option<Instance>,
    turn: Turn,
}

struct WatchedBody(Body, Turn);

impl<'a> Unanswered<'a> {
    /// None unless the plugin has a canary.
    pub(super) fn watch(plans: &'a Plans, instance: &Instance, body: &mut Body) -> Option<Box<Self>> {
        plans.table().get(&instance.plugin)?.canary.as_ref()?;
        let turn = Turn::new(Some(Instant::now()));
        *body = Body::new(WatchedBody(std::mem::take(body), turn.clone()));
        Some(Box::new(Self { plans, instance: Some(instance.clone()), turn }))
    }

    pub(super) fn answered(&mut self) {
        self.instance = None;
    }
}

impl Drop for Unanswered<'_> {
    fn drop(&mut self) {
        let has_waited = self.turn.borrow().is_some_and(|since| since.elapsed() >= WAITED_MIN);
        if let Some(Instance { plugin, version, .. }) = self.instance.as_ref().filter(|_| has_waited) {
            self.plans.answered(plugin, version, Outcome::ServerError);
        }
    }
}

impl HttpBody for WatchedBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let polled = Pin::new(&mut self.0).poll_frame(context);
        self.1.send_replace(polled.is_ready().then(Instant::now));
        polled
    }

    fn is_end_stream(&self) -> bool {
        self.0.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.0.size_hint()
    }
}
