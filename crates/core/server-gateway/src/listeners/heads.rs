//! Finds HTTP/1.1 requests that state their length in two ways.
//!
//! A proxy that trusts `Content-Length` and a server that trusts `Transfer-Encoding` see different requests in the same
//! stream (RFC 9112, section 6.1). hyper trusts the second, closes the connection afterwards, and drops the first
//! header before anything else can see it. So this module parses the stream in parallel, and such requests can be
//! refused.

/// Bytes kept of each line: enough for the longest line that matters, a content length.
const LINE_BYTES_KEPT: usize = 64;

/// The start of an HTTP/2 connection. HTTP/2 frames state their length in only one way.
const HTTP2_PREFACE: &[u8] = b"PRI * HTTP/2";

/// Parses the heads of requests. Pure: bytes in, verdict out.
#[derive(Debug, Default)]
pub(super) struct Heads {
    place: Place,
    /// The beginning of the current line.
    line: Vec<u8>,
    head: Head,
    /// The number of complete heads.
    ended: u64,
}

/// The position of the next byte in the structure of the stream.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Place {
    #[default]
    Head,
    Body {
        left: u64,
    },
    ChunkSize,
    Chunk {
        left: u64,
    },
    ChunkEnd,
    Trailers,
    /// The stream is not HTTP/1.1, or so malformed that no further request is read.
    Beyond,
}

/// The length headers of the current head so far.
#[derive(Clone, Copy, Debug, Default)]
struct Head {
    begun: bool,
    is_chunked: bool,
    length: Option<Length>,
}

#[derive(Clone, Copy, Debug)]
enum Length {
    Bytes(u64),
    Unreadable,
}

// === impl Heads ===

impl Heads {
    /// Parses the next bytes. Returns the number of the request, from 0, that states its length in two ways. This is
    /// always the last request: nothing after it is read.
    pub(super) fn observe(&mut self, mut bytes: &[u8]) -> Option<u64> {
        while !bytes.is_empty() {
            match self.place {
                Place::Beyond => return None,
                Place::Body { left } | Place::Chunk { left } => {
                    let taken = left.min(bytes.len() as u64);
                    bytes = bytes.get(usize::try_from(taken).unwrap_or(usize::MAX)..).unwrap_or_default();
                    self.skip(left - taken);
                }
                Place::Head | Place::ChunkSize | Place::ChunkEnd | Place::Trailers => {
                    let end = bytes.iter().position(|byte| *byte == b'\n');
                    let (line, rest) = bytes.split_at(end.unwrap_or(bytes.len()));
                    let room = LINE_BYTES_KEPT.saturating_sub(self.line.len());
                    self.line.extend(line.iter().take(room));
                    bytes = rest.get(1..).unwrap_or_default();
                    if end.is_some() && self.end_line() {
                        return Some(self.ended - 1);
                    }
                }
            }
        }
        None
    }

    fn skip(&mut self, left: u64) {
        self.place = match (self.place, left) {
            (Place::Body { .. }, 0) => Place::Head,
            (Place::Body { .. }, left) => Place::Body { left },
            (_, 0) => Place::ChunkEnd,
            (_, left) => Place::Chunk { left },
        };
    }

    /// Whether the line ends a head that states its length in two ways.
    fn end_line(&mut self) -> bool {
        let line = std::mem::take(&mut self.line);
        let text = line.strip_suffix(b"\r").unwrap_or(&line);
        match self.place {
            Place::Head if !text.is_empty() => self.head_line(text),
            Place::Head if self.head.begun => return self.end_head(),
            Place::ChunkSize => self.place = chunk(text),
            Place::ChunkEnd => self.place = Place::ChunkSize,
            Place::Trailers if text.is_empty() => self.place = Place::Head,
            Place::Head | Place::Trailers | Place::Body { .. } | Place::Chunk { .. } | Place::Beyond => {}
        }
        self.line = line; // keeps its capacity
        self.line.clear();
        false
    }

    fn head_line(&mut self, text: &[u8]) {
        if !self.head.begun {
            self.head.begun = true;
            if text.starts_with(HTTP2_PREFACE) {
                self.place = Place::Beyond;
            }
            return;
        }
        let Some(colon) = text.iter().position(|byte| *byte == b':') else { return };
        let (name, value) = text.split_at(colon);
        if name.eq_ignore_ascii_case(b"transfer-encoding") {
            self.head.is_chunked = true;
        } else if name.eq_ignore_ascii_case(b"content-length") {
            let bytes = number(value.get(1..).unwrap_or_default().trim_ascii(), 10);
            self.head.length = Some(bytes.map_or(Length::Unreadable, Length::Bytes));
        }
    }

    fn end_head(&mut self) -> bool {
        self.ended += 1;
        let Head { begun: _, is_chunked, length } = std::mem::take(&mut self.head);
        self.place = match (is_chunked, length) {
            (true, Some(_)) | (false, Some(Length::Unreadable)) => Place::Beyond,
            (true, None) => Place::ChunkSize,
            (false, None | Some(Length::Bytes(0))) => Place::Head,
            (false, Some(Length::Bytes(left))) => Place::Body { left },
        };
        is_chunked && length.is_some()
    }
}

/// The position after the line with a chunk's size.
fn chunk(line: &[u8]) -> Place {
    let size = line.split(|byte| *byte == b';').next().unwrap_or_default();
    match number(size.trim_ascii(), 16) {
        Some(0) => Place::Trailers,
        Some(left) => Place::Chunk { left },
        None => Place::Beyond,
    }
}

fn number(text: &[u8], radix: u32) -> Option<u64> {
    let text = std::str::from_utf8(text).ok()?;
    if text.starts_with('+') { None } else { u64::from_str_radix(text, radix).ok() }
}

#[cfg(test)]
mod tests;
