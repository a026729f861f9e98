//! What can be typed after `gossamer access-token`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

#[derive(Debug, Subcommand)]
pub(crate) enum AccessToken {
    /// Create a token, and print it. It cannot be shown again.
    Create(AccessTokenCreate),
    /// Exchange the OIDC token of a build for a token of a team's robot, and print it. Needs no login.
    Exchange(AccessTokenExchange),
    /// List your tokens with their last use.
    List {
        /// List the tokens of this owner, such as `user/NAME` or `robot/NAME`.
        #[arg(long)]
        owner: Option<String>,
        /// List the tokens of all owners.
        #[arg(long, conflicts_with = "owner")]
        all: bool,
        /// List the tokens of this team's robots.
        #[arg(long, conflicts_with_all = ["owner", "all"])]
        team: Option<String>,
    },
    /// Let a robot's token work again, which was suspended when its creator left. That person may still have a copy.
    Resume {
        /// Id or name of the token.
        token: String,
        /// The robot, if you name the token by its name: `robot/TEAM/NAME`.
        #[arg(long)]
        owner: Option<String>,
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
    /// Repositories in which the token works, with `*` and `**` as in access rules: `shop/**,npm/shop`.
    #[arg(long, value_delimiter = ',')]
    pub repositories: Vec<String>,
    /// Rights that the token gives, as far as its owner has them: pull, push, create, update, delete, configure, deploy,
    /// observe, administer.
    #[arg(long, value_delimiter = ',', default_value = "pull")]
    pub rights: Vec<String>,
    /// How long the token is valid, such as 12h or 30d [default: 90d].
    #[arg(long)]
    pub ttl: Option<String>,
    /// Create the token for `robot/NAME`, which gets its rights from access rules. Needs `administer`.
    #[arg(long, value_name = "NAME")]
    pub robot: Option<String>,
    /// Make the robot this team's, as `robot/TEAM/NAME`. It works only in the team's repositories, and the team's owners
    /// may create its tokens.
    #[arg(long, requires = "robot")]
    pub team: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct AccessTokenExchange {
    /// The robot that `gossamer team bind` has bound to the build: `robot/shop/ci`.
    pub robot: String,
    /// File with the OIDC token; `-` reads standard input. Default: ask GitHub Actions for one.
    #[arg(long, value_name = "FILE")]
    pub token_file: Option<PathBuf>,
    /// The audience to ask GitHub Actions for. Default: the host name of the core.
    #[arg(long, conflicts_with = "token_file")]
    pub audience: Option<String>,
    /// How long the token is valid, at most an hour [default: 1h].
    #[arg(long)]
    pub ttl: Option<String>,
}
