//! Which part of a pod's log is new. Kubernetes has no offsets, and serves only what was written since the last
//! rotation. So each reading begins anew, and the timestamps of the lines show where the one before has ended.

use k8s_openapi::jiff::{SignedDuration, Timestamp};

/// RFC 3339 with nanoseconds and an offset, and a space.
const TIMESTAMP_BYTES_MAX: usize = 36;

/// How often a kubelet looks for logs to rotate, by default.
const ROTATION_INTERVAL: SignedDuration = SignedDuration::from_secs(10);

/// How far the log of one pod has been passed on.
#[derive(Debug, Default)]
pub(crate) struct PodLog {
    pub(crate) progress: Progress,
    /// Lines of the two streams can be out of order, so this need not be the time of the last line.
    newest: Option<Timestamp>,
    /// From the beginning of the first line with that time.
    bytes_since: usize,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Progress {
    /// No node has the pod, or its container waits.
    #[default]
    NotBegun,
    Partial,
    /// The kubelet has closed the stream in order, as it does when the container ends.
    Closed,
    /// All was passed on, or reported as missing.
    Done,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Piece {
    Output(Vec<u8>),
    /// Output may have been lost to a rotation.
    Gap,
}

/// One reading of a log from its beginning.
pub(crate) struct Reading<'a> {
    log: &'a mut PodLog,
    phase: Phase,
    /// The beginning of a line, until it is known whether that is a timestamp.
    head: Option<Vec<u8>>,
    /// A log whose first line is from this period may have been rotated before anybody read it.
    unobserved: Option<std::ops::Range<Timestamp>>,
    pieces: Vec<Piece>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// For the line with the newest time.
    Searching,
    /// All but so many bytes are new.
    Skipping(usize),
}

impl PodLog {
    /// `started` is when the container did.
    pub(crate) fn read(&mut self, started: Option<Timestamp>, now: Timestamp) -> Reading<'_> {
        let is_first = self.bytes_since == 0;
        let rotatable = started.and_then(|started| started.checked_add(ROTATION_INTERVAL).ok());
        Reading {
            log: self,
            phase: if is_first { Phase::Skipping(0) } else { Phase::Searching },
            head: Some(Vec::new()),
            unobserved: rotatable.filter(|_| is_first).map(|from| from..now),
            pieces: Vec::new(),
        }
    }
}

impl Reading<'_> {
    pub(crate) fn push(&mut self, mut bytes: &[u8]) -> Vec<Piece> {
        while let Some((&byte, rest)) = bytes.split_first() {
            if let Some(head) = &mut self.head {
                head.push(byte);
                bytes = rest;
                if byte == b' ' || byte == b'\n' || head.len() == TIMESTAMP_BYTES_MAX {
                    self.begin_line();
                }
            } else {
                let length = bytes.iter().position(|byte| *byte == b'\n').map_or(bytes.len(), |end| end + 1);
                let (text, rest) = bytes.split_at(length);
                self.text(text);
                bytes = rest;
            }
        }
        std::mem::take(&mut self.pieces)
    }

    /// At the end of the log of a container that has ended.
    pub(crate) fn finish(mut self) -> Vec<Piece> {
        if self.head.as_ref().is_some_and(|head| !head.is_empty()) {
            self.begin_line();
        }
        if self.phase != Phase::Skipping(0) {
            self.pieces.push(Piece::Gap);
        }
        self.pieces
    }

    fn begin_line(&mut self) {
        let head = self.head.take().unwrap_or_default();
        let time: Option<Timestamp> =
            str::from_utf8(&head).ok().and_then(|head| head.strip_suffix(' ')?.parse().ok());
        let is_unobserved =
            self.unobserved.take().zip(time).is_some_and(|(period, time)| period.contains(&time));
        if time > self.log.newest {
            if is_unobserved || self.phase != Phase::Skipping(0) {
                self.pieces.push(Piece::Gap);
            }
            self.phase = Phase::Skipping(0);
            self.log.newest = time;
            self.log.bytes_since = 0;
        } else if time == self.log.newest && self.phase == Phase::Searching {
            self.phase = Phase::Skipping(self.log.bytes_since);
        }
        // A kubelet's own messages have no timestamp.
        if time.is_some() {
            self.unseen(&head);
        } else {
            self.text(&head);
        }
    }

    fn text(&mut self, text: &[u8]) {
        match (self.unseen(text), self.pieces.last_mut()) {
            ([], _) => {}
            (new, Some(Piece::Output(output))) => output.extend(new),
            (new, Some(Piece::Gap) | None) => self.pieces.push(Piece::Output(new.to_vec())),
        }
        if text.ends_with(b"\n") {
            self.head = Some(Vec::new());
        }
    }

    /// Counts the bytes as seen, and returns those that were not yet.
    fn unseen<'b>(&mut self, bytes: &'b [u8]) -> &'b [u8] {
        let Phase::Skipping(seen) = self.phase else { return &[] };
        let new = bytes.get(seen..).unwrap_or_default();
        self.phase = Phase::Skipping(seen.saturating_sub(bytes.len()));
        self.log.bytes_since += new.len();
        new
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    fn shown(pieces: Vec<Piece>) -> String {
        let text = |piece| match piece {
            Piece::Output(bytes) => String::from_utf8(bytes).unwrap(),
            Piece::Gap => "?".to_owned(),
        };
        pieces.into_iter().map(text).collect()
    }

    #[test]
    fn a_rotation_is_a_gap_unless_the_reader_has_followed_it() {
        let file = |seconds: &[i64]| seconds.iter().map(|n| format!("{} {n}\n", at(*n))).collect::<String>();
        for (now, first, second, expected) in [
            (0, file(&[1, 2]), file(&[4, 5]), "1 2 ?4 5 "),
            (0, file(&[1, 2, 3, 4]), file(&[3, 4, 5]), "1 2 3 4 5 "),
            (0, file(&[1]), file(&[]), "1 ?"),
            (0, file(&[60]), file(&[60]), "60 "),
            (99, file(&[60]), file(&[60]), "?60 "),
            (99, file(&[1, 60]), file(&[1, 60]), "1 60 "),
        ] {
            let mut log = PodLog::default();
            let mut pieces = log.read(Some(at(0)), at(now)).push(first.as_bytes());
            let mut last = log.read(Some(at(0)), at(99));
            pieces.extend(last.push(second.as_bytes()));
            pieces.extend(last.finish());
            assert_eq!(shown(pieces).replace('\n', " "), expected);
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn each_byte_is_passed_on_once_wherever_connections_break(
            lines in vec((proptest::option::of(0..5_i64), "[ab ]{0,9}\n|a{50}\n"), 0..9),
            breaks in vec(0..300_usize, 0..4),
            chunk in 1..50_usize,
        ) {
            let stamped = |(time, text): &(Option<i64>, String)| time.map_or(text.clone(), |time| format!("{:.9} {text}", at(time)));
            let file: String = lines.iter().map(stamped).collect();
            let mut log = PodLog::default();
            let mut pieces = Vec::new();
            for end in breaks {
                pieces.extend(log.read(None, at(0)).push(&file.as_bytes()[..end.min(file.len())]));
            }
            let mut last = log.read(None, at(0));
            pieces.extend(file.as_bytes().chunks(chunk).flat_map(|bytes| last.push(bytes)));
            pieces.extend(last.finish());
            prop_assert_eq!(shown(pieces), lines.into_iter().map(|(_, text)| text).collect::<String>());
        }
    }
}
