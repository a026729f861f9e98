//! Finds repositories, packages, files, tags and digests, for everybody within their rights.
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

use gossamer_node::Chain;
use gossamer_registry::Error;
use gossamer_server_access::access::Principal;
use gossamer_server_api::api;
use gossamer_server_gateway::gateway::Gateway;
use gossamer_server_gateway::responses::problem::Problem;
use http::StatusCode;
use tokio::sync::Mutex;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::content::failed;
use found::Found;
use index::Index;
pub use items::Kind;
pub use words::Query;

/// How long a search waits for those before it.
const WAIT_MAX: Duration = Duration::from_secs(30);

/// How often new names are read while nobody searches.
const PAUSE: Duration = Duration::from_secs(5);

/// The search of one core, with its index. One search runs at a time.
pub struct Search {
    pub gateway: Arc<Gateway>,
    index: Mutex<Index>,
    /// Visitors queue here first, so that a user waits for at most one of them.
    visitors: Mutex<()>,
}

impl Search {
    /// The index is empty until somebody searches, or [`keep_current`](Self::keep_current) runs.
    pub fn new(gateway: Arc<Gateway>) -> Arc<Self> {
        Arc::new(Self { gateway, index: Mutex::default(), visitors: Mutex::default() })
    }

    /// The best matches that `principal` may pull, of one kind or of all.
    pub async fn find(
        &self,
        principal: &Principal,
        query: &Query,
        kind: Option<Kind>,
        limit: usize,
    ) -> Result<api::SearchResults, Problem> {
        let turn = async {
            let visitor = if principal.is_anonymous() { Some(self.visitors.lock().await) } else { None };
            (visitor, self.index.lock().await)
        };
        let Ok((_visitor, mut index)) = timeout(WAIT_MAX, turn).await else {
            return Err(Problem::new(
                StatusCode::SERVICE_UNAVAILABLE,
                "the core is busy with other searches; try again",
            ));
        };
        let found = run::search(&self.gateway, principal, &mut index, query, Found::new(kind, limit)).await;
        Ok(found.map_err(|error| failed(&error))?.finish())
    }

    /// Reads the names before anyone searches for them, until `closing` is cancelled.
    pub async fn keep_current(self: Arc<Self>, closing: CancellationToken) {
        let work = async {
            loop {
                sleep(PAUSE).await;
                if let Err(error) = self.read_new().await {
                    // A search meets the same error, and reports it.
                    gossamer_server_base::debug!(error = %Chain(&error), "Cannot read names for the search");
                }
            }
        };
        closing.run_until_cancelled(work).await;
    }

    async fn read_new(&self) -> Result<(), Error> {
        self.index.lock().await.refresh(&self.gateway).await?;
        let behind = self.index.lock().await.behind();
        for stored in behind {
            // Searches have their turn between two blocks.
            while self.index.lock().await.read_block(&self.gateway.registry, &stored).await? {}
        }
        Ok(())
    }
}
