//! The plugins of a machine. One that is faulty affects only the jobs that use it.

use std::collections::BTreeMap;
use std::fmt;
use std::fs::File;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use gossamer_drivers::manifest::Name;
use gossamer_goplugin::host::Launch;
use serde::Serialize;
use tokio::sync::OnceCell;

use super::{Declared, Kind, Plugin, PluginError, Program};
use gossamer_failure::chain;

/// A program that is installed as a plugin. It is started when it is needed.
#[derive(Clone, Debug)]
pub struct Installed {
    pub kind: Kind,
    pub name: Name,
    pub path: PathBuf,
}

/// All plugins, by kind and name.
#[derive(Debug, Default)]
pub struct Plugins {
    known: BTreeMap<(Kind, Name), Source>,
    /// Files that cannot be used, with the reason.
    unusable: Vec<(PathBuf, PluginError)>,
    prepare: Option<Prepare>,
}

/// Changes how a program is started.
#[derive(Clone)]
struct Prepare(Arc<PrepareFn>);

type PrepareFn = dyn Fn(&mut Launch) -> io::Result<()> + Send + Sync;

#[derive(Debug)]
struct Source {
    path: PathBuf,
    plugin: OnceCell<Plugin>,
}

/// A plugin, or a file that is named like one.
#[derive(Clone, Debug, Serialize)]
pub struct Listed {
    pub path: PathBuf,
    pub kind: Option<Kind>,
    pub name: Option<String>,
    pub description: String,
    pub image: Option<String>,
    /// Why it cannot be used, if so.
    pub problem: Option<String>,
}

/// The file of a declared plugin is `optimus-plugin-NAME.yaml`.
const PREFIX: &str = "optimus-plugin-";
const SUFFIXES: [&str; 2] = [".yaml", ".yml"];

/// The largest file of a declared plugin, in bytes. Its assets are small, too.
const FILE_BYTES_MAX: u64 = 8 * 1024 * 1024;

/// The most entries of a directory that are looked at. `/usr/bin` of a fully equipped machine has about 10 000.
const ENTRIES_MAX: usize = 100_000;

// === impl Plugins ===

impl Plugins {
    /// Finds the declared plugins in `directories`, of which earlier ones win, and adds `programs` and those called
    /// `optimus-NAME_OS_ARCH`. A declared plugin
    /// is preferred to a program of the same name.
    pub fn find(directories: &[PathBuf], programs: impl IntoIterator<Item = Installed>) -> Self {
        let mut plugins = Self::default();
        let files: Vec<_> = directories.iter().flat_map(|directory| files_in(directory)).collect();
        for path in files.iter().filter(|path| is_declared(path)).cloned() {
            match read(&path) {
                Ok(plugin) => plugin
                    .as_hook()
                    .into_iter()
                    .chain([plugin])
                    .for_each(|plugin| plugins.add_declared(path.clone(), plugin)),
                Err(error) => plugins.unusable.push((path, error)),
            }
        }
        for Installed { kind, name, path } in programs {
            plugins.known.entry((kind, name)).or_insert(Source { path, plugin: OnceCell::new() });
        }
        // Only the program knows its kind.
        for (name, path) in files.iter().filter_map(|path| Some((program_name(path)?, path))) {
            if !plugins.known.keys().any(|(_, known)| *known == name) {
                plugins.known.extend([Kind::Task, Kind::Hook].map(|kind| {
                    ((kind, name.clone()), Source { path: path.clone(), plugin: OnceCell::new() })
                }));
            }
        }
        plugins
    }

    /// Passes the start of every program to `prepare`, which may change or refuse it, and may block.
    #[must_use]
    pub fn started_by(self, prepare: impl Fn(&mut Launch) -> io::Result<()> + Send + Sync + 'static) -> Self {
        Self { prepare: Some(Prepare(Arc::new(prepare))), ..self }
    }

