//! The handshake in which a core and a plugin instance find out whether one of them went back in time, and recover.
//!
//! Its steps are posted to [`OWNERSHIP_PATH`](crate::batch::OWNERSHIP_PATH), because plugins pass paths that they do
//! not know to their own code.

use bytes::Bytes;
use gossamer_events::recovery::{Finding, SPANS_MAX, Status};
use gossamer_events::{History, LogId, Sequence, Span, TimelineId};
use gossamer_oci::RepositoryName;

use crate::batch::{HOLDINGS_MAX, KEY_BYTES_MAX, log_from_wire};
use crate::codec::{self, bounded, invalid, parse};
use crate::error::InvalidMessage;
use crate::event;
use crate::proto::event::v1 as proto;
use crate::proto::event::v1::handshake_request::Step as WireStep;
use crate::proto::event::v1::handshake_response::Answer as WireAnswer;

/// The header in which a core tells a plugin the ID of the newest event that its answer depends on. The header
/// `gossamer-log` names the log.
pub const SEEN_HEADER: &str = "gossamer-seen";

/// Events in one offer.
pub const OFFERED_MAX: usize = 2_048;

/// An offer is the longest message.
const BYTES_MAX: usize = OFFERED_MAX * (KEY_BYTES_MAX + 32);

/// What a core sends, in this order.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Step {
    /// Answer: `Status`.
    Status,
    /// Answer: `Done`.
    Confirm(Finding),
    /// In a recovery: events that count as delivered. Answer: `Missing`.
    Offer(Vec<(RepositoryName, Sequence)>),
    /// All that the instance owns in a range of keys, with the fences. Answer: `Unstarted`.
    Holdings { after: String, through: Option<String>, owned: Vec<(String, u64)> },
    /// Ends a recovery. Answer: `Done`.
    Finish,
    /// The instance may handle what its last run has left. If `is_succeeded`, it first drops the events of the keys that
    /// it has lost, which their next owners got. Answer: `Done`.
    #[doc(hidden)]
    Resume { is_succeeded: bool },
}

/// What an instance answers.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Answer {
    Status(Status),
    Done,
    /// Offered events that it has to receive again.
    Missing(Vec<(RepositoryName, Sequence)>),
    /// Holdings for which it needs a START.
    Unstarted(Vec<(String, u64)>),
}

/// Appends its timeline to an encoded event.
pub fn with_timeline(event: &[u8], timeline: TimelineId) -> Bytes {
    let timeline = Bytes::copy_from_slice(timeline.as_bytes());
    [event, &codec::encode(&proto::EventTimeline { timeline })].concat().into()
}

/// Reverses [`with_timeline`], so that an event has the same bytes whichever core has sent it.
pub fn split_timeline(event: &[u8]) -> Result<(&[u8], Option<TimelineId>), InvalidMessage> {
    let wire: proto::EventTimeline = codec::decode(event, event::BYTES_MAX)?;
    let timeline = (!wire.timeline.is_empty()).then(|| timeline_from_wire(&wire.timeline)).transpose()?;
    Ok((event.strip_suffix(&*codec::encode(&wire)).unwrap_or(event), timeline))
}

/// Appends the inbox's receipt to encoded verdicts.
pub fn with_receipt(verdicts: &[u8], receipt: u64) -> Bytes {
    [verdicts, &codec::encode(&proto::Receipt { receipt })].concat().into()
}

/// The receipt that came with encoded verdicts, or 0.
pub fn receipt(verdicts: &[u8]) -> Result<u64, InvalidMessage> {
    codec::decode(verdicts, BYTES_MAX).map(|proto::Receipt { receipt }| receipt)
}

// === impl Step ===

