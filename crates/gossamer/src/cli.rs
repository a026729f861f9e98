//! What can be typed after `gossamer`.

mod access_token;
mod agent;
mod backup;
mod bridge;
mod content;
mod driver;
mod events;
mod guard;
mod headings;
mod import;
mod install;
mod job;
mod manifest;
mod mirror;
mod ostree;
mod package;
mod plugin_add;
mod policy;
mod pypi;
mod repo;
mod search;
mod setup;
mod team;
mod user;
mod webhook;
mod yum;

use std::ffi::OsString;
use std::path::PathBuf;

use clap::parser::ValueSource;
use clap::{Args, CommandFactory as _, FromArgMatches as _, Parser, Subcommand, ValueEnum};
use clap_complete::Shell;

pub(crate) use access_token::{AccessToken, AccessTokenCreate, AccessTokenExchange};
pub(crate) use agent::{Agent, AgentCommand, AgentExec, AgentLogs, Sidecar, Which as WhichProcess};
pub(crate) use backup::{Adopt, Backup, Repair, Restore, Verify};
pub(crate) use bridge::{PluginBridge, PluginCall};
pub(crate) use content::{Get, Ls};
pub(crate) use driver::Driver;
pub(crate) use events::{Dead, Events, EventsList, EventsReplay, EventsTail, Letters};
pub(crate) use guard::{Advisories, Block, BlockTarget, GuardFlags, GuardScope, Waiver, WaiverTarget};
pub(crate) use import::{Import, SourceKind};
pub(crate) use install::{
    DEFAULT_REFERENCE, Mode, Place, PluginClean, PluginInstall, PluginShare, PluginVerify,
};
pub(crate) use job::{Admin, AdminBuild, BuildInstance, Deployed, InProject, Job, JobCreate, JobRun};
pub(crate) use manifest::{AtProvider, Manifest, ManifestRun, ProviderRun};
pub(crate) use mirror::{Mirror, SyncOptions};
pub(crate) use ostree::Ostree;
pub(crate) use package::Package;
pub(crate) use plugin_add::PluginAdd;
pub(crate) use policy::{Policy, PolicyCanary, PolicyDiff, PolicyTest, PolicyVersion};
pub(crate) use pypi::{Pypi, PypiYank};
pub(crate) use repo::{Repo, RepoKeep, RepoPromote, RepoSet};
pub(crate) use search::Search;
pub(crate) use setup::{ChartSecrets, Config, Format, FormatChange, Init, Login, Serve, Setup};
pub(crate) use team::{Activity, Apply, Rule, Team, TeamSet};
pub(crate) use user::{Password, Scheme, User, UserAdd, UserCommand, UserGroups, UserPassword};
pub(crate) use webhook::{Webhook, WebhookSet};
pub(crate) use yum::Yum;

/// A registry for images and packages of every format, which plugins extend.
#[derive(Debug, Parser)]
#[command(name = "gossamer", version, propagate_version = true)]
pub(crate) struct Cli {
    /// Core to talk to. After `gossamer login`, the default is that core.
    #[arg(long, global = true, env = "GOSSAMER_ADDRESS", default_value = "http://127.0.0.1:5000")]
    pub address: String,

    /// Output format: text for people, JSON for programs.
    #[arg(long, global = true, value_enum, default_value_t = Output::Text)]
    pub output: Output,

    #[command(subcommand)]
    pub command: Command,
}

/// What was typed.
#[derive(Debug)]
pub(crate) enum Typed {
    Cli(Box<Cli>),
    /// A command that exists only in the images of tasks.
    Admin(Admin),
}

/// Makes the commands for the images of tasks available.
const ADMIN: &str = "OPTIMUS_ADMIN_ENABLED";

/// As much as the main thread usually has.
const PARSER_STACK_BYTES: usize = 8 << 20;

