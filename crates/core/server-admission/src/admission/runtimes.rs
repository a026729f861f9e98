//! What container runtimes read in a manifest beyond what the registry reads. Pure.

use std::collections::BTreeMap;

use gossamer_oci::Digest;
use serde_json::value::RawValue;

/// The keys by which a runtime finds content and unpacks it.
const KEYS: [&str; 8] =
    ["annotations", "config", "data", "digest", "layers", "manifests", "mediaType", "urls"];

type Object<'a> = BTreeMap<String, &'a RawValue>;

/// Why a policy cannot judge a manifest.
#[derive(Debug, thiserror::Error)]
pub(super) enum Ambiguous {
    #[error("runtimes take its key {0:?} for the one that the specification spells differently; remove it")]
    Key(String),
    #[error("it cannot be read: {0}")]
    Unreadable(#[from] serde_json::Error),
}

/// The entries of an index that have `data` or `urls`. containerd gets these without asking the registry for them.
pub(super) fn embedded_manifests(manifest: &[u8]) -> Result<Vec<Digest>, Ambiguous> {
    let manifest = object(serde_json::from_slice(manifest)?)?;
    for blob in list(&manifest, "layers")?.into_iter().chain(manifest.get("config").copied()) {
        object(blob)?;
    }
    let mut embedded = Vec::new();
    for entry in list(&manifest, "manifests")? {
        let entry = object(entry)?;
        if entry.contains_key("data") || entry.contains_key("urls") {
            embedded.extend(
                entry.get("digest").map(|raw| serde_json::from_str::<Digest>(raw.get())).transpose()?,
            );
        }
    }
    Ok(embedded)
}

/// Whether Go, which ignores the case of keys, would take `key` for one of the `known` ones that it is not.
pub(super) fn is_respelling(key: &str, known: &[&str]) -> bool {
    // The long s and the Kelvin sign are the only other letters that fold to ASCII.
    let folded = key.replace('\u{17f}', "s").replace('\u{212a}', "k");
    known.iter().any(|known| key != *known && folded.eq_ignore_ascii_case(known))
}

fn object(raw: &RawValue) -> Result<Object<'_>, Ambiguous> {
    let object = serde_json::from_str::<Option<Object<'_>>>(raw.get())?.unwrap_or_default();
    match object.keys().find(|key| is_respelling(key, &KEYS)) {
        Some(key) => Err(Ambiguous::Key(key.clone())),
        None => Ok(object),
    }
}

fn list<'a>(object: &Object<'a>, key: &str) -> Result<Vec<&'a RawValue>, Ambiguous> {
    let text = object.get(key).map_or("null", |raw| raw.get());
    Ok(serde_json::from_str::<Option<_>>(text)?.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn read(manifest: &Value) -> Result<Vec<Digest>, Ambiguous> {
        embedded_manifests(manifest.to_string().as_bytes())
    }

    #[test]
    fn a_key_in_another_case_is_ambiguous_except_in_annotations() {
        for manifest in [
            json!({ "layers": [], "Layers": [] }),
            json!({ "manifeſts": [] }),
            json!({ "config": { "DIGEST": "" } }),
            json!({ "layers": [{ "mediatype": "" }] }),
            json!({ "manifests": [{ "Data": "" }] }),
        ] {
            assert!(matches!(read(&manifest), Err(Ambiguous::Key(_))), "{manifest}");
        }
        assert_eq!(
            read(&json!({ "annotations": { "Data": "" }, "config": null, "layers": null })).unwrap(),
            []
        );
    }

    #[test]
    fn entries_with_data_or_urls_are_embedded() {
        let [plain, inline, elsewhere] = [b"a", b"b", b"c"].map(|content| Digest::sha256(content));
        let entries = json!([{ "digest": plain }, { "digest": inline, "data": "Yg==" }, { "digest": elsewhere, "urls": [] }]);
        assert_eq!(read(&json!({ "manifests": entries })).unwrap(), [inline, elsewhere]);
    }
}
