//! Dead letters: events that a subscriber did not accept.

use std::sync::Arc;

use axum::extract::State;
use axum::{Extension, Json};
use gossamer_events::{Sequence, SubscriberName};
use gossamer_registry::{LetterCount, LettersFilter};
use gossamer_server_api::{Fields, api};
use gossamer_server_base::info;
use serde::Deserialize;

use super::types::letter;
use super::{failed, somebody};
use crate::http::admin::Admin;
use crate::http::admin::input::{BodyOf, QueryOf, bad, body, field, query};
use crate::http::logs::Change;
use crate::http::problem::Problem;

/// The default number of letters per page.
const LIMIT_DEFAULT: usize = 100;

/// The position of a letter in the order of letters: `<subscriber>/<sequence>`.
#[derive(Debug, Deserialize)]
#[serde(try_from = "String")]
struct Place(SubscriberName, Sequence);

pub(super) async fn list(
    State(admin): State<Arc<Admin>>,
    wanted: QueryOf<api::LettersQuery>,
) -> Result<Json<api::Letters>, Problem> {
    let Fields::<api::LettersQuery> { subscriber, repository, sequence, after, limit } =
        query(wanted)?.into();
    let (subscriber, repository): (Option<SubscriberName>, _) =
        (field("subscriber", &subscriber)?, field("repository", &repository)?);
    let after: Option<Place> = field("after", &after)?;
    somebody(&admin, subscriber.as_ref()).await?;
    let filter = LettersFilter {
        subscriber,
        repository,
        sequence: sequence.map(Sequence::new),
        parked: true,
        after: after.map(|Place(subscriber, sequence)| (subscriber, sequence)),
    };
    let found = admin.gateway.registry.letters(&filter, limit.unwrap_or(LIMIT_DEFAULT)).await;
    let listing = found.map_err(|error| failed(&error))?;
    let next = listing.items.last().filter(|_| listing.more);
    let next = next.map(|last| format!("{}/{}", last.lane.subscriber, last.sequence));
    let letters: Vec<_> = listing.items.iter().map(letter).collect();
    Ok(Json(Fields::<api::Letters> { letters, next }.build()))
}

pub(super) async fn redrive(
    State(admin): State<Arc<Admin>>,
    chosen: BodyOf<api::ChosenLetters>,
) -> Result<(Extension<Change>, Json<api::Redriven>), Problem> {
    let chosen = body(chosen)?;
    let filter = filter(&chosen)?;
    somebody(&admin, filter.subscriber.as_ref()).await?;
    let registry = &admin.gateway.registry;
    let redriven = registry.redrive(&filter).await.map_err(|error| failed(&error))?;
    info!(?filter, redriven, "Dead letters will be delivered again");
    let counts = registry.letter_counts().await.map_err(|error| failed(&error))?;
    for LetterCount { subscriber, due, .. } in counts {
        if due > 0 && filter.subscriber.as_ref().is_none_or(|wanted| *wanted == subscriber) {
            admin.events.fanout.redriven(subscriber).await;
        }
    }
    Ok((Extension(Change::of(&chosen)), Json(Fields::<api::Redriven> { redriven }.build())))
}

pub(super) async fn drop(
    State(admin): State<Arc<Admin>>,
    chosen: BodyOf<api::ChosenLetters>,
) -> Result<(Extension<Change>, Json<api::Dropped>), Problem> {
    let chosen = body(chosen)?;
    let filter = filter(&chosen)?;
    somebody(&admin, filter.subscriber.as_ref()).await?;
    let dropped = admin.gateway.registry.drop_letters(&filter).await.map_err(|error| failed(&error))?;
    info!(?filter, dropped, "Dead letters were dropped");
    Ok((Extension(Change::of(&chosen)), Json(Fields::<api::Dropped> { dropped }.build())))
}

fn filter(chosen: &api::ChosenLetters) -> Result<LettersFilter, Problem> {
    let Fields::<api::ChosenLetters> { subscriber, all, repository, sequence } = chosen.clone().into();
    let subscriber: Option<SubscriberName> = field("subscriber", &subscriber)?;
    let repository = field("repository", &repository)?;
    if subscriber.is_some() == all {
        return Err(bad("give either subscriber or all"));
    }
    let sequence = sequence.map(Sequence::new);
    Ok(LettersFilter { subscriber, repository, sequence, parked: true, after: None })
}

// === impl Place ===

impl TryFrom<String> for Place {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let place = text.rsplit_once('/').and_then(|(subscriber, sequence)| {
            Some(Self(subscriber.parse().ok()?, Sequence::new(sequence.parse().ok()?)))
        });
        place.ok_or_else(|| {
            format!("{text:?} is not a position in the letters: expected <subscriber>/<sequence>")
        })
    }
}
