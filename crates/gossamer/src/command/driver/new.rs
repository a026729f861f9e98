//! `gossamer driver new`: creates the crate of a new driver.

use std::fs;
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Context as _;
use gossamer_drivers::manifest;
use serde_json::json;

use crate::cli::Output;
use crate::command::new_crate;
use crate::exit::{Class, Failure};
use crate::print;

/// The library that drivers use.
const DRIVERS: &str = "gossamer-drivers";

/// The files of the crate, with the placeholders `{{name}}` and `{{dependency}}`.
const FILES: &[(&str, &str)] = &[
    ("Cargo.toml", include_str!("skeleton/Cargo.toml.in")),
    ("README.md", include_str!("skeleton/README.md.in")),
    ("src/main.rs", include_str!("skeleton/main.rs.in")),
    ("example.json", include_str!("skeleton/example.json.in")),
];

pub(super) fn write(name: &str, directory: Option<PathBuf>, output: Output) -> anyhow::Result<ExitCode> {
    let name: manifest::Name =
        name.parse().map_err(|error| Failure::new(Class::Failed, format!("{error}")))?;
    let directory = directory.unwrap_or_else(|| PathBuf::from(name.as_str()));
    if directory.exists() {
        let there = Failure::new(Class::Failed, format!("{} already exists", directory.display()));
        return Err(there.advise("Choose another directory with --directory.").into());
    }
    let drivers = new_crate::find(DRIVERS);
    let dependency = new_crate::depend_on(DRIVERS, drivers.as_deref(), &directory)
        .with_context(|| format!("cannot write to {}", directory.display()))?;
    for (file, text) in FILES {
        let file = directory.join(file);
        let text = text.replace("{{name}}", name.as_str()).replace("{{dependency}}", &dependency);
        let written =
            fs::create_dir_all(file.parent().unwrap_or(&directory)).and_then(|()| fs::write(&file, text));
        written.with_context(|| format!("cannot write {}", file.display()))?;
    }
    let place = directory.display();
    match output {
        Output::Json => print::json(&json!({ "name": name.as_str(), "directory": directory }))?,
        Output::Text => println!(
            "Created {place}. Next:\n  cd {place} && cargo build && gossamer driver test target/debug/{name}"
        ),
    }
    Ok(ExitCode::SUCCESS)
}
