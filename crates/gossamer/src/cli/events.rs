//! What can be typed after `gossamer events`.

use clap::{Args, Subcommand};

#[derive(Clone, Debug, Subcommand)]
pub(crate) enum Events {
    /// List committed events, oldest first.
    List(EventsList),
    /// Show one event with its manifest, and which plugins and sinks have received and handled it.
    Show {
        /// Sequence number of the event.
        sequence: u64,
    },
    /// Print events as they are committed; reconnects when the core restarts.
    Tail(EventsTail),
    /// Deliver events again to a plugin or sink that already had them.
    Replay(EventsReplay),
    /// Show the backlog of each plugin and sink, and what each plugin claims and subscribes to.
    Lanes {
        /// Show only this plugin or sink, with the backlog of each repository.
        #[arg(long, value_name = "NAME")]
        plugin: Option<String>,
    },
    /// Unblock a repository that is held at an event its plugin or sink rejects. The event becomes a dead letter.
    GiveUp {
        /// The plugin, or `sink:NAME`.
        #[arg(long, value_name = "NAME")]
        plugin: String,
        /// The repository, such as `npm/shop`, or one part of it as `events lanes` shows it.
        #[arg(long, value_name = "NAME")]
        repository: String,
    },
    /// Forget a retired plugin, or a sink that is no longer configured, so that the log stops keeping events for it. If
    /// it comes back, it is treated as new. Another plugin may then claim its media types.
    Forget {
        /// The plugin, or `sink:NAME`.
        name: String,
    },
    /// Verify the checksum of every event in the log; exits with 6 if one is damaged, or was dropped before it was
    /// delivered.
    Verify {
        /// Start after this sequence.
        #[arg(long, value_name = "SEQUENCE")]
        after: Option<u64>,
    },
    /// Dead letters: events that a plugin or sink rejected.
    #[command(subcommand)]
    Dead(Dead),
}

/// Which events. All given conditions must hold.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct Which {
    /// Only events for this plugin, or for a sink: `sink:NAME`.
    #[arg(long, value_name = "NAME")]
    pub plugin: Option<String>,
    /// Only events of this repository, such as `shop/app` or `npm/shop`; with `/**` at the end, also of those below it.
    #[arg(long, value_name = "NAME")]
    pub repository: Option<String>,
    /// Like --repository, but `npm/shop` means both the image and the npm repository of that name.
    #[arg(long, value_name = "NAME", conflicts_with = "repository")]
    pub name: Option<String>,
    /// Leave out what formats keep for themselves, such as indexes and settings.
    #[arg(long)]
    pub no_derived: bool,
}

#[derive(Clone, Debug, Args)]
pub(crate) struct EventsList {
    #[command(flatten)]
    pub which: Which,
    /// Only events after this sequence; with --newest, before it.
    #[arg(long, value_name = "SEQUENCE")]
    pub after: Option<u64>,
    /// Only events since this time: RFC 3339, or an age (15m, 1h30m, 1d).
    #[arg(long, value_name = "TIME")]
    pub since: Option<String>,
    /// Only events before this time.
    #[arg(long, value_name = "TIME")]
    pub until: Option<String>,
    /// List the newest first.
    #[arg(long)]
    pub newest: bool,
    /// Maximum number of results.
    #[arg(long, default_value_t = 100)]
    pub limit: usize,
}

#[derive(Clone, Debug, Args)]
pub(crate) struct EventsTail {
    #[command(flatten)]
    pub which: Which,
    /// Start after this sequence instead of now.
    #[arg(long, value_name = "SEQUENCE")]
    pub after: Option<u64>,
    /// Start at this time instead of now.
    #[arg(long, value_name = "TIME", conflicts_with = "after")]
    pub since: Option<String>,
    /// Exit after this many events.
    #[arg(long)]
    pub count: Option<u64>,
}

#[derive(Clone, Debug, Args)]
#[command(group = clap::ArgGroup::new("start").required(true).args(["from", "since"]))]
pub(crate) struct EventsReplay {
    /// The plugin, or `sink:NAME`.
    #[arg(long, value_name = "NAME")]
    pub plugin: String,
    /// Only events of this repository, such as `shop/app` or `npm/shop`; with `/**` at the end, also of those below it.
    #[arg(long, value_name = "NAME")]
    pub repository: Option<String>,
    /// Like --repository, but `npm/shop` means both the image and the npm repository of that name.
    #[arg(long, value_name = "NAME", conflicts_with = "repository")]
    pub name: Option<String>,
    /// First sequence to deliver.
    #[arg(long, value_name = "SEQUENCE")]
    pub from: Option<u64>,
    /// Deliver events since this time: RFC 3339, or an age (15m, 1h30m, 1d).
    #[arg(long, value_name = "TIME")]
    pub since: Option<String>,
    /// Last sequence to deliver.
    #[arg(long, value_name = "SEQUENCE")]
    pub through: Option<u64>,
}

#[derive(Clone, Debug, Subcommand)]
pub(crate) enum Dead {
    /// List dead letters.
    List {
        /// Only dead letters of this plugin, or of `sink:NAME`.
        #[arg(long, value_name = "NAME")]
        plugin: Option<String>,
        /// Only dead letters of this repository, such as `npm/shop`, or of one part as the list shows it.
        #[arg(long, value_name = "NAME")]
        repository: Option<String>,
        /// Maximum number of results.
        #[arg(long, default_value_t = 100)]
        limit: usize,
    },
    /// Deliver dead letters again.
    Redrive(Letters),
    /// Delete dead letters without delivering them.
    #[command(name = "delete")]
    Drop(Letters),
}

/// Which dead letters; those of all subscribers only on request.
#[derive(Clone, Debug, Args)]
#[command(group = clap::ArgGroup::new("whose").required(true).args(["plugin", "all"]))]
pub(crate) struct Letters {
    /// Dead letters of this plugin, or of `sink:NAME`.
    #[arg(long, value_name = "NAME")]
    pub plugin: Option<String>,
    /// Dead letters of all plugins and sinks.
    #[arg(long)]
    pub all: bool,
    /// Only dead letters of this repository, such as `npm/shop`, or of one part.
    #[arg(long, value_name = "NAME")]
    pub repository: Option<String>,
    /// Only the dead letter of this event.
    #[arg(long, value_name = "SEQUENCE")]
    pub sequence: Option<u64>,
}
