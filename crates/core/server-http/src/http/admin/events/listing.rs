//! Lists events in pages, and shows single events in full.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, State};
use gossamer_events::{DeadLetter, Event, EventLog, Found, Sequence, SubscriberName};
use gossamer_registry::{EventsFilter, LettersFilter, ListedEvent, Registry};
use gossamer_server_api::{Fields, api};
use http::StatusCode;
use serde::Deserialize;
use time::OffsetDateTime;

use super::types::{Moment, Repositories, listed, number};
use super::{Interests, failed, somebody};
use crate::http::admin::Admin;
use crate::http::admin::input::{QueryOf, field, query};
use crate::http::problem::Problem;

/// The default number of events per page.
const LIMIT_DEFAULT: usize = 100;

/// Events that one request inspects to find those for one subscriber. The response says where to continue.
const LOOKED_AT_MAX: usize = 10_000;

/// Dead letters of one event: one per subscriber.
const LETTERS_MAX: usize = 256;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Order {
    #[default]
    Oldest,
    Newest,
}

/// Some events, and where to continue if there may be more.
pub(super) struct Page {
    pub(super) events: Vec<ListedEvent>,
    pub(super) next: Option<Sequence>,
}

pub(super) async fn list(
    State(admin): State<Arc<Admin>>,
    wanted: QueryOf<api::EventsQuery>,
) -> Result<Json<api::Events>, Problem> {
    let Fields::<api::EventsQuery> { subscriber, repository, after, since, until, order, limit } =
        query(wanted)?.into();
    let (subscriber, repository): (Option<SubscriberName>, Option<Repositories>) =
        (field("subscriber", &subscriber)?, field("repository", &repository)?);
    let (since, until): (Option<Moment>, Option<Moment>) = (field("since", &since)?, field("until", &until)?);
    let order = field::<Option<Order>>("order", &order)?.unwrap_or_default();
    somebody(&admin, subscriber.as_ref()).await?;
    let now = OffsetDateTime::now_utc();
    let mut filter = EventsFilter {
        from: after.map(Sequence::new),
        since: since.map(|moment| moment.resolve(now)),
        until: until.map(|moment| moment.resolve(now)),
        newest_first: order == Order::Newest,
        ..EventsFilter::default()
    };
    if let Some(repository) = repository {
        repository.narrow(&mut filter);
    }
    let registry = &admin.gateway.registry;
    let page = page(&admin, filter, subscriber.as_ref(), limit.unwrap_or(LIMIT_DEFAULT)).await?;
    let events: Vec<_> = page.events.iter().map(listed).collect();
    Ok(Json(
        Fields::<api::Events> { log: registry.id().to_string(), events, next: number(page.next) }.build(),
    ))
}

/// Up to `limit` events that match the filter and, if a subscriber is named, are for that subscriber. Damaged events
/// are always included, because they may be for any subscriber.
pub(super) async fn page(
    admin: &Admin,
    mut filter: EventsFilter,
    subscriber: Option<&SubscriberName>,
    limit: usize,
) -> Result<Page, Problem> {
    let interests = Interests::now(admin);
    let mut events = Vec::new();
    let mut looked_at = 0;
    loop {
        let want = limit.saturating_sub(events.len()).max(1);
        let want = if subscriber.is_some() { want.max(LIMIT_DEFAULT) } else { want };
        let listing =
            admin.gateway.registry.list_events(&filter, want).await.map_err(|error| failed(&error))?;
        let more = listing.more;
        for item in listing.items {
            if events.len() >= limit {
                return Ok(Page { events, next: filter.from });
            }
            looked_at += 1;
            filter.from = Some(item.sequence);
            let is_for = |event: &Event| subscriber.is_none_or(|name| interests.is_for(name, &event.head()));
            if item.event.as_ref().is_none_or(is_for) {
                events.push(item);
            }
        }
        if !more {
            return Ok(Page { events, next: None });
        }
        if events.len() >= limit || looked_at >= LOOKED_AT_MAX {
            return Ok(Page { events, next: filter.from });
        }
    }
}

// === one event ===

pub(super) async fn show(
    State(admin): State<Arc<Admin>>,
    Path(sequence): Path<u64>,
) -> Result<Json<api::EventDetails>, Problem> {
    let registry = &admin.gateway.registry;
    let sequence = Sequence::new(sequence);
    let listed = one(registry, sequence).await?;
    let mut details = Fields::<api::EventDetails> {
        log: registry.id().to_string(),
        event: super::types::listed(&listed),
        manifest: None,
        subscribers: Vec::new(),
    }
    .build();
    let Some(event) = &listed.event else { return Ok(Json(details)) };
    let found = registry.event(&event.repository, sequence).await.map_err(|error| failed(&error))?;
    match found {
        Found::Whole(whole) => details.manifest = serde_json::from_slice(&whole.payload).ok(),
        Found::Damaged { reason } => details.event.damage = Some(reason),
        Found::Gone => {}
    }
    details.subscribers = deliveries(&admin, event).await?;
    Ok(Json(details))
}

async fn one(registry: &Registry, sequence: Sequence) -> Result<ListedEvent, Problem> {
    let filter = EventsFilter { from: Some(sequence.previous()), ..EventsFilter::default() };
    let listing = registry.list_events(&filter, 1).await.map_err(|error| failed(&error))?;
    let found = listing.items.into_iter().find(|item| item.sequence == sequence);
    found.ok_or_else(|| {
        Problem::new(StatusCode::NOT_FOUND, format!("there is no event {sequence} in the log"))
    })
}

/// The delivery state of the event for each subscriber.
async fn deliveries(admin: &Admin, event: &Event) -> Result<Vec<api::Delivery>, Problem> {
    let registry = &admin.gateway.registry;
    let interests = Interests::now(admin);
    let filter = LettersFilter { sequence: Some(event.sequence), ..LettersFilter::default() };
    let letters = registry.letters(&filter, LETTERS_MAX).await.map_err(|error| failed(&error))?.items;
    let known = registry.low_water_marks().await.map_err(|error| failed(&error))?;
    let mut names: Vec<_> = known.into_iter().map(|(name, _)| name).chain(interests.names()).collect();
    names.sort();
    names.dedup();
    let mut shown = Vec::new();
    for name in names {
        let letter = letters.iter().find(|letter| letter.lane.subscriber == name);
        if letter.is_none() && !interests.is_for(&name, &event.head()) {
            continue;
        }
        shown.push(state(registry, &name, event, letter).await?);
    }
    Ok(shown)
}

async fn state(
    registry: &Registry,
    name: &SubscriberName,
    event: &Event,
    letter: Option<&DeadLetter>,
) -> Result<api::Delivery, Problem> {
    if let Some(letter) = letter {
        let DeadLetter { state, attempts, reason, .. } = letter;
        return Ok(Fields::<api::Delivery> {
            subscriber: name.to_string(),
            state: state.as_str().to_owned(),
            attempts: Some(*attempts),
            reason: Some(reason.clone()),
        }
        .build());
    }
    let cursors = registry.cursors(name).await.map_err(|error| failed(&error))?.unwrap_or_default();
    let lane = cursors.lanes.iter().find(|(repository, _)| *repository == event.repository);
    let through = lane.map_or(cursors.low, |(_, cursor)| cursors.low.max(*cursor));
    let state = if event.sequence <= through { "delivered" } else { "waiting" };
    Ok(Fields::<api::Delivery> {
        subscriber: name.to_string(),
        state: state.to_owned(),
        attempts: None,
        reason: None,
    }
    .build())
}
