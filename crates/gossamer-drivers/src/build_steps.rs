//! The `build-steps` driver: builds an image in steps. An image is committed even if a step fails, as an OCI layout in
//! the directory that the task shares with later ones, which may check it, upload it or discard it.
//!
//! It does not run containers for other purposes, push with credentials or fetch sources. Use separate tasks for these.

mod builder;

use std::collections::BTreeMap;
use std::path::{Component, Path};
use std::process::Command;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::driver::{Fingerprint, Health};
use crate::exec::{self, Exec, Recipe};
use crate::nomad::Schema;
use crate::nomad::plugin::{Plugin, executor};
use crate::{Driver, Error, Secret, Task};

pub(crate) use builder::main as builder_main;

const NAME: &str = "build-steps";

/// The variable that makes an executor's program a builder. It contains an [`Order`].
const VARIABLE: &str = "GOSSAMER_BUILD";

/// The `config` of a task.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Build {
    /// The base image: `scratch`, `oci:PATH` for a layout in the shared directory, or an image that its registry serves
    /// without credentials.
    #[serde(default = "scratch")]
    base: String,
    #[serde(default)]
    step: Vec<Step>,
    /// The path of the new layout in the shared directory.
    #[serde(default = "image")]
    output: String,
    /// A repository and tag to push to without credentials, if every step has succeeded.
    #[serde(default)]
    push: Option<String>,
}

/// Either runs a command, or adds files.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Step {
    /// A script for the image's `sh`.
    run: Option<String>,
    /// A file, directory or archive in the shared directory.
    add: Option<String>,
    /// Its destination in the image.
    to: Option<String>,
}

/// The builder's instructions.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Order {
    build: Build,
    home: std::path::PathBuf,
    shared: std::path::PathBuf,
    /// The variables of the builder that the steps get.
    #[serde(default)]
    variables: Vec<String>,
}

fn scratch() -> String {
    "scratch".to_owned()
}

fn image() -> String {
    "image".to_owned()
}

/// Creates the driver, to use it in this process.
pub fn driver(executor: exec::Config) -> Exec {
    Exec::by(Recipe { name: NAME, prepare, fingerprint: Some(fingerprint()) }, executor)
}

/// Returns the driver as the program of a plugin.
pub fn plugin() -> Plugin {
    let text = || Schema::attribute("string");
    Plugin {
        name: NAME,
        version: env!("CARGO_PKG_VERSION"),
        config: Schema::object([]),
        task: Schema::object([
            ("base", text().or("scratch")),
            ("step", Schema::blocks(Schema::object([("run", text()), ("add", text()), ("to", text())]))),
            ("output", text().or("image")),
            ("push", text()),
        ]),
        open,
    }
}

fn open(_: Map<String, Value>) -> Result<Arc<dyn Driver>, Error> {
    Ok(Arc::new(driver(executor()?)))
}

fn fingerprint() -> Fingerprint {
    let said = Command::new("buildah").arg("--version").output();
    let version = said
        .ok()
        .filter(|said| said.status.success())
        .and_then(|said| String::from_utf8_lossy(&said.stdout).split_whitespace().nth(2).map(str::to_owned));
    let (health, description) = match version {
        Some(_) => (Health::Healthy, "builds images by steps"),
        None => (Health::Undetected, "buildah is not installed"),
    };
    let attribute = version.map(|version| ("driver.build-steps.buildah".to_owned(), version));
    Fingerprint {
        health,
        description: description.to_owned(),
        attributes: attribute.into_iter().collect::<BTreeMap<_, _>>(),
    }
}

/// Converts a task into one that runs this program as a builder.
fn prepare(task: Task) -> Result<Task, Error> {
    let Task { image, command, config, .. } = &task;
    for (asked, attribute) in [(image.is_some(), "image_and_tag"), (command.is_some(), "command")] {
        if asked {
            return Err(Error::refused(
                attribute,
                "this driver builds images and does not run them; see its config",
            ));
        }
    }
    let build = Value::Object(config.clone());
    let build: Build =
        serde_json::from_value(build).map_err(|error| Error::refused("config", error.to_string()))?;
    check(&build)?;
    let executor = executor()?;
    let variables = task.environment.keys().chain(task.credentials.keys()).cloned().collect();
    let order = Order { build, home: task.home.clone(), shared: task.shared.clone(), variables };
    let order = serde_json::to_string(&order).map_err(Error::failed("encode the build"))?;
    let mut credentials = task.credentials.clone();
    // A credential, because the task's own environment cannot override it.
    credentials.insert(VARIABLE.to_owned(), Secret::new(order));
    let arguments = executor.arguments.iter().map(|argument| argument.to_string_lossy().into_owned());
    let command = std::iter::once(executor.executor.to_string_lossy().into_owned()).chain(arguments);
    Ok(Task { command: Some(command.collect()), credentials, config: Map::new(), ..task })
}

fn check(build: &Build) -> Result<(), Error> {
    let inside = |path: &str| Path::new(path).components().all(|part| matches!(part, Component::Normal(_)));
    let outside = |attribute: String, path: &str| {
        Error::refused(attribute, format!("{path:?} is not a path in the shared directory"))
    };
    if build.output.is_empty() || !inside(&build.output) {
        return Err(outside("config.output".to_owned(), &build.output));
    }
    if let Some(path) = build.base.strip_prefix("oci:").filter(|path| !inside(path)) {
        return Err(outside("config.base".to_owned(), path));
    }
    for (number, step) in build.step.iter().enumerate() {
        match step {
            Step { run: Some(_), add: None, to: None } => {}
            Step { run: None, add: Some(path), to: Some(_) } if inside(path) => {}
            Step { run: None, add: Some(path), to: Some(_) } => {
                return Err(outside(format!("config.step[{number}].add"), path));
            }
            _ => {
                return Err(Error::refused(
                    format!("config.step[{number}]"),
                    "needs either `run`, or `add` and `to`",
                ));
            }
        }
    }
    Ok(())
}
