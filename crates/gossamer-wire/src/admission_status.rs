//! What a core has decided about the announcement of the node that asks.

use bytes::Bytes;

use crate::codec;
use crate::error::InvalidMessage;
use crate::proto::mesh::v1 as proto;

/// A reason is a sentence or two.
const BYTES_MAX: usize = 64 * 1024;

/// What a core has decided about the announcement of the node that asks; the answer to [`crate::method::STANDING`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AdmissionStatus {
    /// The core has not heard of it yet, or is still examining it.
    Undecided,
    /// The node gets requests and events.
    Admitted,
    /// The node gets nothing until it announces something else or an operator decides otherwise.
    Refused { reason: String },
}

// === impl AdmissionStatus ===

impl AdmissionStatus {
    pub fn encode(&self) -> Bytes {
        let (state, reason) = match self.clone() {
            Self::Undecided => (0, String::new()),
            Self::Admitted => (1, String::new()),
            Self::Refused { reason } => (2, reason),
        };
        codec::encode(&proto::Standing { state, reason })
    }

    /// Decodes a state that a later version introduced as undecided.
    pub fn decode(bytes: &[u8]) -> Result<Self, InvalidMessage> {
        let proto::Standing { state, reason } = codec::decode(bytes, BYTES_MAX)?;
        Ok(match state {
            1 => Self::Admitted,
            2 => Self::Refused { reason },
            _ => Self::Undecided,
        })
    }
}
