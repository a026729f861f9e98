//! Trims the event log, and reports events that are dropped before a subscriber received them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use gossamer_events::{Sequence, SubscriberName};
use gossamer_registry::{Damage, Extent, Gap, LetterCount, Registry, Retention};
use gossamer_server_base::{error, info, warn};
use metrics::gauge;
use serde::Deserialize;
use time::OffsetDateTime;
use tokio::sync::watch;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use gossamer_node::Chain;

/// How often the log is checked for events that may be dropped.
const LOOK_EVERY: Duration = Duration::from_secs(10);

/// The limits if the configuration sets none.
const DEFAULT_EVENTS: u64 = 1_000_000;
const DEFAULT_BYTES: u64 = 1 << 30;

/// The `[retention]` table: what the event log keeps. If it sets no limit, that is a million events or 1 GiB. A log that had
/// no limit before an upgrade keeps everything until the table has one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// Deletes events from the log when they are older than this. Example: `2592000`.
    pub age_seconds: Option<u64>,
    /// Deletes the oldest events when the manifests in the log take more bytes than this. Example: `1073741824`.
    pub bytes: Option<u64>,
    /// Deletes the oldest events when the log has more events than this. Example: `1000000`.
    pub events: Option<u64>,
    /// When the log has more events than this, the oldest are deleted even if a plugin or sink has not received them.
    /// `gossamer events lanes` then shows what it missed. Without this key, such events stay until
    /// `gossamer events forget`. Example: `10000000`.
    pub unpassed_events: Option<u64>,
}

/// What the log keeps, and what prevents it from being trimmed, at most a few seconds old.
#[derive(Clone, Debug, Default)]
pub struct Log {
    pub extent: Extent,
    /// The subscriber that keeps events from being dropped, and its low-water mark.
    pub held_by: Option<(SubscriberName, Sequence)>,
    pub letters: Vec<LetterCount>,
    /// Events that some subscriber will never receive, newest first.
    pub gaps: Vec<Gap>,
    pub damaged: Vec<Damage>,
}

/// Trims the log until `closing` is cancelled, and publishes its state.
pub struct Trimmer {
    registry: Registry,
    config: Config,
    has_default_limits: Arc<dyn Fn() -> bool + Send + Sync>,
    state: watch::Sender<Arc<Log>>,
}

/// What is to be trimmed.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Plan {
    through: Sequence,
    /// The subscribers that miss events, and their low-water marks.
    missed: Vec<(SubscriberName, Sequence)>,
    held_by: Option<(SubscriberName, Sequence)>,
}

// === impl Config ===

impl Config {
    pub fn has_limit(&self) -> bool {
        self.age_seconds.is_some() || self.bytes.is_some() || self.events.is_some()
    }

    fn in_force(&self, has_default_limits: bool) -> Self {
        if self.has_limit() || !has_default_limits {
            return self.clone();
        }
        Self { events: Some(DEFAULT_EVENTS), bytes: Some(DEFAULT_BYTES), ..self.clone() }
    }
}

// === impl Trimmer ===

impl Trimmer {
    pub fn new(registry: Registry, config: Config) -> (Self, watch::Receiver<Arc<Log>>) {
        let (state, seen) = watch::channel(Arc::default());
        (Self { registry, config, has_default_limits: Arc::new(|| true), state }, seen)
    }

    /// Applies the default limits while `applies` says so, unless the configuration has a limit.
    #[must_use]
    pub fn with_default_limits(self, applies: impl Fn() -> bool + Send + Sync + 'static) -> Self {
        Self { has_default_limits: Arc::new(applies), ..self }
    }

    pub async fn run(self, closing: CancellationToken) {
        loop {
            if let Err(error) = self.look().await {
                warn!(error = %Chain(&error), "Cannot maintain the event log, will try again");
            }
            if closing.run_until_cancelled(sleep(LOOK_EVERY)).await.is_none() {
                return;
            }
        }
    }

    async fn look(&self) -> Result<(), gossamer_registry::Error> {
        let Config { age_seconds, bytes, events, unpassed_events } =
            self.config.in_force((self.has_default_limits)());
        let now = OffsetDateTime::now_utc();
        let since = age_seconds.map(|age| now - Duration::from_secs(age));
        let extent = self.registry.log_extent().await?;
        let marks = self.registry.low_water_marks().await?;
        let letters = self.registry.letter_counts().await?;
        let mut held_by = None;
        if since.is_some() || bytes.is_some() || events.is_some() {
            let may_go = self.registry.trimmable(Retention { since, bytes, events }).await?;
            // Only cursors have to be considered here: a backfill reads what still exists, and events with other
            // letters are never trimmed.
            if let Some(may_go) = may_go {
                // What an instance has not handled is kept for a replay. It has received it, so a trim leaves no gap.
                let backlogs = self.registry.backlogs().await?.into_iter();
                let handled: Vec<_> =
                    backlogs.map(|one| (one.subscriber, one.range.first.previous())).collect();
                // The history of who did what is made from the log, a moment after each event.
                let recorded = self.registry.history_cursor().await?.unwrap_or(*may_go.end());
                let outer = plan(recorded.min(*may_go.end()), &handled, (&extent, unpassed_events));
                let plan = plan(outer.through, &marks, (&extent, unpassed_events));
                held_by = plan.held_by.clone().or(outer.held_by);
                self.trim(plan, *may_go.start(), now).await?;
            }
        }
        let gaps = self.registry.gaps().await?;
        let damaged = self.registry.damaged_events().await?;
        measure(&extent, &marks, &letters, (&gaps, &damaged));
        self.state.send_replace(Arc::new(Log { extent, held_by, letters, gaps, damaged }));
        Ok(())
    }

