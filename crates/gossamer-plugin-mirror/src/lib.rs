#![doc = include_str!("../README.md")]

mod api;
mod entry;
mod http;
mod plugin;
mod rsync;
mod settings;
mod sync;
mod web;

pub use entry::Record;
pub use plugin::Mirror;

/// Runs the plugin until it exits. Not generic, so that it is optimised here even if its caller is not.
#[inline(never)]
pub fn main_with(options: gossamer_sdk::Options) -> std::process::ExitCode {
    gossamer_sdk::main_with::<Mirror>(options)
}
