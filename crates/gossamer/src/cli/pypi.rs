//! What can be typed after `gossamer pypi`.

use clap::{Args, Subcommand};

#[derive(Clone, Debug, Subcommand)]
pub(crate) enum Pypi {
    /// Make installers avoid a version, except where it is pinned, or undo that.
    Yank(PypiYank),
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
