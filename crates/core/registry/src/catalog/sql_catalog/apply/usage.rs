//! Usage of each repository, counted as it changes.

use gossamer_oci::RepositoryName;

use crate::catalog::column::signed;
use crate::catalog::sql::{self, Batch, Connection, params};
use crate::catalog::sql_catalog::read;
use crate::quota::Usage;

/// How much a repository's usage increases or decreases.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Growth {
    pub(super) bytes: i64,
    pub(super) manifests: i64,
    pub(super) tags: i64,
}

impl Growth {
    /// Records that the usage of the repository with this row has changed.
    pub(super) fn record(self, writes: &mut Batch<'_>, repository: i64) {
        if self != Self::default() {
            let sql =
                "UPDATE repositories SET bytes = bytes + ?2, manifests = manifests + ?3, tags = tags + ?4
                WHERE id = ?1";
            writes.execute(sql, [repository, self.bytes, self.manifests, self.tags]);
        }
    }
}

/// Like [`Growth::record`], at once.
pub(super) fn grow(connection: &Connection, repository: i64, growth: Growth) -> sql::Result<()> {
    let mut writes = Batch::default();
    growth.record(&mut writes, repository);
    writes.run(connection)
}

/// Records that the repository has dropped a blob with this digest, and returns its size.
pub(super) fn subtract_blob(
    connection: &Connection,
    repository: &RepositoryName,
    digest: &str,
) -> sql::Result<i64> {
    let sql =
        "UPDATE repositories SET bytes = bytes - (SELECT size FROM blobs WHERE digest = ?2) WHERE name = ?1
        RETURNING (SELECT size FROM blobs WHERE digest = ?2) AS size";
    connection.query_row(sql, [repository.as_str(), digest], |row| row.get("size"))
}

/// The usage that a quota limits. It is summed the first time, and triggers count it from then on.
pub(in crate::catalog::sql_catalog) fn total(
    connection: &Connection,
    below: Option<&RepositoryName>,
) -> sql::Result<Usage> {
    if let Some(counted) = read::counted_usage(connection, below)? {
        return Ok(counted);
    }
    let usage = read::summed_usage(connection, below)?;
    let [bytes, manifests, tags] = [usage.bytes, usage.manifests, usage.tags].map(signed);
    let sql = "INSERT INTO totals (prefix, bytes, manifests, tags) VALUES (?1, ?2, ?3, ?4)";
    connection.prepare_cached(sql)?.execute(params![read::prefix(below), bytes, manifests, tags])?;
    Ok(usage)
}
