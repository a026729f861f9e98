//! Ends a core that has not stopped in time, whatever keeps it: a blocked runtime, a database, a disk.
//!
//! That loses nothing, because a core acknowledges only what survives a crash.

use std::io::{self, Write as _};
use std::thread;
use std::time::Duration;

use gossamer_node::signals;

/// What is kept of the grace period for deliveries in progress, leaving the cluster and closing the storage.
const CLOSING: Duration = Duration::from_secs(5);

/// Even a core that gives requests no time needs some for itself on a busy machine.
const STOP_MIN: Duration = Duration::from_secs(5);

/// The process exits this much before the deadline, at which a supervisor may kill it.
const LAST_WORDS: Duration = Duration::from_millis(100);

/// Makes this process exit within `grace` after SIGTERM or SIGINT, which no longer end it at once. Returns the time that
/// requests may get, so that an orderly stop fits.
pub(crate) fn enforce(grace: Duration) -> io::Result<Duration> {
    let whole = grace.max(STOP_MIN);
    // A runtime of its own, because the core's may be what hangs.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build()?;
    let stopped = {
        let _entered = runtime.enter();
        signals::stop()?
    };
    thread::Builder::new().name("deadline".to_owned()).spawn(move || {
        runtime.block_on(stopped);
        thread::sleep(whole - 2 * LAST_WORDS);
        // On a further thread, because a log that nobody reads blocks.
        let _ = thread::Builder::new().spawn(|| {
            writeln!(io::stderr(), "gossamer: the core did not stop within grace_ms, and exits as in a crash")
        });
        thread::sleep(LAST_WORDS);
        std::process::exit(1);
    })?;
    Ok(grace.min(whole - CLOSING.min(whole / 2)))
}
