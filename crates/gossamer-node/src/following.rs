//! Plugins that stop when the process that started them ends, for whatever reason.

use std::io;

use rustix::process::{Pid, Signal, getppid, set_parent_process_death_signal, test_kill_process};

/// The variable with the id of the process that the plugin follows: it stops when that process ends.
pub const FOLLOW_PARENT: &str = "GOSSAMER_FOLLOW_PARENT";

/// Asks the kernel for SIGTERM when the parent ends, if the environment names a process to follow.
pub fn follow_parent() -> io::Result<()> {
    let parent = std::env::var(FOLLOW_PARENT).ok().and_then(|text| text.parse().ok());
    let Some(parent) = parent.and_then(Pid::from_raw) else { return Ok(()) };
    set_parent_process_death_signal(Some(Signal::TERM))?;
    // It may have ended before the signal was requested; or there is a shell in between, which ends before it.
    if getppid() == Some(parent) || test_kill_process(parent).is_ok() {
        Ok(())
    } else {
        Err(io::Error::other("the process that this plugin follows has ended"))
    }
}
