//! The subscribers that the dispatcher delivers to: how they appear, change and leave, and whose turn it is.

use std::collections::BTreeMap;
use std::sync::Arc;

use gossamer_events::delivery::{FailurePolicy, Input};
use gossamer_events::subscription::EventsFrom;
use gossamer_events::{Cursors, EventLog, Head, LeaseRequest, Ownership, Sequence, SubscriberName, owners};
use gossamer_server_base::info;
use gossamer_server_routing::directory::Instance;
use tokio::time::Instant;

use super::{CoreInput, Dispatcher, Known, MOVING_MAX, Stopping};
use crate::fanout::backfill::Selection;
use crate::fanout::destinations::{Destinations, seat};
use crate::fanout::job::{JobResult, Wanted};
use crate::fanout::transport::Transport;
use crate::fanout::turns::Changes;
use crate::fanout::{Subscriber, metrics};

/// How many departed instances are remembered: more than leave at any one time.
const DEPARTED_MAX: usize = 256;

impl<L: EventLog, D: Destinations, T: Transport> Dispatcher<L, D, T> {
    /// Tells the delivery core and the ownership core what appeared, changed and left, before anything is routed by the
    /// new snapshot.
    pub(super) fn follow(&mut self) {
        self.current = self.destinations.borrow_and_update().clone();
        let current = self.current.clone();
        self.inputs.push_back(CoreInput::Owners(owners::Input::Changed));
        let receiving: BTreeMap<SubscriberName, _> =
            current.plugins().into_iter().map(|plugin| ((&plugin).into(), plugin)).collect();
        let known: Vec<_> =
            self.subscribers.keys().filter(|name| !self.sinks.contains_key(name)).cloned().collect();
        for name in known {
            let plugin = receiving.get(&name);
            let instances = plugin.map(|plugin| current.instances(plugin)).unwrap_or_default();
            let policy = plugin.and_then(|plugin| current.wanted(plugin).failure);
            self.change(name.clone(), instances, policy);
            if self.has_new_selection(&name)
                && self.subscribers.get(&name).is_some_and(|known| known.is_started)
            {
                self.start_again(name);
            }
        }
        for (name, plugin) in receiving {
            if !self.subscribers.contains_key(&name) {
                let policy = current.wanted(&plugin).failure.unwrap_or(self.policy);
                self.introduce(name, current.instances(&plugin), policy);
            }
        }
    }

    /// Adds a subscriber. It is delivered to from now on, or once it is this core's turn.
    pub(super) fn introduce(
        &mut self,
        name: SubscriberName,
        instances: Vec<Instance>,
        policy: FailurePolicy,
    ) {
        let known = Known {
            is_started: false,
            is_awaited: false,
            appeared_after: (!instances.is_empty()).then_some(self.earlier_head),
            is_attached: false,
            instances,
            handshakes: BTreeMap::new(),
            has_recovered: false,
            selected: None,
            policy,
        };
        self.subscribers.insert(name.clone(), known);
        match self.turns {
            Some(_) => self.ask.reset_immediately(),
            None => self.start(name),
        }
    }

    /// Adds a sink, or replaces the one with its name. Events that wait are then tried at once.
    pub(super) fn set_sink(&mut self, sink: Arc<dyn Subscriber>) {
        let name = sink.name();
        let policy = sink.policy();
        if self.sinks.insert(name.clone(), sink).is_none() {
            return self.introduce(name, Vec::new(), policy);
        }
        self.change(name.clone(), Vec::new(), Some(policy));
        self.attach(&name);
    }

    pub(super) fn remove_sink(&mut self, name: &SubscriberName) {
        self.end(name.clone());
        self.subscribers.remove(name);
        self.sinks.remove(name);
        if let Some(turns) = &mut self.turns {
            turns.forget(name);
        }
    }

    fn change(
        &mut self,
        subscriber: SubscriberName,
        instances: Vec<Instance>,
        policy: Option<FailurePolicy>,
    ) {
        let Some(known) = self.subscribers.get_mut(&subscriber) else { return };
        if let Some(policy) = policy.filter(|policy| *policy != known.policy) {
            known.policy = policy;
            if known.is_started {
                self.inputs.push_back(CoreInput::Delivery(Input::PolicyChanged {
                    subscriber: subscriber.clone(),
                    policy,
                }));
            }
        }
        if known.instances == instances {
            return;
        }
        if !instances.is_empty() {
            known.appeared_after.get_or_insert(self.earlier_head);
        }
        let before = std::mem::replace(&mut known.instances, instances);
        let present: Vec<_> = known.instances.iter().map(|instance| seat(instance).owner).collect();
        let gone = before.into_iter().map(|instance| (seat(&instance).owner, instance));
        self.departed.extend(gone.filter(|(owner, _)| !present.contains(owner)));
        self.departed.retain(|owner, _| !present.contains(owner));
        while self.departed.len() > DEPARTED_MAX {
            self.departed.pop_first();
        }
        if let Some(turns) = &mut self.turns {
            if present.is_empty() {
                turns.out_of_reach(&subscriber);
            }
            self.ask.reset_immediately();
        }
        self.attach(&subscriber);
        self.greet(&subscriber);
        self.survey(subscriber);
    }

