//! What can be typed after `gossamer package`.

use clap::Subcommand;

#[derive(Clone, Debug, Subcommand)]
pub(crate) enum Package {
    /// Search a repository's own packages. `gossamer ls` lists all that it stores.
    Search {
        /// The repository, with its format: `npm/shop`.
        repository: String,
        /// Only packages that have all these words in their name or description.
        words: Vec<String>,
    },
    /// Delete a package, one of its versions, a file or a tag. The names of deleted packages stay taken,
    /// and still hide the same names at the upstream.
    Delete {
        /// The repository, with its format: `npm/shop`.
        repository: String,
        /// The package. Without a version, all its versions are deleted. For static, a file's path; for images, a tag.
        #[arg(value_name = "NAME[@VERSION]")]
        package: String,
        /// Also free the names for reuse, including those that were deleted earlier. The name of the package becomes free only without a version.
        #[arg(long)]
        forget: bool,
        /// Drop it at once, also if it is deleted already, so that nobody can bring it back.
        #[arg(long)]
        forever: bool,
        /// At a terminal, do not ask before all versions of a package are deleted.
        #[arg(long, short)]
        yes: bool,
    },
    /// Have the format read the published files again, after an upgrade with which it finds more in them.
    Reinspect {
        /// The repository, with its format: `gems/shop`.
        repository: String,
        /// Only this package.
        #[arg(value_name = "NAME")]
        package: Option<String>,
        /// Only list the files whose entries would change.
        #[arg(long)]
        dry_run: bool,
    },
    /// Delete what was fetched from upstreams, so that it is fetched again. A package that you name may then come with other content, and from another upstream.
    Purge {
        /// The repository, with its format: `npm/shop`.
        repository: String,
        /// Only this package.
        #[arg(value_name = "NAME")]
        package: Option<String>,
    },
}
