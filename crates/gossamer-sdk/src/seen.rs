//! The events on which this instance's state depends. If a log no longer has one of them, it went back in time.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use gossamer_events::recovery::SPANS_MAX;
use gossamer_events::{EventId, History, LogId, Sequence, Span};
use rusqlite::{Connection, params};

/// What answers of the registry have shown, until it is saved with the next write to the database. No state can depend
/// on it before that, so it needs no commit of its own. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub(crate) struct Unsaved(Arc<Mutex<Seen>>);

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Seen(BTreeMap<LogId, OfLog>);

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct OfLog {
    events: History,
    /// The newest event that this instance has caused.
    written: Sequence,
}

// === impl Unsaved ===

impl Unsaved {
    pub(crate) fn add(&self, log: LogId, event: EventId, is_written: bool) {
        let mut seen = self.lock();
        let of_log = seen.0.entry(log).or_default();
        of_log.events.add(event.into());
        if is_written {
            of_log.written = of_log.written.max(event.sequence);
        }
    }

    pub(crate) fn get(&self) -> Seen {
        self.lock().clone()
    }

    /// Drops what is on disk now, and keeps what was added meanwhile.
    pub(crate) fn saved(&self, saved: &Seen) {
        self.lock().0.retain(|log, unsaved| {
            let Some(saved) = saved.0.get(log) else { return true };
            let spans = unsaved.events.spans().iter().copied();
            unsaved.events = spans.filter(|span| !saved.events.spans().contains(span)).collect();
            if unsaved.written == saved.written {
                unsaved.written = Sequence::ZERO;
            }
            *unsaved != OfLog::default()
        });
    }

    fn lock(&self) -> MutexGuard<'_, Seen> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

// === impl Seen ===

impl Seen {
    pub(crate) fn save(&self, connection: &Connection) -> rusqlite::Result<()> {
        for (log, OfLog { events, written }) in &self.0 {
            events.spans().iter().try_for_each(|span| add(connection, *log, *span))?;
            let put = "INSERT INTO inbox_logs (log, written) VALUES (?1, ?2)
                ON CONFLICT (log) DO UPDATE SET written = max(written, ?2)";
            connection.prepare_cached(put)?.execute(params![log.to_string(), written.get().cast_signed()])?;
        }
        Ok(())
    }
}

pub(crate) fn add(connection: &Connection, log: LogId, span: Span) -> rusqlite::Result<()> {
    let put = "INSERT INTO inbox_seen (log, timeline, first, last) VALUES (?1, ?2, ?3, ?4)
        ON CONFLICT (log, timeline) DO UPDATE SET first = min(first, ?3), last = max(last, ?4)";
    let (first, last) = (span.first.get().cast_signed(), span.last.get().cast_signed());
    connection
        .prepare_cached(put)?
        .execute(params![log.to_string(), span.timeline.to_string(), first, last])
        .map(drop)
}

/// Forgets all but the newest timelines of a log, and returns those.
pub(crate) fn trimmed(connection: &Connection, log: LogId) -> rusqlite::Result<History> {
    let trim = format!(
        "DELETE FROM inbox_seen WHERE log = ?1 AND timeline NOT IN
            (SELECT timeline FROM inbox_seen WHERE log = ?1 ORDER BY last DESC LIMIT {SPANS_MAX})"
    );
    connection.execute(&trim, [log.to_string()])?;
    let read = |row: &rusqlite::Row<'_>| {
        let sequence = |column| row.get(column).map(i64::cast_unsigned).map(Sequence::new);
        let timeline = row.get_ref(0)?.as_str()?.parse();
        let timeline = timeline.map_err(|error| rusqlite::types::FromSqlError::Other(Box::new(error)))?;
        Ok(Span::new(timeline, sequence(1)?, sequence(2)?))
    };
    let select = "SELECT timeline, first, last FROM inbox_seen WHERE log = ?1 ORDER BY last";
    connection.prepare(select)?.query_map([log.to_string()], read)?.collect()
}
