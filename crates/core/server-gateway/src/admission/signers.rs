//! Tells which of the policy's keys have signed an attachment, for showing it.

use gossamer_oci::{Descriptor, Digest, RepositoryName};
use gossamer_registry::Error;
use serde_json::Value;

use super::Admission;

/// What one layer proves about its subject.
#[derive(Clone, Debug, Default)]
pub struct Signers {
    /// Their names in `admission.keys`.
    pub keys: Vec<String>,
    /// If they have signed an attestation, which is never a signature of the subject.
    pub predicate_type: Option<String>,
}

#[doc(hidden)]
impl Admission {
    pub fn has_keys(&self) -> bool {
        self.0.compiled.load().verifier.has_keys()
    }

    pub async fn signers(
        &self,
        repository: &RepositoryName,
        subject: Digest,
        layer: &Descriptor,
    ) -> Result<Signers, Error> {
        let compiled = self.0.compiled.load_full();
        if !compiled.verifier.reads(layer) {
            return Ok(Signers::default());
        }
        let proof = compiled.verifier.verify(&self.0.registry, repository, subject, layer).await?;
        let text = |entry: &Value, name: &str| entry.get(name)?.as_str().map(str::to_owned);
        let entries = proof.verified.signatures.iter().chain(&proof.verified.attestations);
        Ok(Signers {
            keys: entries.filter_map(|entry| text(entry, "key")).collect(),
            predicate_type: proof
                .verified
                .attestations
                .first()
                .and_then(|entry| text(entry, "predicate_type")),
        })
    }
}
