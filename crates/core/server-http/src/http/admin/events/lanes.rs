//! The progress of each subscriber, and the damage to the log.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::extract::State;
use axum::{Extension, Json};
use gossamer_events::delivery::Parking;
use gossamer_events::{EventLog, Lane, Sequence, SubscriberName};
use gossamer_registry::{EventsFilter, Extent, LetterCount, Registry};
use gossamer_server_api::{Fields, api, texts};
use gossamer_server_delivery::fanout;
use gossamer_server_routing::directory::{Instance, Snapshot};
use gossamer_wire::InboxReport;
use http::StatusCode;
use time::OffsetDateTime;

use super::types::{damage, gap, number, rfc3339};
use super::{Interests, failed};
use crate::http::admin::input::{BodyOf, QueryOf, body, field, query};
use crate::http::admin::{Admin, inboxes, subscription};
use crate::http::logs::Change;
use crate::http::problem::Problem;

/// What is known about all subscribers.
struct Known {
    marks: Vec<(SubscriberName, Sequence)>,
    letters: Vec<LetterCount>,
    state: fanout::State,
    last_errors: BTreeMap<SubscriberName, String>,
    extent: Extent,
    inboxes: Vec<(Instance, InboxReport)>,
    snapshot: Arc<Snapshot>,
}

pub(super) async fn list(
    State(admin): State<Arc<Admin>>,
    wanted: QueryOf<api::LanesQuery>,
) -> Result<Json<api::Lanes>, Problem> {
    let subscriber: Option<SubscriberName> = field("subscriber", &query(wanted)?.subscriber)?;
    let registry = &admin.gateway.registry;
    let mut last_errors = admin.events.fanout.last_errors().await;
    // A sink knows better why it cannot reach its receiver.
    last_errors.extend(super::webhooks::outages(&admin).await);
    let known = Known {
        last_errors,
        marks: registry.low_water_marks().await.map_err(|error| failed(&error))?,
        letters: registry.letter_counts().await.map_err(|error| failed(&error))?,
        state: admin.events.fanout.state_of_all(&admin.cluster).await,
        extent: registry.log_extent().await.map_err(|error| failed(&error))?,
        inboxes: inboxes::ask(&admin).await,
        snapshot: admin.gateway.directory.snapshot(),
    };
    let mut names = Interests::now(&admin).names();
    names.extend(known.marks.iter().map(|(name, _)| name.clone()));
    names.sort();
    names.dedup();
    names.retain(|name| subscriber.as_ref().is_none_or(|wanted| wanted == name));
    if let (Some(wanted), true) = (&subscriber, names.is_empty()) {
        return Err(Problem::new(StatusCode::NOT_FOUND, format!("no plugin or sink is named {wanted}")));
    }
    let mut subscribers = Vec::with_capacity(names.len());
    for name in &names {
        subscribers.push(one(registry, name, &known, subscriber.is_some()).await?);
    }
    let gaps = registry.gaps().await.map_err(|error| failed(&error))?;
    let damaged = registry.damaged_events().await.map_err(|error| failed(&error))?;
    Ok(Json(
        Fields::<api::Lanes> {
            log: log(registry, &known.extent),
            subscribers,
            gaps: gaps.iter().map(gap).collect(),
            damaged: damaged.iter().map(damage).collect(),
            unhandled: inboxes::unhandled(&admin).await.map_err(|error| failed(&error))?,
        }
        .build(),
    ))
}

fn log(registry: &Registry, Extent { head, events, bytes, oldest }: &Extent) -> api::Log {
    let oldest = oldest.map(|(sequence, time)| {
        Fields::<api::Oldest> { sequence: sequence.get(), time: rfc3339(time) }.build()
    });
    Fields::<api::Log> {
        id: registry.id().to_string(),
        head: head.get(),
        events: *events,
        bytes: *bytes,
        oldest,
    }
    .build()
}

