//! Collects what a sync downloads where no client sees it, and publishes it when all is there.
//!
//! What is staged has tags in a part of its own, so garbage collection keeps it, and the next sync continues from it.

mod prune;
mod publication;
#[cfg(test)]
mod tests;

use std::io;
use std::sync::atomic::AtomicBool;

use axum::body::Body;
use futures::future::BoxFuture;
use gossamer_node::SyncBoxFuture;
use serde::{Deserialize, Serialize};
use tokio::sync::OnceCell;

pub use self::publication::Publication;
use super::pack::{Stored, unpack};
use super::{Batch, Inventory, Progress};
use crate::{
    ClientError, Context, Descriptor, Digest, Image, Manifest, PluginError, Precondition, RegistryClient,
    RepositoryName, Tag, TagEntry,
};

/// The next state of one part of a repository.
#[derive(Debug)]
pub struct Staging {
    context: Context,
    registry: RegistryClient,
    target: RepositoryName,
    staged: RepositoryName,
    batch: Batch,
    before: OnceCell<Before>,
    wanted: Inventory<State>,
    /// The manifest that is meant, where packs may have several for a tag. Without one, it is that of the tag itself.
    chosen: Inventory<(Tag, Digest)>,
    /// Whether tags were moved without a commit, so that nothing collects their old manifests.
    has_pushed_singly: AtomicBool,
}

/// What the registry had when it was first asked, by tag.
#[derive(Debug)]
struct Before {
    published: Inventory<Stored>,
    staged: Inventory<Stored>,
    /// The digests of the blobs that it has lost. None if there are none.
    lost: Option<Inventory<()>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
enum State {
    Unchanged,
    New,
    Replaces,
}

impl Staging {
    pub fn new(context: &Context, target: &RepositoryName) -> Result<Self, PluginError> {
        let staged = format!("{target}.staged").parse()?;
        Ok(Self {
            context: context.clone(),
            registry: context.registry.clone(),
            target: target.clone(),
            batch: Batch::new(&context.registry, &staged),
            chosen: Inventory::new(context)?,
            staged,
            before: OnceCell::new(),
            wanted: Inventory::new(context)?,
            has_pushed_singly: AtomicBool::new(false),
        })
    }

    /// Where blobs for [`put`](Self::put) go.
    pub fn repository(&self) -> &RepositoryName {
        &self.staged
    }

    /// Runs work that calls [`blob`](Self::blob) and [`add`](Self::add), as [`Batch::during`] does.
    pub async fn during<T>(
        &self,
        work: impl Future<Output = Result<T, PluginError>>,
    ) -> Result<T, PluginError> {
        self.batch.during(work).await
    }

    /// See [`Batch::blob`].
    pub async fn blob(&self, content: Body) -> Result<(Digest, u64), ClientError> {
        self.batch.blob(content).await
    }

    /// Like [`put`](Self::put), and much faster for many files, but not durable at once.
    pub async fn add(&self, tag: Tag, image: Image) -> Result<(), PluginError> {
        self.chosen.insert(tag.as_str(), &(tag.clone(), Digest::sha256(&image.manifest())))?;
        // A file's own tag hides its versions in packs, so it has to be the newest.
        let may_pack = self.before().await?.staged.get(tag.as_str())?.is_none_or(|stored| stored.is_packed);
        Ok(self.batch.add(tag, image, may_pack).await?)
    }

    /// Declares a tag part of the next state. Returns true if it has to be [`put`](Self::put), because neither the
    /// published manifest nor the staged one `is_current` and has its content.
    pub async fn wants(
        &self,
        tag: &Tag,
        is_current: impl Fn(&Manifest) -> bool + Send,
    ) -> Result<bool, PluginError> {
        Ok(self.current(tag, is_current).await?.is_none())
    }

    /// Like [`wants`](Self::wants), but returns the manifest that is current.
    pub async fn current(
        &self,
        tag: &Tag,
        is_current: impl Fn(&Manifest) -> bool + Send,
    ) -> Result<Option<Manifest>, PluginError> {
        let Before { published, staged, lost } = self.before().await?;
        // Nothing else here waits, and callers ask for millions of tags in a row.
        tokio::task::consume_budget().await;
        let is_whole = |layer: &Descriptor| {
            lost.iter().all(|lost| matches!(lost.get(layer.digest.to_string()), Ok(None)))
        };
        let is_current = |manifest: &Manifest| is_current(manifest) && manifest.layers().iter().all(is_whole);
        let state = match published.get(tag.as_str())?.map(|stored| stored.entry()).transpose()? {
            Some(entry) if is_current(&entry.manifest) => {
                self.keep(tag)?;
                return Ok(Some(entry.manifest));
            }
            Some(_) => State::Replaces,
            None => State::New,
        };
        self.wanted.insert(tag.as_str(), &state)?;
        let staged = staged.get(tag.as_str())?.map(|stored| stored.entry()).transpose()?;
        let Some(entry) = staged.filter(|entry| is_current(&entry.manifest)) else { return Ok(None) };
        self.chosen.insert(tag.as_str(), &(entry.tag, entry.digest))?;
        Ok(Some(entry.manifest))
    }

