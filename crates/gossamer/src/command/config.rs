//! `gossamer config check`: finds what would keep a core or an agent from starting.

use std::path::Path;
use std::process::ExitCode;

use gossamer_server::Settings;
use serde_json::json;

use crate::cli::{Config, Output};
use crate::{bundled, print};

pub(super) async fn run(Config::Check { files }: Config, output: Output) -> anyhow::Result<ExitCode> {
    let (mut results, mut code) = (Vec::new(), ExitCode::SUCCESS);
    for file in &files {
        let table = gossamer_disk::text::read(file).ok().and_then(|text| text.parse::<toml::Table>().ok());
        let (kind, checked) = if table.is_some_and(|table| table.contains_key("process")) {
            ("agent", agent(file))
        } else {
            ("core", core(file).await)
        };
        let (problem, warnings) =
            (checked.as_ref().err().map(|error| format!("{error:#}")), checked.unwrap_or_default());
        if problem.is_some() {
            code = ExitCode::FAILURE;
        }
        if output == Output::Text {
            warnings.iter().for_each(|warning| println!("{}: warning: {warning}", file.display()));
            println!(
                "{}: {}",
                file.display(),
                problem.clone().unwrap_or_else(|| format!("the {kind} is valid"))
            );
        }
        results.push(json!({ "file": file, "kind": kind, "problem": problem, "warnings": warnings }));
    }
    if output == Output::Json {
        print::json(&json!({ "files": results }))?;
    }
    Ok(code)
}

async fn core(path: &Path) -> anyhow::Result<Vec<String>> {
    let mut settings = Settings::read(path)?;
    bundled::introduce(&mut settings);
    Ok(settings.prepare(super::core::join_token().as_deref())?.check().await?)
}

fn agent(path: &Path) -> anyhow::Result<Vec<String>> {
    let config = gossamer_agent::Config::read(path)?;
    config.desired()?;
    super::driver::read(config.drivers.as_deref())?;
    gossamer_node::joining::token(None, config.join_file.as_deref())?;
    let is_missing = |file: &&Path| !file.exists() && !config.data.join("mesh/identity/chain.pem").exists();
    let missing = config.join_file.as_deref().filter(is_missing);
    Ok(missing
        .map(|file| format!("the agent has not joined, and there is no {}", file.display()))
        .into_iter()
        .collect())
}
