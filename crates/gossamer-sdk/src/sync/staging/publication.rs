//! Publishes what is staged: checks all of it first, and then takes as few commits as it can.

use std::io;
use std::sync::atomic::Ordering;

use futures::future::BoxFuture;
use gossamer_oci::files::{Change, Commit};

use super::prune::{deletion, keeps_all};
use super::{Staging, State};
use crate::client::bulk::put_of;
use crate::client::copy::{Checked, Original, copy_of, may_succeed_singly};
use crate::layout::TITLE;
use crate::sync::pack::{Stored, unpack};
use crate::sync::{Inventory, Progress};
use crate::{PluginError, Precondition, TagEntry};

/// Staged changes that are complete, and that rights, admission and quotas allow.
#[derive(Debug)]
pub struct Publication<'a>(Vec<Part<'a>>);

#[derive(Debug)]
struct Part<'a> {
    staging: &'a Staging,
    /// New files, then those that replace others, then indexes. New ones are sorted by tag, in which order tables take
    /// them fastest, and the others by name, so that a directory's files change together.
    due: Inventory<(u8, Stored)>,
    /// How many of them change what clients use already.
    switching: usize,
}

// === impl Publication ===

impl<'a> Publication<'a> {
    /// Publishes nothing yet. Files come after those that they name: `index_level` is 0 for one that names none.
    pub fn check(
        parts: &[&'a Staging],
        index_level: fn(&str) -> u8,
    ) -> BoxFuture<'a, Result<Self, PluginError>> {
        let stagings = parts.to_vec();
        Box::pin(async move {
            let mut checked = Checked::default();
            let mut parts = Vec::new();
            for staging in stagings {
                parts.push(Part::check(staging, staging.changes().await?, index_level, &mut checked).await?);
            }
            Ok(Self(parts))
        })
    }

