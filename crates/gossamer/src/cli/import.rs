//! What can be typed after `gossamer import`.

use std::path::PathBuf;

use clap::{Args, ValueEnum};

#[derive(Clone, Debug, Args)]
pub(crate) struct Import {
    /// The server to copy from: `https://nexus.example.org`. With `--into`, one repository's URL, or a directory.
    pub source: String,
    /// Only these repositories, such as `shop/app` or `yum/tools`, and those below them. `shop/app@DIGEST` is one image. With `--into`, only these packages or directories. Default: all.
    pub repositories: Vec<String>,
    /// What the source is. Default: an OCI registry, such as Harbor, Beskar or Gossamer.
    #[arg(long, value_name = "KIND")]
    pub from: Option<SourceKind>,
    /// The repository that gets the packages of `--from npm`, `maven` or `pypi`, such as `npm/shop`.
    #[arg(long, value_name = "REPOSITORY", requires = "from")]
    pub into: Option<String>,
    /// Write the settings with which the URLs of Nexus or Artifactory keep working to this file, to add to a core's.
    #[arg(long, value_name = "FILE", requires = "from", conflicts_with = "into")]
    pub mounts_file: Option<PathBuf>,
    /// Leave out the source's repositories and files that match, such as `nuget-*` or `*.egg`. May be repeated.
    #[arg(long, value_name = "PATTERN", requires = "from")]
    pub exclude: Vec<String>,
    /// Also bring what the proxies of Nexus or Artifactory have stored, which their upstreams may no longer have.
    #[arg(long, requires = "from", conflicts_with = "into")]
    pub with_caches: bool,
    /// File with user:password or a token for the source. Default: the entry in the file that `GOSSAMER_NETRC` names.
    #[arg(long, value_name = "FILE")]
    pub credentials_file: Option<PathBuf>,
    /// Move tags that point at something else here, and replace plain files. By default they stay, and the command lists them and fails.
    #[arg(long)]
    pub overwrite: bool,
    /// Leave out the guards of a source that is a Gossamer, and its groups, caches and immutable tags of images.
    #[arg(long, conflicts_with = "from")]
    pub without_guards: bool,
    /// Copy nothing. List the repositories with the number of their tags or files, and with `--from` what would differ.
    #[arg(long)]
    pub dry_run: bool,
    /// How many tags or files to copy at a time.
    #[arg(long, default_value_t = 8, value_parser = clap::value_parser!(u8).range(1..=64))]
    pub jobs: u8,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum SourceKind {
    Nexus,
    Artifactory,
    Npm,
    Maven,
    Pypi,
}
