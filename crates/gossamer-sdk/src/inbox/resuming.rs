//! What becomes of the events that the last run has left unhandled.
//!
//! If another instance has taken their repository over, it has handled them and perhaps later ones. Handling them now
//! would undo that, as when a put is repeated after its delete.

use std::sync::atomic::Ordering;
use std::time::Duration;

use gossamer_events::LogId;
use rusqlite::Connection;
use tokio::time::timeout;
use tracing::info;

use super::Inbox;
use crate::DatabaseError;

/// How long those events wait for a core. Without one they are handled all the same, so that none is lost.
const WAIT_MAX: Duration = Duration::from_secs(10);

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
        let events = self.database.write(move |c| drop_lost_keys(c, log)).await?;
        if events > 0 {
            info!(events, "Dropped unhandled events of repositories that other instances have taken over");
            self.pending.fetch_sub(events, Ordering::Relaxed);
            self.note_change();
        }
        Ok(())
    }
}

/// Returns the number of events that were pending.
fn drop_lost_keys(connection: &Connection, log: LogId) -> rusqlite::Result<u64> {
    let delete = "DELETE FROM inbox_events INDEXED BY inbox_by_key
        WHERE log = ?1 AND event IS NOT NULL AND handed_back = 0
            AND key IN (SELECT key FROM inbox_owned WHERE log = ?1 AND stopping IN (2, 4))";
    connection.execute(delete, [log.to_string()]).map(|events| events as u64)
}
