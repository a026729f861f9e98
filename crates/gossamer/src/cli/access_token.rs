//! What can be typed after `gossamer access-token`.

use clap::{Args, Subcommand};

#[derive(Debug, Subcommand)]
pub(crate) enum AccessToken {
    /// Create a token, and print it. It cannot be shown again.
    Create(AccessTokenCreate),
    /// List your tokens with their last use.
    List {
        /// List the tokens of this owner, such as `user/NAME` or `robot/NAME`.
        #[arg(long)]
        owner: Option<String>,
        /// List the tokens of all owners.
        #[arg(long, conflicts_with = "owner")]
        all: bool,
    },
    /// Revoke a token at every core.
    Revoke {
        /// Id or name of the token.
        token: String,
        /// Owner of the token, if you revoke it by name. Default: you.
        #[arg(long)]
        owner: Option<String>,
    },
}

#[derive(Debug, Args)]
pub(crate) struct AccessTokenCreate {
    /// Name that says what the token is for, such as `laptop`.
    pub name: String,
    /// Repositories in which the token works, with `*` and `**` as in access rules: `team/**,artifacts/yum/el9/**`.
    #[arg(long, value_delimiter = ',')]
    pub repositories: Vec<String>,
    /// Rights that the token gives, as far as its owner has them: pull, push, create, update, delete, deploy, observe,
    /// administer.
    #[arg(long, value_delimiter = ',', default_value = "pull")]
    pub rights: Vec<String>,
    /// How long the token is valid, such as 12h or 30d [default: 90d].
    #[arg(long)]
    pub ttl: Option<String>,
    /// Create the token for `robot/NAME`, which gets its rights from access rules. Needs `administer`.
    #[arg(long, value_name = "NAME")]
    pub robot: Option<String>,
}
