//! Lists events in pages, and shows single events in full.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, State};
use gossamer_events::{EventLog, Sequence, SubscriberName};
use gossamer_registry::{EventsFilter, ListedEvent, Registry};
use gossamer_server_api::{Fields, api};
use http::StatusCode;
use serde::Deserialize;
use time::OffsetDateTime;

use super::described::Described;
use super::pages::Selection;
use super::types::{Moment, Scope, listed, number};
use super::{deliveries, failed, somebody};
use crate::http::admin::Admin;
use crate::http::admin::input::{QueryOf, field, query};
use crate::http::problem::Problem;

/// The default number of events per page.
const LIMIT_DEFAULT: usize = 100;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Order {
    #[default]
    Oldest,
    Newest,
}

pub(super) async fn list(
    State(admin): State<Arc<Admin>>,
    wanted: QueryOf<api::EventsQuery>,
) -> Result<Json<api::Events>, Problem> {
    let Fields::<api::EventsQuery> {
        subscriber,
        repository,
        after,
        since,
        until,
        order,
        limit,
        derived,
        name,
    } = query(wanted)?.into();
    let subscriber: Option<SubscriberName> = field("subscriber", &subscriber)?;
    let scope = Scope::read(repository.as_deref(), name.as_deref())?;
    let since: Option<Moment> = field("since", &since)?;
    let until: Option<Moment> = field("until", &until)?;
    let order = field::<Option<Order>>("order", &order)?.unwrap_or_default();
    somebody(&admin, subscriber.as_ref()).await?;
    let now = OffsetDateTime::now_utc();
    let filter = EventsFilter {
        from: after.map(Sequence::new),
        since: since.map(|moment| moment.resolve(now)),
        until: until.map(|moment| moment.resolve(now)),
        newest_first: order == Order::Newest,
        ..EventsFilter::default()
    };
    let selection = Selection { filter, scope, subscriber, has_derived: derived.unwrap_or(true) };
    let page =
        selection.page(&admin, limit.unwrap_or(LIMIT_DEFAULT)).await.map_err(|error| failed(&error))?;
    Ok(Json(
        Fields::<api::Events> {
            log: admin.gateway.registry.id().to_string(),
            events: page.events.iter().map(listed).collect(),
            next: number(page.next()),
        }
        .build(),
    ))
}

// === one event ===

pub(super) async fn show(
    State(admin): State<Arc<Admin>>,
    Path(sequence): Path<u64>,
) -> Result<Json<api::EventDetails>, Problem> {
    let registry = &admin.gateway.registry;
    let snapshot = admin.gateway.directory.snapshot();
    let found = one(registry, Sequence::new(sequence)).await?;
    let read = Described::read(registry, &snapshot, found).await;
    let (described, manifest) = read.map_err(|error| failed(&error))?;
    let subscribers = deliveries::list(&admin, &described).await.map_err(|error| failed(&error))?;
    Ok(Json(
        Fields::<api::EventDetails> {
            log: registry.id().to_string(),
            event: listed(&described),
            manifest: manifest.and_then(|bytes| serde_json::from_slice(&bytes).ok()),
            subscribers,
        }
        .build(),
    ))
}

async fn one(registry: &Registry, sequence: Sequence) -> Result<ListedEvent, Problem> {
    let filter = EventsFilter { from: Some(sequence.previous()), ..EventsFilter::default() };
    let listing = registry.list_events(&filter, 1).await.map_err(|error| failed(&error))?;
    let found = listing.items.into_iter().find(|item| item.sequence == sequence);
    found.ok_or_else(|| {
        Problem::new(StatusCode::NOT_FOUND, format!("there is no event {sequence} in the log"))
    })
}
