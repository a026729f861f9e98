//! Queries for the manifests that commits of files have replaced, and that are still there: a rule of the configuration
//! has kept them, or their attachments have, or an earlier release has left them.

use gossamer_oci::{Digest, RepositoryName};
use time::OffsetDateTime;

use super::{cascade, repository_id};
use crate::catalog::column::{microseconds, parsed};
use crate::catalog::sql::{self, Connection, params};
use crate::retention::Removal;
use crate::retention::cascade::Occasion;

/// Selects those of the repository ?1 that were replaced before ?2, and not pushed since.
const REPLACED: &str = "SELECT p.digest FROM replaced p WHERE p.repository = ?1 AND p.at < ?2
    AND p.pushed = (SELECT m.pushed FROM manifests m WHERE m.repository = ?1 AND m.digest = p.digest)";

/// Those that can be removed, with all that goes with them.
pub(in crate::catalog::sql_catalog) fn replaced(
    connection: &Connection,
    repository: &RepositoryName,
    before: OffsetDateTime,
) -> sql::Result<Vec<Removal>> {
    let Some(id) = repository_id(connection, repository)? else { return Ok(Vec::new()) };
    let roots: Vec<Digest> = connection
        .prepare_cached(&format!("{REPLACED} ORDER BY p.digest"))?
        .query_map([id, microseconds(before)], |row| parsed(row, "digest"))?
        .collect::<sql::Result<_>>()?;
    Ok(Removal::of_replaced(repository, &cascade(connection, (repository, id), &roots, Occasion::Replaced)?))
}

pub(in crate::catalog::sql_catalog) fn is_replaced(
    connection: &Connection,
    repository: i64,
    digest: &Digest,
    before: OffsetDateTime,
) -> sql::Result<bool> {
    let sql = format!("{REPLACED} AND p.digest = ?3");
    connection.prepare_cached(&sql)?.exists(params![repository, microseconds(before), digest.to_string()])
}
