#![doc = include_str!("../README.md")]

mod api;
mod attempt;
mod confinement;
mod deployer;
mod deployment;
mod execution;
mod health;
mod history;
mod host;
mod notify;
mod permits;
mod plugin;
mod progress;
mod provider;
mod record;
mod relay;
mod report;
mod secrets;
mod service_accounts;
mod store;
pub mod types;
mod webhooks;
mod worker;

pub use host::Program;
pub use plugin::Jobs;

/// Runs the plugin until it exits.
pub fn main_with(options: gossamer_sdk::Options, program: Program) -> std::process::ExitCode {
    host::PROGRAM.get_or_init(|| program);
    gossamer_sdk::main_with::<Jobs>(options)
}

/// Reads the plugin's variables as a start does, and starts nothing.
pub fn check_environment() -> Result<(), gossamer_sdk::PluginError> {
    confinement::paths(confinement::HIDE)?;
    confinement::paths(confinement::EXPOSE)?;
    host::Settings::from_environment().map(drop)
}
