//! Moves a registry to other files, a bucket or another catalog while its cores continue to serve.
//!
//! Blobs never change, so they are copied first, in rounds, during pushes. Then the writers' lock of the old catalog is
//! held while the last blobs and all rows are copied and compared: pushes wait for that, pulls do not. Only when the
//! new place is complete does the old one record that the registry has moved, in the transaction that held the lock.
//! From then on, cores of the old place refuse to write, and new ones refuse to start. If the move is interrupted
//! before, the old place is unchanged, and the next attempt continues with the blobs already copied.

use std::io;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use gossamer_oci::Digest;
use serde::Serialize;
use tokio::runtime::Handle;
use tracing::info;

use crate::catalog::sql::{self, Database, FromValue, params};
use crate::catalog::{Binding, RelocationState, open_to_move, rows};
use crate::failpoint::failpoint;
use crate::store::{Mismatch, Store, lock};
use crate::{Config, Error, blocking};

pub(crate) mod content;

/// The maximum number of rounds during pushes. If blobs are pushed faster than they are copied, the rest is copied with
/// the lock held.
const ROUNDS_MAX: usize = 16;

/// The number of blobs that may be left to copy while pushes wait.
const LEFT_MAX: usize = 8;

/// The interval at which the target's catalog is asked for other connections, and the number of attempts: five seconds
/// in total.
const ALONE_PAUSE: Duration = Duration::from_millis(100);
const ALONE_TRIES: u32 = 50;

/// The place of errors that may concern either end.
const BOTH: &str = "the source or the target";

/// The progress of a move.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Progress {
    /// "blobs" counts bytes; "rows" and "compare", which follow, count rows.
    pub stage: &'static str,
    pub done: u64,
    pub total: u64,
}

/// Receives the progress, on any thread.
pub type ProgressCallback = Arc<dyn Fn(Progress) + Send + Sync>;

/// What was moved.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct RelocationReport {
    /// Where the registry is now.
    pub place: String,
    /// Blobs copied by this attempt, and their bytes. Each was hashed when read and again at the target.
    pub blobs: u64,
    pub bytes: u64,
    /// Blobs that were damaged at the source. They are marked as damaged at the target, too.
    pub damaged: Vec<Digest>,
    /// Rows of the catalog, identical in both places.
    pub rows: u64,
    /// The sequence of the newest event.
    pub head: u64,
    /// How long pushes had to wait.
    pub pause_ms: u64,
}

/// Why a registry was not moved.
#[derive(Debug, thiserror::Error)]
pub enum RelocationError {
    #[error("the target already contains a registry")]
    Occupied,
    #[error("cores are connected to the target's catalog")]
    Used,
    #[error("the registry was moved already, to {0}")]
    Gone(String),
    #[error("an earlier move to the source is not finished")]
    Unfinished,
    #[error("the source's catalog has version {found}, but this program requires {known}")]
    Version { found: i64, known: i64 },
    /// The registry was not switched over; the copy is unusable.
    #[error("the copy of table {0} differs from the original")]
    Different(&'static str),
    #[error("cannot read or write {place}")]
    Registry { place: &'static str, source: Error },
}

// === impl RelocationError ===

impl RelocationError {
    /// Advice on what to do next.
    pub fn advice(&self) -> &'static str {
        match self {
            Self::Occupied => "Name an empty database and bucket, or an empty directory.",
            Self::Used => {
                "Stop the cores that use the target's configuration. They can start after the move."
            }
            Self::Gone(_) => "Start the cores with the configuration of that place.",
            Self::Unfinished => "Finish that move first, with the command that started it.",
            Self::Version { .. } => "Start a core of this program's version on the source once.",
            Self::Different(_) | Self::Registry { .. } => {
                "The source and its cores are unchanged. Run the same command again to continue; copied blobs are kept."
            }
        }
    }
}

/// The source or the target.
pub(crate) struct Place {
    pub(crate) database: Box<dyn Database>,
    pub(crate) store: Store,
}

/// A restore is a move whose source is a temporary copy of a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    Move { same_mesh: bool },
    Restore { reuse_store: bool },
}

pub(crate) struct Relocation {
    purpose: Purpose,
    from: Place,
    to: Place,
    /// The new place, as recorded in the source.
    name: String,
    runtime: Handle,
    on_progress: ProgressCallback,
    done: RelocationReport,
    _lock: Option<gossamer_disk::Locked>,
}

type Outcome<T> = Result<T, RelocationError>;

// === impl Config ===

impl Config {
    /// Moves this configuration's registry to that of `to`. Cores may continue to run; see the module.
    ///
    /// # Errors
    /// The registry then remains where it was.
    pub async fn relocate(self, to: Self, on_progress: ProgressCallback) -> Outcome<RelocationReport> {
        self.relocate_in_mesh(to, false, on_progress).await
    }

