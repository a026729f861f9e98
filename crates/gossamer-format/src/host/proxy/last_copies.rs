//! Asks the upstream for the files that a clean-up would delete. One that it does not serve now may be the last copy.

use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use futures::{FutureExt as _, StreamExt as _, stream};
use gossamer_sdk::Digest;
use gossamer_sdk::lifecycle::Item;
use tokio::sync::OnceCell;
use tokio::time::Instant;
use tracing::info;

use super::stored_index::IndexName;
use super::waiting::Fallback;
use super::{Remote, oci};
use crate::host::row::Row;
use crate::{Download, Error, File, Request, Result, Source, Target, rules};

const ASKED_AT_ONCE: usize = 16;

/// A user or the clean-ups of other repositories wait meanwhile. What is not asked for by then stays until the next run.
const ASKING_MAX: Duration = Duration::from_secs(20);

/// Files up to this size are downloaded and compared. For a larger one, the same length is enough.
const COMPARED_BYTES_MAX: u64 = 1 << 20;

/// The questions of one clean-up.
struct Survey<'a> {
    remote: &'a Remote,
    began: Instant,
    /// By name. Each is read from the upstream once.
    indexes: Mutex<HashMap<String, Arc<OnceCell<Result<Digest>>>>>,
    /// After that, nothing more is asked: each question could take until its time limit.
    outage: OnceLock<Error>,
}

impl Remote {
    /// The manifests of those items that must stay.
    pub(in crate::host) async fn last_copies(&self, items: &[Item]) -> Result<BTreeSet<Digest>> {
        let survey = Survey {
            remote: self,
            began: Instant::now(),
            indexes: Mutex::default(),
            outage: OnceLock::new(),
        };
        let questions: Vec<_> = items.iter().map(|item| survey.last_copy(item).boxed()).collect();
        let mut answers = stream::iter(questions).buffer_unordered(ASKED_AT_ONCE);
        let mut kept = BTreeSet::new();
        while let Some(answer) = answers.next().await {
            kept.extend(answer?);
        }
        if !kept.is_empty() {
            let error = survey.outage.get().map(Error::to_string);
            info!(repository = %self.repository, files = kept.len(), error, "A clean-up keeps fetched files that the upstream has not confirmed");
        }
        Ok(kept)
    }
}

impl Survey<'_> {
    /// The item's manifest if it must stay.
    async fn last_copy(&self, item: &Item) -> Result<Option<Digest>> {
        let Self { remote, began, outage, .. } = self;
        let Some(name) = item.fetched_name() else { return Ok(None) };
        if began.elapsed() > ASKING_MAX {
            return Ok(Some(item.manifest));
        }
        let request = Request { method: "GET".into(), path: name.to_owned(), ..Request::default() };
        let download = match remote.host.call(move |format| format.route(&request)).await {
            Ok(Target::File(download)) => download,
            Ok(Target::Tree(tree)) => tree.document,
            Ok(_) | Err(_) => return Ok(Some(item.manifest)),
        };
        // No client gets what has come from an earlier upstream.
        let stored = remote.fetched_file(&download.package, name).await?;
        let Some(stored) = stored.filter(|row| row.manifest == item.manifest) else { return Ok(None) };
        // Upstreams drop the earlier builds of a snapshot by themselves.
        let passing = &remote.host.description.forgotten_groups;
        if passing.iter().any(|group| rules::matches(group, &stored.file.group)) {
            return Ok(None);
        } else if remote.settings.is_offline() || outage.get().is_some() {
            return Ok(Some(item.manifest));
        }
        match self.require_served(&download, &stored).await {
            Ok(()) => return Ok(None),
            Err(error) if error.is_miss() || remote.is_up() => {}
            Err(error) => drop(outage.set(error)),
        }
        Ok(Some(item.manifest))
    }

    /// A status of 200 alone could be that of other content, or of a page that asks for a login.
    async fn require_served(&self, download: &Download, stored: &Row) -> Result<()> {
        let mut file = self.locate(download).await?;
        if oci::is_layer(&file) {
            self.remote.find_layer(&mut file).boxed().await?;
        }
        let answer = self.remote.open(&file, None).await?;
        let length = answer.content_length();
        if length > Some(COMPARED_BYTES_MAX) && length == stored.file.size {
            return Ok(());
        }
        let received = self.remote.receive(&file, answer, drop).await?;
        file.checksums = [("sha256".to_owned(), stored.digest.hex())].into();
        file.size = stored.file.size;
        self.remote.verify(file, received).await.map(drop)
    }

    async fn locate(&self, Download { name, package, version, source, .. }: &Download) -> Result<File> {
        let by_path = File::new(name, package, version);
        let found = match source {
            Source::Local => None,
            Source::Index(index) => {
                let index = self.index(self.remote.index_name(index, package)).await?;
                self.remote.find_in(index, name).await?.map(|listed| listed.file)
            }
            Source::Listing => self.remote.listed(name).await?.or(Some(by_path)),
            Source::Path { .. } => Some(by_path),
        };
        found.ok_or_else(|| Error::not_found(name))
    }

    async fn index(&self, name: IndexName) -> Result<Digest> {
        let read = {
            let mut indexes = self.indexes.lock().unwrap_or_else(PoisonError::into_inner);
            Arc::clone(indexes.entry(name.name.clone()).or_default())
        };
        read.get_or_init(|| self.remote.ask_for_index(&name, Duration::ZERO, Fallback::Nothing)).await.clone()
    }
}
