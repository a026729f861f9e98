//! `[[webhooks]]`: one receiver of events over HTTP.

use std::fmt;
use std::path::PathBuf;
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
    /// Name in lanes, cursors, dead letters and metrics. A renamed receiver counts as a new one.
    pub name: SinkName,
    /// Where events are posted. Use `https` unless the network is trusted.
    pub url: WebhookUrl,
    /// The signing secret; during a rotation, one per line. Read for each delivery.
    pub secret_file: PathBuf,
    /// Only events of these repositories; empty for all.
    #[serde(default, deserialize_with = "patterns")]
    pub repositories: Vec<RepositoryPattern>,
    /// Only events of these media types; empty for all.
    #[serde(default)]
    pub media_types: Vec<MediaPattern>,
    /// How a CloudEvent is laid out.
    #[serde(default)]
    pub mode: Mode,
    /// Larger manifests are left out of the event, in bytes; the receiver pulls them.
    #[serde(default = "manifest_bytes_max")]
    pub manifest_bytes_max: usize,
    /// Time from connecting to the response headers, in milliseconds.
    #[serde(default = "timeout_ms")]
    pub timeout_ms: u64,
    /// Networks that may be reached although they are not public.
    #[serde(default)]
    pub allow: Vec<Network>,
    /// Authorities for the receiver's certificate, instead of the system's (PEM).
    #[serde(default)]
    pub ca_file: Option<PathBuf>,
    /// Whether a new receiver gets one event for everything that exists now, instead of the whole log.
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
            return Err("url must not hold credentials; requests are signed with secret_file".to_owned());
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
