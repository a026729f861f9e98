//! What can be typed after `gossamer mirror`.

use clap::{Args, Subcommand};

#[derive(Clone, Debug, Subcommand)]
pub(crate) enum Mirror {
    /// List what a sync would add and remove.
    Plan {
        /// The mirror: `mirror/rocky`, or just `rocky`.
        repository: String,
    },
    /// Synchronise a mirror and wait for it. Only what has changed is downloaded.
    Sync {
        /// The mirror: `mirror/rocky`, or just `rocky`.
        repository: String,
        #[command(flatten)]
        options: SyncOptions,
    },
    /// Show the progress of a running synchronisation, or the result of the last one.
    Status {
        /// The mirror: `mirror/rocky`, or just `rocky`.
        repository: String,
    },
}

#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct SyncOptions {
    /// Start the synchronisation and return at once.
    #[arg(long)]
    pub detach: bool,
    /// Confirm that this synchronisation may delete any share of the mirror.
    #[arg(long)]
    pub allow_deletions: bool,
    /// Skip the files that cannot be read from the upstream. Their old copies stay.
    #[arg(long)]
    pub skip_unreadable: bool,
}
