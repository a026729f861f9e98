//! The environment of the core in the simulation: what the log stores, and the instances of plugins.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use gossamer_oci::RepositoryName;

use super::{Sim, SimEvent};
use crate::delivery::{Failure, Input};
use crate::owners::{Input as OwnersInput, Output, Seat, Seats};
use crate::{Holding, Lane, LetterState, Owner, Ownership, Sequence, SubscriberName};

/// What the log stores for one subscriber.
#[derive(Default)]
pub(super) struct Stored {
    pub(super) low: Sequence,
    pub(super) lanes: BTreeMap<RepositoryName, Sequence>,
    pub(super) letters: BTreeMap<Sequence, (RepositoryName, LetterState)>,
    /// The letters that are due because an owner handed their events back.
    pub(super) handed_back: BTreeSet<Sequence>,
    pub(super) owners: BTreeMap<Holding, Ownership>,
}

/// One instance of a plugin. Its inbox and what it owns are on its disk.
pub(super) struct Node {
    plugin: SubscriberName,
    owner: Owner,
    life: u64,
    is_alive: bool,
    /// The run of the instance that the core sees.
    seen: Option<u64>,
    owned: BTreeMap<Holding, u64>,
    /// Whether each event was handled.
    inbox: BTreeMap<Lane, BTreeMap<Sequence, bool>>,
    /// Events delivered but not handled when the instance was stopped. They are no longer its own, unless the log never
    /// confirms that it has them.
    handed_back: BTreeSet<(Lane, Sequence)>,
    effects: BTreeMap<(Lane, Sequence), u32>,
}

/// Which instances the core sees.
pub(super) struct View<'a>(pub(super) &'a [Node]);

impl Node {
    pub(super) fn new(plugin: &str, number: u8) -> Self {
        Self {
            plugin: plugin.parse().unwrap(),
            owner: Owner::from_bytes([number; 16]),
            life: 1,
            is_alive: true,
            seen: Some(1),
            owned: BTreeMap::new(),
            inbox: BTreeMap::new(),
            handed_back: BTreeSet::new(),
            effects: BTreeMap::new(),
        }
    }

    fn seat(&self) -> Option<Seat> {
        self.seen.map(|life| Seat { owner: self.owner, life })
    }

    /// Takes back the events of these lanes that the instance had given up.
    fn revive(&mut self, is_meant: impl Fn(&Lane) -> bool) -> BTreeSet<(Lane, Sequence)> {
        let all = std::mem::take(&mut self.handed_back).into_iter();
        let (revived, others): (BTreeSet<_>, _) = all.partition(|(lane, _)| is_meant(lane));
        self.handed_back = others;
        for (lane, sequence) in &revived {
            self.inbox.entry(lane.clone()).or_default().entry(*sequence).or_insert(false);
        }
        revived
    }

    /// An arbitrary value that distributes holdings over nodes.
    fn weight(&self, holding: &Holding) -> u64 {
        let seed = holding.key.bytes().chain(*self.owner.as_bytes());
        seed.fold(7, |hash: u64, byte| {
            (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3).rotate_left(17)
        })
    }
}

impl Seats for View<'_> {
    fn wanted(&self, holding: &Holding) -> Option<Seat> {
        let nodes = self.0.iter().filter(|node| node.plugin == holding.subscriber && node.seen.is_some());
        nodes.max_by_key(|node| node.weight(holding))?.seat()
    }

    fn seat(&self, _holding: &Holding, owner: Owner) -> Option<Seat> {
        self.0.iter().find(|node| node.owner == owner)?.seat()
    }
}

impl Stored {
    pub(super) fn raise(&mut self, repository: &RepositoryName, cursor: Sequence) {
        if cursor > self.low {
            let known = self.lanes.entry(repository.clone()).or_default();
            *known = cursor.max(*known);
        }
    }

    /// An event that already has a letter was delivered out of turn: earlier ones may be undelivered.
    pub(super) fn park(&mut self, repository: &RepositoryName, sequence: Sequence) {
        self.handed_back.remove(&sequence);
        let letter = (repository.clone(), LetterState::Parked);
        if self.letters.insert(sequence, letter).is_none() {
            self.raise(repository, sequence);
        }
    }

