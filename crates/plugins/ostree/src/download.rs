//! Stores the commits, objects and static deltas of an upstream's refs.
//!
//! Nothing names a new file yet, so it is stored at once, and an interrupted sync continues from it. A file that
//! replaces another waits until the refs move.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, BufReader, Seek as _};
use std::sync::{Mutex, MutexGuard, PoisonError};

use axum::body::Body;
use bytes::Bytes;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use gossamer_egress::{DOWNLOADS_MAX, Fetch, SendError};
use gossamer_sdk::beskar::ApiError;
use gossamer_sdk::files::FileFormat as _;
use gossamer_sdk::sync::{Batch, Inventory, Progress, Unreadable};
use gossamer_sdk::{ClientError, Digest, PluginError};
use tokio::io::AsyncWriteExt as _;
use tokio_util::io::ReaderStream;

use crate::delta::{self, Delta, Deltas};
use crate::format::Format;
use crate::object::{self, Directory, Id, Object};
use crate::publish::Update;
use crate::refs::{self, Refs};
use crate::settings::Request;
use crate::store::{Blob, COMPLETE, Store};
use crate::summaries::Source as _;
use crate::summary::Summary;
use crate::upstream::{MISMATCHES_MAX, Upstream};
use crate::variant::Dictionary;
use crate::walk::walk;

pub(crate) struct Download<'a> {
    upstream: &'a Upstream,
    store: &'a Store,
    progress: &'a Progress,
    batch: Batch,
    /// Commits with their signatures, which wait for their trees.
    commits: Pending,
    outcome: Mutex<Outcome>,
}

#[derive(Default)]
pub(crate) struct Outcome {
    /// The files that change together with the refs.
    pub(crate) replacements: BTreeMap<String, Blob>,
    /// The stored superblocks for which the upstream lists another checksum.
    pub(crate) outdated: Vec<String>,
    pub(crate) skipped: Unreadable,
}

/// The path, digest and size of each directory that has yet to be marked as complete.
type Unmarked = Inventory<(String, Digest, u64)>;

/// Small files that are stored after those that they name: each path with the content in hex.
type Pending = Inventory<(String, String)>;

/// The parent and the root of each commit.
type History = BTreeMap<Id, (Option<Id>, Directory)>;

impl<'a> Download<'a> {
    pub(crate) fn new(upstream: &'a Upstream, store: &'a Store, progress: &'a Progress) -> io::Result<Self> {
        let context = store.context();
        Ok(Self {
            upstream,
            store,
            progress,
            batch: Batch::new(&context.registry, store.repository.content()),
            commits: Inventory::new(context)?,
            outcome: Mutex::default(),
        })
    }

    pub(crate) async fn run(self, update: &Update, request: &Request) -> Result<Outcome, PluginError> {
        let work = async {
            let history =
                self.history(&update.refs, u64::try_from(request.depth).unwrap_or(u64::MAX)).await?;
            self.trees(&history).await?;
            self.put_pending(&self.commits).await?;
            let summary = update.summaries.summary.as_ref();
            if !request.no_static_deltas {
                self.deltas(&history, summary).await?;
            }
            if update.refs == *update.summaries.refs() {
                each(update.summaries.differences.clone(), |path| self.difference(path)).await?;
            }
            Ok(())
        };
        self.batch.during(Box::pin(work)).await?;
        Ok(self.outcome.into_inner().unwrap_or_else(PoisonError::into_inner))
    }

    /// Downloads the files again whose content the registry has lost. No walk would come by most of them.
    pub(crate) async fn lost_files(&self) -> Result<(), PluginError> {
        let registry = &self.store.context().registry;
        let part = self.store.repository.content();
        let download = |(digest, path): (Digest, Option<String>)| async move {
            let (Some(path), Some(checksum)) = (path, Id::parse(&digest.hex())) else { return Ok(()) };
            let spooled = self.spool(&path, move |file| checksum.is_of_stream(file)).await;
            if let Some(content) = self.optional(&path, spooled)? {
                registry.push_stream(part, content).await?;
            }
            Ok(())
        };
        let mut page = registry.lost(part, None).await?;
        while let Some(last) = page.last().map(|(digest, _)| *digest) {
            each(page, download).await?;
            page = registry.lost(part, Some(&last)).await?;
        }
        Ok(())
    }

