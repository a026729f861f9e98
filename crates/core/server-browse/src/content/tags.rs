//! Adds size, platforms, attachments, pusher and last download to the tags of a page.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use gossamer_oci::{Digest, Reference, RepositoryName};
use gossamer_registry::{Error, Page, Registry, StoredManifest};
use gossamer_server_api::{api, text};

use super::platforms::index_entries;
use super::timestamp;

/// Of what an index lists, so much is read.
const CHILDREN_MAX: usize = 64;
const CHILDREN_BYTES_MAX: usize = 1 << 20;
const REFERRERS_MAX: usize = 100;
const PLATFORM_BYTES_MAX: usize = 64;

/// Leaves other entries as they are.
pub(super) async fn describe(registry: &Registry, entry: &mut api::ContentEntry) -> Result<(), Error> {
    let (Some(Ok(stored)), Some(Ok(digest))) =
        (entry.stored.as_deref().map(str::parse), entry.digest.as_deref().map(str::parse))
    else {
        return Ok(());
    };
    let Some(top) = manifest(registry, &stored, Reference::Digest(digest)).await? else {
        entry.is_partial = true;
        return Ok(());
    };
    let mut sizes = BTreeMap::new();
    let mut unread = vec![Arc::clone(&top)];
    let mut count = 0;
    let mut read_bytes = 0;
    while let Some(parent) = unread.pop() {
        sizes.extend(parent.manifest.blobs().map(|blob| (blob.digest, blob.size)));
        for child in parent.manifest.children() {
            count += 1;
            if count > CHILDREN_MAX || read_bytes > CHILDREN_BYTES_MAX {
                entry.is_partial = true;
                break;
            }
            // A cache has only the platforms that were pulled.
            let found = manifest(registry, &stored, Reference::Digest(child.digest)).await?;
            entry.is_partial |= found.is_none();
            read_bytes += found.as_ref().map_or(0, |found| found.content.len());
            unread.extend(found);
        }
    }
    entry.bytes = sizes.into_values().fold(0, u64::saturating_add);
    entry.artifact_type = text(top.manifest.event_media_type());
    entry.platforms = platforms(&top);
    entry.attachments = attachments(registry, &stored, digest).await?.into_iter().collect();
    match registry.activity(&stored, digest, None).await {
        Ok(activity) => {
            entry.pusher = activity.pusher.map(|pusher| pusher.principal);
            entry.last_download = activity.downloads.and_then(|downloads| timestamp(downloads.latest));
        }
        Err(Error::ManifestUnknown(_)) => entry.is_partial = true,
        Err(error) => return Err(error),
    }
    Ok(())
}

fn platforms(index: &StoredManifest) -> Vec<String> {
    let names = index_entries(index).into_iter().take(CHILDREN_MAX).filter_map(|(_, platform)| platform);
    let names: BTreeSet<_> =
        names.filter(|name| name != "unknown/unknown" && name.len() <= PLATFORM_BYTES_MAX).collect();
    names.into_iter().collect()
}

async fn attachments(
    registry: &Registry,
    stored: &RepositoryName,
    digest: Digest,
) -> Result<BTreeSet<String>, Error> {
    let page = Page { after: None, limit: Some(REFERRERS_MAX) };
    let referrers = registry.referrers(stored, &digest, None, &page).await?.items;
    let mut types: BTreeSet<_> =
        referrers.into_iter().filter_map(|referrer| text(referrer.artifact_type)).collect();
    for suffix in ["sig", "att", "sbom"] {
        let Ok(tag) = format!("{}-{}.{suffix}", digest.algorithm(), digest.hex()).parse() else { continue };
        if registry.tag_time(stored, &tag).await?.is_some() {
            types.insert(format!("application/vnd.dev.cosign.artifact.{suffix}.v1+json"));
        }
    }
    Ok(types)
}

async fn manifest(
    registry: &Registry,
    stored: &RepositoryName,
    reference: Reference,
) -> Result<Option<Arc<StoredManifest>>, Error> {
    match registry.manifest(stored, &reference).await {
        Err(Error::ManifestUnknown(_) | Error::NameUnknown(_)) => Ok(None),
        found => found.map(Some),
    }
}
