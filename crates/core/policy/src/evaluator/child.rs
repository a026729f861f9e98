//! The main loop of an evaluator child. Single-threaded; it exits when its socket closes.

use std::collections::HashMap;
use std::fs;
use std::io::{self, BufReader, Write as _};
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;
use std::process::ExitCode;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use gossamer_oci::Digest;
use rustix::process::{Resource, Rlimit, Signal, set_parent_process_death_signal, setrlimit};

use super::frames::{self, Command, Limits, Report};
use crate::engine::{Engine, Prepared};
use crate::evaluation::Evaluated;
use crate::facts::Facts;
use crate::host::Host;
use crate::{Answer, BlobReference, BlobText, EvalError, Lookup, PolicySource, Refused};

/// The limit on file descriptors. All below it are in use, so no further one can be opened.
const FILES_MAX: u64 = 3;

/// Serves evaluations over the socket that is this process' standard input, until the socket closes.
///
/// Call this first in `main`, before starting threads or opening files: the process cannot do either afterwards.
pub fn evaluator_main() -> ExitCode {
    match serve() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            // The parent reads this to say why the child has ended.
            let _ = writeln!(io::stderr(), "{error}");
            ExitCode::FAILURE
        }
    }
}

fn serve() -> io::Result<()> {
    let mut socket = BufReader::new(UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?));
    let limits: Limits = frames::read(&mut socket)?;
    enforce(&limits)?;
    Child { wire: Arc::new(Mutex::new(socket)), engines: HashMap::new(), evaluation: limits.evaluation }
        .serve()
}

/// Makes the process die with its parent, dump no core, open and write no file, and stay within its limits on memory
/// and time.
fn enforce(limits: &Limits) -> io::Result<()> {
    set_parent_process_death_signal(Some(Signal::KILL))?;
    // The kernel counts the program too, and its size says nothing about what a policy may allocate.
    let address_space_max = address_space_bytes()?.saturating_add(limits.memory_bytes);
    setrlimit(Resource::Core, both(0))?;
    setrlimit(Resource::Fsize, both(0))?;
    setrlimit(Resource::Nofile, both(FILES_MAX))?;
    setrlimit(Resource::As, both(address_space_max))?;
    setrlimit(Resource::Cpu, both(limits.cpu.as_secs()))?;
    Ok(())
}

/// The address space that this process has so far.
fn address_space_bytes() -> io::Result<u64> {
    const STATUS: &str = "/proc/self/status";
    let status = fs::read(STATUS)
        .map_err(|error| io::Error::new(error.kind(), format!("cannot read {STATUS}: {error}")))?;
    let status = String::from_utf8_lossy(&status);
    let size = status.lines().find_map(|line| line.strip_prefix("VmSize:")?.strip_suffix("kB"));
    let kibibytes = size.and_then(|size| size.trim().parse::<u64>().ok());
    let kibibytes = kibibytes.ok_or_else(|| io::Error::other(format!("{STATUS} has no VmSize")))?;
    Ok(kibibytes.saturating_mul(1024))
}

fn both(limit: u64) -> Rlimit {
    Rlimit { current: Some(limit), maximum: Some(limit) }
}

/// The child's side of the socket.
type Wire = BufReader<UnixStream>;

struct Child {
    wire: Arc<Mutex<Wire>>,
    engines: HashMap<Digest, Engine>,
    evaluation: Duration,
}

/// Passes a policy's lookups on to the parent.
struct Remote(Arc<Mutex<Wire>>);

// === impl Child ===

impl Child {
    fn serve(&mut self) -> io::Result<()> {
        self.report(&Report::Ready)?;
        loop {
            let command = match exchange(&self.wire, frames::read) {
                Ok(command) => command,
                Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(()),
                Err(error) => return Err(error),
            };
            match command {
                Command::Load { source } => {
                    let outcome = self.load(&source);
                    self.report(&Report::Loaded(outcome))?;
                }
                Command::Forget { policy } => drop(self.engines.remove(&policy)),
                Command::Evaluate { policy, input, explain } => {
                    let outcome = self.evaluate(policy, &input, explain);
                    self.report(&Report::Evaluated(outcome))?;
                }
                // An answer without a question.
                Command::Answer(_) | Command::Body(_) | Command::Blob(_) | Command::Now(_) => {
                    return Err(io::ErrorKind::InvalidData.into());
                }
            }
        }
    }

    fn report(&self, report: &Report) -> io::Result<()> {
        exchange(&self.wire, |wire| frames::write(&mut wire.get_ref(), report))
    }

    fn load(&mut self, source: &PolicySource) -> Result<Facts, Refused> {
        let prepared = Arc::new(Prepared::new(source, self.evaluation)?);
        let facts = prepared.facts().clone();
        self.engines.insert(source.digest(), Engine::new(prepared));
        Ok(facts)
    }

    fn evaluate(&mut self, policy: Digest, input: &str, explain: bool) -> Result<Evaluated, EvalError> {
        let host = Box::new(Remote(Arc::clone(&self.wire)));
        let engine = self.engines.get_mut(&policy);
        let engine = engine.ok_or_else(|| EvalError::Evaluator("the policy is not loaded".to_owned()))?;
        engine.evaluate(input, host, explain)
    }
}

// === impl Remote ===

impl Remote {
    fn ask(&self, report: &Report) -> Result<Command, EvalError> {
        let answer = exchange(&self.0, |wire| {
            frames::write(&mut wire.get_ref(), report)?;
            frames::read(wire)
        });
        answer.map_err(|error| EvalError::Evaluator(error.to_string()))
    }
}

impl Host for Remote {
    fn lookup(&mut self, lookup: &Lookup) -> Result<Answer, EvalError> {
        let Command::Answer(answer) = self.ask(&Report::Lookup(lookup.clone()))? else {
            return Err(out_of_turn());
        };
        answer
    }

    fn blob(&mut self, reference: BlobReference) -> BlobText {
        let Command::Blob(text) = self.ask(&Report::Blob(reference))? else { return Err(out_of_turn()) };
        text
    }

    fn now_ns(&mut self) -> Result<i64, EvalError> {
        let Command::Now(now) = self.ask(&Report::Now)? else { return Err(out_of_turn()) };
        now
    }

    fn body(&mut self) -> Result<Option<String>, EvalError> {
        let Command::Body(body) = self.ask(&Report::Body)? else { return Err(out_of_turn()) };
        body
    }
}

fn out_of_turn() -> EvalError {
    EvalError::Evaluator("the parent's answer does not match the question".to_owned())
}

fn exchange<T>(wire: &Mutex<Wire>, work: impl FnOnce(&mut Wire) -> io::Result<T>) -> io::Result<T> {
    work(&mut wire.lock().unwrap_or_else(PoisonError::into_inner))
}
