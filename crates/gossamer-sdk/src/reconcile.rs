//! Catches up with the registry after events may have gone to another instance, or either side went back in time.

use std::collections::{BTreeMap, HashMap};
use std::fmt::Debug;
use std::marker::PhantomData;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::FutureExt as _;
use futures::channel::oneshot;
use futures::future::{BoxFuture, Shared, join};
use gossamer_events::owner_key;
use gossamer_node::SyncBoxFuture;
use gossamer_oci::{Digest, RepositoryName, Tag};
use rusqlite::{Connection, OptionalExtension as _};
use tokio::time::timeout;
use tracing::{info, warn};

use crate::beskar::ApiError;
use crate::{
    Chain, Context, DatabaseError, Delegation, Deleted, Epoch, Migration, PluginError, Position,
    Precondition, RegistryClient, Schema, TagEntry, Tenure,
};

/// How long a request waits for the comparison of its repository, which continues without it. Most take milliseconds.
const PATIENCE: Duration = Duration::from_secs(10);

/// How long an answer waits for the event of its own change.
const HANDLED_MAX: Duration = Duration::from_secs(30);

/// Tags compared at a time; a page of the registry has fewer.
pub const TAGS_MAX: u16 = 2_000;

/// How often one page is compared at most, until nothing is left to correct.
const LOOKS_MAX: usize = 5;

/// Up-to-date repositories of other owners that are remembered. Beyond this number, all are forgotten and compared
/// again.
const REMEMBERED_MAX: usize = 10_000;

const SCHEMA: Schema = Schema::new("sdk.in_step", &[Migration::Sql(TABLES)]);

const TABLES: &str = "
    CREATE TABLE IF NOT EXISTS compared (
        repository TEXT PRIMARY KEY,
        tenure     TEXT NOT NULL      -- in which it was last compared
    ) STRICT, WITHOUT ROWID;
";

/// What a plugin knows about repositories of the registry: the manifest that each tag points at.
pub trait Knowledge: Clone + Debug + Send + Sync + 'static {
    /// The first [`TAGS_MAX`] tags after `after`, in order, up to and including `last` if given.
    fn tags(
        connection: &Connection,
        repository: &RepositoryName,
        after: Option<&Tag>,
        last: Option<&Tag>,
    ) -> rusqlite::Result<BTreeMap<Tag, Digest>>;

    /// Takes over the registry's state where the plugin's state is still `known`; otherwise an event has arrived since,
    /// which is newer. Returns the number of corrections.
    fn correct(
        &self,
        repository: &RepositoryName,
        differences: Vec<Difference>,
    ) -> impl Future<Output = Result<usize, PluginError>> + Send;
}

/// A tag for which the registry had another manifest than the plugin.
#[derive(Clone, Debug)]
pub struct Difference {
    pub tag: Tag,
    pub known: Option<Digest>,
    pub present: Option<TagEntry>,
}

/// Keeps a plugin's state in step with the registry. Cheap to clone.
///
/// Repositories of the registry that have one owner, such as the packages and the metadata of one yum repository, are
/// compared together.
#[derive(Clone, Debug)]
pub struct Reconciler<K> {
    inner: Arc<AnyReconciler>,
    knowledge: PhantomData<K>,
}

/// A [`Reconciler`] for knowledge of any type, so that it is compiled once for all plugins.
#[derive(Debug)]
struct AnyReconciler {
    context: Context,
    knowledge: Arc<dyn AnyKnowledge>,
    state: Mutex<State>,
}

/// [`Knowledge`] of any type.
trait AnyKnowledge: Debug + Send + Sync {
    fn tags(
        &self,
        connection: &Connection,
        repository: &RepositoryName,
        after: Option<&Tag>,
        last: Option<&Tag>,
    ) -> rusqlite::Result<BTreeMap<Tag, Digest>>;

    fn correct<'a>(
        &'a self,
        repository: &'a RepositoryName,
        differences: Vec<Difference>,
    ) -> BoxFuture<'a, Result<usize, PluginError>>;
}

/// One comparison, shared by all who wait for it. Its result is whether the state is proven to be complete.
type Comparison = Shared<oneshot::Receiver<bool>>;

#[derive(Debug, Default)]
struct State {
    /// Repositories that another instance owns, with the set of instances at the time of the comparison.
    others: HashMap<String, (Epoch, Option<Tenure>)>,
    running: HashMap<String, Comparison>,
}

