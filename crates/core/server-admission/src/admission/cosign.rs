//! Verifies one layer of cosign's signatures and attestations. Pure.
//!
//! Only signed bytes say what a layer is about. Its tag, its subject and its annotations are anybody's to write.

use std::collections::BTreeMap;
use std::sync::Arc;

use base64::Engine as _;
use base64::prelude::{BASE64_STANDARD, BASE64_URL_SAFE};
use gossamer_guards::Scan;
use gossamer_oci::{Descriptor, Digest};
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Map, Value, json};

use super::keys::Keys;

/// The annotation that has the signature of a simple signing payload.
pub(super) const SIGNATURE: &str = "dev.cosignproject.cosign/signature";

/// The predicate type of a bundle from `cosign sign`. Any other is from `cosign attest`.
const SIGNED: &str = "https://sigstore.dev/cosign/sign/v1";

const IN_TOTO: &str = "application/vnd.in-toto+json";

/// A larger predicate is left out, because each pull would carry it into the policy.
const PREDICATE_BYTES_MAX: usize = 64 << 10;

/// The signatures of one envelope that are tried. cosign writes one.
const SIGNATURES_MAX: usize = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Format {
    SimpleSigning,
    Envelope,
    Bundle,
}

/// What trusted keys say of an artifact, as the policy sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Verified {
    pub(super) signatures: Vec<Value>,
    pub(super) attestations: Vec<Value>,
    /// For guards, each with the name of its key.
    pub(crate) scans: Vec<(String, Arc<Scan>)>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Bundle {
    dsse_envelope: Envelope,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Envelope {
    payload_type: String,
    payload: String,
    signatures: Vec<Signature>,
}

#[derive(Deserialize)]
struct Signature {
    sig: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Statement<'a> {
    subject: Vec<Subject>,
    predicate_type: String,
    #[serde(borrow)]
    predicate: Option<&'a RawValue>,
}

#[derive(Deserialize)]
struct Subject {
    digest: BTreeMap<String, String>,
    annotations: Option<Map<String, Value>>,
}

impl Format {
    pub(super) fn of(layer: &Descriptor) -> Option<Self> {
        match layer.media_type.as_str() {
            "application/vnd.dev.cosign.simplesigning.v1+json" => Some(Self::SimpleSigning),
            "application/vnd.dsse.envelope.v1+json" => Some(Self::Envelope),
            other => other.starts_with("application/vnd.dev.sigstore.bundle").then_some(Self::Bundle),
        }
    }
}

/// Empty unless a key has signed `content` for this very `subject`.
pub(super) fn verify(keys: &Keys, subject: &Digest, layer: &Descriptor, content: &[u8]) -> Verified {
    let verified = || match Format::of(layer)? {
        Format::SimpleSigning => simple_signing(keys, subject, layer, content),
        Format::Envelope => envelope(keys, subject, layer, serde_json::from_slice(content).ok()?),
        Format::Bundle => {
            envelope(keys, subject, layer, serde_json::from_slice::<Bundle>(content).ok()?.dsse_envelope)
        }
    };
    verified().unwrap_or_default()
}

fn simple_signing(keys: &Keys, subject: &Digest, layer: &Descriptor, content: &[u8]) -> Option<Verified> {
    let signers = keys.signers(content, &[decode(layer.annotations.get(SIGNATURE)?)?]);
    if signers.is_empty() {
        return None;
    }
    let payload: Value = serde_json::from_slice(content).ok()?;
    let is_meant = payload.pointer("/critical/type")? == "cosign container image signature"
        && *payload.pointer("/critical/image/docker-manifest-digest")? == subject.to_string();
    is_meant.then(|| signed(&signers, payload.get("optional").and_then(Value::as_object)))
}

fn envelope(keys: &Keys, subject: &Digest, layer: &Descriptor, envelope: Envelope) -> Option<Verified> {
    let Envelope { payload_type, payload, signatures } = envelope;
    let payload = decode(&payload).filter(|_| payload_type == IN_TOTO)?;
    let signatures: Vec<_> =
        signatures.iter().take(SIGNATURES_MAX).filter_map(|one| decode(&one.sig)).collect();
    let signers = keys.signers(&pre_authentication(&payload), &signatures);
    if signers.is_empty() {
        return None;
    }
    let Statement { subject: subjects, predicate_type, predicate } = serde_json::from_slice(&payload).ok()?;
    let meant =
        subjects.iter().find(|one| one.digest.get(subject.algorithm().as_str()) == Some(&subject.hex()))?;
    if predicate_type == SIGNED && Format::of(layer) == Some(Format::Bundle) {
        return Some(signed(&signers, meant.annotations.as_ref()));
    }
    let report = predicate.filter(|_| predicate_type == Scan::PREDICATE_TYPE);
    let scan = report.and_then(|report| Scan::parse(report.get())).map(Arc::new);
    let scans = signers.iter().filter_map(|key| Some(((*key).to_owned(), scan.clone()?))).collect();
    let predicate = predicate.map(RawValue::get).filter(|text| text.len() <= PREDICATE_BYTES_MAX);
    let predicate: Option<Value> = predicate.and_then(|text| serde_json::from_str(text).ok());
    let attestation = |key| {
        json!({
            "key": key,
            "predicate_type": predicate_type,
            "predicate": predicate,
            "digest": layer.digest,
            "media_type": layer.media_type,
        })
    };
    Some(Verified {
        signatures: Vec::new(),
        attestations: signers.into_iter().map(attestation).collect(),
        scans,
    })
}

fn signed(signers: &[&str], annotations: Option<&Map<String, Value>>) -> Verified {
    let signature = |key| json!({ "key": key, "annotations": annotations.cloned().unwrap_or_default() });
    Verified { signatures: signers.iter().map(signature).collect(), ..Verified::default() }
}

/// What the signatures of an envelope are over (DSSE, "Signature Definition").
fn pre_authentication(payload: &[u8]) -> Vec<u8> {
    [format!("DSSEv1 {} {IN_TOTO} {} ", IN_TOTO.len(), payload.len()).as_bytes(), payload].concat()
}

/// DSSE allows both alphabets.
fn decode(text: &str) -> Option<Vec<u8>> {
    BASE64_STANDARD.decode(text).or_else(|_| BASE64_URL_SAFE.decode(text)).ok()
}

#[cfg(test)]
mod tests;
