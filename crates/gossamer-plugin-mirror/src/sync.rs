//! One sync: lists every upstream, stages what has changed, and publishes it when all is there.

use axum::body::Body;
use futures::{FutureExt as _, StreamExt as _, TryStreamExt as _, stream};
use gossamer_egress::{Client, InvalidSettings};
use gossamer_sdk::beskar::ApiError;
use gossamer_sdk::files::{FileFormat as _, Files};
use gossamer_sdk::layout::FileName;
use gossamer_sdk::sync::{self, Inventory, Progress, Staging, Synchroniser};
use gossamer_sdk::{Context, Digest, Document, PluginError};

use crate::entry::{DIRECTORY, Details, Entry, LINK, REGULAR};
use crate::plugin::{Format, Repository};
use crate::settings::{Properties, SETTINGS, Source, sources};
use crate::{http, rsync};

/// Concurrent downloads; upstreams refuse clients that open many more.
pub(crate) const DOWNLOADS_MAX: usize = 8;

/// Entries of one upstream. The largest archives have a few million.
pub(crate) const ENTRIES_MAX: u64 = 20_000_000;

#[derive(Debug)]
pub(crate) struct Syncs {
    files: Files<Format>,
    pub(crate) client: Client,
}

/// What one upstream adds to the next state.
struct Part<'a> {
    /// With the credentials of the repository.
    client: &'a Client,
    source: &'a Source,
    config: u64,
    staging: &'a Staging,
    /// The names that earlier upstreams have.
    taken: &'a Inventory<()>,
    progress: &'a Progress,
}

impl Syncs {
    pub(crate) fn new(files: Files<Format>) -> Result<Self, InvalidSettings> {
        Ok(Self { files, client: Client::from_env()? })
    }

    fn context(&self) -> &Context {
        self.files.context()
    }

    async fn properties(&self, repository: &Repository) -> Result<Option<(Digest, Properties)>, ApiError> {
        let found = SETTINGS.read::<Properties>(&self.context().registry, repository.metadata()).await?;
        Ok(found.filter(|(_, properties)| properties.mirror))
    }

    async fn list(&self, client: &Client, source: &Source) -> Result<Inventory<Entry>, PluginError> {
        let entries = Inventory::new(self.context())?;
        if source.url.scheme() == "rsync" {
            rsync::Session::open(client, source, &entries).await?.close().await;
        } else {
            http::list((client, self.context()), source, &entries).await?;
        }
        Ok(entries)
    }

    /// The names that a sync would download, and those that it would remove.
    pub(crate) async fn differences(
        &self,
        repository: &Repository,
        sources: Vec<Source>,
    ) -> Result<(Vec<String>, Vec<String>), PluginError> {
        let (taken, mut add, mut remove) = (Inventory::new(self.context())?, Vec::new(), Vec::new());
        let client = self.client.for_repository(repository.as_str());
        for (config, source) in (0..).zip(&sources) {
            for entry in self.list(&client, source).await?.values() {
                let Some((name, details)) = claim((source, config), &taken, &entry?)? else { continue };
                let known =
                    self.files.by_name(repository, name.as_str()).await?.map(|file| Details::of(&file));
                add.extend(
                    (known.as_ref() != Some(&details) || !details.is_comparable())
                        .then(|| name.as_str().to_owned()),
                );
            }
        }
        self.files
            .each(repository, "", |file| {
                remove.extend(matches!(taken.get(&file.name), Ok(None)).then_some(file.name))
            })
            .await?;
        Ok((add, remove))
    }

    async fn stage_upstream(&self, part: Part<'_>) -> Result<(), PluginError> {
        let (source, part) = (part.source, &part);
        let entries = self.list(part.client, source).await?;
        // An upstream that is being set up, or a wrong path, must not empty the mirror.
        if !entries.values().any(|entry| entry.is_ok_and(|entry| entry.details.kind() != DIRECTORY)) {
            return Err(format!("{} lists no file", source.url.host_str().unwrap_or_default()).into());
        }
        let missing = &Inventory::new(self.context())?;
        let looks = stream::iter(entries.values())
            .map(|entry| async move { self.compare(part, entry?, missing).await });
        looks.buffer_unordered(4 * DOWNLOADS_MAX).try_collect::<()>().boxed().await?;
        let store = &|entry, content| self.store(part, entry, Some(content));
        match (source.url.scheme(), &source.http_url) {
            ("rsync", None) if missing.count()? == 0 => Ok(()),
            // A new session: servers end one that is silent for as long as the comparison may take.
            ("rsync", None) => {
                let entries = Inventory::new(self.context())?;
                let session = rsync::Session::open(part.client, source, &entries).await?;
                session.download((&entries, missing), store).boxed().await
            }
            (scheme, http_url) => {
                let base = http_url.as_ref().filter(|_| scheme == "rsync").unwrap_or(&source.url);
                let downloads = stream::iter(missing.values()).map(|entry| async move {
                    http::download(part.client, base, entry?, store).boxed().await
                });
                downloads.buffer_unordered(DOWNLOADS_MAX).try_collect::<()>().boxed().await
            }
        }
    }

