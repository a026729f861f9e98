//! Sends the program its requests, events and probes, and tells [`Health`] what became of them.

use std::pin::{Pin, pin};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use axum::body::{Body, HttpBody};
use bytes::Bytes;
use gossamer_sdk::{Chain, Finding, tell_status};
use http::uri::PathAndQuery;
use http::{Request, Response, Uri};
use http_body_util::BodyExt as _;
use hyper::body::{Frame, SizeHint};
use hyper_util::client::legacy::Error;
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::address::Address;
use super::client::ProgramClient;
use super::health::{Health, Probed, Probes};
use crate::restarts::now;

/// After this long without an answer, the program is probed.
const DOUBT_AFTER: Duration = Duration::from_secs(2);
const LOOK_EVERY: Duration = Duration::from_millis(500);

/// A process that dies closes its connections a moment before its listener, and its exit is known later still.
const CLOSING_MAX: Duration = Duration::from_millis(200);
const EXITING_MAX: Duration = Duration::from_secs(1);

/// One run of a program.
pub(super) struct Monitor {
    client: ProgramClient,
    address: Address,
    path: Option<PathAndQuery>,
    probes: Probes,
    health: Mutex<Health>,
    doubted: Notify,
    crashed: CancellationToken,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Request,
    Event,
}

/// A request or an event, until its answer has been read or nobody waits for it.
struct Work {
    monitor: Arc<Monitor>,
    id: u64,
    has_doubted: bool,
    /// Since when it is the program's turn. None while the client's body is awaited, and once the answer has begun.
    turn: Arc<Mutex<Option<Instant>>>,
}

struct WatchedBody {
    body: Body,
    turn: Arc<Mutex<Option<Instant>>>,
}

impl Monitor {
    pub(super) fn new(address: Address, path: Option<PathAndQuery>, probes: Probes) -> Self {
        let (health, doubted, crashed) = Default::default();
        Self { client: ProgramClient::to(&address), address, path, probes, health, doubted, crashed }
    }

    pub(super) async fn send(
        self: &Arc<Self>,
        kind: Kind,
        request: Request<Body>,
    ) -> Result<Response<Body>, Error> {
        let turn = Arc::new(Mutex::new(Some(now())));
        let mut work = Work {
            monitor: Arc::clone(self),
            id: lock(&self.health).begin(),
            has_doubted: false,
            turn: Arc::clone(&turn),
        };
        let mut sending = pin!(self.client.send(request.map(|body| Body::new(WatchedBody { body, turn }))));
        let answer = loop {
            if let Ok(answer) = timeout(LOOK_EVERY, &mut sending).await {
                break answer?;
            }
            work.doubt_after(DOUBT_AFTER);
            if let Some(since) = work.waits_for(self.probes.silence_max())
                && kind == Kind::Request
                && self.path.is_none()
            {
                lock(&self.health).overdue(since, now());
            }
        };
        work.turn = Arc::default();
        let mut health = lock(&self.health);
        health.answered();
        if kind == Kind::Request {
            health.answered_request(now());
        }
        drop(health);
        // A program with one thread answers nothing else while it sends a large file.
        Ok(answer.map(|body| {
            Body::new(body.map_frame(move |frame| {
                lock(work.health()).answered();
                frame
            }))
        }))
    }

    /// For an event that got no answer. If the program has crashed, the run ends meanwhile, and counts that for the event.
    pub(super) async fn await_crash(&self, error: &Error) {
        sleep(CLOSING_MAX).await;
        if !error.is_connect() && !self.has_port().await {
            self.crashed.cancel();
            sleep(3 * EXITING_MAX).await;
        }
    }

    /// Why the program is silent, if it is.
    pub(super) fn silence(&self) -> Option<String> {
        lock(&self.health).silence(now()).map(str::to_owned)
    }

    /// What `doctor` reports of a silent program.
    pub(super) fn finding(&self) -> Option<Finding> {
        let advice = "See the program's log. Other instances get its requests meanwhile. If it is only slow, give its manifest \
                      a `mesh.health` path that it answers during its work, or raise `mesh.probes`.";
        // Fault `program-silent`: The program behind a sidecar does not answer.
        let finding = |reason| Finding::new("program-silent", vec![format!("the program: {reason}")], advice);
        self.silence().map(finding)
    }

    /// Probes the program until it is unwell, and returns why.
    pub(super) async fn until_unwell(&self) -> String {
        let probing = async {
            let mut was_silent = false;
            loop {
                let _ = timeout(self.probes.every(), self.doubted.notified()).await;
                let probed = self.probe().await;
                let mut health = lock(&self.health);
                health.probed(probed);
                let silence = health.silence(now());
                if std::mem::replace(&mut was_silent, silence.is_some()) != silence.is_some() {
                    tell_status(silence.unwrap_or("serving"));
                }
                if let Some(reason) = health.unwell(self.probes) {
                    return reason.to_owned();
                }
            }
        };
        if let Some(reason) = self.crashed.run_until_cancelled(probing).await {
            return reason;
        }
        // Its exit code says more, if the sidecar has started it.
        sleep(EXITING_MAX).await;
        "it has closed its port during an event".to_owned()
    }

    pub(super) async fn probe(&self) -> Probed {
        let is_doubted = lock(&self.health).is_doubted;
        let probed = match &self.path {
            Some(path) => self.ask(path).await,
            None if is_doubted => self.judge(self.address.accepts()).await,
            None => return self.judge(self.address.listens()).await,
        };
        if probed == Probed::Well {
            lock(&self.health).is_doubted = false;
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
        !matches!(self.judge(self.address.listens()).await, Probed::Refused(_))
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
}

impl Work {
    fn health(&self) -> &Mutex<Health> {
        &self.monitor.health
    }

    /// Since when it has been the program's turn, if that is at least so long.
    fn waits_for(&self, time: Duration) -> Option<Instant> {
        lock(&self.turn).filter(|since| now() >= *since + time)
    }

    /// Only the first time brings the next probe forward, and not while probes fail: those keep their pace.
    fn doubt_after(&mut self, time: Duration) {
        if self.waits_for(time).is_some() {
            let is_first = !std::mem::replace(&mut self.has_doubted, true);
            let mut health = lock(self.health());
            if !std::mem::replace(&mut health.is_doubted, true) && is_first && health.silence(now()).is_none()
            {
                self.monitor.doubted.notify_one();
            }
        }
    }
}

impl Drop for Work {
    fn drop(&mut self) {
        // Impatient clients leave before anything else shows that the program hangs.
        self.doubt_after(LOOK_EVERY);
        lock(self.health()).end(self.id);
    }
}

impl HttpBody for WatchedBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let polled = Pin::new(&mut self.body).poll_frame(context);
        *lock(&self.turn) = polled.is_ready().then(now);
        polled
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
