//! Captures what a step prints.

use std::io::{self, Read as _};
use std::os::fd::{AsFd, AsRawFd as _};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::fs::File;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::unix::pipe::{self, Receiver, Sender};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::log::Log;
use crate::mask::{Mask, MaskedStream};

/// How much of the end is returned, in bytes. The rest is in the log.
const TAIL_BYTES: usize = 64 * 1024;

/// How long to wait for the last output. A process that the step left behind could keep its pipes open forever.
const LAST_WORDS_MAX: Duration = Duration::from_secs(2);

/// The most that a pipe holds. (pipe(7))
const PIPE_BYTES_MAX: usize = 1 << 20;

/// Two pipes that a driver opens as files. What arrives is written to one log, and to this process's own streams if
/// the capture is loud. The log is masked as it is written, so no part of it that is read or cut out later has a secret.
#[derive(Debug)]
pub(super) struct Capture {
    stdout: Sender,
    stderr: Sender,
    tail: Arc<Mutex<Vec<u8>>>,
    copying: TaskTracker,
    cut_off: CancellationToken,
}

/// Where the output of one pipe goes.
struct Sink {
    name: &'static str,
    log: Log,
    masked: MaskedStream,
    own: Option<File>,
    tail: Arc<Mutex<Vec<u8>>>,
}

// === impl Capture ===

impl Capture {
    /// Appends to `log`, which also has the output of earlier attempts.
    pub(super) fn open(log: &Log, mask: &Mask, is_loud: bool) -> io::Result<Self> {
        let copying = TaskTracker::new();
        let cut_off = CancellationToken::new();
        let tail = Arc::new(Mutex::new(Vec::new()));
        let open = |name, own| -> io::Result<Sender> {
            let (sender, receiver) = pipe::pipe()?;
            let sink = Sink { name, log: log.clone(), masked: mask.stream(), own, tail: Arc::clone(&tail) };
            copying.spawn(sink.copy(receiver, cut_off.clone()));
            Ok(sender)
        };
        let stdout = open("stdout", is_loud.then(|| own(io::stdout())).transpose()?)?;
        let stderr = open("stderr", is_loud.then(|| own(io::stderr())).transpose()?)?;
        Ok(Self { stdout, stderr, tail, copying, cut_off })
    }

    /// The paths of the ends to write to. Each process that opens them gets its own file descriptors.
    pub(super) fn paths(&self) -> (PathBuf, PathBuf) {
        let us = std::process::id();
        let path = |end: &Sender| format!("/proc/{us}/fd/{}", end.as_raw_fd()).into();
        (path(&self.stdout), path(&self.stderr))
    }

    /// Copies what is left in the pipes, and returns the end of all output.
    pub(super) async fn end(self) -> String {
        let Self { stdout, stderr, tail, copying, cut_off } = self;
        drop((stdout, stderr));
        copying.close();
        drop(timeout(LAST_WORDS_MAX, copying.wait()).await);
        cut_off.cancel();
        copying.wait().await;
        let tail = tail.lock().unwrap_or_else(PoisonError::into_inner);
        String::from_utf8_lossy(&tail).into_owned()
    }
}

fn own(stream: impl AsFd) -> io::Result<File> {
    Ok(File::from_std(stream.as_fd().try_clone_to_owned()?.into()))
}

// === impl Sink ===

impl Sink {
    /// Copies until the last writer has closed the pipe. What is in the pipe at `cut_off` is still copied.
    async fn copy(mut self, mut from: Receiver, cut_off: CancellationToken) {
        let mut buffer = vec![0; 16 * 1024];
        while let Some(Ok(count @ 1..)) = cut_off.run_until_cancelled(from.read(&mut buffer)).await {
            self.write(buffer.get(..count).unwrap_or_default()).await;
        }
        let mut rest = Vec::new();
        let read = from.into_nonblocking_fd().and_then(|pipe| {
            std::fs::File::from(pipe).take(PIPE_BYTES_MAX as u64 + 1).read_to_end(&mut rest)
        });
        self.write(&rest).await;
        self.log.write(&self.masked.finish());
        if !read.is_ok_and(|count| count <= PIPE_BYTES_MAX) {
            self.log.note(&format!("a process has outlived the step; its further {} is missing", self.name));
        }
    }

    async fn write(&mut self, piece: &[u8]) {
        self.log.write(&self.masked.push(piece));
        if let Some(own) = &mut self.own {
            // A closed terminal should not end the step.
            let _ = own.write_all(piece).await;
            let _ = own.flush().await;
        }
        let mut tail = self.tail.lock().unwrap_or_else(PoisonError::into_inner);
        tail.extend_from_slice(piece);
        let excess = tail.len().saturating_sub(TAIL_BYTES);
        tail.drain(..excess);
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use super::{Capture, Log, Mask};

    #[tokio::test]
    async fn a_log_says_that_a_process_has_outlived_its_step() {
        let log = Log::default();
        let capture = Capture::open(&log, &Mask::default(), false).unwrap();
        let mut lingering = std::fs::File::options().append(true).open(capture.paths().0).unwrap();
        lingering.write_all(b"last words").unwrap();
        assert_eq!(capture.end().await, "last words");
        assert_eq!(
            log.whole(),
            b"last words\ngossamer: a process has outlived the step; its further stdout is missing\n"
        );
    }
}
