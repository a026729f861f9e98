//! Copies the program's output to the sidecar's own. What that does not take is dropped, so the program goes on.

use std::io;
use std::os::fd::AsRawFd as _;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use gossamer_node::log::Stream;
use tokio::io::AsyncReadExt as _;
use tokio::net::unix::pipe::{self, Receiver, Sender};
use tokio::time::timeout;
use tokio_util::task::TaskTracker;

/// How long to wait for the last output. A process that the program left behind could keep its pipes open forever.
const LAST_WORDS_MAX: Duration = Duration::from_millis(500);

/// What a pipe holds. (pipe(7))
const PIECE_BYTES: usize = 64 * 1024;

/// About a screen.
const TAIL_BYTES: usize = 2048;

/// The end of what the program has printed to either pipe.
type Tail = Arc<Mutex<Vec<u8>>>;

/// Two pipes that a driver opens as files. Each is copied to the sidecar's matching stream until this is dropped.
#[derive(Debug)]
pub(super) struct Output {
    stdout: Sender,
    stderr: Sender,
    copying: TaskTracker,
    tail: Tail,
}

// === impl Output ===

impl Output {
    pub(super) fn open() -> io::Result<Self> {
        let copying = TaskTracker::new();
        let tail = Tail::default();
        let stdout = copied_to(Stream::Stdout, &copying, &tail)?;
        let stderr = copied_to(Stream::Stderr, &copying, &tail)?;
        Ok(Self { stdout, stderr, copying, tail })
    }

    pub(super) fn tail(&self) -> Vec<u8> {
        self.tail.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// The paths of the ends to write to. Each process that opens them gets its own file descriptors.
    pub(super) fn paths(&self) -> (PathBuf, PathBuf) {
        let us = std::process::id();
        let path = |end: &Sender| format!("/proc/{us}/fd/{}", end.as_raw_fd()).into();
        (path(&self.stdout), path(&self.stderr))
    }

    /// Copies the remaining contents of the pipes.
    pub(super) async fn end(self) {
        let Self { stdout, stderr, copying, tail: _ } = self;
        drop((stdout, stderr));
        copying.close();
        drop(timeout(LAST_WORDS_MAX, copying.wait()).await);
    }
}

fn copied_to(stream: Stream, copying: &TaskTracker, tail: &Tail) -> io::Result<Sender> {
    let (sender, receiver) = pipe::pipe()?;
    copying.spawn(copy(receiver, stream, Arc::clone(tail)));
    Ok(sender)
}

/// Ends when the last writer closes the pipe.
async fn copy(mut from: Receiver, to: Stream, tail: Tail) {
    loop {
        let mut piece = Vec::with_capacity(PIECE_BYTES);
        let Ok(1..) = from.read_buf(&mut piece).await else { return };
        remember(&tail, &piece);
        drop(tokio::task::spawn_blocking(move || to.print(piece)).await); // it fails only as the runtime ends
    }
}

fn remember(tail: &Tail, piece: &[u8]) {
    let mut tail = tail.lock().unwrap_or_else(PoisonError::into_inner);
    tail.extend_from_slice(piece);
    let surplus = tail.len().saturating_sub(TAIL_BYTES);
    tail.drain(..surplus);
}
