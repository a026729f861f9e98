//! One process that serves a plugin.

use std::net::SocketAddr;

use gossamer_oci::{Digest, PluginName};
use gossamer_wire::{Announcement, Generation, NodeId};
use semver::Version;

/// A live instance of a plugin, as its verified announcement describes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Instance {
    /// The node. Its certificate must match.
    pub node: NodeId,
    /// Counts the node's starts: a restarted process has a new generation.
    pub generation: Generation,
    /// The plugin that this is an instance of.
    pub plugin: PluginName,
    /// The version it announces.
    pub version: Version,
    /// Where it accepts HTTP/2 over mutual TLS.
    pub service: SocketAddr,
    /// The announcement this was read from.
    pub announcement: Digest,
}

// === impl Instance ===

impl Instance {
    /// Returns the instance that `announcement`, whose digest is given, describes.
    pub fn of(announcement: &Announcement, digest: Digest) -> Self {
        Self {
            node: announcement.node,
            generation: announcement.generation,
            plugin: announcement.plugin.clone(),
            version: announcement.version.clone(),
            service: announcement.service,
            announcement: digest,
        }
    }
}
