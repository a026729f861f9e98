//! Turns a plugin's path into an archive: builds it if it is in Go or Rust, and reads what it says of itself.

use std::fs::File;
use std::io::{BufRead as _, BufReader, Read as _};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail, ensure};
use gossamer_agent::sidecar::Sidecar;
use gossamer_drivers::manifest::{Argument, Node};
use gossamer_events::subscription::Subscription;
use gossamer_install::Platform;
use gossamer_node::PrivatePaths;
use gossamer_server::api::PluginArchive;
use serde_json::json;
use tokio::process::Command;

use super::archive::{self, Packed};
use crate::program::{self, Description, MANIFEST, MANIFESTS};

/// The name of a program that was built with the SDK, in its archive.
const PROGRAM: &str = "plugin";

/// What Linux reads of a script's first line. (execve(2))
const SHEBANG_BYTES_MAX: u64 = 256;

pub(super) struct Built {
    pub(super) name: String,
    pub(super) archive: PluginArchive,
    pub(super) packed: Packed,
    /// The command line, or the image.
    pub(super) runs: String,
    /// None if the program does not tell.
    pub(super) subscription: Option<Option<Subscription>>,
}

/// `platform` is that of the agents, if they have only one.
pub(super) async fn build(path: &Path, platform: Option<Platform>) -> anyhow::Result<Built> {
    match program::manifest_at(path) {
        Some(manifest) => for_sidecar(&manifest, platform.unwrap_or_else(Platform::here)).await,
        None if path.is_dir() => {
            let here = Platform::here();
            if let Some(there) = platform.filter(|there| *there != here) {
                bail!(
                    "the agents run on {there}, and this machine builds for {here}: add it from one like theirs"
                );
            }
            of_sdk(&program::build(path, &["--release"]).await?).await
        }
        None => of_sdk(path).await,
    }
}

async fn of_sdk(file: &Path) -> anyhow::Result<Built> {
    let file = file.canonicalize().with_context(|| format!("cannot find {}", file.display()))?;
    let Description { name, version, media_types, subscribe } =
        program::describe(&file).await.with_context(|| {
            format!("{} is neither a manifest nor a program that was built with the SDK", file.display())
        })?;
    let manifest = json!({ "name": name, "command": [format!("./{PROGRAM}")] });
    let packed = Packed::of(&manifest.to_string(), &vec![(PathBuf::from(PROGRAM), file.clone())])?;
    let archive = archive_of(&packed, version, Some(Platform::here()), media_types);
    Ok(Built { name, archive, packed, runs: file.display().to_string(), subscription: Some(subscribe) })
}

async fn for_sidecar(manifest: &Path, platform: Platform) -> anyhow::Result<Built> {
    // Its mistakes are reported with the paths that the author knows.
    let written = Sidecar::read(manifest, None)?;
    let whole = std::path::absolute(manifest)?;
    let directory = whole.parent().unwrap_or(Path::new("/"));
    require_own_directory(&whole, directory)?;
    require_unix_script(&written, directory)?;
    let is_go = directory.join("go.mod").is_file();
    if is_go {
        build_go(directory, &platform).await?;
    }
    let packed = Packed::of(&as_json(manifest)?, &archive::files_below(directory)?)?;
    let sidecar = as_agents_see_it(&packed).with_context(|| {
        format!(
            "agents get only what is in {}, without its hidden files and without links that lead elsewhere, as those of \
             a virtualenv do",
            directory.display()
        )
    })?;
    let declaration = &sidecar.mesh_config.declaration;
    let media_types = declaration.media_types.iter().map(ToString::to_string).collect();
    Ok(Built {
        name: declaration.name.to_string(),
        archive: archive_of(&packed, declaration.version.to_string(), is_go.then_some(platform), media_types),
        packed,
        runs: command_line(&sidecar),
        subscription: Subscription::of_data(&declaration.policy.data).ok(),
    })
}

