//! What this core knows of each announcement, and what it should do next. Pure: no clock, no task.

mod choice;
mod claims;
mod last_good;
#[cfg(test)]
mod tests;
mod types;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use gossamer_oci::{Digest, PluginName};
use gossamer_wire::{Announcement, Policy};
use semver::Version;

use self::claims::Claims;
use self::last_good::LastGood;
use crate::plans::Retirement;

pub use self::claims::{Claim, Conflicts, Obstacle, Rules};
pub(super) use self::last_good::Clock;
pub use self::last_good::{Kept, Part, Since};
pub(super) use self::types::{Active, Held};
pub use self::types::{Announced, AnnouncementState, Hint, UnroutedVersion};
pub(super) use self::types::{Input, JudgeFailure, Output, Plugin, PullFailure};

/// The first pause after a failed pull; each further one is twice as long.
const RETRY_FIRST: Duration = Duration::from_millis(100);

/// The longest pause. A node that is alive but cannot be asked is retried at this interval for as long as it lives.
const RETRY_LONGEST: Duration = Duration::from_secs(10);

/// The same for a policy that could not be checked: each attempt may cost an evaluator half a second.
const JUDGE_AGAIN_FIRST: Duration = Duration::from_millis(250);
const JUDGE_AGAIN_LONGEST: Duration = Duration::from_secs(300);

/// After this many failed checks a policy is treated as a bad one, and shown as refused, until it can be checked.
const UNCHECKED_MAX: u32 = 4;

/// Follows announcements from hint to admission.
///
/// For a plugin that is present, routing depends only on what is announced and admitted. For one that is away, it
/// depends on what the cores remember, once they have told each other. It never depends on the order of events.
#[derive(Debug)]
pub(super) struct Roster<P> {
    announced: BTreeMap<Hint, Entry>,
    policies: BTreeMap<Digest, Judgement<P>>,
    last_good: LastGood<P>,
    claims: Claims,
    /// What is announced and admitted, but not routed by.
    barred: BTreeMap<Hint, Obstacle>,
    /// Versions that plans name, as they were last seen.
    planned: BTreeMap<(PluginName, Version), Active<P>>,
    /// Versions that were refused or held back when their plugin was last present. They are only shown.
    last_unrouted: BTreeMap<PluginName, Vec<UnroutedVersion>>,
    /// What waits for the judgement of policies.
    offered: Vec<Offer>,
    preferences: Preferences,
    now: Instant,
}

/// What a disk or another core remembers. It is adopted as a whole: a claim without the announcement that makes it, or
/// the reverse, could leave two cores different for ever.
#[derive(Debug, Default)]
struct Offer {
    kept: Vec<Kept>,
    claims: Vec<Claim>,
}

/// What operators want of versions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Preferences {
    /// The versions that are preferred to all others.
    pub(super) pins: BTreeMap<PluginName, Version>,
    /// Versions that stay when their last instance leaves.
    pub(super) named: BTreeSet<(PluginName, Version)>,
    pub(super) retired: BTreeMap<PluginName, Retirement>,
}

#[derive(Debug)]
enum Entry {
    Pulling { attempts: u32, reason: Option<String> },
    Waiting { attempts: u32, reason: String, until: Instant },
    Verified { announcement: Arc<Announcement>, policy: Digest },
    Unacceptable { reason: String },
}

#[derive(Debug)]
enum Judgement<P> {
    /// It is being checked or, after failed attempts, will be checked again at `until`.
    Open {
        attempts: u32,
        reason: String,
        until: Option<Instant>,
    },
    Admitted(P),
    Refused(String),
}

// === impl Roster ===

impl<P: Clone> Roster<P> {
    /// Creates a roster that knows no plugins.
    pub(super) fn new(preferences: Preferences, rules: Rules, clock: Clock) -> Self {
        Self {
            announced: BTreeMap::new(),
            policies: BTreeMap::new(),
            last_good: LastGood::new(clock, preferences.pins.clone()),
            claims: Claims::new(rules),
            barred: BTreeMap::new(),
            planned: BTreeMap::new(),
            last_unrouted: BTreeMap::new(),
            offered: Vec::new(),
            preferences,
            now: clock.at,
        }
    }

