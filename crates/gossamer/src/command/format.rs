//! `gossamer format`: changes the bundled plugins of the catalog, or of a directory that `init` has written.

mod core;

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use gossamer_agent::Config;
use gossamer_disk::{Readers, ReplaceOptions};
use gossamer_identity::{Grant, GrantPattern, Identity};
use serde_json::json;
use toml_edit::{DocumentMut, Item};

use self::core::Core;
pub(super) use self::core::own_api;
use super::agent::client::AgentClient;
use super::agent::upgrade;
use super::init::layout::Layout;
use super::init::{NAMES, plugins};
use super::plugin;
use crate::api::Api;
use crate::bundled::{self, Bundled};
use crate::cli::{Format, FormatChange, Output, PluginAdd};
use crate::print;

const START_MAX: Duration = Duration::from_secs(120);
/// For a running agent to exchange its new token.
const JOINING_MAX: Duration = Duration::from_secs(20);
const PAUSE: Duration = Duration::from_millis(200);

struct Agent {
    file: PathBuf,
    config: Config,
    /// None unless it runs.
    client: Option<AgentClient>,
}

pub(super) async fn run(command: Format, address: &str, output: Output) -> anyhow::Result<()> {
    let (Format::Add(FormatChange { words }) | Format::Remove(FormatChange { words })) = &command;
    let (directory, formats) = split(words);
    let mut named = formats.iter().map(|name| bundled::find(name)).collect::<Result<Vec<_>, _>>()?;
    named.sort_by_key(|plugin| plugin.name);
    named.dedup_by_key(|plugin| plugin.name);
    let Some(directory) = directory else { return in_catalog(&command, &named, address, output).await };
    let core = Core::of(directory, address).await?;
    let names = formats.join(", ");
    let (agent, sentence) = match &command {
        Format::Add(_) => (add(directory, &core, &named).await?, format!("Added {names}.")),
        Format::Remove(_) => {
            (remove(directory, &core, &named).await?, format!("Removed {names}. What was stored stays."))
        }
    };
    match (output, &agent.client) {
        (Output::Json, client) => {
            print::json(&json!({ "formats": formats, "is_running": client.is_some() }))?
        }
        (Output::Text, Some(_)) => println!("{sentence}"),
        (Output::Text, None) => {
            println!("{sentence} No agent runs: start or restart `gossamer serve`, or the agent's unit.")
        }
    }
    Ok(())
}

/// The directory, if the first of several words is one or is no format, and the formats.
fn split(words: &[PathBuf]) -> (Option<&Path>, Vec<String>) {
    let names = |word: &PathBuf| word.to_string_lossy().split(',').map(str::to_owned).collect::<Vec<_>>();
    let is_directory = |first: &&PathBuf| {
        first.join("core.toml").exists() || names(first).iter().all(|name| bundled::find(name).is_err())
    };
    let directory = words.first().filter(|_| words.len() > 1).filter(is_directory);
    let formats = words.iter().skip(directory.iter().len()).flat_map(names);
    (directory.map(PathBuf::as_path), formats.collect())
}

async fn in_catalog(
    command: &Format,
    named: &[&Bundled],
    address: &str,
    output: Output,
) -> anyhow::Result<()> {
    let api = Api::new(address)?;
    for Bundled { name, .. } in named {
        match command {
            Format::Add(_) => {
                let options = PluginAdd { plugin: (*name).to_owned(), ..PluginAdd::default() };
                plugin::add::run(options, &api, output).await?;
            }
            Format::Remove(_) => plugin::remove::run(name, &api, output).await?,
        }
    }
    Ok(())
}

/// Each step can be repeated, so that a second run finishes an interrupted one.
async fn add(directory: &Path, core: &Core, named: &[&Bundled]) -> anyhow::Result<Agent> {
    let layout = Layout::existing(&std::path::absolute(directory)?, core.data());
    let file = directory.join("agent.toml");
    let is_new = !file.exists();
    if is_new {
        let is_dedicated =
            directory.read_dir()?.flatten().all(|entry| NAMES.iter().any(|name| entry.file_name() == *name));
        let text = plugins::agent(&layout, &[], is_dedicated);
        gossamer_disk::replace(&file, text.as_bytes(), Readers::Everybody)
            .with_context(|| format!("cannot write {}", file.display()))?;
    }
    let agent = Agent::of(file).await?;
    let mut text = gossamer_disk::text::read(&agent.file)?;
    for plugin in named.iter().filter(|plugin| !agent.runs(plugin)) {
        let is_free = agent.config.processes.iter().all(|process| process.name.as_str() != plugin.name);
        ensure!(is_free, "{} already has another process called {}", agent.file.display(), plugin.name);
        text += &plugins::process(plugin);
    }
    for plugin in named.iter().filter(|plugin| text.contains(&format!("\"{}.json\"", plugin.name))) {
        ensure_manifest(directory, &layout, plugin)?;
    }
    text.parse::<DocumentMut>()
        .context("write the agent's processes as [[process]], so that one can be added")?;
    let needed = if is_new { plugins::grant_of_all() } else { plugins::grant(named).collect() };
    agent.grant(core, &needed).await?;
    agent.change(&text).await?;
    Ok(agent)
}

