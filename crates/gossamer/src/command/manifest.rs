//! `gossamer manifest`: checks manifests and prints their schema.

use std::io;
use std::path::Path;
use std::process::ExitCode;

use anyhow::Context as _;
use gossamer_agent::Program;
use gossamer_drivers::Manifest;
use gossamer_drivers::manifest::{Checked, InvalidManifest, Problem, SCHEMA};
use gossamer_node::Chain;
use gossamer_policy::suite::{Fixtures, Suite};
use serde_json::json;

use crate::cli::{self, Output};
use crate::print;

pub(super) fn run(command: cli::Manifest, output: Output) -> anyhow::Result<ExitCode> {
    match command {
        cli::Manifest::Check { file } => check(&file, output),
        cli::Manifest::Run(_) | cli::Manifest::AtProvider(_) => anyhow::bail!("this command needs a runtime"),
        cli::Manifest::Schema => {
            print!("{SCHEMA}");
            Ok(ExitCode::SUCCESS)
        }
    }
}

fn check(file: &Path, output: Output) -> anyhow::Result<ExitCode> {
    let read = read_whole(file)?;
    let (problems, warnings) = match &read {
        Ok(checked) => (&[][..], &checked.warnings[..]),
        Err(invalid) => (&invalid.problems[..], &[][..]),
    };
    match output {
        Output::Json => {
            let manifest = read.as_ref().ok().map(|checked| &checked.manifest);
            print::json(&json!({ "problems": problems, "warnings": warnings, "manifest": manifest }))?;
        }
        Output::Text => {
            let file = file.display();
            problems.iter().for_each(|problem| println!("{file}: {problem}"));
            warnings.iter().for_each(|warning| println!("{file}: warning: {warning}"));
            if let Ok(Checked { manifest, .. }) = &read {
                println!("{file}: {} is valid", manifest.name);
            }
        }
    }
    Ok(if read.is_ok() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Like [`read`], with the `mesh` section and the files that it names.
pub(super) fn read_whole(file: &Path) -> anyhow::Result<Result<Checked, InvalidManifest>> {
    let text = text(file)?;
    Ok(parse(file, &text).and_then(|mut checked| match check_mesh(file, text) {
        Ok(warnings) => {
            checked.warnings.extend(warnings);
            Ok(checked)
        }
        Err(problem) => Err(InvalidManifest { problems: vec![problem] }),
    }))
}

/// Refuses what a sidecar would in the `mesh` section, and a policy that a core would. Returns a warning for each part
/// of the policy that has no effect.
fn check_mesh(file: &Path, text: String) -> Result<Vec<Problem>, Problem> {
    let problem = |path: &str, reason: String| Problem { path: path.to_owned(), reason };
    let program = Program::parse(file, text).map_err(|error| {
        let cause =
            std::error::Error::source(&error).map(|cause| Chain(cause).to_string()).unwrap_or_default();
        match cause.split_once(": ").filter(|(key, _)| key.starts_with("mesh.")) {
            Some((key, reason)) => problem(key, reason.to_owned()),
            None => problem("mesh", cause),
        }
    })?;
    let Some(policy) = program.mesh_config.map(|mesh| mesh.declaration.policy) else { return Ok(Vec::new()) };
    let data =
        serde_json::from_str(&policy.data).map_err(|error| problem("mesh.policy_data", error.to_string()))?;
    let suite =
        Suite { modules: vec![("policy".to_owned(), policy.module)], data, fixtures: Fixtures::default() };
    let warnings = super::policy::check_router(&suite)
        .map_err(|error| problem("mesh.policy", Chain(&error).to_string()))?;
    Ok(warnings.into_iter().map(|warning| problem("mesh.policy", warning)).collect())
}

pub(super) fn read(file: &Path) -> anyhow::Result<Result<Checked, InvalidManifest>> {
    Ok(parse(file, &text(file)?))
}

/// Prints the warnings of a manifest, and fails if it is invalid.
pub(super) fn usable(file: &Path) -> anyhow::Result<Manifest> {
    let checked = read(file)?.with_context(|| format!("{} cannot be used", file.display()))?;
    for warning in &checked.warnings {
        eprintln!("gossamer: {}: {warning}", file.display());
    }
    Ok(checked.manifest)
}

fn text(file: &Path) -> anyhow::Result<String> {
    let text = match file.to_str() {
        Some("-") => gossamer_disk::text::read_from(io::stdin()),
        _ => gossamer_disk::text::read(file),
    };
    text.with_context(|| format!("cannot read {}", file.display()))
}

fn parse(file: &Path, text: &str) -> Result<Checked, InvalidManifest> {
    let yaml = file.extension().is_some_and(|extension| extension == "yaml" || extension == "yml");
    if yaml { Manifest::from_yaml(text) } else { Manifest::from_json(text) }
}

#[cfg(test)]
mod tests {
    use gossamer_format::Format as _;
    use gossamer_plugin_packages::{Apt, Cargo, Go, Maven, Npm};

    use super::*;

    /// The warnings about a plugin with a policy of these routes.
    fn warnings(routes: &serde_json::Value) -> Vec<Problem> {
        let directory = tempfile::tempdir().unwrap();
        let policy = format!("package router\ngossamer_routes := {routes}\noutput := {{\"found\": false}}\n");
        std::fs::write(directory.path().join("policy.rego"), policy).unwrap();
        let mesh = json!({"version": "1.0.0", "media_types": [], "policy": "policy.rego"});
        let manifest = json!({"name": "notes", "command": ["/bin/true"], "mesh": mesh});
        let file = directory.path().join("plugin.json");
        std::fs::write(&file, manifest.to_string()).unwrap();
        read_whole(&file).unwrap().unwrap().warnings
    }

    #[test]
    fn a_route_that_never_matches_is_a_warning() {
        let wide = json!({"path": "/{repository}/{name+}", "action": "file"});
        let narrow = json!({"path": "/{repository}/docs/{name}", "action": "file"});
        assert!(warnings(&json!([narrow, wide])).is_empty());
        let found = warnings(&json!([wide, narrow]));
        assert_eq!(found.len(), 1, "{found:?}");
        assert_eq!(found[0].path, "mesh.policy");
        assert!(found[0].reason.starts_with("gossamer_routes[1] "), "{found:?}");
    }

    #[test]
    fn the_policies_of_the_bundled_formats_have_no_route_that_never_matches() {
        for format in [Apt.describe(), Cargo.describe(), Go.describe(), Maven.describe(), Npm.describe()] {
            let policy = format.policy();
            let data = serde_json::from_str(&policy.data).unwrap();
            let modules = vec![("policy".to_owned(), policy.module)];
            let suite = Suite { modules, data, fixtures: Fixtures::default() };
            assert_eq!(suite.dead_routes().unwrap(), Vec::<String>::new(), "{}", format.name);
        }
    }
}
