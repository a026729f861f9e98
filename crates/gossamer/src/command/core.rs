//! `gossamer core`: runs a core node in this process.

use anyhow::Context;
use gossamer_node::{Chain, signals};
use gossamer_server::{ConfigFile, OwnRegistry, Server};
use serde_json::json;
use tracing::{info, warn};

use crate::cli::{Core, Output};
use crate::{bundled, logging, print};

pub(super) async fn run(options: Core, output: Output) -> anyhow::Result<()> {
    logging::start("info");
    let mut reloads = signals::reloads()?;
    let mut file = ConfigFile::read(&options.config)?;
    bundled::introduce(&mut file);
    file.config.join_file = options.join_file.or(file.config.join_file.take());
    let scheme = if file.config.tls.certificate.is_some() { "https" } else { "http" };
    let token = join_token();
    let own = if options.own_registry { OwnRegistry::Allow } else { OwnRegistry::Refuse };
    let setup = file.prepare(token.as_deref()).context("cannot start the core")?;
    let server = setup.start(token.as_deref(), own).await.context("cannot start the core")?;
    // Signals are handled before the core reports that it is ready.
    let mut stopped = std::pin::pin!(signals::stop()?);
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
            Some(()) = reloads.recv() => reload(&server),
        }
    }
    server.stop().await;
    Ok(())
}

pub(super) fn join_token() -> Option<String> {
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
