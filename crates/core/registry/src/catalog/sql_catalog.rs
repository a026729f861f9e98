//! The catalog in SQLite or PostgreSQL: one writer thread, a few readers.

use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, JoinHandle};

use futures::FutureExt;
use futures::future::BoxFuture;
use gossamer_events::{LogId, Sequence};
use gossamer_oci::{Descriptor, Digest, MediaType, Reference, RepositoryName, Tag};
use time::OffsetDateTime;
use tokio::sync::{mpsc, oneshot, watch};
use tracing::info;

use super::activity::{self, Activity};
use super::credentials::{self, CredentialQuery, CredentialRow};
use super::fault::Fault;
use super::postgres::{self, Postgres, Role};
use super::sql::Database;
use super::sqlite::{checkpoint, connect, migrate};
use super::{
    Applied, Catalog, Change, ManifestRow, Part, ReferrersQuery, RelocationState, StoredBlob, UploadRow,
};
use crate::audit::Requester;
use crate::config::SharedCatalog;
use crate::failpoint::Hold;
use crate::immutable::Protection;
use crate::index::Index;
use crate::model::{TaggedManifest, UploadId};
use crate::quota::{Quotas, Usage};
use crate::{Error, Listing};

mod apply;
mod browse;
mod collection;
mod continuity;
mod deleted;
mod events;
mod files;
mod management;
mod read;
mod readers;
mod search;
mod team_usage;
mod writer;

use continuity::Continuity;
use readers::Readers;
use writer::{Job, Message, Totals, Writer};

/// Changes that wait for the writer; further callers wait until there is room.
const QUEUE_MAX: usize = 1_024;

/// The catalog in either database.
pub(crate) struct SqlCatalog {
    messages: mpsc::Sender<Message>,
    writer: Mutex<Option<JoinHandle<Totals>>>,
    readers: Arc<Readers>,
    log: LogId,
    continuity: Continuity,
    protection: Arc<Protection>,
    head: watch::Receiver<Sequence>,
}

// === impl SqlCatalog ===

impl SqlCatalog {
    /// Opens or creates the catalog at `path` and starts its writer, which keeps `index` up to date and enforces the
    /// quotas.
    pub(crate) fn open(path: &Path, index: Arc<Index>, quotas: Quotas) -> Result<Self, Error> {
        let mut connection = connect(path)?;
        let continuity = Continuity::of_file(migrate::version(&connection.connection)? == 0);
        migrate::migrate(&mut connection)?;
        checkpoint::in_background(&mut connection, connect(path)?)?;
        let reader = || -> Result<Box<dyn Database>, Error> {
            Ok(Box::new(connect(path)?.read_only().map_err(Fault::from)?))
        };
        let new_writer = |newest| Writer::new(Box::new(connection), continuity, index, quotas, newest);
        Self::start(new_writer, reader, |_| ())
    }

    /// Connects to the shared catalog and starts this core's writer.
    pub(crate) fn connect(shared: &SharedCatalog, quotas: Quotas) -> Result<Self, Error> {
        let postgres = connect_postgres(shared)?;
        let writer = postgres.connection(Role::Writer);
        let is_new = postgres::version(&*writer).map_err(Fault::from)? == 0;
        postgres::migrate(&*postgres.connection(Role::Migrator))?;
        let continuity = Continuity::of_shared(&*writer, is_new).map_err(Fault::from)?;
        let listener = postgres.clone();
        let reader = || Ok(postgres.connection(Role::Reader));
        // This writer does not see the changes of other cores.
        let index = Arc::new(Index::new(0));
        let new_writer = |newest| Writer::new(writer, continuity, index, quotas, newest);
        Self::start(new_writer, reader, |head| listener.listen(head))
    }

    /// Opens the readers and starts the writer's thread. `listen` may report the events that other cores append.
    fn start(
        new_writer: impl FnOnce(Sequence) -> Writer,
        reader: impl Fn() -> Result<Box<dyn Database>, Error>,
        listen: impl FnOnce(watch::Sender<Sequence>),
    ) -> Result<Self, Error> {
        let readers = Arc::new(Readers::open(reader)?);
        readers.with(RelocationState::of)?.check()?;
        let newest = readers.with(read::newest)?;
        let log = readers.with(read::log_id)?;
        let writer = new_writer(newest);
        let head = writer.head.subscribe();
        listen(writer.head.clone());
        let continuity = writer.continuity.clone();
        let protection = Arc::clone(&writer.protection);
        let (messages, queue) = mpsc::channel(QUEUE_MAX);
        let thread = thread::Builder::new().name("catalog".into()).spawn(move || writer.run(queue))?;
        Ok(Self { messages, writer: Mutex::new(Some(thread)), readers, log, continuity, protection, head })
    }

