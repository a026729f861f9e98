//! The executor's main loop: starts a task, waits for it and records how it ended. It has no async runtime, and a second
//! thread only for a private port.

use std::ffi::CStr;
use std::fs::{self, OpenOptions};
use std::io::{self, PipeWriter, Read as _, Write};
use std::os::fd::OwnedFd;
use std::os::unix::fs::OpenOptionsExt;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitCode, ExitStatus, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use gossamer_goplugin::process::start_time;
use gossamer_goplugin::signals;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::OFlags;
use rustix::process::{
    Pid, PidfdFlags, Resource, Rlimit, Signal, WaitOptions, ioctl_tiocsctty, kill_process,
    kill_process_group, pidfd_open, pidfd_send_signal, set_child_subreaper, set_parent_process_death_signal,
    setrlimit, setsid, wait,
};
use rustix::stdio::stdin;
use rustix::termios::isatty;
use rustix::thread::{set_name, set_thread_gid, set_thread_groups, set_thread_uid};
use time::OffsetDateTime;

use super::files;
use super::groups::Group;
use super::record::{
    self, Answer, ENDING, Ending, Epilogue, OWNER, Order, ProcessIdentity, RECORD, Record, Surroundings,
};
use crate::private_port::network;
use crate::task::TIMEOUT_GRACE;
use crate::{Ended, Exit, Survival};

/// The name by which executors recognise each other. The kernel allows 15 bytes. (PR_SET_NAME(2const))
const NAME: &CStr = c"gossamer-keeper";

/// How long executors that the task left behind may take to clean up. Removing a container takes a second or two, but a
/// daemon that hangs must not delay the report of the task's end for ever.
const CLEAN_UP_MAX: Duration = Duration::from_secs(20);

/// How often to check whether they have exited.
const LOOK_AGAIN: Duration = Duration::from_millis(20);

/// Reads an order from standard input, answers on standard output, and returns when the task has ended.
pub(crate) fn main() -> ExitCode {
    let (answer, executor) = match start() {
        Ok((record, executor)) => (Answer::Started(record.into()), Some(executor)),
        Err(refusal) => (refusal, None),
    };
    let told = send_answer(&answer);
    let Some(executor) = executor else { return ExitCode::FAILURE };
    // The driver may be gone already. The order's `survival` covers that case, too.
    drop(told);
    match executor.run() {
        Ok(()) => ExitCode::SUCCESS,
        Err(_) => ExitCode::FAILURE,
    }
}

fn start() -> Result<(Record, Executor), Answer> {
    let failed = |error: io::Error| Answer::Failed(error.to_string());
    let (order, owner) = prepare().map_err(failed)?;
    // From a user namespace, the pipes of the owner could not be opened.
    let command = command(&order).map_err(failed)?;
    if let Some(port) = &order.private_port {
        network::open(port, owner.pid).map_err(|error| Answer::NoPrivatePort(error.to_string()))?;
    }
    Executor::start(&order, command, owner).map_err(failed)
}

fn prepare() -> io::Result<(Order, ProcessIdentity)> {
    set_name(NAME)?;
    // Use a new session, so that the driver's terminal does not affect the task.
    setsid()?;
    // Whatever the task leaves behind becomes our child, so that we can find it.
    set_child_subreaper(Some(rustix::process::getpid()))?;
    let order: Order = serde_json::from_reader(io::stdin().lock())?;
    let owner = record::read(&order.state, OWNER)?;
    Ok((order, owner))
}

/// Answers, and closes standard output, because the reader waits for its end.
fn send_answer(answer: &Answer) -> io::Result<()> {
    let mut stdout = io::stdout().lock();
    serde_json::to_writer(&mut stdout, answer)?;
    stdout.flush()?;
    let null = OpenOptions::new().write(true).open("/dev/null")?;
    Ok(rustix::stdio::dup2_stdout(null)?)
}

