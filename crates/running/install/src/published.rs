//! A lock in a registry, with the artifacts that it pins: written by `publish`, installed by `sync`.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::path::PathBuf;
use std::sync::Arc;

use gossamer_oci::{Digest, Reference, RepositoryName};
use serde_json::json;
use url::Url;

use crate::credentials::Credentials;
use crate::download::Remote;
use crate::provider::{Located, split};
use crate::registry::{Registry, TITLE};
use crate::{Error, Lock, Pin};

/// The type of the artifact, and that of its config, which is the lock.
const ARTIFACT_TYPE: &str = "application/vnd.gossamer.plugins.v1";
const LOCK_TYPE: &str = "application/vnd.gossamer.plugins.lock.v1+json";

/// The place of a published lock.
#[derive(Debug)]
pub struct Published {
    registry: Arc<Registry>,
    repository: RepositoryName,
    reference: Reference,
}

// === impl Published ===

impl Published {
    /// `name` is `repository:tag` in the registry at `base`; `credentials` are a token or `user:password`.
    pub async fn open(base: &str, credentials: Option<&str>, name: &str) -> Result<Self, Error> {
        let base: Url = base.parse().map_err(|error| Error::unsuitable(base, error))?;
        let (repository, reference) = split(name).map_err(|error| Error::unsuitable(name, error))?;
        let registry = Registry::open(&base, credentials.map(Credentials::parse)).await?;
        Ok(Self { registry: Arc::new(registry), repository, reference })
    }

    pub async fn lock(&self) -> Result<Lock, Error> {
        let place = format!("{} at {}", self.repository, self.reference);
        let (_, manifest, _) = self.registry.manifest(&self.repository, &self.reference).await?;
        let config = manifest.config().filter(|config| config.media_type.as_str() == LOCK_TYPE);
        let config = config.ok_or_else(|| Error::unsuitable(&place, "it is not a lock of plugins"))?;
        let text = self.registry.small_blob(&self.repository, config).await?;
        Lock::parse(&text).map_err(|reason| Error::unsuitable(&place, reason))
    }

    /// Uploads the lock and the artifacts, of which `files` says where they are.
    pub async fn publish(&self, lock: &Lock, files: &BTreeMap<Digest, PathBuf>) -> Result<(), Error> {
        for (digest, file) in files {
            self.registry.push_blob(&self.repository, digest, file).await?;
        }
        let text = lock.to_text();
        let mut file =
            tempfile::NamedTempFile::new().map_err(Error::files("write to", &std::env::temp_dir()))?;
        file.write_all(text.as_bytes()).map_err(Error::files("write", file.path()))?;
        let digest = Digest::sha256(text.as_bytes());
        self.registry.push_blob(&self.repository, &digest, file.path()).await?;
        let pins = lock.plugins.values().flat_map(|plugin| plugin.artifacts.values());
        let pins: BTreeMap<_, _> = pins.map(|pin| (pin.digest, pin)).collect();
        let layer = |pin: &Pin| {
            json!({
                "mediaType": gossamer_oci::media_type::OCTET_STREAM,
                "digest": pin.digest,
                "size": pin.size,
                "annotations": { TITLE: pin.file },
            })
        };
        let manifest = json!({
            "schemaVersion": 2,
            "mediaType": gossamer_oci::media_type::IMAGE_MANIFEST,
            "artifactType": ARTIFACT_TYPE,
            "config": { "mediaType": LOCK_TYPE, "digest": digest, "size": text.len() },
            "layers": pins.into_values().map(layer).collect::<Vec<_>>(),
        });
        self.registry.push_manifest(&self.repository, &self.reference, &manifest.to_string()).await
    }

    pub(crate) fn locate(&self, pin: &Pin) -> Located {
        let (registry, repository) = (Arc::clone(&self.registry), self.repository.clone());
        let remote = Remote::Blob { registry, repository, digest: pin.digest };
        Located { remote, file: pin.file.clone(), revision: None, digest: Some(pin.digest) }
    }
}