    /// Starts a new subscriber whose first instance has appeared, if it is this core's turn.
    fn greet(&mut self, subscriber: &SubscriberName) {
        let may_deliver = self.may_deliver(subscriber);
        if let Some(known) = self.subscribers.get_mut(subscriber)
            && may_deliver
            && std::mem::take(&mut known.is_awaited)
        {
            self.start(subscriber.clone());
        }
    }

    /// Notes that the log does not know the subscriber, which had no instance when the log was asked.
    pub(super) fn wait_for(&mut self, subscriber: &SubscriberName) {
        if let Some(known) = self.subscribers.get_mut(subscriber) {
            known.is_awaited = true;
        }
        self.greet(subscriber);
    }

    /// Drops a subscriber that the log is about to forget. If an instance appears later, the subscriber is new.
    pub(super) fn forget(&mut self, subscriber: SubscriberName) {
        self.end(subscriber.clone());
        if let Some(known) = self.subscribers.get_mut(&subscriber) {
            known.appeared_after = (!known.instances.is_empty()).then_some(self.earlier_head);
        }
        self.wait_for(&subscriber);
    }

    fn is_in_reach(&self, subscriber: &SubscriberName) -> bool {
        let is_served = |known: &Known| !known.instances.is_empty();
        self.sinks.contains_key(subscriber) || self.subscribers.get(subscriber).is_some_and(is_served)
    }

    fn may_deliver(&self, subscriber: &SubscriberName) -> bool {
        let is_our_turn = self.turns.as_ref().is_none_or(|turns| turns.may_deliver(subscriber));
        is_our_turn && self.is_in_reach(subscriber)
    }

    /// Tells the delivery core whether events may be sent to the subscriber now. It is told even if they still may,
    /// because another instance receives them.
    fn attach(&mut self, subscriber: &SubscriberName) {
        let may_deliver = self.may_deliver(subscriber);
        let Some(known) = self.subscribers.get_mut(subscriber).filter(|known| known.is_started) else {
            return;
        };
        known.is_attached = may_deliver;
        self.begin_handshakes(subscriber);
        let subscriber = subscriber.clone();
        self.enqueue(if may_deliver {
            Input::Attached { subscriber }
        } else {
            Input::Detached { subscriber }
        });
    }

    pub(super) fn start(&mut self, subscriber: SubscriberName) {
        if let Some(known) = self.subscribers.get_mut(&subscriber) {
            known.is_awaited = false;
        }
        let context = self.context.clone();
        let is_there = self.is_in_reach(&subscriber);
        let broken_off = JobResult::NotStarted { subscriber: subscriber.clone() };
        if let Some(sink) = self.sinks.get(&subscriber).cloned() {
            let begins_after = sink.begins_after();
            let backfill = sink.wants_backfill().then_some(move |head: &Head| sink.wants(head));
            let wanted = Wanted {
                backfill,
                begins_after,
                new_after: Sequence::ZERO,
                selection: None,
                destinations: self.current.clone(),
            };
            return self.send(broken_off, context.start(subscriber, is_there, wanted));
        }
        let Some(plugin) = subscriber.plugin() else { return };
        let current = self.current.clone();
        let wants_backfill = current.wanted(&plugin).backfill;
        let selection = Selection::of(&*current, &plugin);
        if let Some(known) = self.subscribers.get_mut(&subscriber) {
            known.selected = selection.clone().zip(Some(wants_backfill));
        }
        let new_after = match current.events_from(&plugin) {
            EventsFrom::Log => None,
            EventsFrom::Now => self.subscribers.get(&subscriber).and_then(|known| known.appeared_after),
        };
        let backfill = wants_backfill.then_some(move |head: &Head| current.is_for(&plugin, head));
        let wanted = Wanted {
            backfill,
            begins_after: Sequence::ZERO,
            new_after: new_after.unwrap_or(Sequence::ZERO),
            selection,
            destinations: self.current.clone(),
        };
        self.send(broken_off, context.start(subscriber, is_there, wanted));
    }

    /// Whether a plugin selects other events than when it was started.
    fn has_new_selection(&self, subscriber: &SubscriberName) -> bool {
        let Some(plugin) = subscriber.plugin() else { return false };
        let selected =
            Selection::of(&*self.current, &plugin).zip(Some(self.current.wanted(&plugin).backfill));
        selected.is_some() && self.subscribers.get(subscriber).is_some_and(|known| known.selected != selected)
    }

    pub(super) fn started(&mut self, subscriber: SubscriberName, cursors: Cursors) {
        if self.has_new_selection(&subscriber) {
            return self.start(subscriber);
        }
        let Some(known) = self.subscribers.get_mut(&subscriber) else { return };
        known.is_started = true;
        let policy = known.policy;
        self.enqueue(Input::Started { subscriber: subscriber.clone(), cursors, policy });
        self.attach(&subscriber);
        self.survey(subscriber);
    }

    // === Whose turn it is ===

