//! One sync: what `ostree pull --mirror` does, straight into the registry.
//!
//! Objects are named by their content, so adding them changes nothing for clients. Refs move only when all is there.

use std::collections::BTreeMap;
use std::io::{BufReader, Seek as _};
use std::path::PathBuf;
use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::{FutureExt as _, TryStreamExt as _, stream};
use gossamer_egress::{Client, InvalidSettings, SendError, Status, read};
use gossamer_openpgp::{Keyring, NotTrusted};
use gossamer_sdk::beskar::ApiError;
use gossamer_sdk::files::FileFormat as _;
use gossamer_sdk::layout::FileName;
use gossamer_sdk::sync::{self, Inventory, Progress, Synchroniser};
use gossamer_sdk::{Digest, Document, PluginError, Precondition};
use reqwest::{Response, StatusCode};
use tokio::io::AsyncWriteExt as _;
use tokio_util::io::ReaderStream;
use url::Url;

use crate::object::{self, Commit, Directory, Id, METADATA_BYTES_MAX};
use crate::plugin::{Format, Repository};
use crate::refs::{HEADS, Store};
use crate::settings::{Properties, Remote, Request, SETTINGS};

const DOWNLOADS_MAX: usize = 8;

/// As in Beskar.
const TIMEOUT_SECONDS: u64 = 3_600;

/// As in OSTree.
const DEPTH_MAX: usize = 256;

/// The annotation of a directory's object that is stored after all that is below it. A later sync stops there.
const COMPLETE: &str = "dev.gossamer.ostree.complete";

/// Where OSTree looks for the keys that it trusts for every remote.
const TRUSTED: &str = "/usr/share/ostree/trusted.gpg.d";

#[derive(Debug)]
pub(crate) struct Pulls {
    store: Store,
    pub(crate) client: Client,
}

struct Pull<'a> {
    pulls: &'a Pulls,
    repository: &'a Repository,
    /// With the credentials of the repository.
    client: Client,
    url: Url,
    /// None if commits need no signature.
    keys: Option<Vec<Keyring>>,
    /// The files that this sync has dealt with.
    seen: Inventory<()>,
    progress: &'a Progress,
}

impl Pulls {
    pub(crate) fn new(store: Store) -> Result<Self, InvalidSettings> {
        Ok(Self { store, client: Client::from_env()? })
    }
}

impl Synchroniser for Pulls {
    type Layout = Format;
    type Plan = (Remote, Request);

    const RECORD: Document =
        Document::new("sync", "application/vnd.gossamer.ostree.sync.v1+json", "dev.gossamer.ostree.sync")
            .requiring(sync::RIGHTS, &["/file"]);

    async fn schedule(&self, repository: &Repository) -> Result<Option<(Digest, u64)>, ApiError> {
        let found = SETTINGS.read::<Properties>(self.store.registry(), repository.metadata()).await?;
        Ok(found.map(|(manifest, properties)| {
            (manifest, properties.sync.and_then(|sync| sync.sync_every_seconds).unwrap_or_default())
        }))
    }

    async fn plan(&self, repository: &Repository) -> Result<(Remote, Request), ApiError> {
        let (properties, _) = self.store.properties(repository).await?;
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
        let keys = (!remote.no_gpg_verify).then(|| keys(&remote)).transpose()?;
        let pull = Pull {
            pulls: self,
            repository,
            client: self.client.for_repository(repository.as_str()),
            url: remote.url()?,
            keys,
            seen: Inventory::new(self.store.files.context())?,
            progress,
        };
        let seconds = request
            .timeout
            .map(|timeout| timeout.seconds)
            .filter(|seconds| *seconds > 0)
            .unwrap_or(TIMEOUT_SECONDS);
        let pulled = tokio::time::timeout(Duration::from_secs(seconds), pull.objects(&request)).await;
        let refs = pulled.map_err(|_| {
            format!("it took more than its timeout of {seconds} s; sync again to continue it")
        })??;
        for (name, id) in refs {
            self.store
                .replace(repository, &format!("{HEADS}{name}"), format!("{}\n", id.hex()).into())
                .await?;
        }
        Ok(self.store.summarise(repository).await?)
    }
}

