//! `/api/v1/webhook-deliveries`: how the latest deliveries of a webhook went, and sending one again.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::extract::{Path, State};
use axum::{Extension, Json};
use gossamer_events::{DeadLetter, LetterCause, Sequence, SubscriberName, owner_key};
use gossamer_registry::{EventsFilter, LettersFilter};
use gossamer_server_access::access::teams::Role;
use gossamer_server_access::access::{Action, Missing, Principal};
use gossamer_server_api::{Fields, api};
use gossamer_server_browse::content::shown_name;
use gossamer_server_delivery::sinks::LastAttempt;
use gossamer_server_resources::resources::Resources;
use http::{Request, StatusCode};
use tokio::time::timeout;

use super::described::Described;
use super::webhooks::{ANSWER_MAX, LETTERS_READ, find};
use super::{Interests, failed};
use crate::http::admin::input::{BodyOf, bad, body, field};
use crate::http::admin::{Admin, other_cores};
use crate::http::logs::Change;
use crate::http::problem::Problem;

/// Served only to other cores.
pub(super) const OF_CORE: &str = "/api/v1/sink-attempts";

/// The most attempts that a list has. It has as many of the events that were given up before those.
const LISTED_MAX: usize = 50;

type Shared = State<(Arc<Admin>, Arc<Resources>)>;

pub(super) async fn tell(
    State(admin): State<Arc<Admin>>,
    Path(sink): Path<String>,
) -> Result<Json<Vec<LastAttempt>>, Problem> {
    Ok(Json(admin.events.sinks.attempts(&field("sink", &sink)?)))
}

/// For those who may read the webhook.
pub(super) async fn list(
    State((admin, resources)): Shared,
    Extension(by): Extension<Principal>,
    Path(name): Path<String>,
) -> Result<Json<api::WebhookDeliveries>, Problem> {
    let (subscriber, _) = find(&resources, &by, &name).await?;
    let (attempts, is_incomplete) = at_all_cores(&admin, &subscriber).await?;
    let parked = LettersFilter { subscriber: Some(subscriber), parked: true, ..LettersFilter::default() };
    let letters = admin.gateway.registry.letters(&parked, LETTERS_READ).await;
    let deliveries = merge(attempts, letters.map_err(|error| failed(&error))?.items);
    Ok(Json(Fields::<api::WebhookDeliveries> { deliveries, is_incomplete }.build()))
}

/// For those who may change the webhook.
pub(super) async fn repeat(
    State((admin, resources)): Shared,
    Extension(by): Extension<Principal>,
    Path(name): Path<String>,
    wanted: BodyOf<api::RepeatDelivery>,
) -> Result<(Extension<Change>, Json<api::Redriven>), Problem> {
    let wanted = body(wanted)?;
    let sequence = Sequence::new(wanted.sequence);
    let (subscriber, _) = find(&resources, &by, &name).await?;
    let access = &admin.gateway.access;
    let is_owner =
        name.split_once('/').is_some_and(|(team, _)| access.role_in(&by, team) == Some(Role::Owner));
    if !is_owner && !access.may_everywhere(&by, Action::Administer).await {
        return Err(Problem::missing(&Missing::new(&by, Action::Administer, None)));
    }
    let registry = &admin.gateway.registry;
    let letter = LettersFilter {
        subscriber: Some(subscriber.clone()),
        sequence: Some(sequence),
        parked: true,
        ..LettersFilter::default()
    };
    let mut redriven = registry.redrive(&letter).await.map_err(|error| failed(&error))?;
    if redriven == 0 {
        redriven = replay(&admin, &subscriber, sequence).await?;
    }
    admin.events.fanout.redriven(subscriber).await;
    Ok((Extension(Change::of(&wanted)), Json(Fields::<api::Redriven> { redriven }.build())))
}

/// The answer does not tell an event of another team from one that does not exist.
async fn replay(admin: &Admin, subscriber: &SubscriberName, sequence: Sequence) -> Result<u64, Problem> {
    let registry = &admin.gateway.registry;
    let from = EventsFilter { from: Some(sequence.previous()), ..EventsFilter::default() };
    let listed = registry.list_events(&from, 1).await.map_err(|error| failed(&error))?;
    let missing = || {
        let detail = format!("the log no longer has the event {sequence}, or it is not for this webhook");
        Problem::new(StatusCode::NOT_FOUND, detail)
    };
    let listed = listed.items.into_iter().find(|item| item.sequence == sequence).ok_or_else(missing)?;
    let interests = Interests::now(admin);
    let (described, _) =
        Described::read(registry, &interests.snapshot, listed).await.map_err(|error| failed(&error))?;
    let is_taken = interests.takes(subscriber, &described);
    let event =
        described.listed.event.filter(|event| is_taken && interests.is_for(subscriber, &event.head()));
    let event = event.ok_or_else(missing)?;
    let due = registry.make_due(subscriber, vec![(event.repository, sequence)], LetterCause::Replay);
    due.await.map_err(|error| failed(&error))
}

/// Also returns whether a core has not answered. The turn to deliver passes from core to core.
async fn at_all_cores(
    admin: &Admin,
    subscriber: &SubscriberName,
) -> Result<(Vec<LastAttempt>, bool), Problem> {
    let mut attempts = admin.events.sinks.attempts(subscriber);
    let (head, ()) = Request::get(format!("{OF_CORE}/{subscriber}")).body(()).map_err(bad)?.into_parts();
    let asking = other_cores::ask::<Vec<LastAttempt>>(&admin.cluster, &head);
    let Ok(answers) = timeout(ANSWER_MAX, asking).await else { return Ok((attempts, true)) };
    attempts.extend(answers.found.into_iter().flatten());
    Ok((attempts, !answers.unheard.is_empty()))
}

/// One line for each event, the newest first.
fn merge(mut attempts: Vec<LastAttempt>, letters: Vec<DeadLetter>) -> Vec<api::WebhookDelivery> {
    let mut letters: BTreeMap<_, _> = letters.into_iter().map(|it| (it.sequence.get(), it)).collect();
    attempts.sort_by_key(|it| (it.sequence, -it.time_ms));
    attempts.dedup_by_key(|it| it.sequence);
    attempts.sort_by_key(|it| -it.time_ms);
    let mut deliveries = Vec::new();
    for attempt in attempts.into_iter().take(LISTED_MAX) {
        let outcome = match letters.remove(&attempt.sequence) {
            Some(_) => "given_up",
            None if attempt.is_delivered => "delivered",
            None => "failed",
        };
        deliveries.push(describe(attempt, outcome));
    }
    for DeadLetter { lane, sequence, reason, since, .. } in letters.into_values().rev().take(LISTED_MAX) {
        let attempt = LastAttempt {
            sequence: sequence.get(),
            time_ms: since.unix_timestamp().saturating_mul(1_000),
            answer: reason,
            repository: shown_name(owner_key(&lane.repository)).to_owned(),
            ..LastAttempt::default()
        };
        deliveries.push(describe(attempt, "given_up"));
    }
    deliveries.sort_by_key(|it| -it.time_ms);
    deliveries
}

fn describe(attempt: LastAttempt, outcome: &str) -> api::WebhookDelivery {
    let LastAttempt { sequence, time_ms, status, answer, repository, action, subject, .. } = attempt;
    let outcome = outcome.to_owned();
    Fields::<api::WebhookDelivery> { sequence, time_ms, outcome, status, answer, repository, action, subject }
        .build()
}
