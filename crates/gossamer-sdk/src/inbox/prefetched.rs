//! Keeps the events that were just stored, so that their lanes need not read them back.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use gossamer_events::Position;
use gossamer_oci::RepositoryName;
use rusqlite::Connection;

use super::table::{self, Pending};

/// A larger event is read back, since an idle plugin would keep it.
const EVENT_BYTES_MAX: usize = 16 << 10;

/// The events that were alone in their lanes at one version of the database.
#[derive(Debug, Default)]
pub(super) struct Events {
    version: u64,
    by_lane: HashMap<RepositoryName, Pending>,
}

/// The events of the last batch. They count only until the next write, so they are what a read would return.
#[derive(Debug, Default)]
pub(super) struct Prefetched(Mutex<Events>);

impl Events {
    /// Must be the last step of the write that has this `version`.
    pub(super) fn read(
        connection: &Connection,
        version: u64,
        repositories: &[&RepositoryName],
    ) -> rusqlite::Result<Self> {
        let mut by_lane = HashMap::new();
        for repository in repositories {
            let only = table::next(connection, repository, 1)?.pop();
            let only = only.filter(|pending| pending.is_last && pending.encoded.len() <= EVENT_BYTES_MAX);
            by_lane.extend(only.map(|pending| ((*repository).clone(), pending)));
        }
        Ok(Self { version, by_lane })
    }
}

impl Prefetched {
    /// Only once the write is committed.
    pub(super) fn set(&self, events: Events) {
        *self.lock() = events;
    }

    pub(super) fn of_lane(&self, repository: &RepositoryName, version: u64) -> Option<Pending> {
        let events = self.lock();
        events.by_lane.get(repository).filter(|_| events.version == version).cloned()
    }

    pub(super) fn at(&self, position: Position, version: u64) -> Option<Pending> {
        let events = self.lock();
        let found = events.by_lane.values().find(|pending| pending.position == position);
        found.filter(|_| events.version == version).cloned()
    }

    fn lock(&self) -> MutexGuard<'_, Events> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
