//! Reads a policy from a file, or from a directory of files.

use std::path::{Path, PathBuf};
use std::{fs, io};

use gossamer_rego::join_files;

/// The suffix of files that contain tests.
pub(crate) const TESTS: &str = "_test.rego";

/// Maximum number of directories below one another. It also ends a loop of links.
const DEPTH_MAX: usize = 16;

/// Why the files of a policy cannot be read.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ReadError {
    #[error("cannot read {}", path.display())]
    Unreadable { path: PathBuf, source: io::Error },
    #[error("{} has no .rego file that is not a test", .0.display())]
    Empty(PathBuf),
    #[error("{0} does not start with `package`")]
    NoPackage(String),
    #[error("{} is more than {DEPTH_MAX} directories deep", .0.display())]
    TooDeep(PathBuf),
}

/// Reads the text of a policy: a file as it is, or all [`rego_files`] of a directory except those of tests.
///
/// The text of a directory does not depend on where the directory is, and refusals name the file and its line.
pub fn read_policy(path: &Path) -> Result<String, ReadError> {
    let read = |path: &Path| gossamer_disk::text::read(path).map_err(unreadable(path));
    if !path.is_dir() {
        return read(path);
    }
    let name = |file: &Path| file.strip_prefix(path).unwrap_or(file).display().to_string();
    let files = rego_files(path)?.into_iter().filter(|file| !name(file).ends_with(TESTS));
    let files = files.map(|file| Ok((name(&file), read(&file)?))).collect::<Result<Vec<_>, ReadError>>()?;
    if files.is_empty() {
        return Err(ReadError::Empty(path.to_owned()));
    }
    join_files(&files).map_err(|name| ReadError::NoPackage(name.to_owned()))
}

/// The `.rego` files in and below a directory, sorted. Names that start with a dot are left out: editors keep their
/// copies under such names, and so does Kubernetes in a mounted volume.
pub fn rego_files(directory: &Path) -> Result<Vec<PathBuf>, ReadError> {
    let (mut files, mut waiting) = (Vec::new(), vec![(directory.to_owned(), 0)]);
    while let Some((directory, depth)) = waiting.pop() {
        if depth > DEPTH_MAX {
            return Err(ReadError::TooDeep(directory));
        }
        for entry in fs::read_dir(&directory).map_err(unreadable(&directory))? {
            let entry = entry.map_err(unreadable(&directory))?;
            let path = entry.path();
            if entry.file_name().as_encoded_bytes().starts_with(b".") {
                continue;
            }
            // What cannot be examined, such as a link to a volume that is not mounted, may hold rules that deny.
            if fs::metadata(&path).map_err(unreadable(&path))?.is_dir() {
                waiting.push((path, depth + 1));
            } else if path.extension().is_some_and(|extension| extension == "rego") {
                files.push(path);
            }
        }
    }
    files.sort();
    Ok(files)
}

fn unreadable(path: &Path) -> impl FnOnce(io::Error) -> ReadError + '_ {
    |source| ReadError::Unreadable { path: path.to_owned(), source }
}
