//! The jobs below a directory, as their authors keep them: each in a directory with `job.yaml` and `assets/`.

use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use crate::assets::BYTES_MAX;
use crate::document::{Checked, InvalidDocument};
use crate::job::Job;
use crate::project::{FILES, Project, ProjectFile};

#[cfg(test)]
mod tests;

/// The file with the specification.
pub const JOB_FILE: &str = "job.yaml";

/// The directory with the files of a job, beside its specification.
pub const ASSETS_DIRECTORY: &str = "assets";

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
        let candidates = directory.ancestors().flat_map(|above| FILES.map(|file| above.join(file)));
        match candidates.into_iter().find(|file| file.is_file()) {
            Some(path) => {
                let file = ProjectFile::from_yaml(&typed(&path)?)
                    .map_err(|invalid| ReadError::Invalid(path.clone(), invalid))?;
                Ok(Self { root: path.parent().unwrap_or(&directory).to_owned(), file: Some(file) })
            }
            None => Ok(Self { root: directory, file: None }),
        }
    }

    /// Returns whether there is a project's file, so that [`jobs`](Self::jobs) are all jobs of the project.
    pub fn is_project(&self) -> bool {
        self.file.is_some()
    }

    /// Returns the project of the job in `directory`.
    pub fn project(&self, directory: &Path) -> Project {
        let directory = directory.canonicalize().unwrap_or_else(|_| directory.to_owned());
        let file = self.file.clone().unwrap_or_default();
        file.of_job(directory.strip_prefix(&self.root).unwrap_or(&directory))
    }

    /// Reads all jobs of the project. One that cannot be read does not hide the others.
    pub fn jobs(&self) -> Vec<Result<Located, ReadError>> {
        let mut open = vec![(self.root.clone(), 0)];
        let mut jobs = Vec::new();
        let mut seen = 0;
        while let Some((directory, depth)) = open.pop() {
            seen += 1;
            if seen > DIRECTORIES_MAX {
                break;
            }
            if directory.join(JOB_FILE).is_file() {
                jobs.push(Located::read(&directory));
            }
            if depth < DEPTH_MAX {
                open.extend(directories(&directory).map(|below| (below, depth + 1)));
            }
        }
        jobs
    }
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
    /// Reads the job in `directory`.
    ///
    /// # Errors
    ///
    /// See [`ReadError`].
    pub fn read(directory: &Path) -> Result<Self, ReadError> {
        let path = directory.join(JOB_FILE);
        let text = typed(&path)?;
        let assets = directory.join(ASSETS_DIRECTORY);
        let job =
            Job::from_yaml(&text, files(&assets)?).map_err(|invalid| ReadError::Invalid(path, invalid))?;
        Ok(Self { directory: directory.to_owned(), job })
    }
}

/// Writes a new job into `directory`, which is created.
///
/// # Errors
///
/// The directory exists already, or a file cannot be written.
pub fn create(directory: &Path, job: &Job) -> io::Result<()> {
    if let Some(parent) = directory.parent() {
        fs::create_dir_all(parent)?;
    }
    fs::create_dir(directory)?;
    if !job.assets.is_empty() {
        let assets = directory.join(ASSETS_DIRECTORY);
        fs::create_dir(&assets)?;
        job.assets.iter().try_for_each(|(name, content)| fs::write(assets.join(name), content))?;
    }
    fs::write(directory.join(JOB_FILE), job.to_yaml())
}

/// Reads the files of `directory`, which may not exist.
fn files(directory: &Path) -> Result<Vec<(String, String)>, ReadError> {
    let at = |error| ReadError::Read(directory.to_owned(), error);
    let entries = match directory.read_dir() {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries.map_err(at)?,
    };
    let mut files = Vec::new();
    // One byte more than allowed is an error later, and the rest need not be read for that.
    let mut left = BYTES_MAX as u64 + 1;
    for entry in entries {
        let path = entry.map_err(at)?.path();
        if path.is_file() {
            let content = read(&path, left)?;
            left = left.saturating_sub(content.len() as u64);
            let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
            files.push((name, content));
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

/// Reads the first `bytes_max` bytes of a text file.
fn read(path: &Path, bytes_max: u64) -> Result<String, ReadError> {
    let mut bytes = Vec::new();
    let read = File::open(path).and_then(|file| file.take(bytes_max).read_to_end(&mut bytes));
    let text = read.and_then(|_| String::from_utf8(bytes).map_err(io::Error::other));
    text.map_err(|error| ReadError::Read(path.to_owned(), error))
}
