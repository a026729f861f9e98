//! The progress of each subscriber, and the damage to the log.

use std::sync::Arc;

use axum::Json;
use axum::extract::rejection::{JsonRejection, QueryRejection};
use axum::extract::{Query, State};
use gossamer_events::delivery::Parking;
use gossamer_events::{EventLog, Lane, Sequence, SubscriberName};
use gossamer_oci::RepositoryName;
use gossamer_registry::{EventsFilter, Extent, LetterCount, Registry};
use gossamer_wire::InboxReport;
use http::StatusCode;
use serde::Deserialize;
use serde_json::{Value, json};
use time::OffsetDateTime;

use super::types::{bad, damage, gap, number, rfc3339};
use super::{Interests, failed};
use crate::directory::Instance;
use crate::fanout;
use crate::http::admin::{Admin, inboxes};
use crate::http::problem::Problem;

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Wanted {
    subscriber: Option<SubscriberName>,
}

/// What is known about all subscribers.
struct Known {
    marks: Vec<(SubscriberName, Sequence)>,
    letters: Vec<LetterCount>,
    state: fanout::State,
    extent: Extent,
    inboxes: Vec<(Instance, InboxReport)>,
}

pub(super) async fn list(
    State(admin): State<Arc<Admin>>,
    wanted: Result<Query<Wanted>, QueryRejection>,
) -> Result<Json<Value>, Problem> {
    let Query(Wanted { subscriber }) = wanted.map_err(|error| bad(error.body_text()))?;
    let registry = &admin.gateway.registry;
    let known = Known {
        marks: registry.low_water_marks().await.map_err(|error| failed(&error))?,
        letters: registry.letter_counts().await.map_err(|error| failed(&error))?,
        state: admin.events.fanout.state_of_all(&admin.cluster).await,
        extent: registry.log_extent().await.map_err(|error| failed(&error))?,
        inboxes: inboxes::ask(&admin).await,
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
    Ok(Json(json!({
        "log": log(registry, &known.extent),
        "subscribers": subscribers,
        "gaps": gaps.iter().map(gap).collect::<Vec<_>>(),
        "damaged": damaged.iter().map(damage).collect::<Vec<_>>(),
    })))
}

fn log(registry: &Registry, extent: &Extent) -> Value {
    let Extent { head, events, bytes, oldest } = extent;
    json!({
        "id": registry.id().to_string(),
        "head": head.get(),
        "events": events,
        "bytes": bytes,
        "oldest": oldest.map(|(sequence, time)| json!({ "sequence": sequence.get(), "time": rfc3339(time) })),
    })
}

/// One subscriber. Its lanes are included only if the request names the subscriber.
async fn one(
    registry: &Registry,
    name: &SubscriberName,
    known: &Known,
    with_lanes: bool,
) -> Result<Value, Problem> {
    let progress = known.state.progress.iter().find(|progress| progress.subscriber == *name);
    let mark = known.marks.iter().find(|(known, _)| known == name).map(|(_, low)| *low);
    let low = mark.max(progress.map(|progress| progress.low));
    let head = known.extent.head;
    let letters = known.letters.iter().find(|count| count.subscriber == *name);
    let lag = low.map(|low| head.get().saturating_sub(low.get()));
    let lanes = if with_lanes { Some(lanes(registry, name).await?) } else { None };
    let inboxes =
        known.inboxes.iter().filter(|(instance, _)| name.plugin().as_ref() == Some(&instance.plugin));
    Ok(json!({
        "subscriber": name,
        "attached": progress.map(|progress| progress.attached),
        "low": number(low),
        "lag": lag,
        "oldest_seconds": oldest_seconds(registry, low, head).await?,
        "open_lanes": progress.map(|progress| progress.lanes),
        "in_flight": progress.map(|progress| progress.in_flight),
        "waiting": progress.map(|progress| progress.waiting),
        "held": held(&known.state.held, name),
        "dead": letters.map_or(0, |count| count.parked),
        "due": letters.map_or(0, |count| count.due),
        "lanes": lanes,
        "inboxes": inboxes.map(inboxes::show).collect::<Vec<_>>(),
    }))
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
async fn lanes(registry: &Registry, name: &SubscriberName) -> Result<Vec<Value>, Problem> {
    let cursors = registry.cursors(name).await.map_err(|error| failed(&error))?.unwrap_or_default();
    let lane =
        |(repository, cursor): (_, Sequence)| json!({ "repository": repository, "cursor": cursor.get() });
    Ok(cursors.lanes.into_iter().map(lane).collect())
}

/// Lanes that are held at an event that was given up.
fn held(all: &[Parking], name: &SubscriberName) -> Vec<Value> {
    let own = all.iter().filter(|parking| parking.lane.subscriber == *name);
    let shown = own.map(|Parking { lane, sequence, attempts, cause, reason }| {
        json!({
            "repository": lane.repository,
            "sequence": sequence.get(),
            "attempts": attempts,
            "cause": cause.as_str(),
            "reason": reason,
        })
    });
    shown.collect()
}

// === giving up ===

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Held {
    subscriber: SubscriberName,
    repository: RepositoryName,
}

/// Resumes a held lane. The event that held it becomes a dead letter.
pub(super) async fn give_up(
    State(admin): State<Arc<Admin>>,
    held: Result<Json<Held>, JsonRejection>,
) -> Result<(StatusCode, Json<Value>), Problem> {
    let Json(Held { subscriber, repository }) = held.map_err(|error| bad(error.body_text()))?;
    let lane = Lane { subscriber, repository };
    let state = admin.events.fanout.state_of_all(&admin.cluster).await;
    let Some(parking) = state.held.iter().find(|parking| parking.lane == lane) else {
        let detail = format!("{lane} is not held");
        return Err(Problem::new(StatusCode::NOT_FOUND, detail));
    };
    admin.events.fanout.give_up(&admin.cluster, lane.clone()).await;
    let answer = json!({
        "subscriber": lane.subscriber, "repository": lane.repository, "sequence": parking.sequence.get(),
    });
    Ok((StatusCode::ACCEPTED, Json(answer)))
}
