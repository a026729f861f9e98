//! Promotions and snapshots of images. The fields are those of the plugins' calls for files.

answers! {
    #[doc(hidden)]
    struct CopiedImages {
        /// The tags that the target has got, without those of attachments.
        copied: u64,
        /// The tags that it had already.
        present: u64,
        /// The signatures and other attachments that it has got.
        attachments: u64,
    }
}

requests! {
    #[doc(hidden)]
    struct PromoteImages {
        from: String,
        /// The target.
        repository: String,
        /// Tags, or patterns as in a shell. Without any, all tags are promoted.
        #[serde(default)]
        names: Vec<String>,
        /// Move the tags that name other images in the target.
        #[serde(default)]
        force: bool,
        /// Check and count, but change nothing.
        #[serde(default)]
        dry_run: bool,
    }

    #[doc(hidden)]
    struct SnapshotImages {
        from: String,
        /// The name of the snapshot.
        repository: String,
    }
}
