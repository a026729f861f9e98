//! Batches of events, who owns the repositories they are about, and what a handler gave up on.

use bytes::Bytes;
use gossamer_events::{LogId, Sequence};
use gossamer_oci::RepositoryName;

use crate::codec::{self, REASON_BYTES_MAX, bounded, cut, invalid, parse};
use crate::error::InvalidMessage;
use crate::event;
use crate::proto::event::v1 as proto;

/// Where plugins receive batches.
pub const BATCH_PATH: &str = "/gossamer/v1/events/batch";
/// Where plugins are told what they own: START and STOP.
pub const OWNERSHIP_PATH: &str = "/gossamer/v1/ownership";
/// Where cores are told which events a handler gave up on.
pub const GIVEN_UP_PATH: &str = "/gossamer/v1/events/given-up";

/// Events in one batch. Only an instance that has answered the handshake gets several of one lane, which are in order.
pub const BATCH_EVENTS_MAX: usize = 64;
/// Bytes of a batch with more than one event. A single event of any size makes a batch.
pub const BATCH_BYTES_MAX: usize = 4 * 1024 * 1024;
/// The longest encoded batch.
pub const ENCODED_BYTES_MAX: usize = event::BYTES_MAX + BATCH_BYTES_MAX + 64 * 1024;
/// Holdings in one START or STOP.
pub const HOLDINGS_MAX: usize = 256;
/// Events that one STOP hands back at most. The rest comes with the next STOP, which confirms that these are kept.
pub const BACK_MAX: usize = 4_096;

pub(crate) const KEY_BYTES_MAX: usize = 255;

/// One event on its way to an owner.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Delivery {
    /// As returned by [`event::encode`].
    pub event: Bytes,
    /// The fence under which the receiver owns the event's repository.
    pub fence: u64,
}

/// A plugin's answer to one delivery.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The event is on disk.
    Stored,
    Retry {
        reason: String,
    },
    Refused {
        reason: String,
    },
    /// The receiver does not own the repository, or owns it under another fence.
    Disowned,
}

/// START and STOP for one log: what the receiver owns from now on, and what it no longer owns.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OwnershipChange {
    pub log: LogId,
    /// Keys and fences.
    pub start: Vec<(String, u64)>,
    pub stop: Vec<(String, u64)>,
    /// The log has stored what was handed back of `stop` up to here, so the receiver can forget it. Zero at first.
    pub kept: Sequence,
}

/// The answer to an [`OwnershipChange`]: work on what was stopped has ended, and these events were delivered but not
/// handled.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HandedBack {
    pub events: Vec<(RepositoryName, Sequence)>,
}

/// An event that a plugin's handler gave up on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GivenUpEvent {
    pub log: LogId,
    pub repository: RepositoryName,
    pub sequence: Sequence,
    pub attempts: u32,
    /// Cut to 1 KiB.
    pub reason: String,
}

/// Encodes a batch of deliveries.
pub fn encode(deliveries: &[Delivery]) -> Bytes {
    let delivery =
        |Delivery { event, fence }: &Delivery| proto::Delivery { event: event.clone(), fence: *fence };
    codec::encode(&proto::Batch { deliveries: deliveries.iter().map(delivery).collect() })
}

pub fn decode(bytes: &[u8]) -> Result<Vec<Delivery>, InvalidMessage> {
    let proto::Batch { deliveries } = codec::decode(bytes, ENCODED_BYTES_MAX)?;
    bounded("deliveries", deliveries.len(), BATCH_EVENTS_MAX)?;
    let delivery = |proto::Delivery { event, fence }| Delivery { event, fence };
    Ok(deliveries.into_iter().map(delivery).collect())
}

/// Encodes the answer to a batch.
pub fn encode_verdicts(verdicts: &[Verdict]) -> Bytes {
    codec::encode(&proto::Verdicts { verdicts: verdicts.iter().map(Into::into).collect() })
}

pub fn decode_verdicts(bytes: &[u8]) -> Result<Vec<Verdict>, InvalidMessage> {
    let proto::Verdicts { verdicts } = codec::decode(bytes, BATCH_EVENTS_MAX * (REASON_BYTES_MAX + 64))?;
    bounded("verdicts", verdicts.len(), BATCH_EVENTS_MAX)?;
    verdicts.into_iter().map(TryInto::try_into).collect()
}

// === impl Verdict ===

