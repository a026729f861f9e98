//! Answers the STOP for an owner that is gone, once the events that it left unhandled are due again.

use std::sync::Arc;

use gossamer_events::delivery::{Failure, Input};
use gossamer_events::{EventLog, Holding, Lane, Owner, SubscriberName, owners};

use super::{CoreInput, Dispatcher};
use crate::fanout::destinations::Destinations;
use crate::fanout::job::JobResult;
use crate::fanout::transport::Transport;

/// The holdings of one instance that wait for its backlog to be made due.
#[derive(Default)]
pub(super) struct Succession {
    holdings: Vec<Holding>,
    has_begun: bool,
    /// The instance came back after it had begun, and was sent events that it does not cover.
    is_outdated: bool,
}

impl<L: EventLog, D: Destinations, T: Transport> Dispatcher<L, D, T> {
    pub(super) fn stop_gone(&mut self, holding: Holding, gone: Owner) {
        self.successions.entry((holding.subscriber.clone(), gone)).or_default().holdings.push(holding);
    }

    /// A succession begins when no delivery to the instance is in flight, so that its backlog is complete.
    pub(super) fn begin_successions(&mut self) {
        let waiting = self.successions.iter().filter(|(_, succession)| !succession.has_begun);
        for (subscriber, gone) in waiting.map(|(key, _)| key.clone()).collect::<Vec<_>>() {
            if !self.is_gone(&subscriber, gone) {
                self.succeeded(subscriber, gone, Vec::new(), false);
            } else if !self
                .released
                .iter()
                .any(|(lane, owner)| lane.subscriber == subscriber && *owner == gone)
            {
                self.begin_succession(subscriber, gone);
            }
        }
    }

    fn begin_succession(&mut self, subscriber: SubscriberName, gone: Owner) {
        self.successions.entry((subscriber.clone(), gone)).or_default().has_begun = true;
        let passed = self.core.passed(&subscriber);
        let broken_off = JobResult::Succeeded {
            subscriber: subscriber.clone(),
            gone,
            lanes: Vec::new(),
            is_complete: false,
        };
        let job = self.context.clone().succeed(subscriber, gone, passed, Arc::clone(&self.current));
        self.send(broken_off, job);
    }

    pub(super) fn succeeded(
        &mut self,
        subscriber: SubscriberName,
        gone: Owner,
        lanes: Vec<Lane>,
        is_complete: bool,
    ) {
        lanes.into_iter().for_each(|lane| self.enqueue(Input::RedrivenIn { lane }));
        let Some(succession) = self.successions.remove(&(subscriber, gone)) else { return };
        for holding in succession.holdings {
            let answer = if is_complete && !succession.is_outdated {
                owners::Input::Stopped { holding }
            } else {
                owners::Input::Failed { holding, failure: Failure::Unreachable }
            };
            self.inputs.push_back(CoreInput::Owners(answer));
        }
    }

    /// Notes that a delivery goes to this instance.
    pub(super) fn note_release(&mut self, lane: &Lane, owner: Owner) {
        self.released.insert(lane.clone(), owner);
        if let Some(succession) = self.successions.get_mut(&(lane.subscriber.clone(), owner)) {
            succession.is_outdated = succession.has_begun;
        }
    }
}
