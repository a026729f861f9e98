//! Asks a daemon for files, and passes on their content while further ones arrive.

use std::io;

use axum::body::Body;
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::{FutureExt as _, StreamExt as _, TryStreamExt as _};
use gossamer_egress::DOWNLOADS_MAX;
use gossamer_sdk::PluginError;
use gossamer_sdk::sync::Inventory;
use md5::{Digest as _, Md5};
use tokio::io::AsyncWriteExt as _;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

use super::session::{Session, cause};
use super::wire::{Reader, frame, interruption, refusal};
use crate::entry::{Details, Entry};
use crate::listing::Download;

/// Files that are asked for ahead, so that a distant server is never waited for.
const AHEAD_MAX: usize = 256;

/// Pieces of a file that wait for the registry, of 32 KiB each.
const PIECES_MAX: usize = 16;

/// The flag of a request for the content of a file.
const TRANSFER: u16 = 1 << 15;

/// A body ends without an error only if it has the checksum that the daemon has sent.
pub(crate) type Store<'a> = dyn Fn(Entry, Download) -> BoxFuture<'a, Result<(), PluginError>> + Sync + 'a;

/// `listed` is what the daemon has listed on this connection.
pub(super) async fn run(
    session: &mut Session,
    listed: &Inventory<Entry>,
    wanted: &Inventory<Entry>,
    store: &Store<'_>,
) -> Result<(), PluginError> {
    let (asked, expected) = mpsc::channel(AHEAD_MAX);
    let (arriving, arrivals) = mpsc::channel(DOWNLOADS_MAX);
    let transfer = async {
        let asking = ask(&mut session.writer, listed, wanted, asked);
        Ok(futures::try_join!(asking, receive(&mut session.reader, expected, arriving))?)
    };
    let store = |(entry, download): (Entry, Download)| async move {
        let path = entry.path.clone();
        store(entry, download).await?;
        Ok::<_, PluginError>(wanted.remove(path)?)
    };
    let storing = ReceiverStream::new(arrivals).map(Ok).try_for_each_concurrent(DOWNLOADS_MAX, store).boxed();
    futures::future::try_join(transfer, storing).await.map(drop)
}

async fn ask(
    writer: &mut OwnedWriteHalf,
    listed: &Inventory<Entry>,
    wanted: &Inventory<Entry>,
    asked: mpsc::Sender<(u32, Entry)>,
) -> io::Result<()> {
    for (index, present) in (0_u32..).zip(listed.values()) {
        let Entry { path, details } = present?;
        let Some(entry) = wanted.get(path)? else { continue };
        if entry.details != (Details { config: entry.details.config, ..details }) {
            continue;
        }
        asked.send((index, entry)).await.map_err(io::Error::other)?;
        // The long form of an index, and the header of no blocks: nothing of the file is here.
        let [highest, high, low, lowest] = index.to_be_bytes();
        let request = [&[0xfe, highest | 0x80, lowest, low, high][..], &TRANSFER.to_le_bytes(), &[0; 16]];
        writer.write_all(&frame(&request.concat())).await?;
    }
    Ok(())
}

async fn receive(
    reader: &mut Reader<OwnedReadHalf>,
    mut expected: mpsc::Receiver<(u32, Entry)>,
    arriving: mpsc::Sender<(Entry, Download)>,
) -> io::Result<()> {
    let stopped = |_| refusal("storing has failed");
    while let Some((index, entry)) = expected.recv().await {
        if let Some(error) = reader.refusal_of(index).await? {
            arriving.send((entry, Download::Unreadable(cause(&error)))).await.map_err(stopped)?;
            continue;
        }
        if reader.index().await? != index {
            return Err(refusal(format!("another file came in place of {:?}", entry.path)));
        }
        reader.bytes(2 + 16).await?; // the flags and the header that we have sent
        // Its last item says that the content is right. A sender that is dropped before must not look like the end.
        let (pieces, content) = mpsc::channel::<Option<Bytes>>(PIECES_MAX);
        let content = futures::stream::try_unfold(content, async |mut content| {
            let piece = content.recv().await.ok_or_else(|| refusal("the transfer has failed"))?;
            Ok::<_, io::Error>(piece.map(|piece| (piece, content)))
        });
        arriving
            .send((entry.clone(), Download::Content(Body::from_stream(content))))
            .await
            .map_err(stopped)?;
        let mut hasher = Md5::new();
        let mut received = 0;
        while let Some(piece) = reader.literal().await? {
            hasher.update(&piece);
            received += piece.len() as u64;
            if Some(received) > entry.details.size {
                // The next session lists the new size, and so leaves the file to the next pass.
                return Err(interruption(format!("{:?} has grown since it was listed", entry.path)));
            }
            drop(pieces.send(Some(piece.into())).await); // if storing fails, its error is the one to report
        }
        if reader.bytes(16).await? == hasher.finalize().as_slice() {
            drop(pieces.send(None).await);
        } else {
            // That is how a daemon says that its disk has failed.
            let damaged = Download::Unreadable("it does not match its checksum".to_owned());
            drop(pieces);
            arriving.send((entry, damaged)).await.map_err(stopped)?;
        }
    }
    Ok(())
}
