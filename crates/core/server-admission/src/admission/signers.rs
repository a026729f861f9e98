//! Tells which keys of the policy or of a guard have signed an attachment, for showing it.

use gossamer_guards::key_id;
use gossamer_oci::{Descriptor, Digest, RepositoryName};
use gossamer_registry::Error;
use serde_json::Value;

use super::Admission;
use super::cosign::Verified;

/// What one layer proves about its subject.
#[derive(Clone, Debug, Default)]
pub struct Signers {
    /// Their names in `admission.keys`, or the ids of guards' keys.
    pub keys: Vec<String>,
    /// If they have signed an attestation, which is never a signature of the subject.
    pub predicate_type: Option<String>,
}

impl Admission {
    pub fn has_keys(&self) -> bool {
        self.0.compiled.load().as_ref().is_some_and(|compiled| compiled.verifier.has_keys())
            || self.0.guards.in_force().has_keys()
    }

    pub async fn signers(
        &self,
        repository: &RepositoryName,
        subject: Digest,
        layer: &Descriptor,
    ) -> Result<Signers, Error> {
        let mut signers = Signers::default();
        let of_policy = self.0.compiled.load().as_ref().map(|compiled| compiled.verifier.clone());
        for verifier in of_policy.into_iter().chain(self.0.guards.verifiers(repository).await) {
            if !verifier.reads(layer) {
                continue;
            }
            let proof = verifier.verify(&self.0.registry, repository, subject, layer).await?;
            let Verified { signatures, attestations, .. } = &proof.verified;
            let text = |entry: &Value, name: &str| entry.get(name)?.as_str().map(str::to_owned);
            let keys = signatures.iter().chain(attestations).filter_map(|entry| text(entry, "key"));
            // A guard's key is called by its whole text.
            signers.keys.extend(keys.map(|key| if key.contains("-----BEGIN") { key_id(&key) } else { key }));
            signers.predicate_type =
                signers.predicate_type.or_else(|| text(attestations.first()?, "predicate_type"));
        }
        signers.keys.dedup();
        Ok(signers)
    }
}
