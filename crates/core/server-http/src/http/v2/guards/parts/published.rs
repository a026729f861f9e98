//! Decides whether a manifest would replace a published file. Pure.

use gossamer_oci::files::{FACTS, Naming, Source};
use gossamer_oci::{Descriptor, Digest, Manifest, Tag};
use gossamer_policy::routes::TITLE;
use serde_json::Value;
use time::OffsetDateTime;

const CREATED: &str = "org.opencontainers.image.created";

/// The facts in which two copies of one file can differ. Others, such as its dependencies, are a part of it.
const STATES: [&str; 3] = ["published", "yanked", "deprecated"];

/// Whether the tag is one of cosign's, or that of an index of referrers. No file is found by such a tag.
pub(super) fn is_attachment(tag: &Tag) -> bool {
    ["sha256-", "sha512-"].iter().any(|algorithm| tag.as_str().contains(algorithm))
}

/// Whether clients get the same file from both.
pub(super) fn is_same(present: &Manifest, pushed: &Manifest) -> bool {
    present.event_media_type() == pushed.event_media_type()
        && annotations(present).eq(annotations(pushed))
        && present.layers().iter().map(identity).eq(pushed.layers().iter().map(identity))
}

/// Whether `pushed` may have the name that `tombstone` keeps taken.
pub(super) fn may_come_back(tombstone: &Manifest, pushed: &Manifest) -> bool {
    let facts = tombstone.layers().first().map(facts).unwrap_or_default();
    let is_former = pushed.layers().iter().all(|layer| {
        // A file may have had further layers, as a wheel has its metadata.
        let of_type = facts.get("layers").and_then(|layers| layers.get(layer.media_type.as_str()));
        let checksum = of_type.or(facts.pointer("/checksums/sha256")).and_then(Value::as_str);
        checksum == Some(layer.digest.hex().as_str())
    });
    can_change(tombstone) || (is_former && !can_change(pushed))
}

/// The name by which a list or a route would find a file under this tag. A route looks at the titles of all layers.
pub(super) fn name(tag: &Tag, manifest: &Manifest) -> Option<(Naming, String)> {
    let source = Source { tag, digest: Digest::sha256(b""), manifest, time: OffsetDateTime::UNIX_EPOCH };
    let listed = source.find(None).map(|file| file.name.to_string());
    let titles = manifest.layers().iter().filter_map(|layer| layer.annotations.get(TITLE));
    listed.iter().chain(titles).find_map(|name| {
        let naming = [Naming::Sha256, Naming::Md5].into_iter().find(|naming| naming.tag(name) == *tag)?;
        Some((naming, name.clone()))
    })
}

/// Such as npm's `latest`, or a Maven snapshot without a timestamp.
pub(super) fn can_change(manifest: &Manifest) -> bool {
    let facts = manifest.layers().first().map(facts).unwrap_or_default();
    matches!(facts.get("kind").and_then(Value::as_str), Some("mutable" | "pointer"))
}

/// Without the time and the yanked state, which pypi keeps there.
fn annotations(manifest: &Manifest) -> impl Iterator<Item = (&String, &String)> {
    manifest.annotations().iter().filter(|(key, _)| *key != CREATED && !key.ends_with(".yanked"))
}

/// The layer without its facts, and those without its states.
fn identity(layer: &Descriptor) -> (Descriptor, Value) {
    let mut facts = facts(layer);
    remove_states(&mut facts);
    // A format's own facts are nested in those of its host.
    if let Some(own) = facts.get_mut("facts") {
        remove_states(own);
    }
    let mut layer = layer.clone();
    layer.annotations.remove(FACTS);
    (layer, facts)
}

fn facts(layer: &Descriptor) -> Value {
    let Some(text) = layer.annotations.get(FACTS) else { return Value::Null };
    serde_json::from_str(text).unwrap_or_else(|_| Value::String(text.clone()))
}

fn remove_states(facts: &mut Value) {
    if let Some(facts) = facts.as_object_mut() {
        facts.retain(|key, _| !STATES.contains(&key.as_str()));
    }
}
