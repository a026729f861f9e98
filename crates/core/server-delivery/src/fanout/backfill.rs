//! Makes events due for what exists: all of it for a new subscriber, and for a known plugin what it has not selected before.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use gossamer_events::subscription::Subscribed;
use gossamer_events::{Backfill, Cursors, EventLog, Head, RepositoryPattern, Sequence, SubscriberName};
use gossamer_oci::{MediaType, PluginName};
use gossamer_server_base::info;
use gossamer_server_routing::directory::is_index;

use super::destinations::Destinations;

/// How many events one step makes due: one transaction of some milliseconds.
const STEP: usize = 256;

/// The events that a plugin asks for. It is stored as two lines of words, a line of JSON if it subscribes, and a line
/// with a sequence if it has not begun with the log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Selection {
    media_types: BTreeSet<MediaType>,
    repositories: Vec<RepositoryPattern>,
    subscribed: Option<Subscribed>,
    begins_after: Sequence,
}

impl Selection {
    /// None while the plugin neither claims nor subscribes to anything.
    pub(super) fn of(destinations: &impl Destinations, plugin: &PluginName) -> Option<Self> {
        let media_types = destinations.media_types(plugin);
        let subscribed = destinations.subscribed(plugin).cloned();
        if media_types.is_empty() && subscribed.is_none() {
            return None;
        }
        let repositories = destinations.wanted(plugin).repositories;
        Some(Self { media_types, repositories, subscribed, begins_after: Sequence::ZERO })
    }

    /// The same without the events up to this one.
    pub(super) fn after(&self, begins_after: Sequence) -> Self {
        Self { begins_after, ..self.clone() }
    }

    fn parse(text: &str) -> Self {
        let mut lines = text.split('\n');
        let media_types = lines.next().unwrap_or_default();
        let repositories = lines.next().unwrap_or_default();
        Self {
            media_types: media_types.split_whitespace().flat_map(str::parse).collect(),
            repositories: repositories.split_whitespace().flat_map(str::parse).collect(),
            subscribed: lines.next().and_then(|line| serde_json::from_str(line).ok()),
            begins_after: Sequence::new(lines.next().and_then(|line| line.parse().ok()).unwrap_or_default()),
        }
    }

    fn covers(&self, plugin: Option<&PluginName>, head: &Head, destinations: &impl Destinations) -> bool {
        if head.sequence <= self.begins_after {
            return false;
        }
        let is_subscribed = |subscribed| destinations.selects(subscribed, head);
        self.claims(plugin, head, destinations) || self.subscribed.as_ref().is_some_and(is_subscribed)
    }

    fn claims(&self, plugin: Option<&PluginName>, head: &Head, destinations: &impl Destinations) -> bool {
        let Head { repository, media_type, .. } = head;
        let of_path = destinations.plugin_of_path(head);
        let is_claimed = |own| self.media_types.contains(own) || (is_index(own) && of_path.is_some());
        !self.media_types.is_empty()
            && of_path.as_ref().is_none_or(|of_path| Some(of_path) == plugin)
            && media_type.as_ref().is_none_or(is_claimed)
            && (self.repositories.is_empty()
                || self.repositories.iter().any(|pattern| pattern.matches(repository)))
    }
}

impl fmt::Display for Selection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.media_types.iter().try_for_each(|media_type| write!(f, "{media_type} "))?;
        writeln!(f)?;
        self.repositories.iter().try_for_each(|pattern| write!(f, "{pattern} "))?;
        let begins_later = self.begins_after > Sequence::ZERO;
        if self.subscribed.is_some() || begins_later {
            write!(f, "\n{}", serde_json::to_string(&self.subscribed).map_err(|_| fmt::Error)?)?;
        }
        if begins_later {
            write!(f, "\n{}", self.begins_after.get())?;
        }
        Ok(())
    }
}

/// The last event that the subscriber has left out by beginning later than the log.
pub async fn begins_after<L: EventLog>(log: &L, subscriber: &SubscriberName) -> Result<Sequence, L::Error> {
    let stored = log.selection(subscriber).await?.unwrap_or_default();
    Ok(Selection::parse(&stored).begins_after)
}

pub(super) async fn run<L: EventLog>(
    log: &L,
    subscriber: &SubscriberName,
    mut next: Option<Backfill>,
    wants: &(dyn Fn(&Head) -> bool + Sync),
) -> Result<(), L::Error> {
    while let Some(from) = next {
        let found = log.backfill_heads(&from, STEP).await?;
        let last = found.last().filter(|_| found.len() == STEP);
        let last = last.map(|head| (head.repository.clone(), head.sequence));
        next = last.map(|reached| Backfill { through: from.through, reached: Some(reached) });
        let wanted = found.into_iter().filter(|head| wants(head));
        let due: Vec<_> = wanted.map(|head| (head.repository, head.sequence)).collect();
        info!(%subscriber, events = due.len(), "Backfilling existing events");
        log.advance_backfill(subscriber, due, next.as_ref()).await?;
    }
    Ok(())
}

/// Backfills what the cursors have passed while it was not selected. An interrupted one begins again, which changes
/// nothing, since none of it was delivered. Without `wants`, it is left until the plugin asks for backfills.
pub(super) async fn extend<L: EventLog>(
    log: &L,
    (subscriber, cursors): (&SubscriberName, &Cursors),
    selection: &Selection,
    wants: Option<&(impl Fn(&Head) -> bool + Sync)>,
    destinations: &impl Destinations,
) -> Result<(), L::Error> {
    if let Some(mut earlier) = log.selection(subscriber).await?.as_deref().map(Selection::parse) {
        if earlier == *selection {
            return Ok(());
        }
        let Some(wants) = wants else {
            earlier.media_types.retain(|media_type| selection.media_types.contains(media_type));
            if earlier.repositories.is_empty() {
                earlier.repositories.clone_from(&selection.repositories);
            }
            earlier.subscribed.take_if(|earlier| Some(&*earlier) != selection.subscribed.as_ref());
            return log.keep_selection(subscriber, earlier.to_string()).await;
        };
        let lanes: BTreeMap<_, _> = cursors.lanes.iter().cloned().collect();
        let through = lanes.values().copied().fold(cursors.low, Ord::max);
        let is_passed =
            |head: &Head| head.sequence <= cursors.low || Some(&head.sequence) <= lanes.get(&head.repository);
        let plugin = subscriber.plugin();
        let is_missed = |head: &Head| {
            is_passed(head) && wants(head) && !earlier.covers(plugin.as_ref(), head, destinations)
        };
        run(log, subscriber, Some(Backfill { through, reached: None }), &is_missed).await?;
    }
    log.keep_selection(subscriber, selection.to_string()).await
}
