//! The catalog's webhooks as subscribers, which come, change and go while the core runs.

use std::collections::BTreeMap;
use std::sync::{Arc, PoisonError};
use std::time::Duration;

use futures::future::try_join_all;
use gossamer_events::{Event, LogId, SubscriberName, Summary, TimelineId};
use gossamer_registry::management::{TeamShare, TeamShares};
use gossamer_registry::{LettersFilter, Registry};
use gossamer_server_base::warn;
use gossamer_sinks::{Attempt, DeliveryError, Sink, StoredWebhook, Webhook};
use gossamer_wire::MeshName;
use time::OffsetDateTime;
use tokio::sync::{OnceCell, Semaphore};
use tokio::task::spawn_blocking;

use super::{Attempts, Outages, SinkSubscriber, Sinks};
use crate::fanout::Fanout;

/// How long an event waits for a team's webhook: a long weekend. Meanwhile the log keeps all later events.
const TEAM_WAIT_MAX: Duration = Duration::from_secs(3 * 24 * 60 * 60);

/// How many dead letters a team's webhook keeps. Each keeps its event in the log.
const TEAM_LETTERS_MAX: u64 = 1_000;

/// How many dead letters are dropped at once.
const DROPS_MAX: usize = 1_000;

/// How many requests a team's webhook has open. Each takes one of the core's sockets.
const TEAM_REQUESTS_MAX: usize = 4;

pub(super) type Stored = BTreeMap<SubscriberName, Arc<SinkSubscriber<StoredSink>>>;

/// What confines a team's webhook.
pub(super) struct OfTeam {
    /// Of this team alone.
    pub(super) shares: TeamShares,
    created: OffsetDateTime,
}

/// Opened for its first event, so that many webhooks do not delay a start or a change.
pub(super) struct StoredSink {
    webhook: StoredWebhook,
    mesh: String,
    opened: OnceCell<Webhook>,
    /// Closed once the webhook is changed or deleted.
    requests: Semaphore,
}

// === impl Sinks ===

impl Sinks {
    /// Has `fanout` deliver to these webhooks of the catalog, and no longer to its others.
    pub async fn adopt(&self, webhooks: Vec<StoredWebhook>, mesh: &MeshName, fanout: &Fanout) {
        let mut outdated = self.stored().clone();
        for webhook in webhooks {
            let name = webhook.config.name.subscriber();
            if outdated.remove(&name).is_none_or(|present| present.sink.webhook != webhook) {
                let subscriber = Arc::new(subscriber(webhook, mesh, self.attempts.clone()));
                self.replace(&name, Some(Arc::clone(&subscriber)));
                fanout.set_sink(subscriber).await;
            }
        }
        for name in outdated.into_keys() {
            self.replace(&name, None);
            self.attempts.forget(&name);
            fanout.remove_sink(name).await;
        }
    }

    fn replace(&self, name: &SubscriberName, next: Option<Arc<SinkSubscriber<StoredSink>>>) {
        let mut stored = self.stored();
        if let Some(former) = stored.remove(name) {
            former.sink.requests.close();
        }
        stored.extend(next.map(|next| (name.clone(), next)));
    }

    /// The names of the catalog's webhooks.
    pub fn stored_names(&self) -> Vec<SubscriberName> {
        self.stored().keys().cloned().collect()
    }

    pub fn is_of_team(&self, name: &SubscriberName) -> bool {
        self.stored().get(name).is_some_and(|subscriber| subscriber.team.is_some())
    }

    /// Whether it is a webhook of the catalog that belongs to no team.
    pub fn is_of_registry(&self, name: &SubscriberName) -> bool {
        self.stored().get(name).is_some_and(|subscriber| subscriber.team.is_none())
    }

    pub(super) fn stored(&self) -> std::sync::MutexGuard<'_, Stored> {
        self.stored.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Drops the oldest dead letters of each team's webhook that has too many.
    pub async fn limit_letters(&self, registry: &Registry) -> Result<(), gossamer_registry::Error> {
        let mut of_teams = self.stored().clone();
        of_teams.retain(|_, subscriber| subscriber.team.is_some());
        if of_teams.is_empty() {
            return Ok(());
        }
        for count in registry.letter_counts().await? {
            let excess = count.parked.saturating_sub(TEAM_LETTERS_MAX);
            if excess > 0 && of_teams.contains_key(&count.subscriber) {
                warn!(subscriber = %count.subscriber, excess, "Dropping the oldest dead letters of a team's webhook");
                drop_oldest(registry, count.subscriber).await?;
            }
        }
        Ok(())
    }
}