impl Typed {
    /// Parses the command line. Exits if it is wrong, or asks for help.
    ///
    /// The description of all commands takes 3 MiB, which each of many idle processes would keep. So the most numerous
    /// never build it, and the others on a thread whose stack and heap are returned.
    pub(crate) fn parse() -> Self {
        if let Some(command) = Self::helper() {
            return Self::Cli(Box::new(Cli { address: String::new(), output: Output::Text, command }));
        }
        let parsing = std::thread::Builder::new().stack_size(PARSER_STACK_BYTES).spawn(Self::parse_here);
        let typed = match parsing {
            Ok(parsing) => parsing.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)),
            Err(_) => Self::parse_here(),
        };
        gossamer_sdk::budget::trim_heaps();
        typed
    }

    fn helper() -> Option<Command> {
        let arguments: Vec<_> = std::env::args_os().skip(1).collect();
        match arguments.as_slice() {
            [name] if name == "executor" => Some(Command::Executor),
            [name] if name == "evaluator" => Some(Command::Evaluator),
            _ => None,
        }
    }

    fn parse_here() -> Self {
        let mut command = Cli::command();
        if std::env::var_os(ADMIN).is_some_and(|value| value == "1") {
            let admin = clap::Command::new("admin")
                .about("Commands for the images of tasks")
                .subcommand_required(true);
            command = command.subcommand(Admin::augment_subcommands(admin));
        }
        command = headings::apply(command);
        let matches = command.get_matches_mut();
        let typed = match matches.subcommand() {
            Some(("admin", matches)) => Admin::from_arg_matches(matches).map(Self::Admin),
            _ => Cli::from_arg_matches(&matches).map(|cli| Self::Cli(Box::new(cli.addressed(&matches)))),
        };
        typed.unwrap_or_else(|error| error.format(&mut command).exit())
    }
}

