//! Records a run for each push that a job is started by.

use std::time::Duration;

use gossamer_sdk::ClientError;
use gossamer_sdk::feed::Page;
use time::OffsetDateTime;
use tokio::time::{Instant, sleep};
use tracing::error;

use super::{RETRY_AFTER, Worker};
use crate::deployer::{CheckError, Rights};
use crate::history::starts;
use crate::store::Error;

/// Beyond this many waiting runs, further pushes wait in the event log.
pub(super) const WAITING_MAX: usize = 10_000;

/// How much of the log the next owner reads again, if no push has started a run.
const SAVE_EVERY: Duration = Duration::from_secs(60);

/// A page of the feed, and what the deployer may do where its pushes would start a job.
pub(super) struct CheckedPage {
    page: Page,
    /// No push up to this time follows the page.
    read_until: Option<OffsetDateTime>,
    rights: Result<Rights, CheckError>,
}

impl Worker {
    pub(super) fn ask_feed(&mut self) {
        let is_wanted =
            self.page.is_empty() && self.project.view.borrow().history.waiting_count() < WAITING_MAX;
        let Some(cursor) = self.cursor.clone().filter(|_| is_wanted) else { return };
        let Some((deployment, deployer)) = self.deployment().zip(self.deployer()) else { return };
        let registry = self.host.context.registry.clone();
        let view = self.project.view.borrow();
        let has_failed = view.feed_problem.is_some() || matches!(view.last_check, Some(Err(_)));
        let page = async move {
            if has_failed {
                sleep(RETRY_AFTER).await;
            }
            let page = registry.feed(Some(&cursor)).await?;
            let mut read_until = page.pushes.last().map(|push| push.time);
            let now = OffsetDateTime::now_utc();
            if deployment.has_slots_after_pushes() && registry.feed(None).await?.cursor == page.cursor {
                read_until = Some(now);
            }
            let wanted =
                page.pushes.iter().filter(|push| deployment.jobs.values().any(|job| starts(push, &job.spec)));
            let repositories = wanted.map(|push| push.repository.clone()).collect();
            // Also for an empty page, so that the status tells of a problem before a push meets it.
            let rights = deployer.rights(repositories).await;
            Ok(CheckedPage { page, read_until, rights })
        };
        self.page.spawn(page);
    }

    pub(super) async fn record_pushes(
        &mut self,
        page: Result<CheckedPage, ClientError>,
    ) -> Result<(), Error> {
        let problem = page.as_ref().err().map(|error| format!("cannot follow pushes: {}", error.reason()));
        self.project.view.send_modify(|view| view.feed_problem = problem);
        let Ok(CheckedPage { page, read_until, rights }) = page else { return Ok(()) };
        self.note_check(&rights).await?;
        // The cursor stays, so the same pushes are read again.
        let Some((rights, deployment)) = rights.ok().zip(self.deployment()) else { return Ok(()) };
        let mut must_save =
            page.has_gap || (!page.pushes.is_empty() && self.cursor_saved_at.elapsed() >= SAVE_EVERY);
        for push in page.pushes.iter().filter(|push| rights.may_pull(&push.repository)) {
            let changed =
                self.project.view.borrow().history.pushed(push, &deployment.jobs, OffsetDateTime::now_utc());
            for run in changed {
                self.record(run, None).await?;
            }
            must_save |= deployment.jobs.values().any(|job| starts(push, &job.spec));
            self.start_ready().await?;
        }
        self.cursor = Some(page.cursor);
        if read_until.is_some() {
            self.project.view.send_modify(|view| view.history.feed_read_until = read_until);
        }
        if must_save {
            let mut saved = self.project.view.borrow().saved.clone();
            saved.cursor.clone_from(&self.cursor);
            if page.has_gap {
                error!(project = %self.project.name, "The event log was trimmed or damaged, so pushes may have started no run");
                saved.missed_pushes_at = Some(OffsetDateTime::now_utc());
            }
            self.store.save(&saved, None).await?;
            self.project.view.send_modify(|view| view.saved = saved);
            self.cursor_saved_at = Instant::now();
        }
        Ok(())
    }
}
