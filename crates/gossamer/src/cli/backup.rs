//! The arguments of `gossamer backup`, `restore`, `verify` and `adopt`.

use std::num::NonZeroUsize;
use std::path::PathBuf;

use clap::{Args, Subcommand};

#[derive(Debug, Args)]
pub(crate) struct Backup {
    /// Directory of the backups: a new one, or that of this core's earlier backups.
    pub directory: PathBuf,
    /// Configuration file of the core.
    #[arg(long, env = "GOSSAMER_CONFIG", required_unless_present = "list")]
    pub config: Option<PathBuf>,
    /// Afterwards, remove all but this many snapshots. Default: remove none.
    #[arg(long, value_name = "COUNT")]
    pub keep: Option<NonZeroUsize>,
    /// Only list the snapshots.
    #[arg(long, conflicts_with = "keep")]
    pub list: bool,
}

#[derive(Debug, Args)]
pub(crate) struct Restore {
    /// Directory of the backups.
    pub directory: PathBuf,
    /// Configuration file of the core, which names where to restore to.
    #[arg(long, env = "GOSSAMER_CONFIG")]
    pub config: PathBuf,
    /// Number of the snapshot. Default: the newest.
    #[arg(long)]
    pub snapshot: Option<u64>,
    /// The bucket is the one that was backed up, and its catalog is gone: take it over, and copy only what it lacks.
    #[arg(long)]
    pub reuse_store: bool,
    /// Restore the certificate authority and the core's other files, and leave the registry as it is.
    #[arg(long, conflicts_with = "reuse_store")]
    pub identity_only: bool,
}

#[derive(Debug, Args)]
pub(crate) struct Verify {
    /// Directory of the backups.
    #[arg(required_unless_present = "config")]
    pub directory: Option<PathBuf>,
    /// Number of the snapshot. Default: the newest.
    #[arg(long)]
    pub snapshot: Option<u64>,
    /// Verify the registry of the core with this configuration file instead of a backup.
    #[arg(long, conflicts_with_all = ["directory", "snapshot"])]
    pub config: Option<PathBuf>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Adopt {
    /// Make the configured store that of the configured catalog. Blobs that the catalog does not know become orphans,
    /// which collection removes in time.
    Store(AdoptTarget),
    /// Make the configured catalog that of this core's mesh. Founds a mesh if the data directory has none.
    Catalog(AdoptTarget),
}

#[derive(Debug, Args)]
pub(crate) struct AdoptTarget {
    /// Configuration file of the core, which must be stopped.
    #[arg(long, env = "GOSSAMER_CONFIG")]
    pub config: PathBuf,
}
