//! Knows which tests with processes are running: records what each costs, and lets one have the machine to itself.

use std::cell::OnceCell;
use std::fs::File;
use std::io::Write;
use std::process::{Child, ExitStatus};
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::time::{Duration, Instant};

use rustix::process::{Pid, WaitId, WaitIdOptions, waitid};

use crate::usage;

/// How long a test waits to be alone. Then it starts anyway, so that one hung test does not stop the others.
const ALONE_WAIT_MAX: Duration = Duration::from_secs(300);
/// The other tests must outwait both that time and its run.
const OTHERS_WAIT_MAX: Duration = Duration::from_secs(900);

const MEMORY: &str = "/dev/shm";

static COUNTS: Mutex<Counts> = Mutex::new(Counts { running: 0, exclusive: 0 });
static ENDED: Condvar = Condvar::new();

thread_local! {
    /// The runner gives each test a thread with the test's name, and ends the thread with the test.
    static TEST: OnceCell<Test> = const { OnceCell::new() };
}

struct Counts {
    running: usize,
    /// The tests that run alone, or wait to.
    exclusive: usize,
}

struct Test {
    name: String,
    is_exclusive: bool,
    started: Instant,
    account: Account,
}

/// The processor time that the processes of one test have used. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub(crate) struct Account(Arc<Mutex<Duration>>);

/// Waits for the other tests with processes to end, and keeps new ones waiting until the calling test ends. It is for
/// tests that fail if a process is late by a fraction of a second, and must be their first call.
pub fn alone() {
    register(true);
}

/// A directory for the calling test's processes. For one that is alone it is in memory, where the machine has room: the
/// disk may still be writing for the tests before it, and then one `fsync` takes seconds.
pub(crate) fn directory() -> std::io::Result<tempfile::TempDir> {
    let is_alone = TEST.with(|test| test.get().is_some_and(|test| test.is_exclusive));
    let has_room = rustix::fs::statvfs(MEMORY).is_ok_and(|space| space.f_bavail * space.f_frsize >= 1 << 30);
    if is_alone && has_room { tempfile::tempdir_in(MEMORY) } else { tempfile::tempdir() }
}

fn register(is_exclusive: bool) {
    let thread = std::thread::current();
    // Only the name of a test has a module in it.
    let Some(name) = thread.name().filter(|name| name.contains("::")) else { return };
    TEST.with(|test| {
        test.get_or_init(|| Test::wait_for_turn(name, is_exclusive));
    });
}

// === impl Account ===

impl Account {
    /// The account of the calling test, which counts as running from now on.
    pub(crate) fn of_test() -> Self {
        register(false);
        TEST.with(|test| test.get().map(|test| test.account.clone())).unwrap_or_default()
    }

    /// Waits for `child` to end, and adds its time.
    pub(crate) fn wait(&self, child: &mut Child) -> ExitStatus {
        // The kernel forgets the time of a child together with its exit status.
        let keeping = WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
        if waitid(WaitId::Pid(Pid::from_child(child)), keeping).is_ok() {
            self.add(usage::of_family(child.id()));
        }
        child.wait().unwrap()
    }

    pub(crate) fn add(&self, time: Duration) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) += time;
    }

    fn total(&self) -> Duration {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

// === impl Test ===

impl Test {
    fn wait_for_turn(name: &str, is_exclusive: bool) -> Self {
        let mut counts = COUNTS.lock().unwrap_or_else(PoisonError::into_inner);
        counts.exclusive += usize::from(is_exclusive);
        let must_wait =
            |counts: &mut Counts| if is_exclusive { counts.running > 0 } else { counts.exclusive > 0 };
        let limit = if is_exclusive { ALONE_WAIT_MAX } else { OTHERS_WAIT_MAX };
        let waited = ENDED.wait_timeout_while(counts, limit, must_wait);
        let (mut counts, wait) = waited.unwrap_or_else(PoisonError::into_inner);
        if wait.timed_out() {
            eprintln!("{name} has waited {limit:?} for its turn, and starts beside other tests");
        }
        counts.running += 1;
        Self { name: name.to_owned(), is_exclusive, started: Instant::now(), account: Account::default() }
    }

    /// Appends the processor time, the elapsed time and the name to the file that `GOSSAMER_TIMES` names.
    fn record_time(&self) {
        let Some(path) = std::env::var_os("GOSSAMER_TIMES") else { return };
        let processor = (self.account.total() + usage::of_thread()).as_secs_f64();
        let elapsed = self.started.elapsed().as_secs_f64();
        let line = format!("{processor:.1}\t{elapsed:.1}\t{}\n", self.name);
        let file = File::options().create(true).append(true).open(&path);
        if let Err(error) = file.and_then(|mut file| file.write_all(line.as_bytes())) {
            eprintln!("cannot record the time in {}: {error}", path.display());
        }
    }
}

impl Drop for Test {
    fn drop(&mut self) {
        self.record_time();
        let mut counts = COUNTS.lock().unwrap_or_else(PoisonError::into_inner);
        counts.running -= 1;
        counts.exclusive -= usize::from(self.is_exclusive);
        ENDED.notify_all();
    }
}
