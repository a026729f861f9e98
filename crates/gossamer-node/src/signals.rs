//! The signals that stop a node and that make it reload. Each is handled from the call on, not from the first poll.

use std::io;

use tokio::signal::unix::{Signal, SignalKind, signal};

/// Completes at the first SIGINT or SIGTERM.
pub fn stop() -> io::Result<impl Future<Output = ()>> {
    let (mut interrupt, mut terminate) = (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?);
    Ok(async move {
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
    })
}

/// Every SIGHUP, which then no longer ends the process.
pub fn reloads() -> io::Result<Signal> {
    signal(SignalKind::hangup())
}