    async fn trim(
        &self,
        plan: Plan,
        oldest: Sequence,
        now: OffsetDateTime,
    ) -> Result<(), gossamer_registry::Error> {
        let Plan { through, missed, held_by: _ } = plan;
        if through < oldest {
            return Ok(());
        }
        let gap = |(subscriber, low): (SubscriberName, Sequence)| {
            let first = oldest.max(low.next());
            let events = through.next().get().saturating_sub(first.get());
            Gap { subscriber, first, last: through, events, at: now }
        };
        let gaps: Vec<_> = missed.into_iter().map(gap).collect();
        for Gap { subscriber, first, last, events, .. } in &gaps {
            error!(%subscriber, %first, %last, events, "Dropping events that this subscriber never received");
        }
        let dropped = self.registry.trim(through, gaps).await?;
        info!(%through, dropped, "Trimmed the event log");
        Ok(())
    }
}

/// Decides how far the log may be trimmed, given the progress of each subscriber.
fn plan(
    may_go: Sequence,
    marks: &[(SubscriberName, Sequence)],
    (extent, unpassed_max): (&Extent, Option<u64>),
) -> Plan {
    let slowest = marks.iter().min_by_key(|(_, low)| *low).filter(|(_, low)| *low < may_go);
    let Some((name, low)) = slowest else {
        return Plan { through: may_go, missed: Vec::new(), held_by: None };
    };
    let held_by = Some((name.clone(), *low));
    let must_go = unpassed_max
        .map_or(Sequence::ZERO, |max| Sequence::new(extent.head.get().saturating_sub(max)).min(may_go));
    let through = must_go.max(*low);
    let missed = marks.iter().filter(|(_, low)| *low < through).cloned().collect();
    Plan { through, missed, held_by }
}

fn measure(
    extent: &Extent,
    marks: &[(SubscriberName, Sequence)],
    letters: &[LetterCount],
    (gaps, damaged): (&[Gap], &[Damage]),
) {
    gauge!("gossamer_events_log_events").set(extent.events as f64);
    gauge!("gossamer_events_log_bytes").set(extent.bytes as f64);
    let oldest = extent.oldest.map_or(0.0, |(_, time)| (OffsetDateTime::now_utc() - time).as_seconds_f64());
    gauge!("gossamer_events_log_oldest_seconds").set(oldest.max(0.0));
    gauge!("gossamer_events_damaged").set(damaged.len() as f64);
    let mut missed: BTreeMap<&SubscriberName, u64> = BTreeMap::new();
    for gap in gaps {
        let sum = missed.entry(&gap.subscriber).or_default();
        *sum = sum.saturating_add(gap.events);
    }
    for (subscriber, _) in marks {
        let plugin = subscriber.to_string();
        let lost = missed.get(subscriber).copied().unwrap_or_default();
        gauge!("gossamer_events_missed", "plugin" => plugin.clone()).set(lost as f64);
        let count = letters.iter().find(|count| count.subscriber == *subscriber);
        let (parked, due) = count.map_or((0, 0), |count| (count.parked, count.due));
        gauge!("gossamer_events_dead_letters", "plugin" => plugin.clone()).set(parked as f64);
        gauge!("gossamer_events_due", "plugin" => plugin).set(due as f64);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn marks(low: &[(&str, u64)]) -> Vec<(SubscriberName, Sequence)> {
        low.iter().map(|(name, low)| (name.parse().unwrap(), Sequence::new(*low))).collect()
    }

    fn extent(head: u64) -> Extent {
        Extent { head: Sequence::new(head), ..Extent::default() }
    }

    #[test]
    fn the_default_limits_apply_only_where_the_configuration_has_none() {
        let unlimited = Config { unpassed_events: Some(5), ..Config::default() };
        assert_eq!(unlimited.in_force(false), unlimited);
        let limited = Config { events: Some(1_000_000), bytes: Some(1 << 30), ..unlimited.clone() };
        assert_eq!(unlimited.in_force(true), limited);
        let by_age = Config { age_seconds: Some(60), ..Config::default() };
        assert_eq!(by_age.in_force(true), by_age);
    }

    #[test]
    fn what_every_subscriber_has_is_dropped_and_the_slowest_holds_the_rest() {
        let go = |low, max| plan(Sequence::new(50), &marks(low), (&extent(100), max));
        assert_eq!(go(&[("a", 60), ("b", 50)], None).through, Sequence::new(50));
        let held = go(&[("a", 60), ("b", 20)], None);
        assert_eq!((held.through, held.missed.len()), (Sequence::new(20), 0));
        assert_eq!(held.held_by, Some(("b".parse().unwrap(), Sequence::new(20))));
    }

    #[test]
    fn beyond_the_limit_events_are_dropped_and_reported_for_each_subscriber_that_misses_them() {
        let low = marks(&[("a", 60), ("b", 20), ("sink:c", 30)]);
        let plan = plan(Sequence::new(50), &low, (&extent(100), Some(60)));
        assert_eq!(plan.through, Sequence::new(40));
        assert_eq!(plan.missed, marks(&[("b", 20), ("sink:c", 30)]));
    }
}
