//! `gossamer config check`: finds what the program that reads a file would refuse.

mod agent;
mod core;
pub(super) mod environment;
mod jobs;
mod kind;
mod policy;
mod variables;

use std::path::Path;
use std::process::ExitCode;

use anyhow::{Context as _, bail};
use serde_json::json;

use self::kind::Kind;
use crate::cli::{Config, Output};
use crate::print;

/// The warnings about a file that can be used, or why it cannot.
type Verdict = anyhow::Result<Vec<String>>;

pub(super) async fn run(command: Config, output: Output) -> anyhow::Result<ExitCode> {
    let Config::Check { files } = command else {
        return variables::report().map(|()| ExitCode::SUCCESS);
    };
    let mut results = Vec::new();
    let mut code = ExitCode::SUCCESS;
    for file in &files {
        let kind = Kind::of(file);
        let verdict = check(kind, file).await;
        let problem = verdict.as_ref().err().map(|error| format!("{error:#}"));
        let warnings = verdict.unwrap_or_default();
        if problem.is_some() {
            code = ExitCode::FAILURE;
        }
        if output == Output::Text {
            warnings.iter().for_each(|warning| println!("{}: warning: {warning}", file.display()));
            println!("{}: {}", file.display(), problem.clone().unwrap_or_else(|| kind.approval()));
        }
        results.push(json!({ "file": file, "kind": kind.name(), "problem": problem, "warnings": warnings }));
    }
    if output == Output::Json {
        print::json(&json!({ "files": results }))?;
    }
    Ok(code)
}

async fn check(kind: Kind, file: &Path) -> Verdict {
    // Some readers take a missing file for an empty one.
    let text = gossamer_disk::text::read(file).with_context(|| format!("cannot read {}", file.display()))?;
    match kind {
        Kind::Core => core::check(file).await,
        Kind::AdminToken => core::check_as("access.admin_token_file", file).await,
        Kind::JoinToken => {
            gossamer_node::joining::token(None, Some(file))?.context("it holds no token")?;
            Ok(vec![
                "only a core knows whether it has expired or was used; see `gossamer token list`".to_owned(),
            ])
        }
        Kind::Agent => agent::check(file),
        Kind::Drivers => agent::check_drivers(file),
        Kind::Manifest => agent::check_manifest(file),
        Kind::Plugins => Ok(gossamer_install::Config::read(file).map(|_| Vec::new())?),
        Kind::Environment => {
            environment::check_encoding(&std::fs::read(file)?)?;
            environment::check(&text).await
        }
        Kind::Policy => policy::check(file).await,
        Kind::Job => jobs::check_job(file).await,
        Kind::Project => jobs::check_project(file),
        Kind::JobPlugin => Ok(gossamer_jobs::plugin::Declared::from_yaml(&text).map(|_| Vec::new())?),
        Kind::Unknown => bail!(
            "not checked: it is none of the files in `gossamer config check --help`. For a key, a certificate or a secret, \
             check the file that names it"
        ),
    }
}
