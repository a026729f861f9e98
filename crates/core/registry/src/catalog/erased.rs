//! What events keep of a manifest that was deleted for ever: its names and digests, and none of its other text. Pure.

use gossamer_oci::Digest;
use serde_json::{Map, Value};

/// The annotation with the digest that the whole manifest had.
const ERASED: &str = "dev.gossamer.erased";

const STRUCTURE: [&str; 5] = ["artifactType", "digest", "mediaType", "schemaVersion", "size"];
const DESCRIPTORS: [&str; 4] = ["config", "layers", "manifests", "subject"];

/// How the annotations end by which a plugin knows what has been deleted.
const NAMES: [&str; 4] = [".title", ".package", ".version", ".origin"];

pub(super) fn erase(digest: &Digest, manifest: &[u8]) -> Vec<u8> {
    let mut kept = bare(serde_json::from_slice(manifest).unwrap_or_default());
    if let Value::Object(annotations) = kept.entry("annotations").or_insert(Map::new().into()) {
        annotations.insert(ERASED.to_owned(), digest.to_string().into());
    }
    Value::Object(kept).to_string().into_bytes()
}

pub(super) fn is_rest_of(digest: &Digest, payload: &[u8]) -> bool {
    let manifest: Value = serde_json::from_slice(payload).unwrap_or_default();
    manifest.get("annotations").and_then(|all| all.get(ERASED)?.as_str()) == Some(&digest.to_string())
}

fn bare(object: Map<String, Value>) -> Map<String, Value> {
    let descriptor =
        |value| if let Value::Object(fields) = value { bare(fields).into() } else { Value::Null };
    let kept = |(key, value): (String, Value)| {
        let value = match (key.as_str(), value) {
            ("annotations", Value::Object(mut annotations)) => {
                annotations.retain(|name, _| NAMES.iter().any(|end| name.ends_with(end)));
                annotations.into()
            }
            (key, Value::Array(all)) if DESCRIPTORS.contains(&key) => {
                all.into_iter().map(descriptor).collect()
            }
            (key, one) if DESCRIPTORS.contains(&key) => descriptor(one),
            (key, plain) if STRUCTURE.contains(&key) => plain,
            _ => return None,
        };
        Some((key, value))
    };
    object.into_iter().filter_map(kept).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_rest_is_a_manifest_with_the_names_and_nothing_else() {
        let annotations =
            json!({ "org.opencontainers.image.title": "a.tgz", "dev.gossamer.file.facts": "secret" });
        let blob = json!({ "mediaType": "a/b", "digest": Digest::sha256(b""), "size": 0, "urls": ["secret"], "annotations": annotations });
        let whole = json!({ "schemaVersion": 2, "mediaType": gossamer_oci::media_type::IMAGE_MANIFEST, "config": blob, "layers": [blob], "note": "secret" });
        let digest = Digest::sha256(whole.to_string().as_bytes());
        let rest = erase(&digest, whole.to_string().as_bytes());
        assert!(!String::from_utf8_lossy(&rest).contains("secret") && is_rest_of(&digest, &rest));
        assert!(!is_rest_of(&Digest::sha256(b"other"), &rest));
        let media_type = gossamer_oci::media_type::IMAGE_MANIFEST.parse().unwrap();
        let parsed = gossamer_oci::Manifest::parse(&rest, Some(&media_type)).unwrap();
        assert_eq!(parsed.layers()[0].annotations["org.opencontainers.image.title"], "a.tgz");
    }
}