    pub(super) fn settle(&mut self, sequence: Sequence) {
        self.handed_back.remove(&sequence);
        self.letters.remove(&sequence);
    }

    fn hand_back(&mut self, repository: &RepositoryName, sequence: Sequence) {
        self.handed_back.insert(sequence);
        self.letters.insert(sequence, (repository.clone(), LetterState::Due));
    }

    pub(super) fn due_lanes(&self, after: Option<&RepositoryName>, limit: usize) -> Vec<RepositoryName> {
        let due = self.letters.values().filter(|(_, state)| *state == LetterState::Due);
        let names: BTreeSet<_> = due.map(|(name, _)| name.clone()).collect();
        names.into_iter().filter(|name| after.is_none_or(|after| name > after)).take(limit).collect()
    }

    pub(super) fn due(&self, repository: &RepositoryName, limit: usize) -> Vec<Sequence> {
        let due =
            self.letters.iter().filter(|(_, letter)| **letter == (repository.clone(), LetterState::Due));
        due.map(|(sequence, _)| *sequence).take(limit).collect()
    }
}

impl Sim {
    pub(super) fn is_served(&self, subscriber: &SubscriberName) -> bool {
        let mut nodes = self.nodes.iter().filter(|node| node.plugin == *subscriber);
        subscriber.plugin().is_none() || nodes.any(|node| node.seen.is_some())
    }

    // === Instances come and go ===

    pub(super) fn crash_node(&mut self, node: usize) {
        self.nodes[node].is_alive = false;
        let delay = self.up_to(Duration::from_millis(800));
        self.schedule(delay, SimEvent::See { node });
    }

    pub(super) fn start_node(&mut self, node: usize) {
        let one = &mut self.nodes[node];
        if one.is_alive {
            return;
        }
        one.is_alive = true;
        one.life += 1;
        one.revive(|_| true);
        // Pending events are handled at once.
        let pending = one.inbox.iter().flat_map(|(lane, events)| {
            let unhandled = events.iter().filter(|(_, handled)| !**handled);
            unhandled.map(|(sequence, _)| (lane.clone(), *sequence))
        });
        for (lane, sequence) in pending.collect::<Vec<_>>() {
            self.schedule(Duration::from_millis(1), SimEvent::Handle { node, lane, sequence });
        }
        let delay = self.up_to(Duration::from_millis(500));
        self.schedule(delay, SimEvent::See { node });
    }

    /// The core sees the instance as it is now.
    pub(super) fn see(&mut self, node: usize) {
        let one = &mut self.nodes[node];
        let seen = one.is_alive.then_some(one.life);
        if one.seen == seen {
            return;
        }
        one.seen = seen;
        let subscriber = one.plugin.clone();
        self.tell_owners(OwnersInput::Changed);
        let is_served = self.is_served(&subscriber);
        self.tell(if is_served {
            Input::Attached { subscriber: subscriber.clone() }
        } else {
            Input::Detached { subscriber: subscriber.clone() }
        });
        let owners = self.stored.get(&subscriber).map(|stored| stored.owners.clone()).unwrap_or_default();
        for ownership in owners.into_values() {
            self.tell_owners(OwnersInput::Known { ownership });
        }
    }

    // === Outputs of the ownership core ===