/// One that is left from an earlier time stays, as it may have variables such as a signing key. With an invalid one the
/// agent would not start again.
fn ensure_manifest(directory: &Path, layout: &Layout, plugin: &Bundled) -> anyhow::Result<()> {
    let file = plugins::manifest(directory, plugin);
    if !file.exists() {
        return plugins::write_manifest(layout, plugin)
            .with_context(|| format!("cannot write {}", file.display()));
    }
    let manifest = gossamer_drivers::Manifest::from_json(&gossamer_disk::text::read(&file)?);
    manifest.map(drop).with_context(|| format!("correct or delete {}", file.display()))
}

async fn remove(directory: &Path, core: &Core, named: &[&Bundled]) -> anyhow::Result<Agent> {
    let agent = Agent::of(directory.join("agent.toml")).await?;
    let mut document: DocumentMut = gossamer_disk::text::read(&agent.file)?.parse()?;
    for plugin in named {
        let was_added = agent.runs(plugin) || plugins::manifest(directory, plugin).exists();
        ensure!(was_added, "{} does not have {}", agent.file.display(), plugin.name);
        if let Some(processes) = document.get_mut("process") {
            let processes =
                processes.as_array_of_tables_mut().context("write the agent's processes as [[process]]")?;
            processes.retain(|process| process.get("plugin").and_then(Item::as_str) != Some(plugin.name));
        }
    }
    agent.change(&document.to_string()).await?;
    for plugin in named {
        core.remove(plugin.name).await.with_context(|| format!("{} is stopped here", plugin.name))?;
    }
    Ok(agent)
}

/// Releases listed the media types of bundled plugins beside their names. These give way when a grant is too long.
fn with_room(media_types: Vec<GrantPattern>) -> Vec<GrantPattern> {
    let mut grant = Grant { role: gossamer_wire::Role::Agent, media_types };
    if grant.media_types.len() > Grant::MEDIA_TYPES_MAX {
        let implied: Vec<_> = bundled::named_by(&grant).flat_map(Bundled::grant).collect();
        grant.media_types.retain(|pattern| !implied.contains(pattern));
    }
    grant.media_types
}

impl Agent {
    async fn of(file: PathBuf) -> anyhow::Result<Self> {
        let config = Config::read(&file)?;
        let client = AgentClient::of(&config)?;
        let is_running = client.get_json("/v1/processes").await.is_ok();
        Ok(Self { file, config, client: is_running.then_some(client) })
    }

    fn runs(&self, plugin: &Bundled) -> bool {
        self.config
            .processes
            .iter()
            .any(|process| process.plugin.as_ref().is_some_and(|it| it.as_str() == plugin.name))
    }

    /// By its certificate.
    fn granted(&self) -> Vec<GrantPattern> {
        let identity = Identity::load(&self.config.data.join("mesh/identity")).ok().flatten();
        identity.map(|identity| identity.peer().grant.media_types.clone()).unwrap_or_default()
    }

    /// A new token replaces all that the agent may run, so it also names what the agent has or is about to get.
    async fn grant(&self, core: &Core, needed: &[GrantPattern]) -> anyhow::Result<()> {
        let covers =
            |all: &[GrantPattern], wanted: &GrantPattern| all.iter().any(|pattern| pattern.covers(wanted));
        let is_granted = || needed.iter().all(|wanted| covers(&self.granted(), wanted));
        if is_granted() {
            return Ok(());
        }
        let file = self
            .config
            .join_file
            .as_ref()
            .context("the agent has no join_file that could take a new token")?;
        let waiting = gossamer_sdk::joining::token(None, Some(file)).ok().flatten();
        let mut grant = self.granted();
        for wanted in
            waiting.iter().flat_map(|token| token.grant().media_types.clone()).chain(needed.iter().cloned())
        {
            if !grant.contains(&wanted) {
                grant.push(wanted);
            }
        }
        let token = core.token_for_agent(with_room(grant)).await?;
        ReplaceOptions::new(Readers::Owner).keep_owner().replace(file, token.as_bytes())?;
        let deadline = tokio::time::Instant::now() + JOINING_MAX;
        while self.client.is_some() && !is_granted() && tokio::time::Instant::now() < deadline {
            tokio::time::sleep(PAUSE).await;
        }
        Ok(())
    }

    async fn change(&self, text: &str) -> anyhow::Result<()> {
        let file = self.file.canonicalize()?;
        let permissions = file.metadata()?.permissions();
        let written = ReplaceOptions::new(Readers::Owner).keep_owner().replace(&file, text.as_bytes());
        written.with_context(|| format!("cannot write {}", file.display()))?;
        std::fs::set_permissions(&file, permissions)?;
        match &self.client {
            Some(client) => upgrade::quietly(client, START_MAX).await,
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_media_types_that_a_release_has_listed_give_way_only_in_a_full_grant() {
        let grant = |own: usize| -> Vec<GrantPattern> {
            let listed = ["plugin/npm", "application/vnd.gossamer.npm.*", "application/vnd.gossamer.go.*"];
            let own = (0..own).map(|number| format!("own/t{number}"));
            listed.map(str::to_owned).into_iter().chain(own).map(|text| text.parse().unwrap()).collect()
        };
        assert_eq!(with_room(grant(29)), grant(29));
        let mut without_npm = grant(30);
        without_npm.remove(1);
        assert_eq!(with_room(grant(30)), without_npm);
    }
}
