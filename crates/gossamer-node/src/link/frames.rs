//! Follows the HTTP/2 frames in one direction of a connection. Pure: it only counts the bytes that it is shown.
//!
//! Nodes add one type of frame, the *receipt*, which says how many bytes of streams its sender has read. It shows progress
//! where TCP cannot: a relay acknowledges data long before the peer has it. A peer that does not know the type ignores
//! the frame (RFC 9113, section 5.5).

#[cfg(test)]
mod tests;

/// What a client sends before its first frame (RFC 9113, section 3.4).
const PREFACE_BYTES: usize = 24;
const HEAD_BYTES: usize = 9;

/// Types of frames.
const HEADERS: u8 = 0x1;
const SETTINGS: u8 = 0x4;
const PUSH_PROMISE: u8 = 0x5;
const PING: u8 = 0x6;
const GOAWAY: u8 = 0x7;
const CONTINUATION: u8 = 0x9;
/// From the range that RFC 7540 has left for experiments.
const RECEIPT: u8 = 0xf0;

/// Flags of frames.
const ACK: u8 = 0x1;
const END_HEADERS: u8 = 0x4;

/// The head of a receipt, which belongs to no stream. Its payload is one big-endian number of eight bytes.
const RECEIPT_HEAD: [u8; HEAD_BYTES] = [0, 0, 8, RECEIPT, 0, 0, 0, 0, 0];

/// What has passed in one direction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Counts {
    pub(super) bytes: u64,
    /// The bytes of frames that belong to a stream, with their heads. Receipts leave out all other frames, or every
    /// receipt would cause another.
    pub(super) stream_bytes: u64,
    pub(super) pings: u64,
    pub(super) pongs: u64,
    /// The number in the last receipt.
    pub(super) receipt: Option<u64>,
    pub(super) has_goaway: bool,
}

/// The position within the frames of one direction.
#[derive(Debug, Default)]
pub(super) struct Frames {
    counts: Counts,
    /// The part of the next frame's head that has passed.
    head: Vec<u8>,
    payload: Payload,
    payload_bytes_left: usize,
    has_settings: bool,
    is_within_headers: bool,
}

/// What the payload of the current frame is.
#[derive(Debug, Default)]
enum Payload {
    OfStream,
    /// The bytes of the number that have passed.
    Receipt(u64),
    #[default]
    Other,
}

/// The frame that confirms `stream_bytes`.
pub(super) fn receipt(stream_bytes: u64) -> Vec<u8> {
    [RECEIPT_HEAD.as_slice(), stream_bytes.to_be_bytes().as_slice()].concat()
}

// === impl Frames ===

impl Frames {
    /// For what a client sends.
    pub(super) fn of_client() -> Self {
        Self { payload_bytes_left: PREFACE_BYTES, ..Self::default() }
    }

    /// For what a server sends.
    pub(super) fn of_server() -> Self {
        Self::default()
    }

    pub(super) fn counts(&self) -> Counts {
        self.counts
    }

    /// Whether another frame may be inserted here. None may precede the first SETTINGS, or divide a block of headers.
    pub(super) fn allows_insertion(&self) -> bool {
        let is_between_frames = self.head.is_empty() && self.payload_bytes_left == 0;
        is_between_frames && self.has_settings && !self.is_within_headers
    }

    /// Takes the next bytes, which may begin and end anywhere in a frame.
    pub(super) fn observe(&mut self, mut bytes: &[u8]) {
        self.counts.bytes += bytes.len() as u64;
        while !bytes.is_empty() {
            bytes =
                if self.payload_bytes_left > 0 { self.take_payload(bytes) } else { self.take_head(bytes) };
        }
    }

    /// Returns the bytes after the head.
    fn take_head<'a>(&mut self, bytes: &'a [u8]) -> &'a [u8] {
        let missing = HEAD_BYTES - self.head.len();
        let (taken, rest) = bytes.split_at(missing.min(bytes.len()));
        self.head.extend_from_slice(taken);
        if let Ok(head) = <[u8; HEAD_BYTES]>::try_from(self.head.as_slice()) {
            self.head.clear();
            self.begin_frame(head);
        }
        rest
    }

    fn begin_frame(&mut self, head: [u8; HEAD_BYTES]) {
        let [high, middle, low, kind, flags, stream @ ..] = head;
        self.payload_bytes_left = u32::from_be_bytes([0, high, middle, low]) as usize;
        self.payload = if head == RECEIPT_HEAD {
            Payload::Receipt(0)
        } else if u32::from_be_bytes(stream) == 0 {
            Payload::Other
        } else {
            self.counts.stream_bytes += HEAD_BYTES as u64;
            Payload::OfStream
        };
        match kind {
            HEADERS | PUSH_PROMISE | CONTINUATION => self.is_within_headers = flags & END_HEADERS == 0,
            SETTINGS => self.has_settings = true,
            PING if flags & ACK == 0 => self.counts.pings += 1,
            PING => self.counts.pongs += 1,
            GOAWAY => self.counts.has_goaway = true,
            _ => {}
        }
    }

    /// Returns the bytes after the payload.
    fn take_payload<'a>(&mut self, bytes: &'a [u8]) -> &'a [u8] {
        let (taken, rest) = bytes.split_at(self.payload_bytes_left.min(bytes.len()));
        self.payload_bytes_left -= taken.len();
        match &mut self.payload {
            Payload::OfStream => self.counts.stream_bytes += taken.len() as u64,
            Payload::Receipt(number) => {
                for byte in taken {
                    *number = (*number << 8) | u64::from(*byte);
                }
                if self.payload_bytes_left == 0 {
                    self.counts.receipt = Some(*number);
                }
            }
            Payload::Other => {}
        }
        rest
    }
}
