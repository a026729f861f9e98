//! `/api/v1/last-sync`: how the upstream of a cached repository has last answered this core.

use std::sync::Arc;

use axum::extract::State;
use axum::{Extension, Json};
use gossamer_egress::Contact;
use gossamer_oci::RepositoryName;
use gossamer_server_access::access::{Action, Missing, Principal};
use gossamer_server_api::{Fields, api};
use gossamer_server_cache::cache::Caches;

use super::Admin;
use super::input::{QueryOf, field, query};
use crate::http::problem::Problem;

pub(super) async fn show(
    State(admin): State<Arc<Admin>>,
    Extension(principal): Extension<Principal>,
    caches: Option<Extension<Caches>>,
    wanted: QueryOf<api::LastSyncQuery>,
) -> Result<Json<api::LastSync>, Problem> {
    let repository: RepositoryName = field("repository", &query(wanted)?.repository)?;
    if !admin.gateway.access.may_on_whole(&principal, Action::Pull, &repository).await {
        return Err(Problem::missing(&Missing::new(&principal, Action::Pull, Some(&repository))));
    }
    let contact = caches.and_then(|caches| caches.last_contact(&repository));
    let sync_status = contact.map(|Contact { success_time, error_time, sync_error }| {
        Fields::<api::CacheStatus> { success_time, error_time, sync_error }.build()
    });
    Ok(Json(Fields::<api::LastSync> { sync_status }.build()))
}
