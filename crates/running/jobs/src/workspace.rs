//! The jobs below a directory, as their authors keep them: each in a directory with `job.yaml` and `assets/`.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use gossamer_drivers::manifest::Problem;

use crate::assets::BYTES_MAX;
use crate::document::{Checked, InvalidDocument};
use crate::job::{Job, Spec};
use crate::plugin::declared_files;
use crate::project::{self, FILES, Project, ProjectFile};
use crate::window::Calendar;

#[cfg(test)]
mod tests;

/// The file with the specification.
pub const JOB_FILE: &str = "job.yaml";

/// The file with defaults for the jobs in its directory and below it.
pub const DEFAULTS_FILE: &str = "this.yaml";

/// The directory with the files of a job, beside its specification.
pub const ASSETS_DIRECTORY: &str = "assets";

pub(crate) const PROJECT_FILES: [&str; 4] = [FILES[0], FILES[1], "optimus.yml", ".optimus.yml"];

/// The deepest directory that is searched for jobs, and the most directories. A project has some thousand jobs.
const DEPTH_MAX: usize = 16;
const DIRECTORIES_MAX: usize = 100_000;

/// The largest specification, in bytes.
const FILE_BYTES_MAX: u64 = 8 * 1024 * 1024;

/// The project around a directory.
#[derive(Clone, Debug)]
pub struct Workspace {
    /// The directory of the project's file, or the one where the search began.
    root: PathBuf,
    file: Option<ProjectFile>,
    presets: BTreeMap<String, Calendar>,
}

/// A job and where it is.
#[derive(Clone, Debug)]
pub struct Located {
    pub directory: PathBuf,
    pub job: Checked<Job>,
}

#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    #[error("cannot read {path}", path = .0.display())]
    Read(PathBuf, #[source] io::Error),
    #[error("{path} is invalid: {1}", path = .0.display())]
    Invalid(PathBuf, InvalidDocument),
}

// === impl Workspace ===

impl Workspace {
    /// Finds the project's file in `directory` or above it.
    ///
    /// # Errors
    ///
    /// The file cannot be read, or is invalid.
    pub fn around(directory: &Path) -> Result<Self, ReadError> {
        let directory =
            directory.canonicalize().map_err(|error| ReadError::Read(directory.to_owned(), error))?;
        let mut found = None;
        // A file that describes only a namespace belongs to a project further up.
        let top = directory.ancestors().find(|above| is_bundle(above));
        for above in directory.ancestors().take_while(|above| top.is_none_or(|top| above.starts_with(top))) {
            let Some(file) = project_file(above)? else { continue };
            let is_root = !file.is_only_namespace();
            if is_root || found.is_none() {
                found = Some((above.to_owned(), file));
            }
            if is_root {
                break;
            }
        }
        let Some((root, file)) = found else {
            return Ok(Self { root: directory, file: None, presets: BTreeMap::new() });
        };
        let read = |path: PathBuf| {
            if is_bundle(&root) && (!path.starts_with(&root) || path.iter().any(|part| part == "..")) {
                return Err(ReadError::Read(path, io::Error::other("it is outside the project")));
            }
            project::presets(&typed(&path)?).map_err(|invalid| ReadError::Invalid(path, invalid))
        };
        let presets = file.preset_path().map(|path| read(root.join(path))).transpose()?.unwrap_or_default();
        Ok(Self { root, file: Some(file), presets })
    }

    /// The directory of the project's file, or else the one where the search began.
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// Returns whether there is a project's file, so that [`jobs`](Self::jobs) are all jobs of the project.
    pub fn is_project(&self) -> bool {
        self.file.is_some()
    }

    /// Returns the project of the job in `directory`.
    pub fn project(&self, directory: &Path) -> Project {
        let directory = directory.canonicalize().unwrap_or_else(|_| directory.to_owned());
        self.project_of(&directory)
            .unwrap_or_else(|_| self.file.clone().unwrap_or_default().of_job(Path::new("")))
    }

    /// `directory` is canonical.
    fn project_of(&self, directory: &Path) -> Result<Project, ReadError> {
        let mut project = self
            .file
            .clone()
            .unwrap_or_default()
            .of_job(directory.strip_prefix(&self.root).unwrap_or(directory));
        for above in
            directory.ancestors().take_while(|above| *above != self.root && above.starts_with(&self.root))
        {
            if let Some(file) = project_file(above)?.filter(ProjectFile::is_only_namespace) {
                project.namespace = file.of_job(directory.strip_prefix(above).unwrap_or(directory)).namespace;
                break;
            }
        }
        Ok(project)
    }

