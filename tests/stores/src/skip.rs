//! Leaves out the tests that need root or an outside program, unless `GOSSAMER_NO_SKIP` asks for them.

use std::collections::BTreeSet;
use std::io::Write;
use std::sync::{Mutex, Once, PoisonError};

/// The tests of this program that were left out, wholly or in part.
static LEFT_OUT: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());

/// Returns what `find` finds, if tests that need root or an outside program are asked for. The calling test then fails
/// without it, and `what` names it in the message. Otherwise the test is left out, whatever the machine has.
pub fn needs<T>(what: &str, find: impl FnOnce() -> Option<T>) -> Option<T> {
    let found = if is_asked_for() { find() } else { None };
    found.or_else(|| skip(&format!("it needs {what}")))
}

/// Counts the calling test as left out, or fails it if `GOSSAMER_NO_SKIP` is set.
pub fn skip<T>(why: &str) -> Option<T> {
    assert!(!is_asked_for(), "no test may be left out, but {why}");
    let test = std::thread::current().name().unwrap_or("a test").to_owned();
    print(&format!("left out {test}: {why}"));
    LEFT_OUT.lock().unwrap_or_else(PoisonError::into_inner).insert(test);
    summarise_at_exit();
    None
}

fn is_asked_for() -> bool {
    std::env::var_os("GOSSAMER_NO_SKIP").is_some()
}

/// The test runner counts a test that returns early as passed, and has no hook for its summary.
#[expect(unsafe_code, reason = "only C's library runs a function at exit")]
fn summarise_at_exit() {
    static REGISTERED: Once = Once::new();
    // SAFETY: `summarise` uses only statics, which last as long as the process.
    REGISTERED.call_once(|| assert_eq!(unsafe { libc::atexit(summarise) }, 0));
}

extern "C" fn summarise() {
    let count = LEFT_OUT.lock().unwrap_or_else(PoisonError::into_inner).len();
    print(&format!(
        "{count} of these tests were left out, because they need root or an outside program. \
         GOSSAMER_NO_SKIP=1 runs them, as .ci/run does.\n"
    ));
}

/// The test runner hides what `eprintln!` prints in a test that passes.
fn print(line: &str) {
    drop(std::io::stderr().write_all(format!("{line}\n").as_bytes()));
}