    /// Processes one input and returns what to do.
    pub(super) fn handle(&mut self, input: Input<P>, now: Instant) -> Vec<Output> {
        self.now = now;
        match input {
            Input::Hints(hints) => self.follow(hints),
            Input::Pulled(hint, result) => self.pulled(hint, result),
            Input::Judged(policy, result) => self.judged(policy, result),
            Input::Offered(kept, claims) => self.offer(kept, claims),
            Input::Tick => self.retry(),
        }
    }

    /// Sets what operators want from now on.
    pub(super) fn prefer(&mut self, preferences: Preferences) {
        if self.preferences != preferences {
            self.last_good.pin(&preferences.pins);
            self.preferences = preferences;
            self.choose();
        }
    }

    /// Returns when [`Input::Tick`] is next useful.
    pub(super) fn deadline(&self) -> Option<Instant> {
        let pulls = self.announced.values().filter_map(Entry::until);
        pulls.chain(self.policies.values().filter_map(Judgement::until)).min()
    }

    /// Returns what survives a restart: the best announcement of each plugin, alive or not, the versions that plans
    /// name, and those that are not routed by, with the reason.
    pub(super) fn kept(&self) -> Vec<Kept> {
        let good = self.last_good.iter().filter_map(|(name, _)| self.last_good.kept(name));
        let planned = self.planned.values().map(|active| Kept {
            since: Since::default(),
            announcement: Arc::clone(&active.announcement),
            part: Part::Planned,
        });
        good.chain(planned)
            .chain(self.unrouted().into_values().flatten().map(UnroutedVersion::kept))
            .collect()
    }

    /// Returns the media types that plugins are routed by, and since when.
    pub(super) fn claims(&self) -> Vec<Claim> {
        self.claims.iter().collect()
    }

    /// Returns every plugin that announces, or that did and was good.
    pub(super) fn plugins(&self) -> BTreeMap<PluginName, Plugin<P>> {
        let mut plugins: BTreeMap<PluginName, Plugin<P>> = BTreeMap::new();
        let unknown = Plugin::default;
        for (hint, entry) in &self.announced {
            let plugin = plugins.entry(hint.plugin.clone()).or_insert_with(unknown);
            let admitted = self.admitted(entry);
            match (admitted, self.barred.get(hint).cloned()) {
                (Some(active), Some(obstacle)) => plugin.held.push(Held { active, obstacle }),
                (admitted, _) => plugin.candidates.extend(admitted),
            }
            plugin.announced.insert(hint.clone(), self.describe(hint, entry));
        }
        for (name, active) in self.last_good.iter() {
            let plugin = plugins.entry(name.clone()).or_insert_with(unknown);
            plugin.last_good = self.last_good.kept(name);
            if plugin.candidates.is_empty() {
                plugin.candidates.push(active.clone());
            }
        }
        for ((name, version), active) in &self.planned {
            let plugin = plugins.entry(name.clone()).or_insert_with(unknown);
            let is_known = |known: &Active<P>| known.announcement.version == *version;
            // Without a pin the highest candidate is routed by, which must not be one that only a plan keeps.
            let would_win = !self.preferences.pins.contains_key(name)
                && plugin.candidates.iter().map(|known| &known.announcement.version).max() < Some(version)
                && !plugin.candidates.is_empty();
            if !plugin.candidates.iter().any(is_known) && !would_win && self.is_free(active) {
                plugin.candidates.push(active.clone());
            }
        }
        for (name, unrouted) in self.unrouted() {
            plugins.entry(name).or_insert_with(unknown).unrouted = unrouted;
        }
        plugins
    }

    fn follow(&mut self, hints: BTreeSet<Hint>) -> Vec<Output> {
        let before = self.announced.len();
        self.announced.retain(|hint, _| hints.contains(hint));
        let mut is_changed = before != self.announced.len();
        let mut outputs = Vec::new();
        for hint in hints {
            if !self.announced.contains_key(&hint) {
                self.announced.insert(hint.clone(), Entry::Pulling { attempts: 0, reason: None });
                outputs.push(Output::Pull(hint));
                is_changed = true;
            }
        }
        if is_changed {
            self.choose();
            outputs.push(Output::Changed);
        }
        outputs
    }

