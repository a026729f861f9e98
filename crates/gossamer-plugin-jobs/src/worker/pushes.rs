//! Records a run for each push that a job is started by.

use std::time::Duration;

use gossamer_sdk::ClientError;
use gossamer_sdk::feed::Page;
use time::OffsetDateTime;
use tokio::time::{Instant, sleep};
use tracing::error;

use super::{RETRY_AFTER, Worker};
use crate::record::Run;
use crate::store::Error;

/// Beyond this many waiting runs, further pushes wait in the event log.
const WAITING_MAX: usize = 10_000;

/// How much of the log the next owner reads again, if no push has started a run.
const SAVE_EVERY: Duration = Duration::from_secs(60);

impl Worker {
    pub(super) fn ask_feed(&mut self) {
        let view = self.project.view.borrow();
        let is_wanted =
            self.page.is_empty() && view.deployment.is_some() && view.history.waiting_count() < WAITING_MAX;
        let Some(cursor) = self.cursor.clone().filter(|_| is_wanted) else { return };
        let (registry, has_failed) = (self.host.context.registry.clone(), view.feed_problem.is_some());
        let page = async move {
            if has_failed {
                sleep(RETRY_AFTER).await;
            }
            registry.feed(Some(&cursor)).await
        };
        self.page.spawn(page);
    }

    pub(super) async fn record_pushes(&mut self, page: Result<Page, ClientError>) -> Result<(), Error> {
        let problem = page.as_ref().err().map(|error| format!("cannot follow pushes: {}", error.reason()));
        self.project.view.send_modify(|view| view.feed_problem = problem);
        let (Ok(page), Some(deployment)) = (page, self.deployment()) else { return Ok(()) };
        let mut must_save =
            page.has_gap || (!page.pushes.is_empty() && self.cursor_saved_at.elapsed() >= SAVE_EVERY);
        for push in &page.pushes {
            for (name, job) in &deployment.jobs {
                let is_for_job = job
                    .spec
                    .on
                    .as_ref()
                    .is_some_and(|on| on.matches(&push.repository, push.media_type.as_ref()));
                if !is_for_job || !job.spec.job.schedule.includes(push.time.to_utc()) {
                    continue;
                }
                let run = Run::new(name, push.time, Some(push.clone()), OffsetDateTime::now_utc());
                if self.project.view.borrow().history.get(name, run.key()).is_none() {
                    self.record(run, None).await?;
                }
                must_save = true;
            }
            self.start_ready().await?;
        }
        self.cursor = Some(page.cursor);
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
