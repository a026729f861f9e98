//! What cores and formats ask each other about guards, as JSON in a POST.

use gossamer_oci::{Digest, RepositoryName};
use serde::{Deserialize, Serialize};

use crate::{Order, Verdict, Versions};

/// At a format: from a [`VerdictQuery`] to [`Verdicts`].
pub const VERDICTS_PATH: &str = "/gossamer/v1/verdicts";

/// At a format: from an [`OriginQuery`] to whether an upstream has the same bytes.
pub const ORIGIN_PATH: &str = "/gossamer/v1/origin";

/// At a format: from a [`NameQuery`] to the reason why the repository must not get that version, or null.
pub const NAME_PATH: &str = "/gossamer/v1/name";

/// At a core: from an [`AdvisoryQuery`] to a list of advisories, or null if no source covers the ecosystem.
pub const ADVISORIES_PATH: &str = "/gossamer/v1/advisories";

/// At a core: from a [`HidingQuery`] to a [`Hiding`](crate::hiding::Hiding).
#[doc(hidden)]
pub const HIDING_PATH: &str = "/gossamer/v1/hiding";

/// At a core: from a [`DownloadQuery`] to null, or to what the client would get once the file is stored: [`Refused`].
#[doc(hidden)]
pub const DOWNLOAD_PATH: &str = "/gossamer/v1/download";

/// In a download that a core forwards, if indexes leave refused versions out. Its value changes when those can change.
#[doc(hidden)]
pub const STATE_HEADER: &str = "gossamer-guards";

/// Of each of these bodies.
pub const BYTES_MAX: usize = 64 << 20;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct VerdictQuery {
    /// None to have the sets checked instead.
    pub version: Option<String>,
    pub sets: Vec<Versions>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Verdicts {
    /// One for each set.
    pub verdicts: Vec<Verdict>,
    pub mistake: Option<String>,
}

/// About a version that arrives without passing its format.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct NameQuery {
    pub repository: String,
    pub package: String,
    pub version: String,
    /// The names of its files, each with its content, if that is known.
    pub files: Vec<(String, Option<Digest>)>,
    /// Whether an undo or a restore brings it back.
    pub is_returning: bool,
}

/// The answer to a [`NameQuery`].
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct NameAnswer {
    pub refusal: Option<String>,
    /// The repositories whose files the answer depends on.
    pub rivals: Vec<String>,
    /// Whether it also depends on the other files of the package in the same part.
    pub reads_same_part: bool,
}

/// About a file that was published, imported or copied here.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct OriginQuery {
    /// Where it is stored.
    pub part: RepositoryName,
    pub package: String,
    pub version: String,
    pub digest: Digest,
    /// The repositories of the format that have an upstream.
    pub caches: Vec<RepositoryName>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct AdvisoryQuery {
    pub ecosystem: String,
    /// None for all.
    pub packages: Option<Vec<String>>,
    /// Whether stale advisories count as none, since they cannot clear a version.
    pub needs_fresh: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[doc(hidden)]
pub struct HidingQuery {
    /// Where the fetched files of these packages are stored.
    pub part: RepositoryName,
    /// The header by which the core has named the client and the repository of its request.
    pub delegation: String,
    pub packages: Vec<String>,
}

/// About a file of an upstream that is not fetched yet.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[doc(hidden)]
pub struct DownloadQuery {
    /// Where it would be stored.
    pub part: RepositoryName,
    /// As in a [`HidingQuery`].
    pub delegation: String,
    pub package: String,
    pub version: String,
    pub file: String,
    /// If the index states it.
    pub digest: Option<Digest>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[doc(hidden)]
pub struct Refused {
    pub status: u16,
    pub code: String,
    pub reason: String,
}

impl VerdictQuery {
    /// All that the order has to know.
    pub fn versions(&self) -> Vec<String> {
        let all = self.sets.iter().flat_map(Versions::bounds).chain(self.version.as_deref());
        let mut all: Vec<_> = all.map(str::to_owned).collect();
        all.sort_unstable();
        all.dedup();
        all
    }

    pub fn answer(&self, order: &Order) -> Verdicts {
        let mut sets = self.sets.iter();
        match &self.version {
            Some(version) => {
                Verdicts { verdicts: sets.map(|it| it.verdict(version, order)).collect(), mistake: None }
            }
            None => Verdicts { verdicts: Vec::new(), mistake: sets.find_map(|it| it.mistake(order)) },
        }
    }
}
