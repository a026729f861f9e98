//! Which repositories this instance owns, and what happens to their events when ownership ends.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

use gossamer_events::backlog::Attempted;
use gossamer_events::{LogId, Sequence, owner_key};
use gossamer_oci::RepositoryName;
use gossamer_wire::batch::BACK_MAX;
use metrics::counter;
use rusqlite::{Connection, OptionalExtension, params};
use tokio::time::{Instant, timeout};

use super::{Inbox, table};
use crate::database::DatabaseError;
use crate::{Migration, Schema, client};

/// How long delivered events may take to be handled once this instance learns that it is no longer the owner. The rest
/// is handed back. Well below the time that a core waits for the answer.
const DRAIN_MAX: Duration = Duration::from_secs(5);

/// Longest interval between two checks.
const LOOK_EVERY: Duration = Duration::from_millis(50);

/// A fence with which the registry refuses every write.
const NO_FENCE: i64 = i64::MAX;

/// Where the ownerships of this instance differ from those in the log.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Differences {
    /// It owns these, but not under that fence, as far as it knows.
    pub(crate) unstarted: Vec<(String, u64)>,
    /// It does not own these, and no STOP will come.
    pub(crate) unstopped: Vec<String>,
}

/// A period during which this instance owns a repository, from START to STOP. Equal values mean the same period, even
/// after a restart. A new one begins when the registry or this instance went back in time.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Tenure(String);

const SCHEMA: Schema = Schema::new("sdk.owned", &[Migration::Sql(TABLES)]);

const TABLES: &str = "
    CREATE TABLE IF NOT EXISTS inbox_owned (
        log      TEXT NOT NULL,
        key      TEXT NOT NULL,
        fence    INTEGER NOT NULL,
        stopping INTEGER NOT NULL,      -- 1: takes nothing new; 2: no longer owned, some events were handed back; 3: as 1, before a restart; 4: revoked
        PRIMARY KEY (log, key)
    ) STRICT, WITHOUT ROWID;
    CREATE INDEX IF NOT EXISTS inbox_owned_by_key ON inbox_owned (key);
";

/// If the last run ended during a STOP, this instance may no longer be the owner: it keeps the old fence, with which its
/// writes are refused if another one is. What was handed back needs the fence only while there are events left.
const RESUME: &str = "
    UPDATE inbox_owned SET stopping = 3 WHERE stopping = 1;
    DELETE FROM inbox_owned WHERE stopping = 2 AND NOT EXISTS (SELECT 1 FROM inbox_events AS event
        WHERE event.log = inbox_owned.log AND event.key = inbox_owned.key AND event.event IS NOT NULL);
";

/// Runs inside a transaction, after the table of events was created.
pub(super) fn create(connection: &Connection) -> rusqlite::Result<()> {
    SCHEMA.migrate(connection)?;
    connection.execute_batch(RESUME)
}

/// Whether events with this fence are accepted.
pub(super) fn is_owned(connection: &Connection, log: LogId, key: &str, fence: u64) -> rusqlite::Result<bool> {
    let select = "SELECT 1 FROM inbox_owned WHERE log = ?1 AND key = ?2 AND fence = ?3 AND stopping = 0";
    connection.prepare_cached(select)?.exists(params![log.to_string(), key, fence.cast_signed()])
}

/// The fences under which this instance owns the key, one per log, in the form that the registry expects; empty if it
/// does not own it.
fn fences(connection: &Connection, key: &str) -> rusqlite::Result<String> {
    let select = "SELECT log, fence FROM inbox_owned WHERE key = ?1 AND stopping <> 2 ORDER BY log";
    written(connection, select, key)
}

/// Like [`fences`], but includes the last fences of keys that it no longer owns. Events that were handed back without a
/// confirmation are handled here after a restart. If another instance owns the repository by then, their handler's
/// writes are refused.
pub(super) fn last_fences(connection: &Connection, key: &str) -> rusqlite::Result<String> {
    written(connection, "SELECT log, fence FROM inbox_owned WHERE key = ?1 ORDER BY log", key)
}

fn written(connection: &Connection, select: &str, key: &str) -> rusqlite::Result<String> {
    let mut statement = connection.prepare_cached(select)?;
    let rows = statement.query_map([key], |row| {
        Ok(format!("{}={}", row.get::<_, String>(0)?, row.get::<_, i64>(1)?.cast_unsigned()))
    })?;
    Ok(rows.collect::<Result<Vec<_>, _>>()?.join(", "))
}

