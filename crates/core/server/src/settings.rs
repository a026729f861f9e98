//! The settings of a core: every key of its file, in the one type from which it starts.
//!
//! To add a setting, add a field here (for `[access]`, in `gossamer-server-access`), its default to `Settings::new`, and
//! a doc comment, whose first paragraph becomes its row in `docs/reference/settings.md` (see `reference_tests` of the crate
//! `gossamer`). If the setting names a file, also list it in `paths`.

mod file;
mod paths;
mod program;
pub(crate) mod removed;
pub(crate) mod sections;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use gossamer_access::oidc::Issuer;
use gossamer_events::subscription::Limits as SubscriptionLimits;
use gossamer_node::Address;
use gossamer_oci::{Digest, MediaType, PluginName};
use gossamer_policy::Mount;
use gossamer_server_gateway::listeners::proxies::{Network, Proxies, PublicUrl};
use gossamer_wire::MeshName;
use semver::Version;
use serde::Deserialize;

use crate::directory::Conflicts;
use crate::fanout::retention;
use crate::gateway::BlobAnswers;
use crate::http::v2;
use crate::issuer::{Lifetimes, OverlapTooShort, workloads};
use crate::{access, admission, decisions, listeners, proxy};

pub use file::ConfigError;
use program::Program;
pub(crate) use program::without_name;

pub(crate) const LISTEN: SocketAddr = on(Ipv4Addr::LOCALHOST, 5000);
pub(crate) const MESH_LISTEN: SocketAddr = on(Ipv4Addr::UNSPECIFIED, 5001);
pub(crate) const CLUSTER_LISTEN: SocketAddr = on(Ipv4Addr::UNSPECIFIED, 5002);