    pub(super) fn hand(&mut self, output: Output) {
        let (life, delay) = (self.life, self.latency());
        let is_lost = self.chance(self.faults.delivery);
        match output {
            Output::Find { holding } => {
                let stored = self.stored.get(&holding.subscriber);
                let ownership = stored.and_then(|stored| stored.owners.get(&holding)).cloned();
                let input = if self.chance(self.faults.log) {
                    failed(&holding)
                } else {
                    OwnersInput::Found { holding, ownership }
                };
                self.schedule(delay, SimEvent::Owners { life, input });
            }
            Output::Claim { holding, owner, fence } => {
                let reported = !self.chance(self.faults.log);
                self.schedule(delay, SimEvent::Claim { life, holding, owner, fence, reported });
            }
            Output::Start { holding, seat, fence } => {
                let node = self.node(seat);
                let input = match node.filter(|_| !is_lost) {
                    Some(node) => {
                        self.nodes[node].owned.insert(holding.clone(), fence);
                        for (lane, sequence) in self.nodes[node].revive(|lane| is_of(lane, &holding)) {
                            self.schedule(delay, SimEvent::Handle { node, lane, sequence });
                        }
                        OwnersInput::Started { holding, seat }
                    }
                    None => failed(&holding),
                };
                self.schedule(delay, SimEvent::Owners { life, input });
            }
            Output::Stop { holding, seat, .. } if is_lost => {
                let _ = seat;
                self.schedule(delay, SimEvent::Owners { life, input: failed(&holding) });
            }
            Output::Stop { holding, seat, .. } => {
                self.schedule(delay, SimEvent::Stop { life, holding, seat });
            }
            Output::Release { lane, sequence, seat, fence } => {
                if self.asked.remove(&lane) == Some(sequence) {
                    self.send(lane, sequence, Some((seat, fence)));
                } else {
                    self.tell_owners(OwnersInput::Done { lane });
                }
            }
            Output::Return { lane, sequence } => {
                if self.asked.remove(&lane).is_none() {
                    return;
                }
                self.in_flight.remove(&lane);
                self.letters.remove(&lane);
                self.tell(Input::Returned { lane, sequence });
            }
            Output::Refuse { lane, sequence, failure } => {
                if self.asked.remove(&lane).is_none() {
                    return;
                }
                self.in_flight.remove(&lane);
                self.letters.remove(&lane);
                self.tell(Input::Failed { lane, sequence, failure });
            }
            Output::Remind => {
                let input = OwnersInput::Changed;
                self.schedule(self.config.log_retry, SimEvent::Owners { life, input });
            }
        }
    }

    pub(super) fn claim(&mut self, holding: &Holding, owner: Owner, fence: u64, reported: bool) {
        let stored = self.stored.entry(holding.subscriber.clone()).or_default();
        let present = stored.owners.get(holding).cloned();
        let ownership = match present.filter(|present| present.fence != fence) {
            Some(present) => present,
            None => {
                self.moves += u64::from(fence > 0);
                let ownership = Ownership { holding: holding.clone(), owner, fence: fence + 1 };
                stored.owners.insert(holding.clone(), ownership.clone());
                ownership
            }
        };
        let input = if reported { OwnersInput::Claimed { ownership } } else { failed(holding) };
        self.tell_owners(input);
    }

    /// The instance finishes what it can and hands back the rest.
    pub(super) fn stop(&mut self, life: u32, holding: Holding, seat: Seat) {
        let Some(node) = self.node(seat).filter(|_| life == self.life) else {
            return self.schedule(Duration::ZERO, SimEvent::Owners { life, input: failed(&holding) });
        };
        let hands_back = self.chance(30);
        let one = &mut self.nodes[node];
        one.owned.remove(&holding);
        for (lane, events) in one.inbox.iter_mut().filter(|(lane, _)| is_of(lane, &holding)) {
            if hands_back {
                let back = events.iter().filter(|(_, handled)| !**handled);
                one.handed_back.extend(back.map(|(sequence, _)| (lane.clone(), *sequence)));
                events.retain(|_, handled| *handled);
            }
            for (sequence, handled) in events.iter_mut().filter(|(_, handled)| !**handled) {
                *handled = true;
                *one.effects.entry((lane.clone(), *sequence)).or_default() += 1;
            }
        }
        let back = one.handed_back.iter().filter(|(lane, _)| is_of(lane, &holding)).cloned().collect();
        let delay = self.latency();
        if self.chance(self.faults.delivery) {
            // The answer is lost.
            return self.schedule(delay, SimEvent::Owners { life, input: failed(&holding) });
        }
        self.schedule(delay, SimEvent::HandBack { life, holding, seat, back });
    }

