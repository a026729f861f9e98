//! Decides which of the published entries that a pass has not found are really gone, and whether too many are.

use std::collections::BTreeMap;
use std::io;

use futures::{FutureExt as _, TryStreamExt as _, stream};
use gossamer_egress::DOWNLOADS_MAX;
use gossamer_sdk::layout::TITLE;
use gossamer_sdk::sync::{Safeguards, Unreadable};
use gossamer_sdk::{PluginError, TagEntry};

use super::{Found, Pass, tag};
use crate::entry::{DIRECTORY, Details, REGULAR, ancestors};
use crate::http;

/// The published files of one upstream.
#[derive(Default)]
struct Share {
    before: u64,
    deleted: u64,
}

impl Pass<'_> {
    /// Keeps what is below an unreadable directory, and what the upstream still serves.
    pub(crate) async fn keep_doubtful(&self) -> Result<(), PluginError> {
        let published = stream::iter(self.staging.published().await?).err_into();
        published.try_for_each_concurrent(DOWNLOADS_MAX, |entry| self.keep_if_doubtful(entry)).boxed().await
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
        let reason =
            |(name, found)| if let Found::Unreadable(reason) = found { Some((name, reason)) } else { None };
        self.found.values().filter_map(move |entry| entry.map(reason).transpose())
    }

    /// Fails if the user has to decide. Returns what is skipped.
    pub(crate) async fn check(&self, safeguards: Safeguards) -> Result<Unreadable, PluginError> {
        let mut unreadable = Unreadable::default();
        for entry in self.unreadable() {
            let (name, reason) = entry?;
            unreadable.add(&name, &reason);
        }
        let total = self.found.count()?;
        safeguards.check_unreadable(&unreadable, total)?;
        // By upstream, too, since a large one would hide the loss of a small one.
        let mut shares = BTreeMap::<Option<u64>, Share>::new();
        for entry in self.staging.published().await? {
            let entry = entry?;
            let details = Details::in_manifest(&entry.manifest).unwrap_or_default();
            let is_deleted = !self.staging.is_wanted(&entry.tag)?;
            for upstream in [None, Some(details.config)].into_iter().filter(|_| details.kind() != DIRECTORY) {
                let share = shares.entry(upstream).or_default();
                share.before += 1;
                share.deleted += u64::from(is_deleted);
            }
            tokio::task::consume_budget().await;
        }
        shares
            .values()
            .try_for_each(|share| safeguards.check_deletions(share.deleted, share.before, total))?;
        Ok(unreadable)
    }

    async fn keep_if_doubtful(&self, entry: TagEntry) -> Result<(), PluginError> {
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
                Some(Found::Directory | Found::File(_) | Found::Unknown) | None => {}
            }
        }
        for (source, path) in places {
            // An rsync daemon sends nothing that it does not list.
            if details.kind() == REGULAR
                && !source.is_rsync()
                && let Some(reason) = http::doubt_removal(&self.run.client, &source.url, path).await?
            {
                return Ok(self.skip(name.to_owned(), reason)?);
            }
        }
        Ok(())
    }
}

fn name(entry: &TagEntry) -> &str {
    let title = entry.manifest.layers().first().and_then(|layer| layer.annotations.get(TITLE));
    title.map_or(entry.tag.as_str(), String::as_str)
}
