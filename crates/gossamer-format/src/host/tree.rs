//! Documents that must agree. They are rendered when they are first read after a change, so that an upload costs the same
//! in a repository of any size. They are then stored, so that all instances serve the same bytes.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroUsize;
use std::sync::Arc;

use axum::http::request::Parts;
use axum::response::Response;
use gossamer_sdk::RepositoryName;
use gossamer_sdk::files::calls::Commit;
use serde::{Deserialize, Serialize};
use time::{Duration, OffsetDateTime};
use tokio::time::Instant;
use tracing::warn;

use super::answer::{Blob, Rendered};
use super::group::HidingUploads;
use super::row::{self, Row};
use super::store::{Repository, Rows, hashed, part, query};
use super::{Shared, functions, notes, signer};
use crate::{Document, Error, Facts, File, Format, Index, Kind, Result, Tree};

const PART: &str = "index";
const ATTEMPTS_MAX: usize = 5;
/// Documents stay under their hashes for this many editions, and beyond the first number only for a while.
const EDITIONS_KEPT: std::ops::Range<usize> = 4..60;
const KEPT_FOR: Duration = Duration::minutes(10);
/// An edition that could not be stored is then rendered again.
const UNSTORED_FOR: Duration = Duration::seconds(30);

/// The facts of each stored document.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Edition {
    /// Hashes of what it was rendered from, and of the key if it is signed.
    content: String,
    key: Option<String>,
    wants_signature: bool,
    content_type: String,
}

/// A tree as it was last compared with its files.
struct Checked {
    began: Instant,
    state: Arc<State>,
}

#[derive(Default)]
struct State {
    /// With its time. None if no file ever had the prefix.
    edition: Option<(Edition, OffsetDateTime)>,
    /// If the registry has refused them, as it does beyond a quota.
    unstored: Option<BTreeMap<String, Document>>,
    /// When this instance has rendered it.
    rendered: Option<OffsetDateTime>,
}

impl Shared {
    /// Refuses the first file of a tree that clients get from the upstream, since an own tree takes the place of that.
    /// Every upload and every promotion passes here.
    pub(super) async fn admit_trees(self: &Arc<Self>, repository: &Repository, files: &[File]) -> Result<()> {
        let mut trees = BTreeMap::new();
        for tree in files.iter().flat_map(|file| self.format.trees_of(file)) {
            trees.insert(tree.document.name, tree.prefix);
        }
        if trees.is_empty() {
            return Ok(());
        }
        let settings = self.leased_settings(repository).await?;
        let rule = settings.hiding_uploads.unwrap_or(HidingUploads::Refuse);
        let Some(remote) = self.remote(repository, settings).await? else { return Ok(()) };
        for (document, prefix) in trees {
            if remote.fetched_file("", &document).await?.is_none() {
                continue;
            }
            let mut own = query("", &prefix)?;
            own.limit = Some(NonZeroUsize::MIN);
            if !self.as_plugin.list_files(repository.content(), &own).await?.files.is_empty() {
                continue;
            }
            let reason = format!(
                "this would replace the upstream's {document}, which clients use, with all its packages"
            );
            if rule == HidingUploads::Refuse {
                let allow =
                    format!("gossamer repo set {}/{} --hiding-uploads warn", self.name, repository.path());
                return Err(Error::conflict(format!("{reason}: choose another suite, or run `{allow}`")));
            }
            notes::warn(&reason);
        }
        Ok(())
    }

    /// None if the repository has no such tree.
    pub(super) async fn tree(
        &self,
        repository: &Repository,
        tree: &Tree,
        head: &Parts,
    ) -> Result<Option<Response>> {
        let answer = self.tree_document(repository, tree, head).await;
        if answer.as_ref().is_err_and(|error| error.status() >= 500)
            && let part = part(repository, PART)?
            && let Ok(Some(row)) = self.row(&part, &tree.document.name).await
            && self.is_lost(&part, &row.digest).await
        {
            self.current(repository, tree, row.file.published).await?;
            return self.tree_document(repository, tree, head).await;
        }
        answer
    }

    async fn tree_document(
        &self,
        repository: &Repository,
        tree: &Tree,
        head: &Parts,
    ) -> Result<Option<Response>> {
        let (part, name) = (part(repository, PART)?, &tree.document.name);
        // A document that is named by its hash needs no check. Any other may have been pushed through `/v2`.
        let mut row = self.row(&part, name).await?.filter(|row| name.contains(&row.digest.hex()));
        if row.is_none() {
            let state = self.current(repository, tree, None).await?;
            if state.edition.is_none() {
                return Ok(None);
            }
            if let Some(documents) = &state.unstored {
                let document = documents.get(name).cloned().ok_or_else(|| Error::not_found(name))?;
                return Rendered::new(document)?.answer(&head.headers).map(Some);
            }
            row = self.row(&part, name).await?;
        }
        let Row { file, digest, .. } = row.ok_or_else(|| Error::not_found(name))?;
        let Edition { content_type, .. } = file.facts.parse()?;
        Blob { registry: &self.as_plugin, part, digest, content_type, modified: file.published }
            .answer(head)
            .await
            .map(Some)
    }