/// How long a comparison remains valid: until events may have gone to another instance.
#[derive(Clone, Debug)]
enum Validity {
    /// For as long as this instance owns the repository without a break.
    Tenure(Tenure),
    /// For as long as this process runs and the set of instances stays the same. It applies to an instance that is not
    /// the owner, and to an owner that no core has confirmed.
    Epoch((Epoch, Option<Tenure>)),
}

// === impl Reconciler ===

impl<K: Knowledge> Reconciler<K> {
    pub fn new(context: Context, knowledge: K) -> Self {
        let inner = AnyReconciler { context, knowledge: Arc::new(knowledge), state: Mutex::default() };
        Self { inner: Arc::new(inner), knowledge: PhantomData }
    }

    /// Creates the table of comparisons if it does not exist.
    pub fn create(connection: &Connection) -> rusqlite::Result<()> {
        SCHEMA.migrate(connection)
    }

    /// Makes sure that the state is complete, for a request, which does not wait long. If the registry cannot be
    /// reached, the current state has to do.
    pub async fn ensure(&self, repositories: &[&RepositoryName]) -> Result<(), ApiError> {
        match timeout(PATIENCE, self.reach(repositories)).await {
            Ok(reached) => Ok(reached.map(drop)?),
            Err(_) => {
                let name = repositories.first().map(|name| owner_key(name)).unwrap_or_default();
                Err(ApiError::Busy(format!("{name} is being compared with the registry")))
            }
        }
    }

    /// Makes sure that the state is complete, however long that takes. Returns false if that cannot be determined.
    ///
    /// The owner receives every event and compares once, even across restarts. Other instances compare again when the
    /// set of instances has changed.
    pub async fn reach(&self, repositories: &[&RepositoryName]) -> Result<bool, DatabaseError> {
        self.inner.reach(repositories).await
    }

    /// Compares now, whatever is known: after many changes at once, this is quicker than waiting for their events.
    pub async fn recheck(&self, repository: &RepositoryName) -> Result<(), ApiError> {
        self.inner.recheck(repository).await
    }

    /// Waits until an event that was caused here is handled. False if there is none, or it goes to another instance.
    pub async fn is_handled(
        &self,
        repository: &RepositoryName,
        event: Option<Position>,
    ) -> Result<bool, ApiError> {
        self.inner.is_handled(repository, event).await
    }

    /// Deletes what a tag points at, and returns once the plugin's state shows that. False if there is no such tag. What
    /// replaces it at this moment is kept.
    pub async fn delete(
        &self,
        repository: &RepositoryName,
        tag: Tag,
        precondition: Precondition,
    ) -> Result<bool, ApiError> {
        self.inner.delete(repository, tag, precondition).await
    }

    /// Deletes a whole repository of the registry. Returns whether this instance has handled the event of that.
    pub async fn delete_all(&self, repository: &RepositoryName) -> Result<bool, ApiError> {
        let deleted = self.inner.context.registry.delete_repository(repository).await?;
        self.is_handled(repository, deleted.event()).await
    }
}

// === impl AnyReconciler ===

