//! What can be typed after `gossamer package`.

use clap::Subcommand;

#[derive(Clone, Debug, Subcommand)]
pub(crate) enum Package {
    /// List a repository's own packages.
    Search {
        /// The repository, with its format: `npm/team`.
        repository: String,
        /// Only those that have all these words in their name or description.
        words: Vec<String>,
    },
    /// Delete a package or one of its versions. Its names stay taken, and still hide the upstream's.
    Delete {
        /// The repository, with its format: `npm/team`.
        repository: String,
        /// Without a version, all versions.
        #[arg(value_name = "NAME[@VERSION]")]
        package: String,
        /// Also release the names, of what was deleted before, too.
        #[arg(long)]
        forget: bool,
    },
    /// Delete what was fetched from upstreams, so that it is fetched again.
    Purge {
        /// The repository, with its format: `npm/team`.
        repository: String,
        /// Only this package.
        #[arg(value_name = "NAME")]
        package: Option<String>,
    },
}