    /// Reads the job in `directory`, with its defaults and its project.
    ///
    /// # Errors
    ///
    /// See [`ReadError`].
    pub fn spec(&self, directory: &Path) -> Result<Checked<Spec>, ReadError> {
        let path = directory.join(JOB_FILE);
        let (mut texts, mut warnings) = (vec![typed(&path)?], Vec::new());
        let real = directory.canonicalize().map_err(|error| ReadError::Read(directory.to_owned(), error))?;
        // Without a project, the directories that were named to reach the job are all that is known to belong to it.
        let top = if self.is_project() {
            self.root.clone()
        } else {
            std::env::current_dir().ok().filter(|here| real.starts_with(here)).unwrap_or(real.clone())
        };
        for defaults in real.ancestors().map(|above| above.join(DEFAULTS_FILE)).filter(|file| file.is_file())
        {
            if !defaults.starts_with(&top) {
                warnings.push(Problem {
                    path: defaults.display().to_string(),
                    reason: format!("has no effect: it is outside {}", top.display()),
                });
                continue;
            }
            let text = typed(&defaults)?;
            crate::document::parse(&text).map_err(|invalid| ReadError::Invalid(defaults, invalid))?;
            texts.push(text);
        }
        let files = files(&directory.join(ASSETS_DIRECTORY), &mut warnings)?;
        let (texts, project): (Vec<_>, _) =
            (texts.iter().map(String::as_str).collect(), self.project_of(&real)?);
        let mut spec = Spec::with_presets(&texts, files, (&project, &self.presets))
            .map_err(|invalid| ReadError::Invalid(path, invalid))?;
        spec.warnings.append(&mut warnings);
        if let Some(file) = &self.file {
            spec.value.project_concurrency = file.concurrency;
            spec.warnings.extend(file.warnings.iter().cloned());
        }
        Ok(spec)
    }

    /// The texts that the jobs and their declared plugins are read from, by their paths below the root.
    pub(crate) fn sources(&self) -> Result<BTreeMap<String, String>, ReadError> {
        let (directories, mut sources) = (self.directories(), BTreeMap::new());
        let above =
            directories.iter().flat_map(|job| job.ancestors()).filter(|above| above.starts_with(&self.root));
        let above: BTreeSet<_> = above.chain([self.root.as_path()]).collect();
        let named = above.iter().flat_map(|above| {
            PROJECT_FILES.iter().chain(&[DEFAULTS_FILE, JOB_FILE]).map(|name| above.join(name))
        });
        let presets = self.file.as_ref().and_then(ProjectFile::preset_path).map(|path| self.root.join(path));
        let name = |path: &Path| {
            let inside =
                path.strip_prefix(&self.root).ok().filter(|inside| inside.iter().all(|part| part != ".."));
            let outside = || ReadError::Read(path.to_owned(), io::Error::other("it is outside the project"));
            Ok(inside.ok_or_else(outside)?.components().collect::<PathBuf>().to_string_lossy().into_owned())
        };
        for path in named.filter(|path| path.is_file()).chain(presets).chain(declared_files(&self.root)) {
            sources.insert(name(&path)?, typed(&path)?);
        }
        for assets in directories.iter().map(|job| job.join(ASSETS_DIRECTORY)) {
            for (file, content) in files(&assets, &mut Vec::new())? {
                sources.insert(name(&assets.join(file))?, content);
            }
        }
        Ok(sources)
    }

    /// Reads all jobs of version 1. One that cannot be read does not hide the others.
    pub fn jobs(&self) -> Vec<Result<Located, ReadError>> {
        self.directories().iter().map(|directory| Located::within(self, directory)).collect()
    }

    /// The directories of all jobs of the project, in order.
    pub fn directories(&self) -> Vec<PathBuf> {
        let (mut open, mut found) = (vec![(self.root.clone(), 0)], Vec::new());
        for _ in 0..DIRECTORIES_MAX {
            let Some((directory, depth)) = open.pop() else { break };
            if depth < DEPTH_MAX {
                open.extend(directories(&directory).map(|below| (below, depth + 1)));
            }
            found.extend(directory.join(JOB_FILE).is_file().then_some(directory));
        }
        found.sort();
        found
    }
}

/// Marks the root of an unpacked bundle. Its author must not make the host read anything outside.
pub(crate) const BUNDLE_MARK: &str = ".gossamer-bundle";

fn is_bundle(directory: &Path) -> bool {
    directory.join(BUNDLE_MARK).exists()
}

pub(crate) fn is_project_file(name: &str) -> bool {
    PROJECT_FILES.contains(&name)
}

fn project_file(directory: &Path) -> Result<Option<ProjectFile>, ReadError> {
    let Some(path) = PROJECT_FILES.into_iter().map(|name| directory.join(name)).find(|path| path.is_file())
    else {
        return Ok(None);
    };
    let file = ProjectFile::from_yaml(&typed(&path)?).map_err(|invalid| ReadError::Invalid(path, invalid))?;
    Ok(Some(file.within(directory)))
}