/// Manages one task until it has ended.
struct Executor {
    task: Child,
    /// Readable once the task has ended.
    ended: OwnedFd,
    /// Readable once the owner of the task is gone. `None` while there is no owner, or none is needed.
    owner: Option<OwnedFd>,
    survival: Survival,
    /// When to look for a new owner, and to kill the task if there is none.
    orphaned_until: Option<Instant>,
    /// When the task has to end. It is first asked to, and then killed.
    deadline: Option<Instant>,
    timed_out: bool,
    groups: Vec<Group>,
    epilogue: Option<Epilogue>,
    state: PathBuf,
}

// === impl Executor ===

impl Executor {
    fn start(order: &Order, command: Command, owner: ProcessIdentity) -> io::Result<(Record, Self)> {
        let groups = &order.surroundings.groups;
        groups.iter().try_for_each(Group::make)?;
        let task = spawn(order, command).inspect_err(|_| groups.iter().for_each(Group::remove))?;
        groups.iter().for_each(Group::weigh);
        let mut executor = Self {
            ended: pidfd_open(Pid::from_child(&task), PidfdFlags::empty())?,
            task,
            owner: None,
            survival: order.survival,
            orphaned_until: None,
            deadline: order.timeout.and_then(|timeout| now().checked_add(timeout)),
            timed_out: false,
            groups: groups.clone(),
            epilogue: order.epilogue.clone(),
            state: order.state.clone(),
        };
        executor.watch_owner(owner);
        let record = Record {
            boot: record::boot()?,
            executor: identify(rustix::process::getpid())?,
            task: identify(Pid::from_child(&executor.task))?,
            started_at: OffsetDateTime::now_utc(),
            surroundings: order.surroundings.clone(),
        };
        record::write(&order.state, RECORD, &record)?;
        Ok((record, executor))
    }

    fn run(mut self) -> io::Result<()> {
        while !self.wait()? {
            let now = now();
            if self.orphaned_until.is_some_and(|until| until <= now) {
                self.orphaned_until = None;
                match record::read(&self.state, OWNER) {
                    Ok(owner) if self.watch_owner(owner) => {}
                    _ => self.signal(Signal::KILL),
                }
            }
            if self.deadline.is_some_and(|deadline| deadline <= now) {
                self.signal(if self.timed_out { Signal::KILL } else { Signal::TERM });
                self.deadline = if self.timed_out { None } else { Some(now + TIMEOUT_GRACE) };
                self.timed_out = true;
            }
        }
        let status = self.sweep()?;
        let ended = match (status.code(), status.signal()) {
            (Some(code), _) => Ended::Code(code),
            (None, Some(signal)) => Ended::Signal(signal),
            (None, None) => Ended::Unseen,
        };
        let oom_killed = self.groups.iter().any(Group::has_starved);
        self.groups.iter().for_each(Group::remove);
        self.groups.iter().for_each(Group::weigh);
        let exit = Exit { ended, oom_killed, timed_out: self.timed_out };
        let exit = match self.epilogue.take().map(run_epilogue) {
            Some(told) => Exit { timed_out: self.timed_out, ..told.unwrap_or(exit) },
            None => exit,
        };
        record::write(&self.state, ENDING, &Ending { exit, at: OffsetDateTime::now_utc() })
    }

    /// Waits for the next event. Returns whether it was the end of the task.
    fn wait(&mut self) -> io::Result<bool> {
        let next = [self.deadline, self.orphaned_until].into_iter().flatten().min();
        let left = next.and_then(|next| Timespec::try_from(next.saturating_duration_since(now())).ok());
        let mut watched = vec![PollFd::new(&self.ended, PollFlags::IN)];
        watched.extend(self.owner.as_ref().map(|owner| PollFd::new(owner, PollFlags::IN)));
        match poll(&mut watched, left.as_ref()) {
            Ok(_) | Err(rustix::io::Errno::INTR) => {}
            Err(error) => return Err(error.into()),
        }
        let mut gone = watched.iter().map(|descriptor| !descriptor.revents().is_empty());
        let ended = gone.next() == Some(true);
        let orphaned = gone.next() == Some(true);
        if orphaned {
            self.orphan();
        }
        Ok(ended)
    }

