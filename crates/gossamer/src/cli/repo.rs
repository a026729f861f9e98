//! What can be typed after `gossamer repo`.

use std::path::PathBuf;

use clap::{ArgGroup, Args, Subcommand};
use gossamer_server::api::{Origins, Period};

use super::GuardFlags;

#[derive(Clone, Debug, Subcommand)]
pub(crate) enum Repo {
    /// Create an empty repository. A first upload or `repo set` does that too.
    Create {
        /// The repository, with its format: `npm/shop`.
        repository: String,
    },
    /// List the names of the repositories that you may pull. `gossamer ls` shows more.
    List {
        /// Only repositories whose names contain these words.
        words: Vec<String>,
    },
    /// Delete a repository with everything in it, an image, or one tag. Repositories below its name stay.
    Delete {
        /// The repository, as `gossamer ls` shows it: `shop/app`, `yum/testing`. Or a tag: `shop/app:1`. Or an image with
        /// all its tags, platforms and signatures: `shop/app@sha256:...`.
        repository: String,
        /// Do not ask for confirmation. Needed without a terminal.
        #[arg(long, short)]
        yes: bool,
        /// Drop it at once, also if it is deleted already, so that nobody can bring it back. The last tag takes its image along.
        #[arg(long)]
        forever: bool,
    },
    /// List what users and rules have deleted, or bring it back with its signatures.
    Undo {
        /// The repository, also a deleted one: `npm/shop`, `shop/app`.
        repository: String,
        /// What to bring back: packages (`NAME[@VERSION]`), files, tags or digests. `*` and `?` are wildcards.
        names: Vec<String>,
    },
    /// Change a repository's upstream with its login, its members, readers, reserved names, minimum age, immutable tags, hosts, options or guard.
    Set(Box<RepoSet>),
    /// Show what `repo set` changes.
    #[command(name = "show")]
    Settings {
        /// The repository, with its format: `npm/shop`. Or one of images, or the prefix of a cache for images: `hub`.
        repository: String,
    },
    /// Add the files or images of one repository to another of the same format, with their signatures. No bytes are copied.
    Promote(RepoPromote),
    /// Make a copy of a repository as it is now. The copy never changes.
    Snapshot {
        /// The source, with its plugin: `yum/stable`. Or a repository of images: `shop/app`.
        from: String,
        /// The new repository: `yum/stable-2026-q1`.
        to: String,
        /// Leave out what the repository has fetched from its upstream.
        #[arg(long)]
        without_fetched: bool,
        /// Take along what it has fetched. This is the default.
        #[arg(long, conflicts_with = "without_fetched")]
        fetched: bool,
    },
    /// Delete a snapshot with everything in it.
    DeleteSnapshot {
        /// The snapshot, with its plugin: `yum/stable-2026-q1`. Or one of images: `shop/app-2026`.
        repository: String,
    },
    /// Show or set what a repository keeps. The rest is deleted, now and later.
    ///
    /// A version stays if any part of the rule keeps it. Each call replaces the whole rule.
    Keep(RepoKeep),
}

#[derive(Clone, Debug, Args)]
pub(crate) struct RepoPromote {
    /// The source, with its plugin: `yum/testing`. Or a repository of images: `shop/app`.
    pub from: String,
    /// The target: `yum/stable`.
    pub to: String,
    /// Only these packages (`NAME[@VERSION]`), tags or files; `*`, `?` and `[a-c]` match as in a shell, `**` also a slash, and `[[]` a bracket.
    pub names: Vec<String>,
    /// Replace files, tags and signatures of the target that have other content.
    #[arg(long)]
    pub force: bool,
    /// Delete the refs of an OSTree target that the source lacks.
    #[arg(long, conflicts_with = "names")]
    pub allow_deletions: bool,
    /// Promote the rest if the target cannot get something, such as a version that its clean-up would delete.
    #[arg(long)]
    pub allow_incomplete: bool,
    /// Check and count, but change nothing.
    #[arg(long)]
    pub dry_run: bool,
}

#[derive(Clone, Debug, Args)]
#[command(group(ArgGroup::new("rule").multiple(true)))]
pub(crate) struct RepoKeep {
    /// The repository: `yum/nightly`, `shop/web`, or a cache of images. Or all without a rule of their own that match a
    /// pattern, `shop/**`, that a team owns, `team:shop`, or that have images, `images:**`.
    pub repository: String,
    /// How many images, or versions of each package, to keep; 0 alone for all.
    #[arg(group = "rule")]
    pub versions: Option<u32>,
    /// Keep this many pre-releases. Without VERSIONS, all releases stay.
    #[arg(long, group = "rule", value_name = "NUMBER")]
    pub pre_releases: Option<u32>,
    /// Delete only what was stored longer ago than this, such as `30d`.
    #[arg(long, group = "rule", value_name = "DURATION")]
    pub older_than: Option<Period>,
    /// Delete only what was neither downloaded nor stored for this long, such as `90d`.
    #[arg(long, group = "rule", value_name = "DURATION")]
    pub unused_for: Option<Period>,
    /// Keep the tags, versions, packages or files that match, such as `v*`, `ui@1.*` or `ui@>=1.0.0 <2.0.0`. May be
    /// repeated.
    #[arg(long, group = "rule", value_name = "PATTERN")]
    pub protect: Vec<String>,
    /// Also delete the images that have been without a tag and unused for this long, such as `7d`.
    #[arg(long, group = "rule", value_name = "DURATION")]
    pub untagged_for: Option<Period>,
    /// Delete only `own` versions, which were published here, only `fetched` ones, or `both`.
    #[arg(long, group = "rule", value_name = "ORIGIN")]
    pub only: Option<Origins>,
    /// Only list what would be deleted.
    #[arg(long, requires = "rule")]
    pub dry_run: bool,
    /// Do not ask before deleting.
    #[arg(long, requires = "rule")]
    pub yes: bool,
}