    /// The log stores what was handed back before the core continues, and the instance forgets it once that is
    /// confirmed. Each step may fail.
    pub(super) fn hand_back(
        &mut self,
        life: u32,
        holding: Holding,
        (seat, back): (Seat, Vec<(Lane, Sequence)>),
    ) {
        if life != self.life {
            return;
        }
        if self.chance(self.faults.log) {
            return self.tell_owners(failed(&holding));
        }
        for (lane, sequence) in &back {
            self.inbox.get_mut(lane).unwrap().remove(sequence);
            self.stored.get_mut(&lane.subscriber).unwrap().hand_back(&lane.repository, *sequence);
            self.tell(Input::RedrivenIn { lane: lane.clone() });
        }
        let is_heard = back.is_empty() || !self.chance(self.faults.delivery);
        match self.node(seat).filter(|_| is_heard) {
            Some(node) => {
                self.nodes[node].handed_back.retain(|event| !back.contains(event));
                self.tell_owners(OwnersInput::Stopped { holding });
            }
            None => self.tell_owners(failed(&holding)),
        }
    }

    /// Whether the instance accepts the event (`false` if it is not the owner); `None` if it is not running.
    pub(super) fn offer(
        &mut self,
        lane: &Lane,
        sequence: Sequence,
        (seat, fence): (Seat, u64),
    ) -> Option<bool> {
        let holding = Holding::of(lane.subscriber.clone(), &lane.repository);
        let node = self.node(seat)?;
        if self.nodes[node].owned.get(&holding) != Some(&fence) {
            return Some(false);
        }
        let owner = self.stored[&lane.subscriber].owners.get(&holding);
        let is_owner =
            owner.is_some_and(|ownership| (ownership.owner, ownership.fence) == (seat.owner, fence));
        let is_gone = self.nodes[node].seen.is_none();
        assert!(is_owner || is_gone, "{sequence} of {lane} was sent to {seat:?}, which is not its owner");
        let known = self.nodes[node].inbox.entry(lane.clone()).or_default().contains_key(&sequence);
        if !known {
            self.nodes[node].inbox.get_mut(lane).unwrap().insert(sequence, false);
            // Some handlers are so slow that their instance is stopped first.
            let is_slow = self.chance(self.faults.delivery);
            let (lane, delay) = (lane.clone(), self.latency() * if is_slow { 20 } else { 1 });
            self.schedule(delay, SimEvent::Handle { node, lane, sequence });
        }
        Some(true)
    }

    /// The handler finishes an event, unless the event no longer belongs to the instance.
    pub(super) fn handle(&mut self, node: usize, lane: Lane, sequence: Sequence) {
        let one = &mut self.nodes[node];
        let Some(events) = one.inbox.get_mut(&lane).filter(|_| one.is_alive) else { return };
        let earlier: Vec<_> = events.range_mut(..=sequence).filter(|(_, handled)| !**handled).collect();
        for (sequence, handled) in earlier {
            *handled = true;
            *one.effects.entry((lane.clone(), *sequence)).or_default() += 1;
        }
    }

    /// Checks that every event of the lane was handled, and only once if there was a single instance.
    pub(super) fn is_handled(&self, lane: &Lane) {
        let nodes: Vec<_> = self.nodes.iter().filter(|node| node.plugin == lane.subscriber).collect();
        for sequence in self.wanted(lane).filter(|_| !nodes.is_empty()) {
            let effects = nodes.iter().filter_map(|node| node.effects.get(&(lane.clone(), sequence)));
            let times: u32 = effects.sum();
            assert!(times > 0, "{sequence} of {lane} was never handled");
            assert!(times == 1 || nodes.len() > 1, "{sequence} of {lane} was handled {times} times");
        }
    }

    /// The instance in that run, if it is alive.
    fn node(&self, seat: Seat) -> Option<usize> {
        self.nodes.iter().position(|node| node.owner == seat.owner && node.life == seat.life && node.is_alive)
    }
}

fn is_of(lane: &Lane, holding: &Holding) -> bool {
    Holding::of(lane.subscriber.clone(), &lane.repository) == *holding
}

fn failed(holding: &Holding) -> OwnersInput {
    OwnersInput::Failed { holding: holding.clone(), failure: Failure::Unreachable }
}
