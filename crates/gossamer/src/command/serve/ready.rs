//! Waits until the core passes requests to every format that the agent runs, and says so.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use gossamer_agent::Config;
use gossamer_server::Settings;
use gossamer_server::api::calls;
use serde_json::json;
use tokio::time::{Instant, sleep};

use crate::api::Api;
use crate::cli::Output;
use crate::command::agent::client::AgentClient;
use crate::command::answer::{items, text};
use crate::command::format::own_api;
use crate::print;

const PAUSE: Duration = Duration::from_millis(200);
/// After this, a process is said to be late, and looked for less often.
const PATIENCE: Duration = Duration::from_secs(60);
const LATE_PAUSE: Duration = Duration::from_secs(5);

/// The agent's processes, by their names.
#[derive(Default)]
struct Processes {
    ready: BTreeSet<String>,
    late: BTreeSet<String>,
}

pub(super) async fn announce(directory: PathBuf, url: String, output: Output) {
    let ready = match until_ready(&directory).await {
        Ok(ready) => ready,
        Err(error) => return warn_unknown(&error),
    };
    let names = Vec::from_iter(ready);
    match output {
        Output::Json => drop(print::json_line(&json!({ "address": url, "ready": names }))),
        Output::Text => {
            println!("all formats ready on {url}: {}", [vec!["images".to_owned()], names].concat().join(", "))
        }
    }
}

fn warn_unknown(error: &anyhow::Error) {
    eprintln!("Warning: cannot tell whether the formats are ready: {error:#}");
}

async fn until_ready(directory: &Path) -> anyhow::Result<BTreeSet<String>> {
    let file = directory.join("agent.toml");
    if !file.exists() {
        return Ok(BTreeSet::new());
    }
    let agent = Config::read(&file)?;
    let client = AgentClient::of(&agent)?;
    let core = own_api(&Settings::read(&directory.join("core.toml"))?).await.ok().flatten();
    let mut deadline = Some(Instant::now() + PATIENCE);
    loop {
        match processes(&agent, &client, core.as_ref()).await {
            Ok(Processes { ready, late }) if late.is_empty() => return Ok(ready),
            Ok(Processes { late, .. }) if deadline.take_if(|at| *at < Instant::now()).is_some() => eprintln!(
                "Warning: not ready yet: {}. `gossamer agent --config {} status` says why.",
                Vec::from_iter(late).join(", "),
                file.display()
            ),
            Err(error) if deadline.take_if(|at| *at < Instant::now()).is_some() => warn_unknown(&error),
            Ok(_) | Err(_) => {}
        }
        sleep(if deadline.is_some() { PAUSE } else { LATE_PAUSE }).await;
    }
}

/// Without access to the core, the agent's word counts.
async fn processes(agent: &Config, client: &AgentClient, core: Option<&Api>) -> anyhow::Result<Processes> {
    let mut all = Processes::default();
    for entry in items(&client.get_json("/v1/processes").await?, "processes") {
        match text(entry, "state").as_str() {
            "running" => all.ready.insert(text(entry, "process")),
            "stopped" | "done" => continue,
            _ => all.late.insert(text(entry, "process")),
        };
    }
    let Some(core) = core else { return Ok(all) };
    let known = core.ask(calls::PLUGINS).await?.typed.plugins;
    for process in agent.processes.iter().filter(|process| all.ready.contains(&process.name)) {
        let Some(name) = &process.plugin else { continue };
        let mut instances = known.iter().filter(|it| it.name == name.as_str()).flat_map(|it| &it.instances);
        if !instances.any(|instance| instance.state == "admitted") {
            all.late.insert(process.name.clone());
        }
    }
    Ok(all)
}