/// The whole directory is uploaded, so it must be the plugin's, and not one that only happens to have its manifest.
fn require_own_directory(manifest: &Path, directory: &Path) -> anyhow::Result<()> {
    ensure!(
        MANIFESTS.iter().any(|name| manifest.ends_with(name)),
        "all of {} would be uploaded: give the plugin a directory of its own, with its manifest as {MANIFEST}",
        directory.display()
    );
    let mut private = PrivatePaths::default();
    private.add_machine().context("cannot learn which files of this machine are private")?;
    let (manifest, directory) = (manifest.canonicalize()?, directory.canonicalize()?);
    let mut hidden = private.hidden.iter().filter_map(|path| path.canonicalize().ok());
    let is_uploaded = |path: &PathBuf| {
        let below = path.strip_prefix(&directory);
        *path != manifest && below.is_ok_and(|below| !below.as_os_str().as_encoded_bytes().starts_with(b"."))
    };
    match hidden.find(is_uploaded) {
        Some(path) => bail!(
            "{} is private to a core, an agent or a plugin, and would be uploaded: keep it apart from the plugin's files",
            path.display()
        ),
        None => Ok(()),
    }
}

/// Without cgo, the program needs no library of this machine.
async fn build_go(module: &Path, platform: &Platform) -> anyhow::Result<()> {
    eprintln!("Building {} for {platform}", module.display());
    let mut command = Command::new("go");
    command.args(["build", "-buildvcs=false", "-trimpath"]).env("CGO_ENABLED", "0").current_dir(module);
    if let Platform::Of { os, arch } = platform {
        command.env("GOOS", os).env("GOARCH", arch);
    }
    ensure!(command.status().await.context("cannot run go")?.success(), "cannot build {}", module.display());
    Ok(())
}

fn as_json(manifest: &Path) -> anyhow::Result<String> {
    let text = gossamer_disk::text::read(manifest)?;
    if manifest.extension().is_some_and(|end| end == "yaml" || end == "yml") {
        return Ok(Node::from_yaml(&text).map_err(anyhow::Error::msg)?.into_json().to_string());
    }
    Ok(text)
}

/// Finds links that lead out of the directory, and files that the manifest names and the archive lacks.
fn as_agents_see_it(packed: &Packed) -> anyhow::Result<Sidecar> {
    let temporary = tempfile::tempdir().context("cannot create a temporary directory")?;
    let files = gossamer_install::unpack_archive(packed.path(), temporary.path())?;
    let manifest = files.join(MANIFEST);
    for named in gossamer_agent::Program::read(&manifest)?.mesh_files() {
        ensure!(named.canonicalize()?.starts_with(files.canonicalize()?), "{} is elsewhere", named.display());
    }
    let sidecar = Sidecar::read(&manifest, None)?;
    if let Some(Argument::Text(program)) = sidecar.manifest.command.iter().flatten().next()
        && sidecar.manifest.image_and_tag.is_none()
        && program.contains('/')
        && Path::new(program).is_relative()
    {
        ensure!(files.join(program).is_file(), "they would lack its program {program}");
    }
    Ok(sidecar)
}

/// Linux would take the carriage return for a part of the interpreter's name, and say that the script is missing.
fn require_unix_script(Sidecar { manifest, .. }: &Sidecar, directory: &Path) -> anyhow::Result<()> {
    let Some(Argument::Text(program)) = manifest.command.iter().flatten().next() else { return Ok(()) };
    let Ok(file) = File::open(directory.join(program)) else { return Ok(()) };
    let first = BufReader::new(file.take(SHEBANG_BYTES_MAX)).split(b'\n').next().and_then(Result::ok);
    ensure!(
        !first.is_some_and(|line| line.starts_with(b"#!") && line.ends_with(b"\r")),
        "{program} has the line ends of Windows, with which Linux cannot run it: save it with LF"
    );
    Ok(())
}

fn command_line(Sidecar { manifest, .. }: &Sidecar) -> String {
    let words = manifest.command.iter().flatten().map(|argument| match argument {
        Argument::Text(text) => text.clone(),
        Argument::Parameter(name) => format!("Ref::{name}"),
    });
    manifest.image_and_tag.iter().map(ToString::to_string).chain(words).collect::<Vec<_>>().join(" ")
}

fn archive_of(
    packed: &Packed,
    version: String,
    platform: Option<Platform>,
    media_types: Vec<String>,
) -> PluginArchive {
    let mut archive = PluginArchive::default();
    archive.digest = packed.digest.to_string();
    archive.version = version;
    archive.platform = platform.map(String::from);
    archive.media_types = media_types;
    archive
}