#[derive(Clone, Debug, Args)]
#[command(group(ArgGroup::new("lists").multiple(true)))]
pub(crate) struct RepoSet {
    /// The repository, with its format: `npm/shop`. Or one of images, or the prefix of a cache or a group for images: `hub`. For a
    /// guard, readers or immutable tags also a pattern: `prod/**`, or `**` for the whole registry.
    pub repository: String,
    /// Where the packages or images come from that the repository does not have. yum, ostree and mirror copy all of it.
    #[arg(long, value_name = "URL", conflicts_with = "remove")]
    pub upstream: Option<String>,
    /// Use no upstream any longer.
    #[arg(long, conflicts_with = "upstream")]
    pub no_upstream: bool,
    /// Keep what was fetched, because the new upstream is a mirror of the old one.
    #[arg(long, requires = "upstream")]
    pub keep_cache: bool,
    /// Serve only what is stored, and do not ask the upstream.
    #[arg(long, conflicts_with_all = ["online", "no_upstream", "remove"])]
    pub offline: bool,
    /// Ask the upstream again.
    #[arg(long, conflicts_with = "remove")]
    pub online: bool,
    /// Accept this file of the upstream although its checksum there is wrong. May be repeated.
    #[arg(long, value_name = "PATH", group = "lists")]
    pub checksum_exception: Vec<String>,
    /// List this stored version again, which the upstream has withdrawn. May be repeated.
    #[arg(long, value_name = "NAME[@VERSION]", group = "lists")]
    pub relist: Vec<String>,
    /// For static: fetch the files again that match this pattern, such as `*/latest.json`. May be repeated.
    #[arg(long, value_name = "PATTERN", group = "lists")]
    pub changing: Vec<String>,
    /// Make this a group that also serves this repository of the same format, or only the names that match, which no other
    /// upstream then supplies. A member keeps its patterns until you give others, such as `*`. May be repeated.
    #[arg(long, value_name = "REPOSITORY[=PATTERN,...]", group = "lists")]
    pub include: Vec<String>,
    /// Serve these names from this member if several have published them or have an upstream, or if their source has left
    /// the group. May be repeated.
    #[arg(long, value_name = "MEMBER=PATTERN,...", group = "lists")]
    pub assign: Vec<String>,
    /// Pass the group's uploads to this member.
    #[arg(long, value_name = "MEMBER", conflicts_with = "no_upload_to")]
    pub upload_to: Option<String>,
    /// Store uploads in the group itself again.
    #[arg(long)]
    pub no_upload_to: bool,
    /// What to do with an upload that would hide versions which were served from an upstream.
    #[arg(long, value_name = "ACTION", value_parser = ["warn", "refuse"], conflicts_with = "remove")]
    pub hiding_uploads: Option<String>,
    /// Never ask the upstream for this name, or pattern such as `@acme/*`. May be repeated.
    #[arg(long, value_name = "NAME", group = "lists")]
    pub reserve: Vec<String>,
    /// Let this local package also show the upstream's other versions. May be repeated.
    #[arg(long, value_name = "NAME", group = "lists")]
    pub merge: Vec<String>,
    /// Withhold versions of the upstream that are younger than this, such as 3d; 0 withholds none. In a cache for images,
    /// a tag that moves stays at the stored image for that long.
    #[arg(long, value_name = "DURATION", conflicts_with = "remove")]
    pub minimum_age: Option<String>,
    /// Do not withhold this package or version, or for images this `NAME[:TAG]`. May be repeated.
    #[arg(long, value_name = "NAME[@VERSION]", group = "lists")]
    pub age_exception: Vec<String>,
    /// How long an index of the upstream is used before it is asked for again, such as 5m. For yum, ostree and
    /// mirror, the time between syncs; 0 for none.
    #[arg(long, value_name = "DURATION", conflicts_with = "remove")]
    pub refresh: Option<String>,
    /// For images: let nobody move or delete the tags that match, such as `v*`. May be repeated.
    #[arg(long, value_name = "PATTERN", group = "lists")]
    pub immutable: Vec<String>,
    /// For images: serve the names below this one without it at this host name or port. Only for administrators. May be repeated.
    #[arg(long, value_name = "[NAME][:PORT]", group = "lists")]
    pub host: Vec<String>,
    /// One of the format's own settings, or of a cache for images. May be repeated.
    #[arg(long, value_name = "KEY=VALUE", group = "lists")]
    pub option: Vec<String>,
    /// For mirror: `--upstream`, `--no-upstream` and the options of a source are for the upstream that goes below this
    /// directory. The others stay.
    #[arg(long, value_name = "DIRECTORY")]
    pub destination: Option<String>,
    /// For yum, ostree and mirror: make a mirror although there is content, which its first sync deletes if the upstream lacks it.
    /// Also moves a mirror to the root of a server, and replaces settings that cannot be read.
    #[arg(long)]
    pub force: bool,
    /// Remove the given names from their lists instead of adding them, and reset each `--option KEY` to its default.
    #[arg(long, requires = "lists")]
    pub remove: bool,
    #[command(flatten)]
    pub access: Box<RepoAccess>,
    #[command(flatten)]
    pub guard: Box<GuardFlags>,
}

