//! The catalog's plugins in the agent's data directory, and the configuration that each of them amounts to.
//!
//! ```text
//! catalog/NAME/assignment                 what runs, and what has served before; it has the secrets
//! catalog/NAME/DIGEST/                    the files of an archive, or `bundled/`
//! catalog/NAME/DIGEST/.gossamer-*.json    its manifest with the variables, and the names of the secrets
//! ```

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fs, io};

use gossamer_disk::Readers;
use gossamer_drivers::Secret;
use gossamer_drivers::manifest::{Credential, Variable};
use gossamer_install::{InvalidArchive, Platform};
use gossamer_oci::{Digest, PluginName};
use gossamer_wire::assignment::{Archive, AssignedSecret, Assignment, Assignments};
use serde_json::{Map, Value, json};
use tokio::task::spawn_blocking;
use tracing::warn;

use super::cores;
use super::progress::Followed;
use crate::agent::ReloadError;
use crate::config::{InvalidConfig, Loaded, Process, Source};
use crate::mesh::Mesh;
use crate::places;
use crate::program::{InvalidProgram, Program};
use crate::supervision::Replacing;

/// Within the agent's data directory.
pub(crate) const DIRECTORY: &str = "catalog";

const ASSIGNMENT: &str = "assignment";
const MANIFEST: &str = "plugin.json";
const GENERATED: &str = ".gossamer-";

/// What a sidecar needs for joining, beyond the time that its manifest gives the program.
const JOINING_SECONDS: u64 = 15;

#[derive(Clone, Debug)]
pub(super) struct Store {
    directory: PathBuf,
    /// This binary, which has the bundled plugins.
    program: PathBuf,
}

