//! What the last change of each repository has found wrong with its summary.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use gossamer_sdk::Finding;

use crate::format::Repository;

pub(crate) const ADVICE: &str = "Give the plugin a key in GOSSAMER_OSTREE_SIGNING_KEY. Or push, promote or mirror the whole of a \
    repository whose signed summary is current; to delete the refs that this has dropped, add --allow-deletions to `repo promote` or \
    `ostree sync`, or DELETE each. To do without a signature, name the repository in GOSSAMER_OSTREE_UNSIGNED.";

const WARNING_ADVICE: &str = "Remove the cause, and repeat the push, promotion or sync.";

const KEY_ADVICE: &str =
    "Give every instance the key in GOSSAMER_OSTREE_SIGNING_KEY, and repeat the push, promotion or sync.";

#[derive(Clone, Debug)]
pub(crate) enum Notice {
    /// Refs were uploaded one by one, and the signed summary lists others.
    Outdated,
    UnusableKey(String),
    /// What is unsigned, unverified or left out.
    Warning(String),
}

/// Bounded by the number of repositories.
#[derive(Debug, Default)]
pub(crate) struct Notices(Mutex<BTreeMap<Repository, Notice>>);

impl Notices {
    pub(crate) fn set(&self, repository: &Repository, notice: Notice) {
        self.lock().insert(repository.clone(), notice);
    }

    pub(crate) fn forget(&self, repository: &Repository) {
        self.lock().remove(repository);
    }

    pub(crate) fn findings(&self) -> Vec<Finding> {
        let mut outdated = Vec::new();
        let mut warnings = Vec::new();
        let mut keys = Vec::new();
        for (repository, notice) in self.lock().iter() {
            match notice {
                Notice::Outdated => {
                    outdated.push(format!("{repository}: its signed summary does not list its refs"))
                }
                Notice::UnusableKey(reason) => keys.push(format!("{repository}: {reason}")),
                Notice::Warning(text) => warnings.push(format!("{repository}: {text}")),
            }
        }
        [
            // Fault `signed-summary-outdated`: The signed summary of an OSTree repository no longer lists its refs, and
            // the plugin has no key to sign a new one.
            ("signed-summary-outdated", outdated, ADVICE),
            // Fault `signing-key-missing`: The ostree plugin cannot use the signing key of a repository. It refuses the
            // changes that need a new signature.
            ("signing-key-missing", keys, KEY_ADVICE),
            // Warning `summary-incomplete`: The last change of an OSTree repository left its summary unsigned or
            // unverified, or left out refs whose objects are missing.
            ("summary-incomplete", warnings, WARNING_ADVICE),
        ]
        .into_iter()
        .filter(|(_, evidence, _)| !evidence.is_empty())
        .map(|(cause, evidence, advice)| Finding::new(cause, evidence, advice))
        .collect()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<Repository, Notice>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
