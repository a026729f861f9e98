//! The released types of a core's configuration. A core does not run from them, but from [`Settings`].
//!
//! Programs construct [`Config`] and its tables field by field, so these can never gain one. Nothing is added here.

mod convert;
mod methods;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::PathBuf;

use gossamer_identity::GrantPattern;
use gossamer_node::Address;
use gossamer_oci::{Digest, MediaType, PluginName};
use gossamer_policy::Mount;
use gossamer_wire::MeshName;
use semver::Version;
use serde::Deserialize;

use crate::directory::Conflicts;
use crate::fanout::retention;
use crate::gateway::BlobAnswers;
use crate::issuer::workloads;
use crate::settings::{self, Ca, Settings};
use crate::{access, admission, decisions, listeners, proxy};

/// A whole configuration file. A program may change `config` and `additions` before it starts the core; keys that neither
/// has a field for keep the values of the file.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ConfigFile {
    pub config: Config,
    pub additions: Additions,
    /// The settings as they were read.
    read: Box<Settings>,
}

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
    #[serde(default = "settings::default_certificate_seconds")]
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
    pub retention: retention::Config,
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
    #[serde(default = "settings::default_grace_ms")]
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

/// Keys that [`Config`] has no fields for, and what the program that runs the core adds.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Additions {
    /// The `[admission]` table.
    pub admission: Option<admission::Config>,
    /// The `[[caches]]` tables.
    pub caches: Vec<crate::cache::Config>,
    /// `token_file` of `[[access.issuers]]`, by the name of the issuer.
    pub issuer_token_files: BTreeMap<String, PathBuf>,
    /// `access.admin_token_file`.
    pub admin_token_file: Option<PathBuf>,
    /// The places in `access.rules` of the rules that grant `deploy`. In [`Config`] they have the rights that it implies.
    pub deploying_rules: BTreeSet<usize>,
    pub ca: Option<Ca>,
    /// The `[join]` table.
    pub join: workloads::Config,
    pub names: Names,
    /// What these plugins are granted where an operator names no media types.
    pub bundled: BTreeMap<PluginName, Vec<GrantPattern>>,
    /// Plugins without which the core is not ready.
    pub awaited: Vec<PluginName>,
}

/// The addresses that are written as DNS names. Each replaces its field in [`Config`]; seeds are added.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Names {
    pub listen: Option<Address>,
    pub mesh_listen: Option<Address>,
    pub mesh_advertise: Option<Address>,
    pub cluster_listen: Option<Address>,
    pub cluster_advertise: Option<Address>,
    pub seeds: Vec<Address>,
}

// === defaults ===

impl Default for Cluster {
    fn default() -> Self {
        Self::of(&settings::Cluster::default())
    }
}

impl Default for Gateway {
    fn default() -> Self {
        Self::of(&settings::Gateway::default())
    }
}

impl Default for Registry {
    fn default() -> Self {
        Self::of(&settings::Registry::default())
    }
}

fn default_listen() -> SocketAddr {
    settings::LISTEN
}

fn default_mesh_listen() -> SocketAddr {
    settings::MESH_LISTEN
}