    /// Does not miss the tags for which nothing was staged.
    pub(super) fn of_staged(staging: &'a Staging) -> BoxFuture<'a, Result<Self, PluginError>> {
        Box::pin(async move {
            let mut expected = 0;
            for chosen in staging.chosen.values() {
                expected += u64::from(
                    staging.wanted.get(chosen?.0.as_str())?.is_some_and(|state| state != State::Unchanged),
                );
                tokio::task::consume_budget().await;
            }
            Ok(Self(vec![Part::check(staging, expected, |_| 0, &mut Checked::default()).await?]))
        })
    }

    /// For files whose index the caller publishes next. It deletes nothing.
    pub fn publish(self, progress: &'a Progress) -> BoxFuture<'a, Result<(), PluginError>> {
        Box::pin(async move {
            if self.0.iter().any(|part| part.switching > 0) {
                progress.begin_switch().await?;
            }
            for part in &self.0 {
                part.publish(Vec::new(), &Progress::default()).await?;
            }
            Ok(())
        })
    }

    /// For files that are the whole state. The last commit also deletes what is no part of it, if it has room for that.
    pub fn replace(self, progress: &'a Progress) -> BoxFuture<'a, Result<(), PluginError>> {
        Box::pin(async move {
            for part in &self.0 {
                let deletions = part.deletions().await?;
                if deletions.is_none() || self.0.len() > 1 {
                    progress.begin_switch().await?;
                }
                part.publish(deletions.unwrap_or_default(), progress).await?;
            }
            Ok(())
        })
    }
}

// === impl Part ===

impl<'a> Part<'a> {
    async fn check(
        staging: &'a Staging,
        expected: u64,
        index_level: fn(&str) -> u8,
        checked: &mut Checked,
    ) -> Result<Self, PluginError> {
        let Staging { registry, staged, target, .. } = staging;
        staging.batch.flush().await?;
        let mut part = Self { staging, due: Inventory::new(&staging.context)?, switching: 0 };
        let mut after = None;
        loop {
            let page = registry.originals(staged, after.as_ref()).await?;
            let Some((last, _)) = page.last() else { break };
            after = Some(last.tag.clone());
            let mut entries = Vec::new();
            for stored in page.iter().flat_map(|(entry, content)| unpack(entry, content)) {
                let Some(entry) = part.add(&stored, index_level)? else { continue };
                entries.push(entry);
                checked.unstored.extend(stored.is_packed.then_some((stored.tag, stored.content)));
            }
            registry.check_copies((staged, target), &entries, |_| true, checked).await?;
        }
        match expected.saturating_sub(part.due.count()?) {
            0 => Ok(part),
            lost => Err(format!(
                "{staged} lacks {lost} of the files of this sync: check that nobody deletes in it"
            )
            .into()),
        }
    }

    /// None if it is no change of this sync, or is due already.
    fn add(&mut self, stored: &Stored, index_level: fn(&str) -> u8) -> io::Result<Option<TagEntry>> {
        let tag = stored.tag.as_str();
        if !self.staging.chosen.get(tag)?.map_or(!stored.is_packed, |(_, chosen)| chosen == stored.digest) {
            return Ok(None);
        }
        let entry = stored.entry()?;
        let title = entry.manifest.layers().first().and_then(|layer| layer.annotations.get(TITLE));
        let name = title.map_or("", String::as_str);
        let (rank, name) = match self.staging.wanted.get(tag)? {
            None | Some(State::Unchanged) => return Ok(None),
            Some(_) if index_level(name) > 0 => (index_level(name).saturating_add(1), name),
            Some(State::Replaces) => (1, name),
            Some(State::New) => (0, ""),
        };
        let key = format!("{rank:03}{name} {tag}");
        if self.due.get(&key)?.is_some() {
            return Ok(None);
        }
        self.switching += usize::from(rank > 0);
        self.due.insert(key, &(rank, stored.clone())).map(|()| Some(entry))
    }

    /// None if they do not fit into one commit with the files that switch.
    async fn deletions(&self) -> Result<Option<Vec<Change>>, PluginError> {
        let mut deletions = Vec::new();
        for stored in self.staging.before().await?.published.values() {
            let Stored { tag, digest, .. } = stored?;
            if !self.staging.is_wanted(&tag)? {
                deletions.push(deletion(tag, digest)?);
            }
            tokio::task::consume_budget().await;
            if deletions.len() + self.switching > Commit::CHANGES_MAX {
                return Ok(None);
            }
        }
        Ok(Some(deletions))
    }

    async fn publish(&self, mut deletions: Vec<Change>, progress: &Progress) -> Result<(), PluginError> {
        let mut left = self.due.count()? as usize + deletions.len();
        if left > Commit::CHANGES_MAX {
            progress.begin_switch().await?;
        }
        let mut due = self.due.values();
        while left > 0 {
            // The first commit takes the remainder, so that the last one is full.
            let count = (left - 1) % Commit::CHANGES_MAX + 1;
            left -= count;
            let copies = due.by_ref().take(count).collect::<io::Result<Vec<_>>>()?;
            let deletions = if left == 0 { std::mem::take(&mut deletions) } else { Vec::new() };
            if !self.commit(&copies, deletions).await? {
                progress.begin_switch().await?;
                self.push_singly(&copies).await?;
            }
        }
        Ok(())
    }

    /// False if the cores cannot make these changes in one commit.
    async fn commit(&self, copies: &[(u8, Stored)], deletions: Vec<Change>) -> Result<bool, PluginError> {
        let Staging { registry, staged, target, .. } = self.staging;
        let mut commit = Commit::default();
        for (_, stored) in copies {
            let original = original(stored)?;
            let TagEntry { tag, manifest, .. } = &original.0;
            let change = if stored.is_packed {
                commit.artifact_type = commit.artifact_type.or_else(|| manifest.event_media_type().cloned());
                let mut put = put_of(tag, manifest.layers(), manifest.annotations());
                put.iter_mut().for_each(|put| put.from = Some(staged.clone()));
                put.filter(|_| commit.artifact_type.as_ref() == manifest.event_media_type()).map(Change::from)
            } else {
                copy_of(staged, &original).map(Change::from)
            };
            let Some(change) = change else { return Ok(false) };
            commit.changes.push(change);
        }
        commit.changes.extend(deletions);
        while !commit.changes.is_empty() {
            match registry.commit_files(target, &commit).await {
                Ok(_) => break,
                Err(error) if keeps_all(&error) && commit.changes.len() > copies.len() => {
                    commit.changes.truncate(copies.len())
                }
                Err(error) if may_succeed_singly(&error) => return Ok(false),
                Err(error) => return Err(error.into()),
            }
        }
        Ok(true)
    }

    async fn push_singly(&self, copies: &[(u8, Stored)]) -> Result<(), PluginError> {
        let Staging { registry, staged, target, has_pushed_singly, .. } = self.staging;
        has_pushed_singly.store(true, Ordering::Relaxed);
        let ranks: Vec<_> = copies.chunk_by(|one, next| one.0 == next.0).collect();
        for rank in ranks {
            let copies = rank.iter().map(|(_, stored)| original(stored)).collect::<io::Result<_>>()?;
            registry.copy_singly((staged, target), copies).await?;
        }
        Ok(())
    }
}

fn original(stored: &Stored) -> io::Result<Original> {
    Ok((stored.entry()?, stored.content.clone().into(), Precondition::Anything))
}
