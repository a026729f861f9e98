//! The one reader of files that people type: whatever their editor or shell has added, the text is the same.

use std::borrow::Cow;
use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::path::Path;

use encoding_rs::UTF_8;

/// Far above any configuration, policy or bundle of certificates; a wrong path to an image is refused at once.
const BYTES_MAX: u64 = 64 << 20;

/// Reads a file as [`decode`] does.
pub fn read(path: impl AsRef<Path>) -> io::Result<String> {
    read_from(File::open(path)?)
}

/// Like [`read`], for standard input or a file that is open.
pub fn read_from(from: impl Read) -> io::Result<String> {
    let mut bytes = Vec::new();
    if from.take(BYTES_MAX + 1).read_to_end(&mut bytes)? as u64 > BYTES_MAX {
        return Err(io::Error::new(
            ErrorKind::FileTooLarge,
            format!("it has more than {} MiB", BYTES_MAX >> 20),
        ));
    }
    decode(&bytes)
}

/// Reads a file that holds one value, such as a password: without the line breaks and blank lines after it.
pub fn read_value(path: impl AsRef<Path>) -> io::Result<String> {
    Ok(value(&read(path)?).to_owned())
}

/// The text without a byte order mark, and with LF for CRLF. UTF-16, which PowerShell writes, is known by its mark.
pub fn decode(bytes: &[u8]) -> io::Result<String> {
    let (text, _, is_malformed) = UTF_8.decode(bytes);
    if is_malformed {
        return Err(io::Error::new(ErrorKind::InvalidData, "it is not text; save it as UTF-8"));
    }
    Ok(text.replace("\r\n", "\n"))
}

/// Like [`decode`], for what others have written and the user cannot save again: U+FFFD stands for what is malformed,
/// and the ends of lines stay.
pub fn lossy(bytes: &[u8]) -> Cow<'_, str> {
    UTF_8.decode(bytes).0
}

/// Like [`lossy`], for a file that is passed on as it is to clients that cannot read UTF-16.
pub fn lossy_utf8(bytes: &[u8]) -> Cow<'_, str> {
    UTF_8.decode_with_bom_removal(bytes).0
}

/// `text` up to the end of its last line that is not blank. Spaces in that line stay: a password may end with one.
pub fn value(text: &str) -> &str {
    let filled = text.trim_end().len();
    let end =
        text.get(filled..).and_then(|rest| rest.find(['\r', '\n'])).map_or(text.len(), |at| filled + at);
    text.get(..end).unwrap_or(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_way_to_save_a_text_reads_the_same() {
        for clean in ["word", "a b ", "ä\n\n  🙂", " x\ty"] {
            for end in ["", "\n", "\n\n", "\n \t\n"] {
                for text in [format!("{clean}{end}"), format!("{clean}{end}").replace('\n', "\r\n")] {
                    let marked = format!("\u{feff}{text}");
                    let little = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
                    let big = marked.encode_utf16().flat_map(u16::to_be_bytes).collect();
                    for bytes in [text.into_bytes(), marked.into_bytes(), little, big] {
                        let read = read_from(bytes.as_slice()).unwrap();
                        assert_eq!(read, format!("{clean}{end}"));
                        assert_eq!(value(&read), clean);
                    }
                }
            }
        }
    }

    #[test]
    fn foreign_text_loses_only_its_mark_and_what_is_malformed() {
        for read in [lossy, lossy_utf8] {
            assert_eq!(read(b"\xef\xbb\xbfcaf\xe9\r\n"), "caf\u{fffd}\r\n");
        }
        assert_eq!(lossy(b"\xff\xfea\0"), "a");
        assert_ne!(lossy_utf8(b"\xff\xfea\0"), "a");
    }

    #[test]
    fn what_is_no_text_is_refused() {
        for bytes in [&b"caf\xe9"[..], b"\xff\xfea", b"\xff\xfe\x00\xd8"] {
            assert!(decode(bytes).unwrap_err().to_string().contains("UTF-8"), "{bytes:?}");
        }
        assert_eq!(read_from(io::repeat(b'x')).unwrap_err().kind(), ErrorKind::FileTooLarge);
    }
}
