//! A process group that never outlives this process. go starts compilers and git, and leaves them when it is killed.

use std::io;
use std::path::Path;
use std::process::Stdio;

use rustix::process::{Pid, Signal, kill_process_group};
use tokio::process::{Child, Command};

use crate::Error;

const SHELL: &str = "/bin/sh";

/// Its processes are killed when it is dropped.
pub(super) struct Group {
    id: Pid,
    /// Kills the group when its input closes, as when Ctrl-C or SIGKILL ends this process. It also keeps the id taken.
    _leader: Child,
}

// === impl Group ===

impl Group {
    pub(super) fn start() -> Result<Self, Error> {
        let mut command = Command::new(SHELL);
        command.args(["-c", "read line; kill -s KILL 0"]).process_group(0);
        command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
        let started = command.spawn().and_then(|leader| {
            let id = leader.id().and_then(|id| Pid::from_raw(id.try_into().ok()?));
            Ok(Self { id: id.ok_or_else(|| io::Error::other("it has no process id"))?, _leader: leader })
        });
        started.map_err(Error::files("run", Path::new(SHELL)))
    }

    pub(super) fn id(&self) -> i32 {
        self.id.as_raw_nonzero().get()
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        // The leader cannot, if the group was stopped because ssh wanted to read from the terminal.
        let _ended = kill_process_group(self.id, Signal::KILL);
    }
}
