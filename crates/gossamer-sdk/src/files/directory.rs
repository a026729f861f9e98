//! One directory of a repository's tree. Directories exist only through the names of their files.

use super::table::Cursor;
use super::{BATCH, File, FileFormat, Files};
use crate::beskar::ApiError;
use crate::layout::Repository;

/// Files that are read for each one that was of use in the last batch. So small subdirectories are read through in
/// growing batches, and a large one costs a short read, whatever its size.
const READ_AHEAD: u32 = 12;

/// An entry of a directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Entry {
    /// Its last component.
    Directory(String),
    File(File),
}

/// At most `limit` entries of `directory` (empty, or such as `guides/`), ordered by name.
pub(super) async fn entries<F: FileFormat>(
    files: &Files<F>,
    repository: &Repository<F>,
    directory: &str,
    mut after: Cursor,
    limit: usize,
) -> Result<Vec<Entry>, ApiError> {
    let mut entries = Vec::new();
    let mut wanted = READ_AHEAD;
    loop {
        let batch = files.batch(repository, directory, &after, wanted).await?;
        let is_last = batch.len() < wanted as usize;
        let mut used = 0;
        for file in batch {
            if !after.precedes(&file) {
                continue;
            }
            used += 1;
            after = Cursor::file(&file);
            let entry = match file.name.strip_prefix(directory).and_then(|rest| rest.split_once('/')) {
                _ if !file.is_known_by_name::<F>() => continue,
                Some((subdirectory, _)) => Entry::Directory(subdirectory.to_owned()),
                // A directory with files is listed where they are.
                None if F::is_directory(&file) && files.has_directory(repository, &file.name).await? => {
                    continue;
                }
                None => Entry::File(file),
            };
            after = entry.cursor(directory);
            entries.push(entry);
            if entries.len() >= limit {
                return Ok(entries);
            }
        }
        if is_last {
            return Ok(entries);
        }
        wanted = (used * READ_AHEAD).clamp(READ_AHEAD, BATCH);
    }
}

// === impl Entry ===

impl Entry {
    /// Where the page after this entry of `directory` begins.
    pub(super) fn cursor(&self, directory: &str) -> Cursor {
        match self {
            // `0` is the byte after the slash, so this sorts after everything below the subdirectory.
            Self::Directory(name) => Cursor::before(&format!("{directory}{name}0")),
            Self::File(file) => Cursor::file(file),
        }
    }
}
