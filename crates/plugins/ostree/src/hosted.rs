//! What promotions and snapshots copy. A ref is promoted with its history, objects, signatures and deltas.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::future::BoxFuture;
use gossamer_sdk::beskar::ApiError;
use gossamer_sdk::files::Files;
use gossamer_sdk::layout::{FileName, Layout as _, TITLE};
use gossamer_sdk::lifecycle::{Hosted, Newest, Role, Selection, Treatment};
use gossamer_sdk::sync::Inventory;
use gossamer_sdk::{Digest, RepositoryName, Tag, TagEntry, matches_pattern};

use crate::delta;
use crate::format::{Format, NAMED, Repository};
use crate::object::{Commit, Id};
use crate::plan::Origin;
use crate::publish::{Publisher, Update};
use crate::push::INCOMING;
use crate::refs::{self, HEADS, Refs};
use crate::store::{AT_ONCE, Blob, Store, Synced, tag};
use crate::summaries::{self, Source as _, Summaries};
use crate::summary::Summary;
use crate::variant::Dictionary;
use crate::walk::{below, keep_complete, require_new_objects, require_objects, walk};

#[derive(Debug)]
pub(crate) struct Copies {
    pub(crate) files: Files<Format>,
    pub(crate) publisher: Arc<Publisher>,
}

struct Promotion {
    publisher: Arc<Publisher>,
    target: Store,
    patterns: Vec<String>,
    update: Update,
    /// The tags of the objects that the refs need.
    objects: Inventory<()>,
    /// The tags of the update's refs and files.
    published: BTreeSet<Tag>,
    warning: Option<String>,
    omissions: Vec<String>,
}

impl Hosted for Copies {
    type Layout = Format;
    type Version = ();

    fn role(part: &str, entry: &TagEntry) -> Role {
        let path = path(entry).unwrap_or_default();
        let is_object =
            [".commit", ".dirtree", ".dirmeta", ".filez"].iter().any(|kind| title(entry).ends_with(kind));
        match part {
            _ if path.starts_with(INCOMING) => Role::Private,
            Format::CONTENT
                if NAMED.contains(&entry.tag.as_str()) || summaries::FIXED.contains(&path.as_str()) =>
            {
                Role::Index
            }
            Format::CONTENT if is_object => Role::Content,
            Format::CONTENT => Role::Pointer,
            _ => Role::Private,
        }
    }

    async fn select(
        &self,
        source: &Repository,
        target: &Repository,
        patterns: &[String],
        allows_deletions: bool,
    ) -> Result<Option<Box<dyn Selection>>, ApiError> {
        let source = Store::new(&self.files, source);
        let target = Store::new(&self.files, target);
        let summaries = Summaries::read(&source).await?;
        let mut refs = named_refs(&source, &summaries, patterns).await?;
        let mut dropped = Vec::new();
        if allows_deletions {
            let present = target.refs(Summaries::read(&target).await?.refs()).await?;
            dropped.extend(present.into_keys().filter(|path| !refs.contains_key(path)));
        }
        if !summaries.is_current(&source).await? {
            return Err(ApiError::Busy(format!("{} is changing", source.repository)));
        }
        let mut omissions = Vec::new();
        if patterns.is_empty() {
            omissions.extend(keep_complete(&source, &mut refs, summaries.refs()).await?);
        }
        if refs.is_empty() && patterns.is_empty() {
            return Err(ApiError::NotFound(format!("anything to promote in {}", source.repository)));
        }
        let objects = Inventory::new(source.context())?;
        let heads = require_objects(&source, &refs, &objects).await?;
        let commits = add_history(&source, heads, &objects).await?;
        let files = companions(&source, &summaries, &commits).await?;
        let paths = files.keys().chain(refs.keys()).filter(|path| !summaries::is_summary(path));
        let published = paths.map(|path| tag(path)).collect::<Result<_, _>>()?;
        let origin = Origin::Promotion { is_by_name: !patterns.is_empty() };
        let summaries = if refs.is_empty() { Summaries::default() } else { summaries };
        let synced = unverified(&source, &refs).await?;
        let update = Update { origin, refs, synced, dropped, warnings: Vec::new(), summaries, files };
        let warning = self.publisher.check(&target, &update).await?;
        let publisher = Arc::clone(&self.publisher);
        Ok(Some(Box::new(Promotion {
            publisher,
            target,
            patterns: patterns.to_vec(),
            update,
            objects,
            published,
            warning,
            omissions,
        })))
    }

    async fn settle(&self, repository: &Repository, _: &[RepositoryName]) -> Result<(), ApiError> {
        self.files.recheck(repository).await
    }

    async fn versions(&self, _: &Repository, _: &mut Newest<()>) -> Result<(), ApiError> {
        Err(ApiError::FailedPrecondition(
            "the commits of an OSTree repository share their objects, and are not deleted one by one"
                .to_owned(),
        ))
    }
}

impl Selection for Promotion {
    fn matches(&self, pattern: &str) -> bool {
        self.update.refs.keys().any(|path| names_ref(pattern, path))
    }

