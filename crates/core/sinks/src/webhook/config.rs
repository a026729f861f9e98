//! The settings of one receiver of events over HTTP.

use std::fmt;
use std::time::Duration;

use gossamer_egress::Network;
use gossamer_events::RepositoryPattern;
use serde::Deserialize;
use url::Url;

use crate::SinkName;
use crate::envelope::Mode;
use crate::filter::{Filter, MediaPattern, patterns};
use crate::retry::RetryPolicy;

/// One receiver of events over HTTP.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct WebhookConfig {
    /// The receiver's name in lanes, dead letters and metrics. A renamed receiver counts as a new one.
    pub name: SinkName,
    /// The URL to which events are posted, without credentials. Use https unless you trust the network.
    pub url: WebhookUrl,
    /// Sends only the events of these repositories, or all if the list is empty. `*` matches one part of a name, and
    /// `**` any number of parts.
    #[serde(default, deserialize_with = "patterns")]
    pub repositories: Vec<RepositoryPattern>,
    /// Sends only the events of these media types, or all if the list is empty. A `*` at the end matches any rest.
    #[serde(default)]
    pub media_types: Vec<MediaPattern>,
    /// How a CloudEvent is sent. With `structured`, it is one JSON document. With `binary`, its attributes are in
    /// `ce-*` headers and its data is the body.
    #[serde(default)]
    pub mode: Mode,
    /// A manifest that is larger than this is left out of the event, and the receiver has to pull it.
    #[serde(default = "manifest_bytes_max")]
    pub manifest_bytes_max: usize,
    /// How long one delivery may take, from connecting to the headers of the answer.
    #[serde(default = "timeout_ms")]
    pub timeout_ms: u64,
    /// Private networks that the webhook may reach.
    #[serde(default)]
    pub allow: Vec<Network>,
    /// With `true`, a new receiver first gets one event for everything that exists now. With `false`, it gets the whole
    /// log.
    #[serde(default)]
    pub backfill: bool,
    #[serde(default)]
    pub retry: RetryPolicy,
}

/// A URL that events can be posted to: `http` or `https`, with a host, without credentials or a fragment.
#[derive(Clone, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub struct WebhookUrl(Url);

/// 256 KiB: a common limit of receivers.
pub(crate) fn manifest_bytes_max() -> usize {
    256 * 1024
}

fn timeout_ms() -> u64 {
    10_000
}

// === impl WebhookConfig ===

impl WebhookConfig {
    pub fn filter(&self) -> Filter {
        Filter { repositories: self.repositories.clone(), media_types: self.media_types.clone() }
    }

    pub fn timeout(&self) -> Duration {
        Duration::from_millis(self.timeout_ms)
    }
}

// === impl WebhookUrl ===

impl WebhookUrl {
    pub fn as_url(&self) -> &Url {
        &self.0
    }
}

impl TryFrom<String> for WebhookUrl {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let url: Url = text.parse().map_err(|error| format!("cannot parse url: {error}"))?;
        if !matches!(url.scheme(), "http" | "https") || !url.has_host() {
            return Err("url must begin with https:// or http:// and name a host".to_owned());
        }
        if !url.username().is_empty() || url.password().is_some() {
            return Err("url must not hold credentials; requests are signed with the secret".to_owned());
        }
        if url.fragment().is_some() {
            return Err("url must not have a fragment".to_owned());
        }
        Ok(Self(url))
    }
}

/// Without the query, which may hold a secret.
impl fmt::Debug for WebhookUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut shown = self.0.clone();
        shown.set_query(None);
        write!(f, "\"{shown}\"")
    }
}
