//! One attempt at one event: calls the handler unless earlier crashes forbid it, and counts a failure or gives the event up.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use gossamer_events::Position;
use gossamer_events::delivery::{FailurePolicy, GivenUp};
use gossamer_oci::RepositoryName;
use gossamer_wire::backlog::split_attempts;
use gossamer_wire::batch::GivenUpEvent;
use gossamer_wire::handshake::split_timeline;
use gossamer_wire::summary;
use metrics::counter;
use tracing::warn;

use super::{Work, now};
use crate::inbox::failed::{Failed, Next};
use crate::inbox::table::{self, Outcome, Pending};
use crate::{Effect, Retry, client, subscribe};

/// How soon a lane notices that the event which it holds was handed back.
const LOOK_AGAIN: Duration = Duration::from_secs(2);

/// Why a lane does not get past an event.
pub(super) enum Halt {
    Failed(Retry),
    /// The handler was not asked.
    Postponed(Duration),
}

type Settled = Result<(Outcome, Effect), Halt>;

impl Work {
    pub(super) async fn attempt(
        &self,
        repository: &RepositoryName,
        pending: Pending,
        recoveries: u64,
    ) -> Settled {
        let position = pending.position;
        let (attempts, given_up) = self.inbox.attempts().begin(repository, position, &pending.failed, now());
        let mut failed = Failed { attempts, ..pending.failed.clone() };
        let next = failed.next(self.failures.policy, self.inbox.crashes.is_recent());
        let answer = tokio::select! {
            biased;
            () = self.inbox.crashes.aborted.cancelled() => return Err(Halt::Postponed(LOOK_AGAIN)),
            () = given_up.cancelled() => None,
            answer = self.carry_out(next, repository, &pending) => answer?,
        };
        self.inbox.attempts().count(
            failed.tally(answer.as_ref().map(Result::is_ok), || inherited(&pending.encoded).unwrap_or(0)),
        );
        match answer {
            // The position may mean another event now.
            _ if self.inbox.recoveries() != recoveries => Err(Halt::Postponed(Duration::ZERO)),
            Some(Ok(_)) if pending.is_rerun => Ok((Outcome::Handled, Effect::none())),
            Some(Ok(effect)) => Ok((Outcome::Handled, effect)),
            Some(Err(retry)) => self.fail(repository, position, failed, retry).await,
            None => {
                if failed.reason.is_empty() {
                    "an operator has given it up".clone_into(&mut failed.reason);
                }
                self.give_up(repository, position, failed).await.ok_or(Halt::Postponed(LOOK_AGAIN))
            }
        }
    }

    /// What the handler says. None if the event is given up without it.
    async fn carry_out(
        &self,
        next: Next,
        repository: &RepositoryName,
        pending: &Pending,
    ) -> Result<Option<Result<Effect, Retry>>, Halt> {
        let handling = self.call_handler(pending);
        match next {
            Next::Handle => {
                self.inbox.crashes.after_suspects().await;
                handling.await.map(Some)
            }
            Next::Isolate => {
                self.inbox.crashes.isolated(handling).await.ok_or(Halt::Postponed(Duration::ZERO))?.map(Some)
            }
            Next::Hold => {
                self.inbox.attempts().hold(repository);
                Err(Halt::Postponed(LOOK_AGAIN))
            }
            Next::GiveUp => Ok(None),
        }
    }

    async fn call_handler(&self, pending: &Pending) -> Result<Result<Effect, Retry>, Halt> {
        let Pending { position, encoded, fences, .. } = pending;
        let (log, event) =
            gossamer_wire::event::decode(encoded).map_err(|error| Halt::Failed(Retry::never(error)))?;
        let received = summary::decode(encoded).unwrap_or_default();
        // A subscriber does not own the repository, and its writes go to others as well.
        let is_subscribed = received.as_ref().is_some_and(|received| received.is_subscribed);
        let fences = if is_subscribed { String::new() } else { fences.clone() };
        let _running = self.inbox.crashes.begin(*position);
        let sequence = event.sequence;
        let handling = client::fenced(fences, async { (self.handler)(log, Arc::new(event)).await });
        let handling = subscribe::summarised(sequence, received.map(|received| received.summary), handling);
        let effect = AssertUnwindSafe(handling).catch_unwind().await;
        Ok(effect.unwrap_or_else(|_| Err(Retry::later(format_args!("handling {position} panicked")))))
    }

    /// An event is tried again until a core has it as a dead letter, and for ever if the plugin's policy is to hold.
    async fn fail(
        &self,
        repository: &RepositoryName,
        position: Position,
        before: Failed,
        mut retry: Retry,
    ) -> Settled {
        let failed =
            Failed { attempts: before.attempts.saturating_add(1), reason: retry.reason.clone(), ..before };
        let FailurePolicy { attempts_max, then, backoff_max, .. } = self.failures.policy;
        if retry.never || attempts_max.is_some_and(|max| failed.attempts >= max.get()) {
            if then == GivenUp::Hold {
                counter!("gossamer_inbox_held_total").increment(1);
                retry.after = Some(backoff_max);
            } else if let Some(settled) = self.give_up(repository, position, failed.clone()).await {
                return Ok(settled);
            }
        }
        // If this fails, the attempt is still counted in memory.
        drop(self.inbox.database.write(move |c| table::note_failed(c, position, &failed)).await);
        Err(Halt::Failed(retry))
    }

    /// None if no core has taken the dead letter.
    async fn give_up(
        &self,
        repository: &RepositoryName,
        position: Position,
        failed: Failed,
    ) -> Option<(Outcome, Effect)> {
        let (Position { log, sequence }, Failed { attempts, reason, .. }) = (position, failed);
        let report =
            GivenUpEvent { log, repository: repository.clone(), sequence, attempts, reason: reason.clone() };
        if let Err(error) = (self.failures.report)(report).await {
            warn!(%position, error = &error as &dyn std::error::Error, "Cannot report a dead letter to any core");
            return None;
        }
        counter!("gossamer_inbox_given_up_total").increment(1);
        warn!(%position, attempts, reason, "An event became a dead letter");
        Some((Outcome::GivenUp, Effect::none()))
    }
}

/// The attempts with which an event came from its former owner.
fn inherited(encoded: &[u8]) -> Option<u32> {
    Some(split_attempts(split_timeline(encoded).ok()?.0).ok()?.1.first()?.attempts)
}
