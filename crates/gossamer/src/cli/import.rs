//! What can be typed after `gossamer import`.

use std::path::PathBuf;

use clap::Args;

#[derive(Clone, Debug, Args)]
pub(crate) struct Import {
    /// The registry to copy from: `https://beskar.example.org`.
    pub source: String,
    /// Only these repositories, such as `team/app` or `yum/tools`, and those below them. Default: all in the source's catalog.
    pub repositories: Vec<String>,
    /// File with user:password or a token for the source. Default: the entry in the file that `GOSSAMER_NETRC` names.
    #[arg(long, value_name = "FILE")]
    pub credentials_file: Option<PathBuf>,
    /// Move tags that point at something else here. By default they stay, and the command lists them and fails.
    #[arg(long)]
    pub overwrite: bool,
    /// Only list the repositories, with the number of their tags.
    #[arg(long)]
    pub dry_run: bool,
    /// How many tags to copy at a time.
    #[arg(long, default_value_t = 8, value_parser = clap::value_parser!(u8).range(1..=64))]
    pub jobs: u8,
}
