//! One sync: afterwards the mirror has what the upstream has, and nothing else.
//!
//! Nothing is published before all of it is stored and verified, so clients see either the old repository or the new
//! one. When a sync fails, the next one reuses what was downloaded.

mod extras;
mod metadata;

use std::convert::Infallible;
use std::io;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use axum::body::Body;
use futures::FutureExt as _;
use futures::stream::{self, TryStreamExt as _};
use gossamer_egress::{DOWNLOADS_MAX, Fetch};
use gossamer_sdk::files::facts::FACTS;
use gossamer_sdk::layout::{TITLE, name_tag};
use gossamer_sdk::sync::{Inventory, Progress, Publication, Staging, Unreadable};
use gossamer_sdk::{
    BodyReader, ClientError, Descriptor, Digest, Image, Manifest, PluginError, RegistryClient,
    RepositoryName, Tag, TagEntry,
};
use serde::{Deserialize, Serialize};
use tracing::{debug, warn};

use self::metadata::Metadata;
use super::download::{Wanted, fetch};
use super::index::{self, Listed};
use super::upstream::{FetchError, Upstream};
use super::{Mirrors, Plan, relocate};
use crate::repository::{FILES, FileName, Repository};
use crate::{intake, package};

/// After a failure, an upstream that is in the middle of an update gets this long to show that.
const UPDATE_WAIT: Duration = Duration::from_secs(1);

/// How often the registry is told that unreferenced metadata is still needed. Much less than any grace period with
/// which garbage collection lets pushes succeed.
const HOLD_EVERY: Duration = Duration::from_secs(30);

/// The annotation of a manifest with the upstream's checksum, where that is not the digest of the layer.
const CHECKSUM: &str = "dev.gossamer.yum.checksum";

/// The types of a file that is served by its path. No plugin claims the first, and the policy looks for the second.
const FILE_TYPES: (&str, &str) =
    ("application/vnd.gossamer.yum.file.v1.config+json", "application/octet-stream");

/// Everything that a sync needs.
pub(super) struct SyncRun<'a> {
    pub(super) mirrors: &'a Mirrors,
    pub(super) repository: &'a Repository,
    pub(super) upstream: Arc<Upstream>,
    /// In the last pass, what the pass before has seen.
    pub(super) earlier: Option<Arc<Upstream>>,
    pub(super) plan: &'a Plan,
    pub(super) progress: &'a Progress,
    pub(super) unreadable: Mutex<Unreadable>,
}

pub(super) enum Outcome {
    Published,
    /// This file of the upstream has changed meanwhile, so nothing is published.
    Changed(String),
}

/// The packages of the upstream.
#[derive(Clone)]
struct Packages {
    by_path: Inventory<Listed>,
    by_name: Inventory<Name>,
}

#[derive(Serialize, Deserialize)]
enum Name {
    /// All packages of this name are the same. The first has this path.
    Unique(String, gossamer_sdk::Checksum),
    Ambiguous,
}

/// The next state of the packages, which are served by name, and of the files, which are served by path.
struct Next {
    packages: Staging,
    files: Staging,
}

