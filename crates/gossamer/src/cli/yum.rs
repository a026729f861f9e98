//! What can be typed after `gossamer yum`.

use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};

use super::mirror::{SyncOptions, SyncSafeguards};

#[derive(Clone, Debug, Subcommand)]
pub(crate) enum Yum {
    /// Make a repository a mirror of an upstream, or change a mirror's upstream. With `--every`, the first sync begins
    /// at once; otherwise `yum sync` starts it.
    Mirror(YumMirror),
    /// Change the settings that are given, and show them all.
    #[command(name = "set")]
    Settings(YumSettings),
    /// Synchronise a mirror and wait for it. Only what is missing is downloaded.
    Sync {
        /// The mirror: `yum/epel/9`, or just `epel/9`.
        repository: String,
        #[command(flatten)]
        options: SyncOptions,
    },
    /// Show the progress of a running synchronisation, or the result of the last one.
    Status {
        /// The mirror: `yum/epel/9`, or just `epel/9`.
        repository: String,
    },
}

#[derive(Clone, Debug, Args)]
pub(crate) struct YumMirror {
    /// The repository: `yum/epel/9`, or just `epel/9`.
    pub repository: String,
    /// Upstream: base URLs, metalinks or mirror lists, tried in turn when others fail.
    #[arg(required = true)]
    pub urls: Vec<String>,
    #[command(flatten)]
    pub options: MirrorOptions,
    /// Proceed even if the repository has uploaded packages. The first sync deletes those that the upstream lacks.
    #[arg(long)]
    pub force: bool,
}

/// Settings that matter most for mirrors.
#[derive(Clone, Debug, Args)]
pub(crate) struct MirrorOptions {
    /// File with armoured public keys. Packages must be signed with one of them.
    #[arg(long, value_name = "FILE")]
    pub key: Option<PathBuf>,
    /// Whether a mirror's metadata must also be signed with one of the keys. With `auto`, the default, a signature is
    /// required from the first time that the upstream has one.
    #[arg(long, value_enum, value_name = "WHEN")]
    pub signed_metadata: Option<SignedMetadata>,
    /// Synchronise automatically, this long after each run, such as 90s, 1h30m or 1d; `0s` for never.
    #[arg(long, value_name = "DURATION")]
    pub every: Option<String>,
    #[command(flatten)]
    pub safeguards: SyncSafeguards,
    /// The value of a variable in a mirror's URLs and lists: `--var releasever=9 --var basearch=x86_64`. Replaces all
    /// earlier variables.
    #[arg(long = "var", value_name = "NAME=VALUE")]
    pub variables: Vec<String>,
    /// Another path of the upstream to mirror, such as a key that nothing links to. Replaces all earlier paths; `''`
    /// for none.
    #[arg(long = "extra-file", value_name = "PATH")]
    pub extra_files: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum SignedMetadata {
    True,
    False,
    Auto,
}

#[derive(Clone, Debug, Args)]
pub(crate) struct YumSettings {
    /// The repository: `yum/epel/9`, or just `epel/9`. It need not have packages yet.
    pub repository: String,
    #[command(flatten)]
    pub options: MirrorOptions,
    /// Accept packages without a signature.
    #[arg(long, conflicts_with = "key")]
    pub no_key: bool,
    /// Compression of the package lists, except those of mirrors, which are the upstream's.
    #[arg(long, value_enum)]
    pub compression: Option<Compression>,
    /// Stop mirroring. The packages stay, and others can be uploaded.
    #[arg(long)]
    pub no_mirror: bool,
    /// Replace stored settings that cannot be read, starting from the defaults. Needs `--key` or `--no-key`.
    #[arg(long)]
    pub force: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Compression {
    Gzip,
    Zstd,
}
