//! The handshake with one instance: finds out whether it or the log went back in time, and brings them together again.
//!
//! The instance remembers a recovery until its last step, so one that is broken off begins again.

use std::collections::BTreeMap;
use std::error::Error;
use std::sync::Arc;

use gossamer_events::delivery::Failure;
use gossamer_events::{Backfill, EventLog, Head, Holding, Sequence, SubscriberName, owner_key};
use gossamer_server_base::{info, warn};
use gossamer_server_routing::directory::Instance;
use gossamer_wire::batch::{HOLDINGS_MAX, OwnershipChange};
use gossamer_wire::handshake::{Answer, OFFERED_MAX, Step};
use metrics::counter;

use super::backfill;
use super::destinations::{Destinations, seat};
use super::job::{HandshakeOutcome, JobContext, JobResult, warn_log};
use super::transport::Transport;

struct Handshake<'a, L, D, T> {
    context: &'a JobContext<L, T>,
    destinations: &'a D,
    instance: &'a Instance,
    subscriber: SubscriberName,
    has_recovered: bool,
}

impl<L: EventLog, T: Transport> JobContext<L, T> {
    pub(super) async fn handshake(
        self,
        instance: Instance,
        destinations: Arc<impl Destinations>,
    ) -> JobResult {
        let subscriber = SubscriberName::from(&instance.plugin);
        let mut handshake = Handshake {
            context: &self,
            destinations: &*destinations,
            instance: &instance,
            subscriber,
            has_recovered: false,
        };
        let result = handshake.run().await;
        let Handshake { subscriber, has_recovered, .. } = handshake;
        JobResult::Handshake {
            subscriber,
            owner: seat(&instance).owner,
            outcome: HandshakeOutcome { result, has_recovered },
        }
    }
}

// === impl Handshake ===

