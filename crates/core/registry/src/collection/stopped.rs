//! Records in the catalog that collection waits for `--force`, so that every core knows it, also after a restart.

use std::sync::PoisonError;

use time::{Duration, OffsetDateTime};
use tracing::warn;

use crate::catalog::Change;
use crate::{Error, Registry};

/// The row of `leases` that lasts while collection waits.
const LEASE: &str = "needs-force";
const LASTS: Duration = Duration::weeks(1_000);

const ELSEWHERE: &str = "the last collection removed nothing, because it would have removed unusually much";

impl Registry {
    /// Like [`Registry::collection_warnings`], for the last collection of any core.
    pub async fn shared_collection_warnings(&self) -> Vec<String> {
        if let Ok(Some(is_stopped)) = self.is_stopped().await {
            let mut reason = self.inner.needs_force.lock().unwrap_or_else(PoisonError::into_inner);
            *reason = is_stopped.then(|| reason.take().unwrap_or_else(|| ELSEWHERE.to_owned()));
            metrics::gauge!("gossamer_registry_collection_needs_force").set(u8::from(is_stopped));
        }
        self.collection_warnings()
    }

    /// A failure must not keep the collection from making room.
    pub(super) async fn record_stopped(&self, is_stopped: bool) {
        if self.is_stopped().await.is_ok_and(|recorded| recorded.unwrap_or(false) == is_stopped) {
            return;
        }
        let ttl = if is_stopped { LASTS } else { Duration::ZERO };
        if let Err(error) =
            self.inner.catalog.apply(Change::Lease { name: LEASE, holder: String::new(), ttl }).await
        {
            warn!(%error, "Cannot record whether collection waits for a confirmation");
        }
    }

    /// None if no stop was ever recorded.
    async fn is_stopped(&self) -> Result<Option<bool>, Error> {
        let end = self.query(|catalog| catalog.lease_end(LEASE)).await?;
        // The margin is for the clock of the database.
        Ok(end.map(|end| end - OffsetDateTime::now_utc() > Duration::WEEK))
    }
}
