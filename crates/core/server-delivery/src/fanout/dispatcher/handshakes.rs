//! Sends nothing to an instance before its handshake, and starts again when the log may have gone back in time.

use std::sync::Arc;

use gossamer_events::delivery::{Delivery, Failure};
use gossamer_events::owners::{self, Output, Owners};
use gossamer_events::{EventLog, Owner, SubscriberName};
use gossamer_server_base::{debug, info, warn};
use gossamer_server_routing::directory::Instance;
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep};

use super::{CoreInput, Dispatcher, HOLDINGS_KEPT, REMIND_AFTER, Stopping};
use crate::fanout::destinations::{Destinations, seat};
use crate::fanout::job::{HandshakeOutcome, JobContext, JobResult, warn_log};
use crate::fanout::transport::Transport;
use crate::fanout::turns::Turns;

/// The handshake with one run of an instance.
pub(super) struct Handshake {
    instance: Instance,
    state: State,
}

enum State {
    /// With the job, and the steps of the ownership core that wait for it.
    Running(AbortHandle, Vec<Output>),
    Done,
}

impl<L: EventLog, D: Destinations, T: Transport> Dispatcher<L, D, T> {
    /// Begins the handshakes that are missing. They do not wait for an event: lists must be right without one.
    pub(super) fn begin_handshakes(&mut self, subscriber: &SubscriberName) {
        let Some(known) = self.subscribers.get_mut(subscriber) else { return };
        let instances = known.instances.clone();
        let is_wanted = known.is_started && known.is_attached && self.stopping == Stopping::No;
        known.handshakes.retain(|_, one| match &one.state {
            _ if instances.contains(&one.instance) => true,
            State::Done => false,
            // It ends as failed, which answers the steps that wait for it.
            State::Running(job, _) => {
                job.abort();
                true
            }
        });
        self.context.receipts.trim();
        if is_wanted {
            instances.iter().for_each(|instance| self.begin_handshake(subscriber, seat(instance).owner));
        }
    }

    fn begin_handshake(&mut self, subscriber: &SubscriberName, owner: Owner) {
        let Some(known) =
            self.subscribers.get(subscriber).filter(|known| !known.handshakes.contains_key(&owner))
        else {
            return;
        };
        let Some(instance) = known.instances.iter().find(|instance| seat(instance).owner == owner).cloned()
        else {
            return;
        };
        let outcome = HandshakeOutcome { result: Err(Failure::Unreachable), has_recovered: false };
        let broken_off = JobResult::Handshake { subscriber: subscriber.clone(), owner, outcome };
        let job = self
            .spawn(broken_off, self.context.clone().handshake(instance.clone(), Arc::clone(&self.current)));
        if let Some(known) = self.subscribers.get_mut(subscriber) {
            known.handshakes.insert(owner, Handshake { instance, state: State::Running(job, Vec::new()) });
        }
    }

    /// Returns the step unless it has to wait for a handshake.
    pub(super) fn after_handshake(&mut self, output: Output) -> Option<Output> {
        let (subscriber, owner) = match &output {
            Output::Stop { holding, seat, .. } | Output::Start { holding, seat, .. } => {
                (&holding.subscriber, seat.owner)
            }
            Output::Claim { holding, owner, .. } => (&holding.subscriber, *owner),
            Output::Release { lane, seat, .. } => (&lane.subscriber, seat.owner),
            Output::Find { .. } | Output::Return { .. } | Output::Refuse { .. } | Output::Remind => {
                return Some(output);
            }
        };
        self.begin_handshake(subscriber, owner);
        let handshake =
            self.subscribers.get_mut(subscriber).and_then(|known| known.handshakes.get_mut(&owner));
        match handshake.map(|handshake| &mut handshake.state) {
            Some(State::Running(_, waiting)) => {
                waiting.push(output);
                None
            }
            Some(State::Done) | None => Some(output), // without a handshake, it has left
        }
    }