impl<L: EventLog, D: Destinations, T: Transport> Handshake<'_, L, D, T> {
    async fn run(&mut self) -> Result<(), Failure> {
        let log = &*self.context.log;
        let receipts = &self.context.receipts;
        let owner = seat(self.instance).owner;
        // Each side's evidence is read before what it is compared with, which can only have grown meanwhile.
        let receipt = receipts.highest(log, &self.subscriber, owner).await.map_err(failed)?;
        let Some(Answer::Status(status)) = self.ask(Step::Status).await? else { return Err(unexpected()) };
        let history = log.history().await.map_err(failed)?;
        let finding = status.compare(&history, receipt);
        self.has_recovered = finding.must_recover;
        if finding.must_recover && !status.is_recovering {
            let behind = if finding.lost_after.is_some() { "registry" } else { "plugin" };
            warn!(subscriber = %self.subscriber, instance = %owner, "The {behind} went back in time, reconciling");
            counter!("gossamer_events_recoveries_total", "plugin" => self.subscriber.to_string(), "behind" => behind).increment(1);
        }
        if status.receipt < receipt {
            self.hand_on_backlog().await?;
        }
        let is_succeeded = log.is_succeeded(&self.subscriber, owner).await.map_err(failed)?;
        let receipt = finding.receipt;
        self.ask(Step::Confirm(finding)).await?.ok_or_else(unexpected)?;
        let owned = self.align_holdings().await?;
        if self.has_recovered {
            let events = self.redeliver(&owned).await?;
            self.ask(Step::Finish).await?.ok_or_else(unexpected)?;
            info!(subscriber = %self.subscriber, instance = %owner, holdings = owned.len(), events, "An instance has recovered");
        }
        self.ask(Step::Resume { is_succeeded }).await?.ok_or_else(unexpected)?;
        // Last, because a receipt for a batch whose answer was lost ends `is_succeeded` for a repeated handshake.
        receipts.received(self.subscriber.clone(), owner, receipt, None);
        receipts.keep(log, &self.subscriber).await.map_err(failed)?;
        Ok(())
    }

    /// Makes due what the instance may have lost unhandled in repositories that others own by now. Its next report will
    /// say that nothing is left.
    async fn hand_on_backlog(&self) -> Result<(), Failure> {
        let (log, instance) = (&self.context.log, seat(self.instance).owner);
        let Some(range) = log.backlog(&self.subscriber, instance).await.map_err(failed)? else {
            return Ok(());
        };
        let mut after = range.first.previous();
        while after < range.last {
            let mut heads = log.heads(after, OFFERED_MAX).await.map_err(failed)?;
            after = heads.last().map_or(range.last, |head| head.sequence);
            heads.retain(|head| {
                head.sequence <= range.last && self.destinations.is_for(&self.instance.plugin, head)
            });
            let mut due = Vec::new();
            for Head { repository, sequence, .. } in heads {
                let holding =
                    Holding { subscriber: self.subscriber.clone(), key: owner_key(&repository).to_owned() };
                if log.owner(&holding).await.map_err(failed)?.is_some_and(|now| now.owner != instance) {
                    due.push((repository, sequence));
                }
            }
            log.hand_back(&self.subscriber, due).await.map_err(failed)?;
        }
        Ok(())
    }

    /// Makes the instance agree with the log on what it owns, and returns that.
    async fn align_holdings(&self) -> Result<BTreeMap<String, u64>, Failure> {
        let JobContext { log, transport, .. } = self.context;
        let mut all = BTreeMap::new();
        let mut next = Some(String::new());
        while let Some(after) = next {
            let mut found = log.owners(&self.subscriber, &after, HOLDINGS_MAX).await.map_err(failed)?;
            next = found.last().filter(|_| found.len() == HOLDINGS_MAX).map(|last| last.holding.key.clone());
            found.retain(|ownership| ownership.owner == seat(self.instance).owner);
            let owned: Vec<_> = found.into_iter().map(|one| (one.holding.key, one.fence)).collect();
            all.extend(owned.iter().cloned());
            let step = Step::Holdings { after, through: next.clone(), owned };
            let Some(Answer::Unstarted(unstarted)) = self.ask(step).await? else { return Err(unexpected()) };
            // One by one, because the plugin's own code runs for each.
            for holding in unstarted {
                let change =
                    OwnershipChange { log: log.id(), start: vec![holding], ..OwnershipChange::default() };
                transport.change_ownership(self.instance, change).await?;
            }
        }
        Ok(all)
    }

    /// Makes due the delivered events that the instance lacks, and returns their number.
    async fn redeliver(&self, owned: &BTreeMap<String, u64>) -> Result<usize, Failure> {
        let log = &self.context.log;
        let cursors = log.cursors(&self.subscriber).await.map_err(failed)?.unwrap_or_default();
        let low = cursors.low.max(self.context.receipts.newest_delivered(&self.subscriber));
        let lanes: BTreeMap<_, _> = cursors.lanes.into_iter().collect();
        let through = lanes.values().copied().fold(low, Sequence::max);
        let begins_after = backfill::begins_after(&**log, &self.subscriber).await.map_err(failed)?;
        let was_delivered = |head: &Head| {
            (head.sequence <= low || lanes.get(&head.repository) >= Some(&head.sequence))
                && head.sequence > begins_after
                && owned.contains_key(owner_key(&head.repository))
                && self.destinations.is_for(&self.instance.plugin, head)
        };
        let mut events = 0;
        let mut after = Sequence::ZERO;
        let mut trimmed = Sequence::ZERO;
        while after < through {
            let mut heads = log.heads(after, OFFERED_MAX).await.map_err(failed)?;
            if heads.is_empty() {
                (after, trimmed) = (through, through);
            }
            for head in &heads {
                if head.sequence > after.next() {
                    trimmed = head.sequence.previous();
                }
                after = head.sequence;
            }
            heads.retain(was_delivered);
            events += self.offer(heads).await?;
        }
        // Of the trimmed events, the log still has those that put what exists.
        let mut next = (trimmed > Sequence::ZERO).then_some(Backfill { through: trimmed, reached: None });
        while let Some(from) = next {
            let mut heads = log.backfill_heads(&from, OFFERED_MAX).await.map_err(failed)?;
            next = heads
                .last()
                .map(|last| Backfill { reached: Some((last.repository.clone(), last.sequence)), ..from });
            heads.retain(was_delivered);
            events += self.offer(heads).await?;
        }
        Ok(events)
    }

    async fn offer(&self, heads: Vec<Head>) -> Result<usize, Failure> {
        if heads.is_empty() {
            return Ok(0);
        }
        let mut offered: Vec<_> = heads.into_iter().map(|head| (head.repository, head.sequence)).collect();
        let Some(Answer::Missing(mut missing)) = self.ask(Step::Offer(offered.clone())).await? else {
            return Err(unexpected());
        };
        offered.sort_unstable();
        missing.retain(|event| offered.binary_search(event).is_ok());
        let events = missing.len();
        self.context.log.hand_back(&self.subscriber, missing).await.map_err(failed)?;
        Ok(events)
    }

    async fn ask(&self, step: Step) -> Result<Option<Answer>, Failure> {
        self.context.transport.handshake(self.instance, self.context.log.id(), step).await
    }
}

fn failed(error: impl Error + 'static) -> Failure {
    warn_log(&error, "compare the log with a plugin's inbox");
    Failure::Unreachable
}

fn unexpected() -> Failure {
    Failure::Retry { reason: "the plugin's answer does not fit the step of the handshake".into() }
}
