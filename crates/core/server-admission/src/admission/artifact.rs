//! What the registry knows of an artifact, as the admission policy sees it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use gossamer_oci::refusal::Code;
use gossamer_oci::{Descriptor, Digest, Manifest, Reference, RepositoryName};
use gossamer_registry::{Error, Page, Registry, StoredManifest};
use http::StatusCode;
use serde_json::{Value, json};
use time::OffsetDateTime;

use super::allowance::Allowance;
use super::attachment::{self, Kind};
use super::cosign::{self, Verified};
use super::package::Package;
use super::source::Coming;
use super::verifier::Verifier;
use crate::problem::Problem;

/// The most referrers of one manifest, indexes above it, and manifests below it. A policy cannot judge by a part of
/// them, so an artifact with more is refused.
const RELATED_MAX: usize = 1000;

/// In base64, several times that of the longest key.
const SIGNATURE_BYTES_MAX: usize = 4096;

const IMAGE_LAYER: &str = "application/vnd.oci.image.layer.v1.tar";

/// The suffixes of cosign's tags, and the artifact types that it uses for the same things as referrers.
const TAGGED: [(&str, &str); 3] = [
    ("sig", "application/vnd.dev.cosign.artifact.sig.v1+json"),
    ("att", "application/vnd.dev.cosign.artifact.att.v1+json"),
    ("sbom", "application/vnd.dev.cosign.artifact.sbom.v1+json"),
];

/// The memory that a description takes besides the texts of annotations: for a descriptor, for an annotation, and for
/// a digest that was counted.
const DESCRIPTOR_BYTES: usize = 512;
const ENTRY_BYTES: usize = 64;
const DIGEST_BYTES: usize = 96;

/// The size of an artifact, as far as its manifests were read.
#[derive(Default)]
struct Sum {
    bytes: u64,
    seen: BTreeSet<Digest>,
    children: usize,
    unread: Vec<Digest>,
}

pub(crate) struct Repository<'a> {
    registry: &'a Registry,
    name: &'a RepositoryName,
    coming: Option<Coming<'a>>,
    verifier: &'a Verifier,
    allowance: &'a mut Allowance,
}

/// The referrers of one manifest.
#[derive(Default)]
struct Referrers<'a> {
    described: Vec<Value>,
    /// The repository that has each.
    places: BTreeMap<Digest, &'a RepositoryName>,
}

/// The value of `input.access.artifact`. The manifest need not be stored yet.
pub(super) async fn describe(
    registry: &Registry,
    verifier: &Verifier,
    (name, coming): (&RepositoryName, Option<Coming<'_>>),
    (stored, package): (&StoredManifest, Option<Package>),
    allowance: &mut Allowance,
) -> Result<Value, Problem> {
    let mut repository = Repository { registry, name, coming, verifier, allowance };
    let manifest = &stored.manifest;
    let mut artifact = repository.with_attachments(stored).await?;
    let config =
        repository.parts(manifest.config().map(std::slice::from_ref).unwrap_or_default()).await?.pop();
    let more = [
        ("size", Some(json!(repository.size(stored).await?))),
        ("config", config),
        ("package", repository.package(stored, package).await?),
        ("layers", Some(repository.parts(manifest.layers()).await?.into())),
        ("manifests", Some(repository.parts(manifest.children()).await?.into())),
        ("subject", manifest.subject().map(|subject| json!(subject.digest))),
        ("indexes", Some(repository.indexes(stored.digest).await?.into())),
    ];
    if let Some(fields) = artifact.as_object_mut() {
        fields.extend(more.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?))));
    }
    Ok(artifact)
}

/// Adds `is_attachment` to a description.
///
/// Policies that are older than this fact recognise attachments by the types of their layers. For their sake, a layer
/// that only claims to be a document is shown with the type that a runtime would treat it as.
pub(super) fn set_kind(artifact: &mut Value, manifest: &Manifest, kind: Kind) {
    let Some(fields) = artifact.as_object_mut() else { return };
    fields.insert("is_attachment".to_owned(), json!(kind == Kind::Attachment));
    if kind != Kind::Mislabelled {
        return;
    }
    let described = fields.get_mut("layers").and_then(Value::as_array_mut).into_iter().flatten();
    for (described, layer) in described.zip(manifest.layers()) {
        if let Some(media_type) = described.get_mut("media_type")
            && attachment::has_document_type(layer)
        {
            *media_type = json!(IMAGE_LAYER);
        }
    }
}