impl Step {
    pub fn encode(self, log: LogId) -> Bytes {
        let step = match self {
            Self::Status => WireStep::Status(proto::Nothing {}),
            Self::Confirm(finding) => WireStep::Confirm(proto::Finding {
                receipt: finding.receipt,
                history: history_to_wire(&finding.history),
                lost_after: finding.lost_after.map(Sequence::get),
                recover: finding.must_recover,
            }),
            Self::Offer(events) => WireStep::Offer(events_to_wire(&events)),
            Self::Holdings { after, through, owned } => {
                WireStep::Holdings(proto::HoldingRange { after, through, owned: holdings_to_wire(owned) })
            }
            Self::Finish => WireStep::Finish(proto::Nothing {}),
            Self::Resume { is_succeeded } => WireStep::Resume(is_succeeded),
        };
        codec::encode(&proto::HandshakeRequest {
            log: Bytes::copy_from_slice(log.as_bytes()),
            step: Some(step),
        })
    }

    /// `None` for a change of ownership.
    pub fn decode(bytes: &[u8]) -> Result<Option<(LogId, Self)>, InvalidMessage> {
        let proto::HandshakeRequest { log, step } = codec::decode(bytes, BYTES_MAX)?;
        let Some(step) = step else { return Ok(None) };
        let step = match step {
            WireStep::Status(proto::Nothing {}) => Self::Status,
            WireStep::Confirm(proto::Finding { receipt, history, lost_after, recover }) => {
                let mut finding = Finding::default();
                finding.receipt = receipt;
                finding.history = history_from_wire(history)?;
                finding.lost_after = lost_after.map(Sequence::new);
                finding.must_recover = recover;
                Self::Confirm(finding)
            }
            WireStep::Offer(events) => Self::Offer(events_from_wire(events)?),
            WireStep::Holdings(proto::HoldingRange { after, through, owned }) => {
                Self::Holdings { after, through, owned: holdings_from_wire(owned)? }
            }
            WireStep::Finish(proto::Nothing {}) => Self::Finish,
            WireStep::Resume(is_succeeded) => Self::Resume { is_succeeded },
        };
        Ok(Some((log_from_wire(&log)?, step)))
    }
}

// === impl Answer ===

impl Answer {
    pub fn encode(self) -> Bytes {
        let answer = match self {
            Self::Status(status) => WireAnswer::Status(proto::InboxStatus {
                receipt: status.receipt,
                seen: history_to_wire(&status.seen),
                newest: status.newest.get(),
                recovering: status.is_recovering,
            }),
            Self::Done => WireAnswer::Done(proto::Nothing {}),
            Self::Missing(events) => WireAnswer::Missing(events_to_wire(&events)),
            Self::Unstarted(holdings) => {
                WireAnswer::Unstarted(proto::Holdings { holdings: holdings_to_wire(holdings) })
            }
        };
        codec::encode(&proto::HandshakeResponse { answer: Some(answer) })
    }

    /// `None` from a plugin that knows no handshake.
    pub fn decode(bytes: &[u8]) -> Result<Option<Self>, InvalidMessage> {
        let proto::HandshakeResponse { answer } = codec::decode(bytes, BYTES_MAX)?;
        let Some(answer) = answer else { return Ok(None) };
        Ok(Some(match answer {
            WireAnswer::Status(proto::InboxStatus { receipt, seen, newest, recovering }) => {
                let mut status = Status::default();
                status.receipt = receipt;
                status.seen = history_from_wire(seen)?;
                status.newest = Sequence::new(newest);
                status.is_recovering = recovering;
                Self::Status(status)
            }
            WireAnswer::Done(proto::Nothing {}) => Self::Done,
            WireAnswer::Missing(events) => Self::Missing(events_from_wire(events)?),
            WireAnswer::Unstarted(proto::Holdings { holdings }) => {
                Self::Unstarted(holdings_from_wire(holdings)?)
            }
        }))
    }
}

fn timeline_from_wire(bytes: &[u8]) -> Result<TimelineId, InvalidMessage> {
    bytes.try_into().map(TimelineId::from_bytes).map_err(|_| invalid("timeline", "it is not 16 bytes"))
}

fn history_to_wire(history: &History) -> Vec<proto::Span> {
    let span = |span: &Span| proto::Span {
        timeline: Bytes::copy_from_slice(span.timeline.as_bytes()),
        first: span.first.get(),
        last: span.last.get(),
    };
    history.spans().iter().map(span).collect()
}

