//! Finds the signatures, attestations, SBOMs and reports of an artifact, and which keys have signed them.

use std::collections::{BTreeMap, BTreeSet};

use gossamer_oci::{Descriptor, Digest, Manifest, Reference};
use gossamer_registry::{Error, Page, StoredManifest};
use gossamer_server_api::{Fields, api};
use gossamer_server_gateway::admission::Signers;

use super::contents::layer;
use super::reader::Reader;
use crate::content::platforms::attested;

const ATTACHMENTS_MAX: usize = 100;

/// No further attachment is read once the manifests, or the layers that were verified, have this size.
const MANIFESTS_BYTES_MAX: usize = 4 << 20;
const VERIFIED_BYTES_MAX: u64 = 128 << 20;

const MORE: &str =
    "It has more signatures, reports or SBOMs than are shown. `oras discover` and `cosign tree` list all.";

const UNREADABLE: &str = "A signature cannot be read from the store, and is shown as not verified.";

/// Where cosign's tags, its bundles and BuildKit name the type of a predicate.
const PREDICATE_KEYS: [&str; 3] =
    ["predicateType", "dev.sigstore.bundle.predicateType", "in-toto.io/predicate-type"];

const SIGNATURE_TYPES: [&str; 4] = [
    "application/vnd.cncf.notary.signature",
    "application/vnd.dev.cosign.artifact.sig.v1+json",
    "application/vnd.dev.cosign.simplesigning.v1+json",
    "https://sigstore.dev/cosign/sign/v1",
];

const SBOM_WORDS: [&str; 4] = ["cyclonedx", "sbom", "spdx", "syft"];

/// A manifest that may exist, and the one that it is about.
struct Candidate {
    subject: Digest,
    reference: Reference,
    /// An index can list the signature of any other image, which must not make the index look signed.
    is_entry: bool,
}

/// The attachments so far, and what they have cost.
#[derive(Default)]
struct Found {
    attachments: Vec<api::ArtifactAttachment>,
    manifests_bytes: usize,
    verified_bytes: u64,
}

/// Lists of referrers and tags are open to all who may pull, but the entries of an index only if that `is_admitted`.
pub(super) async fn describe(
    reader: &mut Reader<'_>,
    stored: &StoredManifest,
    indexes: &[Digest],
    is_admitted: bool,
) -> Result<Vec<api::ArtifactAttachment>, Error> {
    let mut all = candidates(reader, stored.digest).await?;
    for &index in indexes {
        all.extend(candidates(reader, index).await?);
    }
    if is_admitted {
        all.extend(entries(&stored.manifest, None));
    }
    for &index in indexes {
        let Some(index) = reader.find(index.into()).await? else { continue };
        let own = entries(&index.manifest, Some(stored.digest));
        if !own.is_empty() && reader.judge(&index, None).await.allows() {
            all.extend(own);
        }
    }
    let mut found = Found::default();
    let mut seen = BTreeSet::new();
    for candidate in all {
        if let Some(attached) = reader.find(candidate.reference.clone()).await?
            && seen.insert((candidate.subject, attached.digest))
            && !found.add(reader, &candidate, &attached).await?
        {
            reader.omit(MORE);
            break;
        }
    }
    Ok(found.attachments)
}

/// BuildKit's attestations in an index, of one of its platforms or of all.
fn entries(index: &Manifest, platform: Option<Digest>) -> Vec<Candidate> {
    let candidate = |entry: &Descriptor| {
        let subject = attested(entry).filter(|subject| platform.is_none_or(|own| own == *subject))?;
        Some(Candidate { subject, reference: entry.digest.into(), is_entry: true })
    };
    index.children().iter().filter_map(candidate).take(ATTACHMENTS_MAX + 1).collect()
}

/// Signatures come first, so that many reports do not displace them.
async fn candidates(reader: &mut Reader<'_>, subject: Digest) -> Result<Vec<Candidate>, Error> {
    let mut listing = reader.registry.referrers(reader.name(), &subject, None, &Page::default()).await?;
    if listing.more {
        reader.omit(MORE);
    }
    listing.items.sort_by_key(|referrer| {
        let claimed = predicate_type(&referrer.annotations)
            .or(referrer.artifact_type.as_ref().map(|kind| kind.as_str()));
        !claimed.is_some_and(|claimed| SIGNATURE_TYPES.contains(&claimed))
    });
    let tagged = |suffix: &str| {
        format!("{}-{}.{suffix}", subject.algorithm(), subject.hex()).parse().ok().map(Reference::Tag)
    };
    let referrers = listing.items.iter().map(|referrer| Reference::Digest(referrer.digest));
    let references = tagged("sig").into_iter().chain(referrers).chain(tagged("sbom")).chain(tagged("att"));
    Ok(references.map(|reference| Candidate { subject, reference, is_entry: false }).collect())
}