    /// Leaves a tag as it is published, or absent, whatever was declared or staged for it.
    pub fn keep(&self, tag: &Tag) -> io::Result<()> {
        self.wanted.insert(tag.as_str(), &State::Unchanged)
    }

    pub async fn put(&self, tag: &Tag, image: &Image) -> Result<(), ClientError> {
        self.registry.put_image(&self.staged, tag, image, Precondition::Anything).await?;
        let noted = Stored::of(tag, image).and_then(|stored| {
            self.chosen.insert(tag.as_str(), &(tag.clone(), stored.digest))?;
            self.before.get().map_or(Ok(()), |before| before.staged.insert(tag.as_str(), &stored))
        });
        noted.map_err(|_| ClientError::Nonsense("cannot note a staged file"))
    }

    /// Whether no earlier sync has published or staged anything.
    pub async fn is_first(&self) -> Result<bool, PluginError> {
        let Before { published, staged, .. } = self.before().await?;
        Ok(published.count()? + staged.count()? == 0)
    }

    /// Whether the next state is the published one.
    pub async fn is_unchanged(&self) -> Result<bool, PluginError> {
        Ok(self.changes().await? == 0 && !self.has_removals().await?)
    }

    /// The manifest that a tag had before this sync.
    pub async fn published_at(&self, tag: &Tag) -> Result<Option<Manifest>, PluginError> {
        let stored = self.before().await?.published.get(tag.as_str())?;
        Ok(stored.map(|stored| stored.entry()).transpose()?.map(|entry| entry.manifest))
    }

    /// Whether a tag is part of the next state.
    pub fn is_wanted(&self, tag: &Tag) -> io::Result<bool> {
        Ok(self.wanted.get(tag.as_str())?.is_some())
    }

    /// What was published before this sync.
    pub async fn published(
        &self,
    ) -> Result<Box<dyn Iterator<Item = io::Result<TagEntry>> + Send>, PluginError> {
        Ok(Box::new(self.before().await?.published.values().map(|stored| stored?.entry())))
    }

    /// Adds the new tags, and then moves the others: those are often indexes, which name the new ones. A tag that was
    /// wanted but not put stays as it is.
    pub async fn publish(&self) -> Result<(), PluginError> {
        Publication::of_staged(self).await?.publish(&Progress::default()).await
    }

    /// The number of tags that have to be published.
    async fn changes(&self) -> io::Result<u64> {
        let mut count = 0;
        for state in self.wanted.values() {
            count += u64::from(state? != State::Unchanged);
            tokio::task::consume_budget().await;
        }
        Ok(count)
    }

    async fn has_removals(&self) -> Result<bool, PluginError> {
        for stored in self.before().await?.published.values() {
            if !self.is_wanted(&stored?.tag)? {
                return Ok(true);
            }
            tokio::task::consume_budget().await;
        }
        Ok(false)
    }

    async fn before(&self) -> Result<&Before, PluginError> {
        let read = || {
            SyncBoxFuture::new(async {
                Ok(Before {
                    published: self.read(&self.target).await?,
                    staged: self.read(&self.staged).await?,
                    lost: self.read_lost().await?,
                })
            })
        };
        self.before.get_or_try_init(read).await
    }

    async fn read_lost(&self) -> Result<Option<Inventory<()>>, PluginError> {
        let lost = Inventory::new(&self.context)?;
        for part in [&self.target, &self.staged] {
            let mut page = self.registry.lost(part, None).await?;
            while let Some((last, _)) = page.last() {
                page.iter().try_for_each(|(digest, _)| lost.insert(digest.to_string(), &()))?;
                page = self.registry.lost(part, Some(last)).await?;
            }
        }
        Ok((lost.count()? > 0).then_some(lost))
    }

    fn read<'a>(&'a self, part: &'a RepositoryName) -> BoxFuture<'a, Result<Inventory<Stored>, PluginError>> {
        Box::pin(async move {
            let all = Inventory::new(&self.context)?;
            let mut after = None;
            loop {
                let page = self.registry.originals(part, after.as_ref()).await?;
                let Some((last, _)) = page.last() else { return Ok(all) };
                after = Some(last.tag.clone());
                let all_of_page = page.iter().flat_map(|(entry, content)| unpack(entry, content));
                for stored in all_of_page.filter(|stored| !stored.is_packed || *part == self.staged) {
                    all.insert(stored.tag.as_str(), &stored)?;
                }
            }
        })
    }
}
