//! What can be typed after `gossamer manifest`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use gossamer_compute::Kind;

#[derive(Debug, Subcommand)]
pub(crate) enum Manifest {
    /// Validate a manifest and list every error with its path.
    Check {
        /// The manifest in JSON, or in YAML if its name ends in .yaml or .yml; `-` reads standard input.
        file: PathBuf,
    },
    /// Run a manifest, with its retries, timeout and secrets; exits with the program's exit code.
    Run(ManifestRun),
    /// Print the JSON Schema of manifests, for editors and other programs.
    Schema,
    #[command(flatten)]
    AtProvider(AtProvider),
}

#[derive(Debug, Subcommand)]
pub(crate) enum AtProvider {
    /// Store a manifest at a compute provider, as the newest revision of its name.
    Register {
        /// The manifest, as for `check`.
        file: PathBuf,
        /// The provider: nomad, kubernetes or aws-batch.
        #[arg(long)]
        provider: Kind,
    },
    /// Show the state of a run at a compute provider.
    Status(ProviderRun),
    /// Print the output of a run at a compute provider.
    Logs {
        #[command(flatten)]
        run: ProviderRun,
        /// Follow the output until the run has ended.
        #[arg(long, short)]
        follow: bool,
    },
    /// End a run at a compute provider, and wait until it has ended.
    Cancel(ProviderRun),
}

#[derive(Debug, Args)]
pub(crate) struct ProviderRun {
    /// Name of the run, as `manifest run` has printed it.
    pub run: String,
    /// The provider: nomad, kubernetes or aws-batch.
    #[arg(long)]
    pub provider: Kind,
}

#[derive(Debug, Args)]
pub(crate) struct ManifestRun {
    /// The manifest, as for `check`.
    pub file: PathBuf,
    /// Driver to use instead of the manifest's.
    #[arg(long)]
    pub driver: Option<String>,
    /// File with additional drivers and the sources of secrets (TOML); `config/drivers.toml` documents every key.
    #[arg(long, env = "GOSSAMER_DRIVERS")]
    pub drivers: Option<PathBuf>,
    /// Value of a `Ref::` parameter of the command, as NAME=VALUE.
    #[arg(long = "parameter", value_name = "NAME=VALUE")]
    pub parameters: Vec<String>,
    /// Working directory, kept afterwards. Default: a temporary one.
    #[arg(long)]
    pub directory: Option<PathBuf>,
    /// Register and run the manifest at this provider instead of on this machine: nomad, kubernetes or aws-batch.
    #[arg(long, conflicts_with_all = ["driver", "directory"])]
    pub provider: Option<Kind>,
    /// Print the name of the run, and do not wait for it.
    #[arg(long, requires = "provider")]
    pub detach: bool,
}
