//! The call with which a group learns at once which of its members have a package, and which its user may read.

use serde::{Deserialize, Serialize};

use super::Package;
use crate::{Digest, RepositoryName, escape};

/// What a plugin asks.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Survey {
    pub repositories: Vec<RepositoryName>,
    /// None stands for the whole repository.
    pub packages: Vec<Option<Package>>,
}

/// The answer for one repository.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Surveyed {
    /// Whether the user may pull, for whom the plugin acts.
    pub may_pull: bool,
    /// For each package, as a list would have it.
    pub revisions: Vec<Digest>,
}

impl Survey {
    /// Repositories times packages.
    pub const REVISIONS_MAX: usize = 8192;

    /// As the query of a GET.
    pub fn encode(&self) -> String {
        // Lists of texts always serialise.
        format!("survey={}", escape::component(&serde_json::to_string(self).unwrap_or_default()))
    }
}
