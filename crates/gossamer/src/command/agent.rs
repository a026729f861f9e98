//! `gossamer agent`: runs the agent of this machine, or controls it over its socket.

pub(super) mod client;
mod exec;
mod status;
pub(super) mod upgrade;

use std::io::Write as _;
use std::process::ExitCode;

use anyhow::Context;
use gossamer_agent::{Config, Tools};
use gossamer_sdk::return_freed_memory;
use reqwest::Response;
use serde_json::{Value, json};
use tracing::{info, warn};

use self::client::{AgentClient, process};
use super::answer::items;
use super::driver;
use super::stop_signal;
use crate::cli::{self, AgentCommand, AgentLogs, Output, WhichProcess};
use crate::{logging, print};

pub(super) async fn run(options: cli::Agent, output: Output) -> anyhow::Result<ExitCode> {
    let cli::Agent { config, command } = options;
    let Some(command) = command else { return run_agent(config, output).await.map(|()| ExitCode::SUCCESS) };
    let client = AgentClient::of(&Config::read(&config)?)?;
    let done = match command {
        // This process exits with the command's exit code.
        AgentCommand::Exec(options) => return exec::run(&client, options).await,
        AgentCommand::Status { name } => status::show(&client, name.as_deref(), output).await,
        AgentCommand::Start(WhichProcess { name }) => act(&client, &name, "start", output).await,
        AgentCommand::Stop(WhichProcess { name }) => act(&client, &name, "stop", output).await,
        AgentCommand::Restart(WhichProcess { name }) => act(&client, &name, "restart", output).await,
        AgentCommand::Upgrade { dry_run, timeout_seconds } => {
            upgrade::run(&client, dry_run, timeout_seconds, output).await
        }
        AgentCommand::Logs(options) => logs(&client, options, output).await,
        AgentCommand::Detach => detach(&client, output).await,
    };
    done.map(|()| ExitCode::SUCCESS)
}

/// Runs the agent until it is told to stop. SIGHUP reloads the configuration.
async fn run_agent(config: std::path::PathBuf, output: Output) -> anyhow::Result<()> {
    return_freed_memory();
    gossamer_node::follow_parent()?;
    logging::start_for_service("info");
    gossamer_sdk::Options::from_environment()?;
    let program = std::env::current_exe().context("cannot find this program's own file")?;
    let settings = Config::read(&config)?;
    let (tools, drivers) = driver::open(settings.drivers.as_deref()).await?;
    let drivers = drivers.of_agent(&settings.data, driver::executor()?);
    let tools = Tools { drivers, secrets: tools.secrets, program };
    // Handled from now on, so that no signal is missed while processes start.
    let mut hangup = gossamer_node::signals::reloads()?;
    let mut stop = std::pin::pin!(stop_signal()?);
    let agent = gossamer_agent::Agent::start(config, tools).await.context("the agent cannot start")?;
    match output {
        Output::Text => println!("agent ready"),
        Output::Json => print::json_line(&json!({ "ready": true }))?,
    }
    gossamer_sdk::tell_ready();
    loop {
        tokio::select! {
            () = stop.as_mut() => {
                agent.stop().await;
                return Ok(());
            }
            () = agent.ended() => return Ok(()),
            _ = hangup.recv() => match agent.reload(true).await {
                Ok(steps) => info!(steps = steps.len(), "Read the configuration again"),
                Err(error) => warn!(error = &error as &dyn std::error::Error, "The configuration stays as it was"),
            },
        }
    }
}

async fn act(client: &AgentClient, name: &str, verb: &str, output: Output) -> anyhow::Result<()> {
    let answer = client.post(&process(name, verb)).await?;
    match output {
        Output::Json => print::json(&answer)?,
        Output::Text => {
            for seat in items(&answer, "seats") {
                println!("{verb} {}", seat_name(seat));
            }
        }
    }
    Ok(())
}

async fn detach(client: &AgentClient, output: Output) -> anyhow::Result<()> {
    client.post("/v1/detach").await?;
    match output {
        Output::Json => print::json(&json!({ "detached": true })),
        Output::Text => Ok(()),
    }
}

/// Streams a log to standard output, either as it is or as JSON lines with offsets.
async fn logs(client: &AgentClient, options: AgentLogs, output: Output) -> anyhow::Result<()> {
    let AgentLogs { name, follow, from, tail } = options;
    let tail = tail.map(|tail| format!("tail={tail}"));
    let mut query = vec![format!("follow={follow}&lines={}", output == Output::Json)];
    query.extend(from.map(|from| format!("from={from}")));
    query.extend(tail.clone());
    let answer = client.get(&format!("{}?{}", process(&name, "log"), query.join("&"))).await?;
    let others = header_text(&answer, "gossamer-log-others");
    // Offsets are those of one log.
    if !others.is_empty() && from.is_none() && output == Output::Text {
        let query = tail.unwrap_or_default();
        for other in others.split(' ') {
            eprintln!("==> {other} <==");
            print_log(client.get(&format!("{}?{query}", process(other, "log"))).await?).await?;
        }
        eprintln!("==> {} <==", header_text(&answer, "gossamer-log-instance"));
    }
    print_log(answer).await
}

/// Empty if the header is missing.
fn header_text(answer: &Response, name: &str) -> String {
    answer.headers().get(name).and_then(|value| value.to_str().ok()).unwrap_or_default().to_owned()
}

async fn print_log(mut answer: Response) -> anyhow::Result<()> {
    let mut to = std::io::stdout();
    while let Some(piece) = answer.chunk().await.context("the log broke off")? {
        to.write_all(&piece).and_then(|()| to.flush()).context("cannot write what the process says")?;
    }
    Ok(())
}

/// `notes.2`.
fn seat_name(seat: &Value) -> String {
    let [process, instance] = ["process", "instance"].map(|key| super::answer::text(seat, key));
    format!("{process}.{instance}")
}
