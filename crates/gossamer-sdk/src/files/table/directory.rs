//! One directory of a repository's tree. Directories exist only through the names of their files.

use rusqlite::{Connection, params};

use super::{Cursor, FILE_COLUMNS, read_file};
use crate::files::{File, FileFormat};

/// An entry of a directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Entry {
    /// Its last component.
    Directory(String),
    File(File),
}

/// At most `limit` entries of `directory` (empty, or such as `guides/`), ordered by name.
///
/// Files below a subdirectory are skipped without reading them, so their number does not matter.
pub(crate) fn entries<F: FileFormat>(
    connection: &Connection,
    repository: &str,
    directory: &str,
    after: Option<Cursor>,
    limit: usize,
) -> rusqlite::Result<Vec<Entry>> {
    let select = format!(
        "SELECT {FILE_COLUMNS} FROM files WHERE repository = ?1 AND (name, tag) > (?2, ?3) ORDER BY name, tag"
    );
    let mut statement = connection.prepare_cached(&select)?;
    let mut after = after.unwrap_or_else(|| Cursor { name: directory.to_owned(), tag: String::new() });
    let mut entries = Vec::new();
    'seek: loop {
        let mut rows = statement.query(params![repository, after.name, after.tag])?;
        while entries.len() < limit
            && let Some(row) = rows.next()?
        {
            let file = read_file(row)?;
            let Some(rest) = file.name.strip_prefix(directory) else { break };
            // A directory with files is listed where they are.
            if !file.is_known_by_name::<F>()
                || F::is_directory(&file)
                    && !rest.contains('/')
                    && has_files(connection, repository, &file.name)?
            {
                continue;
            }
            let Some((subdirectory, _)) = rest.split_once('/') else {
                entries.push(Entry::File(file));
                continue;
            };
            let entry = Entry::Directory(subdirectory.to_owned());
            after = entry.cursor(directory);
            entries.push(entry);
            continue 'seek;
        }
        return Ok(entries);
    }
}

pub(crate) fn has_files(
    connection: &Connection,
    repository: &str,
    directory: &str,
) -> rusqlite::Result<bool> {
    let select = "SELECT 1 FROM files WHERE repository = ?1 AND name > ?2 AND name < ?3";
    connection.prepare_cached(select)?.exists([
        repository,
        &format!("{directory}/"),
        &format!("{directory}0"),
    ])
}

// === impl Entry ===

impl Entry {
    /// Where the page after this entry of `directory` begins.
    pub(crate) fn cursor(&self, directory: &str) -> Cursor {
        match self {
            // `0` is the byte after the slash, so this sorts after everything below the subdirectory.
            Self::Directory(name) => Cursor { name: format!("{directory}{name}0"), tag: String::new() },
            Self::File(file) => Cursor::file(file),
        }
    }
}
