//! `gossamer dev`: a core in this process, and plugins in processes of their own.

mod agent;
mod plugins;

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;
use gossamer_server::api::calls;
use gossamer_server::{Addresses, Server, Settings, StartError};
use serde_json::{Value, json};

use crate::api::Api;
use crate::cli::{Dev, Output};
use crate::command::{create_token, stop_signal};
use crate::exit::{Class, Failure};
use crate::instance::Instance;
use crate::program::Program;
use crate::{bundled, deadline, logging, print};

use plugins::Plugins;

/// The default of `--address`, where other commands look for a core.
const DEFAULT_ADDRESS: &str = "127.0.0.1:5000";

/// As in the README.
const INSTALL_COMMAND: &str = r#"cargo install --locked --git "file://$PWD" gossamer"#;

/// Name of the mesh, which is part of every certificate.
const MESH: &str = "dev";

/// How long the plugins' one-time tokens are valid.
const TOKEN_TTL_SECONDS: u64 = 60;

/// As long as a core may take by default.
const STOP_MAX: Duration = Duration::from_secs(30);

/// Joining takes well under a second, but may take up to 15 seconds on a machine that is busy compiling.
const ROUTED_CHECKS_MAX: u32 = 300;
const ROUTED_CHECK_PAUSE: Duration = Duration::from_millis(50);

pub(crate) async fn run(options: Dev, output: Output) -> anyhow::Result<()> {
    logging::start_for_service("warn");
    let Dev { listen, data, plugins, own, instances } = options;
    let bundled = plugins.iter().filter(|name| !name.is_empty());
    let mut programs = bundled.map(|name| Program::bundled(name)).collect::<anyhow::Result<Vec<_>>>()?;
    for place in &own {
        let program = Program::at(place).await?;
        // Your own version of a bundled plugin replaces the bundled one.
        programs.retain(|other| other.plugin != program.plugin);
        programs.push(program);
    }
    let data = data.map_or_else(default_data, Ok)?;
    std::fs::create_dir_all(&data).with_context(|| format!("cannot write into {}", data.display()))?;
    let server = core(listen.resolve_first()?, &data, &programs).await?;
    record_paths(data.clone()).await?;
    let mut running = Plugins::default();
    let ended = async {
        let api = Api::anonymous(&format!("http://{}", server.addresses().http))?;
        let agent = agent::prepare(&api, &data.join("agent"), server.addresses().cluster).await?;
        let has_agent = agent.map(|agent| running.start(agent)).transpose()?.is_some();
        let started = start(&mut running, &api, &data, &programs, instances).await?;
        until_routed(&api, started.len(), has_agent).await?;
        let stopped = stop_signal()?;
        deadline::enforce(STOP_MAX)?;
        announce(&server.addresses(), &data, &started, output)?;
        tokio::select! {
            () = stopped => {}
            () = running.reload_changed(&programs) => {}
        }
        Ok(())
    };
    let ended = ended.await;
    running.stop().await;
    server.stop().await;
    ended
}

/// Tells the jobs plugin what to keep from jobs. The directory itself may have other files of the user.
async fn record_paths(data: PathBuf) -> anyhow::Result<()> {
    let mut paths = gossamer_node::PrivatePaths::of_process();
    paths.hidden.extend(["core", "plugins", "agent"].map(|part| data.join(part)));
    Ok(tokio::task::spawn_blocking(move || paths.record(&data.join("core"))).await?)
}

/// A core that is open to this user, trusts the bundled plugins, and is ready while `programs` are.
pub(crate) async fn core(
    listen: std::net::SocketAddr,
    data: &Path,
    programs: &[Program],
) -> anyhow::Result<Server> {
    let awaited = programs.iter().filter_map(|program| program.plugin.parse().ok()).collect();
    let mut settings = Settings::for_development(MESH.parse()?, data.join("core"), listen, awaited);
    bundled::introduce(&mut settings);
    settings.prepare(None)?.start(None, gossamer_server::OwnRegistry::Refuse).await.map_err(|error| {
        let failure = Failure::new(Class::Failed, format!("cannot start the core on {listen}"));
        let is_taken = matches!(error, StartError::Listen { .. });
        let advice = "Choose another address with --listen.";
        anyhow::Error::new(error).context(if is_taken { failure.advise(advice) } else { failure })
    })
}

