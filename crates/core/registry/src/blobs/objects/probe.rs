//! Checks that the bucket can be written.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use object_store::{ObjectStoreExt, PutPayload};
use tokio::time::Instant;
use tracing::warn;

use super::failure::reason;
use super::{Objects, failed};
use crate::Error;
use crate::outage::{Outage, Reason, describe};

/// Written and removed. All cores use one name, so that nothing piles up where removals fail.
const PROBE: &str = "ready.probe";

/// When the probe was last written, unless a request has failed since.
#[derive(Debug, Default)]
pub(super) struct LastWrite(Mutex<Option<Instant>>);

impl LastWrite {
    pub(super) fn forget(&self) {
        *self.lock() = None;
    }

    fn lock(&self) -> MutexGuard<'_, Option<Instant>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Objects {
    pub(crate) async fn probe(&self, write_holds: Duration) -> Result<(), Error> {
        if self.last_write.lock().is_some_and(|at| at.elapsed() < write_holds) {
            return Ok(());
        }
        match self.store().put(&self.path(PROBE), PutPayload::from_static(b"?")).await {
            Ok(_) => {}
            Err(error) if matches!(reason(&error), Reason::Denied | Reason::Failing) => {
                return Err(Outage::bucket(Reason::ReadOnly, describe(&error)).into());
            }
            Err(error) => return Err(failed(error)),
        }
        if let Err(error) = self.remove(vec![PROBE.to_owned()]).await {
            warn!(error = describe(&error), "Cannot remove objects; pushes work, but no space is freed");
        }
        *self.last_write.lock() = Some(Instant::now());
        Ok(())
    }
}
