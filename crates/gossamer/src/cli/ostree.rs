//! What can be typed after `gossamer ostree`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::mirror::{SyncOptions, SyncSafeguards};

#[derive(Clone, Debug, Subcommand)]
pub(crate) enum Ostree {
    /// Set a repository's remote `origin`, and synchronise from it.
    Mirror(OstreeMirror),
    /// Repeat the last synchronisation and wait for it. Only what is missing is downloaded.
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

#[derive(Clone, Debug, Args)]
pub(crate) struct OstreeMirror {
    /// The repository: `ostree/os`, or just `os`.
    pub repository: String,
    /// The URL of the upstream repository.
    pub url: String,
    /// A ref to mirror. May be repeated. Default: all in the upstream's summary.
    #[arg(long = "ref", value_name = "REF")]
    pub refs: Vec<String>,
    /// How many parents of each commit to mirror; -1 for all.
    #[arg(long, default_value_t = 0, allow_negative_numbers = true, value_parser = clap::value_parser!(i64).range(-1..))]
    pub depth: i64,
    /// File with the public keys that verify commits and the summary. Default: those that ostree trusts on the plugin's machine.
    #[arg(long, value_name = "FILE")]
    pub key: Option<PathBuf>,
    /// Accept commits without a signature.
    #[arg(long, conflicts_with = "key")]
    pub no_gpg_verify: bool,
    /// Leave out the upstream's static deltas. Clients then download single objects.
    #[arg(long)]
    pub no_static_deltas: bool,
    #[command(flatten)]
    pub safeguards: SyncSafeguards,
    /// Synchronise automatically, this long after each run, such as 90s, 1h30m or 1d.
    #[arg(long, value_name = "DURATION")]
    pub every: Option<String>,
    /// Start the synchronisation and return at once.
    #[arg(long)]
    pub detach: bool,
}
