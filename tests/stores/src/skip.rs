//! The one way in which a test says that it did not run.

use std::io::Write;

/// Reports that the calling test is skipped, or fails it if `GOSSAMER_NO_SKIP` is set.
pub fn skip<T>(why: &str) -> Option<T> {
    assert!(std::env::var_os("GOSSAMER_NO_SKIP").is_none(), "no test may be skipped, but {why}");
    // The test harness hides what `eprintln!` prints in a test that passes.
    let line = format!("skipped {}: {why}\n", std::thread::current().name().unwrap_or("a test"));
    std::io::stderr().write_all(line.as_bytes()).unwrap();
    None
}