fn history_from_wire(spans: Vec<proto::Span>) -> Result<History, InvalidMessage> {
    bounded("spans", spans.len(), SPANS_MAX)?;
    let span = |proto::Span { timeline, first, last }| {
        Ok(Span::new(timeline_from_wire(&timeline)?, Sequence::new(first), Sequence::new(last)))
    };
    spans.into_iter().map(span).collect()
}

fn events_to_wire(events: &[(RepositoryName, Sequence)]) -> proto::Positions {
    let events = events.iter().map(|(repository, sequence)| proto::Position {
        repository: repository.to_string(),
        sequence: sequence.get(),
    });
    proto::Positions { events: events.collect() }
}

fn events_from_wire(wire: proto::Positions) -> Result<Vec<(RepositoryName, Sequence)>, InvalidMessage> {
    let proto::Positions { events } = wire;
    bounded("events", events.len(), OFFERED_MAX)?;
    let event = |proto::Position { repository, sequence }| {
        Ok((parse("repository", &repository)?, Sequence::new(sequence)))
    };
    events.into_iter().map(event).collect()
}

fn holdings_to_wire(holdings: Vec<(String, u64)>) -> Vec<proto::Holding> {
    holdings.into_iter().map(|(key, fence)| proto::Holding { key, fence }).collect()
}

fn holdings_from_wire(holdings: Vec<proto::Holding>) -> Result<Vec<(String, u64)>, InvalidMessage> {
    bounded("holdings", holdings.len(), HOLDINGS_MAX)?;
    let holding =
        |proto::Holding { key, fence }| bounded("key", key.len(), KEY_BYTES_MAX).map(|()| (key, fence));
    holdings.into_iter().map(holding).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::batch::{self, HandedBack, OwnershipChange, Verdict};

    const LOG: LogId = LogId::from_bytes([1; 16]);

    #[test]
    fn every_step_and_answer_survives_the_wire_and_changes_no_ownership() {
        let mut status = Status::default();
        status.seen = History::of_log(LOG, &[], Sequence::new(9));
        (status.receipt, status.newest, status.is_recovering) = (3, Sequence::new(8), true);
        let finding = status.compare(&History::of_log(LOG, &[], Sequence::new(4)), 7);
        let (events, owned) = (vec![("a/b".parse().unwrap(), Sequence::new(2))], vec![("b".to_owned(), 5)]);
        let holdings = Step::Holdings { after: "a".into(), through: Some("c".into()), owned: owned.clone() };
        let unchanged = OwnershipChange { log: LOG, ..OwnershipChange::default() };
        for step in
            [Step::Status, Step::Confirm(finding), Step::Offer(events.clone()), holdings, Step::Finish]
        {
            let bytes = step.clone().encode(LOG);
            assert_eq!(Step::decode(&bytes).unwrap(), Some((LOG, step)));
            assert_eq!(OwnershipChange::decode(&bytes).unwrap(), unchanged);
        }
        for answer in
            [Answer::Status(status), Answer::Done, Answer::Missing(events), Answer::Unstarted(owned)]
        {
            assert_eq!(Answer::decode(&answer.clone().encode()).unwrap(), Some(answer));
        }
        assert_eq!(Step::decode(&unchanged.encode()).unwrap(), None);
        assert_eq!(Answer::decode(&HandedBack::default().encode()).unwrap(), None);
    }

    #[test]
    fn appended_fields_leave_the_message_as_it_was() {
        let verdicts = with_receipt(&batch::encode_verdicts(&[Verdict::Stored]), 7);
        assert_eq!(batch::decode_verdicts(&verdicts).unwrap(), [Verdict::Stored]);
        assert_eq!(receipt(&verdicts).unwrap(), 7);

        let event = codec::encode(&proto::EventPayload { sequence: 3, ..Default::default() });
        let timeline = TimelineId::from_bytes([2; 16]);
        assert_eq!(split_timeline(&with_timeline(&event, timeline)).unwrap(), (&*event, Some(timeline)));
        assert_eq!(split_timeline(&event).unwrap(), (&*event, None));
    }
}
