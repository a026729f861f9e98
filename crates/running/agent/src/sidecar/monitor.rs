//! Sends one run of the program its calls, events and probes, and tells [`Health`] what became of them.

mod bodies;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use axum::body::{Body, HttpBody as _};
use gossamer_sdk::{Chain, tell_status};
use http::uri::PathAndQuery;
use http::{Request, Response, Uri};
use hyper_util::client::legacy::Error;
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::client::Connector;
use super::client::ProgramClient;
use super::crashes::UnderWay;
use super::health::{Health, Probed, Probes};
use super::source::Source;
use super::works::{Outcome, Turn, Work, Works};
use crate::restarts::now;
pub(super) use bodies::Answer;
use bodies::WatchedBody;

/// After this long without an answer, the program is probed.
const DOUBT_AFTER: Duration = Duration::from_secs(2);
const LOOK_EVERY: Duration = Duration::from_millis(500);

/// A process that dies closes its connections a moment before its listener, and its exit is known later still.
const CLOSING_MAX: Duration = Duration::from_millis(200);
pub(super) const EXITING_MAX: Duration = Duration::from_secs(1);

/// One run of a program.
pub(super) struct Monitor {
    client: ProgramClient,
    connector: Connector,
    path: Option<PathAndQuery>,
    probes: Probes,
    state: Mutex<State>,
    doubted: Notify,
    /// Notified when work begins after a time without any.
    busy: Notify,
    /// Cancelled when the program has closed its port during a call or an event.
    closed: CancellationToken,
    /// Cancelled once the run has ended, and it is decided what that counts against.
    ended: CancellationToken,
}

#[derive(Default)]
struct State {
    health: Health,
    works: Works,
    /// Whether [`Monitor::look_at_works`] looks again without being notified.
    is_looked_at: bool,
}

/// A call or an event has got no answer.
pub(super) struct Unanswered {
    pub(super) error: Error,
    /// Whether that is because this run of the program is over.
    pub(super) has_ended: bool,
}

/// Keeps a call or an event among the [`Works`].
struct WorkGuard {
    monitor: Arc<Monitor>,
    id: u64,
    outcome: Outcome,
}

// === impl Monitor ===

impl Monitor {
    pub(super) fn new(connector: Connector, path: Option<PathAndQuery>, probes: Probes) -> Self {
        Self {
            client: ProgramClient::to(connector.clone()),
            connector,
            path,
            probes,
            state: Mutex::default(),
            doubted: Notify::new(),
            busy: Notify::new(),
            closed: CancellationToken::new(),
            ended: CancellationToken::new(),
        }
    }

    /// Sends a call or, without a `source`, an event.
    pub(super) async fn send(
        self: Arc<Self>,
        source: Option<Arc<Source>>,
        mut request: Request<Body>,
    ) -> Result<Response<Answer>, Unanswered> {
        let is_call = source.is_some();
        let is_forwarded = matches!(source.as_deref(), Some(Source::Request { .. }));
        let id = self.begin(source);
        let work = WorkGuard { monitor: Arc::clone(&self), id, outcome: Outcome::Unfinished };
        if is_forwarded && !request.body().is_end_stream() {
            let monitor = Arc::clone(&self);
            request = request.map(|body| Body::new(WatchedBody { body, monitor, id }));
        }
        match self.client.send(request).await {
            Ok(answer) => {
                self.answered(id, is_call);
                Ok(answer.map(|body| Answer::new(body, work)))
            }
            // Boxed, or every request would have room for this.
            Err(error) => Err(Box::pin(self.explain(work, error)).await),
        }
    }

    fn begin(&self, source: Option<Arc<Source>>) -> u64 {
        let mut state = self.state();
        let id = state.health.begin();
        state.works.begin(id, source, now());
        if !std::mem::replace(&mut state.is_looked_at, true) {
            self.busy.notify_one();
        }
        id
    }

    fn answered(&self, id: u64, is_call: bool) {
        let mut state = self.state();
        state.works.pass_turn(id, Turn::Answering);
        state.health.answered();
        if is_call {
            state.health.answered_request(now());
        }
    }

    /// Finds out whether the program has crashed. The work stays under way meanwhile, so that the crash counts against it.
    async fn explain(&self, mut work: WorkGuard, error: Error) -> Unanswered {
        let has_arrived = !error.is_connect();
        work.outcome = if has_arrived { Outcome::Unfinished } else { Outcome::NotSent };
        let _under_way = has_arrived.then_some(work);
        if timeout(CLOSING_MAX, self.ended.cancelled()).await.is_err() {
            if has_arrived && !self.has_port().await {
                self.closed.cancel();
            }
            if self.closed.is_cancelled() {
                let _ = timeout(3 * EXITING_MAX, self.ended.cancelled()).await;
            }
        }
        Unanswered { error, has_ended: self.ended.is_cancelled() }
    }

    pub(super) fn under_way(&self) -> UnderWay {
        let has_answered = self.has_answered();
        let under_way = self.state().works.under_way(now());
        UnderWay { has_answered, ..under_way }
    }

