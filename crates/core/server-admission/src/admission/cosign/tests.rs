//! Signatures and attestations in each format, made with keys from fixed seeds.

#[path = "../../../../../../tests/seeds.rs"]
mod seeds;

use aws_lc_rs::encoding::AsDer as _;
use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair as _};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::*;

const FORMATS: [Format; 3] = [Format::SimpleSigning, Format::Envelope, Format::Bundle];

fn pair(seed: u8) -> Ed25519KeyPair {
    Ed25519KeyPair::from_seed_unchecked(&[seed; 32]).unwrap()
}

fn public(seed: u8) -> String {
    pem::encode(&pem::Pem::new("PUBLIC KEY", pair(seed).public_key().as_der().unwrap().as_ref()))
}

fn keys() -> Keys {
    let mut keys = Keys::default();
    keys.add("release", &format!("# last year's\n{}\n{}", public(1), public(2))).unwrap();
    keys
}

fn image() -> Digest {
    Digest::sha256(b"image")
}

fn layer(format: Format, seed: u8, kind: &str, predicate: &str) -> (Descriptor, Vec<u8>) {
    let sign = |message: &[u8]| BASE64_STANDARD.encode(pair(seed).sign(message));
    let subject = json!([{ "digest": { "sha256": image().hex() } }]);
    let statement = json!({ "subject": subject, "predicateType": kind, "predicate": predicate }).to_string();
    let signatures = json!([{ "sig": sign(&pre_authentication(statement.as_bytes())) }]);
    let envelope = json!({ "payloadType": IN_TOTO, "payload": BASE64_STANDARD.encode(statement), "signatures": signatures });
    let critical =
        json!({ "type": "cosign container image signature", "image": { "docker-manifest-digest": image() } });
    let (media_type, content) = match format {
        Format::SimpleSigning => ("dev.cosign.simplesigning.v1", json!({ "critical": critical })),
        Format::Envelope => ("dsse.envelope.v1", envelope),
        Format::Bundle => ("dev.sigstore.bundle.v0.3", json!({ "dsseEnvelope": envelope })),
    };
    let content = content.to_string().into_bytes();
    let layer = json!({
        "mediaType": format!("application/vnd.{media_type}+json"), "digest": Digest::sha256(&content), "size": content.len(),
        "annotations": { SIGNATURE: sign(&content), "dev.sigstore.bundle.predicateType": SIGNED },
    });
    (serde_json::from_value(layer).unwrap(), content)
}

#[test]
fn only_a_named_key_counts_and_only_for_the_artifact_that_it_has_signed() {
    for format in FORMATS {
        for (seed, subject, counts) in [
            (1, image(), true),
            (2, image(), true),
            (3, image(), false),
            (1, Digest::sha256(b"other"), false),
        ] {
            let (layer, content) = layer(format, seed, SIGNED, "");
            assert_eq!(
                verify(&keys(), &subject, &layer, &content) != Verified::default(),
                counts,
                "{format:?} {seed}"
            );
        }
    }
}

#[test]
fn an_attestation_is_no_signature_whatever_its_annotations_say() {
    let long = "x".repeat(PREDICATE_BYTES_MAX);
    for (format, kind) in [(Format::Envelope, SIGNED), (Format::Envelope, "scan"), (Format::Bundle, "scan")] {
        for (predicate, shown) in [("clean", json!("clean")), (&long, Value::Null)] {
            let (layer, content) = layer(format, 1, kind, predicate);
            let Verified { signatures, attestations, .. } = verify(&keys(), &image(), &layer, &content);
            assert!(signatures.is_empty());
            let [one] = &attestations[..] else { panic!("{attestations:?}") };
            assert_eq!(
                [&one["key"], &one["predicate_type"], &one["predicate"]],
                [&json!("release"), &json!(kind), &shown]
            );
        }
    }
}

#[test]
fn no_changed_byte_verifies() {
    let (mut random, keys) = (StdRng::seed_from_u64(1), keys());
    for format in FORMATS {
        let (layer, content) = layer(format, 1, SIGNED, "clean");
        for _ in seeds::seeds(500) {
            let mut changed = content.clone();
            changed[random.random_range(0..content.len())] ^= 1 << random.random_range(0..8);
            // The two alphabets of base64 spell the same bytes.
            let is_respelt = content.iter().zip(&changed).any(|(old, new)| old != new && b"+/".contains(old));
            assert!(
                is_respelt || verify(&keys, &image(), &layer, &changed) == Verified::default(),
                "{changed:?}"
            );
        }
    }
}

#[test]
fn a_file_without_usable_keys_says_why() {
    let whole = public(1);
    for (text, cause) in [
        (String::new(), "missing"),
        (format!("{whole}{}", &whole[..50]), "cut off"),
        (format!("{whole}{}", &whole[30..]), "cut off"),
        (whole.replace("PUBLIC", "ENCRYPTED SIGSTORE PRIVATE"), "in place of a PUBLIC KEY"),
        (pem::encode(&pem::Pem::new("PUBLIC KEY", [1, 2, 3])), "ECDSA"),
    ] {
        let error = Keys::default().add("key", &text).unwrap_err();
        assert!(error.contains(cause), "{error}");
    }
}
