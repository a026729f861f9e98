//! A project's state and runs in the registry.

use std::collections::HashMap;
use std::io;
use std::time::Duration;

use bytes::Bytes;
use gossamer_jobs::bundle;
use gossamer_sdk::{
    Chain, ClientError, Descriptor, Digest, Format, Image, Manifest, Precondition, RegistryClient,
    RepositoryName, Tag,
};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use time::OffsetDateTime;
use tokio::sync::watch;
use tracing::{debug, warn};

use crate::history::Sweep;
use crate::record::{self, Run};
use crate::types::{LATEST, ProjectName, REQUIRES, Verdict};

const FORMAT: Format = Format::new("the record", 1);
const RECORD: &str = "dev.gossamer.jobs.record";
const STATE_TYPE: &str = "application/vnd.gossamer.jobs.state.v1+json";
const RUN_TYPE: &str = "application/vnd.gossamer.jobs.run.v1+json";
const DEPLOYED: &str = "deployed";
const ASKED: &str = "asked";

const RETRY_AFTER: Duration = Duration::from_secs(1);

/// Which rights of its deployer limit a deployment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Limit {
    /// The plugin of 0.1.0 accepted it, and no core has named its deployer yet. It runs as it did.
    #[default]
    Nothing,
    /// It sees what its deployer may pull.
    Pull,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Saved {
    pub(crate) deployed: Option<Digest>,
    /// The blob of the accepted project, and its size.
    pub(crate) bundle: Option<(Digest, u64)>,
    #[serde(default)]
    pub(crate) limit: Limit,
    pub(crate) last: Option<Verdict>,
    /// False for what 0.1.0 has accepted, which took an empty `truncate_to` for `d`.
    #[serde(default)]
    pub(crate) honours_empty_truncation: bool,
    /// The name of the project's home, which a later namesake does not get. None for what was accepted before 0.5.0, which
    /// keeps the files of the machine and the secrets without `projects`.
    #[serde(default)]
    pub(crate) home: Option<String>,
    /// Known only with a compute provider.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_by_administrator: bool,
    /// The names of jobs.
    #[serde(default)]
    pub(crate) paused: std::collections::BTreeSet<String>,
    /// The jobs whose start has moved earlier, with the old one in seconds since 1970, until those slots are recorded.
    #[serde(default)]
    pub(crate) backfills: std::collections::BTreeMap<String, i64>,
    /// The last sweep of each job.
    #[serde(default, skip_serializing_if = "std::collections::BTreeMap::is_empty")]
    pub(crate) sweeps: std::collections::BTreeMap<String, Sweep>,
    /// Of the feed, while a job has `on`.
    pub(crate) cursor: Option<String>,
    #[serde(with = "time::serde::rfc3339::option")]
    pub(crate) missed_pushes_at: Option<OffsetDateTime>,
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error("another instance has changed the project")]
    Superseded,
    #[error("{}", .0.reason())]
    Registry(#[from] ClientError),
    #[error(transparent)]
    Io(#[from] io::Error),
}

#[derive(Debug)]
pub(crate) struct Store {
    registry: RegistryClient,
    name: ProjectName,
    /// What the tags of state and runs point at. No run is called like the state.
    manifests: HashMap<String, Digest>,
    /// The layers of the state. They keep the bundles of unfinished runs from garbage collection.
    kept_bundles: Vec<Descriptor>,
    /// The bundle of each run that has begun and not ended.
    used_bundles: HashMap<String, Digest>,
    /// Why a write is being repeated.
    trouble: watch::Sender<Option<String>>,
}

impl Store {
    pub(crate) fn new(
        registry: RegistryClient,
        name: ProjectName,
        trouble: watch::Sender<Option<String>>,
    ) -> Self {
        Self {
            registry,
            name,
            manifests: HashMap::new(),
            kept_bundles: Vec::new(),
            used_bundles: HashMap::new(),
            trouble,
        }
    }

    pub(crate) async fn load(&mut self) -> Result<(Saved, Vec<Run>), Error> {
        let mut saved = Saved::default();
        if let Some((digest, manifest)) =
            self.registry.manifest(&self.name.state, &tag(DEPLOYED)?.into()).await?
        {
            saved = record(&self.name, &manifest)?.unwrap_or_default();
            self.kept_bundles = manifest.layers().to_vec();
            self.manifests.insert(DEPLOYED.to_owned(), digest);
        }
        let runs = self.runs(&self.name, None).await?;
        self.manifests.extend(runs.iter().map(|(digest, run)| (run.id.clone(), *digest)));
        runs.iter().for_each(|(_, run)| self.note_bundle(run));
        Ok((saved, runs.into_iter().map(|(_, run)| run).collect()))
    }

    /// The runs of any project, or of one job there.
    pub(crate) async fn runs(
        &self,
        project: &ProjectName,
        job: Option<&str>,
    ) -> Result<Vec<(Digest, Run)>, Error> {
        let prefix = job.map(record::prefix).unwrap_or_default();
        let (mut after, mut runs) = (prefix.parse::<Tag>().ok(), Vec::new());
        loop {
            let page = self.registry.contents(&project.runs, after.as_ref()).await?;
            after =
                page.last().map(|last| last.tag.clone()).filter(|last| last.as_str().starts_with(&prefix));
            for entry in page {
                let run = record(project, &entry.manifest)?.map(|run| with_log_sizes(run, &entry.manifest));
                runs.extend(
                    run.filter(|run| run.id == entry.tag.as_str() && job.is_none_or(|job| job == run.job))
                        .map(|run| (entry.digest, run)),
                );
            }
            if after.is_none() {
                return Ok(runs);
            }
        }
    }

    /// Whether the registry has a later attempt at this run, or its end.
    pub(crate) async fn is_ahead_of(&self, run: &Run) -> Result<bool, Error> {
        let found = self.registry.manifest(&self.name.runs, &tag(&run.id)?.into()).await?;
        let Some((_, manifest)) = found else { return Ok(false) };
        let stored: Option<Run> = record(&self.name, &manifest)?;
        Ok(stored.is_some_and(|stored| stored.attempts > run.attempts || stored.ended_at.is_some()))
    }

    /// The project that was pushed last, and its manifest if its author had the right to deploy.
    pub(crate) async fn pushed(&self) -> Result<Option<(Digest, Option<Manifest>)>, Error> {
        let found = self.registry.manifest(self.name.pushed(), &tag(LATEST)?.into()).await?;
        Ok(found.map(|(digest, manifest)| (digest, is_checked(&self.name, &manifest).then_some(manifest))))
    }

    pub(crate) async fn bundle(&self, repository: &RepositoryName, digest: &Digest) -> Result<Bytes, Error> {
        let body = self
            .registry
            .blob(repository, digest)
            .await?
            .ok_or(ClientError::Nonsense("the project's files are gone"))?;
        let content = axum::body::to_bytes(body, bundle::BYTES_MAX).await.map_err(io::Error::other)?;
        let is_whole = Digest::of(digest.algorithm(), &content) == *digest;
        Ok(is_whole.then_some(content).ok_or(ClientError::Nonsense("the project's files are damaged"))?)
    }

    /// `new` is the content of a bundle that was not saved before.
    pub(crate) async fn save(&mut self, saved: &Saved, new: Option<Bytes>) -> Result<(), Error> {
        let mut image =
            image(&self.name, STATE_TYPE, saved.bundle.map(|bundle| ("application/json", bundle)), saved)?;
        let is_still_used = |layer: &&Descriptor| {
            saved.bundle.is_none_or(|(current, _)| current != layer.digest)
                && self.used_bundles.values().any(|used| *used == layer.digest)
        };
        image.layers.extend(self.kept_bundles.iter().filter(is_still_used).cloned());
        self.put(self.name.state.clone(), DEPLOYED, &image, new).await?;
        self.kept_bundles = image.layers;
        Ok(())
    }

    /// Without a new `log`, the run keeps the one that it names.
    pub(crate) async fn save_run(&mut self, run: &mut Run, log: Option<Bytes>) -> Result<(), Error> {
        if let Some(log) = &log {
            run.log = Some(Digest::sha256(log));
            run.log_bytes = log.len() as u64;
        } else {
            self.forget_deleted_log(run).await;
        }
        for earlier in &mut run.earlier {
            self.forget_deleted_log(earlier).await;
        }
        let mut image = image(&self.name, RUN_TYPE, None, run)?;
        for result in [&*run].into_iter().chain(&run.earlier) {
            let layer = result.log.map(|digest| ("text/plain", (digest, result.log_bytes)));
            image.layers.extend(self.name.image(RUN_TYPE, layer).map_err(io::Error::other)?.layers);
        }
        self.put(self.name.runs.clone(), &run.id, &image, log).await?;
        self.note_bundle(run);
        Ok(())
    }

    /// The registry would refuse the record for ever.
    async fn forget_deleted_log(&self, run: &mut Run) {
        if let Some(kept) = &run.log
            && matches!(self.registry.blob_size(&self.name.runs, kept).await, Ok(None))
        {
            run.log = None;
        }
    }

    /// Deletes the project with its runs. It can be repeated after a failure.
    pub(crate) async fn delete_project(&mut self) -> Result<(), Error> {
        // First, or the pushed project would be deployed again, without its history.
        self.registry.delete(self.name.pushed(), &tag(LATEST)?.into()).await?;
        for repository in [&self.name.runs, &self.name.authors, &self.name.state, self.name.pushed()] {
            self.registry.delete_repository(repository).await?;
        }
        *self = Self::new(self.registry.clone(), self.name.clone(), self.trouble.clone());
        Ok(())
    }

    fn note_bundle(&mut self, run: &Run) {
        match run.progress.as_ref().and_then(|progress| progress.bundle) {
            Some((bundle, _)) => self.used_bundles.insert(run.id.clone(), bundle),
            None => self.used_bundles.remove(&run.id),
        };
    }

    pub(crate) async fn log(&self, run: &Run) -> Result<Option<Bytes>, Error> {
        let Some(digest) = &run.log else { return Ok(None) };
        let Some(body) = self.registry.blob(&self.name.runs, digest).await? else { return Ok(None) };
        Ok(Some(axum::body::to_bytes(body, usize::MAX).await.map_err(io::Error::other)?))
    }

    /// A registry that deletes nothing keeps the record, which does no harm.
    pub(crate) async fn forget(&mut self, run: &Run) {
        if let Some(manifest) = self.manifests.remove(&run.id) {
            self.delete(&self.name.runs, manifest).await;
        }
    }

    /// Repeats until it is stored or can never be: runs go on while a core restarts, and their ends must not be lost.
    async fn put(
        &mut self,
        repository: RepositoryName,
        name: &str,
        image: &Image,
        blob: Option<Bytes>,
    ) -> Result<(), Error> {
        let old = self.manifests.get(name).copied();
        let tag = tag(name)?;
        let new = loop {
            let attempt = async {
                if let Some(blob) = &blob {
                    self.registry.put_blob(&repository, blob.clone()).await?;
                }
                self.move_tag(&repository, &tag, old, image).await
            };
            match attempt.await {
                Ok(Some(new)) => break new,
                Ok(None) | Err(ClientError::Fenced { .. }) => return Err(Error::Superseded),
                Err(error) => {
                    if self
                        .trouble
                        .send_replace(Some(format!("cannot write to {repository}: {}", error.reason())))
                        .is_none()
                    {
                        warn!(%repository, error = %Chain(&error), "Cannot write a record, will retry");
                    }
                    tokio::time::sleep(RETRY_AFTER).await;
                }
            }
        };
        self.trouble.send_replace(None);
        self.manifests.insert(name.to_owned(), new);
        if let Some(old) = old.filter(|old| *old != new) {
            self.delete(&repository, old).await;
        }
        Ok(())
    }

    /// Moves `tag` from the manifest `old` to `image`. None if another owner has moved it.
    async fn move_tag(
        &self,
        repository: &RepositoryName,
        tag: &Tag,
        old: Option<Digest>,
        image: &Image,
    ) -> Result<Option<Digest>, ClientError> {
        let mut put = self
            .registry
            .put_image_if(repository, tag, image, old.map_or(Precondition::Nothing, Precondition::Only))
            .await?;
        // What a user has put there or deleted is no record of another owner.
        if put.is_none() {
            let found = self.registry.manifest(repository, &tag.clone().into()).await?;
            if found.as_ref().is_none_or(|(_, manifest)| !is_checked(&self.name, manifest)) {
                let present = found.map_or(Precondition::Nothing, |(digest, _)| Precondition::Only(digest));
                put = self.registry.put_image_if(repository, tag, image, present).await?;
            }
        }
        Ok(put.map(|put| put.manifest))
    }

    async fn delete(&self, repository: &RepositoryName, manifest: Digest) {
        if let Err(error) = self.registry.delete_manifest(repository, &manifest).await {
            debug!(%repository, %error, "An old record stays in the registry");
        }
    }
}

/// Has the core check that the user of the running request may deploy.
pub(crate) async fn authorise(registry: &RegistryClient, name: &ProjectName) -> Result<(), Error> {
    let image = name.image(STATE_TYPE, None).map_err(io::Error::other)?;
    Ok(registry.put_image(&name.state, &tag(ASKED)?, &image, Precondition::Anything).await.map(drop)?)
}

fn with_log_sizes(run: Run, manifest: &Manifest) -> Run {
    let layer = manifest.layers().iter().find(|layer| Some(layer.digest) == run.log);
    let earlier = run.earlier.into_iter().map(|earlier| with_log_sizes(earlier, manifest)).collect();
    Run { log_bytes: layer.map_or(0, |layer| layer.size), earlier, ..run }
}

fn is_checked(name: &ProjectName, manifest: &Manifest) -> bool {
    manifest.annotations().get(REQUIRES) == Some(&name.requirement())
}

/// None for what is no record. One that cannot be read is an error: without it, its run would be repeated.
fn record<T: DeserializeOwned>(name: &ProjectName, manifest: &Manifest) -> io::Result<Option<T>> {
    let text = manifest.annotations().get(RECORD).filter(|_| is_checked(name, manifest));
    text.map(|text| FORMAT.from_json(text.as_bytes())).transpose()
}

fn image(
    name: &ProjectName,
    kind: &str,
    layer: Option<(&str, (Digest, u64))>,
    record: &impl Serialize,
) -> io::Result<Image> {
    Ok(name.image(kind, layer).map_err(io::Error::other)?.annotated(RECORD, serde_json::to_string(record)?))
}

fn tag(text: &str) -> io::Result<Tag> {
    text.parse().map_err(io::Error::other)
}
