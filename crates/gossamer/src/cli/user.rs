//! What can be typed after `gossamer user`.

use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};

#[derive(Debug, Args)]
pub(crate) struct User {
    /// The accounts file: `access.accounts` of the core's configuration.
    #[arg(long, global = true, env = "GOSSAMER_ACCOUNTS")]
    pub accounts: Option<PathBuf>,
    #[command(subcommand)]
    pub command: UserCommand,
}

#[derive(Debug, Subcommand)]
pub(crate) enum UserCommand {
    /// Add a user; creates the file if needed.
    Add(UserAdd),
    /// Change a user's password. Tokens issued for the old one become invalid at once.
    Passwd(UserPassword),
    /// Set a user's groups. Name no group to remove them all.
    Groups(UserGroups),
    /// Remove a user. Tokens issued to the user become invalid at once.
    Remove {
        /// Name of the user.
        name: String,
    },
    /// List the users and their groups.
    List,
}

#[derive(Debug, Args)]
pub(crate) struct UserAdd {
    /// Name of the user.
    pub name: String,
    /// Group of the user. May be repeated.
    #[arg(long = "group", value_name = "GROUP")]
    pub groups: Vec<String>,
    #[command(flatten)]
    pub password: Password,
}

#[derive(Debug, Args)]
pub(crate) struct UserPassword {
    /// Name of the user.
    pub name: String,
    #[command(flatten)]
    pub password: Password,
}

#[derive(Debug, Args)]
pub(crate) struct UserGroups {
    /// Name of the user.
    pub name: String,
    /// All groups of the user from now on.
    pub groups: Vec<String>,
}

/// Where the password comes from: never the command line, which every user of the machine can read.
#[derive(Debug, Args)]
pub(crate) struct Password {
    /// File whose first line is the password; `-` reads standard input. Default: prompt on the terminal.
    #[arg(long, value_name = "FILE")]
    pub password_file: Option<PathBuf>,
    /// Hash to store. Use bcrypt for files that other servers read, too.
    #[arg(long, value_enum, default_value_t = Scheme::Argon2id)]
    pub scheme: Scheme,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Scheme {
    Argon2id,
    Bcrypt,
}
