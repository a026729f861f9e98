//! Keeps the archives of plugins from collection, with one tagged manifest for each, and reads them for agents.

use std::collections::BTreeSet;
use std::convert::Infallible;

use bytes::{Bytes, BytesMut};
use futures::{StreamExt as _, stream};
use gossamer_events::Origin;
use gossamer_node::Chain;
use gossamer_oci::{Digest, PLUGIN_ARCHIVES, Reference, RepositoryName, media_type};
use gossamer_registry::{Author, Condition, PutManifest};
use gossamer_server_base::warn;
use serde_json::json;

use super::{Error, Resources};

const ARTIFACT_TYPE: &str = "application/vnd.gossamer.plugin.v1";

/// The config of an artifact that needs none. (OCI image specification, "Guidance for an Empty Descriptor")
const EMPTY: &[u8] = b"{}";
const EMPTY_TYPE: &str = "application/vnd.oci.empty.v1+json";

/// A call carries four times as much, but must end within seconds also on a slow link.
const PIECE_BYTES: u64 = 1 << 20;

impl Resources {
    /// The bytes of an archive from `offset` on, as many as fit into one call. Empty at its end.
    pub async fn read_archive(&self, digest: &Digest, offset: u64) -> Result<Bytes, Error> {
        let blob = self.registry.blob(&repository()?, digest).await?;
        let mut piece = BytesMut::new();
        if offset < blob.size() {
            let mut content = blob.read(offset..offset.saturating_add(PIECE_BYTES)).await?;
            while let Some(bytes) = content.next().await {
                piece.extend_from_slice(&bytes?);
            }
        }
        Ok(piece.freeze())
    }

    /// Fails unless the registry has the archive. Returns its size.
    pub(super) async fn require_archive(&self, digest: &Digest) -> Result<u64, Error> {
        match self.registry.blob(&repository()?, digest).await {
            Ok(blob) => Ok(blob.size()),
            Err(gossamer_registry::Error::BlobUnknown(_)) => Err(Error::Conflict(format!(
                "this registry does not have the plugin archive {digest}: add the plugin with `gossamer plugin add \
                 DIRECTORY`, or first import the repository {PLUGIN_ARCHIVES} of the registry that has it"
            ))),
            Err(error) => Err(error.into()),
        }
    }

    pub(super) async fn hold_archive(&self, digest: &Digest, principal: &str) -> Result<(), Error> {
        let size = self.require_archive(digest).await?;
        let repository = repository()?;
        let config = Digest::sha256(EMPTY);
        let body = stream::iter([Ok::<_, Infallible>(Bytes::from_static(EMPTY))]);
        self.registry.put_blob(&repository, principal, &config, body).await?;
        let manifest = json!({
            "schemaVersion": 2,
            "mediaType": media_type::IMAGE_MANIFEST,
            "artifactType": ARTIFACT_TYPE,
            "config": { "mediaType": EMPTY_TYPE, "digest": config, "size": EMPTY.len() },
            "layers": [{ "mediaType": "application/gzip", "digest": digest, "size": size }],
        });
        let put = PutManifest {
            repository,
            reference: tag(digest)?,
            tags: Vec::new(),
            content_type: Some(media_type::IMAGE_MANIFEST.parse().map_err(Error::invalid)?),
            condition: Condition::default(),
            kept: Vec::new(),
            content: manifest.to_string().into(),
            author: author(principal),
        };
        self.registry.put_manifest(put).await?;
        Ok(())
    }

    /// Follows a stored change, before which `held` were needed. It also puts the change in force at this core.
    pub(super) async fn settle_archives(
        &self,
        held: &BTreeSet<Digest>,
        needed: &BTreeSet<Digest>,
        principal: &str,
    ) -> Result<(), Error> {
        let still_needed = self.refresh().await?.archives();
        // Another core may have released one between the hold and the change.
        for archive in (needed - held).intersection(&still_needed) {
            self.hold_archive(archive, principal).await?;
        }
        self.release_archives(&(held - &still_needed), principal).await;
        Ok(())
    }

    /// The change that has freed them is made already, and a failure here only wastes space.
    async fn release_archives(&self, digests: &BTreeSet<Digest>, principal: &str) {
        if self.in_force().0.defined.forbids_deletes {
            return;
        }
        for digest in digests {
            if let Err(error) = self.release_archive(digest, principal).await {
                warn!(%digest, error = %Chain(&error), "Cannot remove a plugin archive that is no longer needed");
            }
        }
    }

    async fn release_archive(&self, digest: &Digest, principal: &str) -> Result<(), Error> {
        let repository = repository()?;
        let manifest = self.registry.manifest(&repository, &tag(digest)?).await?;
        self.registry.delete_manifest(&repository, &manifest.digest, author(principal)).await?;
        // Another core may have added it again meanwhile, and found it held.
        if self.refresh().await?.archives().contains(digest) {
            self.hold_archive(digest, principal).await?;
        }
        Ok(())
    }
}

fn repository() -> Result<RepositoryName, Error> {
    PLUGIN_ARCHIVES.parse().map_err(Error::invalid)
}

/// It must not look like the tag of a signature, which begins with the name of the algorithm.
fn tag(digest: &Digest) -> Result<Reference, Error> {
    let tag = format!("archive-{:.64}", digest.hex().to_string());
    tag.parse().map(Reference::Tag).map_err(Error::invalid)
}

fn author(principal: &str) -> Author {
    Author { origin: Origin::External { principal: principal.to_owned() }, traceparent: None, fence: None }
}
