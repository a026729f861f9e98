//! What becomes of the events that the last run has left unhandled.
//!
//! If another instance has taken their repository over, it has handled them and perhaps later ones. Handling them now
//! would undo that, as when a put is repeated after its delete.

use std::collections::HashMap;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use gossamer_events::{LogId, Position, Sequence};
use rusqlite::Connection;
use tokio::time::{Instant, timeout};
use tracing::info;

use super::failed::Failed;
use super::{Inbox, table};
use crate::DatabaseError;

/// How long those events wait for a core. Without one they are handled all the same, so that none is lost.
const WAIT_MAX: Duration = Duration::from_secs(10);

/// How long the attempts at a dropped event count. One that returns later was probably redriven, and begins anew.
const REMEMBERED_FOR: Duration = Duration::from_secs(60);

/// The unhandled events of the log `?1` whose keys this instance has lost.
const OF_LOST_KEYS: &str = "inbox_events INDEXED BY inbox_by_key
    WHERE log = ?1 AND event IS NOT NULL AND handed_back = 0
        AND key IN (SELECT key FROM inbox_owned WHERE log = ?1 AND stopping IN (2, 4))";

/// The failed attempts at dropped events. A process that is killed reports none, so an event that kills each of its owners
/// would otherwise pass between them for ever.
#[derive(Debug, Default)]
pub(super) struct Dropped(Mutex<HashMap<Position, (Instant, Failed)>>);

impl Inbox {
    /// Completes once it is known which of those events are still this instance's, or no core has said so in time.
    pub(super) async fn until_resumed(&self) {
        if self.pending.load(Ordering::Relaxed) > 0 {
            let _elapsed = timeout(WAIT_MAX, self.resumed.cancelled()).await;
            self.resumed.cancel();
        }
    }

    /// Ends a handshake, in which the inbox has learnt which keys it has lost.
    pub(crate) async fn resume(&self, log: LogId, is_succeeded: bool) -> Result<(), DatabaseError> {
        if is_succeeded {
            let inbox = self.clone();
            // Runs to completion even if the core goes away.
            let dropping = self.storing.spawn(async move { inbox.drop_succeeded(log).await });
            dropping.await.unwrap_or(Err(DatabaseError::Closed))?;
        }
        self.resumed.cancel();
        Ok(())
    }

    async fn drop_succeeded(&self, log: LogId) -> Result<(), DatabaseError> {
        let dropped = Arc::clone(&self.dropped);
        let drop_events = move |c: &Connection| {
            dropped.remember(c, log)?;
            c.execute(&format!("DELETE FROM {OF_LOST_KEYS}"), [log.to_string()])
        };
        let events = self.database.write(drop_events).await? as u64;
        if events > 0 {
            info!(events, "Dropped unhandled events of repositories that other instances have taken over");
            self.pending.fetch_sub(events, Ordering::Relaxed);
            self.note_change();
        }
        Ok(())
    }
}

impl Dropped {
    /// Gives an event that was just stored the attempts with which it was dropped.
    pub(super) fn restore(&self, connection: &Connection, event: Position) -> rusqlite::Result<()> {
        match self.0.lock().unwrap_or_else(PoisonError::into_inner).remove(&event) {
            Some((at, failed)) if at.elapsed() < REMEMBERED_FOR => {
                table::note_failed(connection, event, &failed)
            }
            Some(_) | None => Ok(()),
        }
    }

    fn remember(&self, connection: &Connection, log: LogId) -> rusqlite::Result<()> {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|_, (at, _)| at.elapsed() < REMEMBERED_FOR);
        let mut select =
            connection.prepare(&format!("SELECT sequence FROM {OF_LOST_KEYS} AND reason <> ''"))?;
        for sequence in select.query_map([log.to_string()], |row| row.get::<_, i64>(0))? {
            let event = Position { log, sequence: Sequence::new(sequence?.cast_unsigned()) };
            all.insert(event, (Instant::now(), table::failed(connection, event)?));
        }
        Ok(())
    }
}
