//! Lets a task, which opens its outputs by their paths, write to those of this process.
//!
//! Terminals and pipes can be opened again. A socket cannot, and a file would get a second position, from which the two
//! writers overwrite each other. Those get a pipe before them.

use std::fs::File;
use std::io::{self, IsTerminal as _, PipeWriter};
use std::os::fd::{AsFd, AsRawFd as _, OwnedFd};
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _};
use std::path::PathBuf;
use std::time::Duration;

use tokio::sync::oneshot;

/// How long the last output is waited for. A process that the task left behind could keep the pipe open forever.
const LAST_WORDS_MAX: Duration = Duration::from_secs(5);

pub(super) struct Outputs {
    /// None if it is the same as `stderr`, which keeps the order.
    stdout: Option<Relay>,
    stderr: Relay,
}

struct Relay {
    end: OwnedFd,
    copied: Option<oneshot::Receiver<()>>,
}

impl Outputs {
    pub(super) fn open(only_stderr: bool) -> io::Result<Self> {
        let own = |stream: &dyn AsFd| stream.as_fd().try_clone_to_owned().map(File::from);
        let (stdout, stderr) = (own(&io::stdout())?, own(&io::stderr())?);
        let identity = |file: &File| file.metadata().map(|about| (about.dev(), about.ino()));
        let is_apart = !only_stderr && identity(&stdout)? != identity(&stderr)?;
        Ok(Self { stdout: is_apart.then(|| Relay::to(stdout)).transpose()?, stderr: Relay::to(stderr)? })
    }

    pub(super) fn paths(&self) -> (PathBuf, PathBuf) {
        let path =
            |relay: &Relay| format!("/proc/{}/fd/{}", std::process::id(), relay.end.as_raw_fd()).into();
        (path(self.stdout.as_ref().unwrap_or(&self.stderr)), path(&self.stderr))
    }

    pub(super) async fn end(self) {
        let copies: Vec<_> =
            self.stdout.into_iter().chain([self.stderr]).filter_map(|relay| relay.copied).collect();
        drop(tokio::time::timeout(LAST_WORDS_MAX, futures::future::join_all(copies)).await);
    }
}

impl Relay {
    fn to(mut file: File) -> io::Result<Self> {
        if file.is_terminal() || file.metadata()?.file_type().is_fifo() {
            return Ok(Self { end: file.into(), copied: None });
        }
        let ((mut reader, writer), (done, copied)): ((_, PipeWriter), _) = (io::pipe()?, oneshot::channel());
        std::thread::Builder::new().spawn(move || {
            drop(io::copy(&mut reader, &mut file)); // then the task finds its output closed
            done.send(()).ok();
        })?;
        Ok(Self { end: writer.into(), copied: Some(copied) })
    }
}
