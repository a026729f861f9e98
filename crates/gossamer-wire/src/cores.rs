//! What a core tells other nodes of itself, and how it passes a question of an administrator to another core.

use bytes::Bytes;
use gossamer_oci::Digest;

use crate::codec::{self, bounded, digest_from_wire_optional, digest_to_wire, invalid};
use crate::error::InvalidMessage;
use crate::proto::join::v1 as join;
use crate::proto::mesh::v1 as mesh;

/// A few host names, or a URL.
const REQUEST_BYTES_MAX: usize = 64 * 1024;

/// As much as a call carries.
const RESPONSE_BYTES_MAX: usize = 4 << 20;

/// The answer to [`crate::method::DESCRIBE`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CoreDescription {
    /// DNS names with ports at which cores are found. At most [`Self::NAMES_MAX`].
    pub names: Vec<String>,
    /// The hash of the core's admin token. Only cores are told.
    pub admin_token: Option<Digest>,
}

/// A request without a body to the admin API of one core, which answers it without asking others.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AdminRequest {
    pub method: String,
    /// Path and query.
    pub target: String,
}

/// The answer to an [`AdminRequest`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AdminResponse {
    pub status: u16,
    /// JSON.
    pub body: Bytes,
}

// === impl CoreDescription ===

impl CoreDescription {
    pub const NAMES_MAX: usize = 32;

    pub fn encode(&self) -> Bytes {
        let names = self.names.iter().take(Self::NAMES_MAX).cloned().collect();
        let admin_token = self.admin_token.as_ref().map(digest_to_wire).unwrap_or_default();
        codec::encode(&join::CoreDescription { names, admin_token })
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, InvalidMessage> {
        let join::CoreDescription { names, admin_token } = codec::decode(bytes, REQUEST_BYTES_MAX)?;
        bounded("names", names.len(), Self::NAMES_MAX)?;
        Ok(Self { names, admin_token: digest_from_wire_optional("admin_token", &admin_token)? })
    }
}

// === impl AdminRequest ===

impl AdminRequest {
    pub fn encode(&self) -> Bytes {
        let Self { method, target } = self.clone();
        codec::encode(&mesh::AdminRequest { method, target })
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, InvalidMessage> {
        let mesh::AdminRequest { method, target } = codec::decode(bytes, REQUEST_BYTES_MAX)?;
        Ok(Self { method, target })
    }
}

// === impl AdminResponse ===

impl AdminResponse {
    pub fn encode(&self) -> Bytes {
        codec::encode(&mesh::AdminResponse { status: self.status.into(), body: self.body.clone() })
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, InvalidMessage> {
        let mesh::AdminResponse { status, body } = codec::decode(bytes, RESPONSE_BYTES_MAX)?;
        Ok(Self { status: status.try_into().map_err(|error| invalid("status", error))?, body })
    }
}