    fn treatment(&self, entry: &TagEntry) -> Result<Treatment, ApiError> {
        if self.published.contains(&entry.tag) {
            return Ok(Treatment::Publish);
        }
        let is_named = match path(entry) {
            Some(path) if refs::is_ref(&path) || summaries::is_summary(&path) => false,
            Some(path) => {
                self.patterns.is_empty()
                    || self.patterns.iter().any(|pattern| matches_pattern(pattern, &path))
            }
            // It may be a ref, so it goes only where all objects go.
            None => self.patterns.is_empty(),
        };
        Ok(if !is_named && self.objects.get(entry.tag.as_str())?.is_none() {
            Treatment::Skip
        } else if Copies::role(Format::CONTENT, entry) == Role::Content {
            // The target's object of that name may be compressed differently.
            Treatment::CopyIfAbsent
        } else {
            Treatment::Copy
        })
    }

    fn warning(&self) -> Option<&str> {
        self.warning.as_deref()
    }

    fn omissions(&self) -> &[String] {
        &self.omissions
    }

    fn deleted(&self) -> &[String] {
        &self.update.dropped
    }

    fn publish(&self) -> BoxFuture<'_, Result<(), ApiError>> {
        Box::pin(async {
            // The source may have lost an object since it was checked.
            require_new_objects(&self.target, self.update.refs.clone()).await?;
            self.publisher.publish(&self.target, &self.update).await.map(drop)
        })
    }
}

fn title(entry: &TagEntry) -> &str {
    entry.manifest.layers().first().and_then(|layer| layer.annotations.get(TITLE)).map_or("", String::as_str)
}

/// None if the title has only a part of it, as with `beskarctl`.
fn path(entry: &TagEntry) -> Option<String> {
    let name = FileName::of_title(title(entry), &entry.tag).ok()?;
    (name.tag()? == entry.tag).then(|| name.as_str().to_owned())
}

fn names_ref(pattern: &str, path: &str) -> bool {
    matches_pattern(pattern, path) || matches_pattern(pattern, refs::name(path))
}

async fn named_refs(source: &Store, summaries: &Summaries, patterns: &[String]) -> Result<Refs, ApiError> {
    let mut refs = source.refs(summaries.refs()).await?;
    refs.retain(|path, _| patterns.is_empty() || patterns.iter().any(|pattern| names_ref(pattern, path)));
    // What `beskarctl` has pushed without a summary is found only by its exact name.
    for name in patterns {
        let path = if refs::is_ref(name) { name.clone() } else { format!("{HEADS}{name}") };
        refs.extend(source.read(&path).await?.and_then(|content| refs::parse(&content)).map(|id| (path, id)));
    }
    Ok(refs)
}

/// The mark for the copies of refs that a sync could not verify, so that they are not signed in the target either.
async fn unverified(source: &Store, refs: &Refs) -> Result<Option<Synced>, ApiError> {
    let is_unverified = source.has_unverified(refs.keys().cloned().collect()).await?;
    let url = Digest::sha256(source.repository.as_str().as_bytes());
    Ok(is_unverified.then_some(Synced {
        remote: String::new(),
        url,
        is_verified: Some(false),
        prunes: false,
    }))
}

/// Adds the commits, and as much of their ancestors as the source has. Returns all these commits.
async fn add_history(
    source: &Store,
    mut due: Vec<Commit>,
    objects: &Inventory<()>,
) -> Result<BTreeSet<Id>, ApiError> {
    let mut commits = BTreeSet::new();
    let mut roots = Vec::new();
    while let Some(commit) = due.pop() {
        if commits.insert(commit.id) {
            objects.insert(tag(&commit.id.path("commit"))?.as_str(), &())?;
            roots.extend(commit.root.objects());
            if let Some(parent) = commit.parent {
                due.extend(source.commit(parent).await?);
            }
        }
    }
    let visit = |object| async move { below(source, object).await.map(Option::unwrap_or_default) };
    walk(roots, objects, AT_ONCE, visit).await.map(|()| commits)
}

/// The signatures of the commits, and the deltas to them with their indexes.
async fn companions(
    source: &Store,
    summaries: &Summaries,
    commits: &BTreeSet<Id>,
) -> Result<BTreeMap<String, Blob>, ApiError> {
    let mut files = source.find_all(commits.iter().map(delta::index_path).collect()).await?;
    let mut listed = summaries.summary.as_ref().map(Summary::deltas).unwrap_or_default();
    for index in files.values() {
        let index = source.content(&index.blob).await?.and_then(|content| Dictionary::read(&content));
        listed.extend(delta::listed(&index.unwrap_or_default()));
    }
    for delta in source.deltas(commits, listed).await?.into_keys() {
        let superblock = delta.superblock();
        if let Some(file) = source.find(&superblock).await?.filter(|file| delta::is_inline(file.blob.size)) {
            files.insert(superblock, file);
            continue;
        }
        let damaged = || {
            let source = &source.repository;
            ApiError::FailedPrecondition(format!(
                "a static delta of {source} is damaged; push it again, or DELETE {superblock}"
            ))
        };
        let parts =
            source.read(&superblock).await?.and_then(|content| delta.parts(&content)).ok_or_else(damaged)?;
        let paths = parts.iter().map(|(path, _)| path).chain([&superblock]).cloned().collect();
        files.extend(source.find_all(paths).await?);
        if !parts
            .iter()
            .all(|(path, checksum)| files.get(path).is_some_and(|file| checksum.is(&file.blob.digest)))
        {
            return Err(damaged());
        }
    }
    let others =
        commits.iter().map(|id| id.path("commitmeta")).chain(summaries.differences.clone()).collect();
    files.extend(source.find_all(others).await?);
    Ok(files.into_iter().map(|(path, file)| (path, file.blob)).collect())
}
