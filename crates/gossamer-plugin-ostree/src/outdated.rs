//! The repositories whose signed summary no longer lists their refs. The plugin has no key to sign another.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use gossamer_sdk::Finding;
use gossamer_sdk::beskar::ApiError;

use crate::plugin::Repository;

const ADVICE: &str = "Push a signed summary that lists all refs. To stop signing, DELETE the repository's summary.sig, \
    and repeat the push, promotion or sync.";

/// Cheap to clone. Bounded by the number of repositories.
#[derive(Clone, Debug, Default)]
pub(crate) struct OutdatedSummaries(Arc<Mutex<BTreeSet<String>>>);

impl OutdatedSummaries {
    /// Records the repository, and returns what its client is told.
    pub(crate) fn refuse(&self, repository: &Repository) -> ApiError {
        self.lock().insert(repository.to_string());
        ApiError::FailedPrecondition(format!(
            "the refs of {repository} are stored, but its signed summary lists others, and the plugin has no key to sign \
             a new one. {ADVICE}"
        ))
    }

    pub(crate) fn forget(&self, repository: &Repository) {
        self.lock().remove(repository.as_str());
    }

    pub(crate) fn findings(&self) -> Option<Finding> {
        let evidence: Vec<_> = self
            .lock()
            .iter()
            .map(|name| format!("{name}: its signed summary does not list its refs"))
            .collect();
        (!evidence.is_empty()).then(|| Finding::new("signed-summary-outdated", evidence, ADVICE))
    }

    fn lock(&self) -> MutexGuard<'_, BTreeSet<String>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
