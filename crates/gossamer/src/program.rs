//! The programs of plugins: bundled ones, those behind a sidecar, crates that are built first, and any other executable.

mod sources;

use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use gossamer_agent::sidecar::Sidecar;
use gossamer_events::subscription::Subscription;
use serde::Deserialize;
use tokio::process::Command;

use crate::bundled;
use crate::exit::{Class, Failure};

/// How long a program may take to answer `--describe`. Programs that use the SDK answer at once.
const DESCRIPTION_MAX: Duration = Duration::from_secs(10);

/// The manifest in the directory of a plugin.
pub(crate) const MANIFEST: &str = "plugin.json";

/// All names under which it is found there.
pub(crate) const MANIFESTS: [&str; 3] = [MANIFEST, "plugin.yaml", "plugin.yml"];

/// How the process of a plugin is started.
#[derive(Clone, Debug)]
pub(crate) struct Program {
    /// Name of the plugin.
    pub plugin: String,
    file: PathBuf,
    arguments: Vec<OsString>,
    origin: Origin,
}

/// What a program is made from.
#[derive(Clone, Debug)]
enum Origin {
    Bundled,
    Executable,
    Crate(PathBuf),
    Manifest(PathBuf),
}

/// The answer of a program that uses the SDK to `--describe`.
#[derive(Debug, Deserialize)]
pub(crate) struct Description {
    pub name: String,
    #[serde(default)]
    pub version: String,
    #[serde(default)]
    pub media_types: Vec<String>,
    pub subscribe: Option<Subscription>,
}

/// A line of `cargo build --message-format=json`, reduced to the program that was built.
#[derive(Debug, Deserialize)]
struct BuildMessage {
    executable: Option<PathBuf>,
}

// === impl Program ===

impl Program {
    /// A plugin that ships with this program.
    pub(crate) fn bundled(name: &str) -> anyhow::Result<Self> {
        let plugin = bundled::find(name)?.name;
        let file = std::env::current_exe().context("cannot find this program's own file")?;
        Ok(Self {
            plugin: plugin.to_owned(),
            file,
            arguments: ["plugin", "run", plugin].map(Into::into).into(),
            origin: Origin::Bundled,
        })
    }

    /// An agent with this configuration, which is kept running like a plugin.
    pub(crate) fn agent(config: &Path) -> anyhow::Result<Self> {
        let file = std::env::current_exe().context("cannot find this program's own file")?;
        let arguments = vec!["agent".into(), "--config".into(), config.into()];
        Ok(Self { plugin: "(the agent)".to_owned(), file, arguments, origin: Origin::Bundled })
    }

    /// The crate or program at a path, optionally with the plugin's name: `name=path`.
    pub(crate) async fn at(place: &str) -> anyhow::Result<Self> {
        match place.split_once('=') {
            Some((name, path)) if !name.contains('/') => Self::find(Some(name), Path::new(path), &[]).await,
            Some(_) | None => Self::find(None, Path::new(place), &[]).await,
        }
    }

    /// A manifest, a crate, which is built, or a program with its arguments. Without `name`, the program is asked for it.
    pub(crate) async fn find(
        name: Option<&str>,
        path: &Path,
        arguments: &[OsString],
    ) -> anyhow::Result<Self> {
        if let Some(manifest) = manifest_at(path) {
            ensure!(
                name.is_none() && arguments.is_empty(),
                "a manifest has the plugin's name and arguments itself"
            );
            return Self::of_manifest(std::path::absolute(manifest)?).await;
        }
        let origin = if path.is_dir() { Origin::Crate(path.to_owned()) } else { Origin::Executable };
        let file = if path.is_dir() { build(path, &[]).await? } else { path.to_owned() };
        let file = file.canonicalize().with_context(|| format!("cannot find {}", file.display()))?;
        let plugin = match name {
            Some(name) => name.to_owned(),
            None => {
                describe(&file).await.map(|description| description.name).ok_or_else(|| nameless(&file))?
            }
        };
        Ok(Self { plugin, file, arguments: arguments.to_vec(), origin })
    }

