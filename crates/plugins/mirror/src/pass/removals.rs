//! Decides which of the published entries that a pass has not found are really gone, and whether too many are.

use std::collections::BTreeMap;
use std::io;

use futures::{FutureExt as _, TryStreamExt as _, stream};
use gossamer_egress::DOWNLOADS_MAX;
use gossamer_sdk::layout::TITLE;
use gossamer_sdk::sync::{Safeguards, Unreadable};
use gossamer_sdk::{PluginError, TagEntry};

use super::{Found, Pass, tag};
use crate::entry::{DIRECTORY, Details, REGULAR, ancestors, index_level, is_index};
use crate::http::{self, Served};

/// The published files of one upstream.
#[derive(Default)]
struct Share {
    before: u64,
    deleted: u64,
    hidden: u64,
}

impl Pass<'_> {
    /// Keeps what is below an unreadable directory, and unless deletions are confirmed, what the upstream still lists or
    /// serves.
    pub(crate) async fn keep_doubtful(&self, is_confirmed: bool) -> Result<(), PluginError> {
        let published = stream::iter(self.staging.published().await?).err_into();
        published
            .try_for_each_concurrent(DOWNLOADS_MAX, |entry| self.keep_if_doubtful(entry, is_confirmed))
            .boxed()
            .await
    }

    /// The names that publishing would delete.
    pub(crate) async fn removed(&self) -> Result<Vec<String>, PluginError> {
        let mut names = Vec::new();
        for entry in self.staging.published().await? {
            let entry = entry?;
            names.extend((!self.staging.is_wanted(&entry.tag)?).then(|| name(&entry).to_owned()));
            tokio::task::consume_budget().await;
        }
        names.sort();
        Ok(names)
    }

    /// The names that cannot be read, with the reasons.
    pub(crate) fn unreadable(&self) -> impl Iterator<Item = io::Result<(String, String)>> + use<> {
        let reason = |(name, found)| {
            if let Found::Unreadable(reason) | Found::Stray(reason) = found {
                Some((name, reason))
            } else {
                None
            }
        };
        self.found.values().filter_map(move |entry| entry.map(reason).transpose())
    }

    /// Fails if the user has to decide. Returns what is skipped.
    pub(crate) async fn check(&self, safeguards: Safeguards) -> Result<Unreadable, PluginError> {
        let mut unreadable = Unreadable::default();
        let mut reported = Unreadable::default();
        let mut indexes = Vec::new();
        for entry in self.found.values() {
            let (name, found) = entry?;
            if let Found::Unreadable(reason) = &found {
                unreadable.add(&name, reason);
                indexes.extend(is_index(&name).then(|| (name.clone(), reason.clone())));
            }
            if let Found::Unreadable(reason) | Found::Stray(reason) = &found {
                reported.add(&name, reason);
            }
            tokio::task::consume_budget().await;
        }
        let total = self.found.count()?;
        // By upstream, too, since a large one would hide the loss of a small one.
        let mut shares = BTreeMap::<Option<u64>, Share>::new();
        for entry in self.staging.published().await? {
            let entry = entry?;
            let details = Details::in_manifest(&entry.manifest).unwrap_or_default();
            self.check_index(&entry, &indexes)?;
            let is_deleted = !self.staging.is_wanted(&entry.tag)?;
            let is_hidden =
                !is_deleted && unreadable != Unreadable::default() && self.is_hidden(name(&entry))?;
            for upstream in [None, Some(details.config)].into_iter().filter(|_| details.kind() != DIRECTORY) {
                let share = shares.entry(upstream).or_default();
                share.before += 1;
                share.hidden += u64::from(is_hidden);
                share.deleted += u64::from(is_deleted);
            }
            tokio::task::consume_budget().await;
        }
        shares
            .values()
            .try_for_each(|share| safeguards.check_hidden(&unreadable, share.hidden, share.before))?;
        safeguards.check_unreadable(&unreadable, total)?;
        shares
            .values()
            .try_for_each(|share| safeguards.check_deletions(share.deleted, share.before, total))?;
        Ok(reported)
    }

    /// Refuses to replace an index that must agree with one of the `unreadable` ones.
    fn check_index(&self, entry: &TagEntry, unreadable: &[(String, String)]) -> Result<(), PluginError> {
        let name = name(entry);
        if is_index(name)
            && let Some(Found::File(new)) = self.found(name)?
            && entry.manifest.layers().iter().all(|old| old.digest != new)
            && let Some((other, reason)) =
                unreadable.iter().find(|(other, _)| covers(name, other) || covers(other, name))
        {
            return Err(format!(
                "cannot read {other}: {reason}. It is not skipped, because it must agree with the new {name}: sync later, or exclude it"
            ).into());
        }
        Ok(())
    }

    async fn keep_if_doubtful(&self, entry: TagEntry, is_confirmed: bool) -> Result<(), PluginError> {
        tokio::task::consume_budget().await;
        let name = name(&entry);
        if self.staging.is_wanted(&entry.tag)? || tag(name)? != entry.tag {
            return Ok(());
        }
        let Some(details) = Details::in_manifest(&entry.manifest) else { return Ok(()) };
        let places = self.run.sources.iter().filter_map(|source| Some((source, source.path(name)?)));
        let places: Vec<_> =
            places.filter(|(source, path)| !source.excludes(path, details.kind() == DIRECTORY)).collect();
        if places.is_empty() {
            return Ok(());
        }
        for directory in ancestors(name) {
            match self.found(directory)? {
                Some(Found::Unreadable(_)) => return Ok(self.staging.keep(&entry.tag)?),
                // What is served through a link has another name now.
                Some(Found::Link(_)) => return Ok(()),
                Some(Found::Directory | Found::File(_) | Found::Stray(_) | Found::Unknown) | None => {}
            }
        }
        if details.kind() != REGULAR {
            return Ok(());
        }
        if let Some(Found::Stray(remark)) = self.found(name)? {
            // An old index would not fit the new files.
            if is_confirmed || is_index(name) {
                return Ok(self
                    .note(name.to_owned(), Found::Stray(format!("{remark}, so its old copy is deleted")))?);
            }
            return Ok(self.staging.keep(&entry.tag)?);
        }
        for (source, path) in places {
            // An rsync daemon sends nothing that it does not list.
            if !source.is_rsync()
                && let Some(served) = http::doubt_removal(&self.run.client, &source.url, path).await?
                && let Some(found) = unlisted(&details, served, is_confirmed)
            {
                self.staging.keep(&entry.tag)?;
                return Ok(self.note(name.to_owned(), found)?);
            }
        }
        Ok(())
    }
}

