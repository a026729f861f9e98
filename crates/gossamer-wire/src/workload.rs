//! How a node joins with the identity that its platform gave it.

use std::fmt;

use bytes::Bytes;
use gossamer_oci::PluginName;

use crate::codec::{self, parse_optional};
use crate::error::InvalidMessage;
use crate::proto::join::v1 as proto;

/// A token of 16 KiB and a signing request.
const BYTES_MAX: usize = 32 * 1024;

/// "My platform vouches for me with this token; certify my key." The answer is a [`crate::JoinResponse`].
#[derive(Clone, PartialEq, Eq)]
pub struct WorkloadRequest {
    /// A JWT.
    pub token: String,
    /// PKCS #10, DER.
    pub csr: Bytes,
    /// The plugin that the node is an instance of; none for an agent.
    pub plugin: Option<PluginName>,
}

impl WorkloadRequest {
    pub fn encode(&self) -> Bytes {
        let Self { token, csr, plugin } = self.clone();
        let plugin = plugin.map(|plugin| plugin.to_string()).unwrap_or_default();
        codec::encode(&proto::WorkloadRequest { token, csr, plugin })
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, InvalidMessage> {
        let proto::WorkloadRequest { token, csr, plugin } = codec::decode(bytes, BYTES_MAX)?;
        Ok(Self { token, csr, plugin: parse_optional("plugin", &plugin)? })
    }
}

impl fmt::Debug for WorkloadRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The token is a secret.
        f.debug_struct("WorkloadRequest").field("plugin", &self.plugin).finish_non_exhaustive()
    }
}
