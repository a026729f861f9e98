//! A client of rsync daemons that lists a tree and downloads whole files, in version 30 of the protocol (rsync 3.0).
//!
//! The program `rsync` could only write to a disk, and would connect past the egress guard.

mod wire;

use std::io;
use std::time::Duration;

use axum::body::Body;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use bytes::Bytes;
use futures::{FutureExt as _, StreamExt as _, TryStreamExt as _};
use gossamer_egress::{Client, Login};
use gossamer_sdk::PluginError;
use gossamer_sdk::sync::Inventory;
use md5::{Digest as _, Md5};
use percent_encoding::percent_decode_str;
use tokio::io::AsyncWriteExt as _;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use url::Url;

use self::wire::{Reader, frame, refusal, sort_key};
use crate::entry::{DIRECTORY, Entry};
use crate::settings::Source;
use crate::sync::{DOWNLOADS_MAX, ENTRIES_MAX};

const PORT: u16 = 873;
const VERSION: u32 = 30;

/// Lines of a daemon's message of the day.
const LINES_MAX: usize = 1_000;

/// Files that are asked for ahead, so that a distant server is never waited for.
const AHEAD_MAX: usize = 256;

/// Pieces of a file that wait for the registry, of 32 KiB each.
const PIECES_MAX: usize = 16;

/// The flag of a request for the content of a file.
const TRANSFER: u16 = 1 << 15;

/// How long the end of a session is waited for, which only keeps the daemon's log clean.
const CLOSE_MAX: Duration = Duration::from_secs(2);

pub(crate) struct Session {
    reader: Reader<OwnedReadHalf>,
    writer: OwnedWriteHalf,
}

impl Session {
    /// Connects, and puts the upstream's entries into `entries`, in the order by which the protocol numbers them.
    pub(crate) async fn open(
        client: &Client,
        source: &Source,
        entries: &Inventory<Entry>,
    ) -> Result<Self, PluginError> {
        let host = source.url.host_str().unwrap_or_default();
        let (reader, writer) = client.connect(host, source.url.port().unwrap_or(PORT)).await?.into_split();
        let mut session = Self { reader: Reader::new(reader), writer };
        let login = login(&source.url, client.login(host).await?);
        let withheld = client.withheld_login(host).await?.filter(|_| source.url.password().is_none());
        let note = withheld.map(|withheld| format!(" ({withheld})")).unwrap_or_default();
        session
            .greet(source, login)
            .await
            .map_err(|error| format!("rsync from {host} failed: {error}{note}"))?;
        session.list(entries).await.map_err(|error| format!("rsync from {host} failed: {error}"))?;
        Ok(session)
    }

    async fn greet(&mut self, source: &Source, login: Option<Login>) -> io::Result<()> {
        let path = percent_decode_str(source.url.path().trim_matches('/')).decode_utf8_lossy();
        if path.contains(char::is_control) {
            return Err(refusal("the path has a control character"));
        }
        let greeting = self.reader.line().await?;
        let version = greeting
            .strip_prefix("@RSYNCD: ")
            .and_then(|rest| rest.split(['.', ' ']).next()?.parse::<u32>().ok());
        if version.is_none_or(|version| version < VERSION) {
            return Err(refusal(format!("it is no daemon of rsync 3.0 or newer: {greeting:.80}")));
        }
        let module = path.split('/').next().unwrap_or_default();
        self.writer.write_all(format!("@RSYNCD: {VERSION}.0\n{module}\n").as_bytes()).await?;
        self.log_in(login).await?;
        // Recursive, with links and times. No `i` among the capabilities: the whole list comes first.
        let arguments = format!(
            "--server\0--sender\0-ltre.\0.\0{}/\0\0",
            path.replace('\\', "\\\\").replace('*', "\\*").replace('?', "\\?").replace('[', "\\[")
        );
        self.writer.write_all(arguments.as_bytes()).await?;
        self.reader.begin_multiplexing().await?;
        for rule in source.exclusions.iter().map(|pattern| format!("- {pattern}")).chain([String::new()]) {
            self.writer
                .write_all(&frame(&[&(rule.len() as u32).to_le_bytes(), rule.as_bytes()].concat()))
                .await?;
        }
        Ok(())
    }

    async fn log_in(&mut self, login: Option<Login>) -> io::Result<()> {
        for _ in 0..LINES_MAX {
            let line = self.reader.line().await?;
            if let Some(challenge) = line.strip_prefix("@RSYNCD: AUTHREQD ") {
                let Login { user, password } = login.as_ref().ok_or_else(|| {
                    refusal("it asks for a password; put one into the file that GOSSAMER_NETRC names")
                })?;
                let response = STANDARD_NO_PAD.encode(Md5::digest(format!("{password}{challenge}")));
                self.writer.write_all(format!("{user} {response}\n").as_bytes()).await?;
            } else if line == "@RSYNCD: OK" {
                return Ok(());
            } else if line.starts_with("@ERROR") || line == "@RSYNCD: EXIT" {
                return Err(refusal(line));
            }
        }
        Err(refusal("its greeting does not end"))
    }