async fn drop_oldest(
    registry: &Registry,
    subscriber: SubscriberName,
) -> Result<(), gossamer_registry::Error> {
    let parked =
        LettersFilter { subscriber: Some(subscriber.clone()), parked: true, ..LettersFilter::default() };
    loop {
        // In this order, another core at the same work cannot make this one drop too many.
        let oldest = registry.letters(&parked, DROPS_MAX).await?.items;
        let count = registry.letter_counts().await?.into_iter().find(|count| count.subscriber == subscriber);
        let excess = count.map_or(0, |count| count.parked.saturating_sub(TEAM_LETTERS_MAX));
        let mut drops = Vec::new();
        for letter in oldest.into_iter().take(usize::try_from(excess).unwrap_or_default()) {
            let one = LettersFilter { sequence: Some(letter.sequence), ..parked.clone() };
            drops.push(async move { registry.drop_letters(&one).await });
        }
        if try_join_all(drops).await?.iter().all(|dropped| *dropped == 0) {
            return Ok(());
        }
    }
}

fn subscriber(webhook: StoredWebhook, mesh: &MeshName, attempts: Attempts) -> SinkSubscriber<StoredSink> {
    let team = webhook.team.as_ref().map(|(team, owned)| {
        let owned = owned.iter().filter_map(|pattern| pattern.parse().ok()).collect();
        let share = team.parse().ok().map(|team| TeamShare { team, owned, quota_bytes: None });
        OfTeam { shares: TeamShares::new(share), created: webhook.created }
    });
    let requests = Semaphore::new(if team.is_some() { TEAM_REQUESTS_MAX } else { Semaphore::MAX_PERMITS });
    SinkSubscriber {
        name: webhook.config.name.subscriber(),
        filter: webhook.config.filter(),
        policy: webhook.config.retry.policy(),
        backfill: webhook.config.backfill,
        takes_derived: webhook.takes_derived,
        begins_after: webhook.begins_after,
        team,
        // Its own, so that the late failure of a former URL is not shown.
        outages: Outages::default(),
        attempts,
        sink: Arc::new(StoredSink { webhook, mesh: mesh.to_string(), opened: OnceCell::new(), requests }),
    }
}

// === impl OfTeam ===

impl OfTeam {
    /// The events of a backfill are older than the webhook.
    pub(super) fn is_overdue(&self, event: &Event) -> bool {
        OffsetDateTime::now_utc() - event.time.max(self.created) > TEAM_WAIT_MAX
    }
}

// === impl StoredSink ===

impl StoredSink {
    async fn open(&self) -> Result<Webhook, String> {
        let webhook = self.webhook.clone();
        let mesh = self.mesh.clone();
        spawn_blocking(move || webhook.open(&mesh)).await.map_err(|error| error.to_string())?
    }
}

impl Sink for StoredSink {
    async fn deliver(&self, log: LogId, event: &Event) -> Result<(), DeliveryError> {
        self.deliver_summarised(log, TimelineId::first_of(log), event, &Summary::of(event)).await
    }

    async fn deliver_summarised(
        &self,
        log: LogId,
        timeline: TimelineId,
        event: &Event,
        summary: &Summary,
    ) -> Result<(), DeliveryError> {
        self.attempt(log, timeline, event, summary).await.result
    }

    async fn attempt(&self, log: LogId, timeline: TimelineId, event: &Event, summary: &Summary) -> Attempt {
        let unreachable = |reason| Attempt::without_answer(Err(DeliveryError::Unreachable { reason }));
        let opened = match self.opened.get_or_try_init(|| self.open()).await {
            Ok(opened) => opened,
            Err(reason) => return unreachable(reason),
        };
        let Ok(_request) = self.requests.acquire().await else {
            return unreachable("the webhook has changed".to_owned());
        };
        opened.attempt(log, timeline, event, summary).await
    }
}
