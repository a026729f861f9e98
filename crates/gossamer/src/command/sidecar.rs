//! `gossamer sidecar`: joins the mesh as a plugin on behalf of a program that speaks plain HTTP.

use std::process::ExitCode;

use gossamer_agent::sidecar::{Address, EXIT_NO_RESTART, Sidecar as Plugin, SidecarError, Tools};
use gossamer_agent::supervision::EndKind;
use gossamer_sdk::{Options, return_freed_memory};

use super::core::stop_signal;
use super::driver;
use crate::cli::Sidecar;
use crate::logging;

pub(super) async fn run(options: Sidecar, attach: Option<String>) -> anyhow::Result<ExitCode> {
    let Sidecar { manifest, join_file, data, drivers, once } = options;
    return_freed_memory();
    logging::start("info");
    let address: Option<Address> = attach.map(|address| address.parse()).transpose()?;
    let mut plugin = Plugin::read(&manifest, address)?;
    plugin.is_supervised = once;
    let (config, drivers) = driver::open(drivers.as_deref()).await?;
    let tools =
        Tools { driver: drivers.get(plugin.manifest.driver_name())?.clone(), secrets: config.secrets };
    let options = Options::from_environment()?.with(join_file, data);
    match gossamer_agent::boxed::run_sidecar(plugin, options, tools, Box::pin(stop_signal()?)).await {
        // The supervisor decides by the exit code whether to restart them.
        Err(SidecarError::Ended(end)) => {
            eprintln!("gossamer: the program {}", end.reason);
            Ok(match end.kind {
                EndKind::Done => ExitCode::SUCCESS,
                EndKind::Failed | EndKind::NotYet => ExitCode::FAILURE,
                EndKind::ForGood => ExitCode::from(EXIT_NO_RESTART),
            })
        }
        ended => Ok(ended.map(|()| ExitCode::SUCCESS)?),
    }
}
