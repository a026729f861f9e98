//! What the program that runs a core reads from its settings, and adds to them.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use gossamer_identity::GrantPattern;
use gossamer_node::Address;
use gossamer_oci::{Digest, PluginName};
use gossamer_wire::MeshName;

use super::Settings;
use super::removed::Removed;
use super::sections::Written;
use crate::access::Mode;

/// The settings that are not keys of the file.
#[derive(Clone, Debug, Default)]
pub(crate) struct Program {
    /// The file from which the settings were read. A reload reads it again.
    pub(crate) file: Option<PathBuf>,
    /// What that file said, by section.
    pub(crate) sections: BTreeMap<String, Written>,
    /// The keys of that file which this release no longer reads.
    pub(crate) removed: Removed,
    /// What these plugins are granted where an operator names no media types.
    pub(crate) bundled: BTreeMap<PluginName, Vec<GrantPattern>>,
    /// Plugins without which the core is not ready.
    pub(crate) awaited: Vec<PluginName>,
    /// Whether the other users of this machine need credentials, although the core is open.
    pub(crate) is_for_own_user: bool,
}

impl Settings {
    /// A core for trying things out: open to root and the user who runs it, with its other ports on loopback, and ready
    /// only while the `awaited` plugins are.
    pub fn for_development(
        mesh: MeshName,
        data: PathBuf,
        listen: SocketAddr,
        awaited: Vec<PluginName>,
    ) -> Self {
        let any_port = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        let mut settings = Self::new(mesh, data);
        settings.listen = listen.into();
        settings.mesh_listen = any_port.into();
        settings.cluster.listen = any_port.into();
        settings.access.mode = Mode::Open;
        settings.program.awaited = awaited;
        settings.program.is_for_own_user = true;
        settings
    }

    /// The data directory.
    pub fn data(&self) -> &Path {
        &self.data
    }

    /// Whether clients are served with TLS.
    pub fn has_tls(&self) -> bool {
        self.tls.certificate.is_some()
    }

    /// The certificate and the key for clients.
    pub fn tls_files(&self) -> Option<(&Path, &Path)> {
        self.tls.certificate.as_deref().zip(self.tls.key.as_deref())
    }

    /// Where the core listens for clients.
    pub fn listen(&self) -> SocketAddr {
        without_name(&self.listen)
    }

    /// Where the core gossips, if other nodes know it only by the address that its machine has at the moment.
    pub fn unnamed_cluster_listen(&self) -> Option<SocketAddr> {
        let Address::Ip(listen) = self.cluster.listen else { return None };
        let is_unnamed = self.cluster.advertise.is_none() && self.cluster.seeds.is_empty();
        (is_unnamed && listen.ip().is_unspecified()).then_some(listen)
    }

    /// How long the core may take to stop.
    pub fn grace(&self) -> Duration {
        Duration::from_millis(self.grace_ms)
    }

    /// Overrides `grace_ms`.
    pub fn set_grace(&mut self, grace: Duration) {
        self.grace_ms = grace.as_millis().try_into().unwrap_or(u64::MAX);
    }

    /// Overrides `join_file`.
    pub fn set_join_file(&mut self, file: PathBuf) {
        self.join_file = Some(file);
    }

    /// Adds to `policies.trusted`.
    pub fn trust_policy(&mut self, policy: Digest) {
        self.policies.trusted.push(policy);
    }

    /// Sets the media types that a plugin is granted by its name.
    pub fn set_default_grant(&mut self, plugin: PluginName, media_types: Vec<GrantPattern>) {
        self.program.bundled.insert(plugin, media_types);
    }
}

/// The core listens on this machine, so loopback stands in for a name, which is not looked up.
pub(crate) fn without_name(listen: &Address) -> SocketAddr {
    match listen {
        Address::Ip(address) => *address,
        Address::Name { port, .. } => SocketAddr::from((Ipv4Addr::LOCALHOST, *port)),
    }
}
