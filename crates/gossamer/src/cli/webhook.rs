//! What can be typed after `gossamer webhook`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

#[derive(Debug, Subcommand)]
pub(crate) enum Webhook {
    /// List the webhooks. Owners see those of their teams.
    List,
    /// Show a webhook's settings, and whether its deliveries fail.
    Show {
        /// NAME, or TEAM/NAME.
        name: String,
    },
    /// Create or change a webhook. What you leave out stays as it is.
    Set(Box<WebhookSet>),
    /// Delete a webhook, with its waiting events and dead letters.
    Delete {
        /// NAME, or TEAM/NAME.
        name: String,
    },
}

#[derive(Debug, Args)]
pub(crate) struct WebhookSet {
    /// NAME for the events of all repositories, or TEAM/NAME for those of a team.
    pub name: String,
    /// Where events are posted. Another scheme, host or port needs the secret and `--allow` again.
    #[arg(long)]
    pub url: Option<String>,
    /// File with the URL, if that has a secret in its path.
    #[arg(long, value_name = "FILE", conflicts_with = "url")]
    pub url_file: Option<PathBuf>,
    /// File with the secret that signs each request, of at least 24 bytes. During a rotation, one secret a line.
    #[arg(long, value_name = "FILE")]
    pub secret_file: Option<PathBuf>,
    /// Send events without a signature.
    #[arg(long, conflicts_with = "secret_file")]
    pub unsigned: bool,
    /// Only the events of these repositories: `shop/**,npm/shop`.
    #[arg(long, value_delimiter = ',')]
    pub repositories: Option<Vec<String>>,
    /// Only the events of these media types. A `*` at the end matches any rest.
    #[arg(long, value_delimiter = ',')]
    pub media_types: Option<Vec<String>>,
    /// Whether to send events for what formats keep for themselves, such as indexes.
    #[arg(long)]
    pub derived: Option<bool>,
    /// How a CloudEvent is sent.
    #[arg(long, value_parser = ["structured", "binary"])]
    pub mode: Option<String>,
    /// Private networks in which the receiver may be: `10.1.0.0/16`. Needs `administer`.
    #[arg(long, value_delimiter = ',', value_name = "NETWORKS")]
    pub allow: Option<Vec<String>>,
    /// PEM file with the authorities to trust for the receiver, in place of the system's.
    #[arg(long, value_name = "FILE")]
    pub authority: Option<PathBuf>,
    /// How long one delivery may take, such as 30s.
    #[arg(long, value_name = "DURATION")]
    pub timeout: Option<String>,
    /// Leave a manifest out of its event if it is larger than this.
    #[arg(long, value_name = "BYTES")]
    pub manifest_bytes_max: Option<usize>,
    /// How often an event that the receiver does not accept is sent.
    #[arg(long, value_name = "NUMBER")]
    pub attempts_max: Option<u32>,
    /// The pause after the first failure, such as 1s. It grows with each further one.
    #[arg(long, value_name = "DURATION")]
    pub backoff_min: Option<String>,
    /// The longest pause between two attempts, such as 5m.
    #[arg(long, value_name = "DURATION")]
    pub backoff_max: Option<String>,
    /// What becomes of an event after its last attempt: `park` makes it a dead letter, and `hold` has later ones wait for it.
    #[arg(long, value_parser = ["park", "hold"])]
    pub then: Option<String>,
    /// Have a new webhook first get one event for everything that exists.
    #[arg(long)]
    pub backfill: bool,
    /// Settings that get their defaults again.
    #[arg(long, value_delimiter = ',', value_parser = ["repositories", "media-types", "allow", "authority", "attempts-max"])]
    pub unset: Vec<String>,
}
