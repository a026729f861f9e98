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
    /// The receiver's name in lanes, dead letters and metrics. A renamed receiver counts as a new one. Example:
    /// `"bus"`.
    pub name: SinkName,
    /// The servers of one NATS cluster, separated by commas. The scheme `tls://` makes TLS mandatory. Example:
    /// `"nats://nats.example.org:4222"`.
    pub url: NatsUrl,
    /// The subject of the messages, which may contain `{mesh}`, `{action}` and `{repository}`. Each part of the
    /// repository's name becomes one token of the subject, with its dots written as `%2E`.
    #[serde(default)]
    pub subject: Template,
    /// The stream that must store the events. Without this key, any stream that takes the subject will do. Example:
    /// `"GOSSAMER"`.
    #[serde(default)]
    pub stream: Option<String>,
    /// Sends only the events of these repositories, or all if the list is empty. `*` matches one part of a name, and
    /// `**` any number of parts. Example: `["artifacts/static/**", "library/*"]`.
    #[serde(default, deserialize_with = "patterns")]
    pub repositories: Vec<RepositoryPattern>,
    /// Sends only the events of these media types, or all if the list is empty. A `*` at the end matches any rest.
    /// Example: `["application/vnd.oci.*"]`.
    #[serde(default)]
    pub media_types: Vec<MediaPattern>,
    /// How a CloudEvent is sent. With `structured`, it is one JSON document. With `binary`, its attributes are in
    /// `ce-*` headers and its data is the body.
    #[serde(default)]
    pub mode: Mode,
    /// A manifest that is larger than this is left out of the event, and the receiver has to pull it.
    #[serde(default = "manifest_bytes_max")]
    pub manifest_bytes_max: usize,
    /// How long the core waits for a connection, and for the stream to acknowledge an event.
    #[serde(default = "timeout_ms")]
    pub timeout_ms: u64,
    /// A file with the lines `user = …` and `password = …`, or with `token = …`, or with the user's JWT and nkey as
    /// `nsc` writes them. Example: `"/run/secrets/nats.creds"`.
    #[serde(default)]
    pub credentials_file: Option<PathBuf>,
    /// A PEM file with the certificate authorities to trust for the servers, in place of the system's. It makes TLS
    /// mandatory. Example: `"/etc/gossamer/nats-ca.pem"`.
    #[serde(default)]
    pub ca_file: Option<PathBuf>,
    /// A client certificate in PEM, which needs `key_file`. It makes TLS mandatory. Example:
    /// `"/etc/gossamer/nats.pem"`.
    #[serde(default)]
    pub certificate_file: Option<PathBuf>,
    /// The private key of `certificate_file`, in PEM. Example: `"/etc/gossamer/nats.key"`.
    #[serde(default)]
    pub key_file: Option<PathBuf>,
    /// With `true`, a new receiver first gets one event for everything that exists now. With `false`, it gets the whole
    /// log.
    #[serde(default)]
    pub backfill: bool,
    #[serde(default)]
    pub retry: RetryPolicy,
    /// With `false`, no events are sent for what formats keep for themselves, such as indexes.
    #[serde(default = "crate::takes_derived")]
    pub derived: bool,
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
