//! Streams events as they are committed, one JSON document per line.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use futures::stream::unfold;
use gossamer_events::{EventId, EventLog as _, History, Sequence, Span};
use gossamer_registry::EventsFilter;
use gossamer_server_access::access::Login;
use gossamer_server_api::{Fields, api};
use gossamer_server_base::headers::X_ACCEL_BUFFERING;
use gossamer_server_base::warn;
use http::request::Parts;
use http::{HeaderMap, StatusCode, header};
use metrics::{counter, gauge};
use time::OffsetDateTime;
use tokio::sync::{OwnedSemaphorePermit, watch};
use tokio::time::{Instant, timeout};

use super::failed;
use super::pages::{Page, Selection};
use super::types::{Moment, Scope, listed};
use crate::http::admin::Admin;
use crate::http::admin::input::{QueryOf, bad, field, query};
use crate::http::authenticate::who;
use crate::http::problem::Problem;

/// Where the stream begins. If it breaks before its first event, the reader can continue from there.
const BEGINS: &str = "gossamer-events-after";

/// The ID of the last event of each timeline, up to where the stream begins. A reader that continues sends them back,
/// with those that it has read since, so that it misses nothing if the log went back in time.
const SEEN: &str = "gossamer-events-seen";

/// Timelines in that header. If the log goes back further, the stream continues from its beginning.
const SEEN_MAX: usize = 32;

/// How often an empty line is sent to show that the connection is alive.
const HEARTBEAT: Duration = Duration::from_secs(10);

/// How often a stream checks whether the core is stopping.
const LOOK: Duration = Duration::from_millis(500);

/// A stream must not outlast its credentials, or its right, by more than this.
const CHECK_EVERY: Duration = Duration::from_secs(2);

/// Events read from the log at once.
const READ_MAX: usize = 256;

/// One stream. It ends when the core stops or the reader disconnects.
struct Tail {
    admin: Arc<Admin>,
    selection: Selection,
    /// What the stream has passed.
    seen: History,
    head: watch::Receiver<Sequence>,
    leaving: Arc<AtomicBool>,
    spoken: Instant,
    request: Parts,
    /// When its credentials were last checked.
    checked: Instant,
    _open: Open,
}

