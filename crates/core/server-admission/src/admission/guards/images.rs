//! Gathers the signatures and the scans of one image.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use gossamer_guards::{Evidence, IMAGE, Scan};
use gossamer_memo::Memo;
use gossamer_oci::{Descriptor, Digest, Manifest, RepositoryName, Tag, media_type};
use gossamer_registry::StoredManifest;

use super::coverage::Coverage;
use super::{Guards, unread};
use crate::admission::keys::Keys;
use crate::admission::verifier::{LAYER_BYTES_MAX, Verifier};
use crate::admission::{UNNAMED_TYPE, artifact, attachment};
use crate::problem::Problem;

const FLAW_BYTES: usize = 256;
/// Of an index that lists attachments.
const LISTED_MAX: usize = 256;

/// The types of a config with which a runtime takes a manifest for an image.
const RUNNABLE: [&str; 4] = [
    "application/vnd.oci.image.config.v1+json",
    "application/vnd.docker.container.image.v1+json",
    media_type::OCTET_STREAM,
    UNNAMED_TYPE,
];

/// The newest by each key.
type Scans = BTreeMap<String, Arc<Scan>>;

#[derive(Default)]
pub(super) struct Images {
    /// Has no keys. Those with keys share its memory.
    verifier: Verifier,
    /// By the keys, the image and the layers of its attachments. A report can have megabytes, and an image many.
    scans: Memo<Digest, Scans, { 16 << 20 }>,
}

impl Images {
    /// Each key is called by its own text. One that cannot be read has signed nothing.
    pub(super) fn verifier(&self, texts: BTreeSet<&String>) -> Verifier {
        let mut keys = Keys::default();
        texts.into_iter().for_each(|text| drop(keys.add(text, text)));
        self.verifier.with_keys(keys)
    }
}

impl Guards {
    /// With the keys that the repository's guards trust, for showing who has signed.
    pub(crate) async fn verifiers(&self, repository: &RepositoryName) -> Vec<Verifier> {
        let coverage = self.coverage(repository, None).await;
        coverage.map(|coverage| vec![coverage.signers.clone(), coverage.scanners.clone()]).unwrap_or_default()
    }

    /// Whether this is an attachment of something that the repository has. In doubt, no.
    pub async fn is_attached(&self, repository: &RepositoryName, stored: &StoredManifest) -> bool {
        let Some(subject) = stored.manifest.subject() else { return false };
        self.registry.manifest(repository, &subject.digest.into()).await.is_ok()
            && self.inspector.is_attachment(repository, stored).await.unwrap_or(false)
    }

    /// None for an attachment, which clients get in order to verify it. `asked` are the tags of the request.
    pub(super) async fn of_image(
        &self,
        coverage: &Coverage,
        repository: &RepositoryName,
        stored: &StoredManifest,
        asked: &[Tag],
    ) -> Result<Option<Evidence>, Problem> {
        if self.inspector.is_attachment(repository, stored).await?
            || self.lists_attachments(repository, stored).await?
        {
            return Ok(None);
        }
        let registry = &self.registry;
        let mut allowance = self.inspector.allowances.open().await?;
        let mut attached =
            artifact::Repository::stored(registry, repository, &coverage.signers, &mut allowance);
        let signers = attached.signers(stored).await?;
        let mut scans = is_runnable(&stored.manifest).then(Scans::new);
        if let Some(scans) = scans.as_mut().filter(|_| coverage.scanners.has_keys()) {
            let layers = attached.signed_layers(stored.digest, &coverage.scanners).await?;
            *scans = self.scans(&coverage.scanners, repository, stored.digest, layers).await?;
        }
        Ok(Some(Evidence {
            format: IMAGE.to_owned(),
            names: coverage.repositories(),
            version: stored.digest.to_string(),
            blocks: self.blocks_of_image(coverage, repository, stored.digest, asked).await?,
            signers,
            scans,
            ..Evidence::default()
        }))
    }

    /// Such an index stands in for the referrers API. A cache may not have fetched its entries yet; each is judged then.
    async fn lists_attachments(
        &self,
        repository: &RepositoryName,
        stored: &StoredManifest,
    ) -> Result<bool, Problem> {
        let children = stored.manifest.children();
        // cosign lists a bundle by the type of its config.
        let is_document = |name: &str| attachment::is_document_type(name) || name == media_type::EMPTY_JSON;
        let seems_attached =
            |child: &Descriptor| child.artifact_type.as_ref().is_some_and(|it| is_document(it.as_str()));
        if !(1..=LISTED_MAX).contains(&children.len()) || !children.iter().all(seems_attached) {
            return Ok(false);
        }
        for child in children {
            if let Some(child) = artifact::find(&self.registry, repository, child.digest.into()).await?
                && !self.inspector.is_attachment(repository, &child).await?
            {
                return Ok(false);
            }
        }
        Ok(true)
    }

    async fn scans(
        &self,
        scanners: &Verifier,
        repository: &RepositoryName,
        image: Digest,
        layers: Vec<Descriptor>,
    ) -> Result<Scans, Problem> {
        let keys: String = layers.iter().map(|layer| scanners.key(image, layer).hex()).collect();
        let key = Digest::sha256(keys.as_bytes());
        if let Some(known) = self.images.scans.get(&key) {
            return Ok(known);
        }
        let mut newest = Scans::new();
        let mut is_whole = true;
        for layer in &layers {
            let verified =
                scanners.verify_anew(&self.registry, repository, image, layer).await.map_err(unread)?;
            is_whole &= verified.is_some();
            for (signer, scan) in verified.into_iter().flat_map(|verified| verified.scans) {
                let rank = |scan: &Scan| (scan.finished, scan.flaws.len());
                if newest.get(&signer).is_none_or(|known| rank(known) < rank(&scan)) {
                    newest.insert(signer, scan);
                }
            }
        }
        if is_whole {
            let flaws: usize = newest.values().map(|scan| scan.flaws.len() + 1).sum();
            self.images.scans.insert(key, newest.clone(), flaws * FLAW_BYTES);
        }
        Ok(newest)
    }
}

/// The scanner must learn that its report does not count, or an older one would stay in force unnoticed.
pub(super) fn require_readable_scans(manifest: &Manifest) -> Result<(), Problem> {
    let is_scan = |layer: &Descriptor| {
        let of_bundle = manifest.annotations().get("dev.sigstore.bundle.predicateType");
        of_bundle.or(layer.annotations.get("predicateType")).is_some_and(|it| it == Scan::PREDICATE_TYPE)
    };
    if manifest.layers().iter().any(|layer| layer.size > LAYER_BYTES_MAX && is_scan(layer)) {
        let reason = format!(
            "guards read a signed scan of {} MiB at most: leave out the severities that none refuses",
            LAYER_BYTES_MAX >> 20
        );
        return Err(Problem::new(http::StatusCode::PAYLOAD_TOO_LARGE, reason));
    }
    Ok(())
}

/// An index has no scan, since each platform is judged as it is pulled. Neither has a chart. Runtimes do not look at
/// the config's type in Docker's manifests.
pub(super) fn is_runnable(manifest: &Manifest) -> bool {
    let is_oci = manifest.media_type().as_str() == media_type::IMAGE_MANIFEST;
    let has_file_system =
        manifest.layers().iter().any(|layer| layer.media_type.as_str().contains(".image.rootfs."));
    manifest
        .config()
        .is_some_and(|config| !is_oci || has_file_system || RUNNABLE.contains(&config.media_type.as_str()))
}
