//! The last step of every push, promotion and sync: moves refs, summary and signatures together.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::UNIX_EPOCH;

use bytes::Bytes;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use gossamer_sdk::Digest;
use gossamer_sdk::beskar::ApiError;
use gossamer_sdk::lifecycle::is_snapshot;

use crate::delta::{Delta, Deltas};
use crate::format::Repository;
use crate::keys::Signer;
use crate::migrations;
use crate::notices::{ADVICE, Notice, Notices};
use crate::object::Id;
use crate::plan::{Choice, Key, Origin, Situation};
use crate::refs::{self, Refs};
use crate::store::{AT_ONCE, Blob, Edit, Facts, Store, Synced};
use crate::summaries::{self, FIXED, SIGNATURE, SUMMARY, Source as _, Summaries};
use crate::summary::{self, COLLECTION, Summary};
use crate::variant::{Dictionary, write_text};
use crate::walk::keep_complete;

const CONFIG: &str = "[core]\nrepo_version=1\nmode=archive-z2\n";

const WITHHELD: &str =
    "The plugin's key signs no summary here while refs come from one that a sync could not verify.";

/// A change to what clients see.
#[derive(Debug, Default)]
pub(crate) struct Update {
    pub(crate) origin: Origin,
    /// Their objects must be stored before it is published.
    pub(crate) refs: Refs,
    pub(crate) synced: Option<Synced>,
    /// Refs and superblocks to remove, unless `files` replaces them.
    pub(crate) dropped: Vec<String>,
    pub(crate) warnings: Vec<String>,
    /// Those of the repository that it comes from.
    pub(crate) summaries: Summaries,
    /// Other files that change with the refs, such as deltas and the signatures of commits.
    pub(crate) files: BTreeMap<String, Blob>,
}

#[derive(Debug)]
pub(crate) struct Publisher {
    pub(crate) signer: Signer,
    pub(crate) notices: Notices,
    /// For each repository that is being changed.
    locks: Mutex<BTreeMap<Repository, Arc<tokio::sync::Mutex<()>>>>,
}

/// A repository's state after an update.
struct Plan {
    present: Summaries,
    refs: Refs,
    deltas: Deltas,
    choice: Choice,
    has_key: bool,
    binds: bool,
    warning: Option<String>,
    notice: Option<Notice>,
}

impl Publisher {
    pub(crate) fn new(signer: Signer) -> Self {
        Self { signer, notices: Notices::default(), locks: Mutex::default() }
    }

    /// Fails if the update would be refused, so that no objects are copied in vain. Returns its warning.
    pub(crate) async fn check(&self, store: &Store, update: &Update) -> Result<Option<String>, ApiError> {
        let _guard = self.lock(&store.repository).lock_owned().await;
        Box::pin(self.plan(store, update)).await.map(|plan| plan.warning)
    }

    /// Returns a warning if something is unsigned, unverified or left out.
    pub(crate) async fn publish(&self, store: &Store, update: &Update) -> Result<Option<String>, ApiError> {
        let _guard = self.lock(&store.repository).lock_owned().await;
        let before = store.find(SUMMARY).await?.map(|file| file.manifest);
        let plan = Box::pin(self.plan(store, update)).await?;
        let generated;
        let next = match plan.choice {
            Choice::Offered => &update.summaries,
            Choice::Present => &plan.present,
            Choice::Generated => {
                generated = Box::pin(self.generate(store, update, &plan)).await?;
                &generated
            }
        };
        let edits = Box::pin(edits(store, update, &plan, next)).await?;
        // The lock does not hold back uploads, or an earlier owner of the repository.
        if edits.iter().any(|edit| edit.path == SUMMARY && edit.replaces != before) {
            return Err(ApiError::Busy(format!("the summary of {} has just changed", store.repository)));
        }
        Box::pin(store.apply(&edits)).await?;
        match plan.notice {
            Some(notice) => self.notices.set(&store.repository, notice),
            None => self.notices.forget(&store.repository),
        }
        if !edits.is_empty() {
            // A client may just have read the previous index.
            let mut used = BTreeSet::new();
            for summaries in [next, &plan.present] {
                used.extend(summaries.files.keys().chain(&summaries.differences));
            }
            Box::pin(store.clean(summaries::DIRECTORY, |file| !used.contains(&file.name))).await;
        }
        Ok(plan.warning)
    }

    /// For a new owner: recalls the last warning, and migrates the repository.
    pub(crate) async fn take_over(&self, store: &Store) -> Result<(), ApiError> {
        if is_snapshot(store.context(), &store.repository).await? {
            return Ok(());
        }
        if let Some(warning) = store.facts(SUMMARY).await?.warning {
            self.notices.set(&store.repository, Notice::Warning(warning));
        }
        migrations::remove_faulty_index(store).await
    }

    fn lock(&self, repository: &Repository) -> Arc<tokio::sync::Mutex<()>> {
        let mut locks = self.locks.lock().unwrap_or_else(PoisonError::into_inner);
        locks.retain(|_, lock| Arc::strong_count(lock) > 1);
        Arc::clone(locks.entry(repository.clone()).or_default())
    }

