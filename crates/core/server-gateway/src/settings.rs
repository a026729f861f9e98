//! Reads the settings that plugins have stored in the registry.

use std::sync::Arc;

use futures::TryStreamExt as _;
use gossamer_oci::files::FACTS;
use gossamer_oci::{Descriptor, Digest, Manifest, RepositoryName};
use gossamer_policy::parts::Part;
use gossamer_registry::{Error, Registry, StoredManifest};
use gossamer_settings::{MirrorKind, pypi};
use serde_json::Value;

/// The size of the largest layer with settings.
const BYTES_MAX: u64 = 2 << 20;

/// The manifest with the settings of the part's repository, if any are stored.
pub(crate) async fn manifest(registry: &Registry, part: &Part) -> Result<Option<Arc<StoredManifest>>, Error> {
    let Some((stored, place)) = part.settings() else { return Ok(None) };
    match registry.manifest(&stored, &place.tag.clone().into()).await {
        Err(Error::NameUnknown(_) | Error::ManifestUnknown(_)) => Ok(None),
        found => found.map(Some),
    }
}

/// The settings in each layer that may have them. Those that cannot be read are null.
pub(crate) async fn in_layers(
    registry: &Registry,
    part: &Part,
    manifest: &Manifest,
) -> Result<Vec<Value>, Error> {
    let Some((stored, place)) = part.settings() else { return Ok(Vec::new()) };
    let mut layers = manifest.layers().iter();
    let Some(media_type) = &place.layer else {
        return Ok(layers.map(|layer| in_facts(layer).unwrap_or_default()).collect());
    };
    match layers.find(|layer| layer.media_type == *media_type) {
        Some(layer) => Ok(vec![in_blob(registry, &stored, layer).await?]),
        None => Ok(vec![Value::Object(serde_json::Map::new())]),
    }
}

/// The settings in a manifest of the OCI repository `stored`, as people are to see them. They hold no secret.
pub async fn shown(registry: &Registry, stored: &RepositoryName, manifest: &Manifest) -> Option<Value> {
    if let Some(kind) = MirrorKind::of(stored.as_str()) {
        let text = manifest.annotations().get(&format!("dev.gossamer.{}.properties", kind.plugin()))?;
        let mut shown = kind.shown(&serde_json::from_str(text).ok()?).into();
        abridge_keys(&mut shown);
        return Some(shown);
    }
    let rules = manifest.layers().iter().find(|layer| layer.media_type == pypi::RULES_TYPE);
    let document = pypi::document_layer(manifest);
    let mut settings = match (rules, document) {
        (None, None) => return in_facts(manifest.layers().first()?),
        (None, Some(_)) => pypi::defaults(),
        (Some(layer), _) => {
            let rules = in_blob(registry, stored, layer).await.ok()?;
            pypi::read(rules.as_object()?.clone()).ok()?
        }
    };
    if let Some(layer) = document {
        let document = in_blob(registry, stored, layer).await.ok()?;
        settings.upstream = Some(document.get("url")?.as_str()?.to_owned());
    }
    Some(pypi::shown(&settings).into())
}

/// The origin of the repository's upstream with the first part of its path. None unless it has an upstream with a path.
pub async fn upstream_start(registry: &Registry, part: &Part) -> Result<Option<String>, Error> {
    let Some(((stored, _), found)) = part.settings().zip(manifest(registry, part).await?) else {
        return Ok(None);
    };
    let settings = shown(registry, &stored, &found.manifest).await.unwrap_or_default();
    let url = settings.get("upstream").and_then(Value::as_str).unwrap_or_default();
    // The scheme, nothing, the host, and that part.
    let start: Vec<_> = url.trim_end_matches('/').split('/').take(4).collect();
    Ok((start.len() == 4).then(|| start.join("/")))
}

/// OpenPGP keys fill pages. The digest in their place still changes with them.
fn abridge_keys(settings: &mut Value) {
    if let Some(Value::String(keys)) = settings.pointer_mut("/options/gpg_key") {
        *keys = format!("(keys {:.12})", Digest::sha256(keys.as_bytes()).hex());
    }
}

fn in_facts(layer: &Descriptor) -> Option<Value> {
    let mut file: Value = serde_json::from_str(layer.annotations.get(FACTS)?).ok()?;
    file.get_mut("facts").map(Value::take)
}

async fn in_blob(registry: &Registry, stored: &RepositoryName, layer: &Descriptor) -> Result<Value, Error> {
    let blob = registry.blob(stored, &layer.digest).await?;
    let content: Vec<_> = blob.read(0..blob.size().min(BYTES_MAX)).await?.try_collect().await?;
    Ok(serde_json::from_slice(&content.concat()).unwrap_or_default())
}