    /// Like [`relocate`](Self::relocate). With `same_mesh`, the new catalog belongs to the mesh of the old one, and
    /// not to that of the first core that starts with it.
    pub async fn relocate_in_mesh(
        self,
        to: Self,
        same_mesh: bool,
        on_progress: ProgressCallback,
    ) -> Outcome<RelocationReport> {
        let work = move || Ok(relocate(&self, &to, Purpose::Move { same_mesh }, on_progress));
        blocking::run(work).await.map_err(|source| RelocationError::Registry { place: BOTH, source })?
    }

    /// Identifies the place, without secrets.
    fn place(&self) -> String {
        let catalog = match &self.postgres {
            Some(shared) => shared.place(),
            None => self.directory.display().to_string(),
        };
        match &self.objects {
            Some(objects) => format!("{catalog} and {}", objects.url),
            None => catalog,
        }
    }
}

fn relocate(
    from: &Config,
    to: &Config,
    purpose: Purpose,
    on_progress: ProgressCallback,
) -> Outcome<RelocationReport> {
    let source = |error| at("the source", error);
    let (database, found, known) =
        open_to_move(&from.catalog_file(), from.postgres.as_ref(), false).map_err(source)?;
    if found != known {
        return Err(RelocationError::Version { found, known });
    }
    let from = Place { database, store: Store::open(from).map_err(source)? };
    let mut relocation = Relocation::new(from, to, purpose, on_progress)?;
    relocation.copy()?;
    relocation.open()
}

/// Each round copies what was pushed during the one before. If pushes are faster, more rounds only lengthen the pause.
fn copy_in_rounds(mut round: impl FnMut() -> Outcome<usize>) -> Outcome<()> {
    let mut counts = Vec::new();
    while counts.len() < ROUNDS_MAX {
        counts.push(round()?);
        // One larger round may be a burst, or follow a few large blobs.
        let grows =
            matches!(counts.as_slice(), [.., first, second, third] if first < second && second < third);
        if grows || counts.last().is_some_and(|copied| *copied <= LEFT_MAX) {
            break;
        }
    }
    Ok(())
}

// === impl Relocation ===

impl Relocation {
    pub(crate) fn new(
        from: Place,
        to: &Config,
        purpose: Purpose,
        on_progress: ProgressCallback,
    ) -> Outcome<Self> {
        let target = |error| at("the target", error);
        let store = Store::open(to).map_err(target)?;
        // With files or SQLite, this lock gives exclusive access.
        let _lock = match (&to.postgres, &to.objects) {
            (Some(_), Some(_)) => None,
            (None, _) | (_, None) => Some(lock(&to.directory.join("lock")).map_err(target)?),
        };
        let (database, ..) = open_to_move(&to.catalog_file(), to.postgres.as_ref(), true).map_err(target)?;
        let (name, done) =
            (to.place(), RelocationReport { place: to.place(), ..RelocationReport::default() });
        let (to, runtime) = (Place { database, store }, Handle::current());
        Ok(Self { purpose, from, to, name, runtime, on_progress, done, _lock })
    }

    /// Everything except [`open`](Self::open).
    pub(crate) fn copy(&mut self) -> Outcome<()> {
        let (from, to) = (RelocationState::of(&*self.from.database), RelocationState::of(&*self.to.database));
        let (from, to) = (from.map_err(source)?, to.map_err(target)?);
        match (from, to) {
            (RelocationState::Arriving, _) => return Err(RelocationError::Unfinished),
            // Only the last step is missing.
            (RelocationState::Left(place), RelocationState::Arriving) if place == self.name => {
                return Ok(());
            }
            (RelocationState::Left(place), _) => return Err(RelocationError::Gone(place)),
            (RelocationState::Here, RelocationState::Arriving) => {}
            (RelocationState::Here, RelocationState::Here | RelocationState::Left(_)) => {
                if !rows::is_blank(&*self.to.database).map_err(target)? {
                    return Err(RelocationError::Occupied);
                }
            }
        }
        self.wait_until_alone()?;
        if matches!(self.purpose, Purpose::Move { .. }) {
            // With the wrong store, every blob would arrive as damaged.
            self.from.store.check(&*self.from.database, false).map_err(|error| at("the source", error))?;
        }
        self.bind().map_err(|error| at("the target", error))?;
        self.begin().map_err(target)?;
        step("move.begun")?;
        copy_in_rounds(|| self.copy_blobs())?;
        self.switch()?;
        step("move.left")
    }