impl<'a> Repository<'a> {
    pub(crate) fn stored(
        registry: &'a Registry,
        name: &'a RepositoryName,
        verifier: &'a Verifier,
        allowance: &'a mut Allowance,
    ) -> Self {
        Self { registry, name, coming: None, verifier, allowance }
    }

    /// The names of the keys that have signed a manifest, or an index above it.
    pub(crate) async fn signers(&mut self, stored: &StoredManifest) -> Result<BTreeSet<String>, Problem> {
        if !self.verifier.has_keys() {
            return Ok(BTreeSet::new());
        }
        let mut described = self.indexes(stored.digest).await?;
        described.push(self.with_attachments(stored).await?);
        let signatures = described.iter().filter_map(|one| one.get("signatures")?.as_array()).flatten();
        Ok(signatures.filter_map(|signature| Some(signature.get("key")?.as_str()?.to_owned())).collect())
    }

    /// The layers of a manifest's attachments that `verifier` reads.
    pub(crate) async fn signed_layers(
        &mut self,
        subject: Digest,
        verifier: &Verifier,
    ) -> Result<Vec<Descriptor>, Problem> {
        let mut referrers = Referrers::default();
        self.add_referrers(self.name, subject, &mut referrers).await?;
        let layers = self.layers(subject, referrers.places, verifier).await?;
        Ok(layers.into_iter().map(|(_, layer)| layer).collect())
    }

    /// `artifact_type` is empty if there is none: a condition such as `!=` on a missing key would never hold.
    async fn part(&mut self, descriptor: &Descriptor) -> Result<Value, Problem> {
        let annotations = descriptor.annotations.iter().map(|(key, value)| key.len() + value.len());
        self.allowance
            .take(DESCRIPTOR_BYTES + annotations.map(|text| ENTRY_BYTES + text).sum::<usize>())
            .await?;
        Ok(json!({
            "digest": descriptor.digest,
            "media_type": descriptor.media_type,
            "artifact_type": descriptor.artifact_type.as_ref().map_or("", |kind| kind.as_str()),
            "annotations": descriptor.annotations,
            "size": descriptor.size,
        }))
    }

    async fn parts(&mut self, descriptors: &[Descriptor]) -> Result<Vec<Value>, Problem> {
        let mut parts = Vec::new();
        for descriptor in descriptors {
            parts.push(self.part(descriptor).await?);
        }
        Ok(parts)
    }

    /// A file without a time of its own dates from when it was stored, so that no rule about ages is undefined.
    async fn package(
        &mut self,
        stored: &StoredManifest,
        package: Option<Package>,
    ) -> Result<Option<Value>, Problem> {
        let Some(mut package) = package else { return Ok(None) };
        if package.published.is_none() {
            let tags = self.registry.tags_of(self.name, &stored.digest).await.map_err(unread)?;
            if let Some(tag) = tags.first() {
                package.published = self.registry.tag_time(self.name, tag).await.map_err(unread)?;
            }
        }
        package.published.get_or_insert_with(OffsetDateTime::now_utc);
        Ok(Some(json!(package)))
    }

    /// The bytes that a client downloads for all of the artifact, with each manifest and blob counted once. Only one
    /// manifest below it is in memory at a time.
    async fn size(&mut self, stored: &StoredManifest) -> Result<u64, Problem> {
        let mut sum = Sum { bytes: stored.content.len() as u64, ..Sum::default() };
        let mut counted = sum.add(&stored.manifest)?;
        loop {
            self.allowance.take(counted * DIGEST_BYTES).await?;
            let Some(child) = sum.unread.pop() else { return Ok(sum.bytes) };
            let found = self.find(child).await?;
            counted = found.map_or(Ok(0), |found| sum.add(&found.manifest))?;
        }
    }

