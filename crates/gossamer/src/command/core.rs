//! `gossamer core`: runs a core node in this process.

use std::path::PathBuf;

use anyhow::Context;
use gossamer_node::{Chain, signals};
use gossamer_server::{OwnRegistry, Server, Settings};
use serde_json::json;
use tracing::{info, warn};

use crate::cli::{Core, Output};
use crate::{bundled, deadline, logging, print};

pub(super) async fn run(options: Core, output: Output) -> anyhow::Result<()> {
    logging::start_for_service("info");
    gossamer_node::follow_parent()?;
    let mut reloads = signals::reloads()?;
    let mut settings = Settings::read(&options.config)?;
    bundled::introduce(&mut settings);
    if let Some(file) = options.join_file {
        settings.set_join_file(file);
    }
    let scheme = if settings.has_tls() { "https" } else { "http" };
    let token = join_token();
    let own = if options.own_registry { OwnRegistry::Allow } else { OwnRegistry::Refuse };
    let mut stopped = std::pin::pin!(signals::stop()?);
    settings.set_grace(deadline::enforce(settings.grace())?);
    let recorded = record_paths(&settings);
    let setup = settings.prepare(token.as_deref()).context("cannot start the core")?;
    recorded.await;
    let server = tokio::select! {
        started = setup.start(token.as_deref(), own) => started.context("cannot start the core")?,
        () = stopped.as_mut() => return Ok(()),
    };
    let addresses = server.addresses();
    match output {
        Output::Text => println!("core ready on {scheme}://{}", addresses.http),
        Output::Json => print::json_line(&json!({
            "http": addresses.http, "mesh": addresses.mesh, "cluster": addresses.cluster,
        }))?,
    }
    gossamer_sdk::tell_status(&format!("serving {scheme}://{}", addresses.http));
    gossamer_sdk::tell_ready();
    loop {
        tokio::select! {
            () = stopped.as_mut() => break,
            Some(()) = reloads.recv() => {
                reload(&server);
                add_paths(options.config.clone()).await;
            }
        }
    }
    server.stop().await;
    Ok(())
}

/// Tells the other nodes of this machine what to keep from jobs. Awaiting it creates the data directory.
fn record_paths(settings: &Settings) -> impl Future<Output = ()> + use<> {
    let paths = settings.private_paths();
    let data = settings.data().to_owned();
    async move { drop(tokio::task::spawn_blocking(move || paths.record_directory(&data)).await) }
}

/// Records the files that a changed configuration names. They have a record of their own, because the core goes on
/// using some of the earlier ones.
async fn add_paths(config: PathBuf) {
    let add = move || Settings::read(&config).map(|settings| settings.private_paths().record(&config));
    drop(tokio::task::spawn_blocking(add).await); // the reload has reported what is wrong with it
}

pub(super) fn join_token() -> Option<String> {
    // Variable `GOSSAMER_JOIN`: The join token of an additional core, in place of a file that holds it.
    std::env::var("GOSSAMER_JOIN").ok().filter(|token| !token.is_empty())
}

fn reload(server: &Server) {
    match server.reload() {
        Ok(keys) if keys.is_empty() => info!("Read the configuration again"),
        Ok(keys) => {
            warn!(keys = keys.join(", "), "Read the configuration again; these changes need a restart")
        }
        Err(error) => warn!(error = %Chain(&error), "The configuration stays as it was"),
    }
}