    fn pulled(&mut self, hint: Hint, result: Result<Arc<Announcement>, PullFailure>) -> Vec<Output> {
        let Some(entry) = self.announced.get_mut(&hint) else { return Vec::new() }; // gone meanwhile
        let Entry::Pulling { attempts, .. } = *entry else { return Vec::new() };
        match result {
            Ok(announcement) => {
                let policy = announcement.policy.digest();
                *entry = Entry::Verified { announcement: Arc::clone(&announcement), policy };
                self.judge(&announcement)
            }
            Err(PullFailure::Unanswered(reason)) => {
                let attempts = attempts.saturating_add(1);
                *entry = Entry::Waiting {
                    attempts,
                    reason,
                    until: self.now + pause(attempts, RETRY_FIRST, RETRY_LONGEST),
                };
                vec![Output::Changed]
            }
            Err(PullFailure::Unacceptable(reason)) => {
                *entry = Entry::Unacceptable { reason };
                vec![Output::Changed]
            }
        }
    }

    fn offer(&mut self, kept: Vec<Kept>, claims: Vec<Claim>) -> Vec<Output> {
        if kept.is_empty() && claims.is_empty() {
            return Vec::new();
        }
        let mut outputs = Vec::new();
        let mut offer = Offer { kept: Vec::new(), claims };
        for kept in kept {
            if let Part::Shelved { reason } = kept.part {
                self.remember_unrouted(UnroutedVersion { announcement: kept.announcement, reason });
                continue;
            }
            outputs.extend(self.wanted_judgement(&kept.announcement));
            offer.kept.push(kept);
        }
        self.offered.push(offer);
        self.choose();
        outputs.push(Output::Changed);
        outputs
    }

    /// Requests the judgement of a policy, unless that was done before.
    fn wanted_judgement(&mut self, announcement: &Announcement) -> Option<Output> {
        let policy = announcement.policy.digest();
        if self.policies.contains_key(&policy) {
            return None;
        }
        self.policies.insert(policy, Judgement::Open { attempts: 0, reason: String::new(), until: None });
        Some(Output::Judge(policy, announcement.policy.clone()))
    }

    fn judge(&mut self, announcement: &Announcement) -> Vec<Output> {
        match self.wanted_judgement(announcement) {
            Some(judge) => vec![judge, Output::Changed],
            None => {
                self.choose();
                vec![Output::Changed]
            }
        }
    }

    fn judged(&mut self, policy: Digest, result: Result<P, JudgeFailure>) -> Vec<Output> {
        let judgement = match result {
            Ok(admitted) => Judgement::Admitted(admitted),
            Err(JudgeFailure::Refused(reason)) => Judgement::Refused(reason),
            Err(JudgeFailure::Unchecked(reason)) => {
                let attempts = self.policies.get(&policy).map_or(0, Judgement::attempts).saturating_add(1);
                let until = self.now + pause(attempts, JUDGE_AGAIN_FIRST, JUDGE_AGAIN_LONGEST);
                Judgement::Open { attempts, reason, until: Some(until) }
            }
        };
        self.policies.insert(policy, judgement);
        self.choose();
        vec![Output::Changed]
    }

    fn retry(&mut self) -> Vec<Output> {
        let mut outputs = Vec::new();
        for (hint, entry) in &mut self.announced {
            if let Entry::Waiting { attempts, reason, until } = entry
                && *until <= self.now
            {
                *entry = Entry::Pulling { attempts: *attempts, reason: Some(std::mem::take(reason)) };
                outputs.push(Output::Pull(hint.clone()));
            }
        }
        self.judge_again(&mut outputs);
        outputs
    }

    /// Requests another check of policies that could not be checked, unless they are no longer announced or remembered.
    fn judge_again(&mut self, outputs: &mut Vec<Output>) {
        let is_due = |judgement: &Judgement<P>| judgement.until().is_some_and(|until| until <= self.now);
        let due = self.policies.iter().filter(|(_, judgement)| is_due(judgement));
        for digest in due.map(|(digest, _)| *digest).collect::<Vec<_>>() {
            let policy = self.policy(&digest);
            let judgement = self.policies.remove(&digest);
            if let (Some(policy), Some(judgement)) = (policy, judgement) {
                self.policies.insert(digest, judgement.again());
                outputs.push(Output::Judge(digest, policy));
            }
        }
    }

