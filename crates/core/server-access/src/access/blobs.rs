//! What the access policy can read of the registry: blobs, and nothing else.

use std::sync::{Arc, OnceLock};

use gossamer_policy::{Answer, BlobRead, BlobReference, EvalError, Lookup, LookupError, Lookups};

use super::Access;

const REFUSAL: &str = "the access policy cannot look up content";

/// Empty where a policy is loaded without a registry.
#[derive(Default)]
pub(super) struct BlobsOnly(OnceLock<Arc<dyn Lookups>>);

impl Access {
    /// Lets the policy read blobs, also after a reload. Only the first call counts.
    pub fn read_blobs_from(&self, registry: Arc<dyn Lookups>) {
        self.rules.load().authz.lookups.0.get_or_init(|| registry);
    }
}

impl BlobsOnly {
    /// Reads from where `earlier` does.
    pub(super) fn share(&self, earlier: &Self) {
        if let Some(registry) = earlier.0.get() {
            self.0.get_or_init(|| Arc::clone(registry));
        }
    }
}

impl Lookups for BlobsOnly {
    fn answer(&self, _lookup: &Lookup) -> Result<Answer, LookupError> {
        Err(LookupError::Unavailable(REFUSAL.to_owned()))
    }

    fn read_blob(&self, reference: &BlobReference) -> BlobRead {
        match self.0.get() {
            Some(registry) => registry.read_blob(reference),
            None => BlobRead::Ready(Err(EvalError::Lookup(REFUSAL.to_owned()))),
        }
    }
}