/// The keys of a remote, or else those of the machine.
fn keys(remote: &Remote) -> Result<Vec<Keyring>, PluginError> {
    if let Some(keys) = remote.keys()? {
        return Ok(vec![keys]);
    }
    let directory = std::env::var_os("OSTREE_GPG_HOME").map_or_else(|| PathBuf::from(TRUSTED), PathBuf::from);
    let files = std::fs::read_dir(&directory).into_iter().flatten().flatten().map(|entry| entry.path());
    let files =
        files.filter(|path| path.extension().is_some_and(|ending| ending == "gpg" || ending == "asc"));
    let keys: Vec<_> = files.filter_map(|path| Keyring::read(&std::fs::read(path).ok()?).ok()).collect();
    if keys.is_empty() {
        return Err(format!("there is no key to verify commits with, in gpg_key or in {}; give one with --key, or use --no-gpg-verify", directory.display()).into());
    }
    Ok(keys)
}

impl Pull<'_> {
    /// Stores all objects of the refs, and returns those.
    async fn objects(&self, request: &Request) -> Result<BTreeMap<String, Id>, PluginError> {
        let config =
            self.small("config").await?.ok_or("the remote is no OSTree repository: it has no config")?;
        if !String::from_utf8_lossy(&config)
            .lines()
            .any(|line| line.replace(' ', "").starts_with("mode=archive"))
        {
            return Err("the remote is no OSTree repository of the mode archive".into());
        }
        let refs = self.refs(request.refs.as_deref().unwrap_or_default()).await?;
        for (name, id) in &refs {
            format!("{HEADS}{name}")
                .parse::<FileName>()
                .map_err(|error| format!("the ref {name:?}: {error}"))?;
            let head =
                self.commit(id).await?.ok_or_else(|| format!("the remote lacks the commit of {name}"))?;
            let mut parent = head.parent;
            // Remotes delete old commits, so the history may end anywhere.
            for _ in 0..u64::try_from(request.depth).unwrap_or(u64::MAX) {
                let Some(id) = parent else { break };
                parent = self.commit(&id).await?.and_then(|commit| commit.parent);
            }
        }
        Ok(refs)
    }

    async fn refs(&self, names: &[String]) -> Result<BTreeMap<String, Id>, PluginError> {
        let listed = match self.small("summary").await? {
            Some(summary) => object::summary(&summary).ok_or("the remote's summary is damaged")?,
            None if names.is_empty() => {
                return Err("the remote has no summary, so name the refs to sync".into());
            }
            None => BTreeMap::new(),
        };
        let mut refs = BTreeMap::new();
        for name in names {
            let path = format!("{HEADS}{name}")
                .parse::<FileName>()
                .map_err(|error| format!("the ref {name:?}: {error}"))?;
            let id = match listed.get(name) {
                Some(id) => Some(*id),
                None => self
                    .small(path.as_str())
                    .await?
                    .and_then(|text| Id::parse(&String::from_utf8_lossy(&text))),
            };
            refs.insert(name.clone(), id.ok_or_else(|| format!("the remote has no ref {name:?}"))?);
        }
        Ok(if names.is_empty() { listed } else { refs })
    }

    /// Stores a commit with its whole tree, and returns it. None if the remote does not have it.
    async fn commit(&self, id: &Id) -> Result<Option<Commit>, PluginError> {
        let Some(content) = self.metadata(id, "commit").await? else { return Ok(None) };
        let commit =
            object::commit(&content).ok_or_else(|| format!("the commit {} is malformed", id.hex()))?;
        let detached = self.small(&id.path("commitmeta")).await?;
        if let Some(keys) = &self.keys {
            verify(keys, &content, detached.as_deref())
                .map_err(|error| format!("the commit {} is refused: {error}", id.hex()))?;
        }
        self.directory(commit.root, 0).await?;
        if let Some(detached) = detached {
            self.pulls.store.replace(self.repository, &id.path("commitmeta"), detached.into()).await?;
        }
        self.put(&id.path("commit"), content.into(), false).await?;
        Ok(Some(commit))
    }

    fn directory(
        &self,
        Directory { tree, meta }: Directory,
        depth: usize,
    ) -> BoxFuture<'_, Result<(), PluginError>> {
        let missing = |id: &Id, kind| format!("the remote lacks {}", id.path(kind));
        async move {
            if self.is_new(&meta.path("dirmeta")).await? {
                let content =
                    self.metadata(&meta, "dirmeta").await?.ok_or_else(|| missing(&meta, "dirmeta"))?;
                self.put(&meta.path("dirmeta"), content.into(), false).await?;
            }
            let stored = self.pulls.store.manifest(self.repository, &tree.path("dirtree")).await?;
            if stored.is_some_and(|(_, manifest)| manifest.annotations().contains_key(COMPLETE)) {
                return Ok(());
            }
            let content = self.metadata(&tree, "dirtree").await?.ok_or_else(|| missing(&tree, "dirtree"))?;
            let (files, directories) = object::tree(&content)
                .filter(|_| depth < DEPTH_MAX)
                .ok_or("a directory is malformed or too deep")?;
            stream::iter(files.into_iter().map(Ok))
                .try_for_each_concurrent(DOWNLOADS_MAX, |id| self.file(id))
                .await?;
            for directory in directories {
                self.directory(directory, depth + 1).await?;
            }
            self.put(&tree.path("dirtree"), content.into(), true).await
        }
        .boxed()
    }

    async fn file(&self, id: Id) -> Result<(), PluginError> {
        let path = id.path("filez");
        if !self.is_new(&path).await? {
            return Ok(());
        }
        let mut answer = self.ask(&path).await?.ok_or_else(|| format!("the remote lacks {path}"))?;
        let mut file =
            tokio::fs::File::from_std(tempfile::tempfile_in(&self.pulls.store.files.context().directory)?);
        while let Some(piece) = answer.chunk().await.map_err(|error| SendError::lost(&self.url, &error))? {
            file.write_all(&piece).await?;
        }
        file.flush().await?;
        let mut file = file.into_std().await;
        let check = move || {
            file.rewind()?;
            let is_right = id.is_of_file(BufReader::new(&file)).unwrap_or(false);
            file.rewind().map(|()| is_right.then_some(file))
        };
        let file = tokio::task::spawn_blocking(check)
            .await??
            .ok_or_else(|| format!("{path} does not match its checksum"))?;
        self.put(
            &path,
            Body::from_stream(ReaderStream::with_capacity(tokio::fs::File::from_std(file), 128 << 10)),
            false,
        )
        .await
    }

    /// Whether an object has yet to be stored, by the caller.
    async fn is_new(&self, path: &str) -> Result<bool, PluginError> {
        if self.seen.get(path)?.is_some() {
            return Ok(false);
        }
        self.seen.insert(path, &())?;
        Ok(self.pulls.store.manifest(self.repository, path).await?.is_none())
    }

    async fn put(&self, path: &str, content: Body, is_complete: bool) -> Result<(), PluginError> {
        let (registry, part) = (self.pulls.store.registry(), self.repository.content());
        self.progress.found(1);
        let (tag, image) = Format::image(path, registry.push_stream(part, content).await?)?;
        let image = if is_complete { image.annotated(COMPLETE, true) } else { image };
        registry.put_image(part, &tag, &image, Precondition::Anything).await?;
        self.progress.stored();
        Ok(())
    }

    async fn metadata(&self, id: &Id, kind: &str) -> Result<Option<Bytes>, PluginError> {
        match self.small(&id.path(kind)).await? {
            Some(content) if !id.is_of(&content) => {
                Err(format!("{} does not match its checksum", id.path(kind)).into())
            }
            found => Ok(found),
        }
    }

    async fn small(&self, path: &str) -> Result<Option<Bytes>, PluginError> {
        let Some(answer) = self.ask(path).await? else { return Ok(None) };
        Ok(Some(read(answer, METADATA_BYTES_MAX).await?))
    }

    /// None for what the remote lacks, for which buckets answer 403. A fault is tried twice more.
    async fn ask(&self, path: &str) -> Result<Option<Response>, PluginError> {
        let (mut url, mut pauses) = (self.url.clone(), [100, 1_000].into_iter());
        url.path_segments_mut()
            .map_err(|()| "the remote's URL has no path")?
            .pop_if_empty()
            .extend(path.split('/'));
        loop {
            let error = match self.client.get(&url).await {
                Ok(answer) if answer.status() == StatusCode::OK => return Ok(Some(answer)),
                Ok(answer) if [404, 410].contains(&answer.status().as_u16()) => return Ok(None),
                // Buckets answer 403 for what they do not have, but every repository has a config.
                Ok(answer) if answer.status() == StatusCode::FORBIDDEN && path != "config" => {
                    return Ok(None);
                }
                Ok(answer) => SendError::answer(&url, format!("{} for {path}", Status::of(&answer))),
                Err(error) => error,
            };
            tokio::time::sleep(Duration::from_millis(pauses.next().ok_or(error)?)).await;
        }
    }
}

fn verify(keys: &[Keyring], commit: &[u8], detached: Option<&[u8]>) -> Result<(), NotTrusted> {
    let mut refused = NotTrusted::Unsigned;
    for packet in detached.and_then(object::signatures).unwrap_or_default() {
        for keys in keys {
            match gossamer_openpgp::signature(packet).and_then(|signature| keys.verify(&signature, commit)) {
                Ok(()) => return Ok(()),
                Err(error) => refused = error,
            }
        }
    }
    Err(refused)
}