    /// One check serves all requests that came before it began. `lost` is the time of an edition that lacks a blob.
    async fn current(
        &self,
        repository: &Repository,
        tree: &Tree,
        lost: Option<OffsetDateTime>,
    ) -> Result<Arc<State>> {
        let (arrived, key) = (Instant::now(), format!("tree {repository} {}", tree.prefix));
        let _lock = self.permits.acquire(key.clone(), 1).await;
        let known = self.cache.get::<Checked>(&key);
        if let Some(known) = known.as_ref().filter(|known| known.began > arrived && lost.is_none()) {
            return Ok(Arc::clone(&known.state));
        }
        let served = known.as_ref().map(|known| &known.state);
        for _ in 0..ATTEMPTS_MAX {
            let began = Instant::now();
            let updated = self.update(repository, tree, served, lost).await;
            let Some(state) =
                updated.inspect_err(|error| self.signer.note(repository.as_str(), Err(error)))?
            else {
                continue;
            };
            if let Some((edition, _)) = &state.edition {
                self.signer.note(repository.as_str(), Ok(edition.wants_signature && edition.key.is_none()));
            }
            let bytes = state.unstored.iter().flatten().map(|(_, document)| document.content.len()).sum();
            self.cache.put(&key, bytes, Checked { began, state: Arc::clone(&state) });
            return Ok(state);
        }
        Err(Error::new(503, "other instances keep changing the index; try again"))
    }

    /// None if another instance was first.
    async fn update(
        &self,
        repository: &Repository,
        tree: &Tree,
        served: Option<&Arc<State>>,
        lost: Option<OffsetDateTime>,
    ) -> Result<Option<Arc<State>>> {
        let (part, package) = (part(repository, PART)?, hashed(&tree.prefix));
        // In this order, an edition never replaces one of newer files.
        let stored = self.rows(&part, &package, "").await?;
        let (rows, settings) =
            futures::try_join!(self.rows(repository.content(), "", &tree.prefix), self.settings(repository))?;
        if rows.all.is_empty() {
            return Ok(Some(Arc::default()));
        }
        let options = self.options(&settings);
        let content =
            hashed(&format!("{} {} {options:?} {}", rows.fingerprint, tree.view, self.description.version));
        let last =
            stored.files().filter_map(|file| Some((file.facts.parse::<Edition>().ok()?, file.published?)));
        let last = Arc::new(State { edition: last.max_by_key(|(_, time)| *time), ..State::default() });
        let time_of = |state: &Arc<State>| state.edition.as_ref().map(|(_, time)| *time);
        let retried = Some(OffsetDateTime::now_utc() - UNSTORED_FOR);
        let unstored = served.filter(|state| state.unstored.is_some() && state.rendered > retried);
        let last = unstored.filter(|state| time_of(state) > time_of(&last)).unwrap_or(&last);
        let key = self.signer.key(repository.path()).await?;
        let key_hash = key.as_ref().map(|key| key.hash.clone());
        let served = served.and_then(time_of);
        if let Some((edition, time)) = &last.edition {
            // After a restore, clients may have a later edition, and would ignore this one.
            let is_current =
                *time >= served.unwrap_or(self.started) && edition.key == key_hash && lost != Some(*time);
            if edition.content == content && (is_current || key.is_none() && edition.key.is_some()) {
                return Ok(Some(Arc::clone(last)));
            }
            if edition.wants_signature && edition.key.is_some() && key.is_none() {
                let variable = &self.signer.variable;
                return Err(Error::internal(format!(
                    "the index was signed, but this instance has no key for it in {variable}"
                )));
            }
        }

        let changed = rows.all.iter().map(|row| row.time).fold(self.started, OffsetDateTime::max);
        let time = time_after(time_of(last).max(served), changed).await;
        let (view, name) = (tree.view.clone(), repository.path().to_owned());
        let index = Index { view, repository: name, options, time: Some(time), ..Index::default() };
        let documents = self.call(move |format| render(format, index, &rows, key.as_ref())).await?;
        let wants_signature = documents.values().any(|one| one.signed.is_some() || one.signature.is_some());
        let edition = (Edition { content, key: key_hash, wants_signature, ..Edition::default() }, time);
        let unstored = match gossamer_sdk::without_quota(self.store_tree(
            (&part, &package),
            &edition,
            &documents,
            &stored,
        ))
        .await
        {
            Ok(false) => return Ok(None),
            Ok(true) => None,
            Err(error) => {
                warn!(%repository, %error, "Cannot store an index, so it is served from memory");
                Some(documents)
            }
        };
        Ok(Some(Arc::new(State {
            edition: Some(edition),
            unstored,
            rendered: Some(OffsetDateTime::now_utc()),
        })))
    }

