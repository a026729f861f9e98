//! Collects what a sync downloads where no client sees it, and publishes it when all is there.
//!
//! What is staged has tags in a part of its own, so garbage collection keeps it, and the next sync continues from it.

use axum::http::StatusCode;
use futures::future::BoxFuture;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use serde::{Deserialize, Serialize};
use tracing::info;

use super::Inventory;
use crate::{
    ClientError, Context, Digest, Image, Manifest, PluginError, Precondition, Reference, RegistryClient,
    RepositoryName, Tag,
};

/// Deletions that are sent concurrently.
const DELETES_AT_ONCE: usize = 16;

/// Staged tags that are deleted in one transaction, for which all other writes of the registry wait.
const LEFT_MAX: usize = 1_000;

/// The next state of one part of a repository.
#[derive(Debug)]
pub struct Staging {
    registry: RegistryClient,
    target: RepositoryName,
    staged: RepositoryName,
    wanted: Inventory<State>,
    /// The manifests of the wanted tags, once they are published.
    kept: Inventory<()>,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
enum State {
    Published,
    New,
    Replaces(Digest),
}

impl Staging {
    pub fn new(context: &Context, target: &RepositoryName) -> Result<Self, PluginError> {
        Ok(Self {
            registry: context.registry.clone(),
            target: target.clone(),
            staged: format!("{target}.staged").parse()?,
            wanted: Inventory::new(context)?,
            kept: Inventory::new(context)?,
        })
    }

    /// Where blobs for [`put`](Self::put) go.
    pub fn repository(&self) -> &RepositoryName {
        &self.staged
    }

    /// Declares a tag part of the next state. Returns true if it has to be [`put`](Self::put), because neither the
    /// published manifest nor the staged one `is_current`.
    pub async fn wants(
        &self,
        tag: &Tag,
        is_current: impl Fn(&Manifest) -> bool + Send,
    ) -> Result<bool, PluginError> {
        let reference = Reference::Tag(tag.clone());
        let state = match self.registry.manifest(&self.target, &reference).await? {
            Some((_, manifest)) if is_current(&manifest) => State::Published,
            Some((digest, _)) => State::Replaces(digest),
            None => State::New,
        };
        self.wanted.insert(tag.as_str(), &state)?;
        if state == State::Published {
            return Ok(false);
        }
        Ok(!self
            .registry
            .manifest(&self.staged, &reference)
            .await?
            .is_some_and(|(_, manifest)| is_current(&manifest)))
    }

    pub async fn put(&self, tag: &Tag, image: &Image) -> Result<(), ClientError> {
        self.registry.put_image(&self.staged, tag, image, Precondition::Anything).await.map(drop)
    }

    /// Adds the new tags, and then moves the others: those are often indexes, which name the new ones.
    pub async fn publish(&self) -> Result<(), PluginError> {
        self.copy_staged().await
    }

    fn copy_staged(&self) -> BoxFuture<'_, Result<(), PluginError>> {
        Box::pin(async move {
            for is_new in [true, false] {
                let mut after = None;
                loop {
                    let page = self.registry.originals(&self.staged, after.as_ref()).await?;
                    let Some((last, _)) = page.last() else { break };
                    after = Some(last.tag.clone());
                    let mut due = Vec::new();
                    for (entry, content) in page {
                        let state =
                            self.wanted.get(entry.tag.as_str())?.filter(|state| *state != State::Published);
                        if state.is_some_and(|state| (state == State::New) == is_new) {
                            due.push((entry, content, Precondition::Anything));
                        }
                    }
                    self.registry.copy((&self.staged, &self.target), due).await?;
                }
            }
            Ok(())
        })
    }

    /// Deletes all that is not part of the published state.
    pub async fn prune(&self) -> Result<(), PluginError> {
        match self.delete_others().await {
            Err(error)
                if matches!(
                    error.downcast_ref(),
                    Some(ClientError::Refused { status: StatusCode::METHOD_NOT_ALLOWED, .. })
                ) =>
            {
                info!(repository = %self.target, "The registry does not delete anything, so what the upstream has removed stays");
                Ok(())
            }
            deleted => deleted,
        }
    }

    fn delete_others(&self) -> BoxFuture<'_, Result<(), PluginError>> {
        Box::pin(async move {
            // Somebody may have given another tag to a wanted manifest, so those have to be known first.
            for is_deleting in [false, true] {
                let mut after = None;
                loop {
                    let page = self.registry.digests(&self.target, after.as_ref()).await?;
                    let Some((last, _)) = page.last_key_value() else { break };
                    after = Some(last.clone());
                    let mut gone = Vec::new();
                    for (tag, digest) in page {
                        match (self.wanted.get(tag.as_str())?, is_deleting) {
                            (Some(_), false) => self.kept.insert(digest.as_bytes(), &())?,
                            (Some(State::Replaces(old)), true) if !self.is_kept(&old)? => {
                                gone.push(Reference::Digest(old))
                            }
                            (None, true) => gone.push(if self.is_kept(&digest)? {
                                Reference::Tag(tag)
                            } else {
                                Reference::Digest(digest)
                            }),
                            (Some(_), true) | (None, false) => {}
                        }
                    }
                    self.delete(&self.target, gone).await?;
                }
            }
            Ok(self.delete_staged().await?)
        })
    }

    async fn delete_staged(&self) -> Result<(), ClientError> {
        let mut after = None;
        let mut seen = 0;
        loop {
            let page = self.registry.digests(&self.staged, after.as_ref()).await?;
            let Some((last, _)) = page.last_key_value() else { break };
            after = Some(last.clone());
            let gone =
                page.values().skip(LEFT_MAX.saturating_sub(seen)).copied().map(Reference::Digest).collect();
            seen += page.len();
            self.delete(&self.staged, gone).await?;
        }
        if seen > 0 {
            self.registry.delete_repository(&self.staged).await?;
        }
        Ok(())
    }

    async fn delete(&self, part: &RepositoryName, gone: Vec<Reference>) -> Result<(), ClientError> {
        let deletes =
            gone.into_iter().map(|gone| async move { self.registry.delete(part, &gone).await.map(drop) });
        stream::iter(deletes).buffer_unordered(DELETES_AT_ONCE).try_collect().await
    }

    fn is_kept(&self, manifest: &Digest) -> std::io::Result<bool> {
        Ok(self.kept.get(manifest.as_bytes())?.is_some())
    }
}
