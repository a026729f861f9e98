//! What can be typed after `gossamer plugin add`.

use clap::Args;

#[derive(Debug, Default, Args)]
pub(crate) struct PluginAdd {
    /// The path of a plugin, such as `./notes`: its directory, or a program built with the SDK. Or the
    /// name of a bundled plugin, or of one that was added before, whose settings then change.
    pub plugin: String,
    /// How many instances each agent runs. Default: as before, or 1.
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=100))]
    pub instances: Option<u16>,
    /// The names of the agents that run it; `--agents ''` for all. Default: as before, or all.
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    pub agents: Option<Vec<String>>,
    /// Set an environment variable. May be repeated.
    #[arg(long = "variable", value_name = "NAME=VALUE")]
    pub variables: Vec<String>,
    /// Set a secret variable to the content of a file, or with `-` to standard input. May be repeated.
    #[arg(long = "secret", value_name = "NAME=FILE")]
    pub secrets: Vec<String>,
    /// Remove a variable or a secret. May be repeated.
    #[arg(long, value_name = "NAME")]
    pub unset: Vec<String>,
    /// Run this later version beside the present one, for this percentage of the repositories, until `plugin promote`
    /// or `plugin rollback`.
    #[arg(long, value_name = "PERCENT", value_parser = clap::value_parser!(u8).range(1..=100))]
    pub canary: Option<u8>,
    /// Only show what the plugin would claim, subscribe to and be allowed to write.
    #[arg(long)]
    pub dry_run: bool,
}

impl PluginAdd {
    /// Whether it asks for more than that the plugin runs.
    pub(crate) fn has_settings(&self) -> bool {
        let Self { plugin: _, instances, agents, variables, secrets, unset, canary, dry_run: _ } = self;
        instances.is_some()
            || agents.is_some()
            || canary.is_some()
            || [variables, secrets, unset].iter().any(|list| !list.is_empty())
    }
}
