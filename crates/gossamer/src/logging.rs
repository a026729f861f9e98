//! Starts the log of this process.

/// Starts logging with the directives in `GOSSAMER_LOG` (see `tracing`'s `EnvFilter`), or else with `default`.
pub(crate) fn start(default: &str) {
    // Variable `GOSSAMER_LOG`: The log filter of a core or a command, such as `info,gossamer_cluster=debug`.
    gossamer_sdk::start_logging(std::env::var("GOSSAMER_LOG").ok().as_deref(), default);
}

/// Starts the log of a process that runs until it is stopped. From now on, what it prints is treated like its log: it is
/// dropped if it cannot be written.
pub(crate) fn start_for_service(default: &str) {
    crate::print::never_block();
    start(default);
}
