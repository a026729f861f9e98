#![doc = include_str!("../README.md")]

mod api;
mod delta;
mod download;
mod format;
mod hosted;
mod key_change;
mod keys;
mod migrations;
mod mirror;
mod notices;
mod object;
mod plan;
mod plugin;
mod publish;
mod pull;
mod push;
mod refs;
mod settings;
mod signature;
mod state;
mod store;
mod summaries;
mod summary;
#[cfg(test)]
mod tests;
mod upstream;
mod variant;
mod walk;

pub use state::Ostree;

/// The whole `main` of the plugin's binary. Not generic, so that the plugin is compiled here and not in each caller.
pub fn main() -> std::process::ExitCode {
    gossamer_sdk::main::<Ostree>()
}

/// Runs the plugin until it exits, configured by `options`.
pub fn main_with(options: gossamer_sdk::Options) -> std::process::ExitCode {
    gossamer_sdk::main_with::<Ostree>(options)
}