    async fn of_manifest(manifest: PathBuf) -> anyhow::Result<Self> {
        let plugin = Sidecar::read(&manifest, None)?.mesh_config.declaration.name.to_string();
        if let Some(module) = manifest.parent().filter(|directory| directory.join("go.mod").is_file()) {
            let built =
                Command::new("go").args(["build", "-buildvcs=false"]).current_dir(module).status().await;
            ensure!(built.context("cannot run go")?.success(), "cannot build {}", module.display());
        }
        let file = std::env::current_exe().context("cannot find this program's own file")?;
        let arguments = vec!["sidecar".into(), "--manifest".into(), manifest.clone().into()];
        Ok(Self { plugin, file, arguments, origin: Origin::Manifest(manifest) })
    }

    /// Checks and builds the program again, after a change.
    pub(crate) async fn rebuild(&self) -> anyhow::Result<()> {
        match &self.origin {
            Origin::Bundled | Origin::Executable => {}
            Origin::Crate(directory) => drop(build(directory, &[]).await?),
            Origin::Manifest(manifest) => {
                let plugin = Self::of_manifest(manifest.clone()).await?.plugin;
                ensure!(
                    plugin == self.plugin,
                    "to rename the plugin to {plugin}, start `gossamer dev` again"
                );
            }
        }
        Ok(())
    }

    /// Differs after the program or its policy has changed.
    pub(crate) fn fingerprint(&self) -> sources::Fingerprint {
        match &self.origin {
            Origin::Bundled => sources::Fingerprint::new(),
            Origin::Executable => sources::of_files([self.file.clone()]),
            Origin::Crate(directory) => sources::of_files(sources::below(directory)),
            Origin::Manifest(manifest) => sources::of_files(sources::of_manifest(manifest)),
        }
    }

    pub(crate) fn command(&self) -> Command {
        let mut command = Command::new(&self.file);
        command.args(&self.arguments);
        command
    }
}

/// The manifest of a sidecar, if `path` is one or is its directory.
pub(crate) fn manifest_at(path: &Path) -> Option<PathBuf> {
    let is_manifest =
        path.extension().is_some_and(|end| ["json", "yaml", "yml"].iter().any(|known| end == *known));
    let mut usual = MANIFESTS.iter().map(|name| path.join(name));
    let beside = usual.find(|manifest| manifest.is_file()).filter(|_| !path.join("Cargo.toml").exists());
    beside.or((is_manifest && !path.is_dir()).then(|| path.to_owned()))
}

/// Builds a crate with these flags of cargo, and returns the path of its only program. Cargo shows its progress.
pub(crate) async fn build(directory: &Path, flags: &[&str]) -> anyhow::Result<PathBuf> {
    let manifest = directory.join("Cargo.toml");
    ensure!(
        manifest.is_file(),
        "{} is not a crate: it has no Cargo.toml, and no {MANIFEST} either",
        directory.display()
    );
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let mut command = Command::new(&cargo);
    command.args(["build", "--message-format=json-render-diagnostics", "--manifest-path"]).arg(&manifest);
    command.args(flags);
    // tokio's `output` would also capture standard error, which has the progress and the compiler's messages.
    let building = command.stdin(Stdio::null()).stdout(Stdio::piped()).spawn();
    let building = building.with_context(|| format!("cannot run {}", Path::new(&cargo).display()))?;
    let built = building.wait_with_output().await?;
    ensure!(built.status.success(), "cannot build {}", directory.display());
    let messages = built.stdout.split(|byte| *byte == b'\n');
    let programs = messages.filter_map(|line| serde_json::from_slice::<BuildMessage>(line).ok()?.executable);
    match <[PathBuf; 1]>::try_from(programs.collect::<Vec<_>>()) {
        Ok([program]) => Ok(program),
        Err(programs) => {
            bail!(
                "{} has {} programs instead of one: give the path of the program to run",
                directory.display(),
                programs.len()
            )
        }
    }
}

/// None for a program that does not use the SDK.
pub(crate) async fn describe(file: &Path) -> Option<Description> {
    let mut command = Command::new(file);
    command.arg("--describe").stdin(Stdio::null()).stderr(Stdio::null()).kill_on_drop(true);
    let answer = tokio::time::timeout(DESCRIPTION_MAX, command.output()).await;
    let said = answer.ok().and_then(Result::ok).map(|output| output.stdout).unwrap_or_default();
    serde_json::from_slice(&said).ok()
}

fn nameless(file: &Path) -> Failure {
    let name = file.file_name().unwrap_or(OsStr::new("program")).display();
    Failure::new(Class::Failed, format!("{name} does not report the name of its plugin"))
        .advise("Give the name of the plugin for a program that does not use the SDK: see --help.")
}
