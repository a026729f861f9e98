#![doc = include_str!("../README.md")]

mod api;
mod entry;
mod http;
mod listing;
mod pass;
mod plugin;
mod rsync;
mod settings;
mod sync;
#[cfg(test)]
mod tests;
mod web;

pub use entry::Record;
pub use plugin::Mirror;

/// The whole `main` of the plugin's binary. Not generic, so that the plugin is compiled here and not in each caller.
pub fn main() -> std::process::ExitCode {
    gossamer_sdk::main::<Mirror>()
}

/// Runs the plugin until it exits, configured by `options`.
pub fn main_with(options: gossamer_sdk::Options) -> std::process::ExitCode {
    gossamer_sdk::main_with::<Mirror>(options)
}