// The settings that the core keeps, also for a format's repository.
#[derive(Clone, Debug, Default, PartialEq, Args)]
pub(crate) struct RepoAccess {
    /// Also let these pull: `anonymous`, `authenticated`, a team as `team/shop`, or a principal such as `group/dev`. May be repeated.
    #[arg(long, value_name = "PRINCIPAL", group = "lists", value_delimiter = ',')]
    pub readers: Vec<String>,
    /// The login, certificates and networks of this command are for this other server, to which the upstream leads.
    #[arg(long, value_name = "URL")]
    pub login_for: Option<String>,
    /// Log in to the upstream as this user.
    #[arg(long, value_name = "NAME", requires = "upstream_password_file")]
    pub upstream_user: Option<String>,
    /// A file with that user's password; `-` for standard input.
    #[arg(long, value_name = "FILE", conflicts_with = "remove")]
    pub upstream_password_file: Option<PathBuf>,
    /// A file with a bearer token for the upstream; `-` for standard input.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["upstream_password_file", "upstream_user", "remove"])]
    pub upstream_token_file: Option<PathBuf>,
    /// A client certificate for the upstream, in PEM.
    #[arg(long, value_name = "FILE", requires = "upstream_key")]
    pub upstream_certificate: Option<PathBuf>,
    /// The private key of that certificate, in PEM.
    #[arg(long, value_name = "FILE", conflicts_with = "remove")]
    pub upstream_key: Option<PathBuf>,
    /// Remove the upstream's login and client certificate.
    #[arg(long)]
    pub no_upstream_login: bool,
    /// Certificate authorities to trust for the upstream, in PEM.
    #[arg(long, value_name = "FILE", conflicts_with = "remove")]
    pub upstream_authority: Option<PathBuf>,
    /// Remove those authorities.
    #[arg(long, conflicts_with = "upstream_authority")]
    pub no_upstream_authority: bool,
    /// Let the upstream be in this private network, such as 10.1.0.0/16. Only for administrators. May be repeated.
    #[arg(long, value_name = "NETWORK", group = "lists", value_delimiter = ',')]
    pub upstream_allow: Vec<String>,
}

impl RepoSet {
    /// Whether it names a setting that images do not have.
    pub(crate) fn is_only_for_packages(&self) -> bool {
        let lists = [&self.merge, &self.checksum_exception, &self.relist, &self.changing];
        self.keep_cache || lists.iter().any(|list| !list.is_empty())
    }

    pub(crate) fn is_only_for_images(&self) -> bool {
        !self.immutable.is_empty() || !self.host.is_empty()
    }

    /// Whether it means the format's repository, where images have the same name and settings.
    pub(crate) fn is_about_packages(&self) -> bool {
        let lists = [&self.reserve, &self.age_exception, &self.include, &self.assign];
        let has_flag = self.is_only_for_packages() || self.offline || self.online || self.no_upload_to;
        let values = [&self.minimum_age, &self.upload_to, &self.hiding_uploads];
        has_flag || values.iter().any(|value| value.is_some()) || lists.iter().any(|list| !list.is_empty())
    }

    /// Apart from its guard.
    pub(crate) fn is_empty(&self) -> bool {
        self.immutable.is_empty() && self.access.readers.is_empty() && self.suits_pattern()
    }

    /// Whether it names no more than a guard, readers and immutable tags.
    pub(crate) fn suits_pattern(&self) -> bool {
        let has_upstream = self.no_upstream || self.upstream.is_some() || self.refresh.is_some();
        let is_for_mirror = self.force || self.destination.is_some();
        let has_list = !self.option.is_empty() || !self.host.is_empty();
        !has_upstream
            && !is_for_mirror
            && !has_list
            && !self.is_about_packages()
            && !self.access.is_about_upstream()
    }
}

impl RepoAccess {
    pub(crate) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    pub(crate) fn is_about_upstream(&self) -> bool {
        !Self { readers: Vec::new(), ..self.clone() }.is_empty()
    }
}
