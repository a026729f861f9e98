//! Deletes what a sync has replaced, what the upstream no longer has, and what was staged.

use std::sync::atomic::Ordering;

use axum::http::StatusCode;
use futures::future::BoxFuture;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use gossamer_oci::files::{Change, Commit, DeleteFile, Expected, InvalidText};
use tracing::info;

use super::Staging;
use crate::client::copy::may_succeed_singly;
use crate::sync::Inventory;
use crate::sync::pack::unpack;
use crate::{ClientError, Digest, PluginError, Reference, RepositoryName, Tag};

/// Deletions that are sent concurrently.
const DELETES_AT_ONCE: usize = 16;

/// So many manifests without a tag are deleted at once, with a request for each. More are left to garbage collection.
const DROPPED_MAX: u64 = 100;

/// Staged tags that a core deletes in one transaction, for which all its other writes wait.
const LEFT_MAX: usize = 1_000;

impl Staging {
    /// Deletes all that is not part of the published state.
    pub async fn prune(&self) -> Result<(), PluginError> {
        match self.delete_others().await {
            Err(error) if error.downcast_ref().is_some_and(keeps_all) => {
                info!(repository = %self.target, "The registry does not delete anything, so what the upstream has removed stays");
                Ok(())
            }
            deleted => deleted,
        }
    }

    /// If the registry deletes nothing, makes all that is published part of the next state.
    pub async fn keep_undeletable(&self) -> Result<(), PluginError> {
        // No manifest is empty, so this only asks.
        let nothing = Reference::Digest(Digest::sha256(b""));
        if self.has_removals().await?
            && self.registry.delete(&self.staged, &nothing).await.is_err_and(|error| keeps_all(&error))
        {
            info!(repository = %self.target, "The registry does not delete anything, so what the upstream has removed stays");
            for stored in self.before().await?.published.values() {
                let tag = stored?.tag;
                if !self.is_wanted(&tag)? {
                    self.keep(&tag)?;
                }
                tokio::task::consume_budget().await;
            }
        }
        Ok(())
    }

    /// Once all tags are declared: deletes what failed syncs have staged and this one does not need.
    pub fn drop_outdated(&self) -> BoxFuture<'_, Result<(), PluginError>> {
        Box::pin(async move {
            if self.before().await?.staged.count()? == 0 {
                return Ok(());
            }
            self.batch.flush().await?;
            let mut after = None;
            loop {
                let page = self.registry.originals(&self.staged, after.as_ref()).await?;
                let Some((last, _)) = page.last() else { return Ok(()) };
                after = Some(last.tag.clone());
                let mut gone = Vec::new();
                for (entry, content) in &page {
                    let mut is_needed = false;
                    for stored in unpack(entry, content) {
                        is_needed |= self
                            .chosen
                            .get(stored.tag.as_str())?
                            .is_some_and(|(_, chosen)| chosen == stored.digest);
                    }
                    gone.extend((!is_needed).then_some(Reference::Digest(entry.digest)));
                }
                match self.delete(&self.staged, gone).await {
                    Err(error) if keeps_all(&error) => return Ok(()),
                    deleted => deleted?,
                }
            }
        })
    }

    fn delete_others(&self) -> BoxFuture<'_, Result<(), PluginError>> {
        Box::pin(async move {
            let dropped = Inventory::new(&self.context)?;
            for stored in self.before().await?.published.values() {
                let digest = stored?.digest;
                dropped.insert(digest.as_bytes(), &digest)?;
                tokio::task::consume_budget().await;
            }
            let mut after = None;
            loop {
                let page = self.registry.digests(&self.target, after.as_ref()).await?;
                let Some((last, _)) = page.last_key_value() else { break };
                after = Some(last.clone());
                let mut gone = Vec::new();
                for (tag, digest) in page {
                    if self.is_wanted(&tag)? {
                        dropped.remove(digest.as_bytes())?;
                    } else {
                        gone.push((tag, digest));
                    }
                }
                self.untag(&gone).await?;
            }
            if self.has_pushed_singly.load(Ordering::Relaxed) || dropped.count()? <= DROPPED_MAX {
                let mut dropped = dropped.values().peekable();
                while dropped.peek().is_some() {
                    let page = dropped
                        .by_ref()
                        .take(LEFT_MAX)
                        .map(|digest| digest.map(Reference::Digest))
                        .collect::<Result<_, _>>()?;
                    self.delete(&self.target, page).await?;
                }
            }
            Ok(self.delete_staged().await?)
        })
    }

    async fn untag(&self, gone: &[(Tag, Digest)]) -> Result<(), PluginError> {
        for gone in gone.chunks(Commit::CHANGES_MAX) {
            let mut commit = Commit::default();
            commit.changes =
                gone.iter().map(|(tag, digest)| deletion(tag.clone(), *digest)).collect::<Result<_, _>>()?;
            match self.registry.commit_files(&self.target, &commit).await {
                Ok(_) => continue,
                Err(error) if may_succeed_singly(&error) || error.unmet().is_some() => {}
                Err(error) => return Err(error.into()),
            }
            self.has_pushed_singly.store(true, Ordering::Relaxed);
            let tags = gone.iter().map(|(tag, _)| Reference::Tag(tag.clone())).collect();
            self.delete(&self.target, tags).await?;
        }
        Ok(())
    }

    async fn delete_staged(&self) -> Result<(), ClientError> {
        let mut after = None;
        let mut seen = 0;
        // After commits, a core removes a large repository in the background.
        while seen == 0 || self.has_pushed_singly.load(Ordering::Relaxed) {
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
}

/// Deletes a tag with whichever files this manifest has.
pub(super) fn deletion(tag: Tag, manifest: Digest) -> Result<Change, InvalidText> {
    let mut delete = DeleteFile::new(tag.as_str().parse()?);
    delete.tag = Some(tag);
    delete.expected = Some(Expected::Manifest(manifest));
    Ok(delete.into())
}

/// Whether the registry deletes nothing at all.
pub(super) fn keeps_all(error: &ClientError) -> bool {
    matches!(error, ClientError::Refused { status: StatusCode::METHOD_NOT_ALLOWED, .. })
}
