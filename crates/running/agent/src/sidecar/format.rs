//! The sidecar as the host of a package format, whose functions are the program's.

mod bodies;
mod calls;
mod config;
mod functions;
mod unpack;

use std::sync::Arc;

use axum::Router;
use gossamer_events::{Event, LogId};
use gossamer_format::Host;
use gossamer_sdk::{Context, Declaration, Effect, Finding, Handlers, PluginError, Retry};

use super::gate::Gate;
use bodies::Bodies;
use calls::Caller;
pub(crate) use config::{FormatConfig, is_host_variable};
use functions::ProgramFormat;

/// The host, with the program's health.
pub(super) struct FormatPlugin {
    host: Arc<Host>,
    gate: Arc<Gate>,
}

impl FormatPlugin {
    pub(super) async fn start(
        config: &FormatConfig,
        declaration: &Declaration,
        gate: Arc<Gate>,
        context: Context,
    ) -> Result<Self, PluginError> {
        let format = ProgramFormat {
            description: config.description(declaration),
            contract: config.contract,
            unpack: config.unpack.clone(),
            caller: Caller::new(Arc::clone(&gate), config.answer_max),
            bodies: Bodies::listen().await?,
        };
        Ok(Self { host: Arc::new(Host::start(&context, Arc::new(format))?), gate })
    }
}

impl Handlers for FormatPlugin {
    const GROUP_COMMIT: bool = Host::GROUP_COMMIT;

    fn router(self: Arc<Self>) -> Router {
        Arc::clone(&self.host).router()
    }

    async fn on_event(&self, log: LogId, event: &Event) -> Result<Effect, Retry> {
        self.host.on_event(log, event).await
    }

    async fn on_start(&self, key: &str) {
        self.host.on_start(key).await;
    }

    async fn on_stop(&self, key: &str) {
        self.host.on_stop(key).await;
    }

    fn findings(&self) -> Vec<Finding> {
        self.host.findings().into_iter().chain(self.gate.findings()).collect()
    }

    fn is_program_silent(&self) -> bool {
        self.gate.silence().is_some()
    }
}