/// Returns whether the ownership is new, and the repositories that have pending events again: those that were handed
/// back without a confirmation that the log keeps them. If the log does keep them, they are delivered again and
/// recognised.
fn start(
    connection: &Connection,
    log: LogId,
    key: &str,
    fence: u64,
) -> rusqlite::Result<(bool, Vec<RepositoryName>)> {
    let log = log.to_string();
    let known = "SELECT fence FROM inbox_owned WHERE log = ?1 AND key = ?2 AND stopping NOT IN (2, 4)";
    let known: Option<i64> =
        connection.prepare_cached(known)?.query_row([log.as_str(), key], |row| row.get(0)).optional()?;
    let put = "INSERT OR REPLACE INTO inbox_owned (log, key, fence, stopping) VALUES (?1, ?2, ?3, 0)";
    connection.prepare_cached(put)?.execute(params![log, key, fence.cast_signed()])?;
    let revive = "UPDATE inbox_events INDEXED BY inbox_by_key SET handed_back = 0
        WHERE log = ?1 AND key = ?2 AND event IS NOT NULL AND handed_back = 1 RETURNING repository";
    let mut statement = connection.prepare_cached(revive)?;
    let rows = statement.query_map([log.as_str(), key], |row| row.get::<_, String>(0))?;
    let names: Vec<_> = rows.collect::<Result<_, _>>()?;
    let revived = names.iter().filter_map(|name| name.parse().ok()).collect();
    Ok((known != Some(fence.cast_signed()), revived))
}

/// Returns whether it was owned.
fn stop(connection: &Connection, log: LogId, key: &str) -> rusqlite::Result<bool> {
    let stop = "UPDATE inbox_owned SET stopping = 1 WHERE log = ?1 AND key = ?2 AND stopping <> 2";
    connection.prepare_cached(stop)?.execute([log.to_string().as_str(), key]).map(|rows| rows > 0)
}

fn pending(connection: &Connection, log: LogId, key: &str) -> rusqlite::Result<u64> {
    let count = "SELECT count(*) FROM inbox_events INDEXED BY inbox_by_key
        WHERE log = ?1 AND key = ?2 AND event IS NOT NULL AND handed_back = 0";
    let pending: i64 =
        connection.prepare_cached(count)?.query_row([log.to_string().as_str(), key], |row| row.get(0))?;
    Ok(pending.unsigned_abs())
}

/// From here on, unhandled events are no longer ours, and a handler in progress can no longer settle its event. Events
/// that the log is known to keep are forgotten.
fn hand_back(
    connection: &Connection,
    log: LogId,
    key: &str,
    kept: Sequence,
) -> rusqlite::Result<(Vec<(RepositoryName, Sequence)>, u64)> {
    let log = log.to_string();
    let mark = "UPDATE inbox_events INDEXED BY inbox_by_key SET handed_back = 1
        WHERE log = ?1 AND key = ?2 AND event IS NOT NULL AND handed_back = 0";
    let news = connection.prepare_cached(mark)?.execute([log.as_str(), key])?;
    let forget = "DELETE FROM inbox_events INDEXED BY inbox_by_key
        WHERE log = ?1 AND key = ?2 AND event IS NOT NULL AND handed_back = 1 AND sequence <= ?3";
    connection.prepare_cached(forget)?.execute(params![log, key, kept.get().cast_signed()])?;
    let select = "SELECT repository, sequence FROM inbox_events INDEXED BY inbox_by_key
        WHERE log = ?1 AND key = ?2 AND event IS NOT NULL AND handed_back = 1 ORDER BY sequence LIMIT ?3";
    let mut statement = connection.prepare_cached(select)?;
    let limit = i64::try_from(BACK_MAX).unwrap_or(i64::MAX);
    let rows = statement.query_map(params![log, key, limit], |row| {
        let repository: String = row.get(0)?;
        Ok(Some((repository.parse().ok(), Sequence::new(row.get::<_, i64>(1)?.cast_unsigned()))))
    })?;
    let rows: Vec<_> = rows.collect::<Result<_, _>>()?;
    let disown = if rows.is_empty() {
        "DELETE FROM inbox_owned WHERE log = ?1 AND key = ?2"
    } else {
        "UPDATE inbox_owned SET stopping = 2 WHERE log = ?1 AND key = ?2"
    };
    connection.prepare_cached(disown)?.execute([log.as_str(), key])?;
    let back = rows.into_iter().flatten().filter_map(|(name, sequence)| Some((name?, sequence)));
    Ok((back.collect(), news as u64))
}

