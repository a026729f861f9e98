//! How the commands of the plugin manager report what they have installed, and what has failed.

use gossamer_install::{Error, Installed};
use gossamer_sdk::Chain;
use serde_json::json;

use super::steps;
use crate::cli::Output;
use crate::exit::{Class, Failure};
use crate::print;

/// Prints what was done. Fails if a plugin was not installed.
pub(super) fn report(installed: Installed, output: Output) -> anyhow::Result<()> {
    let Installed { steps, mut failures } = installed;
    match output {
        Output::Json => {
            let failures = failures.iter().map(|(plugin, error)| {
                json!({ "plugin": plugin, "error": Chain(error).to_string(), "advice": error.advice() })
            });
            print::json(&json!({ "steps": steps, "failures": failures.collect::<Vec<_>>() }))?;
        }
        Output::Text if failures.is_empty() => steps::print(&steps, "All plugins are installed."),
        Output::Text => steps.iter().for_each(|step| println!("{}", steps::sentence(step))),
    }
    let Some((plugin, error)) = failures.pop() else { return Ok(()) };
    for (plugin, error) in failures {
        eprintln!("gossamer: {plugin} was not installed: {}", Chain(&error));
        error.advice().iter().for_each(|advice| eprintln!("  {advice}"));
    }
    Err(failure(error).context(format!("{plugin} was not installed")))
}

/// An error with its exit code and its advice.
pub(super) fn failure(error: Error) -> anyhow::Error {
    let class = match &error {
        Error::Missing(_) => Class::NotFound,
        Error::Refused { .. } => Class::Refused,
        Error::Download { .. } => Class::Unavailable,
        Error::Config(_)
        | Error::Files { .. }
        | Error::Lock { .. }
        | Error::Frozen { .. }
        | Error::Changed { .. }
        | Error::Credentials { .. }
        | Error::Unsuitable { .. }
        | Error::NoGit(_)
        | Error::Git { .. }
        | Error::Archive { .. } => Class::Failed,
    };
    let mut failure = Failure::new(class, Chain(&error).to_string());
    failure.advice = error.advice().map(str::to_owned);
    failure.into()
}
