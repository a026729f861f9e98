//! What can be typed after `gossamer ostree`.

use clap::Subcommand;

use super::mirror::SyncOptions;

#[derive(Clone, Debug, Subcommand)]
pub(crate) enum Ostree {
    /// Synchronise a mirror and wait for it. Only what is missing is downloaded.
    Sync {
        /// The repository: `ostree/os`, or just `os`.
        repository: String,
        #[command(flatten)]
        options: SyncOptions,
    },
    /// Show the progress of a running synchronisation, or the result of the last one.
    Status {
        /// The repository: `ostree/os`, or just `os`.
        repository: String,
    },
    /// List a repository's refs with their commits.
    Refs {
        /// The repository: `ostree/os`, or just `os`.
        repository: String,
    },
}
