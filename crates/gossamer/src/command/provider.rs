//! The commands of `gossamer manifest` that talk to a compute provider.

use std::io::Write as _;
use std::process::ExitCode;
use std::time::Duration;

use futures::FutureExt as _;
use gossamer_compute::{Cursor, Error, Kind, Parameters, Provider, State, Status, Stream};
use gossamer_drivers::Manifest;
use serde_json::json;

use crate::cli::{AtProvider, Output, ProviderRun};
use crate::command::{manifest, stop_signal};
use crate::exit::{Class, Failure};
use crate::print;

/// How long a submission may go on after a signal. Only its answer names the run to cancel.
const SUBMISSION_GRACE: Duration = Duration::from_secs(10);

pub(super) async fn run(command: AtProvider, output: Output) -> anyhow::Result<ExitCode> {
    match command {
        AtProvider::Register { file, provider: kind } => {
            let manifest = manifest::usable(&file)?;
            refuse_step(kind, &manifest)?;
            let registered = connect(kind).await?.register(&manifest).await.map_err(failure(kind))?;
            match output {
                Output::Json => print::json(&registered)?,
                Output::Text => println!("{} is at revision {}", registered.name, registered.revision),
            }
        }
        AtProvider::Status(ProviderRun { run, provider: kind }) => {
            show(&run, &connect(kind).await?.status(&run).await.map_err(failure(kind))?, output)?;
        }
        AtProvider::Logs { run: ProviderRun { run, provider: kind }, follow } => {
            let provider = connect(kind).await?;
            let mut sink = |stream, bytes: &[u8]| match output {
                Output::Json => {
                    println!("{}", json!({ "stream": stream, "text": String::from_utf8_lossy(bytes) }))
                }
                Output::Text => pass_on(stream, bytes),
            };
            let read = if follow {
                provider.follow(&run, &mut sink, |_| {}).await.map(drop)
            } else {
                provider.logs(&run, &mut Cursor::default(), &mut sink).await
            };
            read.map_err(failure(kind))?;
        }
        AtProvider::Cancel(ProviderRun { run, provider: kind }) => {
            let provider = connect(kind).await?;
            show(&run, &cancel(&*provider, &run).await.map_err(failure(kind))?, output)?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// `manifest run --provider`.
pub(super) async fn submit(
    kind: Kind,
    (manifest, parameters): (&Manifest, &Parameters),
    detach: bool,
    output: Output,
) -> anyhow::Result<ExitCode> {
    refuse_step(kind, manifest)?;
    if detach && kind == Kind::Nomad && manifest.execution_timeout.is_some() && manifest.command.is_none() {
        let refusal = "nomad: execution_timeout: for an image without a command, it holds only while the run is followed";
        return Err(Failure::new(Class::Failed, refusal)
            .advise("Add a command, or leave out --detach.")
            .into());
    }
    let provider = connect(kind).await?;
    let stopping = stop_signal()?.shared();
    let run = tokio::select! {
        run = provider.submit(manifest, parameters) => run.map_err(failure(kind))?,
        () = stopping.clone().then(|()| tokio::time::sleep(SUBMISSION_GRACE)) => {
            anyhow::bail!("stopped before {kind} had answered; it may have started the run")
        }
    };
    if detach {
        match output {
            Output::Json => print::json(&json!({ "run": run }))?,
            Output::Text => println!("{run}"),
        }
        return Ok(ExitCode::SUCCESS);
    }
    // With JSON, standard output is for the result alone.
    let mut sink =
        |stream, bytes: &[u8]| pass_on(if output == Output::Json { Stream::Stderr } else { stream }, bytes);
    let ended = tokio::select! {
        ended = provider.follow(&run, &mut sink, |status| eprintln!("gossamer: {run}: {status}")) => ended,
        // The run is still followed while it stops, for the sake of its last output.
        status = stopping.then(|()| cancel_until_signal(&*provider, &run)) => status,
    };
    let advice = format!("The run may go on: see `gossamer manifest status --provider {kind} {run}`.");
    let status = ended.map_err(|error| failure(kind)(error).advise(advice))?;
    match output {
        Output::Json => show(&run, &status, output)?,
        Output::Text => eprintln!("gossamer: {run}: {status}"),
    }
    let code = status.exit_code.and_then(|code| u8::try_from(code).ok()).filter(|code| *code != 0);
    Ok(ExitCode::from(if status.state == State::Succeeded { 0 } else { code.unwrap_or(1) }))
}

/// Providers refuse all of `config` but this key, which is for the jobs plugin alone.
fn refuse_step(kind: Kind, manifest: &Manifest) -> Result<(), Failure> {
    if manifest.config.contains_key("step") {
        return Err(Failure::new(
            Class::Failed,
            format!("{kind}: config: it is for a driver on this machine"),
        ));
    }
    Ok(())
}

/// Asks for the end of a run that is being followed. Returns only at a failure or a further signal.
async fn cancel_until_signal(provider: &dyn Provider, run: &str) -> Result<Status, Error> {
    let mut signal = std::pin::pin!(next_signal());
    eprintln!("gossamer: {run}: cancelling");
    tokio::select! {
        asked = provider.cancel(run) => asked?,
        () = &mut signal => return Err(Error::Unavailable("the cancellation is not confirmed".to_owned())),
    }
    signal.await;
    provider.status(run).await
}

/// Waits for the end, or for a signal.
async fn cancel(provider: &dyn Provider, run: &str) -> Result<Status, Error> {
    provider.cancel(run).await?;
    let mut stopping = std::pin::pin!(next_signal());
    let mut status = provider.status(run).await?;
    if !status.state.has_ended() {
        eprintln!("gossamer: {run}: cancelling");
    }
    while !status.state.has_ended() {
        tokio::select! {
            () = provider.changed(run) => status = provider.status(run).await?,
            () = &mut stopping => break,
        }
    }
    Ok(status)
}

async fn next_signal() {
    if let Ok(stopping) = stop_signal() { stopping.await } else { std::future::pending().await }
}

async fn connect(kind: Kind) -> Result<Box<dyn Provider>, Failure> {
    kind.connect().await.map_err(failure(kind))
}

fn show(run: &str, status: &Status, output: Output) -> anyhow::Result<()> {
    #[derive(serde::Serialize)]
    struct Shown<'a> {
        run: &'a str,
        #[serde(flatten)]
        status: &'a Status,
    }
    match output {
        Output::Json => print::json(&Shown { run, status })?,
        Output::Text => println!("{run}: {status}"),
    }
    Ok(())
}

/// A reader that has gone is no reason to lose sight of the run.
fn pass_on(stream: Stream, bytes: &[u8]) {
    drop(match stream {
        Stream::Stdout => std::io::stdout().write_all(bytes).and_then(|()| std::io::stdout().flush()),
        Stream::Stderr => std::io::stderr().write_all(bytes),
    });
}

fn failure(kind: Kind) -> impl Fn(Error) -> Failure {
    move |error| {
        let class = [
            (matches!(error, Error::NotFound(_)), Class::NotFound),
            (matches!(error, Error::Denied(_)), Class::Refused),
            (error.may_pass(), Class::Unavailable),
        ];
        let class = class.into_iter().find_map(|(applies, class)| applies.then_some(class));
        Failure::new(class.unwrap_or(Class::Failed), format!("{kind}: {error}"))
    }
}
