//! `gossamer agent exec`: runs a command in the environment of a process, as if it ran in this terminal.

use std::io::{self, IsTerminal as _, Read as _};
use std::process::ExitCode;

use anyhow::Context as _;
use futures::{StreamExt as _, stream};
use gossamer_agent::exec_stream;
use gossamer_drivers::{ExecInput, ExecOutput, TerminalSize};
use gossamer_oci::escape;
use reqwest::Body;
use rustix::termios::{OptionalActions, Termios, tcgetattr, tcgetwinsize, tcsetattr};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;

use super::client::{AgentClient, process};
use crate::cli::AgentExec;
use crate::command::run::code;

/// Maximum number of pieces of input that wait for the agent.
const WAITING_MAX: usize = 4;

/// The size of a pipe. (pipe(7))
const PIECE: usize = 1 << 16;

/// The terminal in raw mode, in which it passes on every key. Dropping this restores it.
struct RawMode(Termios);

pub(super) async fn run(client: &AgentClient, options: AgentExec) -> anyhow::Result<ExitCode> {
    let AgentExec { name, command } = options;
    let tty = io::stdin().is_terminal() && io::stdout().is_terminal();
    let (sender, heard) = mpsc::channel(WAITING_MAX);
    let mut resized = signal(SignalKind::window_change())?;
    let sizes = tty.then(|| sender.clone());
    send_size(sizes.as_ref());
    // Not a thread of the runtime: it may still be reading when everything else has finished.
    std::thread::spawn(move || forward_stdin(&sender));
    let heard = stream::unfold(heard, async |mut heard| heard.recv().await.map(|next| (next, heard)));
    let command = serde_json::to_string(&command)?;
    let path = format!("{}?tty={tty}&command={}", process(&name, "exec"), escape::component(&command));
    let answer =
        client.post_stream(&path, Body::wrap_stream(exec_stream::encode_input(heard.boxed()))).await?;
    let _raw = tty.then(RawMode::begin).transpose().context("cannot use the terminal")?;
    let mut said = exec_stream::decode_output(answer.bytes_stream());
    loop {
        let said = tokio::select! {
            said = said.next() => said.context("the agent exited before the command")?,
            _ = resized.recv() => {
                send_size(sizes.as_ref());
                continue;
            }
        };
        let written = match said.context("lost the connection to the command")? {
            ExecOutput::Stdout(piece) => write(io::stdout(), &piece),
            ExecOutput::Stderr(piece) => write(io::stderr(), &piece),
            ExecOutput::Exited(exit) => return Ok(code(exit)),
        };
        written.context("cannot write the command's output")?;
    }
}

fn write(mut to: impl io::Write, piece: &[u8]) -> io::Result<()> {
    to.write_all(piece)?;
    to.flush()
}

fn forward_stdin(sender: &mpsc::Sender<ExecInput>) {
    let (mut input, mut piece) = (io::stdin().lock(), vec![0; PIECE]);
    while let Ok(length @ 1..) = input.read(&mut piece) {
        let read = piece.get(..length).unwrap_or_default().to_vec();
        if sender.blocking_send(ExecInput::Stdin(read.into())).is_err() {
            return;
        }
    }
}

fn send_size(to: Option<&mpsc::Sender<ExecInput>>) {
    if let (Some(to), Ok(size)) = (to, tcgetwinsize(io::stdout())) {
        let size = TerminalSize { rows: size.ws_row, columns: size.ws_col };
        // If the agent no longer reads, the size does not matter.
        let _ = to.try_send(ExecInput::Resize(size));
    }
}

// === impl RawMode ===

impl RawMode {
    fn begin() -> io::Result<Self> {
        let before = tcgetattr(io::stdin())?;
        let mut raw = before.clone();
        raw.make_raw();
        tcsetattr(io::stdin(), OptionalActions::Now, &raw)?;
        Ok(Self(before))
    }
}

impl Drop for RawMode {
    fn drop(&mut self) {
        let _ = tcsetattr(io::stdin(), OptionalActions::Now, &self.0);
    }
}
