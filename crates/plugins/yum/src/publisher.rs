//! The task that publishes changes, several repositories concurrently.

use std::collections::BTreeMap;
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use axum::http::StatusCode;
use futures::FutureExt as _;
use gossamer_sdk::Code;
use gossamer_sdk::beskar::ApiError;
use gossamer_sdk::reconcile::Reconciler;
use gossamer_sdk::{ClientError, Context};
use tokio::sync::{Notify, watch};
use tokio::task::JoinSet;
use tracing::{Instrument as _, debug, info_span, warn};

use crate::catchup::KnownContent;
use crate::publish::{compare, publish};
use crate::published::PublishError;
use crate::repository::Repository;
use crate::schedule::Schedule;
use crate::signer::{self, Signer};
use crate::table::repositories;

/// Repositories published concurrently: each takes a few megabytes, and one of the database's four readers until the
/// registry has its lists. The other readers are for requests and events.
const PUBLISHED_AT_ONCE: usize = 2;

/// How long an answer waits until clients see its change: less than a core waits for the answer.
const VISIBLE_MAX: Duration = Duration::from_secs(25);

/// A handle to the publisher. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct Publisher {
    changes: Arc<Changes>,
    published: watch::Receiver<Unpublished>,
    context: Context,
}

/// Repositories with the number of their changes since the publisher last looked. Bounded by the number of
/// repositories.
#[derive(Debug, Default)]
struct Changes {
    repositories: Mutex<BTreeMap<Repository, Pending>>,
    notify: Notify,
}

#[derive(Debug, Default)]
struct Pending {
    changes: u32,
    /// Whether a request waits for the publication.
    is_awaited: bool,
}

/// How a publication has ended. One that has failed or was refused is tried again.
#[derive(Clone, Debug)]
enum Outcome {
    Done,
    /// Another instance owns the repository, and publishes it.
    Elsewhere {
        began: Instant,
    },
    Failed,
    Refused(Refusal),
    /// The signing key is missing or unusable.
    NoKey {
        began: Instant,
    },
}

/// The registry does not take the metadata, for a reason that will not pass in a moment, such as a policy.
#[derive(Clone, Debug)]
struct Refusal {
    began: Instant,
    status: StatusCode,
    code: Code,
    reason: String,
}

/// The repositories whose last publication was refused or left to another instance.
type Unpublished = BTreeMap<Repository, Outcome>;

/// The only task, which owns the schedule.
struct Work {
    context: Context,
    reconciler: Reconciler<KnownContent>,
    signer: Signer,
    changes: Arc<Changes>,
    published: watch::Sender<Unpublished>,
    schedule: Schedule,
    running: JoinSet<(Repository, Outcome)>,
}

// === impl Publisher ===

impl Publisher {
    /// Creates the publisher and the task that runs it.
    pub(crate) fn new(
        context: Context,
        reconciler: Reconciler<KnownContent>,
        signer: Signer,
    ) -> (Self, impl Future<Output = ()>) {
        let changes = Arc::new(Changes::default());
        let (sender, published) = watch::channel(Unpublished::new());
        let work = Work {
            context: context.clone(),
            reconciler,
            signer,
            changes: Arc::clone(&changes),
            published: sender,
            schedule: Schedule::default(),
            running: JoinSet::new(),
        };
        (Self { changes, published, context }, work.run())
    }

    /// Reports that a change of a repository is on disk, so that its metadata is published.
    pub(crate) fn changed(&self, repository: Repository) {
        let mut repositories = self.changes.repositories.lock().unwrap_or_else(PoisonError::into_inner);
        let pending = repositories.entry(repository).or_default();
        pending.changes = pending.changes.saturating_add(1);
        drop(repositories);
        self.changes.notify.notify_one();
    }

    /// Waits until clients see everything that is known about a repository now, or the registry refuses that. False if
    /// another instance owns it by now: that one compares it with the registry, and publishes it.
    pub(crate) async fn until_visible(&self, repository: &Repository) -> Result<bool, ApiError> {
        let mut published = self.published.clone();
        let progress = || {
            let name = repository.clone();
            self.context.database.read(move |c| repositories::progress(c, &name))
        };
        // After a restore, a package may be known here and count as no change, although the metadata is lost.
        compare(&self.context, repository).await.map_err(ApiError::internal)?;
        let change = progress().await?.changes;
        let since = now();
        let waiting = async {
            while progress().await?.published < change {
                let last = published.borrow().get(repository).cloned();
                if matches!(last, Some(Outcome::Elsewhere { began }) if began >= since) {
                    return Ok(false);
                }
                if matches!(last, Some(Outcome::NoKey { began }) if began >= since) {
                    return Err(signer::refusal(repository, "the change is stored, but not published"));
                }
                if let Some(Outcome::Refused(Refusal { began, status, code, reason })) = last
                    && began >= since
                {
                    let message =
                        format!("{reason}; the change is stored, but the metadata does not show it yet");
                    return Err(ApiError::ResourceExhausted(ClientError::refusal(status, code, &message)));
                }
                // What was corrected without an event has not been reported. It counts as no change, or one client
                // would look like a burst.
                self.changes
                    .repositories
                    .lock()
                    .unwrap_or_else(PoisonError::into_inner)
                    .entry(repository.clone())
                    .or_default()
                    .is_awaited = true;
                self.changes.notify.notify_one();
                published.changed().await.map_err(|_| ApiError::DeadlineExceeded)?;
            }
            Ok(true)
        };
        tokio::time::timeout(VISIBLE_MAX, waiting).await.unwrap_or(Err(ApiError::DeadlineExceeded))
    }
}