/// What a published file counts as that is no longer listed, but not gone either. None if it is deleted.
fn unlisted(published: &Details, served: Served, is_confirmed: bool) -> Option<Found> {
    let reason = |state| format!("it is no longer listed, but {state} (--allow-deletions deletes it)");
    let is_same = |served: &Details| {
        published.is_same(&Details { config: published.config, mode: published.mode, ..served.clone() })
            || !served.is_comparable() && published.fits(served.size)
    };
    Some(match served {
        Served::Nothing(reason) => Found::Unreadable(format!("it is no longer listed, and {reason}")),
        Served::File(_) | Served::Directory if is_confirmed => return None,
        Served::File(served) if is_same(&served) => Found::Stray(reason("still served")),
        Served::File(_) | Served::Directory => Found::Unreadable(reason("served in another version")),
    })
}

/// Whether `top` is an index that has the checksums of those beside and below it.
fn covers(top: &str, other: &str) -> bool {
    index_level(top) == 2 && other.starts_with(top.trim_end_matches(|letter| letter != '/'))
}

fn name(entry: &TagEntry) -> &str {
    let title = entry.manifest.layers().first().and_then(|layer| layer.annotations.get(TITLE));
    title.map_or(entry.tag.as_str(), String::as_str)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unlisted_file_stops_a_sync_only_if_its_copy_is_outdated() {
        let of = |modified| Details { mode: REGULAR, modified, ..Details::default() };
        assert!(matches!(unlisted(&of(1), Served::File(of(1)), false), Some(Found::Stray(_))));
        assert!(matches!(unlisted(&of(1), Served::File(of(2)), false), Some(Found::Unreadable(_))));
        assert_eq!(unlisted(&of(1), Served::File(of(2)), true), None);
    }
}
