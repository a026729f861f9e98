//! The configuration of a core, `config/core.toml`, key by key.

mod file;
mod paths;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use gossamer_oci::{Digest, MediaType, PluginName};
use gossamer_policy::Mount;
use gossamer_wire::MeshName;
use semver::Version;
use serde::Deserialize;

use crate::directory::Conflicts;
use crate::http::v2;
use crate::issuer::{Lifetimes, OverlapTooShort};
use crate::{access, decisions, listeners, proxy};

pub use crate::gateway::BlobAnswers;
pub use file::{Additions, Ca, ConfigFile, Names};

/// The configuration of a core. Every table except the top level may be omitted.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Config {
    /// The mesh that this core starts or belongs to; the trust domain of every certificate.
    pub mesh: MeshName,
    /// The directory for keys, registry and caches. One core per directory.
    pub data: PathBuf,
    /// The token with which an additional core joins at its first start. Without one, a core starts its own mesh.
    #[serde(default)]
    pub join_file: Option<PathBuf>,
    /// How long the certificates that this core issues are valid. Each is renewed at half of that.
    #[serde(default = "default_certificate_seconds")]
    pub certificate_seconds: u64,
    /// How long a rotated root is trusted alongside the next one. By default a week and twice `certificate_seconds`.
    #[serde(default)]
    pub root_overlap_seconds: Option<u64>,
    /// The address for clients: HTTP/1.1 and HTTP/2, without TLS unless `tls` is set.
    #[serde(default = "default_listen")]
    pub listen: SocketAddr,
    /// The address for plugins, over mutual TLS.
    #[serde(default = "default_mesh_listen")]
    pub mesh_listen: SocketAddr,
    /// How plugins reach `mesh_listen`, if that differs from the bound address.
    #[serde(default)]
    pub mesh_advertise: Option<SocketAddr>,
    #[serde(default)]
    pub cluster: Cluster,
    /// TLS for clients, and their certificates.
    #[serde(default)]
    pub tls: listeners::tls::Config,
    #[serde(default)]
    pub access: access::Config,
    #[serde(default)]
    pub gateway: Gateway,
    #[serde(default)]
    pub decisions: decisions::Config,
    #[serde(default)]
    pub policies: Policies,
    #[serde(default)]
    pub registry: Registry,
    #[serde(default)]
    pub delivery: gossamer_events::delivery::Config,
    #[serde(default)]
    pub retention: crate::fanout::retention::Config,
    #[serde(default)]
    pub proxy: proxy::Config,
    #[serde(default)]
    pub connections: listeners::Config,
    /// Webhooks that receive events, outside the mesh.
    #[serde(default)]
    pub webhooks: Vec<gossamer_sinks::WebhookConfig>,
    /// NATS servers that receive events.
    #[serde(default)]
    pub nats: Vec<gossamer_sinks::NatsConfig>,
    /// How long requests may take to finish once the core is told to stop.
    #[serde(default = "default_grace_ms")]
    pub grace_ms: u64,
}

/// The `[cluster]` table: gossip, calls and joining, over QUIC.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Cluster {
    /// The UDP address to bind.
    pub listen: SocketAddr,
    /// How other nodes reach it, if that differs from the bound address.
    pub advertise: Option<SocketAddr>,
    /// Members to contact at start, in addition to the members known from the last run.
    pub seeds: Vec<SocketAddr>,
    /// The timing of the protocol.
    pub tuning: gossamer_cluster::Tuning,
}

/// The `[gateway]` table: how artifact requests are answered.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Gateway {
    /// Whether a blob is sent from the artifact's own URL, or by a 307 to its location under `/v2`.
    pub blobs: BlobAnswers,
    /// Additional hosts and paths that lead to a plugin, besides `/artifacts/<plugin>/`.
    pub mounts: Vec<Mount>,
    /// Plugins that are pinned to one version, even if newer ones are announced.
    pub pins: BTreeMap<PluginName, Version>,
    /// What happens to an announcement that claims a media type which another plugin was given first. Must be the same
    /// on all cores.
    pub conflicts: Conflicts,
    /// Media types that belong to a plugin, whichever plugin claimed them first. Must be the same on all cores.
    pub claims: BTreeMap<MediaType, PluginName>,
}

/// The `[policies]` table: how the policies of plugins are evaluated.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Policies {
    /// The program that evaluates untrusted policies, and its arguments. By default the `evaluator` command of this
    /// executable.
    pub evaluator: Vec<String>,
    /// Digests of policies that may run in this process. `gossamer core` adds those of the bundled plugins.
    pub trusted: Vec<Digest>,
    /// The resource limits of policies.
    pub tuning: gossamer_policy::Tuning,
}

/// The `[registry]` table.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Registry {
    /// The limits of the registry.
    pub limits: gossamer_registry::Limits,
    /// Accept manifests that refer to blobs or manifests which the repository does not have.
    pub sparse: bool,
    /// Whether blobs, manifests and tags can be deleted; if not, deletes are answered 405 for everyone.
    pub deletes: bool,
    /// The smallest chunk that clients are asked to send, in bytes.
    pub chunk_bytes_min: Option<u64>,
    /// How many bytes of a refused request's body are read, so that the client receives the response.
    pub refused_bytes_max: u64,
    /// How long the client may take to send them.
    pub refused_ms_max: u64,
    /// The catalog that several cores share; an embedded one if not set.
    pub postgres: Option<gossamer_registry::SharedCatalog>,
    /// The bucket that stores blobs; files if not set.
    pub objects: Option<gossamer_registry::ObjectsConfig>,
    /// What is garbage-collected, and which tags are kept.
    pub collection: gossamer_registry::CollectionPolicy,
    /// How much repositories may hold.
    pub quotas: Vec<gossamer_registry::Quota>,
    /// How often garbage is collected; 0 for never.
    pub collect_seconds: u64,
    /// How often every blob is hashed again; 0 for never.
    pub scrub_seconds: u64,
    /// How many bytes per second are read for that.
    pub scrub_bytes_per_second: u64,
}

