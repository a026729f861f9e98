//! One sync: what `ostree pull --mirror` does, straight into the registry.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use gossamer_egress::{Client, InvalidSettings};
use gossamer_sdk::beskar::ApiError;
use gossamer_sdk::files::Files;
use gossamer_sdk::sync::{self, Progress, Synchroniser};
use gossamer_sdk::{Digest, Document, PluginError};

use crate::download::Download;
use crate::format::{Format, Repository};
use crate::keys::Trusted;
use crate::plan::Origin;
use crate::publish::{Publisher, Update};
use crate::refs::{self, architecture};
use crate::settings::{Properties, Remote, Request, SETTINGS};
use crate::store::Store;
use crate::summaries::Summaries;
use crate::upstream::Upstream;

/// As in Beskar.
const TIMEOUT_SECONDS: u64 = 3_600;

/// How often a sync begins again because the upstream has changed under it.
const RESTARTS_MAX: usize = 3;

#[derive(Debug)]
pub(crate) struct Pulls {
    files: Files<Format>,
    publisher: Arc<Publisher>,
    pub(crate) client: Client,
}

struct Pull<'a> {
    pulls: &'a Pulls,
    repository: &'a Repository,
    upstream: Upstream,
    /// What the refs of this sync are marked with: the name of the remote, or for an ephemeral one a hash of its URL.
    remote: String,
    request: &'a Request,
    progress: &'a Progress,
}

impl Pulls {
    pub(crate) fn new(files: Files<Format>, publisher: Arc<Publisher>) -> Result<Self, InvalidSettings> {
        Ok(Self { files, publisher, client: Client::from_env()? })
    }
}

impl Synchroniser for Pulls {
    type Layout = Format;
    type Plan = (Remote, Request);

    const RECORD: Document =
        Document::new("sync", "application/vnd.gossamer.ostree.sync.v1+json", "dev.gossamer.ostree.sync")
            .requiring(sync::RIGHTS, &["/file"]);

    async fn schedule(&self, repository: &Repository) -> Result<Option<(Digest, u64)>, ApiError> {
        let found =
            SETTINGS.read::<Properties>(&self.files.context().registry, repository.metadata()).await?;
        Ok(found.map(|(manifest, properties)| {
            (manifest, properties.sync.and_then(|sync| sync.sync_every_seconds).unwrap_or_default())
        }))
    }

    async fn plan(&self, repository: &Repository) -> Result<(Remote, Request), ApiError> {
        let (properties, _) = Store::new(&self.files, repository).properties().await?;
        let plan = properties
            .sync
            .clone()
            .and_then(|request| Some((properties.remote(&request.remote).ok()?.clone(), request)));
        plan.ok_or_else(|| {
            ApiError::FailedPrecondition(
                "the remote of this sync is no longer known; start it again".to_owned(),
            )
        })
    }

    async fn run(
        &self,
        repository: &Repository,
        (remote, request): (Remote, Request),
        progress: &Progress,
    ) -> Result<(), PluginError> {
        let keys = (!remote.no_gpg_verify).then(|| Trusted::of(&remote)).transpose()?;
        let url = remote.url()?;
        let remote = if request.remote.is_empty() || request.remote != remote.name {
            Digest::sha256((url.origin().ascii_serialization() + url.path()).as_bytes()).to_string()
        } else {
            remote.name
        };
        let upstream = Upstream { client: self.client.for_repository(repository.as_str()), url, keys };
        let pull = Pull { pulls: self, repository, upstream, remote, request: &request, progress };
        let seconds = request
            .timeout
            .map(|timeout| timeout.seconds)
            .filter(|seconds| *seconds > 0)
            .unwrap_or(TIMEOUT_SECONDS);
        let pulled = tokio::time::timeout(Duration::from_secs(seconds), Box::pin(pull.download())).await;
        let update = pulled.map_err(|_| {
            format!("it took more than its timeout of {seconds} s; sync again to continue it")
        })??;
        Ok(self.publisher.publish(&Store::new(&self.files, repository), &update).await?)
    }
}

impl Pull<'_> {
    /// Stores all that one state of the upstream needs, and returns that state.
    async fn download(&self) -> Result<Update, PluginError> {
        self.upstream.require_archive().await?;
        let mut restarts = 0;
        loop {
            let summaries = self.upstream.summaries().await?;
            let outcome = self.download_state(summaries.clone()).await;
            // With a new summary, an upstream deletes old commits and deltas.
            if outcome.is_ok()
                || restarts == RESTARTS_MAX
                || summaries.is_current(&self.upstream).await.unwrap_or(true)
            {
                return outcome;
            }
            restarts += 1;
            self.progress.reset();
        }
    }

    async fn download_state(&self, summaries: Summaries) -> Result<Update, PluginError> {
        let store = Store::new(&self.pulls.files, self.repository);
        let names = self.request.refs.as_deref().unwrap_or_default();
        let refs = self.upstream.refs(&summaries, names).await?;
        let is_whole = refs == *summaries.refs();
        let dropped = if is_whole { self.dropped(&store, &summaries).await? } else { Vec::new() };
        let origin = Origin::Sync { remote: self.remote.clone(), verifies: self.upstream.keys.is_some() };
        let update = Update { origin, refs, dropped, summaries, ..Update::default() };
        self.pulls.publisher.check(&store, &update).await?;
        let files = Download::new(&self.upstream, &store, self.progress)?.run(&update, self.request).await?;
        Ok(Update { files, ..update })
    }

    /// The refs that came from this remote, and that it no longer has.
    async fn dropped(&self, store: &Store, upstream: &Summaries) -> Result<Vec<String>, PluginError> {
        let paths = store.list("refs/").await?.into_iter().map(|file| file.name).collect();
        let mut synced = store.find_all(paths).await?;
        synced.retain(|_, file| file.remote.as_ref() == Some(&self.remote));
        let total = synced.len();
        let dropped: Vec<_> = synced.into_keys().filter(|path| !upstream.refs().contains_key(path)).collect();
        let count = dropped.len();
        let is_implausible = count * 2 > total && (count > 1 || upstream.refs().is_empty());
        // Only the index may list the refs of some architectures.
        let listed: BTreeSet<_> = upstream.refs().keys().filter_map(|path| architecture(path)).collect();
        let is_uncertain = upstream.has_stale_index
            && dropped.iter().filter_map(|path| architecture(path)).any(|one| !listed.contains(one));
        if (is_implausible || is_uncertain) && !self.request.allow_deletions {
            return Err(format!(
                "the sync would delete {count} of {total} refs, which the remote no longer lists: {}. If that is intended, run \
                 `gossamer ostree sync {} --allow-deletions` (in the API: allow_deletions)",
                refs::shown(&dropped),
                self.repository.path()
            )
            .into());
        }
        Ok(dropped)
    }
}
