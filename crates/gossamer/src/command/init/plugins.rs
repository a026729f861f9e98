//! The files with which an agent runs bundled plugins.

use std::io;
use std::path::{Path, PathBuf};

use gossamer_disk::{Readers, ReplaceOptions};
use gossamer_identity::{Grant, GrantPattern, Identity};
use gossamer_server::Settings;
use serde_json::json;

use super::layout::Layout;
use crate::bundled::Bundled;

/// What the agent's token needs for them. Their names imply their media types.
pub(in crate::command) fn grant(plugins: &[&Bundled]) -> impl Iterator<Item = GrantPattern> {
    plugins.iter().filter_map(|plugin| GrantPattern::of_plugin(plugin.name).ok())
}

/// What a new agent gets, so that it can run whatever an administrator adds.
pub(in crate::command) fn grant_of_all() -> Vec<GrantPattern> {
    GrantPattern::of_plugin("*").into_iter().collect()
}

/// Gives the agent beside a core's configuration a token for what it may run already, if its certificate `is_due`. The
/// core must not run.
pub(in crate::command) async fn readmit_agent(
    core_config: &Path,
    is_due: impl FnOnce(&Identity) -> bool,
) -> anyhow::Result<()> {
    let Ok(agent) = gossamer_agent::Config::read(&core_config.with_file_name("agent.toml")) else {
        return Ok(());
    };
    let identity = Identity::load(&agent.data.join("mesh/identity")).ok().flatten();
    let Some((identity, file)) = identity.filter(is_due).zip(agent.join_file) else { return Ok(()) };
    write_token(core_config, identity.peer().grant.clone(), &file).await
}

/// Founds the core's mesh, and gives the agent beside its configuration a token for it: for what the agent may run
/// already, or else for all, as `init` does. The core must not run.
pub(in crate::command) async fn admit_agent_to_new_mesh(core_config: &Path) -> anyhow::Result<()> {
    let Ok(agent) = gossamer_agent::Config::read(&core_config.with_file_name("agent.toml")) else {
        return Ok(());
    };
    let Some(file) = agent.join_file else { return Ok(()) };
    let grant = match Identity::load(&agent.data.join("mesh/identity")) {
        Ok(Some(identity)) => identity.peer().grant.clone(),
        Ok(None) | Err(_) => Grant { role: gossamer_wire::Role::Agent, media_types: grant_of_all() },
    };
    write_token(core_config, grant, &file).await
}

async fn write_token(core_config: &Path, grant: Grant, file: &Path) -> anyhow::Result<()> {
    let token = Settings::read(core_config)?.found(grant).await?;
    Ok(ReplaceOptions::new(Readers::Owner).keep_owner().replace(file, token.reveal().as_bytes())?)
}

pub(in crate::command) fn has_expired(identity: &Identity) -> bool {
    identity.validity().not_after < time::OffsetDateTime::now_utc()
}

pub(in crate::command) fn manifest(directory: &Path, plugin: &Bundled) -> PathBuf {
    directory.join(format!("{}.json", plugin.name))
}

pub(in crate::command) fn write_manifest(layout: &Layout, plugin: &Bundled) -> io::Result<()> {
    let command = json!([layout.program()?, "plugin", "run", plugin.name]);
    let document = json!({ "name": plugin.name, "command": command });
    gossamer_disk::replace(
        &manifest(&layout.directory, plugin),
        format!("{document:#}\n").as_bytes(),
        Readers::Everybody,
    )
}

/// Its entry in `agent.toml`.
pub(in crate::command) fn process(Bundled { name, .. }: &Bundled) -> String {
    format!("\n[[process]]\nname = \"{name}\"\nmanifest = \"{name}.json\"\nplugin = \"{name}\"\n")
}

/// `is_dedicated` says that the directory has nothing but the mesh.
pub(in crate::command) fn agent(layout: &Layout, plugins: &[&Bundled], is_dedicated: bool) -> String {
    let data = layout.agent_data();
    let head = format!(
        "# An agent. config/agent.toml of Gossamer has every key.\ndata = \"{data}\"\njoin_file = \"agent.token\"\n"
    );
    let catalog = "# Also runs what administrators add with `gossamer plugin add`.\ncatalog_plugins = true\n";
    let proxy = "# Bundled plugins reach upstreams through the agent's HTTPS_PROXY.\nshare_proxy = true\n";
    let hide = if is_dedicated {
        "# Jobs see nothing of this directory, and a process only what its manifest names.\nhide = [\".\"]\n"
    } else {
        ""
    };
    plugins.iter().copied().map(process).fold(head + catalog + proxy + hide, |text, process| text + &process)
}
