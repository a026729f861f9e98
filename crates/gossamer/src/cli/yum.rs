//! What can be typed after `gossamer yum`.

use clap::Subcommand;

use super::mirror::SyncOptions;

#[derive(Clone, Debug, Subcommand)]
pub(crate) enum Yum {
    /// Synchronise a mirror and wait for it. Only what is missing is downloaded.
    Sync {
        /// The mirror: `yum/epel/9`, or just `epel/9`.
        repository: String,
        #[command(flatten)]
        options: SyncOptions,
    },
    /// Show the progress of a running synchronisation, or the result of the last one.
    Status {
        /// The mirror: `yum/epel/9`, or just `epel/9`.
        repository: String,
    },
}
