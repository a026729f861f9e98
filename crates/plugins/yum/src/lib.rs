#![doc = include_str!("../README.md")]

mod answer;
mod api;
mod catchup;
mod compressed;
mod content;
mod elements;
mod errata;
mod event;
mod extra;
mod extra_edits;
mod facts;
mod hosted;
mod intake;
mod key_change;
mod lost;
mod media_types;
mod metadata;
mod mirror;
mod package;
mod parameters;
mod plugin;
mod promotion;
mod properties;
mod publish;
mod published;
mod publisher;
mod remove;
mod repomd;
mod repository;
mod rpm_file;
mod schedule;
mod signer;
mod signing;
mod state;
mod table;
mod variables;
mod verdicts;

pub use state::Yum;

/// The whole `main` of the plugin's binary. Not generic, so that the plugin is compiled here and not in each caller.
pub fn main() -> std::process::ExitCode {
    gossamer_sdk::main::<Yum>()
}

/// Runs the plugin until it exits, configured by `options`.
pub fn main_with(options: gossamer_sdk::Options) -> std::process::ExitCode {
    gossamer_sdk::main_with::<Yum>(options)
}
