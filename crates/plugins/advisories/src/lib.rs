#![doc = include_str!("../README.md")]

mod aliases;
mod api;
mod completion;
mod directory;
mod feed;
mod osv;
mod plugin;
mod store;
mod sync;
mod table;
#[cfg(test)]
mod tests;

pub use plugin::Advisories;

/// Runs the plugin until it exits, configured by `options`.
pub fn main_with(options: gossamer_sdk::Options) -> std::process::ExitCode {
    gossamer_sdk::main_with::<Advisories>(options)
}
