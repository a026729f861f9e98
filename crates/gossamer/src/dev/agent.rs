//! The agent of `gossamer dev`, which runs what `gossamer plugin add` adds.

use std::net::SocketAddr;
use std::path::Path;

use anyhow::Context as _;
use gossamer_disk::Readers;
use gossamer_server::api::{NewToken, calls};

use crate::api::Api;
use crate::instance::Instance;
use crate::program::Program;

/// The agent's `agent.toml`. Its processes end soon after it was killed: the core of the next `dev` has other ports.
const CONFIG: &str = "# Written anew by each `gossamer dev`.\n\
    data = \"data\"\njoin_file = \"agent.token\"\nname = \"dev\"\n\
    catalog_plugins = true\nsurvive_seconds = 5\n";

/// The agent's sockets lie below its directory, and Linux allows their paths 107 bytes.
const DIRECTORY_BYTES_MAX: usize = 84;

/// Writes the agent's files into `directory`. `core` is where the core takes gossip. None if no agent can run there.
pub(super) async fn prepare(
    api: &Api,
    directory: &Path,
    core: SocketAddr,
) -> anyhow::Result<Option<Instance>> {
    if std::path::absolute(directory)?.as_os_str().len() > DIRECTORY_BYTES_MAX {
        eprintln!(
            "The path of --data is too long for an agent, so `gossamer plugin add` will not work here."
        );
        return Ok(None);
    }
    let mut wanted = NewToken::default();
    wanted.agent = Some(vec!["*".to_owned()]);
    wanted.ttl_seconds = Some(super::TOKEN_TTL_SECONDS);
    let created = api.ask_with(calls::CREATE_TOKEN, &wanted).await?.typed;
    let config = directory.join("agent.toml");
    let written = std::fs::create_dir_all(directory)
        .and_then(|()| {
            gossamer_disk::replace(&directory.join("agent.token"), created.token.as_bytes(), Readers::Owner)
        })
        .and_then(|()| std::fs::write(&config, CONFIG));
    written.with_context(|| format!("cannot write into {}", directory.display()))?;
    Ok(Some(Instance {
        program: Program::agent(&config)?,
        data: directory.join("data"),
        log: directory.join("agent.log"),
        token: None,
        core: Some(core),
        defaults: &[],
    }))
}

pub(super) async fn has_joined(api: &Api) -> anyhow::Result<bool> {
    let agents = api.ask(calls::AGENTS).await?.typed.agents;
    Ok(agents.iter().any(|agent| !agent.granted_plugins.is_empty()))
}
