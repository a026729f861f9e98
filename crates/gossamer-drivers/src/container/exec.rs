//! Runs another command in a running container.

use std::time::Duration;

use bytes::BytesMut;
use futures::StreamExt;
use rustix::io::Errno;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt, ReadHalf, WriteHalf};
use tokio_util::task::TaskTracker;
use tracing::warn;

use super::STDERR;
use super::api::{Api, ApiError, RawStream, unexpected};
use crate::frames::{Frame, Frames};
use crate::streaming::{self, OutputSender};
use crate::{Ended, Error, ExecInput, ExecInputs, ExecOutput, ExecOutputs, Exit, TerminalSize};

/// How often to check whether a command has a process yet, for 10 s in total: a daemon needs a second on a busy
/// machine.
const LOOKS_MAX: usize = 200;
const LOOK_EVERY: Duration = Duration::from_millis(50);

/// Daemons forward at once what they have read.
const PIECE: usize = 1 << 15;

/// A command that was created at the daemon.
pub(super) struct Command {
    api: Api,
    /// Its API path.
    path: String,
    tty: bool,
}

// === impl Command ===

impl Command {
    /// Creates `command` in the container with this API path, without starting it.
    pub(super) async fn create(
        api: &Api,
        container: &str,
        command: &[String],
        tty: bool,
    ) -> Result<Self, Error> {
        let request = json!({
            "AttachStdin": true, "AttachStdout": true, "AttachStderr": true, "Tty": tty, "Cmd": command,
        });
        let created = api.post(&format!("{container}/exec"), Some(request)).await.map_err(failed)?;
        let id = created.get("Id").and_then(Value::as_str).unwrap_or_default();
        Ok(Self { api: api.clone(), path: format!("/exec/{id}"), tty })
    }

    /// Starts the command. It runs until it ends, or until it is killed because the output stream was dropped.
    pub(super) async fn start(self, input: ExecInputs, watchers: &TaskTracker) -> Result<ExecOutputs, Error> {
        let request = json!({ "Detach": false, "Tty": self.tty });
        let stream = self.api.open(&format!("{}/start", self.path), request).await.map_err(failed)?;
        let (sender, outputs) = streaming::channel();
        watchers.spawn(async move { self.relay(stream, input, sender).await });
        Ok(outputs)
    }

    /// Forwards input and output, and finally sends how the command ended.
    async fn relay(&self, stream: RawStream, input: ExecInputs, sender: OutputSender) {
        let (reader, writer) = tokio::io::split(stream);
        let talking = async {
            self.forward_input(writer, input).await;
            std::future::pending().await
        };
        let ended = tokio::select! {
            ended = async { self.forward_output(reader, &sender).await?; self.exit().await } => ended,
            never = talking => never,
            () = sender.closed() => self.kill().await.map(|()| UNSEEN),
        };
        if let Err(error) = &ended
            && sender.is_closed()
        {
            warn!(%error, command = self.path, "Cannot kill a command in a container; it keeps running");
        }
        let ended = ended.map(ExecOutput::Exited).map_err(failed);
        // The receiver may be gone.
        let _ = sender.send(ended).await;
    }

    /// Passes `input` on, and closes the command's standard input when it ends.
    async fn forward_input(&self, mut writer: WriteHalf<RawStream>, mut input: ExecInputs) {
        while let Some(heard) = input.next().await {
            match heard {
                // A command that has closed its input may keep running.
                ExecInput::Stdin(piece) => drop(writer.write_all(&piece).await),
                ExecInput::Resize(size) => self.resize(size).await,
            }
        }
        // The input of a terminal has no end.
        if !self.tty {
            let _ = writer.shutdown().await;
        }
    }

    /// Passes the output on until the command has closed it.
    async fn forward_output(
        &self,
        mut reader: ReadHalf<RawStream>,
        sender: &OutputSender,
    ) -> Result<(), ApiError> {
        let mut frames = Frames::default();
        let mut piece = BytesMut::new();
        loop {
            piece.reserve(PIECE);
            if reader.read_buf(&mut piece).await.unwrap_or_default() == 0 {
                return Ok(());
            }
            let piece = piece.split().freeze();
            if self.tty {
                let _ = sender.send(Ok(ExecOutput::Stdout(piece))).await;
                continue;
            }
            frames.push(&piece).map_err(unexpected)?;
            while let Some(Frame { stream, data }) = frames.take() {
                let said = if stream == STDERR { ExecOutput::Stderr } else { ExecOutput::Stdout };
                let _ = sender.send(Ok(said(data))).await;
            }
        }
    }

    async fn exit(&self) -> Result<Exit, ApiError> {
        loop {
            let known = self.api.get(&format!("{}/json", self.path)).await?;
            if known.get("Running") != Some(&Value::Bool(true)) {
                let ended = number(&known, "ExitCode").map_or(Ended::Unseen, Ended::Code);
                return Ok(Exit { ended, ..UNSEEN });
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }

    /// Does nothing for a command without a terminal, or for one that has ended.
    async fn resize(&self, TerminalSize { rows, columns }: TerminalSize) {
        for _ in 0..LOOKS_MAX {
            // The command may not have started yet.
            let path = format!("{}/resize?h={rows}&w={columns}", self.path);
            if !self.tty || self.api.post(&path, None).await.is_ok() {
                return;
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }

    /// Kills the command's process, because the daemon has no request for it. The command may not have started yet, or
    /// may be ending just now.
    async fn kill(&self) -> Result<(), ApiError> {
        for _ in 0..LOOKS_MAX {
            let known = self.api.get(&format!("{}/json", self.path)).await?;
            match number(&known, "Pid").and_then(Pid::from_raw).map(|pid| kill_process(pid, Signal::KILL)) {
                Some(Ok(()) | Err(Errno::SRCH)) => return Ok(()),
                Some(Err(error)) => return Err(unexpected(error)),
                None => tokio::time::sleep(LOOK_EVERY).await,
            }
        }
        Err(unexpected("the command has no process"))
    }
}

fn failed(error: ApiError) -> Error {
    Error::failed("run a command in a container")(error)
}

fn number(known: &Value, key: &str) -> Option<i32> {
    known.get(key).and_then(Value::as_i64).and_then(|number| i32::try_from(number).ok())
}

const UNSEEN: Exit = Exit { ended: Ended::Unseen, oom_killed: false, timed_out: false };
