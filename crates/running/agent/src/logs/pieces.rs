//! Reads the next lines of all logs of a process, for a core that passes them on to `gossamer plugin logs`.

use std::io;
use std::path::Path;

use gossamer_wire::agent_status::{LogPiece, LogPieces, LogRequest};

use super::{From, PIECE_BYTES, Reader, choice};
use crate::agent::Target;
use crate::supervision::SeatName;

/// One answer stays well within a call. The next one continues.
const BYTES_MAX: usize = 1 << 20;

/// Blocks. Every log has a piece, if only an empty one, so that the next request knows where it goes on.
pub(crate) fn read(
    directory: &Path,
    process: &str,
    current: &[SeatName],
    request: &LogRequest,
) -> io::Result<LogPieces> {
    let mut pieces = Vec::new();
    let mut bytes = 0;
    let mut seats =
        Vec::from_iter(choice::logged(directory, &Target { process: process.to_owned(), instance: None })?);
    // The last lines on a screen should not be those of a canary that has long ended.
    seats.sort_by_key(|seat| current.contains(seat));
    for seat in seats {
        let path = choice::path(directory, &seat);
        let from = match request.offsets.get(&seat.instance) {
            Some(offset) => From::Offset(*offset),
            None if current.contains(&seat) || choice::is_recent(&path) => From::End(request.tail_bytes),
            None => From::End(0),
        };
        let mut reader = Reader::open(&path, from)?;
        let mut content = if bytes < BYTES_MAX { reader.next()? } else { Vec::new() };
        let left_out = content.len() - whole_lines(&content);
        content.truncate(content.len() - left_out);
        let text = String::from_utf8_lossy(&content).into_owned();
        bytes += text.len();
        pieces.push(LogPiece { instance: seat.instance, text, next: reader.offset() - left_out as u64 });
    }
    Ok(LogPieces { pieces })
}

/// How many bytes to pass on. A line that a full piece has cut follows in the next one. The last words of a program
/// may lack their line break, and must not wait for it.
fn whole_lines(content: &[u8]) -> usize {
    match content.iter().rposition(|byte| *byte == b'\n') {
        Some(last) if content.len() == PIECE_BYTES => last + 1,
        Some(_) | None => content.len(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_that_follow_each_other_get_every_line_once_and_whole() {
        let directory = tempfile::tempdir().unwrap();
        let written: String = (0..30_000).map(|number| format!("line {number}\n")).collect();
        std::fs::write(directory.path().join("notes.1001.log"), &written).unwrap();
        std::fs::write(directory.path().join("other.1.log"), "of another\n").unwrap();
        let mut request =
            LogRequest { plugin: "notes".parse().unwrap(), offsets: [].into(), tail_bytes: u64::MAX };
        let mut lines = Vec::new();
        loop {
            let pieces = read(directory.path(), "notes", &[], &request).unwrap().pieces;
            let [LogPiece { instance: 1001, text, next }] = &pieces[..] else { panic!("{pieces:?}") };
            if text.is_empty() {
                break;
            }
            lines.extend(text.lines().map(str::to_owned));
            request.offsets.insert(1001, *next);
        }
        assert_eq!(lines, written.lines().collect::<Vec<_>>());
    }
}
