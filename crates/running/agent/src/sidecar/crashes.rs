//! Decides which call has crashed the program, and what is refused for that. Pure: takes the time as input.
//!
//! A crash counts against the only call that was under way. If there were several, it counts against none, and their
//! callers become *suspects*. The shell sends the calls of suspects one at a time, and the next crash counts against the
//! only suspect. A call that a crash counts against is refused for a while. If another target of the same [`Key`] crashes
//! the program too, all targets are.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

/// How long the first refusal lasts, and the longest. Each further crash doubles it.
const REFUSED_MIN: Duration = Duration::from_secs(30);
const REFUSED_MAX: Duration = Duration::from_secs(15 * 60);

/// How long after the end of a refusal a crash still counts as a further one.
const REMEMBERED_FOR: Duration = Duration::from_secs(15 * 60);

/// A suspect that does not repeat its calls is cleared after this time, or after so many other calls.
const SUSPECTED_FOR: Duration = Duration::from_secs(2 * 60);
const ANSWERS_TO_CLEAR: usize = 20;

/// The size of each of the two tables. Every entry takes a crash, so only a sustained attack fills them.
const KEYS_MAX: usize = 1024;

/// The most that is refused together.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Key {
    pub(super) caller: String,
    pub(super) repository: String,
    pub(super) method: String,
}

/// A request to the program, or the call of a format's function.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Call {
    pub(super) key: Key,
    /// A hash of the path and the query, which may be long or hold a secret.
    pub(super) target: u64,
    pub(super) function: Option<&'static str>,
}

/// What the program was working on when it crashed.
#[derive(Debug, Default)]
pub(super) struct UnderWay {
    pub(super) calls: BTreeSet<Call>,
    pub(super) has_event: bool,
}

/// What is done with a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Standing {
    Clear,
    /// It is sent while no other suspect's call is under way.
    Suspect,
    /// It is not sent for this long.
    Refused(Duration),
}

#[derive(Debug, Default)]
pub(super) struct Crashes {
    suspects: BTreeMap<Key, Suspicion>,
    refusals: BTreeMap<Key, Refusal>,
    /// When the last suspicion or refusal ends.
    ends: Option<Instant>,
}

#[derive(Debug)]
struct Suspicion {
    /// The targets and functions that were under way in a crash, and have not been answered since.
    unanswered: Vec<(u64, Option<&'static str>)>,
    answers: usize,
    until: Instant,
}

#[derive(Debug)]
struct Refusal {
    /// `None` stands for all targets.
    target: Option<u64>,
    /// The function of the last crash.
    function: Option<&'static str>,
    crashes: u32,
    until: Instant,
}

// === impl Crashes ===

impl Crashes {
    /// Whether every call is clear, so that nobody needs to work out which call a request is.
    pub(super) fn is_all_clear(&self, now: Instant) -> bool {
        self.ends.is_none_or(|ends| ends <= now)
    }

    pub(super) fn standing(&self, call: &Call, now: Instant) -> Standing {
        if let Some(refusal) = self.refusals.get(&call.key)
            && now < refusal.until
            && refusal.target.is_none_or(|target| target == call.target)
        {
            return Standing::Refused(refusal.until - now);
        }
        if self.is_suspect(&call.key, now) { Standing::Suspect } else { Standing::Clear }
    }

    pub(super) fn crashed(&mut self, under_way: &UnderWay, now: Instant) {
        self.suspects.retain(|_, suspicion| now < suspicion.until);
        self.refusals.retain(|_, refusal| now < refusal.until + REMEMBERED_FOR);
        let culprits = self.culprits(under_way, now);
        self.refuse(&culprits, now);
        for call in &under_way.calls {
            self.suspect(call, now);
        }
        bound(&mut self.suspects, |suspicion| suspicion.until);
        bound(&mut self.refusals, |refusal| refusal.until);
    }