    /// Verifies the commits of the refs and `depth` generations of their parents.
    async fn history(&self, refs: &Refs, depth: u64) -> Result<History, PluginError> {
        let mut history = History::new();
        let mut due: BTreeSet<_> = refs.values().copied().collect();
        for _ in 0..=depth {
            // Remotes delete old commits, so the history may end anywhere.
            let found: Vec<_> = each(due, |id| self.commit(id)).await?.into_iter().flatten().collect();
            history.extend(found.iter().map(|commit| (commit.id, (commit.parent, commit.root))));
            due = found
                .iter()
                .filter_map(|commit| commit.parent)
                .filter(|id| !history.contains_key(id))
                .collect();
            if due.is_empty() {
                break;
            }
        }
        match refs.iter().find(|(_, id)| !history.contains_key(id)) {
            Some((path, _)) => Err(format!("the remote lacks the commit of {}", refs::name(path)).into()),
            None => Ok(history),
        }
    }

    async fn commit(&self, id: Id) -> Result<Option<object::Commit>, PluginError> {
        let Some(content) = self.upstream.checked(&id.path("commit"), id).await? else { return Ok(None) };
        let commit =
            object::commit(&content).ok_or_else(|| format!("the commit {} is malformed", id.hex()))?;
        let detached = self.upstream.read(&id.path("commitmeta")).await?;
        if let Some(keys) = &self.upstream.keys {
            keys.verify(&content, detached.as_deref().unwrap_or_default())
                .map_err(|error| format!("the commit {} is refused: {error}", id.hex()))?;
        }
        if let Some(detached) = detached {
            defer(&self.commits, &id.path("commitmeta"), &detached)?;
        }
        defer(&self.commits, &id.path("commit"), &content)?;
        Ok(Some(commit))
    }

    async fn trees(&self, history: &History) -> Result<(), PluginError> {
        let roots: Vec<_> = history.values().map(|(_, root)| root.objects()).collect();
        let seen = Inventory::new(self.store.context())?;
        // A few commits at a time, so that the next sync need not read again what an interrupted one has finished.
        for roots in roots.chunks(DOWNLOADS_MAX) {
            let unmarked = &Unmarked::new(self.store.context())?;
            walk(roots.concat(), &seen, DOWNLOADS_MAX, |object| self.object(object, unmarked)).await?;
            self.batch.flush().await?;
            // Every object is stored now, so the marks are true in any order.
            for directory in unmarked.values() {
                let (path, digest, size) = directory?;
                let (tag, image) = Format::image(&path, (digest, size))?;
                self.batch.put(tag, image.annotated(COMPLETE, &self.store.repository)).await?;
            }
        }
        Ok(())
    }

    /// Stores an object, and returns those below it that may be missing.
    async fn object(&self, object: Object, unmarked: &Unmarked) -> Result<Vec<Object>, PluginError> {
        let path = object.path();
        match object {
            Object::Tree(id) => return self.tree(&path, id, unmarked).await,
            Object::Meta(id) if self.store.find(&path).await?.is_none() => {
                drop(self.metadata(&path, id).await?)
            }
            Object::File(id) if !self.store.had(&path).await? => {
                let content = self.spool(&path, move |file| id.is_of_file(BufReader::new(file))).await?;
                self.put(&path, content, false).await?;
            }
            Object::Meta(_) | Object::File(_) => {}
        }
        Ok(Vec::new())
    }

    async fn tree(&self, path: &str, id: Id, unmarked: &Unmarked) -> Result<Vec<Object>, PluginError> {
        let stored = match self.store.find(path).await? {
            Some(file) if file.is_complete => return Ok(Vec::new()),
            Some(file) if id.is(&file.blob.digest) => self.store.content(&file.blob).await?,
            Some(_) | None => None,
        };
        let content = match stored {
            Some(content) => content,
            None => self.metadata(path, id).await?,
        };
        unmarked.insert(path, &(path.to_owned(), Digest::sha256(&content), content.len() as u64))?;
        Ok(object::tree(&content).ok_or_else(|| format!("{path} is malformed"))?)
    }

