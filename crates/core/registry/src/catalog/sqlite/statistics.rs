//! Tells SQLite's planner that repositories are large.
//!
//! Without statistics it expects ten rows for each repository, and reads them all rather than use a second index. Then
//! deleting a manifest reads every tag of its repository. Cascading deletes cannot name an index, and measured statistics
//! would be those of the day on which they were taken. So these are fixed. They change no result, and are no part of
//! the format.

use rusqlite::Connection;

/// For each index: its rows, and the rows that share a value of its first column, of its first two, and so on.
const ROWS: &str = "VALUES
    ('deleted_manifests', 'deleted_manifests', '1000000 10000 1'),
    ('deleted_manifests', 'deleted_manifests_by_digest', '1000000 2'),
    ('deleted_manifests', 'deleted_manifests_by_subject', '1000000 2 2'),
    ('deleted_manifests', 'deleted_manifests_by_time', '1000000 300000 10'),
    ('deleted_references', 'deleted_references', '1000000 10000 2 1'),
    ('deleted_references', 'deleted_references_by_target', '1000000 4 3'),
    ('deleted_tags', 'deleted_tags', '1000000 10000 1 1'),
    ('deleted_tags', 'deleted_tags_by_subject', '1000000 2 2'),
    ('deleted_tags', 'deleted_tags_by_time', '1000000 300000 10'),
    ('files', 'files', '1000000 10000 1 1'),
    ('files', 'files_by_name', '1000000 10000 1 1 1'),
    ('files', 'files_by_package', '1000000 10000 10 1 1 1 1'),
    ('manifests', 'manifests', '1000000 10000 1'),
    ('manifests', 'manifests_by_digest', '1000000 2'),
    ('manifests', 'manifests_by_sequence', '1000000 10000 1'),
    ('referrers', 'referrers', '1000000 10000 2 1'),
    ('referrers', 'referrers_by_digest', '1000000 10000 1'),
    ('tags', 'tags', '1000000 10000 1'),
    ('tags', 'tags_by_digest', '1000000 10000 1'),
    ('tags', 'tags_by_sequence', '1000000 10000 1')";

/// Writes the statistics, unless they are there.
pub(super) fn ensure(connection: &mut Connection) -> rusqlite::Result<()> {
    if connection.table_exists(None, "sqlite_stat1")?
        && !connection.prepare(&format!("{ROWS} EXCEPT SELECT * FROM sqlite_stat1"))?.exists([])?
    {
        return Ok(());
    }
    let transaction = connection.transaction()?;
    // The first ANALYZE creates the table, and the second reads it.
    transaction.execute_batch(&format!(
        "ANALYZE sqlite_schema; DELETE FROM sqlite_stat1; INSERT INTO sqlite_stat1 {ROWS}; ANALYZE sqlite_schema"
    ))?;
    transaction.commit()
}
