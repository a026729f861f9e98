//! The arguments of `gossamer backup`, `restore`, `verify`, `repair` and `adopt`.

use std::num::NonZeroUsize;
use std::path::PathBuf;

use clap::{Args, Subcommand};
use gossamer_oci::RepositoryName;

#[derive(Debug, Args)]
pub(crate) struct Backup {
    /// Directory or bucket (s3://, gs://, az://): an empty one, or that of this registry's earlier backups.
    #[arg(value_name = "PLACE")]
    pub directory: PathBuf,
    /// File with the bucket's options, one `key = value` a line. Default: only the environment, such as `AWS_*`.
    #[arg(long, value_name = "FILE")]
    pub options_file: Option<PathBuf>,
    /// Configuration file of the core.
    #[arg(long, env = "GOSSAMER_CONFIG", required_unless_present_any = ["list", "prune"])]
    pub config: Option<PathBuf>,
    /// Afterwards, remove all but this many restore points. Default: remove none.
    #[arg(long, value_name = "COUNT")]
    pub keep: Option<NonZeroUsize>,
    /// Encrypt the keys and the configuration for this public key of `age`. May be repeated. Default: those of the
    /// newest restore point, or a key that the command makes.
    #[arg(
        long = "age-recipient",
        value_name = "RECIPIENT",
        env = "GOSSAMER_AGE_RECIPIENT",
        value_delimiter = ','
    )]
    pub age_recipients: Vec<String>,
    /// Only list the restore points.
    #[arg(long, conflicts_with = "keep")]
    pub list: bool,
    /// Only remove restore points. Needs no configuration and no free space.
    #[arg(long, requires = "keep", conflicts_with = "list")]
    pub prune: bool,
}

#[derive(Debug, Args)]
pub(crate) struct Restore {
    /// Directory or bucket (s3://, gs://, az://) of the backups.
    #[arg(value_name = "PLACE")]
    pub directory: PathBuf,
    /// File with the bucket's options, one `key = value` a line. Default: only the environment, such as `AWS_*`.
    #[arg(long, value_name = "FILE")]
    pub options_file: Option<PathBuf>,
    /// Configuration file of the core, which names where to restore to.
    #[arg(long, env = "GOSSAMER_CONFIG", required_unless_present = "repository")]
    pub config: Option<PathBuf>,
    /// Number of the restore point. Default: the newest.
    #[arg(long)]
    pub snapshot: Option<u64>,
    /// File with the secret key of `age`, which brings back the keys and the configuration. Without it, a core that has
    /// lost its keys founds a new mesh.
    #[arg(long, value_name = "FILE", conflicts_with = "repository")]
    pub age_key: Option<PathBuf>,
    /// Reuse the bucket of the registry that was backed up, after its catalog was lost. Only missing blobs are copied.
    #[arg(long)]
    pub reuse_store: bool,
    /// Restore the certificate authority and the core's other files, and leave the registry as it is.
    #[arg(long, conflicts_with = "reuse_store")]
    pub identity_only: bool,
    /// Push only this repository, and those below it, to the running core at --address: shop/app, yum/tools.
    #[arg(long, value_name = "NAME", conflicts_with_all = ["reuse_store", "identity_only"])]
    pub repository: Option<RepositoryName>,
    /// Move back the tags that have changed since the backup. Default: refuse, and change nothing.
    #[arg(long, requires = "repository", conflicts_with_all = ["reuse_store", "identity_only"])]
    pub overwrite: bool,
    /// Leave the tags and versions that have changed since the backup as they are, do without the settings that cannot
    /// come back, and restore the rest.
    #[arg(long, requires = "repository", conflicts_with_all = ["overwrite", "reuse_store", "identity_only"])]
    pub only_missing: bool,
    /// Also let those read the repository again who were its readers at the time of the backup.
    #[arg(long, requires = "repository", conflicts_with_all = ["reuse_store", "identity_only"])]
    pub with_readers: bool,
    /// Only say what would be restored of the repository.
    #[arg(long, requires = "repository", conflicts_with_all = ["reuse_store", "identity_only"])]
    pub dry_run: bool,
}

#[derive(Debug, Args)]
pub(crate) struct Verify {
    /// Directory or bucket (s3://, gs://, az://) of the backups.
    #[arg(required_unless_present = "config", value_name = "PLACE")]
    pub directory: Option<PathBuf>,
    /// File with the bucket's options, one `key = value` a line. Default: only the environment, such as `AWS_*`.
    #[arg(long, value_name = "FILE", conflicts_with = "config")]
    pub options_file: Option<PathBuf>,
    /// Number of the restore point. Default: the newest.
    #[arg(long)]
    pub snapshot: Option<u64>,
    /// File with a copy of the secret key of `age`. Checks that it opens the restore point, and records that.
    #[arg(long, value_name = "FILE", conflicts_with = "config")]
    pub age_key: Option<PathBuf>,
    /// Verify the registry of the core with this configuration file instead of a backup.
    #[arg(long, conflicts_with_all = ["directory", "snapshot"])]
    pub config: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub(crate) struct Repair {
    /// Directory or bucket (s3://, gs://, az://) of the backups to copy from. Every restore point counts.
    #[arg(long, value_name = "PLACE")]
    pub from: Option<PathBuf>,
    /// File with the bucket's options, one `key = value` a line. Default: only the environment, such as `AWS_*`.
    #[arg(long, value_name = "FILE", requires = "from")]
    pub options_file: Option<PathBuf>,
    /// Hash the blobs and the manifests here, with this configuration file of the core. Default: the core hashes the blobs.
    #[arg(long)]
    pub config: Option<PathBuf>,
    /// Only name what is lost.
    #[arg(long, conflicts_with = "from")]
    pub dry_run: bool,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Adopt {
    /// Bind the configured blob store to the configured catalog. Blobs that the catalog does not know become orphans,
    /// which garbage collection removes in time.
    Store(AdoptTarget),
    /// Bind the configured catalog to this core's mesh. Starts a new mesh if the data directory has none.
    Catalog(AdoptTarget),
}

#[derive(Debug, Args)]
pub(crate) struct AdoptTarget {
    /// Configuration file of the core, which must be stopped.
    #[arg(long, env = "GOSSAMER_CONFIG")]
    pub config: PathBuf,
}
