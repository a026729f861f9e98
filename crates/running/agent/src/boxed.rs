//! Kept for programs that call these. The functions that they wrap box their own work, so new code calls those.

use std::path::PathBuf;

use futures::future::{BoxFuture, LocalBoxFuture};
use gossamer_sdk::Options;

use crate::agent::{Agent, StartError};
use crate::bridge::{Bridge, BridgeError};
use crate::sidecar::{self, Sidecar, SidecarError};

type Stop = BoxFuture<'static, ()>;

/// [`Agent::start`].
pub fn start_agent(path: PathBuf, tools: crate::Tools) -> LocalBoxFuture<'static, Result<Agent, StartError>> {
    Box::pin(Agent::start(path, tools))
}

/// [`Sidecar::run`].
pub fn run_sidecar(
    sidecar: Sidecar,
    options: Options,
    tools: sidecar::Tools,
    stop: Stop,
) -> LocalBoxFuture<'static, Result<(), SidecarError>> {
    Box::pin(sidecar.run(options, tools, stop))
}

/// [`Bridge::run`].
pub fn run_bridge(
    bridge: Bridge,
    options: Options,
    stop: Stop,
) -> LocalBoxFuture<'static, Result<(), BridgeError>> {
    Box::pin(bridge.run(options, stop))
}