    async fn plan(&self, store: &Store, update: &Update) -> Result<Plan, ApiError> {
        let repository = &store.repository;
        let present = Summaries::read(store).await?;
        let tried = self.signer.key(repository, &present).await;
        let key = tried.clone().unwrap_or(Key::Unusable);
        let stored = store.refs(present.refs()).await?;
        let is_outdated = present.is_signed() && stored != *present.refs();
        let mut refs = updated_refs(store, stored, update).await?;
        let is_checked = update.origin != Origin::Upload && (present.is_signed() || !key.exists());
        let mut known = if is_checked { present.refs().clone() } else { Refs::new() };
        known.extend(update.refs.clone());
        let mut warnings = update.warnings.clone();
        warnings.extend(keep_complete(store, &mut refs, &known).await?);
        let is_withheld = key.exists() && has_unverified(store, update, &refs).await?;
        let key = if is_withheld { self.signer.without_key(repository) } else { key };
        warnings.extend(is_withheld.then(|| WITHHELD.to_owned()));
        let deltas = updated_deltas(store, &present, update, &refs).await?;
        let offered = &update.summaries;
        let is_bound = store.facts(SIGNATURE).await?.binds;
        let situation = Situation {
            origin: &update.origin,
            key,
            present: &present,
            is_bound,
            offered,
            refs: &refs,
            deltas: &deltas,
        };
        let reason = situation.difference();
        let Some(choice) = situation.choose() else {
            if is_outdated {
                self.notices.set(repository, Notice::Outdated);
            }
            warnings.push(ADVICE.to_owned());
            return Err(ApiError::FailedPrecondition(format!(
                "{repository} needs a new summary, and the plugin has no key to sign one: {reason}. It has published nothing. {}",
                warnings.join(" ")
            )));
        };
        if situation.loses_signature(choice) && !is_withheld {
            warnings.push(format!(
                "The new summary is not signed, so clients that verify it will fail: {reason}. {ADVICE}"
            ));
        }
        let binds = situation.binds(choice);
        let has_key = key.exists();
        let warning = (!warnings.is_empty()).then(|| warnings.join(" "));
        let notice = match tried {
            Err(reason) if has_key && choice == Choice::Generated => {
                return Err(self.unusable_key(repository, reason));
            }
            Err(reason) => Some(Notice::UnusableKey(reason)),
            Ok(_) => warning.clone().map(Notice::Warning),
        };
        if has_key && refs != update.refs {
            require_one_collection(repository, &present, offered)?;
        }
        Ok(Plan { present, refs, deltas, choice, has_key, binds, warning, notice })
    }

    async fn generate(&self, store: &Store, update: &Update, plan: &Plan) -> Result<Summaries, ApiError> {
        let head = |(path, id): (String, Id)| async move {
            let damaged =
                format!("the commit of {path} is damaged; DELETE {}, and push it again", id.path("commit"));
            Ok::<_, ApiError>((path, store.commit(id).await?.ok_or(ApiError::FailedPrecondition(damaged))?))
        };
        let heads = stream::iter(plan.refs.clone()).map(head).buffer_unordered(AT_ONCE).try_collect().await?;
        let config = match update.files.get("config") {
            Some(blob) => store.content(blob).await?,
            None => store.read("config").await?,
        };
        let mut inherited = Dictionary::default();
        if let Some(id) = configured_collection(&String::from_utf8_lossy(&config.unwrap_or_default())) {
            inherited.set(COLLECTION, "s", &write_text(id));
        }
        // The later one prevails: a repository keeps its title and collection while it has refs from elsewhere.
        let mut sources = [&plan.present, &update.summaries];
        if plan.refs != update.refs {
            sources.reverse();
        }
        for summary in sources.into_iter().filter_map(|source| source.summary.as_ref()) {
            inherited.merge(&summary.metadata);
        }
        let now_seconds = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
        let content = Bytes::from(summary::write(&heads, &plan.deltas, inherited, now_seconds));
        let mut files = BTreeMap::from([(SUMMARY.to_owned(), content.clone())]);
        if plan.has_key {
            let signature = self.signer.signature(&store.repository, content).await;
            files.insert(
                SIGNATURE.to_owned(),
                signature.map_err(|reason| self.unusable_key(&store.repository, reason))?,
            );
        }
        Ok(Summaries { files, ..Summaries::default() })
    }

    /// Returns what a client is told. The paths of keys are only for operators.
    fn unusable_key(&self, repository: &Repository, reason: String) -> ApiError {
        self.notices.set(repository, Notice::UnusableKey(reason));
        ApiError::FailedPrecondition(format!(
            "the ostree plugin lacks a usable signing key for {repository}, so clients see no change; `gossamer doctor` tells an operator more"
        ))
    }
}

