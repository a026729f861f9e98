//! One sync: what `ostree pull --mirror` does, straight into the registry.

use std::sync::Arc;
use std::time::Duration;

use gossamer_egress::Client;
use gossamer_sdk::beskar::ApiError;
use gossamer_sdk::files::Files;
use gossamer_sdk::sync::{self, Progress, Synchroniser, Unreadable};
use gossamer_sdk::{Digest, Document, PluginError};

use crate::delta::Deltas;
use crate::download::Download;
use crate::format::{Format, Repository};
use crate::keys::Trusted;
use crate::mirror::Mirror;
use crate::plan::Origin;
use crate::publish::{Publisher, Update};
use crate::settings::{self, Remote, Request};
use crate::store::Store;
use crate::summaries::{INDEX, Summaries};
use crate::summary::Summary;
use crate::upstream::Upstream;

/// As in Beskar.
const TIMEOUT_SECONDS: u64 = 3_600;

/// How often a sync begins again because the upstream has changed under it.
const RESTARTS_MAX: usize = 3;

const UNVERIFIED: &str = "The remote's commits are verified, but its summary is not: add the OpenPGP key that signs it to the option gpg_key.";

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
    /// Empty for an ephemeral one.
    remote: String,
    request: &'a Request,
    progress: &'a Progress,
}

impl Pulls {
    pub(crate) fn new(files: Files<Format>, publisher: Arc<Publisher>, client: Client) -> Self {
        Self { files, publisher, client }
    }
}

impl Synchroniser for Pulls {
    type Layout = Format;
    type Plan = (Remote, Request);

    const RECORD: Document =
        Document::new("sync", "application/vnd.gossamer.ostree.sync.v1+json", "dev.gossamer.ostree.sync")
            .requiring(sync::RIGHTS, &["/file"]);

    async fn schedule(&self, repository: &Repository) -> Result<Option<(Digest, u64)>, ApiError> {
        let found = settings::stored(&self.files.context().registry, repository.as_str()).await?;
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
        let remote = if request.remote == remote.name { remote.name } else { String::new() };
        let upstream = Upstream { client: self.client.for_repository(repository.as_str()), url, keys };
        let pull = Pull { pulls: self, repository, upstream, remote, request: &request, progress };
        let seconds = request
            .timeout
            .map(|timeout| timeout.seconds)
            .filter(|seconds| *seconds > 0)
            .unwrap_or(TIMEOUT_SECONDS);
        let pulled = tokio::time::timeout(Duration::from_secs(seconds), Box::pin(pull.download())).await;
        let (update, skipped) = pulled.map_err(|_| {
            format!("it took more than its timeout of {seconds} s; sync again to continue it")
        })??;
        self.publisher.publish(&Store::new(&self.files, repository), &update).await?;
        progress.skipped(skipped);
        Ok(())
    }
}

impl Pull<'_> {
    /// Stores all that one state of the upstream needs, and returns that state with what it lacks.
    async fn download(&self) -> Result<(Update, Unreadable), PluginError> {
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

    async fn download_state(&self, summaries: Summaries) -> Result<(Update, Unreadable), PluginError> {
        let store = Store::new(&self.pulls.files, self.repository);
        let download = Download::new(&self.upstream, &store, self.progress)?;
        Box::pin(download.lost_files()).await?;
        let names = self.request.refs.as_deref().unwrap_or_default();
        let refs = self.upstream.refs(&summaries, names).await?;
        let present = Summaries::read(&store).await?;
        let paths = store.refs(present.refs()).await?.into_keys().collect();
        let marks =
            store.find_all(paths).await?.into_iter().map(|(path, file)| (path, file.facts.synced)).collect();
        let url = &self.upstream.url;
        let url = Digest::sha256(
            (url.origin().ascii_serialization() + url.path().trim_end_matches('/')).as_bytes(),
        );
        let mirror =
            Mirror { remote: &self.remote, url, request: self.request, present: &present, marks: &marks };
        let is_listed = refs.keys().all(|path| summaries.refs().contains_key(path));
        let verdict = self.upstream.keys.as_ref().map(|keys| keys.verify_summaries(&summaries));
        let warnings = Vec::from_iter(
            (summaries.is_signed() && verdict.as_ref().is_some_and(|verdict| *verdict != Ok(true)))
                .then(|| UNVERIFIED.to_owned()),
        );
        let origin = Origin::Sync { verifies: verdict.is_some() };
        let is_verified = verdict.map(|verdict| mirror.accept(verdict)).transpose()?;
        let synced = Some(mirror.mark(is_verified.map(|is_verified| is_verified && is_listed)));
        let mut dropped = Vec::new();
        if names.is_empty() {
            mirror.check_index(&summaries)?;
            dropped = mirror.dropped(&summaries)?;
        }
        // Clients fail on a delta that the upstream has made anew, unless it is replaced or removed.
        let listed = summaries.summary.as_ref().map(Summary::deltas).unwrap_or_default();
        for (delta, here) in store.deltas(&refs.values().copied().collect(), Deltas::new()).await? {
            dropped.extend(listed.get(&delta).filter(|id| **id != here).map(|_| delta.superblock()));
        }
        let mut update = Update { origin, refs, synced, dropped, warnings, summaries, ..Update::default() };
        self.pulls.publisher.check(&store, &update).await?;
        let mut outcome = download.run(&update, self.request).await?;
        if update.summaries.index_fault.is_some() {
            outcome
                .skipped
                .add(INDEX, "it is outdated or incomplete, so refs that only it lists are left out");
        }
        update.dropped.extend(outcome.outdated);
        Ok((Update { files: outcome.replacements, ..update }, outcome.skipped))
    }
}
