#![doc = include_str!("../README.md")]

mod api;
mod plugin;
mod versions;

pub use plugin::Static;

/// Runs the plugin until it exits. Not generic, so that it is optimised here even if its caller is not.
#[inline(never)]
pub fn main_with(options: gossamer_sdk::Options) -> std::process::ExitCode {
    gossamer_sdk::main_with::<Static>(options)
}