    async fn store_tree(
        &self,
        (part, package): (&RepositoryName, &str),
        (edition, time): &(Edition, OffsetDateTime),
        documents: &BTreeMap<String, Document>,
        stored: &Rows,
    ) -> Result<bool> {
        let mut commit = self.commit(PART)?;
        let known: BTreeSet<_> = stored.all.iter().map(|row| row.digest).collect();
        let mut present = BTreeSet::new();
        for (name, document) in documents {
            let facts =
                Facts::new(&Edition { content_type: document.content_type.clone(), ..edition.clone() })?;
            let kind = if *name == document.name { Kind::Mutable } else { Kind::Immutable };
            let file = File { facts, kind, published: Some(*time), ..File::new(name, package, "") };
            let put = row::put(&row::of_content(file, &document.content))?;
            if present.insert(put.digest)
                && (!known.contains(&put.digest) || self.is_lost(part, &put.digest).await)
            {
                self.as_plugin.if_exists().push_blob(part, document.content.clone().into()).await?;
            }
            commit.changes.push(put.into());
        }
        let oldest = oldest_kept(stored.files().filter_map(|file| file.published).collect(), *time);
        let mut outdated: Vec<_> =
            stored.all.iter().filter(|row| !documents.contains_key(&row.file.name)).collect();
        outdated.retain(|row| row.file.kind == Kind::Mutable || row.file.published < oldest);
        outdated.sort_by_key(|row| row.file.kind != Kind::Mutable);
        for row in outdated.iter().take(Commit::CHANGES_MAX.saturating_sub(documents.len())) {
            commit.changes.push(row.delete()?.into());
        }
        commit.package_revisions.insert(package.parse().map_err(Error::internal)?, stored.revision);
        match self.as_plugin.if_exists().commit_files(part, &commit).await {
            Err(error) if error.unmet().is_some() => Ok(false),
            result => Ok(result.map(|_| true)?),
        }
    }
}

/// The documents by each of their names, with their signatures.
fn render(
    format: &dyn Format,
    mut index: Index,
    rows: &Rows,
    key: Option<&signer::Key>,
) -> Result<BTreeMap<String, Document>> {
    index.files = rows.files().cloned().collect();
    index.deleted = rows.all.iter().filter(|row| row.is_deleted).map(|row| row.file.clone()).collect();
    // A promotion or a restore may have brought one back.
    let live: BTreeSet<_> = rows.files().map(|file| &file.name).collect();
    index.deleted.retain(|file| !live.contains(&file.name));
    functions::sort(format, &mut index.files)?;
    let dated = index.time.unwrap_or_else(OffsetDateTime::now_utc);
    let mut documents = BTreeMap::new();
    for document in format.render(&index)? {
        if !document.headers.is_empty() {
            return Err(Error::internal(
                "the documents of a tree are served as files, and cannot have headers",
            ));
        }
        let signatures = key.map(|key| key.signatures(&document, dated)).transpose()?;
        documents.extend(document.by_hash.clone().map(|name| (name, document.clone())));
        documents
            .extend(signatures.into_iter().flatten().chain([document]).map(|one| (one.name.clone(), one)));
    }
    Ok(documents)
}

/// Clients compare whole seconds, ignore an index that is not newer than theirs, and refuse one from the future. So
/// an edition is dated by the change of its files, if that is what outdates the last one: a client's clock may be behind.
async fn time_after(last: Option<OffsetDateTime>, changed: OffsetDateTime) -> OffsetDateTime {
    let now = OffsetDateTime::now_utc();
    let changed =
        if last.is_none_or(|last| changed - last >= Duration::SECOND) { changed.min(now) } else { now };
    let time =
        last.map_or(changed, |last| changed.max(last.saturating_add(Duration::SECOND))).truncate_to_second();
    tokio::time::sleep((time - now).clamp(Duration::ZERO, Duration::SECOND).unsigned_abs()).await;
    time
}

/// An edition was in use until the next one came, so the first one that is too old still stays.
fn oldest_kept(editions: BTreeSet<OffsetDateTime>, now: OffsetDateTime) -> Option<OffsetDateTime> {
    let recent = editions.range(now - KEPT_FOR..).count() + 1;
    editions.into_iter().nth_back(recent.clamp(EDITIONS_KEPT.start, EDITIONS_KEPT.end) - 1)
}
