//! Asks the upstream for the files that a clean-up would delete. One that it does not serve now may be the last copy.

use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use futures::{FutureExt as _, StreamExt as _, stream};
use gossamer_sdk::Digest;
use gossamer_sdk::lifecycle::Item;
use tokio::sync::{Mutex, OnceCell};
use tracing::info;

use super::Remote;
use super::stored_index::IndexName;
use super::waiting::Fallback;
use crate::{Download, Error, File, Request, Result, Source, Target, rules};

const ASKED_AT_ONCE: usize = 8;

/// The questions of one clean-up.
struct Survey<'a> {
    remote: &'a Remote,
    /// Each is read from the upstream once.
    indexes: Mutex<HashMap<String, Result<Digest>>>,
    /// After that, nothing more is asked: each question could take until its time limit.
    outage: OnceCell<Error>,
}

impl Remote {
    /// The manifests of those items that must stay.
    pub(in crate::host) async fn last_copies(&self, items: &[Item]) -> Result<BTreeSet<Digest>> {
        let survey = Survey { remote: self, indexes: Mutex::default(), outage: OnceCell::new() };
        let questions: Vec<_> = items.iter().map(|item| survey.last_copy(item).boxed()).collect();
        let mut answers = stream::iter(questions).buffer_unordered(ASKED_AT_ONCE);
        let mut kept = BTreeSet::new();
        while let Some(answer) = answers.next().await {
            kept.extend(answer?);
        }
        if !kept.is_empty() {
            let (repository, files, error) =
                (&self.repository, kept.len(), survey.outage.get().map(Error::to_string));
            info!(%repository, files, error, "A clean-up keeps fetched files that the upstream does not serve now");
        }
        Ok(kept)
    }
}

impl Survey<'_> {
    /// The item's manifest if it must stay.
    async fn last_copy(&self, item: &Item) -> Result<Option<Digest>> {
        let Self { remote, outage, .. } = self;
        let Some(name) = item.fetched_name() else { return Ok(None) };
        let request = Request { method: "GET".into(), path: name.to_owned(), ..Request::default() };
        let Ok(Target::File(download)) = remote.host.call(move |format| format.route(&request)).await else {
            return Ok(Some(item.manifest));
        };
        // No client gets what has come from an earlier upstream.
        let stored = remote.fetched_file(&download.package, name).await?;
        let Some(stored) = stored.filter(|row| row.manifest == item.manifest) else { return Ok(None) };
        // Upstreams drop the earlier builds of a snapshot by themselves.
        let passing = &remote.host.description.forgotten_groups;
        if passing.iter().any(|group| rules::matches(group, &stored.file.group)) {
            return Ok(None);
        } else if remote.settings.is_offline() || outage.initialized() {
            return Ok(Some(item.manifest));
        }
        match self.require_served(&download).await {
            Ok(()) => return Ok(None),
            Err(error) if error.is_miss() || remote.is_up() => {}
            Err(error) => drop(outage.set(error)),
        }
        Ok(Some(item.manifest))
    }

    async fn require_served(&self, download: &Download) -> Result<()> {
        let Download { name, package, version, source, .. } = download;
        let missing = || Error::not_found(name);
        let file = match source {
            Source::Local => return Err(missing()),
            Source::Index(index) => {
                let index = self.index(self.remote.index_name(index, package)).await?;
                self.remote.find_in(index, name).await?.ok_or_else(missing)?.file
            }
            Source::Listing => {
                self.remote.listed(name).await?.unwrap_or_else(|| File::new(name, package, version))
            }
            Source::Path { .. } => File::new(name, package, version),
        };
        // Not HEAD, for which the URL of a bucket is not signed. The body is never read.
        self.remote.open(&file, None).await.map(drop)
    }

    async fn index(&self, name: IndexName) -> Result<Digest> {
        let mut indexes = self.indexes.lock().await;
        if let Some(read) = indexes.get(&name.name) {
            return read.clone();
        }
        let read = self.remote.ask_for_index(&name, Duration::ZERO, Fallback::Nothing).await;
        indexes.insert(name.name, read.clone());
        read
    }
}
