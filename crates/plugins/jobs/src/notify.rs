//! The notices of a project that wait for their channels: when one arises, which is sent next, when it is done. Pure.
//!
//! A notice goes to the channels that its job has now, so correcting a URL delivers what has waited for the wrong one.

pub(crate) mod message;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use gossamer_jobs::job::notify::{Channel, Event, Notify};
use gossamer_sdk::Digest;
use time::OffsetDateTime;

use crate::health;
use crate::record::{Key, Notice, Run, State};

/// Beyond these, the oldest notices are dropped. A run collects them by being replayed.
const OF_JOB_MAX: usize = 1000;
const OF_RUN_MAX: usize = 20;

const REASON_CHARS_MAX: usize = 1000;

/// Requests of one project at a time. Each channel has at most one.
const SENDING_MAX: usize = 8;

const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(60);
const RETRY_AFTER_MAX: Duration = Duration::from_secs(3600);

/// Failures in a row from which a channel is reported.
const FAILING_FROM: u32 = 2;

/// What each deployed job asks for.
pub(crate) type Wanted<'a> = BTreeMap<&'a str, &'a Notify>;

/// Its times of type `Duration` are of a clock that does not jump.
#[derive(Debug, Default)]
pub(crate) struct Outbox {
    jobs: BTreeMap<String, Vec<Pending>>,
    /// By the hash of their channels.
    lanes: BTreeMap<String, Lane>,
    /// The runs whose records are behind.
    unsaved: BTreeSet<(String, Key)>,
    dropped: u64,
}

#[derive(Debug)]
struct Pending {
    run: Key,
    notice: Notice,
    refusals: u32,
}

#[derive(Debug, Default)]
struct Lane {
    is_sending: bool,
    failures: u32,
    reason: String,
    not_before: Duration,
}

/// One notice for one channel.
#[derive(Debug)]
pub(crate) struct Delivery {
    pub(crate) job: String,
    pub(crate) run: Key,
    pub(crate) notice: Notice,
    pub(crate) channel: Channel,
}

#[derive(Debug, Default)]
pub(crate) struct Failure {
    /// Without any secret.
    pub(crate) reason: String,
    /// The receiver has answered, so it may object to this notice alone.
    pub(crate) is_refusal: bool,
    pub(crate) retry_after: Duration,
}

