//! Finds in the background what `doctor` must report although no client asks for it.

use std::sync::Arc;
use std::time::Duration;

use gossamer_sdk::Delegation;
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
        for round in (0..ROUNDS_PER_SCAN).cycle() {
            if let Err(error) = self.examine_all(round == 0).await {
                debug!(%error, "Cannot list the repositories for doctor, will try again");
            }
            sleep(REPORTED_EVERY).await;
        }
    }

    async fn examine_all(self: &Arc<Self>, is_scan: bool) -> Result<()> {
        let mut due = self.proxy.with_withdrawn();
        due.extend(self.findings.repositories());
        if is_scan {
            due.extend(self.with_settings().await?);
        }
        for repository in due {
            self.examine(&repository).await;
        }
        Ok(())
    }

    /// Forgets what has depended on a repository's settings, and examines it again.
    pub(super) fn settings_changed(self: &Arc<Self>, repository: &Repository) {
        self.proxy.forget(repository.as_str());

        let this = Arc::clone(self);
        let repository = repository.clone();
        self.context.spawn(Delegation::default().scope(async move {
            this.examine(&repository).await;
            if let Err(error) = this.examine_members(&repository).await {
                debug!(%repository, %error, "Cannot examine the members of a group for doctor");
            }
        }));
    }

    async fn examine(self: &Arc<Self>, repository: &Repository) {
        // Its clients meet the same failure, and report it.
        if let Err(error) = self.examine_upstream(repository).await.and(self.examine_names(repository).await)
        {
            debug!(%repository, %error, "Cannot examine a repository for doctor");
        }
    }

    async fn examine_upstream(self: &Arc<Self>, repository: &Repository) -> Result<()> {
        match self.remote(repository, self.leased_settings(repository).await?).await? {
            Some(remote) => drop(remote.read_withdrawn().await?),
            None => self.proxy.forget(repository.as_str()),
        }
        Ok(())
    }
}