    fn add_declared(&mut self, path: PathBuf, plugin: Declared) {
        let schema = plugin.schema();
        let key = (schema.role.kind(), schema.name.clone());
        let plugin = OnceCell::new_with(Some(Plugin::Declared(plugin)));
        self.known.entry(key).or_insert(Source { path, plugin });
    }

    /// Returns a plugin, which may have to be started first.
    ///
    /// # Errors
    ///
    /// There is no such plugin, or it is faulty.
    pub async fn get(&self, kind: Kind, name: &Name) -> Result<&Plugin, PluginError> {
        let Some(source) = self.known.get(&(kind, name.clone())) else {
            let names: Vec<_> = self.names(kind).map(Name::as_str).collect();
            let known = if names.is_empty() {
                "none is installed".to_owned()
            } else {
                format!("installed are {}", names.join(", "))
            };
            return Err(PluginError::Missing(kind, name.clone(), known));
        };
        source.load(kind, name, self).await
    }

    pub(crate) fn unusable(&self) -> &[(PathBuf, PluginError)] {
        &self.unusable
    }

    pub fn names(&self, kind: Kind) -> impl Iterator<Item = &Name> {
        self.known.keys().filter(move |(known, _)| *known == kind).map(|(_, name)| name)
    }

    /// Loads every plugin, and returns all with their problems. Two tasks whose new jobs would get a file of the same
    /// name are a problem, too.
    pub async fn list(&self) -> Vec<Listed> {
        let mut listed = Vec::new();
        let mut assets: BTreeMap<String, &Name> = BTreeMap::new();
        for ((kind, name), source) in &self.known {
            let loaded = source.load(*kind, name, self).await;
            let other = if *kind == Kind::Task { Kind::Hook } else { Kind::Task };
            let twin = self
                .known
                .get(&(other, name.clone()))
                .filter(|twin| twin.path == source.path && loaded.is_err());
            if let Some(twin) = twin
                && (*kind == Kind::Hook || twin.load(other, name, self).await.is_ok())
            {
                continue;
            }
            let mut problem = loaded.as_ref().err().map(|error| chain(error));
            if let (Ok(plugin), Kind::Task) = (&loaded, kind) {
                match plugin.default_assets(&[], true).await {
                    Ok(files) => {
                        for (file, _) in files.iter() {
                            if let Some(other) = assets.insert(file.to_owned(), name) {
                                problem = Some(format!("its file {file} is also one of {other}"));
                            }
                        }
                    }
                    Err(error) => problem = Some(chain(&error)),
                }
            }
            if let Ok(Plugin::Declared(plugin)) = &loaded {
                problem = problem.or(plugin.remark().map(str::to_owned));
            }
            let schema = loaded.ok().map(Plugin::schema);
            listed.push(Listed {
                path: source.path.clone(),
                kind: Some(*kind),
                name: Some(name.to_string()),
                description: schema.map(|schema| schema.description.clone()).unwrap_or_default(),
                image: schema.and_then(|schema| schema.image.as_ref()).map(ToString::to_string),
                problem,
            });
        }
        listed.extend(self.unusable.iter().map(|(path, error)| Listed {
            path: path.clone(),
            kind: None,
            name: None,
            description: String::new(),
            image: None,
            problem: Some(chain(error)),
        }));
        listed
    }
}

impl Source {
    async fn load(&self, kind: Kind, name: &Name, plugins: &Plugins) -> Result<&Plugin, PluginError> {
        let start = async || {
            let mut launch = Program::launch(&self.path);
            if let Some(Prepare(prepare)) = plugins.prepare.clone() {
                let prepared = tokio::task::spawn_blocking(move || prepare(&mut launch).map(|()| launch));
                launch = prepared.await.map_err(io::Error::other).flatten().map_err(PluginError::Read)?;
            }
            let program = Program::start_by(launch, kind).await?;
            let own = &program.schema().name;
            if own != name {
                return Err(PluginError::Schema(format!(
                    "it is installed as {name}, but calls itself {own}"
                )));
            }
            Ok(Plugin::Program(program))
        };
        self.plugin.get_or_try_init(start).await
    }
}