impl Outbox {
    pub(crate) fn of<'a>(runs: impl Iterator<Item = &'a Run>) -> Self {
        let mut outbox = Self::default();
        for run in runs {
            run.unsent.iter().for_each(|notice| outbox.add(run, notice.clone()));
        }
        outbox.jobs.values_mut().for_each(|all| all.sort_by_key(|pending| pending.notice.at));
        outbox
    }

    /// Completes a run that is about to replace the record `before`, so that one write has a change and its notices.
    pub(crate) fn stamp(
        &mut self,
        run: &mut Run,
        before: Option<&Run>,
        notify: &Notify,
        now: OffsetDateTime,
    ) {
        // The result that a cancelled replay leaves has had its notices.
        let is_restored = before.is_some_and(|before| before.replays > run.replays);
        let before = before.filter(|before| before.replays == run.replays);
        // Whoever has changed the run may have had an older copy.
        run.has_missed_sla = before.is_some_and(|before| before.has_missed_sla);
        if !is_restored && before.is_none_or(|before| !before.state.has_ended()) {
            let is_late = misses_sla(run, notify, now);
            run.has_missed_sla |= is_late;
            let events = [
                (Event::SlaMiss, is_late),
                (Event::Failure, health::is_failure(run.state)),
                (Event::Success, run.state == State::Success),
            ];
            for (event, has_happened) in events {
                if has_happened && notify.on(event).next().is_some() {
                    self.add(run, notice(run, event, now));
                }
            }
        }
        let key = run.key();
        let own = self.jobs.get(&run.job).into_iter().flatten().filter(|pending| pending.run == key);
        run.unsent = own.map(|pending| pending.notice.clone()).collect();
        self.unsaved.remove(&(run.job.clone(), key));
    }

    fn add(&mut self, run: &Run, notice: Notice) {
        let key = run.key();
        let all = self.jobs.entry(run.job.clone()).or_default();
        // A write that was interrupted is repeated.
        if all.iter().any(|pending| pending.run == key && pending.notice.id == notice.id) {
            return;
        }
        all.push(Pending { run: key, notice, refusals: 0 });
        let is_own = |pending: &Pending| pending.run == key;
        let surplus = if all.iter().filter(|pending| is_own(pending)).count() > OF_RUN_MAX {
            all.iter().position(is_own)
        } else {
            (all.len() > OF_JOB_MAX).then_some(0)
        };
        if let Some(place) = surplus {
            self.unsaved.insert((run.job.clone(), all.remove(place).run));
            self.dropped += 1;
        }
    }

    /// Forgets the notices for which no channel is left, and the channels for which no notice is.
    pub(crate) fn sweep(&mut self, wanted: &Wanted<'_>) {
        let mut needed = BTreeSet::new();
        for (job, all) in &mut self.jobs {
            let targets = targets(wanted, job);
            let done = all.extract_if(.., |pending| !targets.iter().any(|target| target.awaits(pending)));
            self.unsaved.extend(done.map(|pending| (job.clone(), pending.run)));
            let awaiting =
                targets.into_iter().filter(|target| all.iter().any(|pending| target.awaits(pending)));
            needed.extend(awaiting.map(|target| target.lane));
        }
        self.jobs.retain(|_, all| !all.is_empty());
        self.lanes.retain(|hash, lane| lane.is_sending || needed.contains(hash));
    }

    /// What is to be sent now. Each must come back to [`settle`](Self::settle).
    pub(crate) fn start(&mut self, wanted: &Wanted<'_>, now: Duration) -> Vec<Delivery> {
        // A notice that a receiver refuses must not hold up the others.
        let rank = |pending: &Pending| (pending.refusals, pending.notice.at);
        let mut candidates = Vec::new();
        for (job, all) in &self.jobs {
            for target in targets(wanted, job) {
                let lane = self.lanes.get(&target.lane);
                if lane.is_none_or(|lane| !lane.is_sending && lane.not_before <= now) {
                    let ready_since = lane.map(|lane| lane.not_before);
                    let next = all
                        .iter()
                        .filter(|pending| target.awaits(pending))
                        .min_by_key(|pending| rank(pending));
                    candidates.extend(next.map(|pending| (ready_since, pending, job, target)));
                }
            }
        }
        candidates.sort_by_key(|(ready_since, pending, ..)| (*ready_since, rank(pending)));
        let sending = self.lanes.values().filter(|lane| lane.is_sending).count();
        let mut started = Vec::new();
        for (_, Pending { run, notice, .. }, job, target) in candidates {
            let lane = self.lanes.entry(target.lane).or_default();
            if !lane.is_sending && sending + started.len() < SENDING_MAX {
                lane.is_sending = true;
                let channel = target.channel.clone();
                started.push(Delivery { job: job.clone(), run: *run, notice: notice.clone(), channel });
            }
        }
        started
    }

    pub(crate) fn settle(&mut self, delivery: &Delivery, result: Result<(), Failure>, now: Duration) {
        let channel = hash(&delivery.channel.identity());
        let lane = self.lanes.entry(channel.clone()).or_default();
        let all = self.jobs.get_mut(&delivery.job).into_iter().flatten();
        let same = all.filter(|pending| pending.notice.id == delivery.notice.id);
        match result {
            Ok(()) => {
                *lane = Lane { not_before: now, ..Lane::default() };
                same.for_each(|pending| pending.notice.told.extend([channel.clone()]));
                self.unsaved.insert((delivery.job.clone(), delivery.run));
            }
            Err(Failure { reason, is_refusal, retry_after }) => {
                let pause = gossamer_failure::backoff(PAUSE_MIN, PAUSE_MAX, lane.failures);
                let not_before = now + pause.max(retry_after.min(RETRY_AFTER_MAX));
                *lane =
                    Lane { is_sending: false, failures: lane.failures.saturating_add(1), reason, not_before };
                same.for_each(|pending| {
                    pending.refusals = pending.refusals.saturating_add(is_refusal.into())
                });
            }
        }
    }

    /// A run that is to be recorded again.
    pub(crate) fn take_unsaved(&mut self) -> Option<(String, Key)> {
        self.unsaved.pop_first()
    }

    /// How many notices were dropped since the last call.
    pub(crate) fn take_dropped(&mut self) -> u64 {
        std::mem::take(&mut self.dropped)
    }

    /// For each job, a line about each channel that keeps failing.
    pub(crate) fn undelivered(&self, wanted: &Wanted<'_>) -> BTreeMap<String, Vec<String>> {
        let mut lines = BTreeMap::<_, Vec<_>>::new();
        for (job, all) in &self.jobs {
            for target in targets(wanted, job) {
                let failing = self.lanes.get(&target.lane).filter(|lane| lane.failures >= FAILING_FROM);
                let Some(Lane { reason, .. }) = failing else { continue };
                let count = all.iter().filter(|pending| target.awaits(pending)).count();
                if count > 0 {
                    let Target { event, channel, .. } = target;
                    let line = format!("cannot tell {channel} of {event} ({count} waiting): {reason}");
                    lines.entry(job.clone()).or_default().push(line);
                }
            }
        }
        lines
    }
}

/// A channel of a job, for one event.
struct Target<'a> {
    event: Event,
    channel: &'a Channel,
    lane: String,
}

impl Target<'_> {
    fn awaits(&self, Pending { notice, .. }: &Pending) -> bool {
        notice.event == self.event && !notice.told.contains(&self.lane)
    }
}

fn targets<'a>(wanted: &Wanted<'a>, job: &str) -> Vec<Target<'a>> {
    let channels = wanted.get(job).copied().into_iter().flat_map(|notify| &notify.channels);
    channels
        .map(|(event, channel)| Target { event: *event, channel, lane: hash(&channel.identity()) })
        .collect()
}

/// Whether a run is late, and that is not recorded yet.
pub(crate) fn misses_sla(run: &Run, notify: &Notify, now: OffsetDateTime) -> bool {
    !run.has_missed_sla
        && run.state != State::Cancelled
        && health::sla_deadline(run, notify.sla)
            .is_some_and(|deadline| deadline < run.ended_at.unwrap_or(now))
}

fn notice(run: &Run, event: Event, now: OffsetDateTime) -> Notice {
    Notice {
        id: hash(&format!("{} {} {} {event}", run.id, run.replays, run.queued_at.unix_timestamp_nanos())),
        event,
        state: run.state,
        reason: run.reason.as_ref().map(|reason| reason.chars().take(REASON_CHARS_MAX).collect()),
        at: now,
        told: BTreeSet::new(),
    }
}

fn hash(text: &str) -> String {
    let mut hash = hex::encode(Digest::sha256(text.as_bytes()).as_bytes());
    hash.truncate(32);
    hash
}