    /// Watches `owner` from now on. Returns whether that process exists.
    fn watch_owner(&mut self, owner: ProcessIdentity) -> bool {
        if self.survival == Survival::Forever {
            return true;
        }
        let same = |pid: &Pid| identify(*pid).is_ok_and(|identity| identity == owner);
        let pid = Pid::from_raw(owner.pid).filter(same);
        self.owner = pid.and_then(|pid| pidfd_open(pid, PidfdFlags::empty()).ok());
        if self.owner.is_none() {
            self.orphan();
        }
        self.owner.is_some()
    }

    fn orphan(&mut self) {
        self.owner = None;
        self.orphaned_until = match self.survival {
            Survival::None => Some(now()),
            Survival::For(time) => now().checked_add(time),
            Survival::Forever => None,
        };
    }

    fn signal(&self, signal: Signal) {
        // The task may have ended just now.
        let _ = pidfd_send_signal(&self.ended, signal);
    }

    /// Reaps the task and kills what it left behind. Executors among that get time to clean up, which they do by
    /// themselves once their owner is gone: no other process would remove a container, for example.
    fn sweep(&mut self) -> io::Result<ExitStatus> {
        // Until its leader is reaped, no other group can have this id.
        let _ = kill_process_group(Pid::from_child(&self.task), Signal::KILL);
        let status = self.task.wait()?;
        // Processes that left the group have become our children by now, or will when their parent is killed.
        let patience = now() + CLEAN_UP_MAX;
        loop {
            let (executors, strays): (Vec<_>, Vec<_>) =
                children().into_iter().partition(|stray| now() < patience && is_executor(*stray));
            for stray in strays {
                let _ = kill_process(stray, Signal::KILL);
            }
            let options = if executors.is_empty() { WaitOptions::empty() } else { WaitOptions::NOHANG };
            match wait(options) {
                Ok(None) => thread::sleep(LOOK_AGAIN),
                Ok(Some(_)) | Err(rustix::io::Errno::INTR) => {}
                Err(_) => return Ok(status),
            }
        }
    }
}

fn is_executor(process: Pid) -> bool {
    let name = fs::read(format!("/proc/{}/comm", process.as_raw_nonzero())).unwrap_or_default();
    name.trim_ascii_end() == NAME.to_bytes()
}

fn spawn(order: &Order, mut command: Command) -> io::Result<Child> {
    let (mut complaint, complain) = io::pipe()?;
    settle(&mut command, &order.surroundings, complain)?;
    // A confined task gets its view in its own process, because the executor must still reach its records.
    if order.surroundings.confinement.is_none() {
        files::enter(&order.surroundings.files)?;
        command.current_dir(&order.surroundings.working_directory);
    }
    let spawned = command.spawn();
    drop(command);
    spawned.map_err(|error| {
        // The standard library passes on only the number of the child's error.
        let mut reason = String::new();
        drop(complaint.read_to_string(&mut reason));
        if reason.is_empty() { error } else { io::Error::other(reason) }
    })
}

/// Confines the child, if the task is to be. Only then does it enter its directory, which may be a hidden one.
fn confine(surroundings: &Surroundings) -> Result<(), String> {
    let Surroundings { working_directory, files, confinement: Some(confinement), .. } = surroundings else {
        return Ok(());
    };
    let unusable = |error| format!("cannot enter {}: {error}", working_directory.display());
    let directory = std::path::absolute(working_directory).map_err(unusable)?;
    confinement.enter(files).map_err(|error| format!("cannot confine it: {error}"))?;
    std::env::set_current_dir(directory).map_err(unusable)
}

