//! What can be typed after `gossamer team`, `rule`, `activity` and `apply`.

use std::path::PathBuf;

use clap::{ArgGroup, Args, Subcommand};

use super::GuardFlags;

#[derive(Debug, Subcommand)]
pub(crate) enum Team {
    /// Create a team. It owns the images below its name, and the repository of its name in every format.
    Create(TeamSet),
    /// Change the repositories, the quota or the guard of a team.
    #[command(group(ArgGroup::new("lists").multiple(true)))]
    Set {
        #[command(flatten)]
        options: TeamSet,
        #[command(flatten)]
        guard: GuardFlags,
        /// Remove the given severities and keys from the guard instead of adding them.
        #[arg(long, requires = "lists", conflicts_with_all = ["own", "disown", "quota"])]
        remove: bool,
    },
    /// List the teams that you may see.
    List,
    /// Show a team's repositories, quota, members and bindings.
    Show {
        /// Name of the team.
        team: String,
    },
    /// Add a member to a team, or change a member's role.
    Add {
        /// Name of the team.
        team: String,
        /// `user/NAME`, `group/NAME`, `group/ISSUER/NAME`, `oidc/ISSUER/SUBJECT`, `ldap/DIRECTORY/NAME`, `certificate/NAME`, `robot/NAME`, or the
        /// team's own `robot/TEAM/NAME`.
        member: String,
        /// What the member may do.
        #[arg(long, value_parser = ["reader", "developer", "maintainer", "owner"])]
        role: String,
    },
    /// Remove a member from a team. The tokens and bindings of the team's own robot end with it.
    Remove {
        /// Name of the team.
        team: String,
        /// The member, as `team show` lists it.
        member: String,
    },
    /// Let builds exchange their OIDC tokens for tokens of a robot. A new robot becomes a developer.
    Bind {
        /// Name of the team.
        team: String,
        /// Name of the robot within the team.
        robot: String,
        /// Name of an entry in `access.issuers`.
        #[arg(long)]
        issuer: String,
        /// A claim that the token must have, such as `repository=acme/shop`. The value may contain `*` and `**`. May be
        /// repeated.
        #[arg(long = "claim", value_name = "NAME=VALUE", required = true)]
        claims: Vec<String>,
    },
    /// Remove all bindings of a robot.
    Unbind {
        /// Name of the team.
        team: String,
        /// Name of the robot within the team.
        robot: String,
    },
    /// Delete a team, and end the tokens of its robots. Its repositories stay.
    Delete {
        /// Name of the team.
        team: String,
        /// Do not ask for confirmation. Needed without a terminal if the team has members.
        #[arg(long, short)]
        yes: bool,
    },
}

#[derive(Debug, Args)]
pub(crate) struct TeamSet {
    /// Name of the team.
    pub team: String,
    /// How much all its repositories may store, such as 50GiB, or `none`.
    #[arg(long, value_name = "SIZE")]
    pub quota: Option<String>,
    /// Also own these repositories, with all that is below them: `web`, `npm/shop-*`, or `*/shop-*` for every format.
    #[arg(long, value_name = "REPOSITORIES", value_delimiter = ',')]
    pub own: Vec<String>,
    /// No longer own these repositories.
    #[arg(long, value_name = "REPOSITORIES", value_delimiter = ',')]
    pub disown: Vec<String>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Rule {
    /// List the rules of the core's configuration and of the catalog.
    List,
    /// Create or replace a rule.
    Set {
        /// Name that says what the rule is for, such as `public`.
        name: String,
        /// Who gets the rights: `user/NAME`, `group/NAME`, `authenticated`, `anonymous` and the like.
        #[arg(long, value_delimiter = ',', required = true)]
        principals: Vec<String>,
        /// Where they get them: `public/**,npm/public`. Leave it out for `observe` and `administer`.
        #[arg(long, value_delimiter = ',')]
        repositories: Vec<String>,
        /// The rights: pull, push, create, update, delete, configure, *, deploy, observe, administer.
        #[arg(long, value_delimiter = ',', required = true)]
        rights: Vec<String>,
    },
    /// Delete a rule.
    Delete {
        /// Name of the rule.
        name: String,
    },
}

#[derive(Debug, Args)]
pub(crate) struct Activity {
    /// The team. Default: all that you may see.
    pub team: Option<String>,
    /// Only this repository, such as `shop/web` or `npm/shop`.
    #[arg(long, conflicts_with = "team")]
    pub repository: Option<String>,
    /// Only the users and robots whose names contain this.
    #[arg(long)]
    pub user: Option<String>,
    /// Only this action.
    #[arg(long, value_parser = ["publish", "attach", "configure", "create", "change", "delete", "refuse"])]
    pub action: Option<String>,
    /// How many of the latest entries to show.
    #[arg(long, default_value_t = 50)]
    pub limit: usize,
}

#[derive(Debug, Args)]
pub(crate) struct Apply {
    /// A file as `gossamer export` writes it, in TOML or JSON; `-` reads standard input.
    #[arg(long, short)]
    pub file: PathBuf,
    /// Also delete the users, teams, rules, webhooks and plugins that the file does not have, and reset the settings of
    /// other repositories and caches. Only for administrators.
    #[arg(long)]
    pub prune: bool,
    /// Only show what would change.
    #[arg(long)]
    pub dry_run: bool,
    /// Do not ask for confirmation. Needed without a terminal if anything would be deleted, or if a change would be
    /// undone that was made since the file was exported or last applied.
    #[arg(long, short)]
    pub yes: bool,
}
