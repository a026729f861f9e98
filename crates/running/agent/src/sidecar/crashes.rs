//! Decides which call has crashed the program, and what is refused for that. Pure: takes the time as input.
//!
//! A crash counts against a call that had the program to itself, and that call is refused for a while. After any other
//! crash, the callers of all that was under way are *suspects*. The shell gives each call of a suspect the program to
//! itself for a short turn, so that the next crash has one cause. A refusal widens with further crashes: from one target
//! to its [`Key`], and then to all repositories.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use gossamer_failure::backoff;

/// How long the first refusal lasts, and the longest. Each further crash doubles it.
const REFUSED_MIN: Duration = Duration::from_secs(30);
const REFUSED_MAX: Duration = Duration::from_secs(15 * 60);

/// How long after the end of a refusal a crash still counts as a further one.
const REMEMBERED_FOR: Duration = Duration::from_secs(15 * 60);

/// A suspect that does not repeat its calls is cleared after this time, or after so many other calls.
const SUSPECTED_FOR: Duration = Duration::from_secs(2 * 60);
const ANSWERS_TO_CLEAR: usize = 20;

/// A busy program has many lingering calls, and their callers would queue for their turns for long.
const ANSWERS_TO_CLEAR_LINGERING: usize = 3;

/// How long a turn lasts at most. Everybody else waits meanwhile, so it grows only for a suspect that crashes outlast.
pub(super) const TURN_MIN: Duration = Duration::from_secs(1);
const TURN_MAX: Duration = Duration::from_secs(8);

/// A call that outlasts every turn is never alone. It is refused when it has been waited for in this many crashes.
const SHARED_CRASHES_MAX: u32 = 4;

/// A caller's entry for this many repositories is one for all of them, so that it cannot go on to the next.
const REPOSITORIES_MAX: usize = 3;
const ALL_REPOSITORIES: &str = "all repositories";

/// The pauses before the restarts of a program that crashes for everybody.
const PAUSE_MIN: Duration = Duration::from_millis(500);
const PAUSE_MAX: Duration = Duration::from_secs(10);

/// The size of each of the two tables. Every entry takes a crash, so only a sustained attack fills them.
const KEYS_MAX: usize = 1024;

/// What is suspected or refused together.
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
    /// The calls that waited for the program, or whose clients have left.
    pub(super) calls: BTreeSet<Call>,
    /// The calls that were streaming a body, or had just been answered.
    pub(super) lingering: BTreeSet<Call>,
    /// The suspect's call whose turn it was.
    pub(super) on_trial: Option<Arc<Call>>,
    pub(super) has_event: bool,
    /// Whether this run of the program has answered any call.
    pub(super) has_answered: bool,
}

/// What is done with a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Standing {
    Clear,
    /// It is sent in a turn of its own.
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
    /// The callers of the last crash.
    callers: BTreeSet<String>,
    /// How often the program has gone on to crash for another caller since it last answered. Then the fault is its own.
    relapses: u32,
    pause: Duration,
}

#[derive(Debug)]
struct Suspicion {
    /// The targets and functions that were under way in a crash, and have not been answered since.
    unanswered: Vec<(u64, Option<&'static str>)>,
    answers_left: usize,
    /// In how many crashes that counted against nobody one of its calls was waited for.
    shared_crashes: u32,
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
        let refusals = call.key.scopes().into_iter().filter_map(|key| self.refusals.get(&key));
        let applying = refusals.filter(|refusal| refusal.target.is_none_or(|target| target == call.target));
        match applying.map(|refusal| refusal.until).max() {
            Some(until) if now < until => Standing::Refused(until - now),
            Some(_) | None if self.suspicion(&call.key, now).is_some() => Standing::Suspect,
            Some(_) | None => Standing::Clear,
        }
    }

    /// How long this call of a suspect may have the program to itself.
    pub(super) fn turn(&self, call: &Call, now: Instant) -> Duration {
        let crashes = self.suspicion(&call.key, now).map_or(0, |suspicion| suspicion.shared_crashes);
        let doublings = crashes.saturating_sub(1).saturating_mul(2);
        backoff(TURN_MIN, TURN_MAX, doublings)
    }

    pub(super) fn crashed(&mut self, under_way: &UnderWay, now: Instant) {
        self.suspects.retain(|_, suspicion| now < suspicion.until);
        self.refusals.retain(|_, refusal| now < refusal.until + REMEMBERED_FOR);
        self.count_relapse(under_way);
        if let Some(culprit) = under_way.culprit() {
            self.refuse(culprit, now);
            self.suspect(culprit, ANSWERS_TO_CLEAR, now);
        } else {
            self.suspect_all(under_way, now);
        }
        bound(&mut self.suspects, |suspicion| suspicion.until);
        bound(&mut self.refusals, |refusal| refusal.until);
    }

    /// How long the restart after the last crash is put off.
    pub(super) fn pause(&self) -> Duration {
        self.pause
    }

    /// Whether the program has crashed for one caller after another, and answered nothing in between.
    pub(super) fn is_program_broken(&self) -> bool {
        self.relapses > 0
    }

    /// The program has survived a suspect's call.
    pub(super) fn answered(&mut self, call: &Call) {
        for key in call.key.scopes() {
            let Some(suspicion) = self.suspects.get_mut(&key) else { continue };
            suspicion.unanswered.retain(|unanswered| *unanswered != (call.target, call.function));
            suspicion.answers_left = suspicion.answers_left.saturating_sub(1);
            if suspicion.unanswered.is_empty() || suspicion.answers_left == 0 {
                self.suspects.remove(&key);
            }
        }
    }