/// The settings of a core. Only `mesh` and `data` are required. Its fields are private, so that it can gain more.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Settings {
    /// The name of the mesh that this core starts or joins. It is the trust domain of all certificates
    /// (`spiffe://MESH/…`), and cannot be changed later. Example: `"example"`.
    pub(crate) mesh: MeshName,
    /// The directory for the registry, caches and keys, including the key of the certificate authority and
    /// `admin.token`. Each core needs a directory of its own. Example: `"/var/lib/gossamer"`.
    pub(crate) data: PathBuf,
    /// A file with the token from `gossamer token create --core`, which an additional core needs at its first start.
    /// Without a token, a core starts a new mesh and holds its root key. Example: `"/run/secrets/join"`.
    pub(crate) join_file: Option<PathBuf>,
    /// The root of the mesh, if the operator supplies it.
    pub(crate) ca: Option<Ca>,
    /// Who may join without a token.
    #[serde(default)]
    pub(crate) join: Join,
    /// How long the certificates that this core issues to nodes are valid. Each is renewed after half of that time.
    #[serde(default = "default_certificate_seconds")]
    pub(crate) certificate_seconds: u64,
    /// How long the core with the root key still trusts the old root after `gossamer ca rotate`. A node that is off for
    /// longer needs a new token. The minimum is twice `certificate_seconds`. Without this key, the overlap is a week
    /// more than the minimum. Example: `777600`.
    pub(crate) root_overlap_seconds: Option<u64>,
    /// The address for clients, which speaks HTTP/1.1 and HTTP/2. It has no TLS unless `tls.certificate` is set.
    #[serde(default = "default_listen")]
    pub(crate) listen: Address,
    /// More addresses for clients, served like `listen`. With `gossamer repo set --host :PORT`, a port leads to one
    /// prefix of images. Example: `["0.0.0.0:8082"]`.
    #[serde(default)]
    pub(crate) also_listen: Vec<Address>,
    /// The URL at which clients reach the registry, if the core is behind a reverse proxy. Example:
    /// `"https://registry.example.org"`.
    pub(crate) public_url: Option<PublicUrl>,
    /// The addresses and networks of your reverse proxies. The core believes the headers `X-Forwarded-*` and
    /// `Forwarded` only from these. Example: `["127.0.0.1", "10.0.8.0/24"]`.
    #[serde(default)]
    pub(crate) trusted_proxies: Vec<Network>,
    /// Serves `/metrics` on this address, without TLS, and no longer on `listen`. Example: `"127.0.0.1:9090"`.
    pub(crate) metrics_listen: Option<Address>,
    /// The TCP address at which plugins reach the core, over mutual TLS.
    #[serde(default = "default_mesh_listen")]
    pub(crate) mesh_listen: Address,
    /// The address that plugins dial, if it differs from `mesh_listen`, as it does behind NAT. Example:
    /// `"203.0.113.7:5001"`.
    pub(crate) mesh_advertise: Option<Address>,
    /// Gossip, calls and joining.
    #[serde(default)]
    pub(crate) cluster: Cluster,
    /// TLS for clients, and their certificates.
    #[serde(default)]
    pub(crate) tls: listeners::tls::Config,
    /// Who may do what.
    #[serde(default)]
    pub(crate) access: access::settings::Settings,
    /// The policy that can refuse pushes and pulls.
    pub(crate) admission: Option<admission::Config>,
    /// How artifact requests are answered.
    #[serde(default)]
    pub(crate) gateway: Gateway,
    /// How many decisions are kept, and where they are logged.
    #[serde(default)]
    pub(crate) decisions: decisions::Config,
    /// How the policies of plugins are evaluated.
    #[serde(default)]
    pub(crate) policies: Policies,
    /// Storage, limits and maintenance of the registry.
    #[serde(default)]
    pub(crate) registry: Registry,
    /// The delivery of events to plugins.
    #[serde(default)]
    pub(crate) delivery: gossamer_events::delivery::Config,
    /// How long events stay in the log.
    #[serde(default)]
    pub(crate) retention: retention::Config,
    /// Requests that are forwarded to plugins.
    #[serde(default)]
    pub(crate) proxy: proxy::Config,
    /// The limits of each listener.
    #[serde(default)]
    pub(crate) connections: listeners::Config,
    /// NATS servers that receive events.
    #[serde(default)]
    pub(crate) nats: Vec<gossamer_sinks::NatsConfig>,
    /// How long the core may take to stop. A value below five seconds counts as five. Running requests may use all of
    /// this time except the last five seconds, and always at least half of it.
    #[serde(default = "default_grace_ms")]
    pub(crate) grace_ms: u64,
    /// How long a stopping core fails `/readyz` and still takes new requests, so that a load balancer notices in time.
    /// This is part of `grace_ms`. Without this key, it is 7 seconds if another core on PostgreSQL can take over, and
    /// otherwise 0. Example: `10000`.
    pub(crate) drain_ms: Option<u64>,
    /// `gossamer doctor` warns if the last backup is older than this, or if there is none; 0 for never. Without this
    /// key, it warns after 50 hours, and only once there has been a backup. Example: `691200`.
    pub(crate) backup_overdue_seconds: Option<u64>,
    /// What is not a key of the file.
    #[serde(skip)]
    pub(crate) program: Program,
}

/// The `[ca]` table: the root of the mesh, if the operator supplies it.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub(crate) struct Ca {
    /// A root certificate of your own for the mesh, in PEM. Without `ca`, the first core creates the root. Cores that
    /// share this root and their storage need no token, and find each other through `cluster.seeds`. Example:
    /// `"/run/secrets/ca.crt"`.
    pub certificate: PathBuf,
    /// The private key of `ca.certificate`, in PEM. Example: `"/run/secrets/ca.key"`.
    pub key: PathBuf,
}

/// The `[join]` table: who may join with the identity that their platform gives them.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Join {
    /// The platforms whose tokens are accepted.
    pub(crate) issuers: Vec<Issuer>,
    /// What the holders of these tokens are granted.
    pub(crate) rules: Vec<workloads::Rule>,
}

