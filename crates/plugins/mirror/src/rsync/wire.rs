//! The encodings of version 30 of rsync's protocol, as far as a receiver of whole files needs them.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt as _, BufReader};

use crate::entry::{Details, LINK};

/// A daemon says nothing while it walks a large tree.
const SILENCE_MAX: Duration = Duration::from_secs(600);

/// The longest line, path or message, and the longest piece of a file.
const TEXT_BYTES_MAX: usize = 8 << 10;
const LITERAL_BYTES_MAX: usize = 1 << 20;

/// Errors about single files that are kept until the session asks for them.
const ERRORS_MAX: usize = 10_000;

/// The tag of a frame is 7 more than the kind of its message.
const DATA: u8 = 7;
const TRANSFER_ERROR: u8 = 8;
const ERROR: u8 = 10;
const NOT_SENT: u8 = 109;

/// The flags of an entry.
const SAME_MODE: u16 = 1 << 1;
const EXTENDED: u16 = 1 << 2;
const SAME_NAME: u16 = 1 << 5;
const LONG_NAME: u16 = 1 << 6;
const SAME_TIME: u16 = 1 << 7;

pub(super) struct Reader<R> {
    stream: BufReader<R>,
    /// What is left of the present frame of data. None before the stream has frames.
    left: Option<usize>,
    /// Entries and indexes are sent as differences from the one before.
    path: Vec<u8>,
    details: Details,
    index: i64,
    /// What the daemon has said of files and directories that it cannot read.
    pub(super) errors: Vec<String>,
    /// The reasons why files will not come, by index. Messages overtake data.
    not_sent: BTreeMap<u32, String>,
}

pub(super) fn refusal(reason: impl Into<String>) -> io::Error {
    io::Error::other(reason.into())
}

/// A failure that another connection may not have.
pub(super) fn interruption(reason: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::ConnectionAborted, reason.into())
}

/// Data of less than 16 MiB as one frame.
pub(super) fn frame(data: &[u8]) -> Vec<u8> {
    [&(data.len() as u32 | u32::from(DATA) << 24).to_le_bytes(), data].concat()
}

/// Sorts as both ends number the entries: the root first, and in each directory the files before the directories.
pub(super) fn sort_key(path: &[u8], is_directory: bool) -> Vec<u8> {
    let (mut key, mut components) =
        (vec![0], path.split(|byte| *byte == b'/').filter(|_| path != b".").peekable());
    while let Some(name) = components.next() {
        let has_entries = is_directory || components.peek().is_some();
        key.extend(if has_entries { [&[2], name, b"/"].concat() } else { [&[1], name].concat() });
    }
    key
}

impl<R: AsyncRead + Unpin> Reader<R> {
    pub(super) fn new(stream: R) -> Self {
        Self {
            stream: BufReader::with_capacity(64 << 10, stream),
            left: None,
            path: Vec::new(),
            details: Details::default(),
            index: -1,
            errors: Vec::new(),
            not_sent: BTreeMap::new(),
        }
    }

    pub(super) async fn line(&mut self) -> io::Result<String> {
        let mut line = Vec::new();
        while line.len() < TEXT_BYTES_MAX {
            match self.byte().await? {
                b'\n' => break,
                byte => line.push(byte),
            }
        }
        Ok(String::from_utf8_lossy(&line).replace(char::is_control, ""))
    }

    /// Reads the daemon's capabilities and its seed, of which neither matters here.
    pub(super) async fn begin_multiplexing(&mut self) -> io::Result<()> {
        self.number(1).await?;
        self.bytes(4).await?;
        self.left = Some(0);
        Ok(())
    }

    /// The next entry of the list; none at its end.
    pub(super) async fn entry(&mut self) -> io::Result<Option<(Vec<u8>, Details)>> {
        let mut flags = u16::from(self.byte().await?);
        if flags == 0 {
            return Ok(None);
        }
        if flags & EXTENDED != 0 {
            flags |= u16::from(self.byte().await?) << 8;
        }
        let shared = if flags & SAME_NAME == 0 { 0 } else { self.byte().await? };
        let length = if flags & LONG_NAME == 0 { self.byte().await?.into() } else { self.number(1).await? };
        let rest = self.text(length).await?;
        self.path.truncate(shared.into());
        self.path.extend(rest);
        self.details.size = Some(self.number(3).await?);
        if flags & SAME_TIME == 0 {
            self.details.modified = self.number(4).await?.cast_signed();
        }
        if flags & SAME_MODE == 0 {
            self.details.mode = self.word().await?;
        }
        let mut details = self.details.clone();
        if details.kind() == LINK {
            let length = self.number(1).await?;
            // A daemon that is not confined to its module puts this before the targets of the links that it stores.
            details.link = String::from_utf8_lossy(&self.text(length).await?)
                .trim_start_matches("/rsyncd-munged/")
                .to_owned();
        }
        Ok(Some((self.path.clone(), details)))
    }

    /// Waits until data comes, or the daemon says that it will not send this file. Then returns why not.
    pub(super) async fn refusal_of(&mut self, index: u32) -> io::Result<Option<String>> {
        while self.left == Some(0) && !self.not_sent.contains_key(&index) {
            self.left = Some(self.next_frame().await?);
        }
        Ok(self.not_sent.remove(&index))
    }

