//! Runs another command where a task runs, as a short task in the same surroundings.

use std::fs;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::StreamExt;
use futures::future::join_all;
use tokio::sync::oneshot;

use super::stdio::{CommandStdio, Endpoint};
use crate::executor::record::Order;
use crate::executor::{Running, Tasks};
use crate::streaming::{self, OutputSender};
use crate::{Error, ExecInput, ExecInputs, ExecOutput, ExecOutputs, Signal, Survival};

/// The terminal type that a program gets unless the task sets another. (As in Docker)
const TERMINAL: (&str, &str) = ("TERM", "xterm");

const DOING: &str = "run a command alongside the task";

/// Runs `command` until it ends, or until it is killed because the task has ended or the output stream was dropped.
pub(super) async fn run(
    tasks: &Tasks,
    task: Arc<Running>,
    command: &[String],
    (tty, input): (bool, ExecInputs),
) -> Result<ExecOutputs, Error> {
    let (program, arguments) = command.split_first().ok_or_else(|| Error::refused("command", "is empty"))?;
    let (order, stdio) = prepare(&task, (program, arguments), tty).map_err(Error::failed(DOING))?;
    let (started, answer) = oneshot::channel();
    let (sender, said) = streaming::channel();
    let config = tasks.config.clone();
    // The started command must be managed even if the caller is cancelled.
    tasks.watchers.spawn(async move {
        let state = order.state.clone();
        let refused = match Running::start(config, order).await {
            Ok(running) => {
                let _ = started.send(Ok(()));
                attend(&running, &task, stdio, (input, sender)).await;
                return;
            }
            Err(error) => error,
        };
        let _ = fs::remove_dir_all(state);
        let _ = started.send(Err(refused));
    });
    answer.await.map_err(Error::failed(DOING))??;
    Ok(said)
}

fn prepare(
    task: &Running,
    (program, arguments): (&String, &[String]),
    tty: bool,
) -> io::Result<(Order, CommandStdio)> {
    static NUMBER: AtomicU64 = AtomicU64::new(0);
    let (surroundings, mut environment) = task.exec_context()?;
    if tty && !environment.iter().any(|(name, _)| name == TERMINAL.0) {
        environment.push((TERMINAL.0.to_owned(), TERMINAL.1.to_owned()));
    }
    let state = loop {
        let state = task.state().join(format!("beside-{}", NUMBER.fetch_add(1, Ordering::Relaxed)));
        match fs::create_dir(&state) {
            // An earlier process left it behind when it was killed.
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            made => break made.map(|()| state)?,
        }
    };
    let stdio = if tty { CommandStdio::terminal() } else { CommandStdio::pipes(&state) }?;
    let [stdin, stdout, stderr] = stdio.paths.clone();
    let order = Order {
        program: program.clone(),
        arguments: arguments.to_vec(),
        environment,
        surroundings,
        stdin,
        stdout,
        stderr,
        state,
        timeout: None,
        survival: Survival::None,
        epilogue: None,
        private_port: None,
    };
    Ok((order, stdio))
}

async fn attend(
    running: &Running,
    task: &Running,
    stdio: CommandStdio,
    (input, sender): (ExecInputs, OutputSender),
) {
    let CommandStdio { input: stdin, outputs, paths: _ } = stdio;
    let listening = join_all(outputs.into_iter().map(async |(source, to)| {
        while let Some(piece) = source.read().await {
            if sender.send(Ok(to(piece))).await.is_err() {
                break;
            }
        }
    }));
    let talking = async {
        forward_input(stdin, input).await;
        std::future::pending().await
    };
    let too_late = async {
        tokio::select! {
            _ = task.ended() => {}
            () = sender.closed() => {}
        }
        running.stop(Signal::KILL, Duration::ZERO).await;
        std::future::pending().await
    };
    let exit = tokio::select! {
        (exit, _) = async { tokio::join!(running.watch(), listening) } => exit,
        never = talking => never,
        never = too_late => never,
    };
    // The receiver may be gone.
    let _ = sender.send(Ok(ExecOutput::Exited(exit))).await;
    let _ = running.forget();
}

/// Passes `input` on, and closes the command's standard input when it ends.
async fn forward_input(stdin: Arc<Endpoint>, mut input: ExecInputs) {
    while let Some(heard) = input.next().await {
        match heard {
            ExecInput::Stdin(piece) => {
                if stdin.write(piece).await.is_err() {
                    return;
                }
            }
            ExecInput::Resize(size) => stdin.resize(size),
        }
    }
}