    /// Returns the source of a policy that is not judged yet.
    fn policy(&self, digest: &Digest) -> Option<Policy> {
        let announced = self.announced.values().filter(|entry| entry.policy() == Some(digest));
        let announced = announced.filter_map(Entry::announcement);
        let offered = self.offered.iter().flat_map(|offer| &offer.kept).map(|kept| &kept.announcement);
        let offered = offered.filter(|announcement| announcement.policy.digest() == *digest);
        announced.chain(offered).next().map(|announcement| announcement.policy.clone())
    }

    fn describe(&self, hint: &Hint, entry: &Entry) -> Announced {
        let announcement = entry.announcement().cloned();
        let standing = match entry {
            Entry::Pulling { reason: None, .. } => AnnouncementState::Pulling,
            Entry::Pulling { attempts, reason: Some(reason) } | Entry::Waiting { attempts, reason, .. } => {
                AnnouncementState::Retrying { attempts: *attempts, reason: reason.clone() }
            }
            Entry::Unacceptable { reason } => AnnouncementState::Refused { reason: reason.clone() },
            Entry::Verified { policy, .. } => match self.policies.get(policy) {
                Some(Judgement::Admitted(_)) => match self.barred.get(hint) {
                    Some(obstacle) => AnnouncementState::HeldBack(obstacle.clone()),
                    None => AnnouncementState::Admitted,
                },
                Some(Judgement::Refused(reason)) => AnnouncementState::Refused { reason: reason.clone() },
                Some(Judgement::Open { attempts: 0, .. }) | None => AnnouncementState::Judging,
                Some(Judgement::Open { attempts, reason, .. }) if *attempts < UNCHECKED_MAX => {
                    AnnouncementState::Retrying { attempts: *attempts, reason: reason.clone() }
                }
                Some(Judgement::Open { reason, .. }) => AnnouncementState::Refused { reason: reason.clone() },
            },
        };
        Announced { standing, announcement }
    }
}

// === impl Judgement ===

impl<P> Judgement<P> {
    /// Whether the result may soon be known. Others wait for it.
    fn is_pending(&self) -> bool {
        matches!(self, Self::Open { attempts, .. } if *attempts < UNCHECKED_MAX)
    }

    /// Whether the policy is being checked now.
    fn is_under_way(&self) -> bool {
        matches!(self, Self::Open { until: None, .. })
    }

    fn attempts(&self) -> u32 {
        match self {
            Self::Open { attempts, .. } => *attempts,
            Self::Admitted(_) | Self::Refused(_) => 0,
        }
    }

    fn until(&self) -> Option<Instant> {
        match self {
            Self::Open { until, .. } => *until,
            Self::Admitted(_) | Self::Refused(_) => None,
        }
    }

    /// Marks the policy as being checked once more.
    fn again(self) -> Self {
        match self {
            Self::Open { attempts, reason, until: _ } => Self::Open { attempts, reason, until: None },
            Self::Admitted(_) | Self::Refused(_) => self,
        }
    }
}

// === impl Entry ===

impl Entry {
    fn announcement(&self) -> Option<&Arc<Announcement>> {
        match self {
            Self::Verified { announcement, .. } => Some(announcement),
            Self::Pulling { .. } | Self::Waiting { .. } | Self::Unacceptable { .. } => None,
        }
    }

    fn policy(&self) -> Option<&Digest> {
        match self {
            Self::Verified { policy, .. } => Some(policy),
            Self::Pulling { .. } | Self::Waiting { .. } | Self::Unacceptable { .. } => None,
        }
    }

    fn is_unacceptable(&self) -> bool {
        matches!(self, Self::Unacceptable { .. })
    }

    fn until(&self) -> Option<Instant> {
        match self {
            Self::Waiting { until, .. } => Some(*until),
            Self::Pulling { .. } | Self::Verified { .. } | Self::Unacceptable { .. } => None,
        }
    }
}

fn pause(attempts: u32, first: Duration, longest: Duration) -> Duration {
    gossamer_failure::backoff(first, longest, attempts.saturating_sub(1))
}
