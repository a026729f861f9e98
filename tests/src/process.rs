//! A child process of a test. It ends with the test, and its log is shown when the test fails.

use std::fs::File;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, WaitOptions, kill_process, waitpid};

use crate::running::Account;
use crate::{usage, wait};

/// A running child process. Killed when dropped.
#[derive(Debug)]
pub struct Process {
    child: Child,
    log: PathBuf,
    account: Account,
    /// The processor time that is in the account already.
    counted: Duration,
    /// Once the process has been waited for, its id may be another's.
    status: Option<ExitStatus>,
}

impl Process {
    /// Starts `command` with its standard error written to `log`.
    pub fn start(command: &mut Command, log: &Path) -> Self {
        let account = Account::of_test();
        let file = File::options().create(true).append(true).open(log).unwrap();
        let child = command.stdin(Stdio::null()).stderr(file).spawn().unwrap();
        Self { child, log: log.to_owned(), account, counted: Duration::ZERO, status: None }
    }

    /// Starts `command` and waits for the first line of its output.
    pub fn start_and_read_line(command: &mut Command, log: &Path) -> (Self, String) {
        let (process, line) = Self::start_and_try_line(command, log);
        assert!(!line.is_empty(), "the process exited without output: {}", process.logged());
        (process, line)
    }

    /// Like [`start_and_read_line`](Self::start_and_read_line), for a process that may exit before it prints a line.
    /// The line is then empty.
    pub fn start_and_try_line(command: &mut Command, log: &Path) -> (Self, String) {
        let mut process = Self::start(command.stdout(Stdio::piped()), log);
        let mut output = BufReader::new(process.child.stdout.take().unwrap());
        let mut line = String::new();
        output.read_line(&mut line).unwrap();
        // Reads the rest of its output, so that the pipe does not fill up.
        std::thread::spawn(move || std::io::copy(&mut output, &mut std::io::sink()));
        (process, line)
    }

    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// Sends SIGKILL, so that the process cannot clean up.
    pub fn kill(&mut self) {
        if self.is_running() {
            self.child.kill().unwrap();
            self.status = Some(self.child.wait().unwrap());
        }
    }

    /// Sends SIGTERM and waits for the process to exit.
    pub fn stop(&mut self) -> ExitStatus {
        self.signal(Signal::TERM);
        self.wait()
    }

    pub fn signal(&self, signal: Signal) {
        let pid = Pid::from_raw(self.child.id().try_into().unwrap()).unwrap();
        kill_process(pid, signal).unwrap();
    }

    /// Sends SIGSTOP, and waits until every thread has stopped.
    pub fn freeze(&self) {
        self.signal(Signal::STOP);
        waitpid(Some(Pid::from_child(&self.child)), WaitOptions::UNTRACED).unwrap();
    }

    /// Waits for the process to exit by itself.
    pub fn wait(&mut self) -> ExitStatus {
        wait::blocking("the process exits", || self.poll())
    }

    pub fn is_running(&mut self) -> bool {
        self.poll().is_none()
    }

    /// Adds the processor time so far to the test's, and returns the exit status if there is one.
    fn poll(&mut self) -> Option<ExitStatus> {
        if self.status.is_none() {
            let used = usage::of_family(self.id()).max(self.counted);
            self.account.add(used - self.counted);
            self.counted = used;
            self.status = self.child.try_wait().unwrap();
        }
        self.status
    }

    /// What the process has logged so far.
    pub fn logged(&self) -> String {
        std::fs::read_to_string(&self.log).unwrap_or_default()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.kill();
        if std::thread::panicking() {
            let logged = self.logged();
            let from = logged.char_indices().rev().nth(4_000).map_or(0, |(at, _)| at);
            eprintln!("--- the end of {} ---\n{}", self.log.display(), &logged[from..]);
        }
    }
}