/// Whether a STOP is being answered, or the core has yet to confirm events that were handed back.
fn is_handing_over(connection: &Connection) -> rusqlite::Result<bool> {
    let select = "SELECT 1 FROM inbox_owned AS owned WHERE stopping = 1 OR (stopping = 2 AND EXISTS
        (SELECT 1 FROM inbox_events AS event INDEXED BY inbox_by_key
            WHERE event.log = owned.log AND event.key = owned.key AND event.event IS NOT NULL AND event.handed_back = 1))";
    connection.prepare_cached(select)?.exists([])
}

/// Ends every tenure. The next START is a new one, whatever its fence.
pub(super) fn revoke_all(connection: &Connection, log: LogId) -> rusqlite::Result<()> {
    // Keys that it has owned before may come back with the fence that they had then.
    count_revocation(connection, "")?;
    connection
        .execute("UPDATE inbox_owned SET stopping = 4 WHERE log = ?1 AND stopping <> 2", [log.to_string()])
        .map(drop)
}

/// The empty key stands for all.
fn count_revocation(connection: &Connection, key: &str) -> rusqlite::Result<()> {
    let count = "INSERT INTO inbox_revoked (key, times) VALUES (?1, 1)
        ON CONFLICT (key) DO UPDATE SET times = times + 1";
    connection.prepare_cached(count)?.execute([key]).map(drop)
}

/// Revokes the ownerships in a range of keys that the log does not have.
fn compare(
    connection: &Connection,
    log: LogId,
    (after, through): (&str, Option<&str>),
    mut owned: BTreeMap<String, u64>,
) -> rusqlite::Result<Differences> {
    let select = "SELECT key, fence, stopping = 4 FROM inbox_owned
        WHERE log = ?1 AND key > ?2 AND key <= coalesce(?3, char(1114111)) AND stopping <> 2";
    let mut statement = connection.prepare_cached(select)?;
    let known = statement.query_map(params![log.to_string(), after, through], |row| row.try_into())?;
    let mut unstopped = Vec::new();
    for (key, fence, is_revoked) in known.collect::<Result<Vec<(String, i64, bool)>, _>>()? {
        let present = owned.get(&key).map(|fence| fence.cast_signed());
        if present == Some(fence) && !is_revoked {
            owned.remove(&key);
            continue;
        }
        if !is_revoked {
            count_revocation(connection, &key)?;
        }
        let revoke = "UPDATE inbox_owned SET stopping = 4, fence = ?3 WHERE log = ?1 AND key = ?2";
        connection.prepare_cached(revoke)?.execute(params![
            log.to_string(),
            key,
            present.unwrap_or(NO_FENCE)
        ])?;
        // What an instance has lost to another while it was down usually comes back at once.
        if present.is_none() && is_revoked {
            unstopped.push(key);
        }
    }
    Ok(Differences { unstarted: owned.into_iter().collect(), unstopped })
}

fn tenure(connection: &Connection, key: &str) -> rusqlite::Result<Option<Tenure>> {
    // Not if the last run ended during a STOP: then another instance may have received events since.
    let select = "SELECT log, fence FROM inbox_owned WHERE key = ?1 AND stopping < 2 ORDER BY log";
    let fences = written(connection, select, key)?;
    let select = "SELECT sum(times) FROM inbox_revoked WHERE key IN ('', ?1)";
    let revoked: Option<i64> = connection.prepare_cached(select)?.query_row([key], |row| row.get(0))?;
    let revoked = revoked.map(|times| format!(" #{times}")).unwrap_or_default();
    Ok((!fences.is_empty()).then(|| Tenure(fences + &revoked)))
}

// === impl Tenure ===

impl Tenure {
    /// The value as text, to store and to compare with later.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

// === impl Inbox ===

impl Inbox {
    /// Whether this instance owns the repository now, so that its next event is delivered here. False before its first
    /// event, and in a process without a mesh.
    pub async fn owns(&self, repository: &RepositoryName) -> Result<bool, DatabaseError> {
        Ok(self.tenure(repository).await?.is_some())
    }

    /// The keys that this instance owns now. After a restart, no `on_start` tells of those that it has kept.
    #[doc(hidden)]
    pub async fn owned_keys(&self) -> Result<Vec<String>, DatabaseError> {
        let select = "SELECT DISTINCT key FROM inbox_owned WHERE stopping = 0";
        self.database
            .read(move |c| c.prepare_cached(select)?.query_map([], |row| row.get(0))?.collect())
            .await
    }

    /// The current period of ownership of the repository; none if [`Inbox::owns`] is false.
    ///
    /// As long as it stays the same, every event of the repository was delivered here. A plugin that has compared its
    /// state with the registry ([`crate::RegistryClient::contents`]) need not do so again until it changes.
    pub async fn tenure(&self, repository: &RepositoryName) -> Result<Option<Tenure>, DatabaseError> {
        let key = owner_key(repository).to_owned();
        self.database.read(move |c| tenure(c, &key)).await
    }

