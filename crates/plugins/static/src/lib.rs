#![doc = include_str!("../README.md")]

mod api;
mod format;
mod plugin;
mod upstream;
mod versions;

pub use plugin::Static;

/// The whole `main` of the plugin's binary. Not generic, so that the plugin is compiled here and not in each caller.
pub fn main() -> std::process::ExitCode {
    gossamer_sdk::main::<Static>()
}

/// Runs the plugin until it exits, configured by `options`.
pub fn main_with(options: gossamer_sdk::Options) -> std::process::ExitCode {
    gossamer_sdk::main_with::<Static>(options)
}
