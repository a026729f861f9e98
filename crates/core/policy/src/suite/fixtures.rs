//! A registry in a JSON file: manifests and blobs by reference, the time, and the body of the request.

use std::collections::BTreeMap;
use std::sync::Arc;

use gossamer_oci::{Digest, Reference};
use serde::Deserialize;
use serde::de::Error as _;

use crate::{
    Answer, ArtifactReference, BlobRead, BlobReference, Body, FoundBlob, FoundManifest, Lookup, LookupError,
    Lookups, Selector, clock,
};

/// The media type of a manifest that does not specify one.
const MANIFEST: &str = "application/vnd.oci.image.manifest.v1+json";

/// The contents of the registry, and the body of the request.
#[derive(Clone, Debug, Default)]
pub struct Fixtures {
    manifests: BTreeMap<String, serde_json::Value>,
    blobs: BTreeMap<String, serde_json::Value>,
    now_ns: Option<i64>,
    body: Option<serde_json::Value>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    /// By `repository:tag` or `repository@digest`: the parts of the manifest that the policy reads.
    #[serde(default)]
    manifests: BTreeMap<String, serde_json::Value>,
    /// By `repository@digest`, which is not checked: a string is the content, any other value stands for its JSON.
    #[serde(default)]
    blobs: BTreeMap<String, serde_json::Value>,
    /// In RFC 3339. Without it, the policy reads the clock.
    now: Option<String>,
    #[serde(default)]
    body: Option<serde_json::Value>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Layer {
    media_type: String,
    digest: Digest,
    #[serde(default)]
    annotations: BTreeMap<String, String>,
}

/// Why a text is not a valid set of fixtures.
#[derive(Debug, thiserror::Error)]
pub enum InvalidFixtures {
    #[error(
        "the fixtures must have the form `{{\"manifests\": {{…}}, \"blobs\": {{…}}, \"now\": …, \"body\": …}}`"
    )]
    Form(#[source] serde_json::Error),
    #[error("{0:?} is not name:tag or name@digest")]
    Reference(String),
}

// === impl Fixtures ===

impl Fixtures {
    /// Parses the text of a JSON file.
    pub fn parse(text: &str) -> Result<Self, InvalidFixtures> {
        let File { manifests, blobs, now, body } =
            serde_json::from_str(text).map_err(InvalidFixtures::Form)?;
        let invalid = |what| InvalidFixtures::Form(serde_json::Error::custom(what));
        if let Some(key) = blobs.keys().find(|key| BlobReference::parse(key).is_none()) {
            return Err(invalid(format!("the blob {key:?} is not name@digest")));
        }
        let no_time = |now| invalid(format!("{now:?} is not a time such as 2026-01-31T12:00:00Z"));
        let now_ns =
            now.map(|now| gossamer_rego::rfc3339_ns(&now).ok_or_else(|| no_time(now))).transpose()?;
        let is_reference = |text: &String| text.parse::<ArtifactReference>().is_ok();
        match manifests.keys().find(|key| !is_reference(key)) {
            Some(key) => Err(InvalidFixtures::Reference(key.clone())),
            None => Ok(Self { manifests, blobs, now_ns, body }),
        }
    }

    pub(super) fn body(&self) -> Body {
        self.body.as_ref().map_or(Body::Absent, |body| Body::Whole(body.to_string().into()))
    }

    fn layer(&self, reference: &ArtifactReference, selector: &Selector) -> Option<FoundBlob> {
        let layers = self.manifests.get(&reference.to_string())?.get("layers")?.as_array()?;
        let layers = layers.iter().filter_map(|layer| Layer::deserialize(layer).ok());
        let picked = layers.into_iter().find(|layer| match selector {
            Selector::MediaType(media_type) => layer.media_type == *media_type,
            Selector::Annotation { key, value } => layer.annotations.get(key) == Some(value),
        })?;
        Some(FoundBlob { digest: picked.digest, media_type: picked.media_type.parse().ok()? })
    }

    fn manifest(&self, reference: &ArtifactReference) -> Option<Arc<FoundManifest>> {
        let content = self.manifests.get(&reference.to_string())?.clone();
        let media_type = content.get("mediaType").and_then(serde_json::Value::as_str).unwrap_or(MANIFEST);
        let digest = match reference.reference {
            Reference::Digest(digest) => digest,
            Reference::Tag(_) => Digest::sha256(content.to_string().as_bytes()),
        };
        Some(Arc::new(FoundManifest { digest, media_type: media_type.parse().ok()?, content }))
    }
}

impl Lookups for Fixtures {
    fn answer(&self, lookup: &Lookup) -> Result<Answer, LookupError> {
        Ok(match lookup {
            Lookup::BlobDigest { reference, selector } => Answer::BlobDigest(self.layer(reference, selector)),
            Lookup::Manifest { reference } => Answer::Manifest(self.manifest(reference)),
            Lookup::Tags { repository } => {
                let prefix = format!("{repository}:");
                let tags = self.manifests.keys().filter_map(|key| key.strip_prefix(&prefix));
                Answer::Tags(tags.map(str::to_owned).collect())
            }
        })
    }

    fn read_blob(&self, reference: &BlobReference) -> BlobRead {
        let written = self.blobs.get(&reference.to_string());
        let content = written.map(|value| value.as_str().map_or_else(|| value.to_string(), str::to_owned));
        BlobRead::Ready(content.map(|content| reference.text(content.as_bytes())).transpose())
    }

    fn now_ns(&self) -> Result<i64, LookupError> {
        self.now_ns.map_or_else(clock::now_ns, Ok)
    }
}
