//! The plugin manager: what can be typed after `gossamer plugin install` and its siblings.

use std::path::PathBuf;

use clap::{Args, ValueEnum};

/// Where plugins are installed, and what says which.
#[derive(Clone, Debug, Args)]
pub(crate) struct Place {
    /// The plugins to install (YAML); `config/plugins.yaml` documents every key. Default: `plugins.yaml` in the working
    /// directory, if there is one.
    #[arg(short, long, value_name = "FILE")]
    pub config: Option<PathBuf>,
    /// Directory of the installed plugins. Default: `install_location` of the configuration, or else
    /// `.optimus/plugins` in your home directory.
    #[arg(long, value_name = "DIRECTORY", env = "GOSSAMER_PLUGINS")]
    pub location: Option<PathBuf>,
}

#[derive(Clone, Debug, Args)]
pub(crate) struct PluginInstall {
    /// Install only these plugins of the configuration.
    pub names: Vec<String>,
    #[command(flatten)]
    pub place: Place,
    /// Ask the sources again, and pin what they have now in the lock file.
    #[arg(long)]
    pub update: bool,
    /// Fail if the lock does not match the configuration, instead of changing it.
    #[arg(long, conflicts_with = "update")]
    pub locked: bool,
    /// `server` installs what the configuration names; `client` does what `gossamer plugin sync` does.
    #[arg(long, value_enum, default_value_t = Mode::Server)]
    pub mode: Mode,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Mode {
    Server,
    Client,
}

#[derive(Clone, Debug, Args)]
pub(crate) struct PluginClean {
    #[command(flatten)]
    pub place: Place,
    /// Only list what would be removed.
    #[arg(long)]
    pub dry_run: bool,
}

#[derive(Clone, Debug, Args)]
pub(crate) struct PluginVerify {
    #[command(flatten)]
    pub place: Place,
    /// Install the damaged plugins again.
    #[arg(long)]
    pub repair: bool,
}

#[derive(Clone, Debug, Args)]
pub(crate) struct PluginShare {
    /// Repository and tag of the lock in the core's registry.
    #[arg(default_value = DEFAULT_REFERENCE)]
    pub reference: String,
    #[command(flatten)]
    pub place: Place,
}

/// Where the lock of a mesh is unless the user names another place.
pub(crate) const DEFAULT_REFERENCE: &str = "gossamer/plugins:latest";
