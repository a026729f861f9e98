//! What a plugin instance has accepted and not handled.

use bytes::Bytes;
use gossamer_events::Sequence;
use gossamer_oci::RepositoryName;

use crate::codec::{self, bounded, cut, parse};
use crate::error::InvalidMessage;
use crate::proto::mesh::v1 as proto;

/// Each event with the longest name and reason.
const BYTES_MAX: usize = 64 * 1024;

/// The answer to [`crate::method::INBOX`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct InboxReport {
    /// Events that wait to be handled.
    pub pending: u64,
    /// The oldest first. At most [`Self::STUCK_MAX`].
    pub stuck: Vec<StuckEvent>,
}

/// An event that holds up its repository: its handler fails, or does not return.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StuckEvent {
    pub repository: RepositoryName,
    pub sequence: Sequence,
    /// How often the handler has failed.
    pub attempts: u32,
    /// Since the first attempt began.
    pub seconds: u64,
    /// The last error.
    pub reason: String,
}

impl InboxReport {
    pub const STUCK_MAX: usize = 16;

    pub fn encode(&self) -> Bytes {
        let stuck = self.stuck.iter().take(Self::STUCK_MAX).map(|event| proto::StuckEvent {
            repository: event.repository.to_string(),
            sequence: event.sequence.get(),
            attempts: event.attempts,
            seconds: event.seconds,
            reason: cut(&event.reason),
        });
        codec::encode(&proto::InboxReport { pending: self.pending, stuck: stuck.collect() })
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, InvalidMessage> {
        let proto::InboxReport { pending, stuck } = codec::decode(bytes, BYTES_MAX)?;
        bounded("stuck", stuck.len(), Self::STUCK_MAX)?;
        let event = |proto::StuckEvent { repository, sequence, attempts, seconds, reason }| {
            let (repository, sequence) = (parse("repository", &repository)?, Sequence::new(sequence));
            // It is printed on the terminals of operators.
            let reason = cut(&reason).replace(char::is_control, " ");
            Ok(StuckEvent { repository, sequence, attempts, seconds, reason })
        };
        Ok(Self { pending, stuck: stuck.into_iter().map(event).collect::<Result<_, InvalidMessage>>()? })
    }
}
