//! Receives the status of runs by systemd's protocol (sd_notify(3)), on one socket per run.

use std::io;
use std::path::{Path, PathBuf};

use tokio::net::UnixDatagram;

/// Maximum size of a notification. systemd has a limit of the same order.
const BYTES_MAX: usize = 4 * 1024;

/// The socket of one run. Dropping this removes it.
#[derive(Debug)]
pub(crate) struct NotifySocket {
    socket: UnixDatagram,
    path: PathBuf,
    /// Whether the directory of `path` has nothing else.
    has_directory: bool,
}

/// A notification from a run, as far as the agent uses it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Notification {
    Ready,
    /// The run is healthy, and will report that again in time.
    Watchdog,
    /// The previous run has crashed while it handled an event, which the plugin has counted against that event.
    CrashedByEvent,
    /// Whether the program of a sidecar is down, while the sidecar itself runs.
    ProgramDown(bool),
    /// A status line for people.
    Status(String),
}

// === impl NotifySocket ===

impl NotifySocket {
    /// Listens at `path`, even if the socket of an earlier agent is still there. If `path` is a directory, the socket is
    /// in it: a confined run is given that directory, and so also finds the socket of the next agent.
    pub(crate) fn at(path: PathBuf) -> io::Result<Self> {
        let has_directory = path.is_dir();
        let path = if has_directory { path.join("s") } else { path };
        match std::fs::remove_file(&path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            Ok(()) | Err(_) => {}
        }
        Ok(Self { socket: UnixDatagram::bind(&path)?, path, has_directory })
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    pub(crate) fn directory(&self) -> Option<&Path> {
        self.path.parent().filter(|_| self.has_directory)
    }

    /// Waits for the next notification of the run.
    pub(crate) async fn receive(&self) -> Vec<Notification> {
        let mut buffer = vec![0; BYTES_MAX];
        match self.socket.recv(&mut buffer).await {
            Ok(length) => read(buffer.get(..length).unwrap_or_default()),
            // A bound datagram socket has no reason to fail. If it does, nothing more is received.
            Err(_) => std::future::pending().await,
        }
    }

    /// Returns the notifications that a run sent before it ended and that were not received yet.
    pub(crate) fn receive_pending(&self) -> Vec<Notification> {
        let mut buffer = vec![0; BYTES_MAX];
        let mut notifications = Vec::new();
        while let Ok(length) = self.socket.try_recv(&mut buffer) {
            notifications.extend(read(buffer.get(..length).unwrap_or_default()));
        }
        notifications
    }
}

impl Drop for NotifySocket {
    fn drop(&mut self) {
        drop(std::fs::remove_file(&self.path));
    }
}

fn read(datagram: &[u8]) -> Vec<Notification> {
    let notification = |line: &str| match line.split_once('=')? {
        ("READY", "1") => Some(Notification::Ready),
        ("WATCHDOG", "1") => Some(Notification::Watchdog),
        ("X_CRASHED_BY_EVENT", "1") => Some(Notification::CrashedByEvent),
        ("X_PROGRAM_DOWN", is_down) => Some(Notification::ProgramDown(is_down == "1")),
        ("STATUS", status) => Some(Notification::Status(status.to_owned())),
        _ => None,
    };
    String::from_utf8_lossy(datagram).lines().filter_map(notification).collect()
}

#[cfg(test)]
mod tests {
    use super::{Notification, read};

    #[test]
    fn one_notification_says_several_things() {
        let notifications = read(b"READY=1\nSTATUS=serving\nMAINPID=7\nnonsense");
        assert_eq!(notifications, [Notification::Ready, Notification::Status("serving".to_owned())]);
        assert_eq!(read(b"WATCHDOG=1"), [Notification::Watchdog]);
        assert_eq!(read(b"X_PROGRAM_DOWN=1\nX_PROGRAM_DOWN=0"), [true, false].map(Notification::ProgramDown));
    }
}
