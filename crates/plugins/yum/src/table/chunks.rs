//! Chunks: packages that are compressed together, and how they are maintained.

use rusqlite::{Connection, OptionalExtension as _, Row, params};

use crate::elements::{Codec, Member, Packed};
use crate::repository::Repository;

/// A chunk with this many bytes of elements is full: about twenty to a hundred packages, which take about ten
/// milliseconds to compress. Larger chunks would hardly compress better, as gzip looks back only 32 KiB.
const FULL_BYTES: i64 = 256 * 1024;

/// A chunk at one of its versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ChunkVersion {
    chunk: i64,
    version: i64,
}

/// An index to find chunks with room without looking at the full ones.
pub(super) fn index() -> String {
    format!(
        "CREATE INDEX IF NOT EXISTS chunks_with_room ON chunks (repository, bytes) WHERE bytes < {FULL_BYTES}"
    )
}

/// A chunk of the repository with room for another package: the fullest of them, so that few chunks change.
pub(super) fn with_room(connection: &Connection, repository: &Repository) -> rusqlite::Result<i64> {
    let select = format!(
        "SELECT chunk FROM chunks WHERE repository = ?1 AND bytes < {FULL_BYTES} ORDER BY bytes DESC LIMIT 1"
    );
    let found = connection.prepare_cached(&select)?.query_row([repository.as_str()], |row| row.get(0));
    if let Some(chunk) = found.optional()? {
        return Ok(chunk);
    }
    // The random version keeps the compression of a deleted chunk with the same number from being taken for this one.
    let insert = "INSERT INTO chunks (repository, bytes, version) VALUES (?1, 0, abs(random() / 2))";
    connection.prepare_cached(insert)?.execute([repository.as_str()])?;
    Ok(connection.last_insert_rowid())
}

pub(super) fn grew(connection: &Connection, chunk: i64, bytes: i64) -> rusqlite::Result<()> {
    let update = "UPDATE chunks SET bytes = bytes + ?2, version = version + 1 WHERE chunk = ?1";
    connection.prepare_cached(update)?.execute([chunk, bytes]).map(drop)
}

/// Deletes the chunk if it has no packages left.
pub(super) fn shrank(connection: &Connection, chunk: i64, bytes: i64) -> rusqlite::Result<()> {
    grew(connection, chunk, -bytes)?;
    let delete =
        "DELETE FROM chunks WHERE chunk = ?1 AND NOT EXISTS (SELECT 1 FROM packages WHERE chunk = ?1)";
    connection.prepare_cached(delete)?.execute([chunk]).map(drop)
}

/// Chunks that have changed since they were compressed, or were compressed with another codec.
pub(crate) fn stale(
    connection: &Connection,
    repository: &Repository,
    codec: Codec,
) -> rusqlite::Result<Vec<ChunkVersion>> {
    let select = "SELECT chunk, chunks.version FROM chunks LEFT JOIN members USING (chunk)
        WHERE repository = ?1 AND (members.version IS NOT chunks.version OR members.codec IS NOT ?2)";
    let read = |row: &Row<'_>| Ok(ChunkVersion { chunk: row.get(0)?, version: row.get(1)? });
    connection.prepare_cached(select)?.query_map([repository.as_str(), codec.extension()], read)?.collect()
}

/// The elements in a chunk, in the order in which they were added.
pub(crate) fn elements(connection: &Connection, chunk: ChunkVersion) -> rusqlite::Result<Vec<Packed>> {
    let select = "SELECT bytes, primaries, filelists, others FROM packages JOIN elements USING (package)
        WHERE chunk = ?1 ORDER BY package";
    let read = |row: &Row<'_>| {
        Ok(Packed { bytes: row.get(0)?, primary: row.get(1)?, filelists: row.get(2)?, other: row.get(3)? })
    };
    connection.prepare_cached(select)?.query_map([chunk.chunk], read)?.collect()
}

/// Stores the compressed form of a chunk that still exists. If the chunk has changed in the meantime, it stays stale.
pub(crate) fn put_member(
    connection: &Connection,
    ChunkVersion { chunk, version }: ChunkVersion,
    member: &Member,
) -> rusqlite::Result<()> {
    let Member { codec, packages, primary, filelists, other } = member;
    let put = "INSERT OR REPLACE INTO members (chunk, version, codec, packages, primaries, filelists, others)
        SELECT chunk, ?2, ?3, ?4, ?5, ?6, ?7 FROM chunks WHERE chunk = ?1";
    let row = params![chunk, version, codec.extension(), packages.cast_signed(), primary, filelists, other];
    connection.prepare_cached(put)?.execute(row).map(drop)
}

/// The total number of packages in the compressed chunks.
pub(crate) fn count(connection: &Connection, repository: &Repository) -> rusqlite::Result<u64> {
    let select =
        "SELECT coalesce(sum(packages), 0) FROM chunks JOIN members USING (chunk) WHERE repository = ?1";
    let count: i64 = connection.prepare_cached(select)?.query_row([repository.as_str()], |row| row.get(0))?;
    Ok(count.cast_unsigned())
}

/// Passes every compressed chunk to `take`, as parts of the three lists, until it has enough.
pub(crate) fn walk(
    connection: &Connection,
    repository: &Repository,
    mut take: impl FnMut([Vec<u8>; 3]) -> bool,
) -> rusqlite::Result<()> {
    let select = "SELECT primaries, filelists, others FROM chunks JOIN members USING (chunk)
        WHERE repository = ?1 ORDER BY chunk";
    let mut statement = connection.prepare_cached(select)?;
    let mut rows = statement.query([repository.as_str()])?;
    while let Some(row) = rows.next()? {
        if !take([row.get(0)?, row.get(1)?, row.get(2)?]) {
            break;
        }
    }
    Ok(())
}
