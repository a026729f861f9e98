//! Whether a webhook is failing, and why. Only the core whose turn it is knows that.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Path, State};
use axum::routing::get;
use axum::{Extension, Json, Router};
use gossamer_events::SubscriberName;
use gossamer_registry::LettersFilter;
use gossamer_server_access::access::Principal;
use gossamer_server_api::api::calls;
use gossamer_server_api::{Fields, api};
use gossamer_server_resources::resources::{Kind, Resources};
use http::StatusCode;
use tokio::time::timeout;

use super::{attempts, failed};
use crate::http::admin::resources::problem;
use crate::http::admin::{Admin, other_cores};
use crate::http::handler::{Serve as _, boxed};
use crate::http::problem::Problem;

/// Served only to other cores.
const OUTAGES: &str = "/api/v1/sink-outages";

/// Short, because a core answers from memory.
pub(super) const ANSWER_MAX: Duration = Duration::from_secs(2);

/// As many as a team's webhook keeps.
pub(super) const LETTERS_READ: usize = 1_000;

type Outages = BTreeMap<SubscriberName, String>;

pub(in crate::http) fn for_users(admin: &Arc<Admin>, resources: &Arc<Resources>) -> Router {
    let state = (Arc::clone(admin), Arc::clone(resources));
    Router::new()
        .serve(calls::WEBHOOK_STATUS, &state, status)
        .serve(calls::WEBHOOK_DELIVERIES, &state, attempts::list)
        .serve(calls::REPEAT_DELIVERY, &state, attempts::repeat)
        .with_state(())
}

pub(in crate::http) fn for_cores(admin: &Arc<Admin>) -> Router {
    Router::new()
        .route(OUTAGES, get(boxed(admin, tell)))
        .route(&format!("{}/{{sink}}", attempts::OF_CORE), get(boxed(admin, attempts::tell)))
        .with_state(())
}

/// Those of this core's configured sinks, and of the catalog's webhooks at any core.
pub(in crate::http::admin) async fn outages(admin: &Admin) -> Outages {
    let mut outages = admin.events.sinks.outages();
    let stored = admin.events.sinks.stored_names();
    if !stored.is_empty() {
        let (everywhere, _) = at_all_cores(admin).await;
        outages.retain(|name, _| !stored.contains(name));
        outages.extend(everywhere.into_iter().filter(|(name, _)| stored.contains(name)));
    }
    outages
}

async fn tell(State(admin): State<Arc<Admin>>) -> Json<Outages> {
    Json(at_this_core(&admin).await)
}

async fn at_this_core(admin: &Admin) -> Outages {
    // Unlike a sink, delivery forgets its errors when the turn goes to another core.
    let last_errors = admin.events.fanout.last_errors().await;
    let mut outages = admin.events.sinks.outages();
    outages.retain(|name, _| last_errors.contains_key(name));
    outages
}

/// Also returns whether a core has not answered.
async fn at_all_cores(admin: &Admin) -> (Outages, bool) {
    let mut outages = at_this_core(admin).await;
    let Ok(answers) = timeout(ANSWER_MAX, other_cores::read::<Outages>(&admin.cluster, OUTAGES)).await else {
        return (outages, true);
    };
    outages.extend(answers.found.into_iter().flatten());
    (outages, !answers.unheard.is_empty())
}

/// For those who may read the webhook.
async fn status(
    State((admin, resources)): State<(Arc<Admin>, Arc<Resources>)>,
    Extension(by): Extension<Principal>,
    Path(name): Path<String>,
) -> Result<Json<api::WebhookStatus>, Problem> {
    let (subscriber, obstacle) = find(&resources, &by, &name).await?;
    let registry = &admin.gateway.registry;
    let counts = registry.letter_counts().await.map_err(|error| failed(&error))?;
    let parked =
        LettersFilter { subscriber: Some(subscriber.clone()), parked: true, ..LettersFilter::default() };
    let mut letters = registry.letters(&parked, LETTERS_READ).await.map_err(|error| failed(&error))?.items;
    let (mut outages, is_incomplete) = at_all_cores(&admin).await;
    let status = Fields::<api::WebhookStatus> {
        subscriber: subscriber.to_string(),
        failure: obstacle.or(outages.remove(&subscriber)),
        dead: counts.iter().find(|count| count.subscriber == subscriber).map_or(0, |count| count.parked),
        dead_reason: letters.pop().map(|letter| letter.reason),
        is_incomplete,
    };
    Ok(Json(status.build()))
}

/// The subscriber behind a webhook that the caller may read, and why nothing may be sent to it.
pub(super) async fn find(
    resources: &Resources,
    by: &Principal,
    name: &str,
) -> Result<(SubscriberName, Option<String>), Problem> {
    resources.get(by, Kind::Webhook, name).await.map_err(|error| problem(by, error))?;
    Ok(match resources.in_force().webhook(name) {
        Some(stored) => (stored.config.name.subscriber(), stored.obstacle),
        None => {
            let unusable = |_| {
                Problem::new(StatusCode::CONFLICT, "this core cannot use the webhook: run `gossamer doctor`")
            };
            (format!("sink:{name}").parse().map_err(unusable)?, None)
        }
    })
}