    async fn metadata(&self, path: &str, id: Id) -> Result<Bytes, PluginError> {
        let content =
            self.upstream.checked(path, id).await?.ok_or_else(|| format!("the remote lacks {path}"))?;
        self.put(path, content.clone().into(), false).await.map(|()| content)
    }

    /// Copies the deltas to the commits, wherever a client would learn of them.
    async fn deltas(&self, history: &History, summary: Option<&Summary>) -> Result<(), PluginError> {
        let pending = &Pending::new(self.store.context())?;
        let mut listed = summary.map(Summary::deltas).unwrap_or_default();
        let mut due = BTreeMap::new();
        if listed.is_empty() && !summary.is_some_and(Summary::has_delta_indexes) {
            // Without a list, clients try these.
            for (to, (parent, _)) in history {
                due.extend([None, *parent].map(|from| (Delta { from, to: *to }, None)));
            }
        }
        if summary.is_none_or(Summary::has_delta_indexes) {
            let index = |path: String| async move {
                let outcome = self.delta_index(&path, pending).await;
                Ok(self.optional(&path, outcome)?.unwrap_or_default())
            };
            let paths: Vec<_> = history.keys().map(delta::index_path).collect();
            listed.extend(each(paths, index).await?.into_iter().flatten());
        }
        due.extend(listed.into_iter().map(|(delta, checksum)| (delta, Some(checksum))));
        due.retain(|delta, _| history.contains_key(&delta.to));
        let superblock = |(delta, checksum): (Delta, _)| async move {
            let outcome = self.superblock(delta, checksum, pending).await;
            let parts = self.optional(&delta.superblock(), outcome)?.unwrap_or_default();
            Ok(parts.into_iter().map(|part| (delta, part)).collect::<Vec<_>>())
        };
        let part = |(delta, (path, checksum)): (Delta, (String, Id))| async move {
            let outcome = self.part(path.clone(), checksum).await;
            Ok(self.optional(&path, outcome)?.is_none().then_some(delta))
        };
        let parts = each(due, superblock).await?.concat();
        for failed in each(parts, part).await?.into_iter().flatten() {
            pending.remove(failed.superblock())?;
            let directory = failed.directory() + "/";
            self.outcome().replacements.retain(|path, _| !path.starts_with(&directory));
        }
        self.put_pending(pending).await
    }

    /// Notes the upstream's fault with a file that clients can do without. An outage still ends the sync.
    fn optional<T>(&self, path: &str, outcome: Result<T, PluginError>) -> Result<Option<T>, PluginError> {
        let Err(error) = outcome else { return outcome.map(Some) };
        let is_ours = error.is::<ClientError>() || error.is::<ApiError>() || error.is::<io::Error>();
        if is_ours || matches!(error.downcast_ref(), Some(SendError::Connection { .. })) {
            return Err(error);
        }
        self.outcome().skipped.add(path, &error.to_string());
        Ok(None)
    }

    fn outcome(&self) -> MutexGuard<'_, Outcome> {
        self.outcome.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn delta_index(&self, path: &str, pending: &Pending) -> Result<Deltas, PluginError> {
        let Some(content) = self.upstream.read(path).await? else { return Ok(Deltas::new()) };
        let index = Dictionary::read(&content).ok_or("it is malformed")?;
        defer(pending, path, &content)?;
        Ok(delta::listed(&index))
    }

    /// Returns the parts that may be missing.
    async fn superblock(
        &self,
        delta: Delta,
        checksum: Option<Id>,
        pending: &Pending,
    ) -> Result<Vec<(String, Id)>, PluginError> {
        let path = delta.superblock();
        let content = match (checksum, self.store.find(&path).await?) {
            (Some(checksum), Some(stored)) if checksum.is(&stored.blob.digest) => return Ok(Vec::new()),
            (Some(checksum), stored) => {
                self.outcome().outdated.extend(stored.map(|_| path.clone()));
                self.upstream.checked(&path, checksum).await?
            }
            (None, _) => self.upstream.read(&path).await?,
        };
        // Clients do without a delta that is listed but gone.
        let Some(content) = content else { return Ok(Vec::new()) };
        let parts = delta.parts(&content).ok_or("it is malformed")?;
        defer(pending, &path, &content)?;
        Ok(parts)
    }

