//! `[[nats]]`: one NATS server with JetStream, or several of one cluster.

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use async_nats::ServerAddr;
use gossamer_events::RepositoryPattern;
use serde::Deserialize;

use super::login::Login;
use crate::SinkName;
use crate::envelope::Mode;
use crate::filter::{Filter, MediaPattern, patterns};
use crate::retry::RetryPolicy;
use crate::subject::Template;
use crate::webhook::manifest_bytes_max;

/// One NATS server with JetStream, or several of one cluster.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NatsConfig {
    /// Name in lanes, cursors, dead letters and metrics. A renamed receiver counts as a new one.
    pub name: SinkName,
    /// Servers, separated by commas: `nats://host:4222`, or `tls://` to require TLS.
    pub url: NatsUrl,
    /// The subject of the messages.
    #[serde(default)]
    pub subject: Template,
    /// The stream that must store the events. None: any that takes the subject.
    #[serde(default)]
    pub stream: Option<String>,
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
    /// Timeout for connecting and for the stream's acknowledgement, in milliseconds.
    #[serde(default = "timeout_ms")]
    pub timeout_ms: u64,
    /// The lines `user = …` and `password = …`, or `token = …`, or the user's JWT and nkey as `nsc` writes them.
    #[serde(default)]
    pub credentials_file: Option<PathBuf>,
    /// Authorities for the server's certificate, instead of the system's (PEM). This or a client certificate makes TLS
    /// mandatory.
    #[serde(default)]
    pub ca_file: Option<PathBuf>,
    /// A client certificate and its key (PEM); set both or neither.
    #[serde(default)]
    pub certificate_file: Option<PathBuf>,
    #[serde(default)]
    pub key_file: Option<PathBuf>,
    /// Whether a new receiver gets one event for everything that exists now, instead of the whole log.
    #[serde(default)]
    pub backfill: bool,
    #[serde(default)]
    pub retry: RetryPolicy,
}

/// Addresses of NATS servers. Credentials are kept apart, because the client logs addresses.
#[derive(Clone, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub struct NatsUrl(Vec<ServerAddr>, Option<Login>);

fn timeout_ms() -> u64 {
    5_000
}

// === impl NatsConfig ===

impl NatsConfig {
    pub fn filter(&self) -> Filter {
        Filter { repositories: self.repositories.clone(), media_types: self.media_types.clone() }
    }

    pub fn timeout(&self) -> Duration {
        Duration::from_millis(self.timeout_ms)
    }
}

// === impl NatsUrl ===

impl NatsUrl {
    pub fn servers(&self) -> &[ServerAddr] {
        &self.0
    }

    pub(super) fn login(&self) -> Option<&Login> {
        self.1.as_ref()
    }
}

impl TryFrom<String> for NatsUrl {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let mut login = None;
        let server = |part: &str| -> Result<ServerAddr, String> {
            let part = part.trim();
            if !part.starts_with("nats://") && !part.starts_with("tls://") {
                return Err("url must begin with nats:// or tls://".to_owned());
            }
            let server: ServerAddr = part.parse().map_err(|error| format!("cannot parse url: {error}"))?;
            let Some(own) = Login::of_url(&server) else { return Ok(server) };
            if *login.get_or_insert_with(|| own.clone()) != own {
                return Err("all servers in url must have the same credentials".to_owned());
            }
            let url = server.into_inner();
            let address = format!("{}://{}", url.scheme(), &url[url::Position::BeforeHost..]);
            address.parse().map_err(|error| format!("cannot parse url: {error}"))
        };
        let servers = text.split(',').map(server).collect::<Result<_, _>>()?;
        Ok(Self(servers, login))
    }
}

impl fmt::Debug for NatsUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shown: Vec<_> = self
            .0
            .iter()
            .map(|server| format!("{}://{}:{}", server.scheme(), server.host(), server.port()))
            .collect();
        write!(f, "{:?}", shown.join(","))
    }
}
