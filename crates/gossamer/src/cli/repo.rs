//! What can be typed after `gossamer repo`.

use clap::{ArgGroup, Args, Subcommand};

#[derive(Clone, Debug, Subcommand)]
pub(crate) enum Repo {
    /// List the repositories that you may pull.
    List {
        /// Only repositories whose names contain these words.
        words: Vec<String>,
    },
    /// Delete a repository with everything in it, or one tag of an image. Repositories below its name stay.
    Delete {
        /// The repository, as `repo list` shows it: `team/app`, `yum/testing`. Or a tag: `team/app:1`.
        repository: String,
        /// Do not ask for confirmation. Needed without a terminal.
        #[arg(long, short)]
        yes: bool,
    },
    /// Change the upstream of a repository of packages, its reserved names, its minimum age or its options.
    Set(RepoSet),
    /// Show what `repo set` changes.
    Settings {
        /// The repository, with its format: `npm/team`.
        repository: String,
    },
    /// Add the files or images of one repository to another of the same format, with their signatures. No bytes are copied.
    Promote {
        /// The source, with its plugin: `yum/testing`. Or a repository of images: `team/app`.
        from: String,
        /// The target: `yum/stable`.
        to: String,
        /// Only the files or tags with these names; `*`, `?` and `[a-c]` match as in a shell, `**` also a slash, and `[[]` a bracket.
        /// npm, maven, apt, cargo and go take `PACKAGE[@VERSION]`.
        names: Vec<String>,
        /// Replace files, tags and signatures of the target that have other content.
        #[arg(long)]
        force: bool,
        /// Delete the refs of an OSTree target that the source lacks.
        #[arg(long, conflicts_with = "names")]
        allow_deletions: bool,
        /// Check and count, but change nothing.
        #[arg(long)]
        dry_run: bool,
    },
    /// Make a copy of a repository as it is now. The copy never changes.
    Snapshot {
        /// The source, with its plugin: `yum/stable`. Or a repository of images: `team/app`.
        from: String,
        /// The new repository: `yum/stable-2026-q1`.
        to: String,
    },
    /// Delete a snapshot with everything in it.
    DeleteSnapshot {
        /// The snapshot, with its plugin: `yum/stable-2026-q1`. Or one of images: `team/app-2026`.
        repository: String,
    },
    /// Show or set how many versions of each package or file a repository keeps. Older ones are deleted, now and later.
    Keep {
        /// The repository, with its plugin: `yum/nightly`.
        repository: String,
        /// How many versions to keep; 0 for all.
        versions: Option<u32>,
        /// Only list what would be deleted.
        #[arg(long, requires = "versions")]
        dry_run: bool,
    },
}

#[derive(Clone, Debug, Args)]
#[command(group(ArgGroup::new("lists").multiple(true)))]
pub(crate) struct RepoSet {
    /// The repository, with its format: `npm/team`.
    pub repository: String,
    /// Where the packages come from that the repository does not have.
    #[arg(long, value_name = "URL", conflicts_with = "remove")]
    pub upstream: Option<String>,
    /// Use no upstream any longer.
    #[arg(long, conflicts_with = "upstream")]
    pub no_upstream: bool,
    /// Never ask the upstream for this name, or pattern such as `@acme/*`. May be repeated.
    #[arg(long, value_name = "NAME", group = "lists")]
    pub reserve: Vec<String>,
    /// Let this local package also show the upstream's other versions. May be repeated.
    #[arg(long, value_name = "NAME", group = "lists")]
    pub merge: Vec<String>,
    /// Withhold versions of the upstream that are younger than this, such as 3d; 0 withholds none.
    #[arg(long, value_name = "DURATION", conflicts_with = "remove")]
    pub minimum_age: Option<String>,
    /// Do not withhold this package or version. May be repeated.
    #[arg(long, value_name = "NAME[@VERSION]", group = "lists")]
    pub age_exception: Vec<String>,
    /// How long an index of the upstream is used before it is asked for again, such as 5m.
    #[arg(long, value_name = "DURATION", conflicts_with = "remove")]
    pub refresh: Option<String>,
    /// One of the format's own settings. May be repeated.
    #[arg(long, value_name = "KEY=VALUE", group = "lists")]
    pub option: Vec<String>,
    /// Remove the given names from their lists instead of adding them, and reset each `--option KEY` to its default.
    #[arg(long, requires = "lists")]
    pub remove: bool,
}
