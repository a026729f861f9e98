//! Reads a page of the events that a request selects.

use gossamer_events::{ContentKind, Event, Sequence, SubscriberName};
use gossamer_registry::{Error, EventsFilter, ListedEvent, Listing, Registry};

use super::Interests;
use super::described::Described;
use super::types::{Repositories, Scope};
use crate::http::admin::Admin;

/// The fewest events that are listed at once, since any of them may be left out.
const STEP_MIN: usize = 100;

/// A page ends early after it has inspected so many events, read so many manifests only to leave their events out, or
/// read so many bytes of manifests. It then says where to continue.
const LOOKED_AT_MAX: usize = 10_000;
const DISCARDED_MAX: usize = 1_000;
const READ_BYTES_MAX: u64 = 64 << 20;

/// Which events a request wants. All conditions must hold.
pub(super) struct Selection {
    /// Without repositories.
    pub(super) filter: EventsFilter,
    pub(super) scope: Option<Scope>,
    pub(super) subscriber: Option<SubscriberName>,
    pub(super) has_derived: bool,
}

/// Some events, and how far the log was read for them.
pub(super) struct Page {
    pub(super) events: Vec<Described>,
    /// The last event that was inspected, or else where the page began.
    pub(super) reached: Option<Sequence>,
    is_last: bool,
}

/// What a page has cost so far.
#[derive(Default)]
struct Effort {
    looked_at: usize,
    discarded: usize,
    read_bytes: u64,
}

// === impl Selection ===

impl Selection {
    /// Up to `limit` events. Those that cannot be read are included, because they may be for any subscriber.
    pub(super) async fn page(&self, admin: &Admin, limit: usize) -> Result<Page, Error> {
        let registry = &admin.gateway.registry;
        let interests = Interests::now(admin);
        let mut page = Page { events: Vec::new(), reached: self.filter.from, is_last: false };
        let mut effort = Effort::default();
        loop {
            let step = limit.saturating_sub(page.events.len()).max(STEP_MIN);
            let Listing { items, more } = self.list(registry, page.reached, step).await?;
            for item in items {
                if page.events.len() >= limit || effort.is_spent() {
                    return Ok(page);
                }
                effort.looked_at += 1;
                page.reached = Some(item.sequence);
                if item.event.as_ref().is_some_and(|event| !self.has_head(&interests, event)) {
                    continue;
                }
                effort.read_bytes = effort.read_bytes.saturating_add(item.bytes);
                let (described, _) = Described::read(registry, &interests.snapshot, item).await?;
                if self.has_whole(&interests, &described) {
                    page.events.push(described);
                } else {
                    effort.discarded += 1;
                }
            }
            page.is_last = !more;
            if page.is_last || page.events.len() >= limit || effort.is_spent() {
                return Ok(page);
            }
        }
    }

    /// The next events in the scope. What users name may be stored under that name or below a plugin's path.
    async fn list(
        &self,
        registry: &Registry,
        from: Option<Sequence>,
        step: usize,
    ) -> Result<Listing<ListedEvent>, Error> {
        let filter = EventsFilter { from, ..self.filter.clone() };
        let repositories = match &self.scope {
            None => return registry.list_events(&filter, step).await,
            Some(Scope::Stored(stored)) => return registry.list_events(&stored.narrow(&filter), step).await,
            Some(Scope::Named(named)) => named,
        };
        let as_named = repositories.narrow(&filter);
        let Some(of_plugin) = repositories.of_plugin() else {
            return registry.list_events(&as_named, step).await;
        };
        let head = registry.log_extent().await?.head;
        let first = registry.list_events(&as_named, step).await?;
        let second = registry.list_events(&of_plugin.narrow(&filter), step).await?;
        let mut merged = merge(first, second, filter.newest_first);
        if !filter.newest_first {
            // Only the second listing can have what was committed between the two. A reader that continued after such
            // an event would miss earlier ones of the first.
            merged.items.retain(|item| item.sequence <= head);
        }
        Ok(merged)
    }

    /// The conditions that need no manifest.
    fn has_head(&self, interests: &Interests, event: &Event) -> bool {
        // The part wins over the event's own kind, as it does for subscriptions: what is attached to an index is left out
        // with the index, although its kind is `attached`.
        if !self.has_derived && interests.snapshot.kind_of_part(&event.repository) == ContentKind::Derived {
            return false;
        }
        let is_named = match &self.scope {
            Some(Scope::Named(Repositories::One(name))) if *name != event.repository => {
                interests.snapshot.summary(event).repository == name.as_str()
            }
            Some(Scope::Named(_) | Scope::Stored(_)) | None => true,
        };
        is_named && self.subscriber.as_ref().is_none_or(|name| interests.is_for(name, &event.head()))
    }

    /// The conditions that need the manifest.
    fn has_whole(&self, interests: &Interests, described: &Described) -> bool {
        let is_derived = described.whole().is_some_and(|(_, summary)| summary.kind == ContentKind::Derived);
        let is_taken = self.subscriber.as_ref().is_none_or(|name| interests.takes(name, described));
        is_taken && (self.has_derived || !is_derived)
    }
}

/// Joins two listings that begin at the same place. The result is no longer than a listing that has more, because that
/// listing's next event may come before the further events of the other.
fn merge(
    first: Listing<ListedEvent>,
    second: Listing<ListedEvent>,
    newest_first: bool,
) -> Listing<ListedEvent> {
    let cut = [&first, &second].into_iter().filter(|listing| listing.more);
    let length_max = cut.map(|listing| listing.items.len()).min();
    let mut items = first.items;
    items.extend(second.items);
    items.sort_by_key(|item| item.sequence);
    if newest_first {
        items.reverse();
    }
    items.truncate(length_max.unwrap_or(usize::MAX));
    Listing { items, more: length_max.is_some() }
}

// === impl Page ===

impl Page {
    /// Where to continue, if there may be more.
    pub(super) fn next(&self) -> Option<Sequence> {
        self.reached.filter(|_| !self.is_last)
    }
}

// === impl Effort ===

impl Effort {
    fn is_spent(&self) -> bool {
        self.looked_at >= LOOKED_AT_MAX
            || self.discarded >= DISCARDED_MAX
            || self.read_bytes >= READ_BYTES_MAX
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn listing(sequences: &[u64], more: bool) -> Listing<ListedEvent> {
        let listed = |number: &u64| ListedEvent {
            event: None,
            sequence: Sequence::new(*number),
            bytes: 0,
            damage: None,
        };
        Listing { items: sequences.iter().map(listed).collect(), more }
    }

    #[test]
    fn merged_listings_skip_no_event() {
        let whole = merge(listing(&[1, 4], false), listing(&[2, 9], false), false);
        assert_eq!(whole, listing(&[1, 2, 4, 9], false));

        // The first may go on with 5, so 9 has to wait.
        let cut = merge(listing(&[1, 4], true), listing(&[2, 9], false), false);
        assert_eq!(cut, listing(&[1, 2], true));

        let newest = merge(listing(&[8, 1], false), listing(&[9, 7], true), true);
        assert_eq!(newest, listing(&[9, 8], true));
    }
}