/// A permit for one open stream.
struct Open(#[expect(dead_code, reason = "released on drop")] OwnedSemaphorePermit);

pub(super) async fn tail(
    State(admin): State<Arc<Admin>>,
    request: Parts,
    wanted: QueryOf<api::TailQuery>,
) -> Result<Response, Problem> {
    let Fields::<api::TailQuery> { subscriber, repository, after, since, derived, name } =
        query(wanted)?.into();
    let scope = Scope::read(repository.as_deref(), name.as_deref())?;
    let since: Option<Moment> = field("since", &since)?;
    let subscriber = field("subscriber", &subscriber)?;
    let open = Open::take(&admin)?;
    let head = admin.gateway.registry.events_head();
    let after = match (after, since) {
        (Some(after), _) => Sequence::new(after),
        (None, Some(moment)) => before(&admin, moment).await?,
        (None, None) => *head.borrow(),
    };
    let history = history(&admin).await?;
    let after = history.resume_after(&seen(&request.headers)?).unwrap_or(after);
    let seen = history.through(after, SEEN_MAX);
    let ends: Vec<_> = seen.spans().iter().map(|span| span.end().to_string()).collect();
    let filter = EventsFilter { from: Some(after), ..EventsFilter::default() };
    let selection = Selection { filter, scope, subscriber, has_derived: derived.unwrap_or(true) };
    let leaving = Arc::clone(&admin.events.leaving);
    let wants_text = request.headers.get(header::ACCEPT).is_some_and(|accept| accept == "text/plain");
    let media_type = if wants_text { "text/plain; charset=utf-8" } else { "application/x-ndjson" };
    let tail = Tail {
        admin,
        selection,
        seen,
        head,
        leaving,
        spoken: Instant::now(),
        request,
        checked: Instant::now(),
        _open: open,
    };
    let lines = unfold(tail, |mut tail| async move {
        let lines = tail.next().await?;
        Some((Ok::<_, Infallible>(lines), tail))
    });
    let headers = [
        (header::CONTENT_TYPE.as_str(), media_type.to_owned()),
        (header::CACHE_CONTROL.as_str(), "no-store".to_owned()),
        (X_ACCEL_BUFFERING, "no".to_owned()),
        (BEGINS, after.get().to_string()),
        (SEEN, ends.join(",")),
    ];
    Ok((headers, Body::from_stream(lines)).into_response())
}

fn seen(headers: &HeaderMap) -> Result<History, Problem> {
    let text = headers.get(SEEN).map(|text| String::from_utf8_lossy(text.as_bytes())).unwrap_or_default();
    let ids = text.split_terminator(',').map(|id| id.trim().parse::<EventId>().map(Span::from));
    ids.collect::<Result<_, _>>().map_err(|error| bad(format!("{SEEN}: {error}")))
}

async fn history(admin: &Admin) -> Result<History, Problem> {
    admin.gateway.registry.history().await.map_err(|error| failed(&error))
}

/// The sequence before the first event at or after the given time.
async fn before(admin: &Admin, moment: Moment) -> Result<Sequence, Problem> {
    let head = *admin.gateway.registry.events_head().borrow();
    let since = Some(moment.resolve(OffsetDateTime::now_utc()));
    let filter = EventsFilter { since, ..EventsFilter::default() };
    let found = admin.gateway.registry.list_events(&filter, 1).await.map_err(|error| failed(&error))?;
    Ok(found.items.first().map_or(head, |first| first.sequence.previous()))
}

// === impl Tail ===

impl Tail {
    async fn is_still_allowed(&mut self) -> bool {
        // Without a login, an embedding program has authenticated the request in its own way.
        if self.checked.elapsed() < CHECK_EVERY || self.request.extensions.get::<Login>().is_none() {
            return true;
        }
        self.checked = Instant::now();
        let access = &self.admin.gateway.access;
        let Ok(login) = who(access, &self.request.headers, &self.request.extensions).await else {
            return false;
        };
        access.may_observe(&login.principal).await
    }

    /// The next lines; `None` when the stream is over.
    async fn next(&mut self) -> Option<Bytes> {
        while !self.leaving.load(Ordering::Relaxed) && self.is_still_allowed().await {
            self.head.mark_unchanged();
            let read = self.selection.page(&self.admin, READ_MAX).await;
            let (Ok(page), Ok(history)) = (read, history(&self.admin).await) else {
                warn!("Ended an event stream: cannot read the log");
                return None;
            };
            if let Some(after) = history.resume_after(&self.seen) {
                self.selection.filter.from = Some(after);
                self.seen = history.through(after, SEEN_MAX);
                continue;
            }
            // Skipping events that are not for this reader is progress too.
            self.selection.filter.from = page.reached;
            self.seen = history.through(page.reached.unwrap_or_default(), SEEN_MAX);
            if !page.events.is_empty() {
                self.spoken = Instant::now();
                return Some(lines(&page, &history));
            }
            if page.next().is_some() {
                continue;
            }
            if self.spoken.elapsed() >= HEARTBEAT {
                self.spoken = Instant::now();
                return Some(Bytes::from_static(b"\n"));
            }
            if let Ok(Err(_)) = timeout(LOOK, self.head.changed()).await {
                return None; // the registry is closed
            }
        }
        None
    }
}

fn lines(page: &Page, history: &History) -> Bytes {
    let mut text = String::new();
    for event in &page.events {
        let mut line = listed(event);
        line.id = gossamer_server_api::text(history.event(event.listed.sequence));
        text.push_str(&serde_json::to_string(&line).unwrap_or_default());
        text.push('\n');
    }
    text.into()
}

// === impl Open ===

impl Open {
    fn take(admin: &Admin) -> Result<Self, Problem> {
        let Ok(permit) = Arc::clone(&admin.events.tails).try_acquire_owned() else {
            counter!("gossamer_events_tails_refused_total").increment(1);
            let detail = "too many event streams are open; close one, or read the events in pages";
            return Err(Problem::new(StatusCode::SERVICE_UNAVAILABLE, detail));
        };
        gauge!("gossamer_events_tails").increment(1.0);
        Ok(Self(permit))
    }
}

impl Drop for Open {
    fn drop(&mut self) {
        gauge!("gossamer_events_tails").decrement(1.0);
    }
}