    async fn list(&mut self, entries: &Inventory<Entry>) -> io::Result<()> {
        for _ in 0..ENTRIES_MAX {
            let Some((path, details)) = self.reader.entry().await? else { return Ok(()) };
            let text = String::from_utf8(path.clone());
            let text = text.map_err(|_| {
                refusal(format!("{:?} is not UTF-8, so exclude it", String::from_utf8_lossy(&path)))
            })?;
            entries.insert(sort_key(&path, details.kind() == DIRECTORY), &Entry { path: text, details })?;
        }
        Err(refusal(format!("it has more than {ENTRIES_MAX} entries")))
    }

    /// Passes the content of each of the `wanted` files to `store`. A body ends without an error only if it has the
    /// checksum that the daemon has sent.
    pub(crate) async fn download<F: Future<Output = Result<(), PluginError>> + Send>(
        mut self,
        (listed, wanted): (&Inventory<Entry>, &Inventory<Entry>),
        store: impl Fn(Entry, Body) -> F + Sync,
    ) -> Result<(), PluginError> {
        let ((asked, expected), (arriving, arrivals)) = (mpsc::channel(AHEAD_MAX), mpsc::channel(1));
        let transfer = async {
            let transferred = futures::try_join!(
                ask(&mut self.writer, (listed, wanted), asked),
                receive(&mut self.reader, expected, arriving)
            );
            transferred.map_err(|error| PluginError::from(format!("rsync failed: {error}")))
        };
        let storing = ReceiverStream::new(arrivals)
            .map(|(entry, content)| store(entry, content))
            .buffer_unordered(DOWNLOADS_MAX)
            .try_collect::<()>()
            .boxed();
        futures::future::try_join(transfer, storing).boxed().await?;
        self.close().await;
        Ok(())
    }

    pub(crate) async fn close(mut self) {
        // The end of each of three phases, and a goodbye.
        let closing = async {
            self.writer.write_all(&frame(&[0; 4])).await?;
            self.reader.drain().await
        };
        drop(tokio::time::timeout(CLOSE_MAX, closing).await);
    }
}

/// What the URL has comes first.
fn login(url: &Url, known: Option<Login>) -> Option<Login> {
    let decoded = |text| percent_decode_str(text).decode_utf8_lossy().into_owned();
    let password = url.password().map(decoded).or_else(|| Some(known.as_ref()?.password.clone()))?;
    let user = Some(decoded(url.username())).filter(|user| !user.is_empty()).or_else(|| Some(known?.user))?;
    Some(Login { user, password })
}

async fn ask(
    writer: &mut OwnedWriteHalf,
    (listed, wanted): (&Inventory<Entry>, &Inventory<Entry>),
    asked: mpsc::Sender<(u32, Entry)>,
) -> io::Result<()> {
    let mut count = 0;
    for (index, entry) in (0_u32..).zip(listed.values()) {
        let Some(entry) = wanted.get(entry?.path)? else { continue };
        asked.send((index, entry)).await.map_err(io::Error::other)?;
        // The long form of an index, and the header of no blocks: nothing of the file is here.
        let [highest, high, low, lowest] = index.to_be_bytes();
        writer
            .write_all(&frame(
                &[&[0xfe, highest | 0x80, lowest, low, high][..], &TRANSFER.to_le_bytes(), &[0; 16]].concat(),
            ))
            .await?;
        count += 1;
    }
    if count == wanted.count()? { Ok(()) } else { Err(refusal("files have vanished since they were listed")) }
}

async fn receive(
    reader: &mut Reader<OwnedReadHalf>,
    mut expected: mpsc::Receiver<(u32, Entry)>,
    arriving: mpsc::Sender<(Entry, Body)>,
) -> io::Result<()> {
    while let Some((index, entry)) = expected.recv().await {
        if reader.index().await? != index {
            return Err(refusal(format!("another file came in place of {:?}", entry.path)));
        }
        reader.bytes(2 + 16).await?; // the flags and the header that we have sent
        let (path, size) = (entry.path.clone(), entry.details.size.unwrap_or_default());
        // Its last item says that the content is right. A sender that is dropped before must not look like the end.
        let (pieces, content) = mpsc::channel::<Option<Bytes>>(PIECES_MAX);
        let content = futures::stream::try_unfold(content, async |mut content| {
            let piece = content.recv().await.ok_or_else(|| refusal("the transfer has failed"))?;
            Ok::<_, io::Error>(piece.map(|piece| (piece, content)))
        });
        arriving
            .send((entry, Body::from_stream(content)))
            .await
            .map_err(|_| refusal("storing has failed"))?;
        let (mut hasher, mut received) = (Md5::new(), 0);
        while let Some(piece) = reader.literal().await? {
            hasher.update(&piece);
            received += piece.len() as u64;
            if received > size {
                return Err(refusal(format!("{path:?} has grown since it was listed")));
            }
            drop(pieces.send(Some(piece.into())).await); // if storing fails, its error is the one to report
        }
        if reader.bytes(16).await? != hasher.finalize().as_slice() {
            return Err(refusal(format!("{path:?} does not match its checksum")));
        }
        drop(pieces.send(None).await);
    }
    Ok(())
}
