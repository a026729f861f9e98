//! Describes what is in an artifact that the user may pull: platforms, layers, labels and facts.

use futures::TryStreamExt as _;
use gossamer_oci::files::File;
use gossamer_oci::{Descriptor, Digest, Manifest};
use gossamer_policy::routes::TITLE;
use gossamer_registry::{Error, StoredManifest};
use gossamer_server_api::{Fields, api};
use serde_json::Value;

use super::facts::{self, Config};
use super::reader::{Purpose, Reader};
use crate::content::platforms::index_entries;

const LAYERS_MAX: usize = 500;

/// Admission judges each.
const PLATFORMS_MAX: usize = 32;

/// Begins the annotations that hold a file's package, version and facts.
const OF_FILES: &str = "dev.gossamer.file.";

pub(super) async fn describe(
    reader: &mut Reader<'_>,
    stored: &StoredManifest,
    file: Option<&File>,
) -> Result<api::ArtifactContent, Error> {
    let manifest = &stored.manifest;
    let Config { platform, labels, mut steps, mut facts } = config(reader, manifest).await;
    // A squashed image keeps the history of layers that it no longer has.
    if steps.len() != manifest.layers().len() {
        steps.clear();
    }
    let mut annotations = manifest.annotations().clone();
    if let Some(own) = file.and_then(|file| manifest.layers().get(file.layer as usize)) {
        annotations.extend(own.annotations.clone());
        annotations.retain(|key, _| key != TITLE && !key.starts_with(OF_FILES));
    }
    if let Some(json) = file.and_then(|file| file.facts.as_ref()) {
        match facts::of_file(json.as_str()) {
            Some(own) => facts.extend(own),
            None => reader.omit("Its facts are not shown: they exceed 1 MiB, or are damaged."),
        }
    }
    if let Some(start) = reader.hidden_upstream().await? {
        annotations.values_mut().for_each(|text| facts::shorten_text(text, &start));
        facts.values_mut().for_each(|value| facts::shorten(value, &start));
    }
    let manifests = platforms(reader, stored).await?;
    let mut steps = steps.into_iter();
    let layers = reader.first(manifest.layers(), LAYERS_MAX, "layers");
    Ok(Fields::<api::ArtifactContent> {
        bytes: bytes(manifest),
        platform,
        subject: manifest.subject().map(|subject| subject.digest.to_string()),
        manifests,
        layers: layers.iter().map(|one| layer(one, steps.next().flatten())).collect(),
        labels,
        annotations,
        facts,
    }
    .build())
}

pub(super) fn layer(layer: &Descriptor, created_by: Option<String>) -> api::ArtifactLayer {
    Fields::<api::ArtifactLayer> {
        digest: layer.digest.to_string(),
        media_type: layer.media_type.to_string(),
        bytes: layer.size,
        title: layer.annotations.get(TITLE).cloned(),
        created_by,
    }
    .build()
}

fn bytes(manifest: &Manifest) -> u64 {
    manifest.blobs().fold(0, |sum, blob| sum.saturating_add(blob.size))
}

/// The rest is worth showing without it, as in a cache that has only the manifest.
async fn config(reader: &mut Reader<'_>, manifest: &Manifest) -> Config {
    let has_facts = |config: &&Descriptor| {
        config.size > "{}".len() as u64 && config.media_type.as_str().ends_with("json")
    };
    let Some(config) = manifest.config().filter(has_facts) else { return Config::default() };
    match read_json(reader, &config.digest).await {
        Ok(json) => facts::of_config(config.media_type.as_str(), &json),
        Err(cause) => {
            reader.omit(format!("Its config, which has the labels, is not shown: {cause}."));
            Config::default()
        }
    }
}

async fn read_json(reader: &Reader<'_>, digest: &Digest) -> Result<Value, String> {
    let unread = |error: Error| {
        if matches!(error, Error::BlobUnknown(_)) {
            "it is not stored here"
        } else {
            "the store cannot be read"
        }
    };
    let blob = reader.registry.blob(reader.name(), digest).await.map_err(unread)?;
    if blob.size() > facts::BYTES_MAX {
        return Err("it exceeds 1 MiB".to_owned());
    }
    reader.require_blob(digest, Purpose::Description).await.map_err(|problem| problem.detail().to_owned())?;
    let stream = blob.read(0..blob.size()).await.map_err(unread)?;
    let content: Vec<u8> =
        stream.map_ok(Vec::from).try_concat().await.map_err(|_| "the store cannot be read")?;
    serde_json::from_slice(&content).map_err(|_| "it is not JSON".to_owned())
}

async fn platforms(
    reader: &mut Reader<'_>,
    index: &StoredManifest,
) -> Result<Vec<api::ArtifactPlatform>, Error> {
    let entries = index_entries(index);
    let mut platforms = Vec::new();
    for (digest, platform) in reader.first(&entries, PLATFORMS_MAX, "manifests of the index") {
        let mut described = Fields::<api::ArtifactPlatform> {
            digest: digest.to_string(),
            platform: platform.clone(),
            bytes: None,
            admission: None,
        };
        if let Some(child) = reader.find((*digest).into()).await? {
            let verdict = reader.judge(&child, None).await;
            described.bytes = verdict.allows().then(|| bytes(&child.manifest));
            described.admission = Some(verdict.describe());
        }
        platforms.push(described.build());
    }
    Ok(platforms)
}
