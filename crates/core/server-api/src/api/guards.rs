//! Guards, the sources of advisories, and what they find among the stored artifacts.

use std::collections::BTreeMap;

use gossamer_guards::source::Source;
use gossamer_guards::{Flaw, Objection, Severity, Status};

pub use gossamer_guards::Guard as GuardResource;

requests! {
    /// Without a filter, all that the caller may pull.
    #[serde(default)]
    struct AffectedQuery {
        /// An id or an alias.
        #[serde(skip_serializing_if = "Option::is_none")]
        advisory: Option<String>,
        /// Such as `shop/web` or `artifacts/npm/shop`, or a pattern. A group has what its members have.
        #[serde(skip_serializing_if = "Option::is_none")]
        repository: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        team: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        package: Option<String>,
        /// Of one image, which is then listed even if nothing is known against it.
        #[serde(skip_serializing_if = "Option::is_none")]
        digest: Option<String>,
    }

    struct CoveringQuery {
        /// In full.
        repository: String,
    }

    #[doc(hidden)]
    struct GuardWarningsQuery {
        /// The name of a guard or a repository, in full. A cache of images is `PREFIX/**`.
        name: String,
    }
}

answers! {
    struct AdvisorySources {
        sources: BTreeMap<String, Source>,
        /// As `doctor` reports them.
        warnings: Vec<String>,
    }

    #[doc(hidden)]
    struct GuardWarnings {
        warnings: Vec<String>,
    }

    struct Affected {
        /// The gravest first.
        versions: Vec<AffectedVersion>,
        /// How many more there are than one answer has room for.
        unlisted: u64,
        /// All versions by their gravest vulnerability, also the unlisted ones.
        by_severity: BTreeMap<Severity, u64>,
        by_status: BTreeMap<Status, u64>,
        /// Whether some stored versions could not be judged.
        is_partial: bool,
        /// Whether no package was compared with advisories, and no image has a scan. It is false in the answer about one
        /// package or image.
        nothing_checked: bool,
        /// Why the list may lack something.
        warnings: Vec<String>,
    }

    struct AffectedVersion {
        /// Where it is stored.
        repository: String,
        /// The group through which it was judged.
        through: Option<String>,
        /// Empty for an image.
        package: String,
        /// For an image, its digest.
        version: String,
        /// Of an image, or of the index above it.
        tags: Vec<String>,
        /// The gravest first. At most 20, unless the query names a package or a digest.
        flaws: Vec<Flaw>,
        flaw_count: u64,
        status: Status,
        objections: Vec<Objection>,
        /// In RFC 3339.
        scanned: Option<String>,
        downloads: u64,
        last_download: Option<String>,
    }
}