impl From<&Verdict> for proto::Verdict {
    fn from(verdict: &Verdict) -> Self {
        let (outcome, reason) = match verdict {
            Verdict::Stored => (proto::Outcome::Stored, ""),
            Verdict::Retry { reason } => (proto::Outcome::Retry, reason.as_str()),
            Verdict::Refused { reason } => (proto::Outcome::Refused, reason.as_str()),
            Verdict::Disowned => (proto::Outcome::Disowned, ""),
        };
        Self { outcome: outcome.into(), reason: cut(reason) }
    }
}

impl TryFrom<proto::Verdict> for Verdict {
    type Error = InvalidMessage;

    fn try_from(wire: proto::Verdict) -> Result<Self, InvalidMessage> {
        let proto::Verdict { outcome, reason } = wire;
        let outcome = proto::Outcome::try_from(outcome).map_err(|error| invalid("outcome", error))?;
        match outcome {
            proto::Outcome::Unspecified => Err(InvalidMessage::Missing("outcome")),
            proto::Outcome::Stored => Ok(Self::Stored),
            proto::Outcome::Retry => Ok(Self::Retry { reason }),
            proto::Outcome::Refused => Ok(Self::Refused { reason }),
            proto::Outcome::Disowned => Ok(Self::Disowned),
        }
    }
}

// === impl OwnershipChange ===

impl OwnershipChange {
    pub fn encode(&self) -> Bytes {
        let Self { log, start, stop, kept } = self;
        let holding = |(key, fence): &(String, u64)| proto::Holding { key: key.clone(), fence: *fence };
        codec::encode(&proto::Ownership {
            log: Bytes::copy_from_slice(log.as_bytes()),
            start: start.iter().map(holding).collect(),
            stop: stop.iter().map(holding).collect(),
            kept: kept.get(),
        })
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, InvalidMessage> {
        let proto::Ownership { log, start, stop, kept } =
            codec::decode(bytes, 2 * HOLDINGS_MAX * (KEY_BYTES_MAX + 32) + 64)?;
        bounded("start", start.len(), HOLDINGS_MAX)?;
        bounded("stop", stop.len(), HOLDINGS_MAX)?;
        let holding = |proto::Holding { key, fence }| {
            bounded("key", key.len(), KEY_BYTES_MAX)?;
            Ok((key, fence))
        };
        Ok(Self {
            log: log_from_wire(&log)?,
            start: start.into_iter().map(holding).collect::<Result<_, InvalidMessage>>()?,
            stop: stop.into_iter().map(holding).collect::<Result<_, InvalidMessage>>()?,
            kept: Sequence::new(kept),
        })
    }
}

// === impl HandedBack ===

impl HandedBack {
    pub fn encode(&self) -> Bytes {
        let position = |(repository, sequence): &(RepositoryName, Sequence)| proto::Position {
            repository: repository.to_string(),
            sequence: sequence.get(),
        };
        codec::encode(&proto::HandedBack { events: self.events.iter().map(position).collect() })
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, InvalidMessage> {
        let proto::HandedBack { events } = codec::decode(bytes, BACK_MAX * (KEY_BYTES_MAX + 32))?;
        bounded("events", events.len(), BACK_MAX)?;
        let position = |proto::Position { repository, sequence }| {
            Ok((parse("repository", &repository)?, Sequence::new(sequence)))
        };
        Ok(Self { events: events.into_iter().map(position).collect::<Result<_, InvalidMessage>>()? })
    }
}

// === impl GivenUpEvent ===

impl GivenUpEvent {
    pub fn encode(&self) -> Bytes {
        let Self { log, repository, sequence, attempts, reason } = self;
        codec::encode(&proto::GivenUp {
            log: Bytes::copy_from_slice(log.as_bytes()),
            repository: repository.to_string(),
            sequence: sequence.get(),
            attempts: *attempts,
            reason: cut(reason),
        })
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, InvalidMessage> {
        let proto::GivenUp { log, repository, sequence, attempts, reason } =
            codec::decode(bytes, KEY_BYTES_MAX + REASON_BYTES_MAX + 128)?;
        Ok(Self {
            log: log_from_wire(&log)?,
            repository: parse("repository", &repository)?,
            sequence: Sequence::new(sequence),
            attempts,
            reason,
        })
    }
}

pub(crate) fn log_from_wire(bytes: &[u8]) -> Result<LogId, InvalidMessage> {
    LogId::try_from(bytes).map_err(|error| invalid("log", error))
}
