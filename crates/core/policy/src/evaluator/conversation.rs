//! One evaluator child as seen from this process, and the messages exchanged during one task.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use gossamer_oci::Digest;
use tokio::io::BufReader;
use tokio::net::UnixStream;

use super::frames::{self, Command, Limits, Report};
use super::spawner::{Process, Spawner};
use crate::evaluation::{Evaluated, Evaluation};
use crate::facts::Facts;
use crate::host::Host;
use crate::recorder::Recorder;
use crate::{EvalError, PolicySource, Refused};

/// Maximum number of policies that a child keeps, at a hundred kilobytes each.
const LOADED_MAX: usize = 64;

/// A child, idle or working on one task.
pub(super) struct Worker {
    stream: BufReader<UnixStream>,
    /// Dropped with the worker, which kills the child.
    process: Process,
    /// The policies that the child has loaded, the most recently used one last.
    loaded: VecDeque<Digest>,
    /// Wall-clock time spent on tasks, which is never less than the processor time that the child has used.
    pub(super) busy: Duration,
}

/// A task for a child.
pub(crate) enum Task {
    /// Parse and check a policy.
    Load(Arc<PolicySource>),
    Evaluate {
        source: Arc<PolicySource>,
        evaluation: Evaluation,
    },
}

/// The result of a task.
pub(super) enum Done {
    Loaded(Result<Facts, Refused>),
    Evaluated(Result<Evaluated, EvalError>),
}

/// How a conversation broke off. The child cannot be used any longer.
#[derive(Debug)]
pub(super) enum Broken {
    /// The child was gone before it received the task.
    Before(io::Error),
    /// The child exited, or sent an invalid message, while it worked on the task.
    During(io::Error),
}

// === impl Worker ===

impl Worker {
    /// Starts a child and waits until its limits are in force.
    pub(super) async fn start(spawner: &Spawner, limits: &Limits) -> io::Result<Self> {
        let (process, socket) = spawner.spawn().await?;
        let mut stream = BufReader::new(UnixStream::from_std(socket)?);
        let greeting = async {
            frames::send(&mut stream, limits).await?;
            frames::receive(&mut stream).await
        };
        let Ok(report) = greeting.await else {
            let cause = process.cause_of_death().await;
            return Err(io::Error::other(format!("it ended before it was ready: {cause}")));
        };
        match report {
            Report::Ready => Ok(Self { stream, process, loaded: VecDeque::new(), busy: Duration::ZERO }),
            Report::Loaded(_)
            | Report::Lookup(_)
            | Report::Body
            | Report::Blob(_)
            | Report::Now
            | Report::Evaluated(_) => Err(nonsense()),
        }
    }

    /// Says how the child has ended, after a conversation has broken off.
    pub(super) async fn cause_of_death(self) -> String {
        self.process.cause_of_death().await
    }

    /// Completes one task. After an error, or if this future is dropped before it completes, drop the worker.
    pub(super) async fn work(&mut self, task: &mut Task) -> Result<Done, Broken> {
        match task {
            Task::Load(source) => {
                self.send(&Command::Load { source: PolicySource::clone(source) }).await?;
                self.note_loaded(source.digest()).await?;
                self.loaded().await.map(Done::Loaded)
            }
            Task::Evaluate { source, evaluation: Evaluation { input, host, explain } } => {
                self.ensure_loaded(source).await?;
                let (policy, input, explain) = (source.digest(), input.clone(), *explain);
                self.send(&Command::Evaluate { policy, input, explain }).await?;
                self.evaluated(host).await.map(Done::Evaluated)
            }
        }
    }

    async fn ensure_loaded(&mut self, source: &PolicySource) -> Result<(), Broken> {
        let policy = source.digest();
        if let Some(place) = self.loaded.iter().position(|loaded| *loaded == policy) {
            self.loaded.remove(place);
            self.loaded.push_back(policy);
            return Ok(());
        }
        self.send(&Command::Load { source: source.clone() }).await?;
        self.note_loaded(policy).await?;
        match self.loaded().await? {
            Ok(_) => Ok(()),
            Err(refused) => Err(Broken::During(io::Error::other(refused))),
        }
    }

    async fn note_loaded(&mut self, policy: Digest) -> Result<(), Broken> {
        self.loaded.retain(|loaded| *loaded != policy);
        self.loaded.push_back(policy);
        if self.loaded.len() > LOADED_MAX
            && let Some(policy) = self.loaded.pop_front()
        {
            self.send(&Command::Forget { policy }).await?;
        }
        Ok(())
    }

    async fn loaded(&mut self) -> Result<Result<Facts, Refused>, Broken> {
        match self.receive().await? {
            Report::Loaded(outcome) => Ok(outcome),
            Report::Ready
            | Report::Lookup(_)
            | Report::Body
            | Report::Blob(_)
            | Report::Now
            | Report::Evaluated(_) => Err(Broken::During(nonsense())),
        }
    }

    /// Answers the child's lookups until it has finished.
    async fn evaluated(&mut self, host: &mut Recorder) -> Result<Result<Evaluated, EvalError>, Broken> {
        loop {
            let answer = match self.receive().await? {
                Report::Lookup(lookup) => Command::Answer(host.lookup(&lookup)),
                Report::Body => Command::Body(host.body()),
                Report::Blob(reference) => Command::Blob(host.blob(reference)),
                Report::Now => Command::Now(host.now_ns()),
                Report::Evaluated(outcome) => return Ok(outcome),
                Report::Ready | Report::Loaded(_) => return Err(Broken::During(nonsense())),
            };
            frames::send(&mut self.stream, &answer).await.map_err(Broken::During)?;
        }
    }

    async fn send(&mut self, command: &Command) -> Result<(), Broken> {
        frames::send(&mut self.stream, command).await.map_err(Broken::Before)
    }

    async fn receive(&mut self) -> Result<Report, Broken> {
        frames::receive(&mut self.stream).await.map_err(Broken::During)
    }
}

fn nonsense() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "the evaluator sent an unexpected message")
}