/// Starts the plugins. Returns the name, process id and log of each.
async fn start(
    running: &mut Plugins,
    api: &Api,
    data: &Path,
    programs: &[Program],
    instances: u8,
) -> anyhow::Result<Vec<Value>> {
    let mut started = Vec::new();
    for program in programs {
        let name = &program.plugin;
        for number in 1..=instances {
            let instance = format!("{name}-{number}");
            let directory = data.join("plugins").join(&instance);
            std::fs::create_dir_all(&directory)
                .with_context(|| format!("cannot create {}", directory.display()))?;
            let log = data.join("plugins").join(format!("{instance}.log"));
            let any = ["*".to_owned()];
            let token = create_token(api, Some(name), &any, TOKEN_TTL_SECONDS).await?.token;
            let pid = running.start(Instance {
                program: program.clone(),
                data: directory,
                log: log.clone(),
                token: Some(token),
                core: None,
                defaults: &[],
            })?;
            started.push(json!({ "plugin": name, "instance": instance, "pid": pid, "log": log }));
        }
    }
    Ok(started)
}

/// Waits until the core routes to all started instances and knows the agent, or prints where to look.
async fn until_routed(api: &Api, instances: usize, has_agent: bool) -> anyhow::Result<()> {
    for _ in 0..ROUTED_CHECKS_MAX {
        let plugins = api.ask(calls::PLUGINS).await?.typed.plugins;
        let admitted = plugins
            .iter()
            .flat_map(|plugin| &plugin.instances)
            .filter(|instance| instance.state == "admitted");
        if admitted.count() >= instances && (!has_agent || agent::has_joined(api).await?) {
            return Ok(());
        }
        tokio::time::sleep(ROUTED_CHECK_PAUSE).await;
    }
    eprintln!("Some plugins or the agent are not ready yet: see `gossamer mesh members` and their logs.");
    Ok(())
}

fn announce(addresses: &Addresses, data: &Path, started: &[Value], output: Output) -> anyhow::Result<()> {
    let http = addresses.http;
    if output == Output::Json {
        return print::json_line(&json!({
            "http": http, "mesh": addresses.mesh, "cluster": addresses.cluster, "data": data, "plugins": started,
            "admin_token_file": admin_token(data), "optimised": !cfg!(debug_assertions),
        }));
    }
    let field = |plugin: &Value, key: &str| {
        let value = plugin.get(key).unwrap_or(&Value::Null);
        value.as_str().map_or_else(|| value.to_string(), str::to_owned)
    };
    println!("core     http://{http}  (no login for you and root)");
    for plugin in started {
        let [name, instance, pid, log] = ["plugin", "instance", "pid", "log"].map(|key| field(plugin, key));
        println!("plugin   {instance}  at /artifacts/{name}/  process {pid}  log {log}");
    }
    println!("data     {}", data.display());
    if cfg!(debug_assertions) {
        println!(
            "build    unoptimised, so many times slower. To install the fast program, run in the checkout:"
        );
        println!("         {INSTALL_COMMAND}");
    }
    println!();
    let runs = |name: &str| started.iter().any(|plugin| field(plugin, "plugin") == name);
    if runs("static") {
        println!("Try:  curl -T README.md http://{http}/artifacts/static/docs/file/README.md");
        println!("      curl http://{http}/artifacts/static/docs/file/README.md");
        let is_default = http.to_string() == DEFAULT_ADDRESS && crate::logins::current().is_none();
        let address = if is_default { String::new() } else { format!("--address http://{http} ") };
        println!("      {} {address}explain GET /artifacts/static/docs/file/README.md", this_program());
        println!();
    }
    println!("For `plugin add`:  export GOSSAMER_TOKEN_FILE={}", admin_token(data).display());
    println!("Ctrl-C stops everything.");
    Ok(())
}

fn admin_token(data: &Path) -> PathBuf {
    let file = data.join("core/admin.token");
    std::path::absolute(&file).unwrap_or(file)
}

/// The path of this program, relative to the working directory if possible.
pub(crate) fn this_program() -> String {
    let program = std::env::current_exe().unwrap_or_else(|_| PathBuf::from("gossamer"));
    let here = std::env::current_dir().unwrap_or_default();
    program.strip_prefix(&here).unwrap_or(&program).display().to_string()
}

fn default_data() -> anyhow::Result<PathBuf> {
    let base = std::env::var_os("XDG_DATA_HOME").map(PathBuf::from);
    let base = base.filter(|path| path.is_absolute());
    let home = || std::env::var_os("HOME").map(|home| PathBuf::from(home).join(".local/share"));
    let base = base
        .or_else(home)
        .context("cannot find a home directory: choose a data directory with --data DIR")?;
    Ok(base.join("gossamer/dev"))
}
