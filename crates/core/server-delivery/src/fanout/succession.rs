//! Makes due what an instance had stored and not handled when it went away, so that the next owners begin with that.

mod doubt;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use gossamer_events::backlog::{Attempted, LaneStart, Range};
use gossamer_events::delivery::Passed;
use gossamer_events::{Backfill, EventLog, Head, Holding, Lane, Owner, Sequence, SubscriberName};
use gossamer_oci::RepositoryName;
use gossamer_server_base::info;

use self::doubt::Doubt;
use super::destinations::Destinations;
use super::job::{JobContext, JobResult, warn_log};
use super::transport::Transport;

/// How many events are read, and made due, at a time.
const STEP: usize = 256;

/// The backlog of one instance while it is made due.
struct Succession<'a, L, D> {
    log: &'a L,
    destinations: &'a D,
    subscriber: &'a SubscriberName,
    gone: Owner,
    passed: Passed,
    /// Whether the instance owns each holding that was looked up.
    owned: BTreeMap<Holding, bool>,
    repositories: BTreeSet<RepositoryName>,
    /// The earliest event in doubt whose repository the instance does not own.
    first_of_others: Option<Sequence>,
}

impl<L: EventLog, T: Transport> JobContext<L, T> {
    /// Does for an instance that is gone what it would have done at a STOP, for all that it owns.
    pub(super) async fn succeed(
        self,
        subscriber: SubscriberName,
        gone: Owner,
        passed: Passed,
        destinations: Arc<impl Destinations>,
    ) -> JobResult {
        let mut succession = Succession {
            log: &*self.log,
            destinations: &*destinations,
            subscriber: &subscriber,
            gone,
            passed,
            owned: BTreeMap::new(),
            repositories: BTreeSet::new(),
            first_of_others: None,
        };
        let mut result = self.receipts.keep(&*self.log, &subscriber).await;
        if result.is_ok() {
            result = succession.run().await;
        }
        if let Err(error) = &result {
            warn_log(error, format_args!("make due what an instance of {subscriber} has left unhandled"));
        }
        let lane = |repository| Lane { subscriber: subscriber.clone(), repository };
        let lanes = succession.repositories.into_iter().map(lane).collect();
        JobResult::Succeeded { subscriber, gone, lanes, is_complete: result.is_ok() }
    }
}

impl<L: EventLog, D: Destinations> Succession<'_, L, D> {
    async fn run(&mut self) -> Result<(), L::Error> {
        let receipt = self.log.receipt(self.subscriber, self.gone).await?;
        let Some(range) = self.log.backlog(self.subscriber, self.gone).await? else { return Ok(()) };
        let starts = self.log.lane_starts(self.subscriber, self.gone).await?.unwrap_or_default();
        let attempted: Vec<_> = starts.oldest.iter().copied().filter_map(LaneStart::attempted).collect();
        let mut doubt = Doubt::new(&starts);
        let mut after = range.first.previous();
        let mut is_trimmed = false;
        while after < range.last {
            let mut heads = self.log.heads(after, STEP).await?;
            let last = heads.last().map_or(range.last, |head| head.sequence);
            is_trimmed |= last.get().saturating_sub(after.get()) > heads.len() as u64;
            after = last;
            heads.retain(|head| doubt.includes(head));
            self.make_due(heads, range, &attempted).await?;
        }
        // A backfill delivers trimmed events, which the log rebuilds from what they put.
        let mut next = is_trimmed.then_some(Backfill { through: range.last, reached: None });
        while let Some(from) = next {
            let heads = self.log.backfill_heads(&from, STEP).await?;
            let reached = heads.last().map(|last| (last.repository.clone(), last.sequence));
            next = reached.map(|reached| Backfill { reached: Some(reached), ..from });
            self.make_due(heads, range, &attempted).await?;
        }
        let Range { first, last } = range;
        info!(subscriber = %self.subscriber, instance = %self.gone, %first, %last,
            "The next owners begin with the events that an instance may have left unhandled");
        // The instance may have come back meanwhile, and stored further events.
        if self.log.receipt(self.subscriber, self.gone).await? != receipt {
            return Ok(());
        }
        self.log.clear_backlog(self.subscriber, self.gone, range, self.first_of_others).await
    }

    async fn make_due(
        &mut self,
        heads: Vec<Head>,
        range: Range,
        attempted: &[Attempted],
    ) -> Result<(), L::Error> {
        let mut due = Vec::new();
        for head in heads {
            if !self.is_meant(&head, range) {
                continue;
            }
            if !self.is_owned(&head.repository).await? {
                self.first_of_others = self.first_of_others.into_iter().chain([head.sequence]).min();
            } else if self.was_sent(&head).await? {
                self.repositories.insert(head.repository.clone());
                due.push((head.repository, head.sequence));
            }
        }
        if due.is_empty() {
            return Ok(());
        }
        self.log.hand_back_attempted(self.subscriber, due, attempted.to_vec()).await
    }

    fn is_meant(&self, head: &Head, range: Range) -> bool {
        (range.first..=range.last).contains(&head.sequence)
            && self.subscriber.plugin().is_some_and(|plugin| self.destinations.is_for(&plugin, head))
    }

    /// A letter for an event that was never sent would overtake the earlier events of its lane.
    async fn was_sent(&self, head: &Head) -> Result<bool, L::Error> {
        if self.passed.contains(&head.repository, head.sequence) {
            return Ok(true);
        }
        // After a crash of the core, a lane's cursor can be behind its letters.
        let lane = Lane { subscriber: self.subscriber.clone(), repository: head.repository.clone() };
        Ok(!self.log.due(&lane, head.sequence, 1).await?.is_empty())
    }

    async fn is_owned(&mut self, repository: &RepositoryName) -> Result<bool, L::Error> {
        let holding = Holding::of(self.subscriber.clone(), repository);
        if let Some(is_owned) = self.owned.get(&holding) {
            return Ok(*is_owned);
        }
        let is_owned = self.log.owner(&holding).await?.is_some_and(|ownership| ownership.owner == self.gone);
        self.owned.insert(holding, is_owned);
        Ok(is_owned)
    }
}
