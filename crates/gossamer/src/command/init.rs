//! `gossamer init`: writes the files of a private core and of an agent that runs the bundled plugins.

pub(super) mod first_start;
pub(super) mod layout;
pub(super) mod plugins;
mod renew;

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context as _;
use gossamer_access::accounts::Name;
use gossamer_access::password::HashedPassword;
use gossamer_disk::{Readers, ReplaceOptions};
use gossamer_identity::{Grant, write_self_signed};
use gossamer_node::{Address, Network, PrivatePaths};
use gossamer_server::Settings;
use serde_json::json;

use self::layout::Layout;
use super::user;
use crate::bundled::{self, Bundled};
use crate::cli::{Init, Output};
use crate::exit::{Class, Failure};
use crate::{dev, logging, print};

/// What is written besides a manifest for each plugin.
pub(super) const NAMES: [&str; 7] =
    ["core.toml", "agent.toml", "agent.token", "first-user.hash", "tls.pem", "tls.key", "data"];

/// The mesh that is set up, from options that have all been accepted.
struct Setup<'a> {
    /// The text of `core.toml`.
    core: String,
    /// The same text, parsed.
    config: Settings,
    first_user: FirstUser,
    /// The names in the core's certificate. Without any, it serves plain HTTP on this machine.
    hosts: &'a [String],
    plugins: &'a [&'a Bundled],
    /// Whether the directory has nothing but the mesh.
    is_dedicated: bool,
}

enum FirstUser {
    Chosen(Name, HashedPassword),
    /// The core adds `admin`, with a temporary password.
    Temporary,
}

/// At which address other nodes reach the core.
enum Reach {
    Local,
    /// That of the default route, which the core follows.
    Routed,
    /// The first host, since this machine has no default route.
    Named(Address),
}

impl Reach {
    async fn of(hosts: &[String], port: u16) -> Self {
        let Some(host) = hosts.first() else { return Self::Local };
        let network = Network { is_core: true, ..Network::default() };
        if network.locate(Duration::ZERO).await.is_ok() {
            return Self::Routed;
        }
        Address::with_default_port(host, port + 2).map_or(Self::Routed, Self::Named)
    }
}

pub(super) async fn run(options: Init, output: Output) -> anyhow::Result<()> {
    let Init { directory, mesh, user, password, hosts, port, plugins, systemd, renew } = options;
    let urls = hosts.iter().map(|host| url(host, port)).collect::<Result<Vec<_>, _>>()?;
    if renew {
        return renew::run(&directory, &hosts, output);
    }
    let whole = std::path::absolute(&directory).context("cannot find the directory")?;
    let plugins = plugins.iter().filter(|name| !name.is_empty()).map(|name| bundled::find(name));
    let mut plugins: Vec<&Bundled> = plugins.collect::<Result<_, _>>()?;
    plugins.sort_by_key(|plugin| plugin.name);
    plugins.dedup_by_key(|plugin| plugin.name);
    refuse_to_replace(&whole, &plugins)?;
    let layout = Layout::choose(&whole, systemd)?;
    let first_user = FirstUser::Chosen(user::parse(&user)?, user::hash(password)?);
    let core = core(&layout, &mesh, &first_user, port, &Reach::of(&hosts, port).await);
    let config = Settings::parse(&core).context("cannot use these options")?;
    // Nothing is written before all that was typed has been accepted.
    let is_dedicated = whole.read_dir().ok().is_none_or(|mut entries| entries.next().is_none());
    write(&layout, Setup { core, config, first_user, hosts: &hosts, plugins: &plugins, is_dedicated })
        .await?;
    let url = urls.into_iter().next().unwrap_or_else(|| format!("http://127.0.0.1:{port}"));
    let [core, agent, ca] = ["core.toml", "agent.toml", "tls.pem"].map(|name| directory.join(name));
    let agent = (!plugins.is_empty()).then_some(agent);
    let ca = (!hosts.is_empty()).then_some(ca);
    if layout.is_for_units && port < 1024 {
        eprintln!(
            "gossamer: the port {port} needs CAP_NET_BIND_SERVICE; `systemctl cat gossamer-core` says how to grant it"
        );
    }
    if output == Output::Json {
        return print::json(&json!({ "core": core, "agent": agent, "ca": ca, "address": url, "user": user }));
    }
    let gossamer = dev::this_program();
    if layout.is_for_units {
        println!("Wrote the mesh {mesh} to {}. Start it:\n", whole.display());
        let agent = agent.map(|_| " gossamer-agent    # the agent's token lasts a week").unwrap_or_default();
        println!("  systemctl enable --now gossamer-core{agent}");
    } else {
        println!(
            "Wrote the mesh {mesh} to {}. Start it within a week, while the agent's token lasts:\n",
            whole.display()
        );
        println!("  {gossamer} serve {}", directory.display());
    }
    let ca = ca.map(|ca| format!(" --ca {}", ca.display())).unwrap_or_default();
    println!(
        "\nThen open {url} in a browser, or run:\n\n  {gossamer} login {url} --user {user}{ca}\n  {gossamer} mesh plugins"
    );
    Ok(())
}

