//! Checks whether the catalog and the bucket can serve requests.

use std::time::Duration;

use futures::TryFutureExt as _;
use tokio::time::timeout;

use crate::outage::{Outage, Reason};
use crate::{Error, Registry};

/// How long a probe waits: longer than the retries of a refused request, so that it can name their reason.
const PROBE_MAX: Duration = Duration::from_secs(8);

impl Registry {
    /// Checks that the catalog answers and, if it is shared, that it accepts writes.
    ///
    /// # Errors
    /// Why it does not; see [`Error::outage`].
    pub async fn probe_catalog(&self) -> Result<(), Error> {
        let probed = timeout(PROBE_MAX, self.query(|catalog| catalog.probe())).await;
        probed.map_err(|_| Outage::database(Reason::Unresponsive, unanswered()))?
    }

    /// The first error with which the database has reported corrupt data since the registry was opened.
    pub fn catalog_damage(&self) -> Option<String> {
        self.inner.catalog.corruption()
    }

    /// Checks that the bucket is this catalog's and can be written; `None` if blobs are files. Stores charge for writes, so a
    /// successful one is trusted for `write_holds`, unless a request has failed since.
    pub async fn probe_bucket(&self, write_holds: Duration) -> Option<Result<(), Error>> {
        let objects = self.inner.objects.as_ref()?;
        let probed = timeout(PROBE_MAX, self.check_store().and_then(|()| objects.probe(write_holds))).await;
        Some(probed.unwrap_or_else(|_| Err(Outage::bucket(Reason::Unresponsive, unanswered()).into())))
    }
}

fn unanswered() -> String {
    format!("no answer within {PROBE_MAX:?}")
}
