#![doc = include_str!("../README.md")]

mod answer;
mod api;
mod catchup;
mod content;
mod event;
mod listing;
mod parameters;
mod plugin;
mod remove;
mod repository;
mod table;

pub use plugin::Static;

/// Runs the plugin until it exits. Not generic, so that it is optimised here even if its caller is not.
#[inline(never)]
pub fn main_with(options: gossamer_sdk::Options) -> std::process::ExitCode {
    gossamer_sdk::main_with::<Static>(options)
}