/// The `[cluster]` table: gossip, calls and joining, over QUIC.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Cluster {
    /// The UDP address on which the core listens for other nodes.
    pub(crate) listen: Address,
    /// The address that other nodes dial. Without this key it is `cluster.listen`. For 0.0.0.0 the core takes the
    /// interface that leads to the first seed or, without seeds, the interface of the default route. Example:
    /// `"203.0.113.7:5002"`.
    pub(crate) advertise: Option<Address>,
    /// Members that the core contacts at its start, besides those that it knows from its last run. One DNS name may
    /// stand for all cores. Other nodes learn the names in this key and in `advertise`, and use them to find the cores
    /// when addresses change. Example: `["cores.example.org:5002"]`.
    pub(crate) seeds: Vec<Address>,
    /// The timing of the protocol.
    pub(crate) tuning: gossamer_cluster::Tuning,
}

/// The `[gateway]` table: how artifact requests are answered.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Gateway {
    /// How a plugin's file is downloaded. With `inline`, the core sends it from the URL that the client asked for. With
    /// `redirect`, the core answers 307 with the blob's URL below `/v2`.
    pub(crate) blobs: BlobAnswers,
    /// Additional hosts and paths that lead to a plugin, besides `/artifacts/<plugin>/`.
    pub(crate) mounts: Vec<Mount>,
    /// Keeps these plugins at one version, even when newer versions join the mesh. Example: `{ yum = "1.4.2" }`.
    pub(crate) pins: BTreeMap<PluginName, Version>,
    /// What happens when a plugin claims a media type that belongs to another plugin. With `hold`, the newcomer is held
    /// back. With `refuse`, both plugins are routed, and requests by that media type get 409. Must be the same on all
    /// cores.
    pub(crate) conflicts: Conflicts,
    /// Gives these media types to these plugins, no matter which plugin claimed them first. Must be the same on all
    /// cores. Example: `{ "application/vnd.ciq.rpm.package.v1.config+json" = "yum" }`.
    pub(crate) claims: BTreeMap<MediaType, PluginName>,
    /// Limits what plugins get by subscribing, to these patterns of `repositories` and `media_types`. An empty list
    /// allows nothing. The entry `"*"` is for all plugins that have none of their own. Without one, such a plugin may
    /// subscribe to everything, just as it may pull everything. Must be the same on all cores. Example:
    /// `{ scan = { repositories = ["shop/**"] }, "*" = { repositories = [] } }`.
    pub(crate) subscriptions: SubscriptionLimits,
}

/// The `[policies]` table: how the policies of plugins are evaluated.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Policies {
    /// The program, with its arguments, that evaluates untrusted policies outside the core's process. If the list is
    /// empty, the core uses its own executable.
    pub(crate) evaluator: Vec<String>,
    /// The digests of policies that may run inside the core's process. The policies of the bundled plugins always may.
    ///
    /// `gossamer core` adds the digests of the bundled plugins to this list.
    pub(crate) trusted: Vec<Digest>,
    /// The resource limits of policies.
    pub(crate) tuning: gossamer_policy::Tuning,
}

/// The `[registry]` table.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Registry {
    /// The limits of the registry.
    pub(crate) limits: gossamer_registry::Limits,
    /// Accepts manifests that refer to blobs or manifests which their repository does not have.
    pub(crate) sparse: bool,
    /// Whether blobs, manifests and tags can be deleted. With `false`, every delete gets 405, whoever sends it.
    pub(crate) deletes: bool,
    /// The smallest chunk that clients are asked to upload, in the header `OCI-Chunk-Min-Length`. Smaller chunks are
    /// still accepted. Example: `5242880`.
    pub(crate) chunk_bytes_min: Option<u64>,
    /// How much of the body of a refused request the core still reads, so that the client receives the answer.
    pub(crate) refused_bytes_max: u64,
    /// How long the core keeps reading the body of a refused request.
    pub(crate) refused_ms_max: u64,
    /// The catalog that several cores share; an embedded one if not set.
    pub(crate) postgres: Option<gossamer_registry::SharedCatalog>,
    /// The bucket that stores blobs; files if not set.
    pub(crate) objects: Option<gossamer_registry::ObjectsConfig>,
    /// When garbage is collected, and deletions are given up.
    pub(crate) collection: gossamer_registry::CollectionPolicy,
    /// How much repositories may hold.
    pub(crate) quotas: Vec<gossamer_registry::Quota>,
    /// The time between two garbage collections, counted across restarts; 0 for never. If several cores share the
    /// registry, one of them collects. Pushes go on meanwhile.
    pub(crate) collect_seconds: u64,
    /// How often every blob is hashed again to find damage; 0 for never. A damaged blob is quarantined and gets 404, so
    /// that the next push repairs it.
    pub(crate) scrub_seconds: u64,
    /// How fast the scrub reads blobs.
    pub(crate) scrub_bytes_per_second: u64,
}

