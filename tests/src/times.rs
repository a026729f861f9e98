//! Records how long each test with processes takes, which the stable test runner does not report.

use std::fs::File;
use std::io::Write;
use std::time::Instant;

thread_local! {
    /// The runner gives each test a thread with the test's name, and ends the thread with the test.
    static TIMER: Timer = Timer { test: std::thread::current().name().map(str::to_owned), started: Instant::now() };
}

/// Starts the clock of the calling test unless it runs already. When the test ends, a line with its seconds and its
/// name is appended to the file that `GOSSAMER_TIMES` names.
pub(crate) fn start() {
    // A thread that is ending has no timer any more, and needs none.
    TIMER.try_with(|_| ()).unwrap_or_default();
}

struct Timer {
    test: Option<String>,
    started: Instant,
}

impl Drop for Timer {
    fn drop(&mut self) {
        let Some(path) = std::env::var_os("GOSSAMER_TIMES") else { return };
        // Only the name of a test has a module in it.
        let Some(test) = self.test.as_ref().filter(|name| name.contains("::")) else { return };
        let line = format!("{:.1}\t{test}\n", self.started.elapsed().as_secs_f64());
        let file = File::options().create(true).append(true).open(&path);
        if let Err(error) = file.and_then(|mut file| file.write_all(line.as_bytes())) {
            eprintln!("cannot record the time in {}: {error}", path.display());
        }
    }
}
