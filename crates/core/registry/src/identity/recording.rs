//! Records what files are: at their commit, and later for those that lack a record, such as an earlier release's.

use std::collections::{HashMap, HashSet};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use gossamer_oci::{Digest, RepositoryName};

use super::layouts::rpm_header::{self, BEGINNING_BYTES, Header, MAIN_BYTES, SOURCE_BYTES};
use super::{Identity, IdentityError, Origin, layouts};
use crate::catalog::Change;
use crate::catalog::identities::Identities;
use crate::{Blob, Error, Registry, StoredManifest};

/// Files whose content is read at once.
const READS_MAX: usize = 16;

/// How long a commit waits for a slow store. The files that are left get their records later.
const COMMIT_WAIT_MAX: Duration = Duration::from_secs(5);

/// A manifest, and the repository that has its blobs.
type Held<'a> = (Arc<StoredManifest>, &'a RepositoryName);
type Found = (Digest, Result<Identity, IdentityError>);

impl Registry {
    /// What a manifest is, or would be, in `repository`. Its blobs are in `holder`.
    pub async fn identify(
        &self,
        repository: &RepositoryName,
        holder: &RepositoryName,
        stored: &StoredManifest,
    ) -> Result<Identity, IdentityError> {
        let (identity, _) = Identity::of_manifest(repository, stored);
        let Some(layer) = layouts::rpm_layer(repository, &stored.manifest) else { return Ok(identity) };
        // The record in another format has only what the manifest states.
        if holder.plugin() == repository.plugin() {
            let recorded = self.recorded(holder, vec![stored.digest]).await?.remove(&stored.digest);
            if let Some(recorded) = recorded.filter(|recorded| recorded.package.is_some()) {
                return Ok(recorded);
            }
        }
        match self.blob(holder, &layer.digest).await {
            Ok(blob) => with_header(identity, &blob).await,
            Err(Error::BlobUnknown(_) | Error::NameUnknown(_)) => Err(IdentityError::NotStored),
            Err(error) => Err(error.into()),
        }
    }

    /// What these stored manifests are. It records what is missing, and leaves out a manifest that is gone or damaged.
    pub async fn identities(
        &self,
        repository: &RepositoryName,
        manifests: Vec<Digest>,
    ) -> Result<HashMap<Digest, Result<Identity, IdentityError>>, Error> {
        let mut recorded = self.recorded(repository, manifests.clone()).await?;
        // A restore or an import can bring a mirror's files before its settings.
        if self.is_mirror(repository).await? {
            recorded.values_mut().for_each(|identity| identity.origin = Origin::Mirrored);
        }
        let missing: Vec<_> = manifests.into_iter().filter(|digest| !recorded.contains_key(digest)).collect();
        let found = self.identify_stored(repository, &missing).await?;
        // A reader gets its answer also from a registry that cannot write.
        drop(self.record(repository, &found).await);
        Ok(recorded.into_iter().map(|(digest, identity)| (digest, Ok(identity))).chain(found).collect())
    }
}