/// The agent may start its processes before the core has recorded anything, and a job may run before the agent has.
fn record_paths(directory: &Path) -> anyhow::Result<()> {
    let core = Settings::read(&directory.join("core.toml"))?;
    core.private_paths().record_directory(core.data());
    let token = directory.join("agent.token");
    let mut of_agent = PrivatePaths::default();
    of_agent.hidden.insert(token.clone());
    of_agent.record(&token);
    Ok(())
}

fn refuse_to_replace(directory: &Path, plugins: &[&Bundled]) -> Result<(), Failure> {
    let paths = NAMES.iter().map(|name| directory.join(name));
    match paths
        .chain(plugins.iter().map(|plugin| plugins::manifest(directory, plugin)))
        .find(|path| path.exists())
    {
        Some(path) => Err(Failure::new(Class::Failed, format!("{} already exists", path.display()))
            .advise("Nothing was changed. Name a new directory: `gossamer init DIRECTORY`.")),
        None => Ok(()),
    }
}

fn url(host: &str, port: u16) -> Result<String, Failure> {
    let address = Address::with_default_port(host, port).ok().filter(|_| host.parse::<Address>().is_err());
    let invalid = || {
        Failure::new(Class::Failed, format!("{host:?} is not a host name or an IP address, without a port"))
    };
    address.filter(|_| !host.starts_with('[')).map(|address| format!("https://{address}")).ok_or_else(invalid)
}

async fn write(layout: &Layout, setup: Setup<'_>) -> anyhow::Result<()> {
    let directory = layout.directory.clone();
    write_files(layout, setup).await.with_context(|| format!("cannot write into {}", directory.display()))?;
    logging::start("warn");
    tokio::task::spawn_blocking(move || record_paths(&directory)).await?
}

async fn write_files(layout: &Layout, setup: Setup<'_>) -> anyhow::Result<()> {
    let Setup { core, config, first_user, hosts, plugins, is_dedicated } = setup;
    let directory = &layout.directory;
    layout.create()?;
    if let FirstUser::Chosen(_, hash) = first_user {
        let line = format!("{}\n", hash.as_str());
        ReplaceOptions::new(Readers::Owner).keep_owner().replace(&layout.first_hash(), line.as_bytes())?;
    }
    if !hosts.is_empty() {
        let hosts = [hosts, &["localhost".to_owned(), "127.0.0.1".to_owned()]].concat();
        write_self_signed(&hosts, &layout.certificate(), &layout.key())?;
    }
    if !plugins.is_empty() {
        let media_types = plugins::grant_of_all();
        let token = config.found(Grant { role: gossamer_wire::Role::Agent, media_types }).await?;
        gossamer_disk::replace(&directory.join("agent.token"), token.reveal().as_bytes(), Readers::Owner)?;
        fs::write(directory.join("agent.toml"), plugins::agent(layout, plugins, is_dedicated))?;
    }
    for plugin in plugins {
        plugins::write_manifest(layout, plugin)?;
    }
    Ok(layout.finish(&core)?)
}

fn core(layout: &Layout, mesh: &str, user: &FirstUser, port: u16, reach: &Reach) -> String {
    let is_public = !matches!(reach, Reach::Local);
    let advertise = match reach {
        Reach::Named(address) => format!("advertise = \"{address}\"\n"),
        Reach::Local | Reach::Routed => String::new(),
    };
    let [data, certificate, key] = [layout.core_data(), layout.certificate(), layout.key()].map(quoted);
    let (mesh, access) = (toml::Value::from(mesh), access(layout, user));
    let ip = if is_public { "0.0.0.0" } else { "127.0.0.1" };
    let [for_clients, for_plugins, for_gossip] = [0, 1, 2].map(|next| format!("\"{ip}:{}\"", port + next));
    let tls = if is_public {
        format!("\n[tls]\ncertificate = {certificate}\nkey = {key}\n")
    } else {
        String::new()
    };
    format!(
        "# A core. docs/reference/settings.md of Gossamer has every key; `gossamer config check` tests this file.\n\
         mesh = {mesh}\ndata = {data}\nlisten = {for_clients}\nmesh_listen = {for_plugins}\n\n\
         [cluster]\nlisten = {for_gossip}\n{advertise}{tls}\n\
         [access]\n# Users, teams and rules are in the catalog: see `gossamer user`, `team` and `rule`.\n\
         {access}"
    )
}

fn access(layout: &Layout, user: &FirstUser) -> String {
    let FirstUser::Chosen(name, _) = user else {
        return format!("first_password_file = {}\n", quoted(layout.first_password()));
    };
    let name = toml::Value::from(name.as_str());
    let file = quoted(layout.first_hash());
    format!(
        "# If the first user's password is lost, log in with the core's admin.token, and run `gossamer user passwd NAME`.\n\
         first_user = {name}\nfirst_password_file = {file}\n"
    )
}

fn quoted(path: PathBuf) -> toml::Value {
    path.display().to_string().into()
}
