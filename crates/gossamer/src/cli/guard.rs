//! What can be typed after `gossamer advisories`, `block` and `waiver`, and the flags that set a guard.

use std::path::PathBuf;

use clap::{Args, Subcommand};

const HEADING: &str = "Guard";

// The command that has these needs a group `lists`, and a flag `--remove`.
#[derive(Clone, Debug, Default, PartialEq, Args)]
pub(crate) struct GuardFlags {
    /// Refuse public packages and images that have a vulnerability of this severity or a higher one. May be repeated.
    #[arg(long, value_name = "SEVERITY", group = "lists", value_delimiter = ',', help_heading = HEADING)]
    #[arg(value_parser = ["malware", "critical", "high", "medium", "low", "unrated"])]
    pub refuse: Vec<String>,
    /// Let `--refuse` spare the vulnerabilities for which no fix is known. Malware and blocks are never spared.
    #[arg(long, group = "lists", help_heading = HEADING)]
    pub only_fixed: bool,
    /// For a team or the registry: let `--refuse` leave images out. Without this, it needs a `--scanner`.
    #[arg(long, group = "lists", help_heading = HEADING)]
    pub only_packages: bool,
    /// Leave the upstream's refused versions out of indexes, so that a range resolves to another version.
    #[arg(long, group = "lists", help_heading = HEADING)]
    pub hide_refused: bool,
    /// For apt, yum, helm and your own formats: apply the advisories of this ecosystem, such as `Debian:12`, or `none`.
    #[arg(long, value_name = "NAME", group = "lists", help_heading = HEADING)]
    pub ecosystem: Vec<String>,
    /// Apply advisories also to what was published here, such as public packages that you have imported.
    #[arg(long, group = "lists", help_heading = HEADING)]
    pub also_published: bool,
    /// Refuse images unless cosign has signed them with this public key, or with another one that is named so.
    #[arg(long, value_name = "FILE", group = "lists", help_heading = HEADING)]
    pub require_signature: Vec<PathBuf>,
    /// The public key of the scanner whose reports `--refuse` reads for images.
    #[arg(long, value_name = "FILE", group = "lists", help_heading = HEADING)]
    pub scanner: Vec<PathBuf>,
    /// Only report what this command's `--refuse` and `--require-signature` would refuse. Without those, the whole guard
    /// only reports, except that its blocks still refuse.
    #[arg(long, conflicts_with_all = ["enforce", "remove"], help_heading = HEADING)]
    pub report_only: bool,
    /// Refuse all that the guard only reports so far.
    #[arg(long, conflicts_with = "remove", help_heading = HEADING)]
    pub enforce: bool,
    /// Remove all that the flags above have set before. Blocks and waivers stay.
    #[arg(long, conflicts_with = "remove", help_heading = HEADING)]
    pub no_guard: bool,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Advisories {
    /// Read a source of OSV's files, and keep it in sync. A source that has this name already is replaced.
    Add {
        /// A name for the source, such as `osv`.
        name: String,
        /// A URL, or a directory on the machine of the plugin `advisories`.
        location: String,
        /// Also read this ecosystem, such as `Debian`, besides those of the languages. May be repeated.
        #[arg(long, value_name = "NAME", value_delimiter = ',')]
        ecosystem: Vec<String>,
        /// The time between two syncs.
        #[arg(long, value_name = "DURATION", default_value = "15m")]
        every: String,
        /// Let the URL be in this private network, such as 10.1.0.0/16. May be repeated.
        #[arg(long, value_name = "NETWORK", value_delimiter = ',')]
        allow: Vec<String>,
        /// For your own records: they add to other sources, and never count as all that is known of an ecosystem.
        #[arg(long)]
        supplement: bool,
    },
    /// Fetch the news now.
    Sync {
        /// Only of this source.
        name: Option<String>,
    },
    /// List the sources, with their numbers of advisories and their last sync.
    List,
    /// Remove a source with its advisories.
    Remove {
        /// Name of the source.
        name: String,
    },
    /// List the stored versions and images that have a vulnerability or are refused, with their last download.
    Affected {
        /// Only those with this advisory, by its id or an alias.
        advisory: Option<String>,
        #[command(flatten)]
        scope: GuardScope,
    },
}

#[derive(Debug, Args)]
pub(crate) struct GuardScope {
    /// For this repository or pattern, in place of the whole registry.
    #[arg(long, value_name = "REPOSITORY", conflicts_with = "team")]
    pub repo: Option<String>,
    /// For this team's repositories, in place of the whole registry.
    #[arg(long)]
    pub team: Option<String>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Block {
    /// Refuse versions of a package, or images, whether they were fetched or published here.
    Add {
        #[command(flatten)]
        target: BlockTarget,
        /// Why. Clients show it.
        #[arg(long)]
        reason: String,
    },
    /// Lift a block.
    Remove(BlockTarget),
    /// List the blocks of the guards that you may see.
    List,
}

#[derive(Debug, Args)]
pub(crate) struct BlockTarget {
    /// The format, such as `npm`, or `image`.
    pub format: String,
    /// `NAME` for all versions, `NAME@1.2.3`, or a range such as `NAME@>=1.0.0 <1.3.0`. A name may have `*`, as in `@evil/*`.
    /// For images `NAME`, `NAME:TAG` or `NAME@DIGEST`.
    pub package: String,
    #[command(flatten)]
    pub scope: GuardScope,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Waiver {
    /// Let a package or an image pass for a while in spite of one advisory.
    Add {
        #[command(flatten)]
        target: WaiverTarget,
        /// Why that is acceptable.
        #[arg(long)]
        reason: String,
        /// When it ends: after a day such as 2027-03-31 in UTC, or after a duration such as 30d.
        #[arg(long, value_name = "END")]
        until: String,
    },
    /// End a waiver now.
    Remove(WaiverTarget),
    /// List the waivers of the guards that you may see.
    List,
}

#[derive(Debug, Args)]
pub(crate) struct WaiverTarget {
    /// The format, such as `npm`, or `image`.
    pub format: String,
    /// `NAME` for all versions, or `NAME@VERSION` as the refusal spells it. For images, `REPOSITORY[@DIGEST]`. A name may have `*`.
    pub package: String,
    /// The advisory's id, or an alias.
    pub advisory: String,
    #[command(flatten)]
    pub scope: GuardScope,
}

impl GuardFlags {
    pub(crate) fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}
