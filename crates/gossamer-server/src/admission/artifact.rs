//! What the registry knows of an artifact, as the admission policy sees it.

use std::collections::BTreeSet;
use std::sync::Arc;

use gossamer_oci::{Descriptor, Digest, Reference, RepositoryName};
use gossamer_registry::{Error, Page, Registry, StoredManifest};
use http::StatusCode;
use serde_json::{Value, json};

use crate::responses::problem::Problem;

/// The most referrers of one manifest, indexes above it, and manifests below it. A policy cannot judge by a part of
/// them, so an artifact with more is refused.
const RELATED_MAX: usize = 1000;

/// The suffixes of cosign's tags, and the artifact types that it uses for the same things as referrers.
const TAGGED: [(&str, &str); 3] = [
    ("sig", "application/vnd.dev.cosign.artifact.sig.v1+json"),
    ("att", "application/vnd.dev.cosign.artifact.att.v1+json"),
    ("sbom", "application/vnd.dev.cosign.artifact.sbom.v1+json"),
];

struct Repository<'a> {
    registry: &'a Registry,
    name: &'a RepositoryName,
}

/// The value of `input.access.artifact`. The manifest need not be stored yet.
pub(super) async fn describe(
    registry: &Registry,
    name: &RepositoryName,
    stored: &StoredManifest,
) -> Result<Value, Problem> {
    let (repository, manifest) = (Repository { registry, name }, &stored.manifest);
    let parts = |parts: &[Descriptor]| parts.iter().map(part).collect::<Vec<_>>();
    let mut artifact = part(&stored.descriptor());
    let more = [
        ("size", Some(json!(repository.size(stored).await?))),
        ("config", manifest.config().map(part)),
        ("layers", Some(json!(parts(manifest.layers())))),
        ("manifests", Some(json!(parts(manifest.children())))),
        ("subject", manifest.subject().map(|subject| json!(subject.digest))),
        ("referrers", Some(json!(repository.referrers(stored.digest).await?))),
        ("indexes", Some(json!(repository.indexes(stored.digest).await?))),
    ];
    if let Some(fields) = artifact.as_object_mut() {
        fields.extend(more.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?))));
    }
    Ok(artifact)
}

/// `artifact_type` is empty if there is none: a condition such as `!=` on a missing key would never hold.
fn part(descriptor: &Descriptor) -> Value {
    json!({
        "digest": descriptor.digest,
        "media_type": descriptor.media_type,
        "artifact_type": descriptor.artifact_type.as_ref().map_or("", |kind| kind.as_str()),
        "annotations": descriptor.annotations,
        "size": descriptor.size,
    })
}

impl Repository<'_> {
    /// The bytes that a client downloads for all of the artifact, with each manifest and blob counted once.
    async fn size(&self, stored: &StoredManifest) -> Result<u64, Problem> {
        let (mut seen, mut bytes, mut read) = (BTreeSet::new(), stored.content.len() as u64, 0);
        let mut open = vec![stored.manifest.clone()];
        while let Some(manifest) = open.pop() {
            let blobs = manifest.config().into_iter().chain(manifest.layers());
            let new = blobs.filter(|blob| seen.insert(blob.digest));
            bytes = new.fold(bytes, |bytes, blob| bytes.saturating_add(blob.size));
            for child in manifest.children() {
                if !seen.insert(child.digest) {
                    continue;
                }
                read += 1;
                within_limit(read, "manifests")?;
                bytes = bytes.saturating_add(child.size);
                let found = self.find(Reference::Digest(child.digest)).await?;
                open.extend(found.map(|found| found.manifest.clone()));
            }
        }
        Ok(bytes)
    }

    async fn referrers(&self, subject: Digest) -> Result<Vec<Value>, Problem> {
        let (mut referrers, mut page) = (Vec::new(), Page::default());
        loop {
            let listing = self.registry.referrers(self.name, &subject, None, &page).await.map_err(unread)?;
            referrers.extend(listing.items.iter().map(part));
            within_limit(referrers.len(), "referrers")?;
            page.after = listing.items.last().map(|last| last.digest.to_string());
            if !listing.more {
                break;
            }
        }
        for (suffix, kind) in TAGGED {
            let Ok(tag) = format!("{}-{}.{suffix}", subject.algorithm(), subject.hex()).parse() else {
                continue;
            };
            let Some(found) = self.find(Reference::Tag(tag)).await? else { continue };
            referrers.push(part(&Descriptor { artifact_type: kind.parse().ok(), ..found.descriptor() }));
        }
        Ok(referrers)
    }

    /// The indexes above a manifest, at any depth. An image for several platforms is signed by its index, and pulled
    /// by the manifests below.
    async fn indexes(&self, digest: Digest) -> Result<Vec<Value>, Problem> {
        let (mut seen, mut open, mut indexes) = (BTreeSet::new(), vec![digest], Vec::new());
        while let Some(child) = open.pop() {
            let parents = self.registry.parents(self.name, &child, RELATED_MAX + 1).await.map_err(unread)?;
            for parent in parents {
                if !seen.insert(parent) {
                    continue;
                }
                within_limit(seen.len(), "indexes")?;
                let Some(found) = self.find(Reference::Digest(parent)).await? else { continue };
                // A manifest can also be named as a layer.
                if found.manifest.children().iter().all(|listed| listed.digest != child) {
                    continue;
                }
                let mut index = part(&found.descriptor());
                let referrers = json!(self.referrers(parent).await?);
                index.as_object_mut().map(|fields| fields.insert("referrers".to_owned(), referrers));
                indexes.push(index);
                open.push(parent);
            }
        }
        Ok(indexes)
    }

    async fn find(&self, reference: Reference) -> Result<Option<Arc<StoredManifest>>, Problem> {
        match self.registry.manifest(self.name, &reference).await {
            Ok(found) => Ok(Some(found)),
            Err(Error::NameUnknown(_) | Error::ManifestUnknown(_)) => Ok(None),
            Err(error) => Err(unread(error)),
        }
    }
}

fn within_limit(count: usize, what: &str) -> Result<(), Problem> {
    let detail =
        || format!("the admission policy cannot judge an artifact with more than {RELATED_MAX} {what}");
    if count <= RELATED_MAX { Ok(()) } else { Err(Problem::new(StatusCode::FORBIDDEN, detail())) }
}

fn unread(error: Error) -> Problem {
    Problem::of_registry(&error, "cannot read what the admission policy needs")
}
