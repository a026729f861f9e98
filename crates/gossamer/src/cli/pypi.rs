//! What can be typed after `gossamer pypi`.

use clap::{Args, Subcommand};

#[derive(Clone, Debug, Subcommand)]
pub(crate) enum Pypi {
    /// Show, set or remove the index from which a repository gets the projects that it does not have.
    Upstream(PypiUpstream),
    /// Make installers avoid a version, except where it is pinned, or undo that.
    Yank(PypiYank),
}

#[derive(Clone, Debug, Args)]
pub(crate) struct PypiUpstream {
    /// The repository: `pypi/shop`, or just `shop`.
    pub repository: String,
    /// The index to use from now on: `https://mirror.example.org/simple/`.
    #[arg(conflicts_with = "remove")]
    pub url: Option<String>,
    /// Use no upstream any longer.
    #[arg(long)]
    pub remove: bool,
}

#[derive(Clone, Debug, Args)]
pub(crate) struct PypiYank {
    /// The repository: `pypi/shop`, or just `shop`.
    pub repository: String,
    /// The project: `demo`.
    pub project: String,
    /// The version: `1.0`.
    #[arg(value_name = "VERSION")]
    pub release: String,
    /// The reason, which installers show.
    #[arg(long, conflicts_with = "undo")]
    pub reason: Option<String>,
    /// Let installers choose the version again.
    #[arg(long)]
    pub undo: bool,
}
