//! What can be typed after `gossamer package`.

use clap::Subcommand;

#[derive(Clone, Debug, Subcommand)]
pub(crate) enum Package {
    /// List a repository's own packages.
    Search {
        /// The repository, with its format: `npm/team`.
        repository: String,
        /// Only packages that have all these words in their name or description.
        words: Vec<String>,
    },
    /// Delete a package or one of its versions. The deleted names stay taken, and still hide the same names at the
    /// upstream.
    Delete {
        /// The repository, with its format: `npm/team`.
        repository: String,
        /// The package. Without a version, all its versions are deleted.
        #[arg(value_name = "NAME[@VERSION]")]
        package: String,
        /// Also free the names for reuse, including those that were deleted earlier.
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
