//! The clean-up of images, and what was deleted.

pub use gossamer_keep::{
    KeepRule, Origin as VersionOrigin, Origins, Period, calls::PUSHED_HEADER, calls::RESTORED_HEADER,
};

requests! {
    struct CleanUp {
        /// A repository of images, the prefix of a cache, a pattern, or `team:NAME`.
        repository: String,
        /// A rule to try, which deletes and stores nothing. Without it, the stored rule is applied.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        preview: Option<KeepRule>,
    }

    struct DeletionsQuery {
        /// In full, such as `shop/web` or `artifacts/npm/shop`.
        repository: String,
        /// Only what matches this, as in `names` of the other calls.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        name: Option<String>,
    }

    struct NamedDeletions {
        /// In full, such as `shop/web` or `artifacts/npm/shop`.
        repository: String,
        /// Names from the list, packages, files or digests. `*` and `?` are wildcards.
        names: Vec<String>,
    }
}

answers! {
    struct CleanedUp {
        keep: KeepRule,
        /// Each as `REPOSITORY:TAG` or `REPOSITORY@DIGEST`, 10 000 at most.
        deleted: Vec<String>,
        /// Those that a collection deletes after their grace period.
        waiting: Vec<String>,
        warning: Option<String>,
        /// The images without a tag that the rule leaves, and the bytes that only they take.
        #[serde(default)]
        untagged: u64,
        #[serde(default)]
        untagged_bytes: u64,
        /// For a pattern or a team, the repositories of formats that get its rule unless they have their own.
        #[serde(default)]
        of_formats: Vec<String>,
        /// For a repository without a rule, the pattern or the team whose rule applies, and that rule.
        inherited_from: Option<String>,
        inherited: Option<KeepRule>,
    }

    struct Deletions {
        /// The newest first.
        deleted: Vec<Deletion>,
        /// Whether there are more.
        is_partial: bool,
    }

    /// A version, a file or an image that can be brought back.
    struct Deletion {
        /// `PACKAGE@VERSION`, a file's path, a tag, or the digest of an image without one.
        name: String,
        /// The digest of an image or an overwritten file, by which an undo can name it.
        digest: Option<String>,
        time: String,
        principal: String,
        is_by_rule: bool,
        /// Whether `principal` has given the file other content. An undo puts it in the place of that.
        is_overwritten: bool,
        is_fetched: bool,
        bytes: u64,
        /// Whether something newer has the name.
        is_taken: bool,
    }

    struct UndoneDeletions {
        restored: Vec<Deletion>,
        /// Whether the settings of a deleted repository are back. They come with the name `*`, and without their readers.
        has_restored_settings: bool,
        /// For each that is not back, the reason.
        failures: Vec<String>,
        /// What has not come back with those that have.
        warnings: Vec<String>,
    }

    struct DroppedDeletions {
        dropped: Vec<String>,
        /// The snapshots and other repositories that still have it.
        copies: Vec<String>,
        /// The repositories that still have some layers of an image.
        sharing_layers: Vec<String>,
        /// How many more of both there are, which the caller may not pull.
        unnamed: u64,
    }
}

/// With it, an administrator's requests to a cache of images stand in for its upstream, which is not asked.
#[doc(hidden)]
pub const FETCHED_HEADER: &str = "gossamer-fetched";