impl SyncRun<'_> {
    pub(super) async fn run(&self) -> Result<Outcome, PluginError> {
        let context = &self.mirrors.context;
        let repository = self.repository;
        let metadata = match self.fetch_metadata().await {
            Ok(metadata) => metadata,
            Err(error) => return self.unless_changed(error).await,
        };
        let next = Next {
            packages: Staging::new(context, repository.content())?,
            files: Staging::new(context, &repository.part(FILES)?)?,
        };
        let outcome = tokio::select! {
            outcome = self.stage_and_publish(&next, &metadata).boxed() => outcome?,
            never = hold(&context.registry, repository.metadata(), (&metadata.layers, HOLD_EVERY)) => match never {},
        };
        if let Outcome::Published = outcome {
            next.packages.prune().await?;
            next.files.prune().await?;
            if let Err(error) = self.mirrors.reconciler.recheck(repository.content()).await {
                warn!(%error, "The API does not list all packages of a mirror yet");
            }
        }
        Ok(outcome)
    }

    async fn stage_and_publish(&self, next: &Next, metadata: &Metadata) -> Result<Outcome, PluginError> {
        let staging = next.files.during(self.stage_all(next, metadata).boxed());
        let is_relocated = match next.packages.during(staging).await {
            Ok(is_relocated) => is_relocated,
            Err(error) => return self.unless_changed(error).await,
        };
        let publication = Publication::check(&[&next.packages, &next.files], |_| 0).await?;
        let prepared = self.prepare(metadata, is_relocated).await?;
        // A file may be unreadable just because the upstream has moved on.
        let is_complete =
            *self.unreadable.lock().unwrap_or_else(PoisonError::into_inner) == Unreadable::default();
        if let Some(earlier) = self.earlier.as_ref().filter(|_| is_complete && metadata.is_paired) {
            self.upstream.accept_repomd(earlier);
        }
        if let Some(name) = self.upstream.changed(Fetch::PATIENT).await? {
            return Ok(Outcome::Changed(name));
        }
        // From here until the metadata is published, clients may get a rebuilt package that does not match it.
        publication.publish(self.progress).await?;
        self.publish(prepared).await.map(|()| Outcome::Published)
    }

    /// Fails if the user has to decide. Returns whether the location of any package leads clients away from the mirror.
    async fn stage_all(&self, next: &Next, metadata: &Metadata) -> Result<bool, PluginError> {
        let (packages, is_relocated) = self.packages(metadata.primary()?).await?;
        let total = packages.by_path.count()?;
        self.progress.found(total);
        let all = stream::iter(packages.by_path.values()).err_into();
        all.try_for_each_concurrent(DOWNLOADS_MAX, |package| self.stage_package(next, &packages, package))
            .await?;
        let kept = self.stage_tree(&next.files).await?;
        for staging in [&next.packages, &next.files] {
            staging.drop_outdated().await?;
            staging.keep_undeletable().await?;
        }
        let mut unreadable = self.unreadable.lock().unwrap_or_else(PoisonError::into_inner).clone();
        self.plan.safeguards.check_unreadable(&unreadable, total)?;
        kept.iter().for_each(|(name, reason)| unreadable.add(name, reason));
        self.progress.skipped(unreadable);
        let mut before = 0;
        let mut deleted = 0;
        for staging in [&next.packages, &next.files] {
            for entry in staging.published().await? {
                let entry = entry?;
                if title(&entry).ends_with(".rpm") {
                    before += 1;
                    deleted += u64::from(!staging.is_wanted(&entry.tag)?);
                }
                tokio::task::consume_budget().await;
            }
        }
        self.plan.safeguards.check_deletions(deleted, before, total)?;
        Ok(is_relocated)
    }

    /// A missing file, or a wrong checksum or signature, is what an update of the upstream looks like.
    async fn unless_changed(&self, error: PluginError) -> Result<Outcome, PluginError> {
        tokio::time::sleep(UPDATE_WAIT).await;
        self.upstream.changed(Fetch::BRIEF).await.ok().flatten().map(Outcome::Changed).ok_or(error)
    }

    /// The packages, and whether the location of any leads clients away from the mirror.
    async fn packages(&self, primary: Digest) -> Result<(Packages, bool), PluginError> {
        let context = &self.mirrors.context;
        let packages = Packages { by_path: Inventory::new(context)?, by_name: Inventory::new(context)? };
        let read = move |reader| {
            let mut is_relocated = false;
            let visit = |package: Listed| {
                is_relocated |= package.location.inside().is_none();
                packages.add(&package)
            };
            index::packages(reader, visit).map(|()| (packages, is_relocated))
        };
        let read = BodyReader::run(self.metadata_file(&primary).await?, read).await?;
        Ok(read.map_err(|error| {
            format!("cannot use the upstream's primary list: {}", gossamer_sdk::Chain(&error))
        })?)
    }

    async fn metadata_file(&self, id: &Digest) -> Result<Body, ClientError> {
        self.mirrors
            .context
            .registry
            .blob(self.repository.metadata(), id)
            .await?
            .ok_or(ClientError::Nonsense("a blob is gone"))
    }

    async fn stage_package(&self, next: &Next, all: &Packages, package: Listed) -> Result<(), PluginError> {
        let (path, name) = (relocate::path(&package.location), package.location.name());
        let wanted =
            Wanted { location: &package.location, checksum: Some(&package.checksum), size: package.size };
        let is_stored = match all.by_name.get(name)?.filter(|_| name.parse::<FileName>().is_ok()) {
            Some(Name::Unique(first, _)) if first != path => true,
            Some(Name::Unique(..)) => self.stage(&next.packages, name, wanted, Kind::Package).await?,
            Some(Name::Ambiguous) | None => {
                if let Some(unescaped) = package.location.unescaped().and_then(|location| location.inside())
                    && all.by_path.get(&unescaped)?.is_none()
                {
                    self.stage(&next.files, &unescaped, wanted, Kind::PackageByPath).await?;
                }
                self.stage(&next.files, &path, wanted, Kind::PackageByPath).await?
            }
        };
        if is_stored {
            self.progress.stored();
        }
        Ok(())
    }

    /// Downloads and verifies a file, unless it is published or staged already. False if it is unreadable.
    async fn stage(
        &self,
        staging: &Staging,
        name: &str,
        wanted: Wanted<'_>,
        kind: Kind,
    ) -> Result<bool, PluginError> {
        let (context, tag) = (&self.mirrors.context, name_tag(name).ok_or("no tag for a name")?);
        let foreign = wanted.checksum.filter(|checksum| checksum.digest().is_none()).map(ToString::to_string);
        let image = |blob| {
            let image = if kind == Kind::Package {
                package::image(name, blob)
            } else {
                Image::of_file(FILE_TYPES, name, blob)
            };
            image.map(|image| {
                foreign.iter().fold(image, |image, checksum| image.annotated(CHECKSUM, checksum))
            })
        };
        let is_current = |manifest: &Manifest| {
            let (Some(checksum), [layer]) = (wanted.checksum, manifest.layers()) else { return false };
            let ours = image((checksum.digest().unwrap_or(layer.digest), layer.size));
            // Only what was uploaded has them.
            let mut layer = layer.clone();
            layer.annotations.remove(FACTS);
            ours.is_ok_and(|ours| ours.layers == [layer] && ours.annotations == *manifest.annotations())
        };
        if !staging.wants(&tag, is_current).await? {
            return Ok(true);
        }
        let keys = self.plan.keys.clone().filter(|_| kind != Kind::File);
        // A signature is verified in the registry's copy.
        let batch = keys.is_none().then_some(staging);
        let blob = match fetch(&self.upstream, (&context.registry, staging.repository()), wanted, batch).await
        {
            Err(error) if error.downcast_ref().is_some_and(FetchError::is_about_file) => {
                return Ok(self.skip(staging, &tag, name, &error.to_string()).map(|()| false)?);
            }
            fetched => fetched?,
        };
        if let Some(keys) = keys {
            let verified = intake::verify(context, (staging.repository(), blob), keys).await;
            verified.map_err(|error| format!("{name} is refused: {error}"))?;
        }
        staging.add(tag, image(blob)?).await?;
        Ok(true)
    }

    /// Leaves an unreadable file as it is published.
    fn skip(&self, staging: &Staging, tag: &Tag, name: &str, reason: &str) -> io::Result<()> {
        self.unreadable.lock().unwrap_or_else(PoisonError::into_inner).add(name, reason);
        staging.keep(tag)
    }
}