/// Why a configuration cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    #[error("cannot read {path}")]
    Read { path: PathBuf, source: std::io::Error },
    #[error("cannot parse {path}")]
    Parse { path: PathBuf, source: toml::de::Error },
}

fn read<T>(path: &Path, parse: fn(&str) -> Result<T, toml::de::Error>) -> Result<T, ConfigError> {
    let text = gossamer_disk::text::read(path)
        .map_err(|source| ConfigError::Read { path: path.to_owned(), source })?;
    parse(&text).map_err(|source| ConfigError::Parse { path: path.to_owned(), source })
}

fn quoting(text: &str, mut error: toml::de::Error) -> toml::de::Error {
    error.set_input(Some(&text.split('\n').map(without_secrets).collect::<Vec<_>>().join("\n")));
    error
}

/// An error quotes its line, which may hold a password or a key. Keeps the length, so that positions still fit.
fn without_secrets(line: &str) -> String {
    let may_be_secret = ["@", "password", "secret", "_key", "token"].iter().any(|word| line.contains(word));
    let (shown, hidden) =
        line.split_at(line.find(['"', '\'']).filter(|_| may_be_secret).unwrap_or(line.len()));
    shown.to_owned() + &"*".repeat(hidden.len())
}

// === impl Config ===

impl Config {
    /// A core on loopback ports that the kernel chooses, with defaults for everything else.
    pub fn local(mesh: MeshName, data: impl Into<PathBuf>) -> Self {
        let any_port = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 0);
        Self {
            mesh,
            data: data.into(),
            join_file: None,
            certificate_seconds: default_certificate_seconds(),
            root_overlap_seconds: None,
            listen: any_port,
            mesh_listen: any_port,
            mesh_advertise: None,
            cluster: Cluster { listen: any_port, ..Cluster::default() },
            tls: listeners::tls::Config::default(),
            access: access::Config::default(),
            gateway: Gateway::default(),
            decisions: decisions::Config::default(),
            policies: Policies::default(),
            registry: Registry::default(),
            delivery: gossamer_events::delivery::Config::default(),
            retention: crate::fanout::retention::Config::default(),
            proxy: proxy::Config::default(),
            connections: listeners::Config::default(),
            webhooks: Vec::new(),
            nats: Vec::new(),
            grace_ms: default_grace_ms(),
        }
    }

    /// Reads a TOML file. The keys of [`Additions`] are refused: [`ConfigFile`] reads those, too.
    pub fn read(path: &Path) -> Result<Self, ConfigError> {
        read(path, Self::parse)
    }

    /// Reads TOML.
    pub fn parse(text: &str) -> Result<Self, toml::de::Error> {
        toml::from_str(text).map_err(|error| quoting(text, error))
    }

    /// Returns how long the certificates of this core are valid, and how long two roots are trusted side by side.
    pub fn lifetimes(&self) -> Result<Lifetimes, OverlapTooShort> {
        let lifetimes = Lifetimes::of(Duration::from_secs(self.certificate_seconds));
        match self.root_overlap_seconds {
            Some(seconds) => lifetimes.with_overlap(Duration::from_secs(seconds)),
            None => Ok(lifetimes),
        }
    }

    /// How long requests may take to finish once the core is told to stop.
    pub fn grace(&self) -> Duration {
        Duration::from_millis(self.grace_ms)
    }
}

// === defaults ===

impl Default for Cluster {
    fn default() -> Self {
        Self {
            listen: all_addresses(5002),
            advertise: None,
            seeds: Vec::new(),
            tuning: gossamer_cluster::Tuning::default(),
        }
    }
}

impl Default for Registry {
    fn default() -> Self {
        let v2::Settings { deletes, chunk_bytes_min, refused_bytes_max, refused_ms_max } =
            v2::Settings::default();
        Self {
            limits: gossamer_registry::Limits::default(),
            sparse: false,
            deletes,
            chunk_bytes_min,
            refused_bytes_max,
            refused_ms_max,
            postgres: None,
            objects: None,
            collection: gossamer_registry::CollectionPolicy::default(),
            quotas: Vec::new(),
            collect_seconds: 24 * 60 * 60,
            scrub_seconds: 30 * 24 * 60 * 60,
            scrub_bytes_per_second: 16 << 20,
        }
    }
}

impl Registry {
    /// Returns the settings that the API uses.
    pub(crate) fn settings(&self) -> v2::Settings {
        let Self { deletes, chunk_bytes_min, refused_bytes_max, refused_ms_max, .. } = *self;
        v2::Settings { deletes, chunk_bytes_min, refused_bytes_max, refused_ms_max }
    }
}

impl Default for Gateway {
    fn default() -> Self {
        Self {
            blobs: BlobAnswers::Inline,
            mounts: Vec::new(),
            pins: BTreeMap::new(),
            conflicts: Conflicts::Hold,
            claims: BTreeMap::new(),
        }
    }
}

fn default_listen() -> SocketAddr {
    SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 5000)
}

fn default_mesh_listen() -> SocketAddr {
    all_addresses(5001)
}

/// A day, so that a stolen key is useful for no longer than that.
fn default_certificate_seconds() -> u64 {
    24 * 60 * 60
}

fn default_grace_ms() -> u64 {
    30_000
}

fn all_addresses(port: u16) -> SocketAddr {
    SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), port)
}