    /// The descriptor of a manifest, with its tags and what refers to it.
    async fn with_attachments(&mut self, stored: &StoredManifest) -> Result<Value, Problem> {
        let mut described = self.part(&stored.descriptor()).await?;
        let tags = self.registry.tags_of(self.name, &stored.digest).await.map_err(unread)?;
        self.allowance.take(tags.iter().map(|tag| tag.as_str().len()).sum()).await?;
        let mut referrers = Referrers::default();
        self.add_referrers(self.name, stored.digest, &mut referrers).await?;
        if let Some(coming) = self.coming {
            self.add_referrers(coming.from, stored.digest, &mut referrers).await?;
        }
        let Verified { signatures, attestations, .. } =
            self.verified(stored.digest, referrers.places).await?;
        let more = [
            ("tags", json!(tags)),
            ("referrers", referrers.described.into()),
            ("signatures", signatures.into()),
            ("attestations", attestations.into()),
        ];
        if let Some(fields) = described.as_object_mut() {
            fields.extend(more.map(|(name, value)| (name.to_owned(), value)));
        }
        Ok(described)
    }

    /// A copy of a signature is no further one.
    async fn verified(
        &mut self,
        subject: Digest,
        referrers: BTreeMap<Digest, &'a RepositoryName>,
    ) -> Result<Verified, Problem> {
        let mut all = Verified::default();
        if !self.verifier.has_keys() {
            return Ok(all);
        }
        let mut proven = BTreeSet::new();
        for (place, layer) in self.layers(subject, referrers, self.verifier).await? {
            let proof = self.verifier.verify(self.registry, place, subject, &layer).await.map_err(unread)?;
            self.allowance.take(proof.bytes).await?;
            let Verified { signatures, attestations, .. } = &proof.verified;
            all.signatures.extend(signatures.iter().filter(|one| proven.insert(one.to_string())).cloned());
            all.attestations.extend(attestations.iter().cloned());
        }
        Ok(all)
    }

    /// Each once, with the repository that has it.
    async fn layers(
        &mut self,
        subject: Digest,
        referrers: BTreeMap<Digest, &'a RepositoryName>,
        verifier: &Verifier,
    ) -> Result<Vec<(&'a RepositoryName, Descriptor)>, Problem> {
        let mut seen = BTreeSet::new();
        let mut layers = Vec::new();
        let mut bytes = 0;
        for (referrer, place) in referrers {
            let Some(found) = find(self.registry, place, Reference::Digest(referrer)).await? else {
                continue;
            };
            for layer in found.manifest.layers() {
                if !verifier.reads(layer) || !seen.insert(verifier.key(subject, layer)) {
                    continue;
                }
                bytes += layer.size as usize;
                within_limit(seen.len(), "signatures and attestations")?;
                within_limit(bytes >> 20, "MiB of signatures and attestations")?;
                let mut layer = layer.clone();
                layer
                    .annotations
                    .retain(|key, text| key == cosign::SIGNATURE && text.len() <= SIGNATURE_BYTES_MAX);
                layers.push((place, layer));
            }
        }
        Ok(layers)
    }

    /// Adds the referrers that `place` has.
    async fn add_referrers(
        &mut self,
        place: &'a RepositoryName,
        subject: Digest,
        referrers: &mut Referrers<'a>,
    ) -> Result<(), Problem> {
        let mut page = Page::default();
        loop {
            let listing = self.registry.referrers(place, &subject, None, &page).await.map_err(unread)?;
            page.after = listing.items.last().map(|last| last.digest.to_string());
            let mut new = listing.items;
            new.retain(|referrer| referrers.add(referrer.digest, place));
            within_limit(referrers.described.len() + new.len(), "referrers")?;
            referrers.described.extend(self.parts(&new).await?);
            if !listing.more {
                break;
            }
        }
        for (suffix, kind) in TAGGED {
            let Ok(tag) = format!("{}-{}.{suffix}", subject.algorithm(), subject.hex()).parse() else {
                continue;
            };
            let Some(found) = find(self.registry, place, Reference::Tag(tag)).await? else { continue };
            if referrers.add(found.digest, place) {
                let descriptor = Descriptor { artifact_type: kind.parse().ok(), ..found.descriptor() };
                referrers.described.push(self.part(&descriptor).await?);
            }
        }
        Ok(())
    }

