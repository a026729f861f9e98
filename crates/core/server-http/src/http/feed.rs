//! `GET /gossamer/v1/events/feed`, for plugins that follow pushes without claiming their media types.

mod rights;
mod stored;

use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Extension, Query, State};
use axum::routing::get;
use axum::{Json, Router};
use gossamer_events::{Action, Event, EventId, EventLog as _, History, Origin, Sequence, Span};
use gossamer_node::Chain;
use gossamer_oci::{PluginName, RepositoryName};
use gossamer_registry::{Error, EventsFilter, Registry};
use gossamer_server_access::access::{self, Access, Principal};
use gossamer_server_base::warn;
use gossamer_wire::feed::{FEED_PATH, PUSHES_MAX, Page, STORED_PATH};
use http::StatusCode;
use serde::Deserialize;
use tokio::time::{Instant, timeout_at};

use super::handler::boxed;
use super::problem::Problem;
use super::v2::V2;
use crate::deployers;

/// A core that stops waits for its requests.
const WAIT_MAX: Duration = Duration::from_secs(2);

/// Timelines in a cursor. If the log goes back further, the feed continues from its beginning.
const TIMELINES_MAX: usize = 32;

#[derive(Clone)]
struct Feed {
    registry: Registry,
    access: Arc<Access>,
}

#[derive(Deserialize)]
struct Place {
    /// The log, and the last event that was read of each timeline, separated by commas.
    after: Option<String>,
}

pub(super) fn router(v2: &V2) -> Router {
    let feed = Feed { registry: v2.registry.clone(), access: Arc::clone(&v2.access) };
    Router::new()
        .route(FEED_PATH, get(boxed(&feed, follow)).post(boxed(&feed, rights::answer)))
        .route(STORED_PATH, get(boxed(&feed, stored::list)))
        .with_state(())
}

async fn follow(
    State(feed): State<Feed>,
    principal: Option<Extension<Principal>>,
    Query(Place { after }): Query<Place>,
) -> Result<Json<Page>, Problem> {
    let Some(Extension(Principal::Plugin(plugin))) = principal else {
        return Err(Problem::new(StatusCode::FORBIDDEN, "only plugins can read the feed"));
    };
    let seen = after.map(|cursor| feed.seen(&cursor)).transpose()?;
    feed.wait(&plugin, seen).await.map(Json)
}

fn unreadable(error: Error) -> Problem {
    warn!(error = %Chain(&error), "Cannot read the feed");
    Problem::of_registry(&error, "cannot read the event log")
}

impl Feed {
    fn seen(&self, cursor: &str) -> Result<History, Problem> {
        let mut parts = cursor.split(',');
        if parts.next() != Some(&self.registry.log().to_string()) {
            return Err(Problem::new(StatusCode::MISDIRECTED_REQUEST, "the cursor belongs to another log"));
        }
        let seen: Result<History, _> = parts.map(|id| id.parse::<EventId>().map(Span::from)).collect();
        seen.map_err(|error| Problem::new(StatusCode::BAD_REQUEST, error.to_string()))
    }

    async fn wait(&self, plugin: &PluginName, mut seen: Option<History>) -> Result<Page, Problem> {
        let mut head = self.registry.events_head();
        let deadline = Instant::now() + WAIT_MAX;
        let mut page = Page::default();
        loop {
            head.mark_unchanged();
            let history = self.registry.history().await.map_err(unreadable)?;
            let after = seen.as_ref().map(|seen| history.resume_after(seen).unwrap_or(seen.head()));
            let through = match after {
                Some(after) => self.read(plugin, (after, history.head()), &mut page).await?,
                None => history.head(),
            };
            let read = seen.insert(history.through(through, TIMELINES_MAX));
            let ends = read.spans().iter().map(|span| span.end().to_string());
            page.cursor =
                [self.registry.log().to_string()].into_iter().chain(ends).collect::<Vec<_>>().join(",");
            let is_done =
                after.is_none() || page.has_gap || !page.pushes.is_empty() || Instant::now() >= deadline;
            if is_done
                || (through >= history.head()
                    && !matches!(timeout_at(deadline, head.changed()).await, Ok(Ok(()))))
            {
                return Ok(page);
            }
        }
    }

    /// Returns how far it has read.
    async fn read(
        &self,
        plugin: &PluginName,
        (after, head): (Sequence, Sequence),
        page: &mut Page,
    ) -> Result<Sequence, Problem> {
        let listing = self
            .registry
            .list_events(&EventsFilter { from: Some(after), ..EventsFilter::default() }, PUSHES_MAX)
            .await
            .map_err(unreadable)?;
        if head > after && listing.items.first().is_none_or(|first| first.sequence != after.next()) {
            page.has_gap = self
                .registry
                .log_extent()
                .await
                .map_err(unreadable)?
                .oldest
                .is_none_or(|(oldest, _)| oldest > after.next());
        }
        let through =
            listing.items.last().filter(|_| listing.more).map_or(head, |last| last.sequence.min(head));
        let own = Origin::Plugin { name: plugin.clone() };
        let principal = Principal::Plugin(plugin.clone());
        let is_push = |event: &Event| {
            [Action::ManifestPut, Action::TagPut].contains(&event.action)
                && event.origin != own
                && !deployers::is_of_record(event)
        };
        for listed in listing.items.into_iter().filter(|listed| listed.sequence <= through) {
            page.has_gap |= listed.event.is_none();
            if let Some(event) = listed.event.filter(is_push)
                && self.may(&principal, access::Action::Pull, &event.repository).await?
            {
                page.pushes.push(event.into());
            }
        }
        Ok(through)
    }

    /// A policy that fails must not look like a refusal: the plugin would move its cursor past the push.
    async fn may(
        &self,
        principal: &Principal,
        action: access::Action,
        repository: &RepositoryName,
    ) -> Result<bool, Problem> {
        let failed = || {
            Problem::new(StatusCode::SERVICE_UNAVAILABLE, "the access policy has failed; see the core's log")
        };
        self.access.try_may(principal, action, repository).await.ok_or_else(failed)
    }
}