// === impl Settings ===

impl Settings {
    /// The defaults, as for a file that has only these two keys.
    pub(crate) fn new(mesh: MeshName, data: PathBuf) -> Self {
        Self {
            mesh,
            data,
            join_file: None,
            ca: None,
            join: Join::default(),
            certificate_seconds: default_certificate_seconds(),
            root_overlap_seconds: None,
            listen: default_listen(),
            also_listen: Vec::new(),
            public_url: None,
            trusted_proxies: Vec::new(),
            metrics_listen: None,
            mesh_listen: default_mesh_listen(),
            mesh_advertise: None,
            cluster: Cluster::default(),
            tls: Default::default(),
            access: Default::default(),
            admission: None,
            gateway: Gateway::default(),
            decisions: Default::default(),
            policies: Policies::default(),
            registry: Registry::default(),
            delivery: Default::default(),
            retention: Default::default(),
            proxy: Default::default(),
            connections: Default::default(),
            nats: Vec::new(),
            grace_ms: default_grace_ms(),
            drain_ms: None,
            backup_overdue_seconds: None,
            program: Program::default(),
        }
    }

    pub(crate) fn proxies(&self) -> Proxies {
        let realm = self.access.tokens.realm.as_ref().map(PublicUrl::of);
        Proxies { public_url: self.public_url.clone(), trusted: self.trusted_proxies.clone(), realm }
    }

    /// The NATS servers, as they are opened.
    pub(crate) fn sink_config(&self) -> gossamer_sinks::Config {
        gossamer_sinks::Config { nats: self.nats.clone() }
    }

    /// How long the certificates of this core are valid, and how long two roots are trusted side by side.
    pub(crate) fn lifetimes(&self) -> Result<Lifetimes, OverlapTooShort> {
        let lifetimes = Lifetimes::of(Duration::from_secs(self.certificate_seconds));
        match self.root_overlap_seconds {
            Some(seconds) => lifetimes.with_overlap(Duration::from_secs(seconds)),
            None => Ok(lifetimes),
        }
    }
}

impl Join {
    /// The table as the certificate issuer takes it.
    pub(crate) fn workloads(&self) -> workloads::Config {
        let mut config = workloads::Config::default();
        config.issuers.clone_from(&self.issuers);
        config.rules.clone_from(&self.rules);
        config
    }
}

impl Registry {
    /// The settings of the API below `/v2`.
    pub(crate) fn api(&self) -> v2::Settings {
        let Self { deletes, chunk_bytes_min, refused_bytes_max, refused_ms_max, .. } = *self;
        v2::Settings { deletes, chunk_bytes_min, refused_bytes_max, refused_ms_max }
    }
}

// === defaults ===

impl Default for Cluster {
    fn default() -> Self {
        Self { listen: CLUSTER_LISTEN.into(), advertise: None, seeds: Vec::new(), tuning: Default::default() }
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

impl Default for Gateway {
    fn default() -> Self {
        Self {
            blobs: BlobAnswers::Inline,
            mounts: Vec::new(),
            pins: BTreeMap::new(),
            conflicts: Conflicts::Hold,
            claims: BTreeMap::new(),
            subscriptions: SubscriptionLimits::default(),
        }
    }
}

fn default_listen() -> Address {
    LISTEN.into()
}

fn default_mesh_listen() -> Address {
    MESH_LISTEN.into()
}

/// A day, so that a stolen key is useful for no longer than that.
pub(crate) fn default_certificate_seconds() -> u64 {
    24 * 60 * 60
}

pub(crate) fn default_grace_ms() -> u64 {
    30_000
}

const fn on(ip: Ipv4Addr, port: u16) -> SocketAddr {
    SocketAddr::new(IpAddr::V4(ip), port)
}
