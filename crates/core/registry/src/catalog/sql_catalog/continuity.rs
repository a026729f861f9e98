//! Notices when the catalog may have been replaced by an earlier copy: at every start, and when a shared one fails over.
//!
//! Whether events were lost cannot be known, since another core may have written them. So the next event always begins
//! a new timeline, and delivery starts again from the cursors that the catalog has.

use gossamer_events::{Sequence, TimelineId};
use tokio::sync::watch;
use tracing::{info, warn};

use super::read;
use crate::catalog::column::{signed, unsigned};
use crate::catalog::sql::{self, Connection, params};
use crate::catalog::{Change, EventChange};
use crate::outage::{Outage, Reason};

/// The head, and what differs between any two copies of a PostgreSQL catalog: the run of the server, the database, or
/// the file of a table. A connection would not do, because a pooler keeps it open across a failover.
const COPY: &str = "SELECT head, concat_ws(' ', extract(epoch FROM pg_postmaster_start_time()),
    (SELECT oid FROM pg_database WHERE datname = current_database()), pg_relation_filenode(tableoid)) AS copy FROM log";

/// Shared by the writer, which changes it, and the readers. Cheap to clone.
#[derive(Clone)]
pub(super) struct Continuity(watch::Sender<State>);

struct State {
    /// The copy that the writer has used last; `None` for a file, which is not replaced while it is open.
    copy: Option<String>,
    needs_timeline: bool,
    /// Whether there is a delivery to interrupt.
    is_delivering: bool,
    is_interrupted: bool,
}

// === impl Continuity ===

impl Continuity {
    /// `is_new`: this process has created the catalog, so it is no copy.
    pub(super) fn of_file(is_new: bool) -> Self {
        Self::new(None, is_new)
    }

    pub(super) fn of_shared(connection: &Connection, is_new: bool) -> sql::Result<Self> {
        Ok(Self::new(Some(identify(connection)?.0), is_new))
    }

    fn new(copy: Option<String>, is_new: bool) -> Self {
        Self(watch::Sender::new(State {
            copy,
            needs_timeline: !is_new,
            is_delivering: false,
            is_interrupted: false,
        }))
    }

    /// Begins each transaction of the writer. Returns the sequence of its first event, if that has to begin a timeline.
    pub(super) fn enter(
        &self,
        connection: &Connection,
        head: &watch::Sender<Sequence>,
    ) -> sql::Result<Option<Sequence>> {
        if self.0.borrow().copy.is_some() {
            let known = *head.borrow();
            let (copy, found) = identify(connection)?;
            if found < known || self.0.borrow().copy.as_ref() != Some(&copy) {
                if found < known {
                    warn!(from = %known, to = %found, "The catalog went back in time: its latest changes are lost");
                } else {
                    info!(head = %found, "The catalog's server has restarted or failed over");
                }
                self.0.send_modify(|state| {
                    (state.copy, state.needs_timeline) = (Some(copy), true);
                    state.is_interrupted = state.is_delivering;
                });
                head.send_replace(found);
            }
        }
        let needs_timeline = self.0.borrow().needs_timeline;
        needs_timeline.then(|| read::newest(connection).map(Sequence::next)).transpose()
    }

    /// Refuses changes that refer to sequences which may mean other events now.
    pub(super) fn admit(&self, change: &Change) -> sql::Result<()> {
        if let Change::Events(EventChange::Resume) = change {
            self.0.send_modify(|state| state.is_interrupted = false);
        }
        if matches!(change, Change::Events(_)) && self.0.borrow().is_interrupted {
            return Err(interrupted());
        }
        Ok(())
    }

    /// A transaction that called [`begin_timeline`] was committed.
    pub(super) fn timeline_begun(&self) {
        self.0.send_modify(|state| state.needs_timeline = false);
    }

    /// Fails unless what a reader has just read is from the copy that delivery has started with.
    pub(super) fn check(&self, connection: &Connection) -> sql::Result<()> {
        if self.0.borrow().copy.is_none() {
            return Ok(());
        }
        let (copy, _) = identify(connection)?;
        let state = self.0.borrow();
        if state.is_interrupted || state.copy != Some(copy) { Err(interrupted()) } else { Ok(()) }
    }

    pub(super) fn interrupted(&self) -> impl Future<Output = ()> + use<> {
        self.0.send_modify(|state| state.is_delivering = true);
        let state = self.0.clone();
        // Waiting cannot fail while this future holds a sender.
        async move { drop(state.subscribe().wait_for(|state| state.is_interrupted).await) }
    }
}

pub(super) fn begin_timeline(connection: &Connection, first: Sequence) -> sql::Result<()> {
    let mut id = [0; 16];
    getrandom::fill(&mut id).map_err(|error| Outage::database(Reason::Failing, error))?;
    let row = params![signed(first.get()), TimelineId::from_bytes(id).to_string()];
    connection.prepare_cached("INSERT INTO timelines (first, id) VALUES (?1, ?2)")?.execute(row).map(drop)
}

fn identify(connection: &Connection) -> sql::Result<(String, Sequence)> {
    connection.query_row(COPY, params![], |row| Ok((row.get("copy")?, Sequence::new(unsigned(row, "head")?))))
}

fn interrupted() -> sql::Error {
    Outage::database(Reason::Unreachable, "its server has changed, and delivery is starting again").into()
}