/// Why an agent cannot run a plugin as it is assigned.
#[derive(Debug, thiserror::Error)]
pub(super) enum Obstacle {
    #[error("it was built for {0}, and this agent runs on {here}", here = Platform::here())]
    Platform(String),
    #[error("cannot download its archive")]
    Download(#[source] io::Error),
    #[error("cannot unpack its archive")]
    Archive(#[from] InvalidArchive),
    #[error("cannot write into the directory of the agent")]
    Disk(#[from] io::Error),
    #[error("its secret {0} has no value: set it with `gossamer plugin add NAME --secret {0}=FILE`")]
    Secret(String),
    #[error("its archive has {0}, which is not what the catalog says")]
    Mismatch(String),
    #[error("its manifest names {0}, which is not in its archive")]
    Elsewhere(PathBuf),
    #[error(transparent)]
    Manifest(#[from] InvalidProgram),
    #[error(transparent)]
    Config(#[from] InvalidConfig),
    #[error(transparent)]
    Reload(#[from] ReloadError),
}

impl Store {
    pub(super) fn new(data: &Path, program: PathBuf) -> Self {
        Self { directory: data.join(DIRECTORY), program }
    }

    /// What the last agent has stored. Blocks.
    pub(super) fn read_all(&self) -> BTreeMap<PluginName, Followed> {
        let entries = fs::read_dir(&self.directory).into_iter().flatten().flatten();
        let names = entries.filter_map(|entry| entry.file_name().to_str()?.parse::<PluginName>().ok());
        names.map(|name| (name.clone(), self.read(&name))).collect()
    }

    /// Without a readable file the plugin counts as unassigned, until a core says otherwise.
    fn read(&self, plugin: &PluginName) -> Followed {
        let stored = fs::read(self.of(plugin).join(ASSIGNMENT));
        let stored = stored.and_then(|bytes| Assignments::decode(&bytes).map_err(io::Error::other));
        match stored {
            Ok(Assignments { catalog, plugins }) => {
                let mut plugins = plugins.into_iter();
                Followed::resumed(catalog, plugins.next(), plugins.next())
            }
            Err(error) => {
                warn!(%plugin, %error, "Cannot read how a plugin of the catalog was assigned");
                Followed::resumed(String::new(), None, None)
            }
        }
    }

    /// Stores what runs for the next agent. Once that `is_settled`, it removes the files of all else. Blocks.
    pub(super) fn keep(&self, plugin: &PluginName, followed: &Followed, is_settled: bool) {
        let kept = self.write(plugin, followed).and_then(|()| match (&followed.adopted, is_settled) {
            (_, false) => Ok(()),
            (Some(adopted), true) => self.remove_all_but(adopted),
            (None, true) => remove(&self.of(plugin)),
        });
        if let Err(error) = kept {
            warn!(%plugin, %error, "Cannot store a plugin of the catalog: the next agent may need a core to start it");
        }
    }

    fn write(
        &self,
        plugin: &PluginName,
        Followed { catalog, adopted, served, .. }: &Followed,
    ) -> io::Result<()> {
        let file = self.of(plugin).join(ASSIGNMENT);
        let Some(adopted) = adopted else { return remove(&file) };
        let plugins = [adopted].into_iter().chain(served).cloned().collect();
        gossamer_disk::replace(
            &file,
            &Assignments { catalog: catalog.clone(), plugins }.encode(),
            Readers::Owner,
        )
    }

    fn remove_all_but(&self, adopted: &Assignment) -> io::Result<()> {
        let files = self.files(&adopted.plugin, adopted.archive.as_ref());
        for entry in fs::read_dir(self.of(&adopted.plugin))? {
            let path = entry?.path();
            if path != files && !path.ends_with(ASSIGNMENT) {
                remove(&path)?;
            }
        }
        let manifest = self.write_manifest(adopted).map_err(io::Error::other)?;
        for entry in fs::read_dir(files)? {
            let entry = entry?;
            if is_its_manifest(&entry.path()) && entry.path() != manifest {
                remove(&entry.path())?;
            }
        }
        Ok(())
    }

    /// Makes sure that the files of the archive are there. They appear whole, or not at all.
    pub(super) async fn fetch(
        &self,
        mesh: &Mesh,
        plugin: &PluginName,
        archive: &Archive,
    ) -> Result<(), Obstacle> {
        if let Some(platform) = archive.platform.clone().filter(|it| *it != Platform::here().to_string()) {
            return Err(Obstacle::Platform(platform));
        }
        let files = self.files(plugin, Some(archive));
        if files.is_dir() {
            return Ok(());
        }
        let directory = self.of(plugin);
        places::passable(&directory)?;
        let packed = directory.join("download");
        cores::download(mesh, plugin, archive.digest, &packed).await.map_err(Obstacle::Download)?;
        let unpacking = spawn_blocking(move || {
            let unpacked = directory.join("unpacked");
            remove(&unpacked)?;
            fs::create_dir(&unpacked)?;
            let tree = gossamer_install::unpack_archive(&packed, &unpacked)?;
            // One call for all files, because each fsync of its own waits for the disk.
            rustix::fs::syncfs(fs::File::open(&tree)?).map_err(io::Error::from)?;
            fs::rename(tree, files)?;
            gossamer_disk::sync_directory(&directory)?;
            Ok(remove(&packed)?)
        });
        unpacking.await.map_err(io::Error::other)?
    }

    /// The configuration that runs `assignment`. It can also start what has `served` again, as a canary needs. Blocks.
    pub(super) fn load(
        &self,
        source: &Source,
        assignment: &Assignment,
        served: Option<&Assignment>,
    ) -> Result<Loaded, Obstacle> {
        if let Some((name, _)) = assignment.secrets.iter().find(|(_, secret)| secret.value.is_none()) {
            return Err(Obstacle::Secret(name.clone()));
        }
        let manifest = self.write_manifest(assignment)?;
        let mut loaded = source.load_alone(process(assignment, manifest)?)?;
        let secrets = [assignment].into_iter().chain(served).flat_map(|it| it.secrets.values());
        let secrets = secrets.filter_map(|it| Some((secret_name(it), Secret::new(it.value.clone()?))));
        loaded.secrets.insert(assignment.plugin.to_string(), secrets.collect());
        Ok(loaded)
    }

    /// Its name follows from its content, so a running process keeps its own when the variables change.
    fn write_manifest(&self, assignment: &Assignment) -> Result<PathBuf, Obstacle> {
        let Assignment { plugin, archive, .. } = assignment;
        let files = self.files(plugin, archive.as_ref());
        let own = if archive.is_some() {
            Program::read(&files.join(MANIFEST))?
        } else {
            places::passable(&files)?;
            let manifest = json!({ "name": plugin, "command": [self.program, "plugin", "run", plugin] });
            Program::parse(&files.join(MANIFEST), manifest.to_string())?
        };
        require_own_files(&own, &files)?;
        let text = with_variables(&own, assignment).map_err(io::Error::other)?;
        let path = files.join(format!("{GENERATED}{}.json", Digest::sha256(text.as_bytes()).hex()));
        if !path.exists() {
            gossamer_disk::replace(&path, text.as_bytes(), Readers::Owner)?;
        }
        Ok(path)
    }

    fn of(&self, plugin: &PluginName) -> PathBuf {
        self.directory.join(plugin.as_str())
    }

    fn files(&self, plugin: &PluginName, archive: Option<&Archive>) -> PathBuf {
        self.of(plugin).join(archive.map_or("bundled".to_owned(), |it| it.digest.hex().to_string()))
    }
}

/// Whether the path is that of a manifest that was written for an added plugin.
pub(crate) fn is_its_manifest(path: &Path) -> bool {
    path.file_name().is_some_and(|name| name.to_string_lossy().starts_with(GENERATED))
}

/// A confined process gets its working directory and the files of its section `mesh`, so they must be its own.
fn require_own_files(program: &Program, files: &Path) -> Result<(), Obstacle> {
    let own = files.canonicalize()?;
    let directory = program.manifest.config.get("working_directory").and_then(Value::as_str);
    let directory = directory.filter(|_| program.manifest.image_and_tag.is_none()).map(PathBuf::from);
    let is_own =
        |path: &&PathBuf| path.is_absolute() && path.canonicalize().is_ok_and(|it| it.starts_with(&own));
    match program.mesh_files().iter().chain(&directory).find(|path| !is_own(path)) {
        Some(path) => Err(Obstacle::Elsewhere(path.clone())),
        None => Ok(()),
    }
}

/// The manifest's text, in which the assignment's variables and secrets replace those of the same names.
fn with_variables(own: &Program, assignment: &Assignment) -> serde_json::Result<String> {
    let Assignment { variables, secrets, .. } = assignment;
    let is_kept = |name: &String| !variables.contains_key(name) && !secrets.contains_key(name);
    let environment = own.manifest.environment.iter();
    let environment = environment.map(|Variable { name, value }| (name.to_string(), value.clone()));
    let environment = environment.filter(|(name, _)| is_kept(name)).chain(variables.clone());
    let credentials = own.manifest.credentials.iter();
    let credentials = credentials.map(|Credential { name, secret }| (name.to_string(), secret.clone()));
    let assigned = secrets.iter().map(|(name, secret)| (name.clone(), secret_name(secret)));
    let credentials = credentials.filter(|(name, _)| is_kept(name)).chain(assigned);
    let mut document: Map<String, Value> = serde_json::from_str(&own.text)?;
    document.insert("environment".to_owned(), pairs(environment));
    document.insert("credentials".to_owned(), pairs(credentials));
    serde_json::to_string_pretty(&document)
}

fn pairs(pairs: impl Iterator<Item = (String, String)>) -> Value {
    pairs.map(|(name, value)| json!({ "name": name, "value": value })).collect()
}

/// What a manifest calls the secret. A new value has a new name, and so makes a new revision of the process.
fn secret_name(secret: &AssignedSecret) -> String {
    format!("catalog:{}", secret.id)
}

fn process(assignment: &Assignment, manifest: PathBuf) -> Result<Process, Obstacle> {
    let Assignment { plugin, instances, archive, .. } = assignment;
    let mesh_config = Program::read(&manifest)?.mesh_config;
    let mut process = Process::with_defaults(plugin.to_string(), manifest);
    process.instances = *instances;
    let Some(mesh_config) = mesh_config else {
        process.plugin = Some(plugin.clone());
        process.media_types = archive.iter().flat_map(|archive| archive.media_types.clone()).collect();
        return Ok(process);
    };
    let declared = &mesh_config.declaration;
    if declared.name != *plugin || archive.as_ref().is_some_and(|it| it.version != declared.version) {
        return Err(Obstacle::Mismatch(format!("{} {}", declared.name, declared.version)));
    }
    process.ready_seconds = mesh_config.ready_max.as_secs().saturating_add(JOINING_SECONDS);
    if mesh_config.address.as_ref().is_some_and(crate::sidecar::Address::is_exclusive) {
        process.replacing = Replacing::StopFirst;
    }
    Ok(process)
}

fn remove(path: &Path) -> io::Result<()> {
    let removed = if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) };
    match removed {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn assigned_variables_replace_the_manifests_own_and_no_secret_is_written() {
        let own = json!({
            "name": "notes", "command": ["./notes"],
            "environment": { "KEPT": "1", "LEVEL": "info", "TOKEN": "for tests" },
            "credentials": { "db": { "USER": "vault:user", "KEY": "vault:key" } },
        });
        let own = Program::parse(Path::new("/plugin.json"), own.to_string()).unwrap();
        let secret = AssignedSecret { id: "7".to_owned(), value: Some("hunter2".to_owned()) };
        let assignment = Assignment {
            plugin: "notes".parse().unwrap(),
            revision: 1,
            instances: 1.try_into().unwrap(),
            archive: None,
            variables: [("LEVEL", "debug"), ("db_USER", "ada")]
                .map(|(a, b)| (a.to_owned(), b.to_owned()))
                .into(),
            secrets: [("TOKEN".to_owned(), secret)].into(),
        };
        let text = with_variables(&own, &assignment).unwrap();
        assert!(!text.contains("hunter2"));
        let manifest = Program::parse(Path::new("/plugin.json"), text).unwrap().manifest;
        let variables = manifest.environment.iter().map(|it| format!("{}={}", it.name, it.value));
        assert_eq!(variables.collect::<Vec<_>>(), ["KEPT=1", "LEVEL=debug", "db_USER=ada"]);
        let secrets = manifest.credentials.iter().map(|it| format!("{}={}", it.name, it.secret));
        assert_eq!(secrets.collect::<Vec<_>>(), ["db_KEY=vault:key", "TOKEN=catalog:7"]);
    }
}
