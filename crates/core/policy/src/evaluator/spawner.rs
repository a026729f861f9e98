//! Starts and reaps evaluator children, on one thread that lives as long as the pool.
//!
//! A child is killed when the *thread* that started it exits, so that must not be a thread that the runtime may retire.

use std::ffi::OsString;
use std::io::{self, Read as _};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::process::{self, Command, Stdio};
use std::sync::mpsc;

use tokio::sync::oneshot;
use tracing::warn;

/// How much of a child's standard error is read. The cause of its end is in the first line.
const STDERR_BYTES_MAX: u64 = 512;

/// A program and its arguments, which call [`crate::evaluator_main`].
#[derive(Clone, Debug)]
pub(super) struct Program {
    pub(super) path: PathBuf,
    pub(super) arguments: Vec<OsString>,
}

/// A handle to the thread. Clones share it; the thread exits when the last one is dropped.
#[derive(Clone)]
pub(super) struct Spawner(mpsc::Sender<Request>);

/// A running child. Killed when dropped.
pub(super) struct Process {
    child: Option<Child>,
    spawner: Spawner,
}

struct Child {
    process: process::Child,
    /// Reading does not block, since a process that the child has started may hold the other end.
    stderr: UnixStream,
}

enum Request {
    Spawn(oneshot::Sender<io::Result<(Child, UnixStream)>>),
    /// The answer says how the child has ended.
    Reap(Child, Option<oneshot::Sender<String>>),
}

// === impl Spawner ===

impl Spawner {
    pub(super) fn start(program: Program) -> io::Result<Self> {
        let (requests, received) = mpsc::channel();
        std::thread::Builder::new().name("policy-evaluators".to_owned()).spawn(move || {
            for request in received {
                match request {
                    // If the caller no longer waits, the pair is dropped with the answer, which reaps the child.
                    Request::Spawn(reply) => {
                        if let Err(Ok((child, _))) = reply.send(spawn(&program)) {
                            reap(child);
                        }
                    }
                    Request::Reap(child, reply) => {
                        let cause = reap(child);
                        if let Some(reply) = reply {
                            let _ = reply.send(cause);
                        }
                    }
                }
            }
        })?;
        Ok(Self(requests))
    }

    /// Starts a child. The returned socket is ready for tokio.
    pub(super) async fn spawn(&self) -> io::Result<(Process, UnixStream)> {
        let gone = || io::Error::from(io::ErrorKind::BrokenPipe);
        let (reply, answer) = oneshot::channel();
        self.0.send(Request::Spawn(reply)).map_err(|_| gone())?;
        let (child, socket) = answer.await.map_err(|_| gone())??;
        Ok((Process { child: Some(child), spawner: self.clone() }, socket))
    }
}

// === impl Process ===

impl Process {
    /// Ends the child if it still runs, and says how it has ended.
    pub(super) async fn cause_of_death(mut self) -> String {
        let (reply, answer) = oneshot::channel();
        if let Some(child) = self.child.take() {
            let _ = self.spawner.0.send(Request::Reap(child, Some(reply)));
        } else {
            drop(reply);
        }
        answer.await.unwrap_or_else(|_| "it was killed".to_owned())
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        if let Some(child) = self.child.take() {
            // Without the thread, the child is killed by its parent-death signal.
            let _ = self.spawner.0.send(Request::Reap(child, None));
        }
    }
}

fn spawn(program: &Program) -> io::Result<(Child, UnixStream)> {
    let (ours, theirs) = UnixStream::pair()?;
    ours.set_nonblocking(true)?;
    let (stderr, their_stderr) = UnixStream::pair()?;
    stderr.set_nonblocking(true)?;
    let process = Command::new(&program.path)
        .args(&program.arguments)
        .env_clear()
        .current_dir("/")
        .stdin(Stdio::from(OwnedFd::from(theirs)))
        .stdout(Stdio::null())
        .stderr(Stdio::from(OwnedFd::from(their_stderr)))
        .spawn()
        .map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", program.path.display())))?;
    Ok((Child { process, stderr }, ours))
}

/// Kills a child and waits for it, so that it does not remain as a zombie. Returns its exit status, with the first line
/// that it has written.
fn reap(Child { mut process, stderr }: Child) -> String {
    // This fails only if the child is already gone.
    let _ = process.kill();
    let status = match process.wait() {
        Ok(status) => status,
        Err(error) => {
            warn!(%error, pid = process.id(), "Cannot wait for a dead evaluator");
            return error.to_string();
        }
    };
    let mut written = Vec::new();
    // What was read before the socket would block is in the buffer all the same.
    let _ = stderr.take(STDERR_BYTES_MAX).read_to_end(&mut written);
    match String::from_utf8_lossy(&written).trim().lines().next() {
        Some(line) => format!("{line}, {status}"),
        None => status.to_string(),
    }
}
