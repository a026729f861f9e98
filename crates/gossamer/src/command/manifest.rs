//! `gossamer manifest`: checks manifests and prints their schema.

use std::io;
use std::path::Path;
use std::process::ExitCode;

use anyhow::Context as _;
use gossamer_agent::sidecar::{InvalidMeshConfig, MeshConfig};
use gossamer_agent::{InvalidProgram, Program};
use gossamer_drivers::Manifest;
use gossamer_drivers::manifest::{Checked, InvalidManifest, Problem, SCHEMA};
use gossamer_events::subscription::Subscription;
use gossamer_node::Chain;
use gossamer_policy::suite::{Fixtures, Suite};
use gossamer_server::api;
use serde_json::json;

use super::events::subscription;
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

/// What the `mesh` section of a valid manifest has besides its problems.
#[derive(Default)]
struct CheckedMesh {
    warnings: Vec<Problem>,
    subscription: Option<Subscription>,
}

fn check(file: &Path, output: Output) -> anyhow::Result<ExitCode> {
    let read = read_with_subscription(file)?;
    let (problems, warnings) = match &read {
        Ok((checked, _)) => (&[][..], &checked.warnings[..]),
        Err(invalid) => (&invalid.problems[..], &[][..]),
    };
    let manifest = read.as_ref().ok().map(|(checked, _)| &checked.manifest);
    let subscribed = read.as_ref().ok().and_then(|(_, subscribed)| subscribed.as_ref());
    match output {
        Output::Json => print::json(&json!({
            "problems": problems,
            "warnings": warnings,
            "manifest": manifest,
            "subscription": subscribed,
        }))?,
        Output::Text => {
            let file = file.display();
            problems.iter().for_each(|problem| println!("{file}: {problem}"));
            warnings.iter().for_each(|warning| println!("{file}: warning: {warning}"));
            if let Some(manifest) = manifest {
                let name = manifest.name.to_string();
                subscribed.iter().for_each(|one| println!("{file}: {}", describe_subscription(&name, one)));
                println!("{file}: {name} is valid");
            }
        }
    }
    Ok(if read.is_ok() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn describe_subscription(
    plugin: &str,
    Subscription { media_types, repositories, derived }: &Subscription,
) -> String {
    let mut shown = api::Subscription::default();
    shown.media_types = media_types.iter().map(|pattern| pattern.as_str().to_owned()).collect();
    shown.repositories = repositories.iter().map(ToString::to_string).collect();
    shown.derived = *derived;
    subscription::describe(plugin, &shown)
}

/// Like [`read`], with the `mesh` section and the files that it names.
pub(super) fn read_whole(file: &Path) -> anyhow::Result<Result<Checked, InvalidManifest>> {
    Ok(read_with_subscription(file)?.map(|(checked, _)| checked))
}

/// A valid manifest, and what its plugin subscribes to.
type Whole = (Checked, Option<Subscription>);

fn read_with_subscription(file: &Path) -> anyhow::Result<Result<Whole, InvalidManifest>> {
    let text = text(file)?;
    Ok(parse(file, &text).and_then(|mut checked| match check_mesh(file, text) {
        Ok(CheckedMesh { warnings, subscription }) => {
            checked.warnings.extend(warnings);
            Ok((checked, subscription))
        }
        Err(problem) => Err(InvalidManifest { problems: vec![problem] }),
    }))
}

fn mesh_problem(error: InvalidProgram) -> Problem {
    let InvalidProgram::MeshConfig { source, .. } = error else {
        let cause = std::error::Error::source(&error).map(|cause| Chain(cause).to_string());
        return problem("mesh", cause.unwrap_or_default());
    };
    match source {
        InvalidMeshConfig::Value { key, reason } => problem(&format!("mesh.{key}"), reason),
        InvalidMeshConfig::File { key, path, source } => {
            problem(&format!("mesh.{key}"), format!("cannot read {}: {}", path.display(), Chain(&source)))
        }
    }
}

/// Refuses what a sidecar would in the `mesh` section, and a policy that a core would. Warns of each key and each part
/// of the policy that has no effect.
fn check_mesh(file: &Path, text: String) -> Result<CheckedMesh, Problem> {
    let program = Program::parse(file, text).map_err(mesh_problem)?;
    let Some(mesh) = program.mesh_config else { return Ok(CheckedMesh::default()) };
    let policy = &mesh.declaration.policy;
    let data =
        serde_json::from_str(&policy.data).map_err(|error| problem("mesh.policy_data", error.to_string()))?;
    let subscription =
        Subscription::of_data(&policy.data).map_err(|reason| problem("mesh.policy_data", reason))?;
    let modules = vec![("policy".to_owned(), policy.module.clone())];
    let suite = Suite { modules, data, fixtures: Fixtures::default() };
    let of_policy = super::policy::check_router(&suite)
        .map_err(|error| problem("mesh.policy", Chain(&error).to_string()))?;
    let mut warnings = idle_keys(&mesh, subscription.is_some());
    warnings.extend(of_policy.into_iter().map(|warning| problem("mesh.policy", warning)));
    Ok(CheckedMesh { warnings, subscription })
}

/// Warns of the keys about events that have no effect because the plugin claims no media type.
fn idle_keys(mesh: &MeshConfig, subscribes: bool) -> Vec<Problem> {
    let declaration = &mesh.declaration;
    if !declaration.media_types.is_empty() {
        return Vec::new();
    }
    let has_repositories = !declaration.repositories.is_empty();
    if subscribes {
        let reason =
            "has no effect, because it only narrows `mesh.media_types`; use `mesh.subscribe.repositories`";
        return Vec::from_iter(has_repositories.then(|| problem("mesh.repositories", reason.to_owned())));
    }
    let reason =
        "has no effect, because a plugin without `mesh.media_types` or `mesh.subscribe` gets no events";
    let keys = [
        ("mesh.events", mesh.events.is_some()),
        ("mesh.repositories", has_repositories),
        ("mesh.backfill", declaration.backfill),
    ];
    keys.into_iter().filter(|(_, is_set)| *is_set).map(|(key, _)| problem(key, reason.to_owned())).collect()
}

fn problem(path: &str, reason: String) -> Problem {
    Problem { path: path.to_owned(), reason }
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
    use gossamer_plugin_packages::{Apt, Cargo, Gems, Go, Helm, Maven, Npm, Nuget};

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

    /// A manifest whose `mesh` section has these keys and a version.
    fn checked(mut mesh: serde_json::Value) -> Whole {
        mesh["version"] = json!("1.0.0");
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("plugin.json");
        let manifest = json!({"name": "scan", "command": ["/bin/true"], "mesh": mesh});
        std::fs::write(&file, manifest.to_string()).unwrap();
        read_with_subscription(&file).unwrap().unwrap()
    }

    #[test]
    fn keys_about_events_need_a_claim_or_a_subscription() {
        for (mesh, expected) in [
            (json!({}), ""),
            (json!({"events": "/events"}), "mesh.events"),
            (json!({"repositories": ["a/*"], "backfill": true}), "mesh.repositories mesh.backfill"),
            (json!({"events": "/events", "repositories": ["a/*"], "media_types": ["text/plain"]}), ""),
            (json!({"events": "/events", "backfill": true, "subscribe": {}}), ""),
            (json!({"events": "/events", "repositories": ["a/*"], "subscribe": {}}), "mesh.repositories"),
        ] {
            let (found, _) = checked(mesh.clone());
            let paths: Vec<_> = found.warnings.into_iter().map(|warning| warning.path).collect();
            assert_eq!(paths.join(" "), expected, "{mesh}");
        }
    }

    #[test]
    fn a_subscription_is_shown() {
        let subscribe = json!({"media_types": ["text/*"], "repositories": ["npm/*"], "derived": false});
        let (_, subscribed) = checked(json!({"events": "/events", "subscribe": subscribe}));
        assert_eq!(
            describe_subscription("scan", &subscribed.unwrap()),
            "scan subscribes to text/* in npm/*, without derived events."
        );
    }

    #[test]
    fn the_policies_of_the_bundled_formats_have_no_route_that_never_matches() {
        for format in [
            Apt.describe(),
            Cargo.describe(),
            Go.describe(),
            Maven.describe(),
            Npm.describe(),
            Nuget.describe(),
            Gems.describe(),
            Helm.describe(),
        ] {
            let policy = format.policy();
            let data = serde_json::from_str(&policy.data).unwrap();
            let modules = vec![("policy".to_owned(), policy.module)];
            let suite = Suite { modules, data, fixtures: Fixtures::default() };
            assert_eq!(suite.dead_routes().unwrap(), Vec::<String>::new(), "{}", format.name);
        }
    }
}