    /// Whether this run has answered any call.
    pub(super) fn has_answered(&self) -> bool {
        self.state().health.has_answered_request()
    }

    /// Tells the calls and events that have got no answer that this run is over.
    pub(super) fn end(&self) {
        self.ended.cancel();
    }

    /// Why the program is silent, if it is.
    pub(super) fn silence(&self) -> Option<String> {
        self.state().health.silence(now()).map(str::to_owned)
    }

    /// Completes when the program has closed its port during a call or an event.
    pub(super) async fn until_closed(&self) {
        self.closed.cancelled().await;
    }

    /// Watches the program until it is unwell, and returns why.
    pub(super) async fn until_unwell(&self) -> String {
        tokio::select! {
            reason = self.probe_until_unwell() => reason,
            never = self.look_at_works() => never,
        }
    }

    async fn probe_until_unwell(&self) -> String {
        let mut was_silent = false;
        loop {
            let _ = timeout(self.probes.every(), self.doubted.notified()).await;
            let probed = self.probe().await;
            let mut state = self.state();
            state.health.probed(probed);
            let silence = state.health.silence(now());
            if std::mem::replace(&mut was_silent, silence.is_some()) != silence.is_some() {
                tell_status(silence.unwrap_or("serving"));
            }
            if let Some(reason) = state.health.unwell(self.probes) {
                return reason.to_owned();
            }
        }
    }

    /// Never returns. One timer serves all works, so that a request sets none, and it runs only while there are any.
    async fn look_at_works(&self) -> String {
        loop {
            self.busy.notified().await;
            sleep(LOOK_EVERY).await;
            while self.note_delays(now()) {
                sleep(LOOK_EVERY).await;
            }
        }
    }

    /// Tells [`Health`] of the works that have waited for long. Returns whether there are any works.
    fn note_delays(&self, now: Instant) -> bool {
        let mut state = self.state();
        let State { health, works, is_looked_at } = &mut *state;
        for work in works.running() {
            if work.waits_for(DOUBT_AFTER, now).is_some() {
                self.doubt(health, work, now);
            }
            if let Some(since) = work.waits_for(self.probes.silence_max(), now)
                && !work.is_event()
                && self.path.is_none()
            {
                health.overdue(since, now);
            }
        }
        *is_looked_at = !works.is_idle();
        *is_looked_at
    }

    /// Only the first time brings the next probe forward, and not while probes fail: those keep their pace.
    fn doubt(&self, health: &mut Health, work: &mut Work, now: Instant) {
        let is_first = !std::mem::replace(&mut work.has_doubted, true);
        let was_doubted = std::mem::replace(&mut health.is_doubted, true);
        if is_first && !was_doubted && health.silence(now).is_none() {
            self.doubted.notify_one();
        }
    }

    pub(super) async fn probe(&self) -> Probed {
        let is_doubted = self.state().health.is_doubted;
        let probed = match &self.path {
            Some(path) => self.ask(path).await,
            None if is_doubted => self.judge(self.connector.accepts()).await,
            None => return self.judge(self.connector.listens()).await,
        };
        if probed == Probed::Well {
            self.state().health.is_doubted = false;
        }
        probed
    }

    async fn ask(&self, path: &PathAndQuery) -> Probed {
        let mut request = Request::new(Body::empty());
        *request.uri_mut() = Uri::from(path.clone());
        let answer_max = self.probes.answer_max();
        match timeout(answer_max, self.client.send(request)).await {
            Ok(Ok(answer)) if answer.status().is_success() => Probed::Well,
            Ok(Ok(answer)) => Probed::Refused(format!("{path} returns {}", answer.status())),
            // A program that is busy lets the queue of its port fill up.
            Ok(Err(error)) if error.is_connect() && self.has_port().await => {
                Probed::Unanswered(Chain(&error).to_string())
            }
            Ok(Err(error)) => Probed::Refused(Chain(&error).to_string()),
            Err(_) => {
                Probed::Unanswered(format!("{path} does not respond within {} s", answer_max.as_secs()))
            }
        }
    }

    async fn has_port(&self) -> bool {
        !matches!(self.judge(self.connector.listens()).await, Probed::Refused(_))
    }

    async fn judge(&self, connecting: impl Future<Output = std::io::Result<()>>) -> Probed {
        match timeout(self.probes.answer_max(), connecting).await {
            Ok(Ok(())) => Probed::Well,
            Ok(Err(error)) if error.kind() != std::io::ErrorKind::WouldBlock => {
                Probed::Refused(error.to_string())
            }
            Ok(Err(_)) | Err(_) => Probed::Unanswered("it accepts no connection".to_owned()),
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

// === impl WorkGuard ===

impl Drop for WorkGuard {
    fn drop(&mut self) {
        let mut state = self.monitor.state();
        let State { health, works, .. } = &mut *state;
        health.end(self.id);
        let Some(mut work) = works.end(self.id) else { return };
        let now = now();
        // Impatient clients leave before anything else shows that the program hangs.
        if work.waits_for(LOOK_EVERY, now).is_some() {
            self.monitor.doubt(health, &mut work, now);
        }
        works.keep_ended(self.id, work, self.outcome, now);
    }
}