    /// The program has survived a suspect's call.
    pub(super) fn answered(&mut self, call: &Call) {
        let Some(suspicion) = self.suspects.get_mut(&call.key) else { return };
        suspicion.unanswered.retain(|unanswered| *unanswered != (call.target, call.function));
        suspicion.answers += 1;
        if suspicion.unanswered.is_empty() || suspicion.answers >= ANSWERS_TO_CLEAR {
            self.suspects.remove(&call.key);
        }
    }

    /// One line for each refusal that is in force.
    pub(super) fn describe(&self, now: Instant) -> Vec<String> {
        let in_force = self.refusals.iter().filter(|(_, refusal)| now < refusal.until);
        in_force.map(|(key, refusal)| refusal.describe(key, now)).collect()
    }

    fn is_suspect(&self, key: &Key, now: Instant) -> bool {
        self.suspects.get(key).is_some_and(|suspicion| now < suspicion.until)
    }

    /// The calls that a crash counts against. They all have the same key.
    fn culprits<'a>(&self, under_way: &'a UnderWay, now: Instant) -> Vec<&'a Call> {
        // The inbox counts the crash against the event.
        if under_way.has_event {
            return Vec::new();
        }
        let mut calls: Vec<&Call> = under_way.calls.iter().collect();
        if has_one_key(&calls) && has_one_target(&calls) {
            return calls;
        }
        calls.retain(|call| self.is_suspect(&call.key, now));
        if has_one_key(&calls) { calls } else { Vec::new() }
    }

    fn refuse(&mut self, culprits: &[&Call], now: Instant) {
        let Some(call) = culprits.first() else { return };
        let earlier = self.refusals.get(&call.key);
        let earlier_crashes = earlier.map_or(0, |earlier| earlier.crashes);
        let is_as_before = earlier.is_none_or(|earlier| earlier.target == Some(call.target));
        let refusal = Refusal {
            target: (is_as_before && has_one_target(culprits)).then_some(call.target),
            function: call.function,
            crashes: earlier_crashes.saturating_add(1),
            until: now + gossamer_failure::backoff(REFUSED_MIN, REFUSED_MAX, earlier_crashes),
        };
        self.ends = self.ends.max(Some(refusal.until));
        self.refusals.insert(call.key.clone(), refusal);
    }

    fn suspect(&mut self, call: &Call, now: Instant) {
        let earlier = self.suspects.remove(&call.key);
        let mut unanswered = earlier.map(|earlier| earlier.unanswered).unwrap_or_default();
        // With more of them, the number of answers clears the suspect first.
        if unanswered.len() < ANSWERS_TO_CLEAR {
            unanswered.push((call.target, call.function));
        }
        let until = now + SUSPECTED_FOR;
        self.ends = self.ends.max(Some(until));
        self.suspects.insert(call.key.clone(), Suspicion { unanswered, answers: 0, until });
    }
}

// === impl Refusal ===

impl Refusal {
    fn describe(&self, key: &Key, now: Instant) -> String {
        let Key { caller, repository, method } = key;
        let paths = if self.target.is_some() { "one path" } else { "all paths" };
        let function = self.function.map(|name| format!(", last in the function {name}")).unwrap_or_default();
        let seconds = whole_seconds(self.until - now);
        let crashes = self.crashes;
        format!(
            "{method} by {caller} in {repository}: {paths} refused for {seconds} s; crashes: {crashes}{function}"
        )
    }
}

/// Rounded up, so that a client that waits this long is not refused again.
pub(super) fn whole_seconds(time: Duration) -> u64 {
    time.as_secs() + u64::from(time.subsec_nanos() > 0)
}

fn has_one_key(calls: &[&Call]) -> bool {
    calls.first().is_some_and(|first| calls.iter().all(|call| call.key == first.key))
}

fn has_one_target(calls: &[&Call]) -> bool {
    calls.first().is_some_and(|first| calls.iter().all(|call| call.target == first.target))
}

/// Drops the entries that would end first.
fn bound<V>(table: &mut BTreeMap<Key, V>, until: impl Fn(&V) -> Instant) {
    while table.len() > KEYS_MAX {
        let first = table.iter().min_by_key(|(_, entry)| until(entry));
        let Some(key) = first.map(|(key, _)| key.clone()) else { return };
        table.remove(&key);
    }
}
