//! The last step of every push, promotion and sync: moves refs, summary and signatures together.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::UNIX_EPOCH;

use bytes::Bytes;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use gossamer_sdk::Digest;
use gossamer_sdk::beskar::ApiError;

use crate::delta::{Delta, Deltas};
use crate::format::Repository;
use crate::keys::Signer;
use crate::notices::{ADVICE, Notice, Notices};
use crate::object::Id;
use crate::plan::{Choice, Key, Origin, Situation};
use crate::refs::{self, Refs};
use crate::store::{AT_ONCE, Blob, Edit, Store};
use crate::summaries::{self, FIXED, SIGNATURE, SUMMARY, Source as _, Summaries};
use crate::summary::{self, COLLECTION, Summary};
use crate::variant::{Dictionary, write_text};

const CONFIG: &str = "[core]\nrepo_version=1\nmode=archive-z2\n";

/// A change to what clients see.
#[derive(Debug, Default)]
pub(crate) struct Update {
    pub(crate) origin: Origin,
    /// Their objects must be stored before it is published.
    pub(crate) refs: Refs,
    pub(crate) dropped: Vec<String>,
    /// Those of the repository that it comes from.
    pub(crate) summaries: Summaries,
    /// Other files that change with the refs, such as deltas and the signatures of commits.
    pub(crate) files: BTreeMap<String, Blob>,
}

#[derive(Debug)]
pub(crate) struct Publisher {
    signer: Signer,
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
    notice: Option<Notice>,
}

impl Publisher {
    pub(crate) fn from_env() -> Self {
        Self { signer: Signer::from_env(), notices: Notices::default(), locks: Mutex::default() }
    }

    /// Fails if the update would be refused, so that no objects are copied in vain.
    pub(crate) async fn check(&self, store: &Store, update: &Update) -> Result<(), ApiError> {
        let _guard = self.lock(&store.repository).lock_owned().await;
        Box::pin(self.plan(store, update)).await.map(drop)
    }

    pub(crate) async fn publish(&self, store: &Store, update: &Update) -> Result<(), ApiError> {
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
        let edits = Box::pin(edits(store, update, &plan.refs, next)).await?;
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
        Ok(())
    }

    fn lock(&self, repository: &Repository) -> Arc<tokio::sync::Mutex<()>> {
        let mut locks = self.locks.lock().unwrap_or_else(PoisonError::into_inner);
        locks.retain(|_, lock| Arc::strong_count(lock) > 1);
        Arc::clone(locks.entry(repository.clone()).or_default())
    }

    async fn plan(&self, store: &Store, update: &Update) -> Result<Plan, ApiError> {
        let repository = &store.repository;
        let present = Summaries::read(store).await?;
        let mut refs = store.refs(present.refs()).await?;
        let commits = store.find_all(refs.values().map(|id| id.path("commit")).collect()).await?;
        refs.retain(|_, id| commits.contains_key(&id.path("commit")));
        let is_outdated = present.is_signed() && refs != *present.refs();
        let refs = updated_refs(store, refs, update).await?;
        let heads: BTreeSet<_> = refs.values().copied().collect();
        let listed =
            present.summary.iter().chain(&update.summaries.summary).flat_map(Summary::deltas).collect();
        let mut deltas = store.deltas(&heads, listed).await?;
        for (path, blob) in &update.files {
            let delta = Delta::of_superblock(path).filter(|delta| heads.contains(&delta.to));
            deltas.extend(delta.zip(Id::of(blob.digest.as_bytes())));
        }
        let tried = self.signer.key(repository, &present).await;
        // An unusable key matters only if there is something to sign.
        let key = tried.clone().unwrap_or(Key::Configured { has_signed_present: true });
        let offered = &update.summaries;
        let situation = Situation {
            origin: &update.origin,
            key,
            present: &present,
            offered,
            refs: &refs,
            deltas: &deltas,
        };
        let Some(choice) = situation.choose() else {
            if is_outdated {
                self.notices.set(repository, Notice::Outdated);
            }
            return Err(ApiError::FailedPrecondition(format!(
                "{repository} needs a new summary, and the plugin has no key to sign one: {}. Clients see no change. {ADVICE}",
                situation.difference()
            )));
        };
        let is_unsigned = key == Key::Missing && choice != Choice::Offered && !present.is_signed();
        let notice = match tried {
            Err(reason) if choice == Choice::Generated => return Err(self.unusable_key(repository, reason)),
            Err(reason) => Some(Notice::UnusableKey(reason)),
            Ok(_) => (is_unsigned && offered.is_signed()).then(|| Notice::Unsigned(situation.difference())),
        };
        let has_key = matches!(key, Key::Configured { .. });
        // Commits are bound to their collection, which clients check together with the signatures.
        if let Some((ours, theirs)) = collection(&present).zip(collection(offered))
            && ours != theirs
            && has_key
            && refs != update.refs
        {
            return Err(ApiError::FailedPrecondition(format!(
                "the new refs belong to the collection {theirs}, and those of {repository} to {ours}; use a repository for each"
            )));
        }
        Ok(Plan { present, refs, deltas, choice, has_key, notice })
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

/// What has to change, in an order in which no file names one that is yet to come.
async fn edits(store: &Store, update: &Update, refs: &Refs, next: &Summaries) -> Result<Vec<Edit>, ApiError> {
    let mut contents = next.files.clone();
    let moved = update.refs.iter().filter(|(path, id)| refs.get(*path) == Some(id));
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
        let remote = match &update.origin {
            Origin::Sync { remote, .. } => refs::is_ref(&path).then(|| remote.clone()),
            Origin::Push | Origin::Promotion { .. } => None,
        };
        let old = stored.remove(&path);
        if !old.as_ref().is_some_and(|old| old.blob.digest == blob.digest && old.remote == remote) {
            uploads.extend(contents.remove(&path));
            edits.push(Edit { path, blob: Some(blob), remote, replaces: old.map(|old| old.manifest) });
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
