//! The clean-up of a repository of images.

pub use gossamer_keep::{KeepRule, Period};

requests! {
    struct CleanUp {
        /// A repository of images, or the prefix of a cache.
        repository: String,
        /// A rule to try, which deletes and stores nothing. Without it, the stored rule is applied.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        preview: Option<KeepRule>,
    }
}

answers! {
    struct CleanedUp {
        keep: KeepRule,
        /// Each as `REPOSITORY:TAG`, 10 000 at most.
        deleted: Vec<String>,
        /// Those that a collection deletes after their grace period.
        waiting: Vec<String>,
        warning: Option<String>,
    }
}