impl Found {
    /// Adds one attachment for each layer. Returns whether there was room for all.
    async fn add(
        &mut self,
        reader: &mut Reader<'_>,
        candidate: &Candidate,
        attached: &StoredManifest,
    ) -> Result<bool, Error> {
        let manifest = &attached.manifest;
        let push = match reader.registry.activity(reader.name(), attached.digest, None).await {
            Err(Error::ManifestUnknown(_)) => return Ok(true), // it has just been deleted
            activity => reader.push(&activity?),
        };
        let verdict = reader.judge(attached, candidate.reference.tag()).await;
        self.manifests_bytes += attached.content.len();
        // A referrer can consist of annotations alone.
        for position in 0..manifest.layers().len().max(1) {
            if self.is_full() {
                return Ok(false);
            }
            let own = manifest.layers().get(position);
            let mut signers = Signers::default();
            if let Some((admission, own)) = reader.admission().zip(own)
                && !candidate.is_entry
                && admission.verifies(own)
            {
                self.verified_bytes += own.size;
                match admission.signers(reader.name(), candidate.subject, own).await {
                    Ok(verified) => signers = verified,
                    Err(_) => reader.omit(UNREADABLE),
                }
            }
            let (kind, content_type) = classify(manifest, own, &signers);
            let has_annotations = verdict.allows() && position == 0;
            let attachment = Fields::<api::ArtifactAttachment> {
                kind: kind.to_owned(),
                manifest: attached.digest.to_string(),
                subject: candidate.subject.to_string(),
                verified_by: signers.keys.clone(),
                push: push.clone(),
                admission: verdict.describe(),
                content_type: verdict.allows().then(|| content_type.to_owned()),
                layer: own.filter(|_| verdict.allows()).map(|own| layer(own, None)),
                annotations: if has_annotations { manifest.annotations().clone() } else { BTreeMap::new() },
            };
            self.manifests_bytes += content_type.len();
            self.attachments.push(attachment.build());
        }
        Ok(true)
    }

    fn is_full(&self) -> bool {
        self.attachments.len() >= ATTACHMENTS_MAX
            || self.manifests_bytes > MANIFESTS_BYTES_MAX
            || self.verified_bytes > VERIFIED_BYTES_MAX
    }
}

/// The kind and the type of a layer. What keys have signed decides, since anybody can write types and annotations.
pub(super) fn classify<'a>(
    manifest: &'a Manifest,
    layer: Option<&'a Descriptor>,
    signers: &'a Signers,
) -> (&'static str, &'a str) {
    let is_sbom = |name: &str| SBOM_WORDS.iter().any(|word| name.contains(word));
    let attestation = |name: &'a str| (if is_sbom(name) { "sbom" } else { "attestation" }, name);
    let layer_type = layer.map_or(manifest.media_type(), |layer| &layer.media_type).as_str();
    if !signers.keys.is_empty() {
        return signers.predicate_type.as_deref().map_or(("signature", layer_type), attestation);
    }
    let claimed =
        layer.and_then(|layer| predicate_type(&layer.annotations)).or(predicate_type(manifest.annotations()));
    // cosign's tags have the config of an image.
    let artifact_type =
        manifest.event_media_type().map(|kind| kind.as_str()).filter(|kind| !kind.contains(".image."));
    let name = artifact_type.unwrap_or(layer_type);
    match claimed {
        _ if SIGNATURE_TYPES.contains(&claimed.unwrap_or(name)) => ("signature", name),
        Some(claimed) => attestation(claimed),
        None if is_sbom(name) || is_sbom(layer_type) => ("sbom", name),
        None => ("report", name),
    }
}

fn predicate_type(annotations: &BTreeMap<String, String>) -> Option<&str> {
    PREDICATE_KEYS.iter().find_map(|key| annotations.get(*key)).map(String::as_str)
}