    /// The indexes above a manifest, at any depth. An image for several platforms is signed by its index, and pulled
    /// by the manifests below.
    async fn indexes(&mut self, digest: Digest) -> Result<Vec<Value>, Problem> {
        let mut seen = BTreeSet::new();
        let mut open = vec![digest];
        let mut indexes = Vec::new();
        while let Some(child) = open.pop() {
            let parents = self.parents(&child).await?;
            for parent in parents {
                if !seen.insert(parent) {
                    continue;
                }
                within_limit(seen.len(), "indexes")?;
                let Some(found) = self.find(parent).await? else { continue };
                // A manifest can also be named as a layer.
                if found.manifest.children().iter().all(|listed| listed.digest != child) {
                    continue;
                }
                indexes.push(self.with_attachments(&found).await?);
                open.push(parent);
            }
        }
        Ok(indexes)
    }

    /// The manifests that name `child`. One that is in both repositories is listed twice.
    async fn parents(&self, child: &Digest) -> Result<Vec<Digest>, Problem> {
        let mut parents = self.registry.parents(self.name, child, RELATED_MAX + 1).await.map_err(unread)?;
        if let Some(Coming { from, manifests }) = self.coming
            && !manifests.is_empty()
        {
            let mut more = self.registry.parents(from, child, RELATED_MAX + 1).await.map_err(unread)?;
            within_limit(more.len(), "indexes")?;
            more.retain(|parent| manifests.contains(parent));
            parents.extend(more);
        }
        Ok(parents)
    }

    async fn find(&self, digest: Digest) -> Result<Option<Arc<StoredManifest>>, Problem> {
        let found = find(self.registry, self.name, Reference::Digest(digest)).await?;
        match self.coming {
            Some(coming) if found.is_none() => {
                find(self.registry, coming.from, Reference::Digest(digest)).await
            }
            Some(_) | None => Ok(found),
        }
    }
}

impl<'a> Referrers<'a> {
    /// Returns false if the referrer is known from the other repository.
    fn add(&mut self, digest: Digest, place: &'a RepositoryName) -> bool {
        *self.places.entry(digest).or_insert(place) == place
    }
}

pub(crate) async fn find(
    registry: &Registry,
    repository: &RepositoryName,
    reference: Reference,
) -> Result<Option<Arc<StoredManifest>>, Problem> {
    match registry.manifest(repository, &reference).await {
        Ok(found) => Ok(Some(found)),
        Err(Error::NameUnknown(_) | Error::ManifestUnknown(_)) => Ok(None),
        Err(error) => Err(unread(error)),
    }
}

impl Sum {
    /// Adds what the manifest names. Returns how many of these are new.
    fn add(&mut self, manifest: &Manifest) -> Result<usize, Problem> {
        let known = self.seen.len();
        for blob in manifest.config().into_iter().chain(manifest.layers()) {
            if self.seen.insert(blob.digest) {
                self.bytes = self.bytes.saturating_add(blob.size);
            }
        }
        for child in manifest.children() {
            if self.seen.insert(child.digest) {
                self.children += 1;
                within_limit(self.children, "manifests")?;
                self.bytes = self.bytes.saturating_add(child.size);
                self.unread.push(child.digest);
            }
        }
        Ok(self.seen.len() - known)
    }
}

pub(super) fn within_limit(count: usize, what: &str) -> Result<(), Problem> {
    let detail = || format!("admission cannot judge an artifact with more than {RELATED_MAX} {what}");
    if count <= RELATED_MAX {
        Ok(())
    } else {
        Err(Problem::new(StatusCode::FORBIDDEN, detail()).with_code(Code::Undecidable))
    }
}

pub(super) fn unread(error: Error) -> Problem {
    Problem::of_registry(&error, "cannot read what admission needs")
}
