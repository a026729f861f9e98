//! A task as the driver sees it: two processes and a directory.

use std::collections::BTreeMap;
use std::fs::{self, DirBuilder};
use std::io::{self, Read, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use gossamer_goplugin::process::{Process, start_time};
use time::OffsetDateTime;

use super::groups::Group;
use super::record::{
    self, Answer, ENDING, Ending, Files, OWNER, Order, ProcessIdentity, RECORD, Record, Surroundings,
};
use super::usage::{Sample, descendants, sample};
use super::{Config, EndWatch};
use crate::confinement::Enforced;
use crate::{Ended, Error, Exit, Signal, Status, TaskId};

/// A task that was started or found again.
#[derive(Debug)]
pub(crate) struct Running {
    record: Record,
    state: PathBuf,
    /// `None` if the task had ended when it was found.
    processes: Option<Processes>,
    end: EndWatch,
}

#[derive(Debug)]
struct Processes {
    executor: Process,
    /// `None` if the process ended while we looked for it.
    task: Option<Process>,
}

// === impl Running ===

impl Running {
    /// This must not be cancelled: what was started has to be managed.
    pub(crate) async fn start(config: Config, order: Order) -> Result<Self, Error> {
        let started = tokio::task::spawn_blocking(move || start(&config, &order));
        started.await.map_err(Error::failed("start an executor"))?
    }

    /// Returns the task in `directory`, whether it runs or has ended.
    pub(crate) fn find(task: &TaskId, directory: &Path) -> Result<Self, Error> {
        record::check_format(directory)?;
        let state = record::state(directory);
        let record: Record = record::read(&state, RECORD).map_err(|_| Error::UnknownTask(task.clone()))?;
        own(&state).map_err(Error::failed("write into the task's directory"))?;
        let same_boot = record::boot().is_ok_and(|boot| boot == record.boot);
        let executor =
            same_boot.then(|| Process::find(record.executor.pid, record.executor.started).ok()).flatten();
        let processes = executor.map(|executor| Processes { executor, task: find(record.task) });
        if processes.is_some() {
            // systemd may have reset the limits when the agent's unit was restarted. Without them the task still runs.
            record.surroundings.groups.iter().for_each(|group| drop(group.make()));
        }
        let running = Self { record, state, processes, end: EndWatch::new(None) };
        if running.processes.is_none() {
            running.conclude();
        }
        Ok(running)
    }

    /// Moves a task that an earlier agent has left in another shared group into `shared`, and restores its weights.
    pub(crate) fn rejoin(&mut self, shared: Option<&Group>) {
        let Some(Processes { executor, .. }) = &self.processes else { return };
        for group in &mut self.record.surroundings.groups {
            if let Some(shared) = shared.filter(|shared| group.is_shared() && shared.path != group.path) {
                shared.take_over(group, &descendants(executor.pid()).collect::<Vec<_>>());
                group.clone_from(shared);
            }
            group.weigh();
        }
    }

    /// Waits for the end and notifies all waiters. Exactly one caller does this.
    pub(crate) async fn watch(&self) -> Exit {
        if let Some(Processes { executor, task }) = &self.processes {
            executor.exited().await;
            // The task ends with its executor at the latest.
            if let Some(task) = task {
                task.kill();
                task.exited().await;
            }
            self.conclude();
        }
        self.ended().await.exit
    }

    /// Reads what the executor wrote last.
    fn conclude(&self) {
        let unseen = || Ending {
            exit: Exit { ended: Ended::Unseen, oom_killed: false, timed_out: false },
            at: OffsetDateTime::now_utc(),
        };
        self.end.set(record::read(&self.state, ENDING).unwrap_or_else(|_| unseen()));
    }

    pub(crate) async fn ended(&self) -> Ending {
        self.end.wait().await
    }

    pub(crate) fn has_ended(&self) -> bool {
        self.end.is_set()
    }

    pub(crate) fn signal(&self, signal: Signal) -> io::Result<()> {
        let task = self.processes.as_ref().and_then(|processes| processes.task.as_ref());
        task.ok_or(io::ErrorKind::NotFound)?.signal(signal.raw())
    }

    pub(crate) async fn stop(&self, signal: Signal, grace: Duration) {
        // If the signal cannot be sent, the task has ended.
        let _ = self.signal(signal);
        if tokio::time::timeout(grace, self.ended()).await.is_err() {
            let _ = self.signal(Signal::KILL);
            self.ended().await;
        }
    }

    /// Returns the directory with the task's records.
    pub(crate) fn state(&self) -> &Path {
        &self.state
    }

    /// Returns what the task uses now, or `None` if it has ended.
    pub(crate) fn usage(&self) -> Option<Sample> {
        let processes = self.processes.as_ref().filter(|_| !self.has_ended())?;
        Some(sample(processes.executor.pid()))
    }

    /// Returns where the task runs, and its environment, for commands that run alongside it.
    pub(crate) fn exec_context(&self) -> io::Result<(Surroundings, Vec<(String, String)>)> {
        let pid = self.record.task.pid;
        let environment = fs::read(format!("/proc/{pid}/environ"))?;
        let variable = |entry: &[u8]| {
            let text = String::from_utf8_lossy(entry);
            text.split_once('=').map(|(name, value)| (name.to_owned(), value.to_owned()))
        };
        let variables = environment.split(|byte| *byte == 0).filter_map(variable).collect();
        let surroundings = self.record.surroundings.clone();
        let has_namespaces = surroundings.confinement.as_ref().is_some_and(Enforced::has_namespaces);
        let files = match surroundings.files {
            Files::All if !has_namespaces => Files::All,
            Files::All | Files::Confined { .. } | Files::As(_) => Files::As(pid),
        };
        Ok((Surroundings { files, ..surroundings }, variables))
    }

    /// Removes the records of the task, so that it is not found again.
    pub(crate) fn forget(&self) -> Result<(), Error> {
        fs::remove_dir_all(&self.state).map_err(Error::failed("remove the record of the task"))
    }

    pub(crate) fn status(&self, task: &TaskId) -> Status {
        Status {
            task: task.clone(),
            state: self.end.state(),
            started_at: self.record.started_at,
            pid: Some(self.record.task.pid),
            attributes: BTreeMap::new(),
        }
    }
}

fn start(config: &Config, order: &Order) -> Result<Running, Error> {
    let cannot = |source: io::Error| Error::Start { program: order.program.clone(), source: source.into() };
    let state = order.state.clone();
    create_state(order).map_err(Error::failed("write into the task's directory"))?;
    let mut child = Command::new(&config.executor)
        .args(&config.arguments)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .map_err(Error::failed("start an executor"))?;
    let (input, output) = (child.stdin.take(), child.stdout.take());
    let executor = Process::of(child).map_err(Error::failed("watch an executor"))?;
    let answer = ask(input, output, order);
    match answer {
        Ok(Answer::Started(record)) => {
            let processes = Some(Processes { executor, task: find(record.task) });
            Ok(Running { record: *record, state, processes, end: EndWatch::new(None) })
        }
        Ok(Answer::NoPrivatePort(reason)) => Err(Error::NoPrivatePort(reason)),
        Ok(Answer::Failed(reason)) => Err(cannot(io::Error::other(reason))),
        Err(error) => {
            executor.kill();
            Err(Error::failed("talk to an executor")(error))
        }
    }
}

fn create_state(order: &Order) -> io::Result<()> {
    // Only the owner may read the directory.
    DirBuilder::new().recursive(true).mode(0o700).create(&order.state)?;
    own(&order.state)
}

fn ask(input: Option<impl Write>, output: Option<impl Read>, order: &Order) -> io::Result<Answer> {
    let (mut input, output) = input.zip(output).ok_or(io::ErrorKind::BrokenPipe)?;
    input.write_all(&serde_json::to_vec(order)?)?;
    drop(input);
    Ok(serde_json::from_reader(output)?)
}

/// Records that this process manages the task from now on.
fn own(state: &Path) -> io::Result<()> {
    let pid = rustix::process::getpid();
    let owner = ProcessIdentity { pid: pid.as_raw_nonzero().get(), started: start_time(pid)? };
    record::write(state, OWNER, &owner)
}

fn find(identity: ProcessIdentity) -> Option<Process> {
    Process::find(identity.pid, identity.started).ok()
}
