//! What can be typed after `gossamer access-token`.

use clap::{Args, Subcommand};

#[derive(Debug, Subcommand)]
pub(crate) enum AccessToken {
    /// Create a token, and print it. It cannot be shown again.
    Create(AccessTokenCreate),
    /// List your tokens with their last use.
    List {
        /// List those of this principal, such as `user/NAME` or `robot/NAME`.
        #[arg(long)]
        owner: Option<String>,
        /// List those of all owners.
        #[arg(long, conflicts_with = "owner")]
        all: bool,
    },
    /// Revoke a token at every core.
    Revoke {
        /// Its id, or its name.
        token: String,
        /// The principal among whose tokens the name is. Default: you.
        #[arg(long)]
        owner: Option<String>,
    },
}

#[derive(Debug, Args)]
pub(crate) struct AccessTokenCreate {
    /// What it is for, such as `laptop`.
    pub name: String,
    /// Where it works, with `*` and `**` as in access rules: `team/**,artifacts/yum/el9/**`.
    #[arg(long, value_delimiter = ',')]
    pub repositories: Vec<String>,
    /// What it allows there, as far as its owner may: pull, push, create, update, delete, deploy, observe, administer.
    #[arg(long, value_delimiter = ',', default_value = "pull")]
    pub rights: Vec<String>,
    /// How long it is valid, such as 12h or 30d [default: 90d].
    #[arg(long)]
    pub ttl: Option<String>,
    /// Make `robot/NAME` its owner, to whom access rules give rights. Needs `administer`.
    #[arg(long, value_name = "NAME")]
    pub robot: Option<String>,
}