    pub(super) fn handshake_ended(
        &mut self,
        subscriber: SubscriberName,
        owner: Owner,
        outcome: HandshakeOutcome,
    ) {
        let Some(known) = self.subscribers.get_mut(&subscriber) else { return };
        let Some(Handshake { instance, state: State::Running(_, waiting) }) = known.handshakes.remove(&owner)
        else {
            return;
        };
        known.has_recovered |= outcome.has_recovered;
        match outcome.result {
            Ok(()) => {
                known.handshakes.insert(owner, Handshake { instance, state: State::Done });
                if std::mem::take(&mut known.has_recovered) && self.stopping == Stopping::No {
                    return self.start_again(subscriber);
                }
                self.begin_handshakes(&subscriber); // the instance may have restarted meanwhile
                waiting.into_iter().for_each(|output| self.perform_ownership(output));
            }
            Err(failure) => {
                if failure == Failure::Unreachable {
                    debug!(%subscriber, instance = %owner, "No handshake with an instance, will try again");
                } else {
                    warn!(%subscriber, instance = %owner, ?failure, "A handshake failed, will try again");
                }
                self.remind.get_or_insert_with(|| Instant::now() + REMIND_AFTER);
                waiting.into_iter().for_each(|output| self.fail(output));
            }
        }
    }

    /// A subscriber that starts reads its due letters first, so they come before the events that were waiting.
    pub(super) fn start_again(&mut self, subscriber: SubscriberName) {
        let Some(known) = self.subscribers.get_mut(&subscriber) else { return };
        let mut done = std::mem::take(&mut known.handshakes);
        done.retain(|_, one| matches!(one.state, State::Done));
        self.end(subscriber.clone());
        if let Some(known) = self.subscribers.get_mut(&subscriber) {
            known.handshakes = done;
        }
        self.start(subscriber);
    }

    fn fail(&mut self, output: Output) {
        let failure = Failure::Unreachable;
        match output {
            Output::Stop { holding, .. } | Output::Claim { holding, .. } | Output::Start { holding, .. } => {
                self.inputs.push_back(CoreInput::Owners(owners::Input::Failed { holding, failure }));
            }
            Output::Release { lane, sequence, .. } => {
                self.inputs.push_back(CoreInput::Owners(owners::Input::Done { lane: lane.clone() }));
                self.perform_ownership(Output::Refuse { lane, sequence, failure });
            }
            Output::Find { .. } | Output::Return { .. } | Output::Refuse { .. } | Output::Remind => {}
        }
    }

    /// An instance that denies what it was told may be a restored one that looks like its predecessor.
    pub(super) fn repeat_handshake(&mut self, subscriber: &SubscriberName, owner: Owner) {
        if let Some(known) = self.subscribers.get_mut(subscriber) {
            known.handshakes.retain(|of, one| *of != owner || matches!(one.state, State::Running(..)));
        }
    }

    /// Drops all that was read from the log, and goes on from what it has now.
    pub(super) async fn resume(&mut self) {
        info!("Delivery starts again from the cursors in the catalog");
        self.jobs.shutdown().await;
        let subscribers: Vec<_> = self.subscribers.keys().cloned().collect();
        subscribers.into_iter().for_each(|subscriber| self.end(subscriber));
        self.subscribers.clear();
        self.awaited.clear();
        self.inputs.clear();
        self.is_aging = false;
        self.is_writing_cursors = false;
        self.core = Delivery::new(self.delivery.clone(), rand::make_rng());
        self.owners = Owners::new(HOLDINGS_KEPT);
        self.turns = self.context.log.is_shared().then(Turns::default);
        let JobContext { log, transport, may_pull, .. } = self.context.clone();
        self.context = JobContext::new(log, transport, may_pull);
        while let Err(error) = self.context.log.resume().await {
            warn_log(&error, "resume delivery");
            sleep(REMIND_AFTER).await;
        }
        self.begin();
    }
}
