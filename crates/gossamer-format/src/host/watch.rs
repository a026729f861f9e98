//! Finds in the background what `doctor` must report although no client asks for it.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::sleep;
use tracing::debug;

use super::Shared;
use super::store::Repository;
use crate::Result;

const FIRST_AFTER: Duration = Duration::from_secs(2);
/// Another instance may have ended what this one reports.
const REPORTED_EVERY: Duration = Duration::from_secs(60);
/// Every so many rounds look at all repositories.
const ROUNDS_PER_SCAN: u64 = 10;

impl Shared {
    pub(super) async fn watch(self: Arc<Self>) {
        sleep(FIRST_AFTER).await;
        for round in 0_u64.. {
            if let Err(error) = self.examine_all(round % ROUNDS_PER_SCAN == 0).await {
                debug!(%error, "Cannot list the repositories for doctor, will try again");
            }
            sleep(REPORTED_EVERY).await;
        }
    }

    async fn examine_all(self: &Arc<Self>, is_scan: bool) -> Result<()> {
        let mut due = self.proxy.with_withdrawn();
        if is_scan {
            due.extend(self.with_settings().await?);
        }
        for repository in due {
            // Its clients meet the same failure, and report it.
            if let Err(error) = self.examine(&repository).await {
                debug!(%repository, %error, "Cannot examine a repository for doctor");
            }
        }
        Ok(())
    }

    async fn examine(self: &Arc<Self>, repository: &Repository) -> Result<()> {
        match self.remote(repository, self.leased_settings(repository).await?).await? {
            Some(remote) => drop(remote.read_withdrawn().await?),
            None => self.proxy.forget(repository.as_str()),
        }
        Ok(())
    }
}
