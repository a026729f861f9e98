//! Learns of other cores' commits: through notifications, and by asking if there are none.

use std::sync::Arc;
use std::time::Duration;

use gossamer_events::Sequence;
use tokio::sync::{Notify, watch};
use tokio::time::timeout;
use tracing::warn;

use super::connection::CHANNEL;
use super::servers::Servers;
use crate::catalog::sql::Result;
use crate::outage::describe;

/// The pause before reconnecting.
const RETRY: Duration = Duration::from_secs(1);

/// After this long without notifications the database is asked, which also detects a dead connection.
const QUIET_MAX: Duration = Duration::from_secs(5);

/// The same behind a pooler, which passes no notifications on.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Listens until the catalog is dropped.
pub(super) async fn listen(servers: Arc<Servers>, head: watch::Sender<Sequence>) {
    while !head.is_closed() {
        if let Err(error) = follow(&servers, &head).await {
            warn!(error = describe(&error), "Cannot learn of other cores' commits, will reconnect");
        }
        tokio::time::sleep(RETRY).await;
    }
}

/// Returns when the session has to be replaced.
async fn follow(servers: &Servers, head: &watch::Sender<Sequence>) -> Result<()> {
    // Wakes the loop below; the sequence itself is kept at once, so that none is lost however many come together.
    let news = Arc::new(Notify::new());
    let notified = {
        let (head, news) = (head.clone(), Arc::clone(&news));
        move |payload: &str| {
            if let Ok(newest) = payload.parse() {
                advance(&head, newest);
            }
            news.notify_one();
        }
    };
    let session = servers.connect(Some(Arc::new(notified))).await?;
    let (client, generation, limit) = (&session.client, servers.generation(), Some(QUIET_MAX));
    let is_current = || generation == servers.generation() && !head.is_closed() && !client.is_closed();
    let mut pause = POLL_INTERVAL;
    if session.backend.is_some() {
        servers.answer(&session, limit, client.batch_execute(&format!("LISTEN {CHANNEL}"))).await?;
        pause = QUIET_MAX;
    }
    while is_current() {
        let asked = client.query_typed_one("SELECT head, pg_is_in_recovery() FROM log", &[]);
        let row = servers.answer(&session, limit, asked).await?;
        // A pooler can lead to a standby without closing any connection.
        if row.try_get(1)? {
            servers.replace_sessions();
            break;
        }
        advance(head, row.try_get::<_, i64>(0)?.unsigned_abs());
        while timeout(pause, news.notified()).await.is_ok() && is_current() {}
    }
    Ok(())
}

fn advance(head: &watch::Sender<Sequence>, newest: u64) {
    let newest = Sequence::new(newest);
    head.send_if_modified(|head| {
        let is_further = newest > *head;
        if is_further {
            *head = newest;
        }
        is_further
    });
}
