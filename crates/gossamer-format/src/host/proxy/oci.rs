//! Files that an upstream's index places in an OCI registry, as `oci://HOST/NAME:TAG#MEDIA_TYPE`.

use gossamer_egress::{RemoteRegistry, read_manifest};
use gossamer_sdk::{Digest, RepositoryName, Tag};
use reqwest::{Method, Response};
use serde::Deserialize;
use url::Url;

use super::Remote;
use super::fetch::{failed, unusable};
use crate::{Error, File, Result};

const MANIFEST_BYTES_MAX: usize = 4 << 20;

/// A layer of a manifest.
struct Reference<'a> {
    host: &'a str,
    name: RepositoryName,
    /// A tag or a digest.
    manifest: String,
    media_type: &'a str,
}

#[derive(Deserialize)]
struct Manifest {
    layers: Vec<Layer>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Layer {
    media_type: String,
    digest: Digest,
    size: u64,
}

impl<'a> Reference<'a> {
    fn parse(url: &'a str) -> Option<Self> {
        let (place, media_type) = url.strip_prefix("oci://")?.split_once('#')?;
        let (host, path) = place.split_once('/').filter(|(host, _)| !host.contains('@'))?;
        let manifest = match path.split_once('@') {
            Some((_, digest)) => digest.parse::<Digest>().ok()?.to_string(),
            None => path.split_once(':')?.1.parse::<Tag>().ok()?.to_string(),
        };
        Some(Self { host, name: path.split([':', '@']).next()?.parse().ok()?, manifest, media_type })
    }
}

pub(super) fn is_layer(file: &File) -> bool {
    file.url.as_ref().is_some_and(|url| url.starts_with("oci://"))
}

impl Remote {
    /// Gives the file the size and checksum that its manifest has.
    pub(super) async fn find_layer(&self, file: &mut File) -> Result<()> {
        let (registry, Reference { name, manifest, media_type, .. }) = self.registry_of(file)?;
        let answer =
            registry.manifest(Method::GET, name.as_str(), &manifest).await.map_err(|error| failed(&error))?;
        self.require_secure(answer.url())?;
        let answer = self.successful(answer).await?;
        let (content, _) = read_manifest(answer, MANIFEST_BYTES_MAX).await.map_err(|error| failed(&error))?;
        if manifest.parse().is_ok_and(|pinned: Digest| pinned != Digest::sha256(&content)) {
            return Err(Error::new(502, format!("the manifest of {} does not match its digest", file.name)));
        }
        let Manifest { layers } = serde_json::from_slice(&content).map_err(|error| unusable(error.into()))?;
        let layer = layers.into_iter().find(|layer| layer.media_type == media_type);
        let layer = layer.ok_or_else(|| Error::not_found(&file.name))?;
        file.size = Some(layer.size);
        file.checksums.entry("sha256".into()).or_insert(layer.digest.hex());
        Ok(())
    }

    /// After [`find_layer`](Self::find_layer).
    pub(super) async fn open_layer(&self, file: &File) -> Result<Response> {
        let (registry, Reference { name, .. }) = self.registry_of(file)?;
        let digest: Digest =
            format!("sha256:{}", file.checksum("sha256")).parse().map_err(Error::internal)?;
        let answer =
            registry.fetch(Method::GET, &format!("/v2/{name}/blobs/{digest}"), |request| request).await;
        self.successful(answer.map_err(|error| failed(&error))?).await
    }

    fn registry_of<'a>(&self, file: &'a File) -> Result<(RemoteRegistry, Reference<'a>)> {
        self.require_online()?;
        let invalid =
            || Error::new(502, format!("the upstream's OCI reference for {} is invalid", file.name));
        let reference = file.url.as_deref().and_then(Reference::parse).ok_or_else(invalid)?;
        let with = |scheme| format!("{scheme}://{}/", reference.host).parse::<Url>().map_err(|_| invalid());
        // A reference does not say whether its registry has TLS.
        let is_beside_index = with("https")?.host() == self.url.host();
        let base = with(if is_beside_index { self.url.scheme() } else { "https" })?;
        Ok((RemoteRegistry::new(self.client.clone().for_linked_registry(), base, None), reference))
    }

    async fn successful(&self, answer: Response) -> Result<Response> {
        if answer.status().is_success() { Ok(answer) } else { Err(self.refusal(answer).await) }
    }
}
