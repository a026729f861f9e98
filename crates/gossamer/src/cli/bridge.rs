//! What can be typed of go-plugin programs.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::Args;

#[derive(Debug, Args)]
pub(crate) struct PluginBridge {
    /// The program. An Optimus plugin needs no flags, since they are derived from its file name.
    pub program: PathBuf,
    /// Arguments of the program.
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    pub arguments: Vec<OsString>,
    /// Name in the mesh.
    #[arg(long)]
    pub name: Option<String>,
    /// Magic cookie: the environment variable by which the program knows that a host started it.
    #[arg(long, value_name = "KEY=VALUE")]
    pub cookie: Option<String>,
    /// Version to announce.
    #[arg(long, value_name = "VERSION")]
    pub announce_version: Option<String>,
    /// Application protocol versions to offer.
    #[arg(long, value_delimiter = ',', default_value = "1")]
    pub protocol: Vec<u32>,
    /// Exchange certificates with the program (`AutoMTLS`).
    #[arg(long)]
    pub mutual_tls: bool,
    /// File that holds the join token. A token never goes on the command line.
    #[arg(long, env = "GOSSAMER_JOIN_FILE")]
    pub join_file: Option<PathBuf>,
    /// Directory of the node's key, certificate and state.
    #[arg(long, env = "GOSSAMER_DATA")]
    pub data: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub(crate) struct PluginCall {
    /// Name of the plugin.
    pub name: String,
    /// `package.Service/Method`, as `plugin services` lists them.
    pub method: String,
    /// The request in protobuf's JSON mapping; `-` reads standard input.
    #[arg(default_value = "{}")]
    pub request: String,
}