async fn updated_refs(store: &Store, before: Refs, update: &Update) -> Result<Refs, ApiError> {
    let mut after = before.clone();
    for path in &update.dropped {
        after.remove(path);
    }
    after.extend(update.refs.clone());
    if after == update.refs || after == *update.summaries.refs() {
        return Ok(after);
    }
    // Each of several builds brings an appstream of its own, and Flatpak fails on one that is older than the last.
    for (path, old) in before {
        if refs::is_appstream(&path)
            && let Some(new) = update.refs.get(&path)
            && let Some((old, new)) = store.commit(old).await?.zip(store.commit(*new).await?)
            && new.time_seconds < old.time_seconds
        {
            after.insert(path, old.id);
        }
    }
    Ok(after)
}

async fn updated_deltas(
    store: &Store,
    present: &Summaries,
    update: &Update,
    refs: &Refs,
) -> Result<Deltas, ApiError> {
    let heads: BTreeSet<_> = refs.values().copied().collect();
    let listed = present.summary.iter().chain(&update.summaries.summary).flat_map(Summary::deltas).collect();
    let mut deltas = store.deltas(&heads, listed).await?;
    for delta in update.dropped.iter().filter_map(|path| Delta::of_superblock(path)) {
        deltas.remove(&delta);
    }
    for (path, blob) in &update.files {
        let delta = Delta::of_superblock(path).filter(|delta| heads.contains(&delta.to));
        deltas.extend(delta.zip(Id::of(blob.digest.as_bytes())));
    }
    Ok(deltas)
}

/// Whether this sync or an earlier one was asked to verify some of the refs, and could not.
async fn has_unverified(store: &Store, update: &Update, refs: &Refs) -> Result<bool, ApiError> {
    let others = refs.keys().filter(|path| !update.refs.contains_key(*path)).cloned().collect();
    Ok(update.synced.as_ref().is_some_and(|mark| mark.is_verified == Some(false))
        || store.has_unverified(others).await?)
}

/// What has to change, in an order in which no file names one that is yet to come.
async fn edits(store: &Store, update: &Update, plan: &Plan, next: &Summaries) -> Result<Vec<Edit>, ApiError> {
    let mut contents = next.files.clone();
    let moved = update.refs.iter().filter(|(path, id)| plan.refs.get(*path) == Some(id));
    contents.extend(moved.map(|(path, id)| (path.clone(), refs::content(id).into())));
    if !update.files.contains_key("config") && store.find("config").await?.is_none() {
        contents.insert("config".to_owned(), CONFIG.into());
    }
    let mut blobs = update.files.clone();
    blobs.retain(|path, _| !summaries::is_summary(path) || next.differences.contains(path));
    for (path, content) in &contents {
        blobs.insert(path.clone(), store.blob(Digest::sha256(content), content.len() as u64));
    }
    let paths: BTreeSet<_> =
        blobs.keys().chain(&update.dropped).cloned().chain(FIXED.map(str::to_owned)).collect();
    let mut stored = store.find_all(paths.into_iter().collect()).await?;
    let mut edits = Vec::new();
    let mut uploads = Vec::new();
    for (path, blob) in blobs {
        let facts = Facts {
            synced: update.synced.clone().filter(|_| refs::is_ref(&path)),
            binds: (path == SIGNATURE).then_some(plan.binds),
            warning: plan.warning.clone().filter(|_| path == SUMMARY),
        };
        let old = stored.remove(&path);
        if !old.as_ref().is_some_and(|old| old.blob.digest == blob.digest && old.facts == facts) {
            uploads.extend(contents.remove(&path));
            edits.push(Edit { path, blob: Some(blob), facts, replaces: old.map(|old| old.manifest) });
        }
    }
    edits.extend(stored.into_iter().map(|(path, old)| Edit::remove(path, old.manifest)));
    edits.sort_by_key(|Edit { path, .. }| (FIXED.contains(&path.as_str()), refs::is_ref(path)));
    let _: Vec<_> = stream::iter(uploads)
        .map(|content| store.upload(content))
        .buffer_unordered(AT_ONCE)
        .try_collect()
        .await?;
    Ok(edits)
}

/// Commits are bound to their collection, which clients check together with the signatures.
fn require_one_collection(
    repository: &Repository,
    present: &Summaries,
    offered: &Summaries,
) -> Result<(), ApiError> {
    match collection(present).zip(collection(offered)) {
        Some((ours, theirs)) if ours != theirs => Err(ApiError::FailedPrecondition(format!(
            "the new refs belong to the collection {theirs}, and those of {repository} to {ours}; use a repository for each"
        ))),
        Some(_) | None => Ok(()),
    }
}

fn collection(summaries: &Summaries) -> Option<&str> {
    summaries.summary.as_ref()?.metadata.text(COLLECTION)
}

fn configured_collection(config: &str) -> Option<&str> {
    let core = config.split_once("[core]")?.1.split("\n[").next()?;
    let (_, id) = core
        .lines()
        .filter_map(|line| line.split_once('='))
        .find(|(key, _)| key.trim() == "collection-id")?;
    Some(id.trim()).filter(|id| !id.is_empty())
}