    /// Runs `work` as a handler of the repository's events would run: its writes to the registry are refused once
    /// another instance owns the repository. If this instance was never told that it is the owner, its writes are not
    /// restricted.
    pub async fn as_owner<T>(
        &self,
        repository: &RepositoryName,
        work: impl Future<Output = T>,
    ) -> Result<T, DatabaseError> {
        Ok(client::fenced(self.fences(owner_key(repository)).await?, work).await)
    }

    /// The fences under which this instance owns `key`, as [`client::fenced`] takes them.
    pub(crate) async fn fences(&self, key: &str) -> Result<String, DatabaseError> {
        let key = key.to_owned();
        self.database.read(move |c| fences(c, &key)).await
    }

    /// Whether a STOP is being answered, or the core has yet to confirm events that were handed back. False if the
    /// inbox cannot be read, so that nothing waits for it.
    pub(crate) async fn is_handing_over(&self) -> bool {
        self.database.read(is_handing_over).await.unwrap_or_default()
    }

    /// Compares a range of keys with all that the log says this instance owns there.
    pub(crate) async fn compare_owned(
        &self,
        log: LogId,
        (after, through): (String, Option<String>),
        owned: Vec<(String, u64)>,
    ) -> Result<Differences, DatabaseError> {
        self.database
            .write(move |c| compare(c, log, (&after, through.as_deref()), owned.into_iter().collect()))
            .await
    }

    /// Records that the plugin knows that it does not own a key that was revoked.
    pub(crate) async fn release(&self, log: LogId, key: String) -> Result<(), DatabaseError> {
        let release = "UPDATE inbox_owned SET stopping = 2 WHERE log = ?1 AND key = ?2 AND stopping = 4";
        self.database.write(move |c| c.execute(release, [log.to_string(), key]).map(drop)).await
    }

    /// Records that this instance owns `key` from now on. Returns whether that is new.
    ///
    /// Runs to completion even if the core that sent the START goes away.
    pub(crate) async fn own(&self, log: LogId, key: &str, fence: u64) -> Result<bool, DatabaseError> {
        let (inbox, key) = (self.clone(), key.to_owned());
        let owning = async move {
            let (is_news, revived) = inbox.database.write(move |c| start(c, log, &key, fence)).await?;
            inbox.pending.fetch_add(revived.len() as u64, Ordering::Relaxed);
            inbox.note_change();
            for repository in revived {
                inbox.arrivals.send(repository).await.ok(); // without lanes they are handled at the next start
            }
            Ok(is_news)
        };
        self.storing.spawn(owning).await.unwrap_or(Err(DatabaseError::Closed))
    }

    /// Ends the ownership of `key`: accepts no new events, waits for those in progress, and hands back and returns the
    /// rest. Repeated calls return the same, except for events that are in `kept` by then.
    ///
    /// Runs to completion, like [`own`](Self::own).
    pub(crate) async fn disown(
        &self,
        log: LogId,
        key: &str,
        kept: Sequence,
    ) -> Result<(bool, Vec<(RepositoryName, Sequence)>), DatabaseError> {
        let (inbox, key) = (self.clone(), key.to_owned());
        let disowning = async move { inbox.end(log, &key, kept).await };
        self.storing.spawn(disowning).await.unwrap_or(Err(DatabaseError::Closed))
    }

    /// The attempts at the events that [`disown`](Self::disown) hands back.
    pub(crate) async fn attempted(&self, log: LogId, key: String) -> Result<Vec<Attempted>, DatabaseError> {
        self.database.read(move |c| table::attempted(c, log, &key)).await
    }

    async fn end(
        &self,
        log: LogId,
        key: &str,
        kept: Sequence,
    ) -> Result<(bool, Vec<(RepositoryName, Sequence)>), DatabaseError> {
        let name = key.to_owned();
        let was_owned = self.database.write(move |c| stop(c, log, &name)).await?;
        let deadline = Instant::now() + DRAIN_MAX;
        let mut settled = self.settled.subscribe();
        while Instant::now() < deadline {
            let name = key.to_owned();
            if self.database.read(move |c| pending(c, log, &name)).await? == 0 {
                break;
            }
            drop(timeout(LOOK_EVERY, settled.recv()).await); // check again in either case
        }
        let name = key.to_owned();
        let (back, news) = self.database.write(move |c| hand_back(c, log, &name, kept)).await?;
        self.pending.fetch_sub(news, Ordering::Relaxed);
        counter!("gossamer_inbox_handed_back_total").increment(news);
        self.note_change();
        Ok((was_owned, back))
    }
}