    pub(super) fn ask_for_turns(&mut self) {
        let now = Instant::now();
        let Some(turns) = &mut self.turns else { return };
        let over = turns.expire(now);
        if self.stopping == Stopping::No && turns.ask(now) {
            let request = |subscriber: &SubscriberName| {
                let in_reach = self.is_in_reach(subscriber);
                LeaseRequest { subscriber: subscriber.clone(), in_reach }
            };
            let requests = self.subscribers.keys().map(request).collect();
            let broken_off = JobResult::Turns { requests: Vec::new(), given: None };
            self.send(broken_off, self.context.clone().take_turns(requests));
        }
        over.into_iter().for_each(|subscriber| self.hand_over(subscriber));
    }

    pub(super) fn take_turns(&mut self, requests: &[LeaseRequest], given: Option<Vec<SubscriberName>>) {
        let Some(turns) = &mut self.turns else { return };
        let Changes { begun, ended, again } = turns.answered(requests, given, Instant::now());
        if again {
            self.ask.reset_immediately();
        }
        ended.into_iter().for_each(|subscriber| self.hand_over(subscriber));
        begun.into_iter().for_each(|subscriber| self.start(subscriber));
        let known: Vec<_> = self.subscribers.keys().cloned().collect();
        known.iter().for_each(|subscriber| self.greet(subscriber));
        let started = self.subscribers.iter().filter(|(_, known)| known.is_started);
        let started: Vec<_> = started.map(|(name, known)| (name.clone(), known.is_attached)).collect();
        for (subscriber, is_attached) in started {
            if self.may_deliver(&subscriber) != is_attached {
                self.attach(&subscriber);
            }
            // Other cores can make letters due, too.
            self.enqueue(Input::Redriven { subscriber });
        }
    }

    /// Stops delivering to a subscriber that another core delivers to, or may soon.
    fn hand_over(&mut self, subscriber: SubscriberName) {
        info!(%subscriber, "Another core delivers the events now");
        self.end(subscriber);
    }

    /// Stops delivering to the subscriber. Jobs in progress end by themselves; their results are ignored.
    pub(super) fn end(&mut self, subscriber: SubscriberName) {
        let Some(known) = self.subscribers.get_mut(&subscriber) else { return };
        (known.is_started, known.is_awaited) = (false, false);
        known.handshakes.clear();
        self.asked.retain(|lane, _| lane.subscriber != subscriber);
        self.unsettled.retain(|lane| lane.subscriber != subscriber);
        self.held.retain(|lane, _| lane.subscriber != subscriber);
        self.last_errors.remove(&subscriber);
        self.surveys.retain(|(name, _)| *name != subscriber);
        self.released.retain(|lane, _| lane.subscriber != subscriber);
        self.successions.retain(|(name, _), _| *name != subscriber);
        self.cursors.remove(&subscriber);
        let mut is_surveying = self.is_surveying;
        self.awaited.retain(|_, job| {
            if job.broken_off.subscriber() != Some(&subscriber) {
                return true;
            }
            if matches!(
                job.broken_off,
                JobResult::NotStarted { .. } | JobResult::Handshake { .. } | JobResult::Succeeded { .. }
            ) {
                job.handle.abort(); // it could go on for long
            }
            is_surveying &= !matches!(job.broken_off, JobResult::Surveyed { .. });
            false
        });
        self.is_surveying = is_surveying;
        metrics::elsewhere(&subscriber);
        self.enqueue(Input::Ended { subscriber: subscriber.clone() });
        self.inputs.push_back(CoreInput::Owners(owners::Input::Ended { subscriber }));
    }

    // === Who owns what ===

    /// Surveys the owners of a subscriber's holdings, because some of these should change owners.
    fn survey(&mut self, subscriber: SubscriberName) {
        let is_started = self.subscribers.get(&subscriber).is_some_and(|known| known.is_started);
        if is_started && !self.sinks.contains_key(&subscriber) {
            self.surveys.retain(|(name, _)| *name != subscriber);
            self.surveys.push_back((subscriber, String::new()));
        }
    }

    pub(super) fn survey_on(&mut self) {
        if self.surveys.is_empty() || self.is_surveying || self.stopping != Stopping::No {
            return;
        }
        // This walks over all holdings.
        let (_, moving) = self.owners.len();
        if moving >= MOVING_MAX {
            return;
        }
        if let Some((subscriber, after)) = self.surveys.pop_front() {
            self.is_surveying = true;
            let found = Vec::new();
            let next = Some(after.clone());
            let broken_off = JobResult::Surveyed { subscriber: subscriber.clone(), found, next };
            let context = self.context.clone();
            self.send(broken_off, context.survey(subscriber, after));
        }
    }

    pub(super) fn surveyed(
        &mut self,
        subscriber: SubscriberName,
        found: Vec<Ownership>,
        next: Option<String>,
    ) {
        self.is_surveying = false;
        let known = found.into_iter().map(|ownership| owners::Input::Known { ownership });
        self.inputs.extend(known.map(CoreInput::Owners));
        if let Some(after) = next {
            self.surveys.push_front((subscriber, after));
        }
    }
}
