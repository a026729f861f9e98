//! What can be typed after `gossamer user`.

use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};

#[derive(Debug, Args)]
pub(crate) struct User {
    #[command(subcommand)]
    pub command: UserCommand,
}

#[derive(Debug, Subcommand)]
pub(crate) enum UserCommand {
    /// Create a user.
    #[command(name = "create")]
    Add(UserAdd),
    /// Change your password, or as an administrator anybody's. Tokens issued for the old one become invalid at once.
    Passwd(UserPassword),
    /// Set a user's groups. Name no group to remove them all.
    Groups(UserGroups),
    /// Delete a user, also from teams, rules and readers, and list what still grants the name. Their tokens end at
    /// once, and another person can get the name.
    #[command(name = "delete")]
    Remove {
        /// Name of the user, or a principal such as `oidc/ISSUER/SUBJECT` or `ldap/DIRECTORY/NAME`.
        name: String,
    },
    /// Give a name of single sign-on or of a directory, with its roles, to the next person who signs in with it.
    Rebind {
        /// `oidc/ISSUER/SUBJECT` or `ldap/DIRECTORY/NAME`. In place of the last part, `*` stands for all names.
        name: String,
    },
    /// Lock out any user, also one of a provider or a directory. Their sessions and tokens end, and their jobs
    /// start no more runs.
    Disable {
        /// Name of the user, or a principal such as `oidc/ISSUER/SUBJECT` or `robot/NAME`.
        name: String,
    },
    /// Let a disabled user log in again. Earlier sessions and tokens stay ended.
    Enable {
        /// Name of the user, as `user list` shows it.
        name: String,
    },
    /// Create the users of a file, with their passwords. Those who exist stay as they are.
    Import {
        /// The file, with lines `NAME:HASH` as htpasswd writes them for bcrypt. Groups may follow after another colon.
        #[arg(long, value_name = "FILE")]
        accounts: PathBuf,
        /// Only show what would change.
        #[arg(long)]
        dry_run: bool,
    },
    /// List the users and their groups.
    List,
    /// Show what a login with a name would find: the directory's entry, its groups and its roles, or the step that fails.
    Lookup {
        /// The name, as the user would type it.
        name: String,
    },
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
    /// The user must choose another password at the first login.
    #[arg(long)]
    pub temporary: bool,
}

#[derive(Debug, Args)]
pub(crate) struct UserPassword {
    /// Name of the user. Default: you.
    pub name: Option<String>,
    #[command(flatten)]
    pub password: Password,
    /// The user must choose another password at the next login.
    #[arg(long)]
    pub temporary: bool,
    /// File whose first line is your present password, if you have not logged in with it.
    #[arg(long, value_name = "FILE", conflicts_with = "temporary")]
    pub old_password_file: Option<PathBuf>,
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
    /// Hash to store.
    #[arg(long, value_enum, default_value_t = Scheme::Argon2id)]
    pub scheme: Scheme,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Scheme {
    Argon2id,
    Bcrypt,
}
