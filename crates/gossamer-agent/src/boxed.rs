//! The long-running futures of this crate, boxed here.
//!
//! A future is compiled in the crate that polls it. The command line is built without optimisation, and polls these.

use std::path::PathBuf;

use futures::future::{BoxFuture, LocalBoxFuture};
use gossamer_sdk::Options;

use crate::agent::{Agent, StartError};
use crate::bridge::{Bridge, BridgeError};
use crate::sidecar::{self, Sidecar, SidecarError};

type Stop = BoxFuture<'static, ()>;

/// [`Agent::start`].
#[inline(never)]
pub fn start_agent(path: PathBuf, tools: crate::Tools) -> LocalBoxFuture<'static, Result<Agent, StartError>> {
    Box::pin(Agent::start(path, tools))
}

/// [`Sidecar::run`].
#[inline(never)]
pub fn run_sidecar(
    sidecar: Sidecar,
    options: Options,
    tools: sidecar::Tools,
    stop: Stop,
) -> LocalBoxFuture<'static, Result<(), SidecarError>> {
    Box::pin(sidecar.run(options, tools, stop))
}

/// [`Bridge::run`].
#[inline(never)]
pub fn run_bridge(
    bridge: Bridge,
    options: Options,
    stop: Stop,
) -> LocalBoxFuture<'static, Result<(), BridgeError>> {
    Box::pin(bridge.run(options, stop))
}
