//! Reads the settings of a format's repository: from its record, or from where a plugin that keeps its own has stored them.

use futures::TryStreamExt as _;
use gossamer_oci::files::FACTS;
use gossamer_oci::{Descriptor, Manifest, RepositoryName};
use gossamer_policy::parts::Part;
use gossamer_registry::{Error, Registry, StoredManifest};
use gossamer_settings::stub::is_stub;
use gossamer_settings::{Form, Place};
use serde_json::Value;

/// The size of the largest layer with settings.
const BYTES_MAX: u64 = 2 << 20;

/// The settings as the call `/settings` has them. None if there are none, and null if they cannot be read.
pub async fn of(registry: &Registry, repository: &str, part: Option<&Part>) -> Result<Option<Value>, Error> {
    let records = registry.records();
    if let Some(section) = records.sections(repository).and_then(|sections| sections.content.as_ref()) {
        return Ok(Some(
            Form::of_content(repository).shown(&section.setting).map_or(Value::Null, Value::Object),
        ));
    }
    match part {
        Some(part) => kept_by_plugin(registry, part).await,
        None => Ok(None),
    }
}

/// Like [`of`], from the place that the plugin declares. A stub there is one whose record this core has yet to read.
async fn kept_by_plugin(registry: &Registry, part: &Part) -> Result<Option<Value>, Error> {
    let Some((stored, place)) = part.settings() else { return Ok(None) };
    let found = match registry.manifest(&stored, &place.tag.clone().into()).await {
        Err(Error::NameUnknown(_) | Error::ManifestUnknown(_)) => return Ok(None),
        found => found?,
    };
    if is_stub(&found.manifest) {
        return Ok(Some(Value::Null));
    }
    let Some(media_type) = &place.layer else {
        return Ok(Some(in_facts(&found.manifest).unwrap_or_default()));
    };
    Ok(Some(match found.manifest.layers().iter().find(|layer| layer.media_type == *media_type) {
        Some(layer) => in_blob(registry, &stored, layer).await?,
        None => Value::Object(serde_json::Map::new()),
    }))
}

/// The settings in a manifest that the OCI repository `stored` has had, as people are to see them. They hold no secret.
pub async fn in_manifest(
    registry: &Registry,
    stored: &RepositoryName,
    found: &StoredManifest,
) -> Option<Value> {
    let Some(place) = Place::in_part(stored.as_str()).filter(|place| place.is_meant_by(&found.manifest))
    else {
        return in_facts(&found.manifest);
    };
    let setting = registry.read_document(&place, &found.manifest, &found.content).await.ok()?;
    place.for_activity(&setting)
}

/// The origin of the repository's upstream with the first part of its path. None unless it has an upstream with a path.
pub async fn upstream_start(registry: &Registry, part: &Part) -> Result<Option<String>, Error> {
    let Some(settings) = of(registry, part.repository.as_str(), Some(part)).await? else { return Ok(None) };
    if settings.is_null() {
        // Any URL may be that of the upstream.
        return Ok(Some("://".to_owned()));
    }
    let url = settings.get("upstream").and_then(Value::as_str).unwrap_or_default();
    // The scheme, nothing, the host, and that part.
    let start: Vec<_> = url.trim_end_matches('/').split('/').take(4).collect();
    Ok((start.len() == 4).then(|| start.join("/")))
}

fn in_facts(manifest: &Manifest) -> Option<Value> {
    let mut file: Value = serde_json::from_str(manifest.layers().first()?.annotations.get(FACTS)?).ok()?;
    file.get_mut("facts").map(Value::take)
}

async fn in_blob(registry: &Registry, stored: &RepositoryName, layer: &Descriptor) -> Result<Value, Error> {
    let blob = registry.blob(stored, &layer.digest).await?;
    let content: Vec<_> = blob.read(0..blob.size().min(BYTES_MAX)).await?.try_collect().await?;
    Ok(serde_json::from_slice(&content.concat()).unwrap_or_default())
}
