//! Blobs that are damaged or missing.

requests! {
    struct LostQuery {
        /// The last digest of the previous page.
        #[serde(skip_serializing_if = "Option::is_none")]
        after: Option<String>,
    }

    #[serde(default)]
    struct CheckQuery {
        /// The `next` of the previous answer.
        #[serde(skip_serializing_if = "Option::is_none")]
        after: Option<String>,
        /// Whether to hash the blobs. Otherwise only their sizes are compared.
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        hash: bool,
    }
}

answers! {
    struct CheckedBlobs {
        /// The `after` of the next call. Absent when the last blob was checked.
        next: Option<String>,
    }

    struct LostBlobs {
        /// In the order of their digests. Empty after the last page.
        lost: Vec<LostBlob>,
    }

    struct LostBlob {
        digest: String,
        size: u64,
        /// Up to 20 of the images and files that need it, for people. Empty if it only waits for garbage collection.
        names: Vec<String>,
        /// Their OCI repositories.
        repositories: Vec<String>,
        /// Paths whose download has a plugin fetch it from its upstream again.
        downloads: Vec<String>,
    }
}
