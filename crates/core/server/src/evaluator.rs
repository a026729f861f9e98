//! Which program evaluates untrusted policies.

use std::ffi::OsString;
use std::path::PathBuf;
use std::process::ExitCode;

use gossamer_policy::{Config, Policies};

use crate::error::StartError;
use crate::settings;

/// The command for which a program that uses this crate must call [`evaluator`].
pub const EVALUATOR_COMMAND: &str = "evaluator";

/// The main function of an evaluator process. Call it before anything else is started.
pub fn evaluator() -> ExitCode {
    gossamer_policy::evaluator_main()
}

/// Starts the evaluation of policies, with the configured program or this executable as the evaluator.
pub(crate) async fn start(settings: &settings::Policies) -> Result<Policies, StartError> {
    let (program, arguments) = match settings.evaluator.split_first() {
        Some((program, arguments)) => {
            (PathBuf::from(program), arguments.iter().map(OsString::from).collect())
        }
        None => {
            (std::env::current_exe().map_err(StartError::Evaluator)?, vec![OsString::from(EVALUATOR_COMMAND)])
        }
    };
    Ok(Config { program, arguments, tuning: settings.tuning.clone() }.start().await?)
}
