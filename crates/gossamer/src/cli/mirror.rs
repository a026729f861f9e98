//! What can be typed after `gossamer mirror`.

use clap::{Args, Subcommand};

#[derive(Clone, Debug, Subcommand)]
pub(crate) enum Mirror {
    /// Create a mirror, or change its upstream. With `--every`, the first sync begins at once.
    Set(MirrorSet),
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

#[derive(Clone, Debug, Args)]
pub(crate) struct MirrorSet {
    /// The mirror: `mirror/rocky`, or just `rocky`.
    pub repository: String,
    /// `rsync://HOST/MODULE/PATH`, an HTTP directory with index pages, or another mirror's `/artifacts/mirror/web/v1/NAME`.
    pub url: String,
    /// With rsync: where the same tree is served over HTTP, for downloads in parallel.
    #[arg(long, value_name = "URL")]
    pub http_url: Option<String>,
    /// The directory of the mirror that gets this upstream. Upstreams with other destinations stay.
    #[arg(long, value_name = "DIRECTORY")]
    pub destination: Option<String>,
    /// Leave out what matches, as rsync would: `*.iso`, `/debug/`. May be repeated.
    #[arg(long = "exclude", value_name = "PATTERN")]
    pub exclusions: Vec<String>,
    /// Synchronise automatically, this long after each run, such as 90s, 1h30m or 1d; `0s` for never.
    #[arg(long, value_name = "DURATION")]
    pub every: Option<String>,
    #[command(flatten)]
    pub safeguards: SyncSafeguards,
    /// Proceed even if the repository has pushed files. The first sync deletes those that the upstream lacks.
    #[arg(long)]
    pub force: bool,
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

#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct SyncSafeguards {
    /// The share of the mirror's files or refs that a synchronisation may delete without confirmation. A new mirror has
    /// 50.
    #[arg(long, value_name = "PERCENT", value_parser = clap::value_parser!(u8).range(..=100))]
    pub max_delete_percent: Option<u8>,
    /// Let every synchronisation skip the files that it cannot read; `=false` turns this off again.
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pub skip_unreadable: Option<bool>,
}
