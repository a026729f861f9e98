//! Moves the journal into the database in parallel to the writer.
//!
//! SQLite does this within a commit, which delays everyone who waits for that commit: by about 40 ms for 16 MiB. Here,
//! another connection moves most of it in the meantime, and the writer moves the little that was written since: the
//! journal restarts only when nothing is left.

use std::ffi::c_int;
use std::io;
use std::sync::mpsc::{Receiver, SyncSender, TryRecvError, sync_channel};
use std::thread::{self, JoinHandle};

use rusqlite::hooks::Wal;
use tracing::warn;

use super::connection::SqliteConnection;

/// The length of the journal in pages from which on it is moved: 16 MiB, so that this happens rarely.
const PAGES: c_int = 4_096;

/// The length in pages from which on the writer does not wait for the other connection: the journal then takes 128 MiB.
const PAGES_MAX: c_int = 8 * PAGES;

/// The other connection, as seen by the writer.
struct Checkpointer {
    /// Dropped to stop the thread.
    requests: Option<SyncSender<()>>,
    done: Receiver<()>,
    is_moving: bool,
    thread: Option<JoinHandle<()>>,
}

/// Lets `checkpointer` move what `writer` writes.
pub(in crate::catalog) fn in_background(
    writer: &mut SqliteConnection,
    checkpointer: SqliteConnection,
) -> io::Result<()> {
    let mut checkpointer = Checkpointer::start(checkpointer)?;
    // An error would make a successful commit look failed.
    let hook = move |wal: &mut Wal, pages| {
        checkpointer.written(wal, pages);
        Ok(())
    };
    writer.connection.wal_hook(Some(hook)).map_err(io::Error::other)
}

// === impl Checkpointer ===

impl Checkpointer {
    fn start(connection: SqliteConnection) -> io::Result<Self> {
        let (requests, requested) = sync_channel(1);
        let (finished, done) = sync_channel(1);
        let work = move || {
            while requested.recv().is_ok() {
                if let Err(error) = connection.connection.execute_batch("PRAGMA wal_checkpoint(PASSIVE)") {
                    warn!(%error, "Cannot move the catalog's journal into the database; the journal keeps growing");
                }
                if finished.send(()).is_err() {
                    break;
                }
            }
        };
        let thread = thread::Builder::new().name("checkpoint".into()).spawn(work)?;
        Ok(Self { requests: Some(requests), done, is_moving: false, thread: Some(thread) })
    }

    /// Called after each commit with the length of the journal in pages.
    fn written(&mut self, wal: &mut Wal, pages: c_int) {
        if pages < PAGES {
            return;
        }
        if !self.is_moving {
            self.is_moving = self.requests.as_ref().is_some_and(|requests| requests.try_send(()).is_ok());
        } else if !matches!(self.done.try_recv(), Err(TryRecvError::Empty)) {
            self.is_moving = false;
            finish(wal);
        } else if pages >= PAGES_MAX {
            finish(wal);
        }
    }
}

impl Drop for Checkpointer {
    fn drop(&mut self) {
        self.requests = None;
        if let Some(thread) = self.thread.take() {
            drop(thread.join());
        }
    }
}

/// Moves the rest. If this fails because of a full disk or an active reader, it is tried again after the next commit.
fn finish(wal: &mut Wal) {
    drop(wal.checkpoint());
}

#[cfg(test)]
mod tests;
