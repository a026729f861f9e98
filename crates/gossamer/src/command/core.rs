//! `gossamer core`: runs a core node in this process.

use anyhow::Context;
use gossamer_server::{ConfigFile, OwnRegistry};
use serde_json::json;
use tokio::signal::unix::{SignalKind, signal};

use crate::cli::{Core, Output};
use crate::{bundled, logging, print};

pub(super) async fn run(options: Core, output: Output) -> anyhow::Result<()> {
    logging::start("info");
    let mut file = ConfigFile::read(&options.config)?;
    let config = &mut file.config;
    config.join_file = options.join_file.or(config.join_file.take());
    config.policies.trusted.extend(bundled::policies());
    let scheme = if config.tls.certificate.is_some() { "https" } else { "http" };
    let token = std::env::var("GOSSAMER_JOIN").ok().filter(|token| !token.is_empty());
    let own = if options.own_registry { OwnRegistry::Allow } else { OwnRegistry::Refuse };
    let server = file.start(token.as_deref(), own).await.context("cannot start the core")?;
    // Signals are handled before the core reports that it is ready.
    let stopped = stop_signal()?;
    let addresses = server.addresses();
    match output {
        Output::Text => println!("core ready on {scheme}://{}", addresses.http),
        Output::Json => print::json_line(&json!({
            "http": addresses.http, "mesh": addresses.mesh, "cluster": addresses.cluster,
        }))?,
    }
    gossamer_sdk::tell_status(&format!("serving {scheme}://{}", addresses.http));
    gossamer_sdk::tell_ready();
    stopped.await;
    server.stop().await;
    Ok(())
}

/// Completes at the first SIGINT or SIGTERM after this call.
pub(crate) fn stop_signal() -> std::io::Result<impl Future<Output = ()>> {
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    Ok(async move {
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
    })
}