    /// Lets the writer finish the accepted changes, and returns its totals; `None` if it was already stopped.
    fn stop(&self) -> BoxFuture<'static, Option<Totals>> {
        let messages = self.messages.clone();
        let writer = self.writer.lock().unwrap_or_else(PoisonError::into_inner).take();
        async move {
            let writer = writer?;
            // An error means that the writer has already ended.
            let _ended = messages.send(Message::Stop).await;
            tokio::task::spawn_blocking(move || writer.join().ok()).await.ok()?
        }
        .boxed()
    }
}

impl Catalog for SqlCatalog {
    fn apply(&self, change: Change) -> BoxFuture<'static, Result<Applied, Error>> {
        let messages = self.messages.clone();
        let requester = Requester::current();
        let corruption = self.readers.corruption.clone();
        let hold = Hold::of(&change);
        async move {
            hold.at("before").await;
            let (answer, answered) = oneshot::channel();
            let message = Message::Apply(Box::new(Job { change, requester, answer }));
            messages.send(message).await.map_err(|_| Error::Closed)?;
            let applied = answered.await.map_err(|_| Error::Closed)?;
            hold.at("after").await;
            applied.inspect_err(|error| corruption.note(error))
        }
        .boxed()
    }

    fn manifest(
        &self,
        repository: &RepositoryName,
        reference: &Reference,
    ) -> Result<Option<ManifestRow>, Error> {
        self.readers.with(|connection| read::manifest(connection, repository, reference))
    }

    fn manifest_digest(
        &self,
        repository: &RepositoryName,
        reference: &Reference,
    ) -> Result<Option<(Digest, MediaType)>, Error> {
        self.readers.with(|connection| read::manifest_digest(connection, repository, reference))
    }

    fn blob(&self, repository: &RepositoryName, digest: &Digest) -> Result<Option<StoredBlob>, Error> {
        self.readers.with(|connection| apply::blob(connection, repository, digest))
    }

    fn is_linked(&self, repository: &RepositoryName, digest: &Digest) -> Result<bool, Error> {
        self.readers.with(|connection| read::is_linked(connection, repository, digest))
    }

    fn unlinked_blobs(
        &self,
        after: &str,
        horizon: super::Horizon,
        limit: usize,
    ) -> Result<Vec<(Digest, StoredBlob)>, Error> {
        self.readers.with(|connection| read::unlinked_blobs(connection, after, (horizon, limit)))
    }

    fn unreferenced_contents(&self, after: &str, limit: usize) -> Result<Vec<Digest>, Error> {
        self.readers.with(|connection| read::unreferenced_contents(connection, after, limit))
    }

    fn is_needed(&self, object: &str) -> Result<bool, Error> {
        self.readers.with(|connection| read::is_needed(connection, object))
    }

    fn stored(&self, digest: &Digest) -> Result<Option<StoredBlob>, Error> {
        self.readers.with(|connection| read::stored(connection, digest))
    }

    fn unscrubbed(&self, before: OffsetDateTime, limit: usize) -> Result<Vec<Digest>, Error> {
        self.readers.with(|connection| read::unscrubbed(connection, before, limit))
    }

    fn holders(&self, digest: &Digest, limit: usize) -> Result<Vec<RepositoryName>, Error> {
        self.readers.with(|connection| read::holders(connection, digest, limit))
    }

    fn tags(
        &self,
        repository: &RepositoryName,
        after: &str,
        limit: usize,
    ) -> Result<Option<Vec<Tag>>, Error> {
        self.readers.with(|connection| read::tags(connection, repository, after, limit))
    }

    fn tag_digests(
        &self,
        repository: &RepositoryName,
        after: &str,
        limit: usize,
    ) -> Result<Vec<(Tag, Digest)>, Error> {
        self.readers.with(|connection| read::tag_digests(connection, repository, after, limit))
    }

    fn contents(
        &self,
        repository: &RepositoryName,
        after: &str,
        limit: usize,
        bytes_max: usize,
    ) -> Result<Option<Vec<TaggedManifest>>, Error> {
        self.readers.with(|connection| read::contents(connection, (repository, after), limit, bytes_max))
    }

    fn tag_time(&self, repository: &RepositoryName, tag: &Tag) -> Result<Option<OffsetDateTime>, Error> {
        self.readers.with(|connection| read::tag_time(connection, repository, tag))
    }

    fn tags_of(&self, repository: &RepositoryName, digest: &Digest) -> Result<Vec<Tag>, Error> {
        self.readers.with(|connection| read::tags_of(connection, repository, digest))
    }

    fn parents(
        &self,
        repository: &RepositoryName,
        digest: &Digest,
        limit: usize,
    ) -> Result<Vec<Digest>, Error> {
        self.readers.with(|connection| read::parents(connection, repository, digest, limit))
    }

    fn parents_below(
        &self,
        top: &str,
        blob: &Digest,
        limit: usize,
    ) -> Result<Vec<(RepositoryName, Digest)>, Error> {
        self.readers.with(|connection| read::parents_below(connection, top, blob, limit))
    }

    fn repositories(&self, after: &str, limit: usize) -> Result<Vec<RepositoryName>, Error> {
        self.readers.with(|connection| read::repositories(connection, after, limit))
    }

    fn referrers(&self, query: &ReferrersQuery<'_>) -> Result<Listing<Descriptor>, Error> {
        self.readers.with(|connection| read::referrers(connection, query))
    }

    fn uploads(&self) -> Result<Vec<UploadRow>, Error> {
        self.readers.with(read::uploads)
    }

    fn upload(&self, id: &UploadId) -> Result<Option<UploadRow>, Error> {
        self.readers.with(|connection| read::upload(connection, id))
    }

    fn upload_parts(&self, id: &UploadId) -> Result<Vec<Part>, Error> {
        self.readers.with(|connection| read::upload_parts(connection, id))
    }

    fn upload_counts(&self, principal: &str) -> Result<(usize, usize), Error> {
        self.readers.with(|connection| read::upload_counts(connection, principal))
    }

    fn usage(&self, below: Option<&RepositoryName>) -> Result<Usage, Error> {
        self.readers.with(|connection| read::usage(connection, below))
    }

    fn credentials(&self, query: &CredentialQuery) -> Result<Vec<CredentialRow>, Error> {
        self.readers.with(|connection| credentials::read(connection, query))
    }

    fn activity(
        &self,
        repository: &RepositoryName,
        manifest: &Digest,
        content: Option<Digest>,
    ) -> Result<Option<Activity>, Error> {
        self.readers.with(|connection| activity::read(connection, repository, manifest, content))
    }

    fn probe(&self) -> Result<(), Error> {
        self.repositories("", 1)?;
        self.readers.with(super::relocation_state::RelocationState::of)?.check()?;
        self.readers.with(|connection| connection.check_writable())
    }

    fn log(&self) -> LogId {
        self.log
    }

    fn head(&self) -> watch::Receiver<Sequence> {
        self.head.clone()
    }

    fn close(&self) -> BoxFuture<'static, ()> {
        let stopped = self.stop();
        async move {
            if let Some(Totals { commits, changes }) = stopped.await {
                info!(commits, changes, "Closed the catalog");
            }
        }
        .boxed()
    }
}

fn connect_postgres(shared: &SharedCatalog) -> Result<Postgres, Error> {
    Postgres::new(shared).map_err(Error::Catalog)
}

/// A catalog for moving a registry, with its version and the version that this program requires. Migrates it only if it
/// is to be `filled`.
pub(crate) fn open_to_move(
    path: &Path,
    shared: Option<&SharedCatalog>,
    filled: bool,
) -> Result<(Box<dyn Database>, i64, i64), Error> {
    match shared {
        Some(shared) => {
            let postgres = connect_postgres(shared)?;
            let connection = postgres.connection(Role::Mover);
            if filled {
                postgres::migrate(&*postgres.connection(Role::Migrator))?;
            }
            let found = postgres::version(&*connection).map_err(Fault::from)?;
            Ok((connection, found, postgres::KNOWN))
        }
        None if !filled && !path.exists() => Err(io::Error::from(io::ErrorKind::NotFound).into()),
        None => {
            let mut connection = connect(path)?.patient().map_err(Fault::from)?;
            if filled {
                migrate::migrate(&mut connection)?;
            }
            let found = migrate::version(&connection.connection)?;
            Ok((Box::new(connection), found, migrate::KNOWN))
        }
    }
}

#[cfg(test)]
mod tests;
