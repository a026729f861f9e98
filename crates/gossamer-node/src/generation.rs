//! Counts the runs of a node.

use std::fs;
use std::io;
use std::path::Path;

use gossamer_disk::Readers;
use gossamer_wire::Generation;

/// Returns the number of this run, one more than the last one. It is on disk when this returns.
///
/// # Errors
/// Also if `path` contains no number, because a run with a lower number than the last one must not begin.
pub fn begin(path: &Path) -> io::Result<Generation> {
    let generation = last(path)?.next();
    gossamer_disk::replace(path, format!("{generation}\n").as_bytes(), Readers::ByUmask)?;
    Ok(generation)
}

/// The number of the last run; zero if there was none.
pub(crate) fn last(path: &Path) -> io::Result<Generation> {
    match fs::read_to_string(path) {
        Ok(text) => Ok(Generation::new(text.trim().parse().map_err(|_| io::ErrorKind::InvalidData)?)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Generation::default()),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_life_has_a_higher_number() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("generation");
        assert_eq!(begin(&path).unwrap(), Generation::new(1));
        assert_eq!(begin(&path).unwrap(), Generation::new(2));
    }

    #[test]
    fn a_damaged_count_is_not_guessed() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("generation");
        fs::write(&path, "many").unwrap();
        assert!(begin(&path).is_err());
    }
}