    /// Checks that the target's store is no other registry's, and reserves an unused one.
    fn bind(&self) -> Result<(), Error> {
        let (from, to, store) = (&*self.from.database, &*self.to.database, &self.to.store);
        let (source, target) = (Binding::of(from)?, Binding::of(to)?);
        let is_in_use = match self.runtime.block_on(store.marker())? {
            Some(marker) if marker.catalog == target.id => false,
            Some(marker) if marker.origin == source.origin => true,
            Some(_) => return Err(store.refusal(Mismatch::OtherCatalog)),
            None if store.check(to, false).is_ok() => false,
            None => store.check(from, false).map(|_| true)?,
        };
        // The lock shows that no core uses these files, but any machine may use a bucket.
        if is_in_use && store.objects.is_some() && self.purpose == (Purpose::Restore { reuse_store: false }) {
            return Err(Error::Io(io::Error::other(
                "the bucket belongs to the registry that was backed up. Name an empty prefix in `registry.objects`, or, \
                 if that registry's catalog is gone and its cores are stopped, add `--reuse-store`",
            )));
        }
        Binding::update(to, |binding| {
            binding.origin = source.origin;
            if self.purpose != (Purpose::Move { same_mesh: false }) {
                binding.mesh = source.mesh;
            }
        })?;
        if is_in_use { Ok(()) } else { store.take_over(to) }
    }

    /// The database takes a moment to notice that an earlier attempt was killed. Cores remain connected.
    fn wait_until_alone(&self) -> Outcome<()> {
        for _ in 0..ALONE_TRIES {
            if self.to.database.is_alone().map_err(target)? {
                return Ok(());
            }
            thread::sleep(ALONE_PAUSE);
        }
        Err(RelocationError::Used)
    }

    /// Keeps cores away from the target, and removes rows that an earlier attempt may have left.
    fn begin(&self) -> sql::Result<()> {
        self.to.database.transaction(|| {
            RelocationState::Arriving.write(&*self.to.database)?;
            rows::clear(&*self.to.database)
        })
    }

    /// Copies the remaining changes and marks the source as moved, while no one can write there.
    fn switch(&mut self) -> Outcome<()> {
        self.from.database.begin(true).map_err(source)?;
        #[expect(clippy::disallowed_methods, reason = "only measures how long pushes waited")]
        let since = Instant::now();
        let switched = self.copy_all().and_then(|()| {
            step("move.leave")?;
            RelocationState::Left(self.name.clone()).write(&*self.from.database).map_err(source)?;
            self.from.database.commit(None).map_err(source)
        });
        if switched.is_err() && self.from.database.in_transaction() {
            // The connection is about to close, which ends the transaction too.
            let _ended = self.from.database.roll_back();
        }
        self.done.pause_ms = u64::try_from(since.elapsed().as_millis()).unwrap_or(u64::MAX);
        switched
    }

    fn copy_all(&mut self) -> Outcome<()> {
        self.copy_blobs()?;
        self.to.database.begin(true).map_err(target)?;
        let copied = self.copy_rows();
        if copied.is_ok() {
            step("move.rows")?;
            return self.to.database.commit(None).map_err(target);
        }
        let _ended = self.to.database.roll_back();
        copied
    }

    fn copy_rows(&mut self) -> Outcome<()> {
        let (from, to) = (&*self.from.database, &*self.to.database);
        let total = rows::count(from).map_err(source)?;
        let say = |stage, done| (self.on_progress)(Progress { stage, done, total });
        let mut done = 0;
        rows::copy(from, to, |rows| {
            done += rows as u64;
            say("rows", done);
        })
        .map_err(|error| at(BOTH, error.into()))?;
        let mut done = 0;
        let difference = rows::difference(from, to, |rows| {
            done += rows;
            say("compare", done.min(total));
        });
        match difference.map_err(target)? {
            Some(table) => Err(RelocationError::Different(table)),
            None => {
                self.done.rows = total;
                Ok(())
            }
        }
    }

    /// Allows cores to use the target.
    pub(crate) fn open(mut self) -> Outcome<RelocationReport> {
        let to = &*self.to.database;
        self.to.store.take_over(to).map_err(|error| at("the target", error))?;
        to.transaction(|| RelocationState::Here.write(to)).map_err(target)?;
        let head = to.query_row("SELECT head FROM log", params![], |row| i64::from_value(row.at(0)?));
        self.done.head = head.map_err(target)?.unsigned_abs();
        info!(place = self.done.place, pause_ms = self.done.pause_ms, "The registry was moved");
        Ok(self.done)
    }
}

fn step(place: &'static str) -> Outcome<()> {
    failpoint(place).map_err(|error| at(BOTH, error.into()))
}

fn source(error: sql::Error) -> RelocationError {
    at("the source", error.into())
}

fn target(error: sql::Error) -> RelocationError {
    at("the target", error.into())
}

fn at(place: &'static str, source: Error) -> RelocationError {
    RelocationError::Registry { place, source }
}

#[cfg(test)]
mod tests;