fn title(entry: &TagEntry) -> &str {
    entry.manifest.layers().first().and_then(|layer| layer.annotations.get(TITLE)).map_or("", String::as_str)
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Package,
    PackageByPath,
    File,
}

impl Packages {
    fn add(&self, package: &Listed) -> io::Result<()> {
        let (path, name) = (relocate::path(&package.location), package.location.name());
        if self.by_path.get(&path)?.is_some_and(|twin| twin.checksum != package.checksum) {
            return Err(io::Error::other(format!("it has two packages at {path:?}")));
        }
        self.by_path.insert(&path, package)?;
        match self.by_name.get(name)? {
            None => self.by_name.insert(name, &Name::Unique(path, package.checksum.clone())),
            Some(Name::Unique(_, checksum)) if checksum != package.checksum => {
                self.by_name.insert(name, &Name::Ambiguous)
            }
            Some(Name::Unique(..) | Name::Ambiguous) => Ok(()),
        }
    }
}

/// Keeps the registry from collecting files that nothing references yet.
async fn hold(
    registry: &RegistryClient,
    repository: &RepositoryName,
    (files, every): (&[Descriptor], Duration),
) -> Infallible {
    loop {
        tokio::time::sleep(every).await;
        for file in files {
            if let Err(error) = registry.blob_size(repository, &file.digest).await {
                debug!(%repository, %error, "Cannot tell the registry that a file is still needed, will retry");
            }
        }
    }
}

#[cfg(test)]
mod tests;