    /// Stages an entry that has changed, or if it has content, notes that this is missing.
    async fn compare(
        &self,
        part: &Part<'_>,
        entry: Entry,
        missing: &Inventory<Entry>,
    ) -> Result<(), PluginError> {
        let Some((name, details)) = claim((part.source, part.config), part.taken, &entry)? else {
            return Ok(());
        };
        part.progress.found(1);
        let tag = Format::tag(name.as_str()).ok_or("no tag for a name")?;
        if !part.staging.wants(&tag, |manifest| details.is_in(manifest)).await? {
            part.progress.stored();
        } else if details.kind() == REGULAR {
            missing.insert(&entry.path, &Entry { path: entry.path.clone(), details })?;
        } else {
            self.store(part, Entry { path: entry.path, details }, None).await?;
        }
        Ok(())
    }

    async fn store(
        &self,
        part: &Part<'_>,
        Entry { path, details }: Entry,
        content: Option<Body>,
    ) -> Result<(), PluginError> {
        let blob = match content {
            Some(content) => {
                Some(self.context().registry.push_stream(part.staging.repository(), content).await?)
            }
            None => None,
        };
        if let (Some((_, found)), Some(listed)) = (blob, details.size)
            && found != listed
        {
            return Err(format!("{path:?} has {found} bytes instead of the {listed} that were listed; the upstream may be changing").into());
        }
        let (tag, image) = details.image(&part.source.name(&path)?, blob)?;
        part.staging.put(&tag, &image).await?;
        part.progress.stored();
        Ok(())
    }
}

/// The name and the details of an entry in the mirror. None for devices and the like, and if the name is taken.
fn claim(
    (source, config): (&Source, u64),
    taken: &Inventory<()>,
    entry: &Entry,
) -> Result<Option<(FileName, Details)>, PluginError> {
    let kind = entry.details.kind();
    if entry.path == "."
        || ![REGULAR, DIRECTORY, LINK].contains(&kind)
        || source.excludes(&entry.path, kind == DIRECTORY)
    {
        return Ok(None);
    }
    let name = source.name(&entry.path)?;
    if taken.get(name.as_str())?.is_some() {
        return Ok(None);
    }
    taken.insert(name.as_str(), &())?;
    Ok(Some((name, Details { config, ..entry.details.clone() })))
}

impl Synchroniser for Syncs {
    type Layout = Format;
    type Plan = Vec<Source>;

    const RECORD: Document =
        Document::new("sync", "application/vnd.gossamer.mirror.sync.v1+json", "dev.gossamer.mirror.sync")
            .requiring(sync::RIGHTS, &["/files"]);

    async fn schedule(&self, repository: &Repository) -> Result<Option<(Digest, u64)>, ApiError> {
        Ok(self
            .properties(repository)
            .await?
            .map(|(manifest, properties)| (manifest, properties.sync_every_seconds)))
    }

    async fn plan(&self, repository: &Repository) -> Result<Vec<Source>, ApiError> {
        let configs = self
            .properties(repository)
            .await?
            .map(|(_, properties)| properties.mirror_configs)
            .unwrap_or_default();
        if configs.is_empty() {
            return Err(ApiError::FailedPrecondition(format!(
                "{repository} is not a mirror, or has no mirror_configs"
            )));
        }
        sources(&configs)
    }

    async fn run(
        &self,
        repository: &Repository,
        sources: Vec<Source>,
        progress: &Progress,
    ) -> Result<(), PluginError> {
        let (staging, taken) =
            (&Staging::new(self.context(), repository.content())?, &Inventory::new(self.context())?);
        let client = &self.client.for_repository(repository.as_str());
        for (config, source) in (0..).zip(&sources) {
            self.stage_upstream(Part { client, source, config, staging, taken, progress }).await?;
        }
        staging.publish().await?;
        staging.prune().await?;
        Ok(self.files.recheck(repository).await?)
    }
}
