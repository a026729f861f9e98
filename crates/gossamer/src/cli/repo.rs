//! What can be typed after `gossamer repo`.

use clap::Subcommand;

#[derive(Clone, Debug, Subcommand)]
pub(crate) enum Repo {
    /// List the repositories that you may pull.
    List {
        /// Only those whose names contain these words.
        words: Vec<String>,
    },
    /// Delete a repository with everything in it. Repositories below its name stay.
    Delete {
        /// Its name as `repo list` shows it: `team/app`, `artifacts/yum/testing`.
        repository: String,
        /// Do not ask. Needed without a terminal.
        #[arg(long, short)]
        yes: bool,
    },
    /// Add the files of one repository to another of the same format. No bytes are copied.
    Promote {
        /// The source, with its plugin: `yum/testing`.
        from: String,
        /// The target: `yum/stable`.
        to: String,
        /// Only the files with these names; `*`, `?` and `[a-c]` match as in a shell, `**` also a slash, and `[[]` a bracket.
        names: Vec<String>,
        /// Replace files of the target that have other content.
        #[arg(long)]
        force: bool,
        /// Delete the refs of an OSTree target that the source lacks.
        #[arg(long, conflicts_with = "names")]
        allow_deletions: bool,
        /// Check and count, but change nothing.
        #[arg(long)]
        dry_run: bool,
    },
    /// Make a repository that has what another has now, and never changes.
    Snapshot {
        /// The source, with its plugin: `yum/stable`.
        from: String,
        /// The new repository: `yum/stable-2026-q1`.
        to: String,
    },
    /// Delete a snapshot with everything in it.
    DeleteSnapshot {
        /// The snapshot, with its plugin: `yum/stable-2026-q1`.
        repository: String,
    },
    /// Show or set how many versions of each package or file a repository keeps. Older ones are deleted, now and later.
    Keep {
        /// The repository, with its plugin: `yum/nightly`.
        repository: String,
        /// 0 for all.
        versions: Option<u32>,
        /// Only list what would be deleted.
        #[arg(long, requires = "versions")]
        dry_run: bool,
    },
}
