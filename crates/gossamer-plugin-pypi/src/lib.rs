#![doc = include_str!("../README.md")]

mod api;
mod edit;
mod error;
mod file;
mod filename;
mod hosted;
mod index;
mod inspect;
mod keyed_state;
mod names;
mod page;
mod page_format;
mod plugin;
mod spool;
mod upload;
mod upstream;

pub use plugin::Pypi;

/// Runs the plugin until it exits. Not generic, so that it is optimised here even if its caller is not.
#[inline(never)]
pub fn main_with(options: gossamer_sdk::Options) -> std::process::ExitCode {
    gossamer_sdk::main_with::<Pypi>(options)
}
