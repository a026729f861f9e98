//! Captures what a step prints.

use std::io;
use std::os::fd::{AsFd, AsRawFd as _};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::fs::File;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::unix::pipe::{self, Receiver, Sender};
use tokio::time::timeout;
use tokio_util::task::TaskTracker;

use crate::mask::{Mask, MaskedStream};

/// How much of the end is returned, in bytes. The rest is in the log.
const TAIL_BYTES: usize = 64 * 1024;

/// How long to wait for the last output. A process that the step left behind could keep its pipes open forever.
const LAST_WORDS_MAX: Duration = Duration::from_millis(500);

/// Two pipes that a driver opens as files. What arrives is written to one log, and to this process's own streams if
/// the capture is loud. The log is masked as it is written, so no part of it that is read or cut out later has a secret.
#[derive(Debug)]
pub(super) struct Capture {
    stdout: Sender,
    stderr: Sender,
    tail: Arc<Mutex<Vec<u8>>>,
    copying: TaskTracker,
}

// === impl Capture ===

impl Capture {
    /// Appends to `log`, which also has the output of earlier attempts.
    pub(super) async fn open(log: &Path, mask: &Mask, is_loud: bool) -> io::Result<Self> {
        let log = File::options().create(true).append(true).open(log).await?;
        let copying = TaskTracker::new();
        let tail = Arc::new(Mutex::new(Vec::new()));
        let (stdout, from_stdout): (Sender, Receiver) = pipe::pipe()?;
        let (stderr, from_stderr): (Sender, Receiver) = pipe::pipe()?;
        let own_stdout = is_loud.then(|| own(io::stdout())).transpose()?;
        let own_stderr = is_loud.then(|| own(io::stderr())).transpose()?;
        copying.spawn(copy(
            from_stdout,
            log.try_clone().await?,
            mask.stream(),
            own_stdout,
            Arc::clone(&tail),
        ));
        copying.spawn(copy(from_stderr, log, mask.stream(), own_stderr, Arc::clone(&tail)));
        Ok(Self { stdout, stderr, tail, copying })
    }

    /// The paths of the ends to write to. Each process that opens them gets its own file descriptors.
    pub(super) fn paths(&self) -> (PathBuf, PathBuf) {
        let us = std::process::id();
        let path = |end: &Sender| format!("/proc/{us}/fd/{}", end.as_raw_fd()).into();
        (path(&self.stdout), path(&self.stderr))
    }

    /// Copies what is left in the pipes, and returns the end of all output.
    pub(super) async fn end(self) -> String {
        let Self { stdout, stderr, tail, copying } = self;
        drop((stdout, stderr));
        copying.close();
        drop(timeout(LAST_WORDS_MAX, copying.wait()).await);
        let tail = tail.lock().unwrap_or_else(PoisonError::into_inner);
        String::from_utf8_lossy(&tail).into_owned()
    }
}

fn own(stream: impl AsFd) -> io::Result<File> {
    Ok(File::from_std(stream.as_fd().try_clone_to_owned()?.into()))
}

/// Copies until the last writer has closed the pipe. Nobody can be told of a full disk or a closed terminal, and
/// neither should end the step.
async fn copy(
    mut from: Receiver,
    mut log: File,
    mut masked: MaskedStream,
    mut own: Option<File>,
    tail: Arc<Mutex<Vec<u8>>>,
) {
    let mut buffer = vec![0; 16 * 1024];
    while let Ok(count @ 1..) = from.read(&mut buffer).await {
        let piece = buffer.get(..count).unwrap_or_default();
        let _ = log.write_all(&masked.push(piece)).await;
        let _ = log.flush().await;
        if let Some(own) = &mut own {
            let _ = own.write_all(piece).await;
            let _ = own.flush().await;
        }
        let mut tail = tail.lock().unwrap_or_else(PoisonError::into_inner);
        tail.extend_from_slice(piece);
        let excess = tail.len().saturating_sub(TAIL_BYTES);
        tail.drain(..excess);
    }
    let _ = log.write_all(&masked.finish()).await;
    let _ = log.flush().await;
}
