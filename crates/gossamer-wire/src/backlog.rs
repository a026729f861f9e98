//! What an instance says of the events that it has stored and not handled.

use bytes::Bytes;
use gossamer_events::backlog::{Attempted, BacklogReport, LANE_STARTS_MAX, LaneStart, LaneStarts, Range};
use gossamer_events::{Owner, Sequence};

use crate::batch::log_from_wire;
use crate::codec::{self, bounded, cut, invalid};
use crate::error::InvalidMessage;
use crate::event;
use crate::proto::event::v1 as proto;

/// Where cores take reports.
pub const BACKLOG_PATH: &str = "/gossamer/v1/events/backlog";

const REPORT_BYTES_MAX: usize = 1024;

/// In one message. Only the first event of each part of a repository has had attempts.
const ATTEMPTED_MAX: usize = 64;

pub fn encode(BacklogReport { log, instance, receipt, range }: BacklogReport) -> Bytes {
    let (first, last) = range.map(|range| (range.first.get(), range.last.get())).unwrap_or_default();
    let [log, node] = [log.as_bytes(), instance.as_bytes()].map(|id| Bytes::copy_from_slice(id));
    codec::encode(&proto::BacklogReport { log, node, receipt, first, last })
}

pub fn decode(bytes: &[u8]) -> Result<BacklogReport, InvalidMessage> {
    let proto::BacklogReport { log, node, receipt, first, last } = codec::decode(bytes, REPORT_BYTES_MAX)?;
    if first > last {
        return Err(invalid("first", "it is after the last"));
    }
    Ok(BacklogReport {
        log: log_from_wire(&log)?,
        instance: Owner::from_bytes((*node).try_into().map_err(|_| invalid("node", "it is not 16 bytes"))?),
        receipt,
        range: (first > 0).then(|| Range { first: Sequence::new(first), last: Sequence::new(last) }),
    })
}

/// Appends where the lanes begin to an encoded report.
pub fn with_lane_starts(report: &[u8], LaneStarts { oldest, rest }: &LaneStarts) -> Bytes {
    let start = |LaneStart { sequence, attempts, has_crashed }: &LaneStart| proto::LaneStart {
        sequence: *sequence,
        attempts: *attempts,
        crashed: *has_crashed,
    };
    let starts = proto::LaneStarts { oldest: oldest.iter().map(start).collect(), rest: rest.get() };
    [report, &codec::encode(&starts)].concat().into()
}

/// Reverses [`with_lane_starts`]. `None` if the report is from an instance that does not say this.
pub fn lane_starts(report: &[u8]) -> Result<Option<LaneStarts>, InvalidMessage> {
    let proto::LaneStarts { oldest, rest } = codec::decode(report, REPORT_BYTES_MAX)?;
    bounded("oldest", oldest.len(), LANE_STARTS_MAX)?;
    let start = |proto::LaneStart { sequence, attempts, crashed }| LaneStart {
        sequence,
        attempts,
        has_crashed: crashed,
    };
    let oldest = oldest.into_iter().map(start).collect();
    Ok((rest > 0).then_some(LaneStarts { oldest, rest: Sequence::new(rest) }))
}

/// Appends attempts to an encoded event, or to the answer to a STOP.
pub fn with_attempts(message: &[u8], attempted: &[Attempted]) -> Bytes {
    let events = attempted.iter().take(ATTEMPTED_MAX).map(|Attempted { sequence, attempts, reason }| {
        proto::Attempted { sequence: sequence.get(), attempts: *attempts, reason: cut(reason) }
    });
    [message, &codec::encode(&proto::AttemptedEvents { events: events.collect() })].concat().into()
}

/// Reverses [`with_attempts`].
pub fn split_attempts(message: &[u8]) -> Result<(&[u8], Vec<Attempted>), InvalidMessage> {
    let wire: proto::AttemptedEvents = codec::decode(message, event::BYTES_MAX)?;
    bounded("events", wire.events.len(), ATTEMPTED_MAX)?;
    let rest = message.strip_suffix(&*codec::encode(&wire)).unwrap_or(message);
    let attempted =
        wire.events.into_iter().map(|proto::Attempted { sequence, attempts, reason }| Attempted {
            sequence: Sequence::new(sequence),
            attempts,
            // It is printed on the terminals of operators.
            reason: cut(&reason).replace(char::is_control, " "),
        });
    Ok((rest, attempted.collect()))
}

#[cfg(test)]
mod tests {
    use gossamer_events::LogId;

    use super::*;
    use crate::batch::HandedBack;

    #[test]
    fn reports_survive_the_wire_and_attempts_leave_a_message_as_it_was() {
        let sequence = Sequence::new(3);
        for range in [None, Some(Range { first: sequence, last: sequence.next() })] {
            let (log, instance) = (LogId::from_bytes([1; 16]), Owner::from_bytes([2; 16]));
            let report = BacklogReport { log, instance, receipt: 7, range };
            assert_eq!(decode(&encode(report)).unwrap(), report);
        }
        let back = HandedBack { events: vec![("a".parse().unwrap(), sequence)] };
        let attempted = vec![Attempted { sequence, attempts: 2, reason: "locked".to_owned() }];
        let bytes = with_attempts(&back.encode(), &attempted);
        assert_eq!(HandedBack::decode(&bytes).unwrap(), back);
        assert_eq!(split_attempts(&bytes).unwrap(), (&*back.encode(), attempted));
    }

    #[test]
    fn the_most_lane_starts_fit_into_a_report_that_stays_readable_without_them() {
        let far = Sequence::new(1 << 48);
        let range = Some(Range { first: far, last: far });
        let log = gossamer_events::LogId::from_bytes([1; 16]);
        let report = BacklogReport { log, instance: Owner::from_bytes([2; 16]), receipt: far.get(), range };
        let start = LaneStart { sequence: far.get(), attempts: u32::MAX, has_crashed: true };
        let starts = LaneStarts { oldest: vec![start; LANE_STARTS_MAX], rest: far };
        let extended = with_lane_starts(&encode(report), &starts);
        assert_eq!(decode(&extended).unwrap(), report);
        assert_eq!(lane_starts(&extended).unwrap(), Some(starts));
        assert_eq!(lane_starts(&encode(report)).unwrap(), None);
    }
}
