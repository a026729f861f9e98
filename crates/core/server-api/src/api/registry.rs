//! Browsing, deleting and collecting content.

use std::collections::BTreeMap;

use serde_json::{Map, Value};

answers! {
    /// Those that the caller may pull. A page may be short or empty and still have a next one.
    struct Repositories {
        repositories: Vec<String>,
        /// The `offset` of the next page.
        next: Option<usize>,
    }

    struct Artifacts {
        repository: String,
        artifacts: Vec<Artifact>,
        /// The `after` of the next page.
        next: Option<String>,
    }

    struct ReleasedNames {
        /// The only content that each of these tags may have, also if its file is deleted.
        digests: BTreeMap<String, String>,
        /// The `after` of the next page.
        next: Option<String>,
    }

    struct Artifact {
        tag: String,
        digest: String,
        artifact_type: Option<String>,
        /// The name of its first file.
        title: Option<String>,
        /// For an index, of all that it lists.
        bytes: u64,
        pushed: Option<String>,
        /// At most 20.
        referrers: Vec<Referrer>,
        /// For a published file that never changes, its package and version, as in `demo@1.0`.
        #[serde(skip_serializing_if = "Option::is_none")]
        release: Option<String>,
        /// The digest of such a file.
        #[serde(skip_serializing_if = "Option::is_none")]
        content: Option<String>,
    }

    struct Referrer {
        digest: String,
        artifact_type: Option<String>,
        annotations: BTreeMap<String, String>,
    }

    struct DeletedRepository {
        repository: String,
        sequence: Option<u64>,
    }

    struct Collection {
        dry_run: bool,
        repositories: u64,
        tags: u64,
        manifests: u64,
        links: u64,
        blobs: u64,
        bytes: u64,
        orphans: u64,
        orphan_bytes: u64,
        orphans_waiting: u64,
        orphans_waiting_bytes: u64,
        uploads: u64,
        upload_bytes: u64,
        /// The tags, manifests and blobs of repositories that only the grace period keeps.
        #[doc(hidden)]
        removals_waiting: u64,
        /// The blobs that no repository has, and that the grace period keeps in the store.
        #[doc(hidden)]
        blobs_waiting: u64,
        #[doc(hidden)]
        blobs_waiting_bytes: u64,
        #[doc(hidden)]
        grace_seconds: u64,
        /// The size of the blobs that stay in storage only so that deletions can be undone.
        #[serde(default)]
        #[doc(hidden)]
        undoable_bytes: u64,
        removals: Vec<Removal>,
        objects: Vec<StoredObject>,
        waiting: Vec<StoredObject>,
        warnings: Vec<String>,
        needs_force: Option<String>,
        #[serde(flatten)]
        more: Map<String, Value>,
    }

    struct Removal {
        repository: String,
        /// One of `tag`, `manifest` and `blob`.
        item: BTreeMap<String, String>,
        reason: String,
    }

    struct StoredObject {
        location: String,
        bytes: u64,
        reason: String,
    }

    struct Restored {
        restored: u64,
        not_restored: u64,
        removals: Vec<Removal>,
        #[serde(flatten)]
        more: Map<String, Value>,
    }

    struct DamagedBlobs {
        damaged: Vec<Value>,
    }

    /// Every error (RFC 9457).
    struct Problem {
        status: u16,
        title: String,
        /// What programs branch on. Later releases may add codes.
        #[schemars(extend("examples" = gossamer_oci::refusal::Code::ALL))]
        #[doc(hidden)]
        code: String,
        detail: String,
        #[serde(skip_serializing_if = "Option::is_none")]
        decision: Option<String>,
    }
}

requests! {
    struct RepositoriesQuery {
        /// Words that the name contains.
        #[serde(skip_serializing_if = "Option::is_none")]
        search: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        offset: Option<usize>,
    }

    struct ArtifactsQuery {
        #[serde(skip_serializing_if = "Option::is_none")]
        after: Option<String>,
    }

    struct Collect {
        #[serde(default)]
        dry_run: bool,
        #[serde(skip_serializing_if = "Option::is_none")]
        force: Option<bool>,
        #[serde(skip_serializing_if = "Option::is_none")]
        grace_seconds: Option<u32>,
        #[serde(skip_serializing_if = "Option::is_none")]
        orphan_days: Option<u16>,
    }
}
