//! The runner: one process for each container, attached to it, that ends with it.

use std::env;
use std::fs::File;
use std::os::fd::BorrowedFd;
use std::path::PathBuf;
use std::pin::Pin;
use std::process::ExitCode;
use std::time::Duration;

use futures::{Stream, StreamExt, stream};
use http::Method;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::io::AsyncWriteExt;
use tokio::signal::unix::{SignalKind, signal};

use super::STDERR;
use super::api::{Answer, Api, ApiError, unexpected};
use crate::executor::record;
use crate::{Ended, Exit, Handle, Signal};

/// The variable that makes an executor's program a runner, or the epilogue of one. It contains [`Instructions`].
pub(super) const VARIABLE: &str = "GOSSAMER_CONTAINER";

/// `container.json`: whether the container has started.
pub(super) const BEGAN: &str = "container.json";

/// The runner's instructions. They contain no secrets, which were sent to the daemon.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Instructions {
    api: Api,
    /// The container's API path.
    container: String,
    /// The directory in which the runner reports the start to the driver.
    pub(super) state: PathBuf,
    /// Whether this is the epilogue, which removes the container.
    ends: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum StartOutcome {
    Started,
    Refused(String),
}

/// How long to wait for a daemon that is being restarted, so that a container is not left behind.
const DAEMON: Duration = Duration::from_secs(60);

/// The time between two attempts to reach it.
const AGAIN: Duration = Duration::from_millis(500);

/// The signals that programs commonly handle and that a process can catch. Others kill the runner, and the container
/// with it.
const FORWARDED: &[Signal] =
    &[Signal::HUP, Signal::INT, Signal::QUIT, Signal::TERM, Signal::USR1, Signal::USR2];

// === impl Instructions ===

impl Instructions {
    pub(super) fn new(api: Api, handle: &Handle) -> Self {
        let container = super::path(&handle.task);
        Self { api, container, state: record::state(&handle.directory), ends: false }
    }

    /// Returns the instructions for the epilogue.
    pub(super) fn end(&self) -> Self {
        Self { ends: true, ..self.clone() }
    }
}

/// Runs this process as a runner, if it was started as one.
pub(crate) fn main() -> Option<ExitCode> {
    let instructions = env::var(VARIABLE).ok()?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let (Ok(runtime), Ok(instructions)) = (runtime, serde_json::from_str::<Instructions>(&instructions))
    else {
        return Some(ExitCode::FAILURE);
    };
    let ended = runtime.block_on(async {
        if instructions.ends { end(&instructions).await } else { run(&instructions).await }
    });
    Some(if ended.is_ok() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

async fn run(Instructions { api, container, state, ends: _ }: &Instructions) -> Result<(), ApiError> {
    // From here on, signals are forwarded to the container.
    let mut signals = signals();
    let attached = format!("{container}/attach?stream=1&stdout=1&stderr=1");
    let started = async {
        let output = api.ask(Method::POST, &attached, None).await?;
        api.post(&format!("{container}/start"), None).await?;
        Ok::<_, ApiError>(output)
    };
    let started = started.await;
    let began = match &started {
        Ok(_) => StartOutcome::Started,
        Err(error) => StartOutcome::Refused(error.to_string()),
    };
    record::write(state, BEGAN, &began).map_err(unexpected)?;
    let ended = async {
        pass_on(started?).await?;
        // A container that has closed its outputs may keep running.
        api.post(&format!("{container}/wait"), None).await.map(drop)
    };
    let forwarded = async {
        while let Some(signal) = signals.next().await {
            // The container may have ended just now.
            let _ = api.post(&format!("{container}/kill?signal={signal}"), None).await;
        }
        std::future::pending().await
    };
    tokio::select! {
        ended = ended => ended,
        () = forwarded => Ok(()),
    }
}

async fn pass_on(mut output: Answer) -> Result<(), ApiError> {
    let mut stdout = ours(rustix::stdio::stdout())?;
    let mut stderr = ours(rustix::stdio::stderr())?;
    while let Some(frame) = output.frame().await? {
        // If the output cannot be written, it is lost and the container keeps running.
        let output = if frame.stream == STDERR { &mut stderr } else { &mut stdout };
        let passed = async {
            output.write_all(&frame.data).await?;
            output.flush().await
        };
        let _ = passed.await;
    }
    Ok(())
}

/// Returns one of this process's outputs, for writes that may have to wait.
fn ours(output: BorrowedFd<'_>) -> Result<tokio::fs::File, ApiError> {
    let copy = rustix::io::dup(output).map_err(unexpected)?;
    Ok(tokio::fs::File::from_std(File::from(copy)))
}

fn signals() -> impl Stream<Item = Signal> + Unpin {
    let one = |known: &Signal| {
        let known = *known;
        let mut heard = signal(SignalKind::from_raw(known.number())).ok()?;
        let stream =
            stream::poll_fn(move |context| heard.poll_recv(context).map(|heard| heard.map(|()| known)));
        Some(Box::pin(stream) as Pin<Box<dyn Stream<Item = Signal>>>)
    };
    stream::select_all(FORWARDED.iter().filter_map(one))
}

/// Kills the container if it still runs, removes it, and returns how it ended.
async fn end(Instructions { api, container, .. }: &Instructions) -> Result<(), ApiError> {
    let described = async {
        loop {
            match api.get(&format!("{container}/json")).await {
                Err(ApiError::Unreachable { .. }) => tokio::time::sleep(AGAIN).await,
                described => break described,
            }
        }
    };
    let late = |_| ApiError::Unexpected("no answer".to_owned());
    let mut described = tokio::time::timeout(DAEMON, described).await.map_err(late)??;
    let state = |described: &Value, key| described.pointer(key).cloned().unwrap_or_default();
    if state(&described, "/State/Running") == true {
        let _ = api.post(&format!("{container}/kill"), None).await;
        api.post(&format!("{container}/wait"), None).await?;
        described = api.get(&format!("{container}/json")).await?;
    }
    api.delete(&format!("{container}?force=1&v=1")).await?;
    let code = state(&described, "/State/ExitCode").as_i64().and_then(|code| i32::try_from(code).ok());
    let exit = Exit {
        ended: code.map_or(Ended::Unseen, Ended::Code),
        oom_killed: state(&described, "/State/OOMKilled") == true,
        timed_out: false,
    };
    println!("{}", serde_json::to_string(&exit).unwrap_or_default());
    Ok(())
}