impl fmt::Debug for Prepare {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Prepare(..)")
    }
}

/// What is in a directory, and in the current release of each plugin that is installed there.
fn files_in(directory: &Path) -> Vec<PathBuf> {
    let entries = |directory: &Path| directory.read_dir().into_iter().flatten().take(ENTRIES_MAX).flatten();
    let releases = entries(directory).filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
    let installed = releases.flat_map(|plugin| entries(&plugin.path().join("current")));
    let mut found: Vec<_> = entries(directory)
        .chain(installed)
        .map(|entry| entry.path())
        .filter(|path| file_name(path).starts_with("optimus-"))
        .collect();
    found.sort_by_key(|path| (path.components().count(), path.clone()));
    found
}

/// The declared plugins in `directory` itself.
pub(crate) fn declared_files(directory: &Path) -> Vec<PathBuf> {
    files_in(directory)
        .into_iter()
        .filter(|path| is_declared(path) && path.parent() == Some(directory))
        .collect()
}

fn is_declared(path: &Path) -> bool {
    file_name(path).starts_with(PREFIX) && SUFFIXES.iter().any(|suffix| file_name(path).ends_with(suffix))
}

fn file_name(path: &Path) -> &str {
    path.file_name().and_then(|name| name.to_str()).unwrap_or_default()
}

/// `NAME` of a program `optimus-NAME_OS_ARCH` for this machine.
fn program_name(path: &Path) -> Option<Name> {
    let arch = std::env::consts::ARCH;
    let go = [("x86_64", "amd64"), ("aarch64", "arm64")]
        .into_iter()
        .find(|(ours, _)| *ours == arch)
        .map_or(arch, |(_, go)| go);
    let rest = file_name(path).strip_prefix("optimus-")?;
    let name = [arch, go]
        .into_iter()
        .find_map(|arch| rest.strip_suffix(&format!("_{}_{arch}", std::env::consts::OS)))?;
    name.parse().ok().filter(|_| !name.starts_with("task-") && !name.starts_with("hook-") && path.is_file())
}

fn read(path: &Path) -> Result<Declared, PluginError> {
    let mut bytes = Vec::new();
    File::open(path)
        .and_then(|file| file.take(FILE_BYTES_MAX).read_to_end(&mut bytes))
        .map_err(PluginError::Read)?;
    if bytes.len() as u64 == FILE_BYTES_MAX {
        return Err(PluginError::Read(io::ErrorKind::FileTooLarge.into()));
    }
    let text = gossamer_disk::text::decode(&bytes).map_err(PluginError::Read)?;
    Declared::from_yaml(&text).map_err(PluginError::Invalid)
}

#[cfg(test)]
mod tests {
    use super::{Installed, Kind, Plugins};

    #[tokio::test]
    async fn one_faulty_plugin_stops_nothing() {
        let directory = tempfile::tempdir().unwrap();
        let good = "name: good\nplugintype: task\nimage: x\n";
        std::fs::write(directory.path().join("optimus-plugin-good.yaml"), good).unwrap();
        std::fs::write(directory.path().join("optimus-plugin-bad.yaml"), "name: [").unwrap();
        let missing =
            Installed { kind: Kind::Task, name: "gone".parse().unwrap(), path: "/does/not/exist".into() };
        let plugins = Plugins::find(&[directory.path().to_owned()], [missing]);
        assert!(plugins.get(Kind::Task, &"good".parse().unwrap()).await.is_ok());
        let error = plugins.get(Kind::Hook, &"good".parse().unwrap()).await.unwrap_err().to_string();
        assert_eq!(error, "there is no hook plugin called good: none is installed");
        let listed = plugins.list().await;
        let problems: Vec<_> = listed.iter().map(|plugin| plugin.problem.is_some()).collect();
        assert_eq!(problems, [true, false, true], "{listed:?}");
    }
}