// === impl Work ===

impl Work {
    async fn run(mut self) {
        let behind = self.context.database.read(repositories::behind).await;
        match behind {
            Ok(behind) => behind.into_iter().for_each(|name| self.schedule.changed(name, 1, now())),
            Err(error) => warn!(%error, "Cannot read which metadata is out of date"),
        }
        loop {
            self.start_due();
            tokio::select! {
                () = self.changes.notify.notified() => {}
                Some(ended) = self.running.join_next() => self.finished(ended),
                () = sleep_until(self.schedule.deadline()), if self.running.len() < PUBLISHED_AT_ONCE => {}
            }
            let changes = std::mem::take(
                &mut *self.changes.repositories.lock().unwrap_or_else(PoisonError::into_inner),
            );
            for (repository, Pending { changes, is_awaited }) in changes {
                // The pause after refusals grows beyond what a request waits.
                if is_awaited && self.published.borrow().contains_key(&repository) {
                    self.schedule.hurry(&repository, now());
                }
                self.schedule.changed(repository, changes, now());
            }
        }
    }

    fn start_due(&mut self) {
        while self.running.len() < PUBLISHED_AT_ONCE
            && let Some(repository) = self.schedule.next(now())
        {
            let span = info_span!("publish", %repository);
            let (context, reconciler) = (self.context.clone(), self.reconciler.clone());
            let signer = self.signer.clone();
            let work = async move {
                let bringing = bring_up_to_date(&context, &reconciler, &signer, &repository);
                let publishing = AssertUnwindSafe(bringing);
                let outcome = publishing.catch_unwind().await.unwrap_or(Outcome::Failed);
                (repository, outcome)
            };
            self.running.spawn(work.instrument(span));
        }
    }

    fn finished(&mut self, ended: Result<(Repository, Outcome), tokio::task::JoinError>) {
        match ended {
            Ok((repository, outcome)) => {
                let is_over = matches!(outcome, Outcome::Done | Outcome::Elsewhere { .. });
                self.schedule.finished(&repository, is_over, now());
                self.published.send_modify(|unpublished| match outcome {
                    Outcome::Refused(_) | Outcome::NoKey { .. } | Outcome::Elsewhere { .. } => {
                        drop(unpublished.insert(repository, outcome))
                    }
                    Outcome::Done | Outcome::Failed => drop(unpublished.remove(&repository)),
                });
            }
            Err(error) => warn!(%error, "Publishing ended unexpectedly"),
        }
    }
}

/// Publishes as the owner of the repository.
async fn bring_up_to_date(
    context: &Context,
    reconciler: &Reconciler<KnownContent>,
    signer: &Signer,
    repository: &Repository,
) -> Outcome {
    let began = now();
    let work = async {
        let name = repository.clone();
        if context.database.read(move |c| repositories::is_elsewhere(c, &name)).await? {
            // If it has just come back, `on_start` is about to record that.
            let is_back = context.inbox.owns(repository.content()).await?;
            return Ok(if is_back { Outcome::Done } else { Outcome::Elsewhere { began } });
        }
        if !reconciler.reach(&repository.parts()).await? {
            return Ok(Outcome::Failed); // metadata must not omit existing packages
        }
        compare(context, repository).await?;
        publish(context, signer, repository).await?;
        debug!(took_ms = began.elapsed().as_millis(), "Published");
        Ok(Outcome::Done)
    };
    match context.inbox.as_owner(repository.content(), work).await {
        Ok(Ok(outcome)) => outcome,
        Ok(Err(PublishError::Registry(ClientError::Fenced { message }))) => {
            debug!(message, "Another instance publishes this repository");
            Outcome::Elsewhere { began }
        }
        Ok(Err(error)) => {
            warn!(error = &error as &dyn std::error::Error, "Publishing metadata failed, will retry");
            if let PublishError::Registry(error @ ClientError::Refused { status, .. }) = &error
                && matches!(*status, StatusCode::FORBIDDEN | StatusCode::INSUFFICIENT_STORAGE)
            {
                return Outcome::Refused(Refusal {
                    began,
                    status: *status,
                    code: error.code(),
                    reason: error.reason(),
                });
            }
            if matches!(error, PublishError::Sign(_)) { Outcome::NoKey { began } } else { Outcome::Failed }
        }
        Err(error) => {
            warn!(%error, "Cannot read who owns a repository, will retry");
            Outcome::Failed
        }
    }
}

async fn sleep_until(deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => tokio::time::sleep_until(deadline.into()).await,
        None => std::future::pending().await,
    }
}

fn now() -> Instant {
    tokio::time::Instant::now().into_std()
}