impl Registry {
    /// The records for a commit. A failure does not refuse that: the file is identified again when it is needed.
    pub(crate) fn identify_new<'a>(
        &'a self,
        repository: &'a RepositoryName,
        manifests: Vec<Held<'a>>,
    ) -> BoxFuture<'a, Identities> {
        Box::pin(async move {
            if repository.plugin().is_none() {
                return Identities::new();
            }
            let found = self.identify_all(repository, manifests, COMMIT_WAIT_MAX).await;
            known(&found.unwrap_or_default())
        })
    }

    /// Records what the manifests are that have come since this process last did so, or at first all.
    pub async fn record_missing(&self) -> Result<(), Error> {
        let first = self.inner.unidentified.load(Ordering::Relaxed);
        let next = self.inner.catalog.head().borrow().next();
        for repository in self.query(move |catalog| catalog.parts_pushed_since(first)).await? {
            let mut after = (first, String::new());
            loop {
                let name = repository.clone();
                let slice = self.query(move |catalog| catalog.pushed_after(&name, &after)).await?;
                let Some(last) = slice.last() else { break };
                after = (last.sequence, last.digest.to_string());
                let manifests: Vec<_> =
                    slice.iter().filter(|it| !it.is_identified).map(|it| it.digest).collect();
                let found = self.identify_stored(&repository, &manifests).await?;
                self.record(&repository, &found).await?;
                // An outage passes. Any other fault of one file must not keep the others from their records.
                for (_, result) in found {
                    if let Err(IdentityError::Registry(error)) = result
                        && error.outage().is_some()
                    {
                        return Err(error);
                    }
                }
            }
        }
        self.inner.unidentified.store(next.get(), Ordering::Relaxed);
        Ok(())
    }

    async fn identify_stored(
        &self,
        repository: &RepositoryName,
        manifests: &[Digest],
    ) -> Result<Vec<Found>, Error> {
        let mut found = Vec::new();
        for digests in manifests.chunks(READS_MAX) {
            let name = repository.clone();
            let digests = digests.to_vec();
            // This passes by the index, from which so many manifests would displace those that clients use.
            let rows = self.query(move |catalog| {
                digests.into_iter().map(|digest| catalog.manifest(&name, &digest.into())).collect()
            });
            let rows: Vec<_> = rows.await?;
            let stored = rows.into_iter().flatten().flat_map(StoredManifest::from_row);
            let held = stored.map(|stored| (Arc::new(stored), repository)).collect();
            found.extend(self.identify_all(repository, held, Duration::MAX).await?);
        }
        Ok(found)
    }

    /// Leaves out the manifests that have no result in time.
    async fn identify_all(
        &self,
        repository: &RepositoryName,
        manifests: Vec<Held<'_>>,
        wait_max: Duration,
    ) -> Result<Vec<Found>, Error> {
        let holders: HashSet<_> = manifests.iter().map(|(_, holder)| *holder).collect();
        let mut mirrors = HashSet::new();
        for holder in holders {
            if self.is_mirror(holder).await? {
                mirrors.insert(holder);
            }
        }
        let mut reads = Vec::new();
        for (stored, holder) in manifests {
            let is_mirrored = mirrors.contains(holder);
            reads.push(async move {
                let mut result = Box::pin(self.identify(repository, holder, &stored)).await;
                if is_mirrored && let Ok(identity) = &mut result {
                    identity.origin = Origin::Mirrored;
                }
                (stored.digest, result)
            });
        }
        let results = stream::iter(reads).buffer_unordered(READS_MAX).boxed();
        Ok(results.take_until(tokio::time::sleep(wait_max)).collect().await)
    }

    /// Whether the files of this part are mirrored even if they do not say so.
    pub async fn is_mirror(&self, part: &RepositoryName) -> Result<bool, Error> {
        let Some((place, tag)) = layouts::mirror_settings(part) else {
            return Ok(layouts::is_always_mirror(part));
        };
        match self.manifest(&place, &tag).await {
            Ok(settings) => Ok(layouts::is_mirror(&settings.manifest)),
            Err(Error::ManifestUnknown(_)) => Ok(false),
            Err(error) => Err(error),
        }
    }

    pub(super) async fn recorded(
        &self,
        repository: &RepositoryName,
        manifests: Vec<Digest>,
    ) -> Result<Identities, Error> {
        let repository = repository.clone();
        self.query(move |catalog| catalog.identities(&repository, &manifests)).await
    }

    async fn record(&self, repository: &RepositoryName, found: &[Found]) -> Result<(), Error> {
        let identities = known(found);
        if !identities.is_empty() {
            self.inner.catalog.apply(Change::Identify { repository: repository.clone(), identities }).await?;
        }
        Ok(())
    }
}

fn known(found: &[Found]) -> Identities {
    found.iter().filter_map(|(digest, result)| Some((*digest, result.as_ref().ok()?.clone()))).collect()
}

/// Adds what the header says, if the blob is an RPM.
async fn with_header(identity: Identity, blob: &Blob) -> Result<Identity, IdentityError> {
    let beginning = read(blob, 0..BEGINNING_BYTES).await?;
    let Some(start) = rpm_header::main_start(&beginning) else { return Ok(identity) };
    let main = read(blob, start..start + MAIN_BYTES).await?;
    let Header { package, source_start } = Header::parse(&main).ok_or(IdentityError::Malformed)?;
    let source = match source_start {
        Some(at) if at + SOURCE_BYTES <= MAIN_BYTES => main.get(at as usize..).and_then(rpm_header::source),
        Some(at) => rpm_header::source(&read(blob, start + at..start + at + SOURCE_BYTES).await?),
        None => None,
    };
    let source = source.filter(|source| source.name != package.name);
    Ok(Identity { package: Some(package), source, ..identity })
}

async fn read(blob: &Blob, range: Range<u64>) -> Result<Vec<u8>, Error> {
    blob.read(range).await?.map_ok(Vec::from).try_concat().await
}