fn command(order: &Order) -> io::Result<Command> {
    // A terminal must become the program's controlling terminal, not ours.
    let place = |options: &mut OpenOptions, path: &Path| {
        options.custom_flags(OFlags::NOCTTY.bits().cast_signed()).open(path)
    };
    let append = |path: &Path| place(OpenOptions::new().append(true).create(true), path);
    let mut command = Command::new(&order.program);
    command
        .args(&order.arguments)
        .env_clear()
        .envs(order.environment.iter().map(|(name, value)| (name, value)))
        .stdin(place(OpenOptions::new().read(true), &order.stdin)?)
        .stdout(append(&order.stdout)?)
        .stderr(append(&order.stderr)?);
    Ok(command)
}

/// Prepares the child before it executes the program: applies its surroundings, and ties its life to ours.
#[expect(unsafe_code, reason = "only the child itself can do these, between fork and exec")]
fn settle(command: &mut Command, surroundings: &Surroundings, mut complain: PipeWriter) -> io::Result<()> {
    let us = rustix::process::getpid();
    let Surroundings { working_directory: _, user, files: _, groups, data_max, confinement: _ } =
        surroundings;
    let doors = groups.iter().map(|group| Ok((group.door()?, group.is_shared())));
    let doors = doors.collect::<io::Result<Vec<_>>>()?;
    let data_max = *data_max;
    let user = user.clone().map(|user| (user.uid(), user.gid(), user.groups()));
    let surroundings = surroundings.clone();
    // SAFETY: the only other thread, that of a private port, takes no lock but those that `fork` releases in the child.
    unsafe {
        command.pre_exec(move || {
            setsid()?;
            signals::restore();
            if isatty(stdin()) {
                ioctl_tiocsctty(stdin())?;
            }
            for (door, is_shared) in &doors {
                // Only limits are promised. The kernel may refuse to move a process, such as one that runs in real time.
                if let Err(error) = rustix::io::write(door, b"0")
                    && !is_shared
                {
                    return Err(error.into());
                }
            }
            if let Err(reason) = confine(&surroundings) {
                complain.write_all(reason.as_bytes())?;
                return Err(io::ErrorKind::PermissionDenied.into());
            }
            if data_max.is_some() {
                setrlimit(Resource::Data, Rlimit { current: data_max, maximum: data_max })?;
            }
            if let Some((uid, gid, groups)) = &user {
                set_thread_groups(groups)?;
                set_thread_gid(*gid)?;
                set_thread_uid(*uid)?;
            }
            // This comes last, because changing the user resets it.
            set_parent_process_death_signal(Some(Signal::KILL))?;
            // If we died before that, the signal will not be sent.
            if rustix::process::getppid() == Some(us) {
                Ok(())
            } else {
                Err(io::ErrorKind::BrokenPipe.into())
            }
        });
    }
    Ok(())
}

fn run_epilogue(epilogue: Epilogue) -> io::Result<Exit> {
    let Epilogue { program, arguments, environment } = epilogue;
    let output = Command::new(program).args(arguments).envs(environment).stdin(Stdio::null()).output()?;
    Ok(serde_json::from_slice(&output.stdout)?)
}

fn identify(pid: Pid) -> io::Result<ProcessIdentity> {
    Ok(ProcessIdentity { pid: pid.as_raw_nonzero().get(), started: start_time(pid)? })
}

/// Returns our children, as listed by the kernel. (proc_pid_task(5))
fn children() -> Vec<Pid> {
    let us = rustix::process::getpid().as_raw_nonzero();
    let list = fs::read_to_string(format!("/proc/{us}/task/{us}/children")).unwrap_or_default();
    list.split_ascii_whitespace().filter_map(|pid| pid.parse().ok().and_then(Pid::from_raw)).collect()
}

#[expect(clippy::disallowed_methods, reason = "this process is a shell and waits for real time")]
fn now() -> Instant {
    Instant::now()
}
