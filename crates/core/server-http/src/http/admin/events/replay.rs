//! Delivers events again to a subscriber that has already had them.

use std::sync::Arc;

use axum::extract::State;
use axum::{Extension, Json};
use gossamer_events::backlog::{Backlog, Range};
use gossamer_events::{EventLog as _, LetterCause, Sequence, SubscriberName};
use gossamer_registry::{EventsFilter, Gap, Registry};
use gossamer_server_api::{Fields, api};
use time::OffsetDateTime;

use super::pages::Selection;
use super::types::{Moment, Scope, number};
use super::{failed, somebody};
use crate::http::admin::Admin;
use crate::http::admin::input::{BodyOf, bad, body, field};
use crate::http::logs::Change;
use crate::http::problem::Problem;

/// Events that one request replays, in one transaction. The response says where to continue.
const REPLAYED_MAX: usize = 1_000;

pub(super) async fn replay(
    State(admin): State<Arc<Admin>>,
    wanted: BodyOf<api::ReplayEvents>,
) -> Result<(Extension<Change>, Json<api::Replayed>), Problem> {
    let wanted = body(wanted)?;
    let (subscriber, after, through): (SubscriberName, _, _) =
        (field("subscriber", &wanted.subscriber)?, wanted.after, wanted.through);
    let scope = Scope::read(wanted.repository.as_deref(), wanted.name.as_deref())?;
    let since: Option<Moment> = field("since", &wanted.since)?;
    let change = Change::of(&wanted);
    if after.is_none() && since.is_none() {
        return Err(bad("give a starting point: after or since"));
    }
    somebody(&admin, Some(&subscriber)).await?;
    let registry = &admin.gateway.registry;
    let head = *registry.events_head().borrow();
    let through = through.map_or(head, |through| head.min(Sequence::new(through)));
    let all_after = after.filter(|_| scope.is_none() && since.is_none()).map(Sequence::new);
    let filter = EventsFilter {
        from: after.map(Sequence::new),
        since: since.map(|moment| moment.resolve(OffsetDateTime::now_utc())),
        ..EventsFilter::default()
    };
    let selection = Selection { filter, scope, subscriber: Some(subscriber.clone()), has_derived: true };
    let page = selection.page(&admin, REPLAYED_MAX).await.map_err(|error| failed(&error))?;
    let next = page.next().filter(|next| *next < through);
    let events: Vec<_> = page
        .events
        .into_iter()
        .filter_map(|item| Some((item.listed.event?.repository, item.listed.sequence)))
        .filter(|(_, sequence)| *sequence <= through)
        .collect();
    let replayed = registry.make_due(&subscriber, events, LetterCause::Replay).await;
    let replayed = replayed.map_err(|error| failed(&error))?;
    if let Some(after) = all_after {
        let range = Range { first: after.next(), last: next.unwrap_or(through) };
        note_trimmed(registry, &subscriber, range).await.map_err(|error| failed(&error))?;
        registry.note_replayed(subscriber.clone(), range).await.map_err(|error| failed(&error))?;
    }
    admin.events.fanout.redriven(subscriber).await;
    Ok((
        Extension(change),
        Json(Fields::<api::Replayed> { replayed, through: through.get(), next: number(next) }.build()),
    ))
}

/// Makes a gap of the part of a backlog that the replay could not deliver, because the log no longer has it.
async fn note_trimmed(
    registry: &Registry,
    subscriber: &SubscriberName,
    replayed: Range,
) -> Result<(), gossamer_registry::Error> {
    let mut backlogs = registry.backlogs().await?;
    backlogs.retain(|one| {
        one.subscriber == *subscriber && (replayed.first..=replayed.last).contains(&one.range.first)
    });
    for Backlog { subscriber, range: Range { first, last }, .. } in backlogs {
        // Dead letters stay among trimmed events, so the first that is there says nothing of the rest.
        let (last, mut after, mut present) = (last.min(replayed.last), first.previous(), 0);
        while after < last {
            let heads = registry.heads(after, REPLAYED_MAX).await?;
            present += heads.iter().filter(|head| head.sequence <= last).count() as u64;
            after = heads.last().map_or(last, |head| head.sequence);
        }
        let events = last.next().get().saturating_sub(first.get() + present);
        if events > 0 {
            registry
                .trim(
                    Sequence::ZERO,
                    vec![Gap { subscriber, first, last, events, at: OffsetDateTime::now_utc() }],
                )
                .await?;
        }
    }
    Ok(())
}