impl AnyReconciler {
    fn reach<'a>(
        self: &'a Arc<Self>,
        repositories: &'a [&RepositoryName],
    ) -> SyncBoxFuture<'a, Result<bool, DatabaseError>> {
        SyncBoxFuture::new(async move {
            let Some(first) = repositories.first() else { return Ok(true) };
            let validity = self.validity(first).await?;
            let key = owner_key(first);
            // The running comparison may have begun before this instance became the owner.
            while !self.holds(key, &validity).await? {
                if !self.comparison(key, repositories, validity.clone()).await.unwrap_or(false) {
                    return Ok(false);
                }
            }
            Ok(true)
        })
    }

    fn recheck<'a>(&'a self, repository: &'a RepositoryName) -> BoxFuture<'a, Result<(), ApiError>> {
        Box::pin(async move {
            Delegation::default().scope(self.compare(repository)).await.map(drop).map_err(ApiError::Internal)
        })
    }

    fn is_handled<'a>(
        &'a self,
        repository: &'a RepositoryName,
        event: Option<Position>,
    ) -> SyncBoxFuture<'a, Result<bool, ApiError>> {
        SyncBoxFuture::new(async move {
            let Some(event) = event else { return Ok(false) };
            Ok(self.context.inbox.handled_here(repository, event, HANDLED_MAX).await?)
        })
    }

    fn delete<'a>(
        &'a self,
        repository: &'a RepositoryName,
        tag: Tag,
        precondition: Precondition,
    ) -> BoxFuture<'a, Result<bool, ApiError>> {
        Box::pin(async move {
            let deleted = delete_at(&self.context.registry, repository, &tag, precondition).await?;
            let Some((manifest, deleted)) = deleted else { return Ok(false) };
            if !self.is_handled(repository, deleted.event()).await? {
                let gone = vec![Difference { tag, known: Some(manifest), present: None }];
                self.knowledge.correct(repository, gone).await.map_err(ApiError::Internal)?;
            }
            Ok(true)
        })
    }

    /// What an earlier run has compared counts only once a core has confirmed that this disk is no older copy.
    async fn validity(&self, repository: &RepositoryName) -> Result<Validity, DatabaseError> {
        let Context { inbox, instances, .. } = &self.context;
        let is_confirmed = !instances.is_in_mesh()
            || inbox.is_confirmed()
            || (inbox.owns(repository).await? && inbox.until_confirmed().await);
        Ok(match inbox.tenure(repository).await? {
            Some(tenure) if is_confirmed => Validity::Tenure(tenure),
            Some(tenure) => Validity::Epoch((instances.epoch(), Some(tenure))),
            None => Validity::Epoch((instances.epoch(), None)),
        })
    }

    async fn holds(&self, key: &str, validity: &Validity) -> Result<bool, DatabaseError> {
        match validity {
            Validity::Tenure(tenure) => {
                let key = key.to_owned();
                let compared = self.context.database.read(move |c| compared(c, &key)).await?;
                Ok(compared.as_deref() == Some(tenure.as_str()))
            }
            Validity::Epoch(epoch) => Ok(self.state().others.get(key) == Some(epoch)),
        }
    }

    /// The running comparison, or a new one. Callers may stop waiting without cancelling it.
    fn comparison(
        self: &Arc<Self>,
        key: &str,
        repositories: &[&RepositoryName],
        validity: Validity,
    ) -> Comparison {
        let mut state = self.state();
        if let Some(running) = state.running.get(key) {
            return running.clone();
        }
        let (done, end) = oneshot::channel();
        let end = end.shared();
        state.running.insert(key.to_owned(), end.clone());
        let this = Arc::clone(self);
        let key = key.to_owned();
        let repositories: Vec<_> = repositories.iter().map(|name| (*name).clone()).collect();
        let comparing = async move {
            let caught_up = this.catch_up(&key, &repositories, validity).await;
            if let Err(error) = &caught_up {
                warn!(repository = key, error = %Chain(error.as_ref()), "Cannot catch up with the registry");
            }
            this.state().running.remove(&key);
            done.send(caught_up.unwrap_or(false)).ok(); // there may be no caller left
        };
        // The comparison serves all users, whoever has caused it.
        self.context.spawn(Delegation::default().scope(comparing));
        end
    }

    async fn catch_up(
        &self,
        key: &str,
        repositories: &[RepositoryName],
        validity: Validity,
    ) -> Result<bool, PluginError> {
        let mut corrections = 0;
        let mut is_proven = true;
        for repository in repositories {
            let (corrected, proven) = self.compare(repository).await?;
            corrections += corrected;
            is_proven &= proven;
        }
        if corrections > 0 {
            info!(repository = key, corrections, "Caught up with the registry");
        }
        match validity {
            _ if !is_proven => {} // it changes faster than it can be compared: the next caller begins again
            Validity::Tenure(tenure) => {
                let key = key.to_owned();
                self.context.database.write(move |c| set_compared(c, &key, &tenure)).await?;
            }
            Validity::Epoch(epoch) => {
                let mut state = self.state();
                if state.others.len() >= REMEMBERED_MAX {
                    state.others.clear();
                }
                state.others.insert(key.to_owned(), epoch);
            }
        }
        Ok(is_proven)
    }

    /// Corrects differences from the registry, page by page. Returns the number of corrections and whether the state is
    /// complete now.
    async fn compare(&self, repository: &RepositoryName) -> Result<(usize, bool), PluginError> {
        let mut after = None;
        let mut corrected = 0;
        let mut is_proven = true;
        let mut next_page = None;
        loop {
            let mut last = None;
            let mut is_right = false;
            let mut read_ahead = next_page.take();
            // An event that is handled meanwhile can make a correction wrong. Only a pass without differences proves
            // the page.
            for _ in 0..LOOKS_MAX {
                let differences;
                (differences, last) = self.differences(repository, after.as_ref(), read_ahead.take()).await?;
                let corrections = if differences.is_empty() {
                    0
                } else {
                    // Where nothing is known, the next page will be needed too: the core reads it meanwhile.
                    let from = last.clone().filter(|_| differences.iter().all(|one| one.known.is_none()));
                    let reading = async {
                        Some((
                            from.clone()?,
                            self.context.registry.contents(repository, from.as_ref()).await.ok()?,
                        ))
                    };
                    let corrections;
                    (corrections, next_page) =
                        join(self.knowledge.correct(repository, differences), reading).await;
                    corrections?
                };
                corrected += corrections;
                is_right = corrections == 0;
                if is_right {
                    break;
                }
            }
            is_proven &= is_right;
            if last.is_none() {
                return Ok((corrected, is_proven));
            }
            after = last;
        }
    }

    /// The differences among the tags after `after`, and the last tag that was compared; none at the end.
    async fn differences(
        &self,
        repository: &RepositoryName,
        after: Option<&Tag>,
        read_ahead: Option<(Tag, Vec<TagEntry>)>,
    ) -> Result<(Vec<Difference>, Option<Tag>), PluginError> {
        let mut present = match read_ahead.filter(|(from, _)| Some(from) == after) {
            Some((_, present)) => present,
            None => {
                // Usually there are none, and then no manifest has to be read.
                let digests = self.context.registry.digests(repository, after).await?;
                let last = digests.last_key_value().map(|(tag, _)| tag.clone());
                if self.known(repository, after, last.as_ref()).await? == digests {
                    return Ok((Vec::new(), last));
                }
                self.context.registry.contents(repository, after).await?
            }
        };
        let mut last = present.last().map(|entry| entry.tag.clone());
        let mut known = self.known(repository, after, last.as_ref()).await?;
        if known.len() >= usize::from(TAGS_MAX) {
            last = known.last_key_value().map(|(tag, _)| tag.clone());
            present.retain(|entry| Some(&entry.tag) <= last.as_ref());
        }
        let entries = present.into_iter().map(|entry| (known.remove(&entry.tag), entry));
        let others = entries.filter(|(known, entry)| *known != Some(entry.digest));
        let mut differences: Vec<_> = others
            .map(|(known, entry)| Difference { tag: entry.tag.clone(), known, present: Some(entry) })
            .collect();
        let gone = known.into_iter();
        differences.extend(gone.map(|(tag, known)| Difference { tag, known: Some(known), present: None }));
        Ok((differences, last))
    }

    async fn known(
        &self,
        repository: &RepositoryName,
        after: Option<&Tag>,
        last: Option<&Tag>,
    ) -> Result<BTreeMap<Tag, Digest>, DatabaseError> {
        let name = repository.clone();
        let after = after.cloned();
        let last = last.cloned();
        let knowledge = Arc::clone(&self.knowledge);
        self.context.database.read(move |c| knowledge.tags(c, &name, after.as_ref(), last.as_ref())).await
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

// === impl AnyKnowledge ===

impl<K: Knowledge> AnyKnowledge for K {
    fn tags(
        &self,
        connection: &Connection,
        repository: &RepositoryName,
        after: Option<&Tag>,
        last: Option<&Tag>,
    ) -> rusqlite::Result<BTreeMap<Tag, Digest>> {
        <K as Knowledge>::tags(connection, repository, after, last)
    }

    fn correct<'a>(
        &'a self,
        repository: &'a RepositoryName,
        differences: Vec<Difference>,
    ) -> BoxFuture<'a, Result<usize, PluginError>> {
        Box::pin(Knowledge::correct(self, repository, differences))
    }
}