    /// One line for each refusal that is in force.
    pub(super) fn describe(&self, now: Instant) -> Vec<String> {
        let in_force = self.refusals.iter().filter(|(_, refusal)| now < refusal.until);
        in_force.map(|(key, refusal)| refusal.describe(key, now)).collect()
    }

    fn suspicion(&self, key: &Key, now: Instant) -> Option<&Suspicion> {
        let mut suspicions = key.scopes().into_iter().filter_map(|key| self.suspects.get(&key));
        suspicions.find(|suspicion| now < suspicion.until)
    }

    /// Only a further caller causes a pause, so that one client cannot keep the program from the others.
    fn count_relapse(&mut self, under_way: &UnderWay) {
        let calls = under_way.calls.union(&under_way.lingering);
        let callers: BTreeSet<String> = calls.map(|call| call.key.caller.clone()).collect();
        self.pause = Duration::ZERO;
        if under_way.has_answered {
            self.relapses = 0;
        } else if !self.callers.is_empty() && !callers.is_subset(&self.callers) {
            self.pause = backoff(PAUSE_MIN, PAUSE_MAX, self.relapses);
            self.relapses = self.relapses.saturating_add(1);
        }
        self.callers = callers;
    }

    fn refuse(&mut self, call: &Call, now: Instant) {
        let key = scope_in(&self.refusals, &call.key);
        let earlier = self.refusals.get(&key);
        let is_as_before = earlier.is_none_or(|earlier| earlier.target == Some(call.target));
        // A refusal that grew during an outage would outlast it.
        let earlier_crashes =
            earlier.filter(|_| !self.is_program_broken()).map_or(0, |earlier| earlier.crashes);
        let refusal = Refusal {
            target: (is_as_before && key == call.key).then_some(call.target),
            function: call.function,
            crashes: earlier_crashes.saturating_add(1),
            until: now + backoff(REFUSED_MIN, REFUSED_MAX, earlier_crashes),
        };
        self.ends = self.ends.max(Some(refusal.until));
        self.refusals.insert(key, refusal);
    }

    fn suspect_all(&mut self, under_way: &UnderWay, now: Instant) {
        for call in &under_way.lingering {
            self.suspect(call, ANSWERS_TO_CLEAR_LINGERING, now);
        }
        let mut counted = BTreeSet::new();
        for call in &under_way.calls {
            let is_first_of_suspect = counted.insert(scope_in(&self.suspects, &call.key));
            let suspicion = self.suspect(call, ANSWERS_TO_CLEAR, now);
            if is_first_of_suspect {
                suspicion.shared_crashes = suspicion.shared_crashes.saturating_add(1);
                if suspicion.shared_crashes >= SHARED_CRASHES_MAX && !under_way.has_event {
                    self.refuse(call, now);
                }
            }
        }
    }

    fn suspect(&mut self, call: &Call, answers_to_clear: usize, now: Instant) -> &mut Suspicion {
        let until = now + SUSPECTED_FOR;
        self.ends = self.ends.max(Some(until));
        let key = scope_in(&self.suspects, &call.key);
        let new = Suspicion { unanswered: Vec::new(), answers_left: 0, shared_crashes: 0, until };
        let suspicion = self.suspects.entry(key).or_insert(new);
        // With more of them, the number of answers clears the suspect first.
        if suspicion.unanswered.len() < ANSWERS_TO_CLEAR {
            suspicion.unanswered.push((call.target, call.function));
        }
        suspicion.answers_left = suspicion.answers_left.max(answers_to_clear);
        suspicion.until = until;
        suspicion
    }
}

// === impl UnderWay ===

impl UnderWay {
    /// The call that had the program to itself.
    fn culprit(&self) -> Option<&Call> {
        // The inbox counts the crash against the event.
        if self.has_event {
            return None;
        }
        // A turn cannot wait for the end of every download, so during one the lingering calls of others do not count.
        let on_trial = self.on_trial.as_deref();
        let lingering = self.lingering.iter().filter(|call| on_trial.is_none_or(|tried| tried == *call));
        let mut causes = self.calls.iter().chain(lingering);
        let first = causes.next()?;
        causes.all(|call| call.key == first.key && call.target == first.target).then_some(first)
    }
}

// === impl Key ===

impl Key {
    /// The keys under which a table may have an entry for this one, the wider first.
    fn scopes(&self) -> [Self; 2] {
        [Self { repository: ALL_REPOSITORIES.to_owned(), ..self.clone() }, self.clone()]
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

/// The key under which a crash is entered in this table.
fn scope_in<V>(table: &BTreeMap<Key, V>, key: &Key) -> Key {
    let [wide, narrow] = key.scopes();
    let of_caller = table.keys().filter(|other| other.caller == key.caller && other.method == key.method);
    let repositories = 1 + of_caller.filter(|other| other.repository != key.repository).count();
    if repositories >= REPOSITORIES_MAX || table.contains_key(&wide) { wide } else { narrow }
}

/// Drops the entries that would end first.
fn bound<V>(table: &mut BTreeMap<Key, V>, until: impl Fn(&V) -> Instant) {
    while table.len() > KEYS_MAX {
        let first = table.iter().min_by_key(|(_, entry)| until(entry));
        let Some(key) = first.map(|(key, _)| key.clone()) else { return };
        table.remove(&key);
    }
}
