#![doc = include_str!("../README.md")]

pub mod archive;
mod contract;
mod host;
#[doc(hidden)]
pub mod json;
pub mod multipart;
#[doc(hidden)]
pub mod rules;
#[doc(hidden)]
pub mod xml;
pub mod yaml;

use std::process::ExitCode;
use std::sync::Arc;

pub use contract::*;
pub use gossamer_sdk::{Options, escape, text};
#[doc(hidden)]
pub use host::{CallOrigin, Host, embedded};

/// Runs a format as this process, configured by its environment: the whole `main` of its program.
pub fn main(format: impl Format) -> ExitCode {
    run(Arc::new(format), None)
}

/// Runs a format as this process, configured by `options`.
pub fn main_with(format: impl Format, options: Options) -> ExitCode {
    run(Arc::new(format), Some(options))
}

fn run(format: Arc<dyn Format>, options: Option<Options>) -> ExitCode {
    match format.describe().declaration() {
        Ok(declaration) => {
            gossamer_sdk::main_declared(declaration, options, |context| Host::start(&context, format))
        }
        Err(reason) => {
            gossamer_sdk::last_words(&reason.to_string());
            ExitCode::FAILURE
        }
    }
}
