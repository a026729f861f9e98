//! One sync: afterwards the mirror has what the upstream has, and nothing else.
//!
//! Nothing is published before all of it is stored and verified, so clients see either the old repository or the new
//! one. When a sync fails, the next one reuses what was downloaded.

mod metadata;

use std::convert::Infallible;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use futures::stream::{self, TryStreamExt as _};
use gossamer_sdk::layout::name_tag;
use gossamer_sdk::sync::{Inventory, Progress, Staging};
use gossamer_sdk::{
    BodyReader, ClientError, Descriptor, Digest, Image, Manifest, PluginError, RegistryClient, RepositoryName,
};
use serde::{Deserialize, Serialize};
use tracing::{debug, warn};

use super::download::{Wanted, fetch};
use super::index::{self, Listed};
use super::location::Location;
use super::tree::{EXTRA_FILES, TREEINFO, Tree};
use super::upstream::Upstream;
use super::{Mirrors, Plan, relocate};
use crate::repository::{FILES, FileName, Repository};
use crate::{intake, package};

/// Concurrent downloads; upstreams refuse clients that open many more.
const DOWNLOADS_MAX: usize = 8;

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
    pub(super) plan: Plan,
    pub(super) progress: &'a Progress,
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
    pub(super) async fn run(&self) -> Result<(), PluginError> {
        let (context, repository) = (&self.mirrors.context, self.repository);
        let metadata = self.fetch_metadata().await?;
        let next = Next {
            packages: Staging::new(context, repository.content())?,
            files: Staging::new(context, &repository.part(FILES)?)?,
        };
        let staging = async {
            let (packages, is_relocated) = self.packages(metadata.primary()?).await?;
            self.progress.found(packages.by_path.count()?);
            let all = stream::iter(packages.by_path.values()).err_into();
            all.try_for_each_concurrent(DOWNLOADS_MAX, |package| {
                self.stage_package(&next, &packages, package)
            })
            .await?;
            self.stage_tree(&next.files).await?;
            let prepared = self.prepare(&metadata, is_relocated).await?;
            // From here until the metadata is published, clients may get a rebuilt package that does not match it.
            next.packages.publish().await?;
            next.files.publish().await?;
            self.publish(prepared).await
        };
        tokio::select! {
            published = staging => published?,
            never = hold(&context.registry, repository.metadata(), (&metadata.layers, HOLD_EVERY)) => match never {},
        }
        next.packages.prune().await?;
        next.files.prune().await?;
        if let Err(error) = self.mirrors.reconciler.recheck(repository.content()).await {
            warn!(%error, "The API does not list all packages of a mirror yet");
        }
        Ok(())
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
        match all.by_name.get(name)?.filter(|_| name.parse::<FileName>().is_ok()) {
            Some(Name::Unique(first, _)) if first != path => {}
            Some(Name::Unique(..)) => self.stage(&next.packages, name, wanted, Kind::Package).await?,
            Some(Name::Ambiguous) | None => {
                self.stage(&next.files, &path, wanted, Kind::PackageByPath).await?;
                if let Some(unescaped) = package.location.unescaped().and_then(|location| location.inside())
                    && all.by_path.get(&unescaped)?.is_none()
                {
                    self.stage(&next.files, &unescaped, wanted, Kind::PackageByPath).await?;
                }
            }
        }
        self.progress.stored();
        Ok(())
    }

    async fn stage_tree(&self, staging: &Staging) -> Result<(), PluginError> {
        let mut tree = Tree::default();
        for name in TREEINFO {
            tree.add_treeinfo(
                name,
                &String::from_utf8_lossy(&self.upstream.optional(name).await?.unwrap_or_default()),
            );
        }
        tree.add_extra_files(&String::from_utf8_lossy(
            &self.upstream.optional(EXTRA_FILES).await?.unwrap_or_default(),
        ));
        tree.add_keys(&String::from_utf8_lossy(&self.upstream.page().await.unwrap_or_default()));
        let demanded = &self.plan.properties.extra_files;
        tree.0.extend(demanded.iter().map(|path| (path.clone(), None)));
        for (path, checksum) in &tree.0 {
            let location = Location::known(path);
            // Many mirrors leave out the large images that the tree names.
            if demanded.contains(path) || self.upstream.has(&location).await? {
                self.stage(
                    staging,
                    path,
                    Wanted { location: &location, checksum: checksum.as_ref(), size: None },
                    Kind::File,
                )
                .await?;
            }
        }
        Ok(())
    }

    /// Downloads and verifies a file, unless it is published or staged already.
    async fn stage(
        &self,
        staging: &Staging,
        name: &str,
        wanted: Wanted<'_>,
        kind: Kind,
    ) -> Result<(), PluginError> {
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
            ours.is_ok_and(|ours| {
                ours.layers == manifest.layers() && ours.annotations == *manifest.annotations()
            })
        };
        if !staging.wants(&tag, is_current).await? {
            return Ok(());
        }
        let blob = fetch(&self.upstream, (&context.registry, staging.repository()), wanted).await?;
        if let Some(keys) = self.plan.keys.clone().filter(|_| kind != Kind::File) {
            let verified = intake::verify(context, (staging.repository(), blob), keys).await;
            verified.map_err(|error| format!("{name} is refused: {error}"))?;
        }
        Ok(staging.put(&tag, &image(blob)?).await?)
    }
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
