//! What can be typed after `gossamer ls` and `gossamer get`.

use std::path::PathBuf;

use clap::Args;

#[derive(Clone, Debug, Args)]
pub(crate) struct Ls {
    /// List the tags, packages or files of this repository: `shop/web`, `npm/shop`. Or the repositories below a name: `npm`.
    pub repository: Option<String>,
    /// List the versions of this package, the files of `NAME@VERSION`, or this directory.
    pub name: Option<String>,
}

#[derive(Clone, Debug, Args)]
pub(crate) struct Get {
    /// The repository, with its format: `static/shop`.
    pub repository: String,
    /// A file's path as `gossamer ls` shows it, or `NAME@VERSION` for all files of a version.
    pub name: String,
    /// Write to this file or into this directory, and replace what is there; `-` for standard output.
    #[arg(long, value_name = "PATH")]
    pub to: Option<PathBuf>,
}
