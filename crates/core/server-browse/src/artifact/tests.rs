//! Tests of reading facts, configs, indexes and the kinds of attachments.

use std::io::Write as _;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use gossamer_oci::{Digest, Manifest, media_type};
use gossamer_registry::StoredManifest;
use gossamer_server_gateway::admission::Signers;
use serde_json::{Value, json};

use super::attachments::classify;
use super::facts;
use crate::content::platforms::index_entries;

const CONFIG: &str = "application/vnd.oci.image.config.v1+json";

fn stored(manifest: &Value) -> StoredManifest {
    let content = manifest.to_string().into_bytes();
    let media_type = manifest["mediaType"].as_str().unwrap().parse().ok();
    let manifest = Manifest::parse(&content, media_type.as_ref()).unwrap();
    StoredManifest { digest: Digest::sha256(&content), content: content.into(), manifest }
}

fn descriptor(media_type: &str, annotations: &Value) -> Value {
    json!({ "mediaType": media_type, "digest": Digest::sha256(b""), "size": 0, "annotations": annotations })
}

fn packed(facts: &Value) -> String {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(facts.to_string().as_bytes()).unwrap();
    BASE64_STANDARD.encode(encoder.finish().unwrap())
}

#[test]
fn facts_are_unwrapped_and_unpacked_whole_or_not_at_all() {
    let read = |facts: &Value, packed: Option<&str>| {
        let wrapped = json!({ "format": 1, "checksums": { "md5": "0" }, "facts": facts, "packed": packed });
        facts::of_file(&wrapped.to_string()).map(|facts| json!(facts))
    };
    let own = json!({ "dependencies": { "a": "^1" }, "checksums": "claimed" });
    let shown = Some(json!({ "dependencies": { "a": "^1" }, "checksums": { "md5": "0" } }));
    assert_eq!(read(&own, None), shown);
    let whole = packed(&own);
    for end in 0..=whole.len() {
        assert_eq!(
            read(&Value::Null, Some(&whole[..end])),
            shown.clone().filter(|_| end == whole.len()),
            "{end}"
        );
    }
    assert_eq!(read(&Value::Null, Some(&packed(&json!({ "a": "a".repeat(1 << 20) })))), None);
    let strangers = json!({ "format": 1, "facts": 2 });
    assert_eq!(json!(facts::of_file(&strangers.to_string())), strangers);
}

#[test]
fn a_config_gives_platform_labels_and_the_steps_that_have_made_layers() {
    let json = json!({
        "os": "linux", "architecture": "arm", "variant": "v7",
        "config": { "Cmd": ["sh"], "Labels": { "a": "b", "c": null } },
        "history": [{ "created_by": "ADD" }, { "created_by": "ENV", "empty_layer": true }, 7],
    });
    let config = facts::of_config(CONFIG, &json);
    assert_eq!(
        json!([config.platform, config.labels, config.steps, config.facts]),
        json!(["linux/arm/v7", { "a": "b" }, ["ADD", null], { "Cmd": ["sh"] }])
    );
    assert_eq!(json!(facts::of_config("application/vnd.chart+json", &json).facts), json);
    for odd in [json!(null), json!([]), json!({ "config": 1, "history": {}, "os": [] })] {
        assert_eq!(facts::of_config(CONFIG, &odd), facts::Config::default());
    }
}

#[test]
fn only_an_entry_that_no_runtime_chooses_is_left_out_as_an_attestation() {
    let marks = json!({ "vnd.docker.reference.type": "attestation-manifest", "vnd.docker.reference.digest": Digest::sha256(b"") });
    let entries = [("unknown", "unknown"), ("linux", "amd64")].map(|(os, architecture)| {
        let mut entry = descriptor(media_type::IMAGE_MANIFEST, &marks);
        entry["platform"] = json!({ "os": os, "architecture": architecture });
        entry
    });
    let index = json!({ "schemaVersion": 2, "mediaType": "application/vnd.oci.image.index.v1+json", "manifests": entries });
    assert_eq!(index_entries(&stored(&index)), [(Digest::sha256(b""), Some("linux/amd64".to_owned()))]);
}

#[test]
fn a_verified_attestation_is_no_signature_whatever_it_claims() {
    let signed = "https://sigstore.dev/cosign/sign/v1";
    let kind = |layer: &str, claimed: Option<&str>, signers: &Signers| {
        let annotations = claimed.map_or(json!({}), |claimed| json!({ "predicateType": claimed }));
        let StoredManifest { manifest, .. } = stored(&json!({
            "schemaVersion": 2, "mediaType": media_type::IMAGE_MANIFEST,
            "config": descriptor(CONFIG, &json!({})), "layers": [descriptor(layer, &annotations)],
        }));
        classify(&manifest, manifest.layers().first(), signers).0
    };
    let by_key = |proven: Option<&str>| Signers {
        keys: vec!["release".into()],
        predicate_type: proven.map(Into::into),
    };
    for (layer, claimed, unverified) in [
        ("application/vnd.dev.cosign.simplesigning.v1+json", None, "signature"),
        ("application/json", Some(signed), "signature"),
        ("application/json", Some("https://spdx.dev/Document"), "sbom"),
        ("application/json", Some("https://slsa.dev/provenance/v1"), "attestation"),
        ("text/spdx+json", None, "sbom"),
        ("application/sarif+json", None, "report"),
    ] {
        assert_eq!(kind(layer, claimed, &Signers::default()), unverified);
        assert_eq!(kind(layer, claimed, &by_key(None)), "signature");
        assert_eq!(kind(layer, claimed, &by_key(Some(signed))), "attestation");
    }
}
