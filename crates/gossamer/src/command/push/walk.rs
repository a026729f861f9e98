//! Finds the files in a directory.

use std::path::{Path, PathBuf};

use anyhow::Context as _;

use super::file_name;

/// A file with its name, or the files of a directory with their paths below it, in order. Follows links.
pub(super) fn files(given: &Path) -> anyhow::Result<Vec<(PathBuf, String)>> {
    let mut found = Vec::new();
    if given.is_dir() {
        visit((given, ""), &mut Vec::new(), &mut found)?;
    } else {
        found.push((given.to_owned(), file_name(given)?.to_owned()));
    }
    Ok(found)
}

fn visit(
    (directory, prefix): (&Path, &str),
    above: &mut Vec<PathBuf>,
    found: &mut Vec<(PathBuf, String)>,
) -> anyhow::Result<()> {
    let unreadable = |path: &Path| format!("cannot read {}", path.display());
    let real = directory.canonicalize().with_context(|| unreadable(directory))?;
    anyhow::ensure!(!above.contains(&real), "{} is a link to a directory that it is in", directory.display());
    above.push(real);
    let entries = directory.read_dir().and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
    let mut entries: Vec<PathBuf> = entries.with_context(|| unreadable(directory))?;
    entries.sort();
    for path in entries {
        let (name, about) =
            (format!("{prefix}{}", file_name(&path)?), path.metadata().with_context(|| unreadable(&path))?);
        if about.is_dir() {
            visit((&path, &format!("{name}/")), above, found)?;
        } else {
            anyhow::ensure!(about.is_file(), "{} is neither a file nor a directory", path.display());
            found.push((path, name));
        }
    }
    above.pop();
    Ok(())
}