/// One subscriber. Its lanes are included only if the request names the subscriber.
async fn one(
    registry: &Registry,
    name: &SubscriberName,
    known: &Known,
    with_lanes: bool,
) -> Result<api::Subscriber, Problem> {
    let progress = known.state.progress.iter().find(|progress| progress.subscriber == *name);
    let is_retrying = progress.is_some_and(|progress| progress.waiting > 0);
    let mark = known.marks.iter().find(|(known, _)| known == name).map(|(_, low)| *low);
    let low = mark.max(progress.map(|progress| progress.low));
    let head = known.extent.head;
    let letters = known.letters.iter().find(|count| count.subscriber == *name);
    let lag = low.map(|low| head.get().saturating_sub(low.get()));
    let lanes = if with_lanes { Some(lanes(registry, name).await?) } else { None };
    let inboxes =
        known.inboxes.iter().filter(|(instance, _)| name.plugin().as_ref() == Some(&instance.plugin));
    let plugin = name.plugin();
    let active = plugin.as_ref().and_then(|plugin| known.snapshot.plugins().get(plugin)?.active.as_ref());
    let announcement = active.map(|active| &active.announcement);
    let subscribed = plugin.as_ref().and_then(|plugin| known.snapshot.subscribed(plugin));
    Ok(Fields::<api::Subscriber> {
        subscriber: name.to_string(),
        attached: progress.map(|progress| progress.attached),
        low: number(low),
        lag,
        oldest_seconds: oldest_seconds(registry, low, head).await?,
        open_lanes: progress.map(|progress| progress.lanes),
        in_flight: progress.map(|progress| progress.in_flight),
        waiting: progress.map(|progress| progress.waiting),
        held: held(&known.state.held, name),
        dead: letters.map_or(0, |count| count.parked),
        due: letters.map_or(0, |count| count.due),
        lanes,
        inboxes: inboxes.map(inboxes::show).collect(),
        claims: announcement.map(|own| texts(&own.media_types)).unwrap_or_default(),
        claimed_repositories: announcement.map(|own| texts(&own.events.repositories)).unwrap_or_default(),
        subscription: subscribed.map(subscription::show),
        last_error: known.last_errors.get(name).filter(|_| is_retrying).cloned(),
    }
    .build())
}

/// The age of the oldest event that the subscriber has not passed, even if the event is for another one. `None` if it
/// has passed all.
async fn oldest_seconds(
    registry: &Registry,
    low: Option<Sequence>,
    head: Sequence,
) -> Result<Option<f64>, Problem> {
    if low.is_none_or(|low| low >= head) {
        return Ok(None);
    }
    let filter = EventsFilter { from: low, ..EventsFilter::default() };
    let found = registry.list_events(&filter, 1).await.map_err(|error| failed(&error))?;
    let event = found.items.into_iter().next().and_then(|item| item.event);
    Ok(event.map(|event| (OffsetDateTime::now_utc() - event.time).as_seconds_f64().max(0.0)))
}

/// The repositories in which the subscriber is ahead of its low-water mark.
async fn lanes(registry: &Registry, name: &SubscriberName) -> Result<Vec<api::Cursor>, Problem> {
    let cursors = registry.cursors(name).await.map_err(|error| failed(&error))?.unwrap_or_default();
    Ok(cursors
        .lanes
        .iter()
        .map(|(repository, cursor)| {
            Fields::<api::Cursor> { repository: repository.to_string(), cursor: cursor.get() }.build()
        })
        .collect())
}

/// Lanes that are held at an event that was given up.
fn held(all: &[Parking], name: &SubscriberName) -> Vec<api::HeldLane> {
    let own = all.iter().filter(|parking| parking.lane.subscriber == *name);
    let shown = own.map(|Parking { lane, sequence, attempts, cause, reason }| {
        Fields::<api::HeldLane> {
            repository: lane.repository.to_string(),
            sequence: sequence.get(),
            attempts: *attempts,
            cause: cause.as_str().to_owned(),
            reason: reason.clone(),
        }
        .build()
    });
    shown.collect()
}

// === giving up ===

/// Resumes a lane that is held at a core or in an inbox. The event that held it becomes a dead letter.
pub(super) async fn give_up(
    State(admin): State<Arc<Admin>>,
    held: BodyOf<api::Lane>,
) -> Result<(StatusCode, Extension<Change>, Json<api::GivenUp>), Problem> {
    let Fields::<api::Lane> { subscriber, repository } = body(held)?.into();
    let lane =
        Lane { subscriber: field("subscriber", &subscriber)?, repository: field("repository", &repository)? };
    let state = admin.events.fanout.state_of_all(&admin.cluster).await;
    let sequence = match state.held.iter().find(|parking| parking.lane == lane) {
        Some(parking) => {
            admin.events.fanout.give_up(&admin.cluster, lane.clone()).await;
            Some(parking.sequence.get())
        }
        None => inboxes::give_up(&admin, &lane).await?,
    };
    let detail = || format!("{lane} is not held; `gossamer events lanes` names the repositories that are");
    let sequence = sequence.ok_or_else(|| Problem::new(StatusCode::NOT_FOUND, detail()))?;
    let answer = Fields::<api::GivenUp> { subscriber, repository, sequence }.build();
    Ok((StatusCode::ACCEPTED, Extension(Change::of(&answer)), Json(answer)))
}