impl Cli {
    /// Settles what `--address` means. For a sidecar it is the address of the program, so only the command line counts.
    fn addressed(mut self, matches: &clap::ArgMatches) -> Self {
        let source = matches.value_source("address");
        if let Command::Sidecar(sidecar) = &mut self.command {
            sidecar.address = (source == Some(ValueSource::CommandLine)).then(|| self.address.clone());
        } else if source == Some(ValueSource::DefaultValue) {
            self.address = crate::logins::current().unwrap_or(self.address);
        }
        self
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Output {
    Text,
    Json,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Run a whole mesh on this machine: a core and its plugins, each in a process of its own.
    Dev(Dev),
    /// Write the configuration for a private registry on this machine: a core, its first user, and an agent with
    /// plugins.
    Init(Init),
    /// Run the core and the agent of a directory that `init` has written, and stop them in order.
    Serve(Serve),
    /// Add a bundled format, or remove one.
    #[command(subcommand)]
    Format(Format),
    /// Write the settings and the login with which a client such as npm, pip or Maven uses a repository.
    Setup(Setup),
    /// Check configuration files as the programs that read them would.
    #[command(subcommand)]
    Config(Config),
    /// Remember a core's address, its certificate authority and your credentials, for all other commands.
    Login(Login),
    /// Forget what `login` has remembered of a core, and end its session.
    Logout,
    /// Show as whom you are logged in.
    Whoami,
    /// Find the repositories, packages, files, tags and digests that you may pull.
    Search(Search),
    /// List the repositories that you may pull, or what one of them stores.
    Ls(Ls),
    /// Download a stored file, or the files of a version, into the current directory.
    Get(Get),
    /// Create, list and revoke the tokens that people and robots use in place of a password.
    #[command(subcommand)]
    AccessToken(AccessToken),
    /// Run a core node from a configuration file. SIGHUP reloads the access settings, admission and the rules for joining.
    Core(Core),
    /// Run and supervise the plugin processes of this machine, or control an agent that runs.
    Agent(Agent),
    /// Make a program in any language a plugin: run it, join the mesh for it, and speak plain HTTP with it.
    Sidecar(Sidecar),
    /// Create, list and revoke tokens that let nodes join. For clients, see `access-token`.
    #[command(subcommand)]
    Token(Token),
    /// Show or rotate the mesh's certificate authority.
    #[command(subcommand)]
    Ca(Ca),
    /// Add, upgrade, remove, create, test and install plugins.
    #[command(subcommand)]
    Plugin(Plugin),
    /// Show members, plugins, routes and processes as a core sees them.
    #[command(subcommand)]
    Mesh(Mesh),
    /// Diagnose network and node problems; exits with 6 if it finds any.
    Doctor,
    /// Delete tags that no clean-up keeps and blobs that no manifest uses, while pushes go on.
    Gc(Gc),
    /// Move a registry to other storage, such as PostgreSQL and S3, while its cores keep serving.
    Migrate(Migrate),
    /// Back up a running registry and its certificate authority to a directory or bucket. Copies only new blobs.
    Backup(Backup),
    /// Restore a backup to empty storage of either kind, or one repository of it to a running core.
    Restore(Restore),
    /// Check the digest of everything in a backup or a registry; exits with 6 if something is damaged.
    Verify(Verify),
    /// Name what the registry has lost, and bring it back from a backup or an upstream; exits with 6 if some stays lost.
    Repair(Repair),
    /// Carry what 0.4.0 read from files into the catalog, and rewrite those files; exits with 6 if something is left to do.
    ///
    /// Run it as root or as the core's user, while the registry is stopped. It can be repeated.
    Upgrade(Upgrade),
    /// Make a core accept a blob store or a catalog that is not its own.
    #[command(subcommand)]
    Adopt(Adopt),
    /// Compare, try out, pin and test the plugins' routing policies.
    #[command(subcommand)]
    Policy(Policy),
    /// List, follow, replay and redrive repository events.
    #[command(subcommand)]
    Events(Events),
    /// Explain how a request was routed (`explain ID`) or would be (`explain METHOD URL`).
    ///
    /// With `--why-not PLUGIN`, explain why it does not reach that plugin.
    Explain(Explain),
    /// List, create and test drivers, the ways to run a program.
    #[command(subcommand)]
    Driver(Driver),
    /// Check a manifest, or run it here or at a compute provider.
    #[command(subcommand)]
    Manifest(Manifest),
    /// Create, check, run and deploy jobs: a transformation by a task plugin, with hooks before and after it.
    #[command(subcommand)]
    Job(Job),
    /// Upload artifacts.
    #[command(subcommand)]
    Push(Push),
    /// Mirror RPM repositories, and change the settings of others.
    #[command(subcommand)]
    Yum(Yum),
    /// Set upstreams of Python package indexes, and yank versions.
    #[command(subcommand)]
    Pypi(Pypi),
    /// Mirror trees of files from rsync and HTTP servers.
    #[command(subcommand)]
    Mirror(Mirror),
    /// Mirror OSTree repositories, and list their refs.
    #[command(subcommand)]
    Ostree(Ostree),
    /// List, configure and delete repositories of any format, promote between them, take snapshots, and keep only the last versions.
    #[command(subcommand)]
    Repo(Repo),
    /// Search and delete packages of any package format, and purge what was fetched.
    #[command(subcommand)]
    Package(Package),
    /// Copy the content of Nexus, Artifactory, a repository of packages, or any OCI registry. Run it again to continue or to catch up.
    Import(Import),
    /// Manage users and passwords.
    User(User),
    /// Manage teams: the repositories that they own, their quotas, members and robots.
    #[command(subcommand)]
    Team(Team),
    /// Manage access rules, for what teams cannot say.
    #[command(subcommand)]
    Rule(Rule),
    /// Manage webhooks, which tell other systems of every push, tag and delete.
    #[command(subcommand)]
    Webhook(Webhook),
    /// List the guards, which `repo set` and `team set` change.
    Guards,
    /// Manage the sources of advisories, and find what they affect.
    #[command(subcommand)]
    Advisories(Advisories),
    /// Refuse versions of a package by hand.
    #[command(subcommand)]
    Block(Block),
    /// Let a package pass in spite of an advisory.
    #[command(subcommand)]
    Waiver(Waiver),
    /// Show what teams and repositories store, their downloads, and the free space.
    Usage {
        /// Only this team.
        team: Option<String>,
    },
    /// Show who has published, deleted or changed what.
    Activity(Activity),
    /// Print the users, teams, rules, repository settings, webhooks, guards and plugins, without secrets, as a file for `apply`.
    Export,
    /// Make users, teams, rules, repositories, webhooks, guards and plugins match a file. If a part is invalid, nothing changes.
    Apply(Apply),
    /// Print a completion script for your shell: `source <(gossamer completions bash)`.
    Completions {
        /// The shell that will read the script.
        shell: Shell,
    },
    /// Write manual pages, one for each command.
    Man {
        /// Directory to write them to, such as `/usr/local/share/man/man1`.
        directory: PathBuf,
    },
    /// Print the version.
    Version,
    /// Evaluate policies for a core, over the socket that is standard input.
    #[command(hide = true)]
    Evaluator,
    /// Be the parent of one task of the `exec` driver, which says on standard input what to run.
    #[command(hide = true)]
    Executor,
    /// Create the Secrets of the Helm chart that are missing, as its hook.
    #[command(hide = true)]
    ChartSecrets(ChartSecrets),
}

#[derive(Debug, Args)]
pub(crate) struct Dev {
    /// Address of the registry and gateway.
    #[arg(long, default_value = "127.0.0.1:5000")]
    pub listen: gossamer_node::Address,
    /// Data directory, kept when the mesh stops. Default: `gossamer/dev` in your data directory.
    #[arg(long)]
    pub data: Option<PathBuf>,
    /// Bundled plugins to run; `--plugins ''` for none.
    #[arg(long, value_delimiter = ',', default_value = "static")]
    pub plugins: Vec<String>,
    /// Your own plugin to run, and to restart when it changes: a sidecar's manifest or its directory, a crate, which is
    /// built first, or a program. Write `NAME=PATH` for a program that does not use the SDK. May be repeated.
    #[arg(long = "plugin", value_name = "PATH")]
    pub own: Vec<String>,
    /// Instances of each plugin.
    #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(u8).range(1..=16))]
    pub instances: u8,
}

#[derive(Debug, Args)]
pub(crate) struct Core {
    /// Configuration file (TOML); `docs/reference/settings.md` documents every key.
    #[arg(long, env = "GOSSAMER_CONFIG")]
    pub config: PathBuf,
    /// File with a join token, for the first start of an additional core; `GOSSAMER_JOIN` may hold the token itself.
    #[arg(long, env = "GOSSAMER_JOIN_FILE")]
    pub join_file: Option<PathBuf>,
    /// Join without sharing the registry of the mesh's cores. Plugins that store artifacts then list them incompletely.
    #[arg(long, env = "GOSSAMER_OWN_REGISTRY", value_parser = clap::builder::BoolishValueParser::new())]
    pub own_registry: bool,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Token {
    /// Create a token that lets a node join, and print it.
    Create(TokenCreate),
    /// List the tokens that still let a node in.
    List,
    /// Let no further node join with a token. Those that have joined stay until `mesh evict`.
    Revoke {
        /// Id of the token, as `token list` shows it.
        id: String,
    },
}

#[derive(Debug, Args)]
pub(crate) struct TokenCreate {
    /// The plugin that may join with the token.
    #[arg(long, required_unless_present_any = ["core", "agent"], conflicts_with_all = ["core", "agent"])]
    pub plugin: Option<String>,
    /// Let an additional core join. Only a core that holds the root key can create such a token.
    #[arg(long, conflicts_with = "agent")]
    pub core: bool,
    /// Let an agent join, and its processes as these plugins; a trailing `*` matches any suffix.
    #[arg(long, value_name = "PLUGINS", value_delimiter = ',')]
    pub agent: Option<Vec<String>>,
    /// Media types that the plugin, or the agent's plugins, may claim; a trailing `*` matches any suffix. Bundled
    /// plugins need none.
    #[arg(long, value_delimiter = ',')]
    pub media_types: Vec<String>,
    /// How long the token is valid, such as 90s, 1h30m or 1d; at most 7d, or 366d with `--uses`.
    #[arg(long, default_value = "15m")]
    pub ttl: String,
    /// How many nodes may join with it: 1 to 1000, or `unlimited` [default: 1].
    #[arg(long)]
    pub uses: Option<String>,
}

#[derive(Clone, Copy, Debug, Subcommand)]
pub(crate) enum Ca {
    /// Show the trusted roots, the issuing certificate and the evicted nodes.
    Show,
    /// Create a new root, on the core that holds the root key. The old one stays trusted until its last certificate
    /// expires.
    Rotate,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Plugin {
    /// Have the agents run a plugin, or a new version or new settings of one. Returns when it serves.
    Add(PluginAdd),
    /// Use the canary of an added plugin for all repositories.
    Promote {
        /// Name of the plugin.
        name: String,
    },
    /// End the canary of an added plugin or, without one, go back to the version before.
    Rollback {
        /// Name of the plugin.
        name: String,
    },
    /// Show the latest that a plugin's instances have printed, on all agents.
    Logs {
        /// Name of the plugin.
        name: String,
        /// Keep showing new lines.
        #[arg(short, long)]
        follow: bool,
    },
    /// Run a bundled plugin. It joins by the token in `GOSSAMER_JOIN` or in `--join-file`.
    Run(PluginRun),
    /// Create a new plugin in Rust, Python, Go or JavaScript, ready to run.
    New(PluginNew),
    /// Test a plugin against everything that cores expect of one, in a throw-away mesh.
    Test(PluginTest),
    /// Make a stock go-plugin program a plugin of the mesh: run it and join for it.
    Bridge(PluginBridge),
    /// Call a gRPC method of a bridged program: `plugin call NAME package.Service/Method '{…}'`.
    Call(PluginCall),
    /// List the gRPC services of a bridged program.
    Services {
        /// Name of the plugin.
        name: String,
    },
    /// List the Optimus task and hook plugins installed on this machine.
    Discover(Place),
    /// Install the plugins that a configuration names, in exactly the versions that its lock file pins.
    Install(PluginInstall),
    /// Show what `install` would do, and which plugins of the mesh have another version than the lock.
    Diff(Place),
    /// Remove the plugins, older versions and downloads that the configuration does not need.
    Clean(PluginClean),
    /// List the installed plugins: version, platform, origin, and what the mesh runs.
    List(Place),
    /// Compare every installed file with what the lock pins; exits with 6 if one differs.
    Verify(PluginVerify),
    /// Publish the lock file and its plugins in the core's registry, from which `plugin sync` installs them.
    Publish(PluginShare),
    /// Install exactly what was published in the core's registry.
    Sync(PluginShare),
    /// Remove a plugin from the mesh: its routes, its pinned version and its undelivered events. Its artifacts stay. An
    /// added plugin is stopped; any other must be stopped first.
    Remove {
        /// Name of the plugin, as in `/artifacts/NAME/…`.
        name: String,
    },
}

#[derive(Debug, Args)]
pub(crate) struct PluginNew {
    /// Name of the plugin, as in `/artifacts/NAME/…`.
    pub name: String,
    /// Media type (config or artifactType) whose events the plugin receives. May be repeated.
    #[arg(long = "media-type", value_name = "TYPE")]
    pub media_types: Vec<String>,
    /// Create a package format instead of a general plugin. The code starts as a Helm chart repository.
    #[arg(long, conflicts_with = "media_types")]
    pub format: bool,
    /// Create a plugin that subscribes to events and claims nothing. The code starts by printing each event.
    #[arg(long, conflicts_with_all = ["media_types", "format"])]
    pub subscriber: bool,
    /// Language of the plugin. Rust uses the SDK; the others run behind a sidecar, and need no library.
    #[arg(long, value_enum, default_value_t = Language::Rust)]
    pub language: Language,
    /// Directory to create. Default: the name.
    #[arg(long)]
    pub path: Option<PathBuf>,
    /// Directory of the crate `gossamer-sdk`. Default: the one in the clone around this program or directory, or else
    /// a copy that is written to `vendor/gossamer`.
    #[arg(long)]
    pub sdk: Option<PathBuf>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Language {
    Rust,
    Python,
    Go,
    Node,
}

#[derive(Debug, Args)]
pub(crate) struct PluginTest {
    /// A sidecar's manifest or its directory, a crate, which is built first, a program, or the name of a bundled plugin.
    /// Without it, the test waits for you to start a plugin with the variables that it prints.
    pub program: Option<PathBuf>,
    /// Arguments of the program.
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    pub arguments: Vec<OsString>,
    /// For a package format: the list of its sample uploads. Default: `samples/uploads.json` in its directory.
    #[arg(long, value_name = "FILE")]
    pub samples: Option<PathBuf>,
    /// Name of the plugin, for a program that does not use the SDK.
    #[arg(long)]
    pub name: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct PluginRun {
    /// Name of the plugin.
    pub name: String,
    /// File that holds the join token. A token never goes on the command line.
    #[arg(long, env = "GOSSAMER_JOIN_FILE")]
    pub join_file: Option<PathBuf>,
    /// Directory of the node's key, certificate and state.
    #[arg(long, env = "GOSSAMER_DATA")]
    pub data: Option<PathBuf>,
}

#[derive(Clone, Debug, Subcommand)]
pub(crate) enum Mesh {
    /// List the members.
    Members,
    /// Evict a node: close its connections and revoke its certificate.
    Evict {
        /// Id of the node, as `mesh members` shows it.
        node: String,
    },
    /// List the plugins with their instances, versions and policies, and why any was refused.
    Plugins,
    /// Show the core's route table, and whether the other cores agree with it.
    Routes,
    /// List the processes that the agents run.
    Processes,
    /// List the agents with what each may run, and the state of the added plugins there.
    Agents,
}

#[derive(Debug, Args)]
pub(crate) struct Explain {
    /// Explain why the request does not reach this plugin: the first condition that failed.
    #[arg(long, value_name = "PLUGIN")]
    pub why_not: Option<String>,
    /// A header of the request, as for curl. May be repeated.
    #[arg(short = 'H', long = "header", value_name = "NAME: VALUE", requires = "url")]
    pub headers: Vec<String>,
    /// Who sends the request: an account, `anonymous`, `admin`, `oidc/ISSUER/SUBJECT`, `ldap/DIRECTORY/NAME`,
    /// `certificate/NAME` or `plugin/NAME`. By default you.
    #[arg(short, long, requires = "url")]
    pub user: Option<String>,
    /// A group of a user who has no account, such as `ISSUER/GROUP`, in place of those that the core knows. May be repeated.
    #[arg(long = "group", value_name = "GROUP", requires = "user")]
    pub groups: Vec<String>,
    /// The body of the request, or `@FILE`: a management call's JSON, or a manifest.
    #[arg(short, long, requires = "url")]
    pub data: Option<String>,
    /// A decision's id (the `Gossamer-Decision` header), or an HTTP method.
    pub subject: String,
    /// The URL or path to explain, after a method.
    pub url: Option<String>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Push {
    /// Upload files to a repository of the static plugin.
    Static(PushFiles),
    /// Upload packages, comps, updateinfo and modules to a repository of the yum plugin. Clients can use each as soon as
    /// its path is printed.
    Yum {
        #[command(flatten)]
        files: PushFiles,
        /// The type in `repomd.xml` of metadata that is none of those, such as `productid`.
        #[arg(long = "type", value_name = "TYPE")]
        kind: Option<String>,
    },
    /// Upload Debian packages to a repository of the apt plugin. Clients can use each as soon as its path is printed.
    Apt {
        #[command(flatten)]
        files: PushFiles,
        /// The suite that lists them.
        #[arg(long, default_value = "stable")]
        suite: String,
        /// Their component in that suite.
        #[arg(long, default_value = "main")]
        component: String,
    },
    /// Publish a directory as a version of a Go module.
    #[command(disable_version_flag = true)]
    Go {
        /// Repository: `go/shop`, or just `shop`.
        #[arg(long)]
        repo: String,
        /// The version, such as `v1.2.0`; `MODULE@VERSION` for a directory without `go.mod`.
        #[arg(long)]
        version: String,
        /// The directory that has `go.mod`.
        directory: PathBuf,
    },
    /// Upload an OSTree repository in archive mode: the objects that are missing, then the refs.
    Ostree {
        /// Repository: `ostree/os`, or just `os`.
        #[arg(long)]
        repo: String,
        /// The directory that has `config` and `objects`.
        directory: PathBuf,
    },
}

#[derive(Debug, Args)]
pub(crate) struct PushFiles {
    /// Repository: `PLUGIN/docs`, or just `docs`.
    #[arg(long)]
    pub repo: String,
    /// Files to upload; each keeps its name. The files in a directory keep their paths below it; yum and apt take its packages.
    #[arg(required = true)]
    pub files: Vec<PathBuf>,
}

#[derive(Debug, Args)]
pub(crate) struct Gc {
    /// Only list what would be deleted, and why.
    #[arg(long)]
    pub dry_run: bool,
    /// Delete even an implausibly large share of the registry.
    #[arg(long)]
    pub force: bool,
    /// Use this grace period instead of the configured one. A short one can fail pushes that are in progress.
    #[arg(long, value_name = "SECONDS")]
    pub grace_seconds: Option<u32>,
    /// Delete orphans, which are stored blobs that the catalog does not know, if they were found at least this long ago
    /// [default: 7].
    #[arg(long, value_name = "DAYS")]
    pub orphan_days: Option<u16>,
    /// Restore what the last clean-up deleted: images, packages or files.
    #[arg(long, conflicts_with_all = ["dry_run", "force", "grace_seconds", "orphan_days"])]
    pub undo: bool,
    /// Undo the last clean-up of this repository, and not the last of all.
    #[arg(requires = "undo", conflicts_with_all = ["dry_run", "force", "grace_seconds", "orphan_days"])]
    pub repository: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct Upgrade {
    /// The core's configuration, or the directory that has it as core.toml. The plugins' `NAME.json` and `NAME.env` beside
    /// it are read too.
    pub path: PathBuf,
    /// Only show what the files say. This changes nothing, and may run beside the earlier release.
    #[arg(long)]
    pub dry_run: bool,
}

#[derive(Debug, Args)]
pub(crate) struct Migrate {
    /// Configuration of the cores that have the registry now. They may run: pulls go on; pushes pause for the switch.
    #[arg(long, value_name = "FILE")]
    pub from: PathBuf,
    /// Configuration of the cores that will have the registry. None of them may run yet.
    #[arg(long, value_name = "FILE")]
    pub to: PathBuf,
}
