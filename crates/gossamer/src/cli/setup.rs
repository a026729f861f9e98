//! What can be typed after `gossamer init`, `serve`, `format`, `config`, `login` and `setup`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::Password;

#[derive(Debug, Args)]
pub(crate) struct Init {
    /// Directory for the configuration; no file in it is replaced.
    #[arg(default_value = ".", default_value_if("systemd", "true", "/etc/gossamer"))]
    pub directory: PathBuf,
    /// Name of the mesh, which cannot be changed later.
    #[arg(long, default_value = "gossamer")]
    pub mesh: String,
    /// The first user, who may do everything.
    #[arg(long, default_value = "admin")]
    pub user: String,
    #[command(flatten)]
    pub password: Password,
    /// A name or IP address at which other machines reach this one. The core then listens on every interface, over TLS
    /// with a self-signed certificate. May be repeated.
    #[arg(long = "host", value_name = "HOST")]
    pub hosts: Vec<String>,
    /// Port for clients. The mesh uses the next two.
    #[arg(long, default_value_t = 5000, value_parser = clap::value_parser!(u16).range(1..=65533))]
    pub port: u16,
    /// Bundled plugins to run; `--plugins ''` for none.
    #[arg(long, value_delimiter = ',', default_value = "static,yum,pypi")]
    pub plugins: Vec<String>,
    /// Write for the packaged systemd units: the configuration to /etc/gossamer, the data to /var/lib.
    #[arg(long)]
    pub systemd: bool,
    /// Only issue the self-signed certificate of an earlier `init` again, for the same hosts and those of `--host`.
    #[arg(long, conflicts_with_all = ["mesh", "user", "password_file", "scheme", "port", "plugins"])]
    pub renew: bool,
}

#[derive(Debug, Args)]
pub(crate) struct Serve {
    /// The directory with `core.toml`.
    #[arg(default_value = ".")]
    pub directory: PathBuf,
    /// If the directory is empty or missing, first set up a registry with the common formats there, and print a
    /// temporary password. It listens on every interface, over TLS.
    #[arg(long)]
    pub init: bool,
    /// A name or IP address at which clients reach it; a new one renews its own certificate. May be repeated. Default:
    /// those in GOSSAMER_HOST, or localhost.
    #[arg(long = "host", value_name = "HOST", requires = "init")]
    pub hosts: Vec<String>,
}

#[derive(Debug, Args)]
pub(crate) struct ChartSecrets {
    /// Directory with the service account's `token`, and the API server's `ca.crt`.
    #[arg(long)]
    pub account: PathBuf,
    /// That of the release.
    #[arg(long)]
    pub namespace: String,
    /// Its name.
    #[arg(long)]
    pub release: String,
    /// Name of the mesh.
    #[arg(long)]
    pub mesh: String,
    /// Name of the Secret with the root.
    #[arg(long)]
    pub ca: Option<String>,
    /// Name of the Secret with the administrator's token and first password.
    #[arg(long)]
    pub admin: Option<String>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Config {
    /// Read a configuration and every file that it names, without starting anything; exits with 1 if one is invalid.
    Check {
        /// The files to check: those of cores, agents, drivers and jobs, manifests, `plugins.yaml`, `*.env`, `*.rego`,
        /// and `*.token`.
        #[arg(required = true, env = "GOSSAMER_CONFIG")]
        files: Vec<PathBuf>,
    },
    /// Check the variables of this process, for `check`.
    #[command(hide = true)]
    Variables,
}

#[derive(Debug, Args)]
pub(crate) struct Login {
    /// The core, such as `https://registry.example.org`. Default: that of `--address`.
    pub url: Option<String>,
    /// Your name as a user of the core.
    #[arg(short, long, required_unless_present_any = ["token_file", "sso"])]
    pub user: Option<String>,
    /// File whose first line is the password; `-` reads standard input. Default: prompt on the terminal.
    #[arg(long, value_name = "FILE", requires = "user")]
    pub password_file: Option<PathBuf>,
    /// Change your password to the first line of this file, as a temporary one demands. Default: prompt if it does.
    #[arg(long, value_name = "FILE", requires = "user")]
    pub new_password_file: Option<PathBuf>,
    /// Sign in with a browser, which `BROWSER` may name, instead of with a password.
    #[arg(long, conflicts_with_all = ["user", "token_file"])]
    pub sso: bool,
    /// Where to sign in, if the core has several issuers for that.
    #[arg(long, requires = "sso", conflicts_with_all = ["user", "token_file"])]
    pub issuer: Option<String>,
    /// File with an access token or the administrator's token, instead of a user.
    #[arg(long, value_name = "FILE", conflicts_with = "user")]
    pub token_file: Option<PathBuf>,
    /// The core's self-signed certificate or its certificate authority, in PEM. Implies TLS.
    #[arg(long, value_name = "FILE")]
    pub ca: Option<PathBuf>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Format {
    /// Have the agents run further bundled plugins, as `plugin add` does.
    Add(FormatChange),
    /// Stop bundled plugins, and remove them from the mesh, as `plugin remove` does. Their repositories stay stored.
    Remove(FormatChange),
}

#[derive(Debug, Args)]
pub(crate) struct FormatChange {
    /// Such as `npm` or `maven`. If a directory that `init` has written comes first, the command changes the agent's
    /// files there, and needs no login.
    #[arg(required = true, value_name = "FORMATS")]
    pub words: Vec<PathBuf>,
}

#[derive(Debug, Args)]
pub(crate) struct Setup {
    /// The repository, with its format: `npm/shop`.
    pub repository: String,
    /// Also replace the client's default repository, and another login for this host in `~/.netrc`.
    #[arg(long)]
    pub replace: bool,
    /// For npm: use the repository only for this scope, such as `@acme`.
    #[arg(long)]
    pub scope: Option<String>,
    /// For apt: the suite [default: stable].
    #[arg(long)]
    pub suite: Option<String>,
    /// For apt: the component [default: main].
    #[arg(long)]
    pub component: Option<String>,
    /// For yum, ostree and an upstream's suite in apt: a file with the publisher's OpenPGP keys. May be repeated.
    #[arg(long = "key", value_name = "FILE")]
    pub keys: Vec<PathBuf>,
    /// For apt, yum and ostree: accept packages or commits that are not signed.
    #[arg(long)]
    pub no_gpg_verify: bool,
    /// Where to write, in place of /etc/apt or /etc/yum.repos.d. For ostree, the local repository.
    #[arg(long)]
    pub directory: Option<PathBuf>,
}
