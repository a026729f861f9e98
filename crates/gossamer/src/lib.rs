#![doc = include_str!("../README.md")]

#[macro_use]
mod print;

mod api;
mod bundled;
mod cli;
mod command;
mod contract;
mod deadline;
mod dev;
mod duration;
mod exit;
mod instance;
mod locations;
mod logging;
mod logins;
mod names;
mod program;
#[cfg(test)]
mod reference_tests;
mod size;

use std::process::ExitCode;

use crate::cli::Typed;

/// Runs the command given on the command line.
///
/// The exit code tells the class of a failure; see `exit::Class`.
pub fn run() -> ExitCode {
    let code = command::run(Typed::parse()).unwrap_or_else(|error| exit::report(&error));
    gossamer_node::log::flush();
    code
}
