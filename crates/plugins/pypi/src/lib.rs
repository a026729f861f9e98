#![doc = include_str!("../README.md")]

mod api;
mod deleted;
mod edit;
mod error;
mod file;
mod filename;
mod hosted;
pub mod import;
mod index;
mod inspect;
mod keyed_state;
mod management;
mod names;
mod page;
mod page_format;
mod plugin;
mod spellings;
mod spool;
mod state;
mod upload;
mod upstream;

pub use state::Pypi;

/// The whole `main` of the plugin's binary. Not generic, so that the plugin is compiled here and not in each caller.
pub fn main() -> std::process::ExitCode {
    gossamer_sdk::main::<Pypi>()
}

/// Runs the plugin until it exits, configured by `options`.
pub fn main_with(options: gossamer_sdk::Options) -> std::process::ExitCode {
    gossamer_sdk::main_with::<Pypi>(options)
}