/// The directories in `directory` that can contain jobs. Links are not followed, as they may lead in circles.
fn directories(directory: &Path) -> impl Iterator<Item = PathBuf> {
    let entries = directory.read_dir().into_iter().flatten().flatten();
    let is_searched = |name: &str| !name.starts_with('.') && name != ASSETS_DIRECTORY;
    entries
        .filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()))
        .filter(move |entry| entry.file_name().to_str().is_some_and(is_searched))
        .map(|entry| entry.path())
}

// === impl Located ===

impl Located {
    /// Reads the job of version 1 in `directory`; [`Workspace::spec`] takes all.
    ///
    /// # Errors
    ///
    /// See [`ReadError`].
    pub fn read(directory: &Path) -> Result<Self, ReadError> {
        let alone = |_| Workspace { root: directory.to_owned(), file: None, presets: BTreeMap::new() };
        Self::within(&Workspace::around(directory).unwrap_or_else(alone), directory)
    }

    fn within(workspace: &Workspace, directory: &Path) -> Result<Self, ReadError> {
        let job = workspace
            .spec(directory)?
            .into_job()
            .map_err(|invalid| ReadError::Invalid(directory.join(JOB_FILE), invalid))?;
        Ok(Self { directory: directory.to_owned(), job })
    }
}

/// Writes a new job into `directory`, which is created.
///
/// # Errors
///
/// The directory exists already, or a file cannot be written.
pub fn create(directory: &Path, job: &Job) -> io::Result<()> {
    write_job(directory, job, &job.to_yaml())
}

/// Like [`create`], with the keys that are recommended for new jobs.
pub fn create_recommended(directory: &Path, job: &Job) -> io::Result<()> {
    write_job(directory, job, &crate::job::write::new_job(job))
}

fn write_job(directory: &Path, job: &Job, yaml: &str) -> io::Result<()> {
    if let Some(parent) = directory.parent() {
        fs::create_dir_all(parent)?;
    }
    fs::create_dir(directory)?;
    for (name, content) in job.assets.iter() {
        let path = directory.join(ASSETS_DIRECTORY).join(name);
        fs::create_dir_all(path.parent().unwrap_or(directory))?;
        fs::write(path, content)?;
    }
    fs::write(directory.join(JOB_FILE), yaml)
}

/// Reads the text files in and below `directory`, which may not exist. File managers and editors leave others there.
fn files(directory: &Path, warnings: &mut Vec<Problem>) -> Result<Vec<(String, String)>, ReadError> {
    let (mut open, mut files) =
        (Vec::from_iter(directory.exists().then(|| directory.to_owned())), Vec::new());
    // One byte more than allowed is an error later, and the rest need not be read for that.
    let mut left = BYTES_MAX as u64 + 1;
    while let Some(below) = open.pop() {
        for entry in below.read_dir().map_err(|error| ReadError::Read(below.clone(), error))? {
            let path = entry.map_err(|error| ReadError::Read(below.clone(), error))?.path();
            let name = path.strip_prefix(directory).unwrap_or(&path).to_string_lossy().into_owned();
            let content = if path.is_file() { read(&path, left)? } else { None };
            if let Some(content) = content {
                left = left.saturating_sub(content.len() as u64);
                files.push((name, content));
            } else if path.is_dir() && !path.is_symlink() {
                open.push(path);
            } else {
                warnings.push(Problem {
                    path: format!("{ASSETS_DIRECTORY}/{name}"),
                    reason: "is left out: assets are files of text in UTF-8".to_owned(),
                });
            }
        }
    }
    files.sort();
    Ok(files)
}

/// A file that people type, unlike an asset, which stays as it is.
fn typed(path: &Path) -> Result<String, ReadError> {
    let text = File::open(path).and_then(|file| gossamer_disk::text::read_from(file.take(FILE_BYTES_MAX)));
    text.map_err(|error| ReadError::Read(path.to_owned(), error))
}

/// Reads the first `bytes_max` bytes of a file. None if it is not text.
fn read(path: &Path, bytes_max: u64) -> Result<Option<String>, ReadError> {
    let mut bytes = Vec::new();
    File::open(path)
        .and_then(|file| file.take(bytes_max).read_to_end(&mut bytes))
        .map_err(|error| ReadError::Read(path.to_owned(), error))?;
    let is_cut = |error: std::str::Utf8Error| error.error_len().is_none() && bytes.len() as u64 == bytes_max;
    Ok(std::str::from_utf8(&bytes)
        .err()
        .is_none_or(is_cut)
        .then(|| String::from_utf8_lossy(&bytes).into_owned()))
}
