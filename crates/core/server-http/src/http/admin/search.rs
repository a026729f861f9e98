//! `/api/v1/search`: repositories, packages, files, tags and digests, for everybody within their rights.
//!
//! Each core has the names in memory, which needs no migration and adds nothing to a push. A search first reads what is
//! new, and looks up each match in the catalog, so it sees the pushes and deletes of all cores at once.

mod found;
mod index;
mod items;
mod lines;
mod run;
#[cfg(test)]
mod tests;
mod words;

use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::{Extension, Json};
use gossamer_node::Chain;
use gossamer_registry::Error;
use gossamer_server_access::access::Principal;
use gossamer_server_api::{Fields, api};
use http::header::HOST;
use http::{HeaderMap, StatusCode, Uri};
use tokio::sync::Mutex;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::Admin;
use super::content::{failed, may_browse};
use super::input::{QueryOf, bad, query};
use crate::http::problem::Problem;
use found::Found;
use index::Index;
use words::Query;

const LIMIT: usize = 20;
const LIMIT_MAX: usize = 500;

/// How long a search waits for those before it.
const WAIT_MAX: Duration = Duration::from_secs(30);

/// How often new names are read while nobody searches.
const PAUSE: Duration = Duration::from_secs(5);

/// One search runs at a time.
#[derive(Default)]
pub(super) struct Search {
    index: Mutex<Index>,
    /// Visitors queue here first, so that a user waits for at most one of them.
    visitors: Mutex<()>,
}

pub(super) async fn answer(
    State(admin): State<Arc<Admin>>,
    Extension(principal): Extension<Principal>,
    uri: Uri,
    headers: HeaderMap,
    wanted: QueryOf<api::SearchQuery>,
) -> Result<Json<api::SearchResults>, Problem> {
    may_browse(&admin, &principal).await?;
    let Fields::<api::SearchQuery> { words, kind, limit } = query(wanted)?.into();
    let host = uri.host().or_else(|| headers.get(HOST)?.to_str().ok());
    let words = Query::parse(&words, host).map_err(bad)?;
    let kind = kind.as_deref().map(items::Kind::parse).transpose().map_err(bad)?;
    let limit = limit.unwrap_or(LIMIT);
    if !(1..=LIMIT_MAX).contains(&limit) {
        return Err(bad(format!("limit: it must be from 1 to {LIMIT_MAX}")));
    }
    let turn = async {
        let visitor =
            if principal.is_anonymous() { Some(admin.events.search.visitors.lock().await) } else { None };
        (visitor, admin.events.search.index.lock().await)
    };
    let Ok((_visitor, mut index)) = timeout(WAIT_MAX, turn).await else {
        return Err(Problem::new(
            StatusCode::SERVICE_UNAVAILABLE,
            "the core is busy with other searches; try again",
        ));
    };
    let found = run::search(&admin, &principal, &mut index, &words, Found::new(kind, limit)).await;
    Ok(Json(found.map_err(|error| failed(&error))?.finish()))
}

/// Reads the names before anyone searches for them, until `closing` is cancelled.
pub async fn keep_current(admin: Arc<Admin>, closing: CancellationToken) {
    let work = async {
        loop {
            sleep(PAUSE).await;
            if let Err(error) = read_new(&admin).await {
                // A search meets the same error, and reports it.
                gossamer_server_base::debug!(error = %Chain(&error), "Cannot read names for the search");
            }
        }
    };
    closing.run_until_cancelled(work).await;
}

async fn read_new(admin: &Admin) -> Result<(), Error> {
    let index = &admin.events.search.index;
    index.lock().await.refresh(admin).await?;
    let behind = index.lock().await.behind();
    for stored in behind {
        // Searches have their turn between two blocks.
        while index.lock().await.read_block(&admin.gateway.registry, &stored).await? {}
    }
    Ok(())
}