    /// The index of the file that follows.
    pub(super) async fn index(&mut self) -> io::Result<u32> {
        self.index = match self.byte().await? {
            0 | 0xff => return Err(refusal("the transfer has ended early")),
            0xfe => match [self.byte().await?, self.byte().await?] {
                [highest @ 0x80..=0xff, lowest] => {
                    u32::from_le_bytes([lowest, self.byte().await?, self.byte().await?, highest & 0x7f])
                        .into()
                }
                difference => self.index + i64::from(u16::from_be_bytes(difference)),
            },
            difference => self.index + i64::from(difference),
        };
        u32::try_from(self.index).map_err(io::Error::other)
    }

    /// The next piece of a file; none at its end.
    pub(super) async fn literal(&mut self) -> io::Result<Option<Vec<u8>>> {
        match self.word().await? as usize {
            0 => Ok(None),
            length @ ..=LITERAL_BYTES_MAX => self.bytes(length).await.map(Some),
            _ => Err(refusal("it refers to a block that was never offered")),
        }
    }

    pub(super) async fn drain(&mut self) -> io::Result<()> {
        tokio::io::copy(&mut self.stream, &mut tokio::io::sink()).await.map(drop)
    }

    /// A number of at least so many bytes. The leading ones of its first byte count the further bytes, and the rest of
    /// that byte is the highest one.
    async fn number(&mut self, least: usize) -> io::Result<u64> {
        let first = self.byte().await?;
        let further = first.leading_ones().min(6);
        let mut bytes = self.bytes(least - 1 + further as usize).await?;
        bytes.push(first & (0xff >> further));
        Ok(bytes.iter().take(8).rev().fold(0, |number, byte| number << 8 | u64::from(*byte)))
    }

    async fn word(&mut self) -> io::Result<u32> {
        Ok(self.bytes(4).await?.iter().rev().fold(0, |word, byte| word << 8 | u32::from(*byte)))
    }

    async fn byte(&mut self) -> io::Result<u8> {
        Ok(self.bytes(1).await?.first().copied().unwrap_or_default())
    }

    async fn text(&mut self, length: u64) -> io::Result<Vec<u8>> {
        if length > TEXT_BYTES_MAX as u64 {
            Err(refusal("a name is too long"))
        } else {
            self.bytes(length as usize).await
        }
    }

    pub(super) async fn bytes(&mut self, length: usize) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::with_capacity(length);
        while bytes.len() < length {
            if self.left == Some(0) {
                self.left = Some(self.next_frame().await?);
                continue;
            }
            let count = (length - bytes.len()).min(self.left.unwrap_or(usize::MAX));
            self.append(&mut bytes, count).await?;
            self.left = self.left.map(|left| left - count);
        }
        Ok(bytes)
    }

    /// The length of the next frame if it has data.
    async fn next_frame(&mut self) -> io::Result<usize> {
        let mut head = Vec::new();
        self.append(&mut head, 4).await?;
        let tag = head.pop().unwrap_or_default();
        let length = head.iter().rev().fold(0, |length, byte| length << 8 | usize::from(*byte));
        if tag == DATA {
            return Ok(length);
        }
        let mut message = Vec::new();
        self.append(&mut message, length).await?;
        let text = format!("{:.2000}", String::from_utf8_lossy(&message).trim());
        match tag {
            TRANSFER_ERROR | NOT_SENT if self.errors.len() + self.not_sent.len() >= ERRORS_MAX => {
                return Err(refusal(format!("it cannot read more than {ERRORS_MAX} entries")));
            }
            TRANSFER_ERROR => self.errors.push(text),
            NOT_SENT => {
                let index = u32::from_le_bytes(message.first_chunk().copied().unwrap_or_default());
                let reason = self.errors.pop().unwrap_or_else(|| "it has vanished".to_owned());
                self.not_sent.insert(index, reason);
            }
            ERROR => {
                let may_pass = text.contains("received SIG") || text.contains("timeout");
                let said = self
                    .errors
                    .pop()
                    .into_iter()
                    .chain([text])
                    .collect::<Vec<_>>()
                    .join("; ")
                    .replace(char::is_control, " ");
                return Err(if may_pass { interruption(said) } else { refusal(said) });
            }
            _ => {}
        }
        Ok(0)
    }

    async fn append(&mut self, to: &mut Vec<u8>, count: usize) -> io::Result<()> {
        let start = to.len();
        to.resize(start + count, 0);
        match tokio::time::timeout(
            SILENCE_MAX,
            self.stream.read_exact(to.get_mut(start..).unwrap_or_default()),
        )
        .await
        {
            Ok(Err(error)) if error.kind() == io::ErrorKind::UnexpectedEof => {
                let said = self.errors.last().map(|error| format!(" after {error}")).unwrap_or_default();
                Err(interruption(format!("it has closed the connection{said}")))
            }
            Ok(read) => read.map(drop),
            Err(_) => Err(interruption("it has stopped responding")),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    #[test]
    fn files_come_before_directories_whose_names_end_with_a_slash() {
        let sorted = [
            (".", true),
            ("a.b", false),
            ("z", false),
            ("a-b", true),
            ("a", true),
            ("a/z", false),
            ("a/b", true),
            ("a0", true),
        ];
        assert!(sorted.map(|(path, is_directory)| sort_key(path.as_bytes(), is_directory)).is_sorted());
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn any_list_ends_with_an_error_or_its_end_however_it_is_framed(list in prop::collection::vec(any::<u8>(), 0..400), size in 1..50_usize) {
            let read = |stream: Vec<u8>| tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap().block_on(async {
                let mut reader = Reader { left: Some(0), ..Reader::new(&*stream) };
                let mut entries = Vec::new();
                while let Ok(Some(entry)) = reader.entry().await {
                    entries.push(entry);
                }
                entries
            });
            prop_assert_eq!(read(list.chunks(size).flat_map(frame).collect()), read(frame(&list)));
        }
    }
}
