//! Counts the runs of this core.

use std::fs;
use std::io;
use std::path::Path;

use gossamer_disk::Readers;
use gossamer_wire::Generation;

/// Returns the number of this run, one more than the last one. It is on disk when this returns.
///
/// # Errors
/// Also if `path` contains no number, because a run with a lower number than the last one must not begin.
pub(crate) fn begin(path: &Path) -> io::Result<Generation> {
    let last = match fs::read_to_string(path) {
        Ok(text) => Generation::new(text.trim().parse().map_err(|_| io::ErrorKind::InvalidData)?),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Generation::default(),
        Err(error) => return Err(error),
    };
    let generation = last.next();
    gossamer_disk::replace(path, format!("{generation}\n").as_bytes(), Readers::ByUmask)?;
    Ok(generation)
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
