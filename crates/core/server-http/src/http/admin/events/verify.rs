//! Checks whether the events in the log are still as they were written.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use gossamer_events::{EventLog, Found, Sequence};
use gossamer_registry::{EventsFilter, ListedEvent, Registry};
use gossamer_server_api::{Fields, api};

use super::failed;
use super::types::{gap, number};
use crate::http::admin::Admin;
use crate::http::admin::input::{BodyOf, body};
use crate::http::problem::Problem;

/// Events that one request reads in full. The response says where to continue.
const VERIFIED_MAX: usize = 1_000;

pub(super) async fn verify(
    State(admin): State<Arc<Admin>>,
    wanted: BodyOf<api::VerifyEvents>,
) -> Result<Json<api::Verified>, Problem> {
    let Fields::<api::VerifyEvents> { after } = body(wanted)?.into();
    let registry = &admin.gateway.registry;
    let filter = EventsFilter { from: Some(Sequence::new(after)), ..EventsFilter::default() };
    let page = registry.list_events(&filter, VERIFIED_MAX).await.map_err(|error| failed(&error))?;
    let next = page.items.last().filter(|_| page.more).map(|item| item.sequence);
    let mut damaged = Vec::new();
    for item in &page.items {
        if let Some(reason) = wrong(registry, item).await? {
            damaged
                .push(Fields::<api::Damage> { sequence: item.sequence.get(), reason, found: None }.build());
        }
    }
    let gaps = registry.gaps().await.map_err(|error| failed(&error))?;
    Ok(Json(
        Fields::<api::Verified> {
            checked: page.items.len(),
            damaged,
            gaps: gaps.iter().map(gap).collect(),
            next: number(next),
        }
        .build(),
    ))
}

/// Returns what is wrong with an event, including its payload.
async fn wrong(registry: &Registry, item: &ListedEvent) -> Result<Option<String>, Problem> {
    let ListedEvent { event: Some(event), damage: None, .. } = item else {
        return Ok(Some(item.damage.clone().unwrap_or_else(|| "cannot read the event".to_owned())));
    };
    match registry.event(&event.repository, item.sequence).await.map_err(|error| failed(&error))? {
        Found::Damaged { reason } => Ok(Some(reason)),
        // The event was trimmed between the two reads.
        Found::Whole(_) | Found::Gone => Ok(None),
    }
}