/// Deletes the manifest that a tag points at, if there is one. After a commit's delete it could still be pulled by its
/// digest, until it is collected.
pub(crate) async fn delete_at(
    registry: &RegistryClient,
    repository: &RepositoryName,
    tag: &Tag,
    precondition: Precondition,
) -> Result<Option<(Digest, Deleted)>, ApiError> {
    let Some((manifest, _)) = registry.manifest(repository, &tag.clone().into()).await? else {
        return Ok(None);
    };
    if !precondition.is(Some(manifest)) {
        return Err(ApiError::PreconditionFailed);
    }
    Ok(Some((manifest, registry.delete_manifest(repository, &manifest).await?)))
}

/// The tenure in which the repository was last compared.
fn compared(connection: &Connection, key: &str) -> rusqlite::Result<Option<String>> {
    let select = "SELECT tenure FROM compared WHERE repository = ?1";
    connection.prepare_cached(select)?.query_row([key], |row| row.get(0)).optional()
}

fn set_compared(connection: &Connection, key: &str, tenure: &Tenure) -> rusqlite::Result<()> {
    let put = "INSERT OR REPLACE INTO compared (repository, tenure) VALUES (?1, ?2)";
    connection.prepare_cached(put)?.execute([key, tenure.as_str()]).map(drop)
}

#[cfg(test)]
mod tests;
