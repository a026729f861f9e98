//! Reads which platforms an index or a config is for. Pure.

use gossamer_oci::{Descriptor, Digest};
use gossamer_registry::StoredManifest;
use serde_json::Value;

/// The entries of an index, each with its platform. An annotation cannot hide an entry that a runtime would choose.
pub(crate) fn index_entries(index: &StoredManifest) -> Vec<(Digest, Option<String>)> {
    if index.manifest.children().is_empty() {
        return Vec::new();
    }
    let json: Value = serde_json::from_slice(&index.content).unwrap_or_default();
    let entries = index.manifest.children().iter().enumerate().filter_map(|(position, entry)| {
        let platform = json.pointer(&format!("/manifests/{position}/platform")).and_then(platform);
        let is_attestation = attested(entry).is_some() && platform.as_deref() == Some("unknown/unknown");
        (!is_attestation).then_some((entry.digest, platform))
    });
    entries.collect()
}

/// The platform that an entry of an index is about, if it is one of BuildKit's attestations.
pub(crate) fn attested(entry: &Descriptor) -> Option<Digest> {
    entry.annotations.get("vnd.docker.reference.type").filter(|kind| *kind == "attestation-manifest")?;
    entry.annotations.get("vnd.docker.reference.digest")?.parse().ok()
}

/// Of a config, or of the `platform` of an index's entry.
pub(crate) fn platform(described: &Value) -> Option<String> {
    let text = |key: &str| described.get(key)?.as_str().filter(|text| !text.is_empty());
    let variant = text("variant").map(|variant| format!("/{variant}")).unwrap_or_default();
    let version = text("os.version").map(|version| format!(" {version}")).unwrap_or_default();
    Some(format!("{}/{}{variant}{version}", text("os")?, text("architecture")?))
}