    async fn part(&self, path: String, checksum: Id) -> Result<(), PluginError> {
        let stored = self.store.find(&path).await?;
        if stored.as_ref().is_some_and(|file| checksum.is(&file.blob.digest)) {
            return Ok(());
        }
        let content = self.spool(&path, move |file| checksum.is_of_stream(file)).await?;
        self.put(&path, content, stored.is_some()).await
    }

    /// Copies the difference between two subsummaries, whose result clients check.
    async fn difference(&self, path: String) -> Result<(), PluginError> {
        if self.store.find(&path).await?.is_none()
            && let Some(content) = self.optional(&path, self.upstream.read(&path).await)?.flatten()
        {
            self.put(&path, content.into(), false).await?;
        }
        Ok(())
    }

    /// Downloads a file of any size, and returns its content if that passes the check.
    async fn spool(
        &self,
        path: &str,
        check: impl Fn(&File) -> io::Result<bool> + Copy + Send + 'static,
    ) -> Result<Body, PluginError> {
        for _ in 0..MISMATCHES_MAX {
            if let Some(file) = self.spool_once(path, check).await? {
                return Ok(Body::from_stream(ReaderStream::with_capacity(
                    tokio::fs::File::from_std(file),
                    128 << 10,
                )));
            }
        }
        Err(format!("{path} does not match its checksum").into())
    }

    async fn spool_once(
        &self,
        path: &str,
        check: impl FnOnce(&File) -> io::Result<bool> + Send + 'static,
    ) -> Result<Option<File>, PluginError> {
        let answer = self.upstream.get(path, Fetch::PATIENT.verified()).await?;
        let mut answer = answer.ok_or_else(|| format!("the remote lacks {path}"))?;
        let mut file = tokio::fs::File::from_std(tempfile::tempfile_in(&self.store.context().directory)?);
        while let Some(piece) =
            answer.chunk().await.map_err(|error| SendError::lost(&self.upstream.url, &error))?
        {
            file.write_all(&piece).await?;
        }
        file.flush().await?;
        let mut file = file.into_std().await;
        let check = move || {
            file.rewind()?;
            let is_right = check(&file).unwrap_or(false);
            file.rewind().map(|()| is_right.then_some(file))
        };
        Ok(tokio::task::spawn_blocking(check).await??)
    }

    async fn put_pending(&self, pending: &Pending) -> Result<(), PluginError> {
        self.batch.flush().await?;
        let put = |file: io::Result<(String, String)>| async move {
            let (path, content) = file?;
            let content = hex::decode(content)?;
            match self.store.find(&path).await? {
                Some(stored) if stored.blob.digest == Digest::sha256(&content) => Ok(()),
                // Parts of this delta may be waiting to replace others.
                stored => {
                    self.put(&path, content.into(), stored.is_some() || self.has_waiting_part(&path)).await
                }
            }
        };
        each(pending.values(), put).await.map(drop)
    }

    fn has_waiting_part(&self, superblock: &str) -> bool {
        superblock
            .strip_suffix("superblock")
            .is_some_and(|delta| self.outcome().replacements.keys().any(|path| path.starts_with(delta)))
    }

    async fn put(&self, path: &str, content: Body, waits_for_refs: bool) -> Result<(), PluginError> {
        self.progress.found(1);
        if waits_for_refs {
            let (digest, size) =
                self.store.context().registry.push_stream(self.store.repository.content(), content).await?;
            self.outcome().replacements.insert(path.to_owned(), self.store.blob(digest, size));
        } else {
            let (tag, image) = Format::image(path, self.batch.blob(content).await?)?;
            self.batch.put(tag, image).await?;
        }
        self.progress.stored();
        Ok(())
    }
}

fn defer(pending: &Pending, path: &str, content: &[u8]) -> io::Result<()> {
    pending.insert(path, &(path.to_owned(), hex::encode(content)))
}

/// Works on several items at a time. The results have no order.
async fn each<I, T, F: Future<Output = Result<T, PluginError>>>(
    items: impl IntoIterator<Item = I>,
    work: impl FnMut(I) -> F,
) -> Result<Vec<T>, PluginError> {
    stream::iter(items).map(work).buffer_unordered(DOWNLOADS_MAX).try_collect().await
}
