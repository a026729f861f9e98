//! Ownership, and the check that prevents former owners from writing.

use gossamer_events::{Holding, Origin, Owner, Ownership, owner_key};
use gossamer_oci::RepositoryName;

use crate::Error;
use crate::catalog::Stamp;
use crate::catalog::sql::{self, Connection, Optional, params};
use crate::catalog::sql_catalog::column::{signed, unsigned};
use crate::catalog::sql_catalog::fault::Fault;
use crate::catalog::sql_catalog::read;

/// Refuses a plugin's write if its fence is not the repository's current one.
pub(super) fn check(
    connection: &Connection,
    repository: &RepositoryName,
    stamp: &Stamp,
) -> Result<(), Fault> {
    let (Origin::Plugin { name }, Some(fence)) = (&stamp.author.origin, stamp.author.fence) else {
        return Ok(());
    };
    let present = connection
        .prepare_cached("SELECT fence FROM owners WHERE subscriber = ?1 AND key = ?2")?
        .query_row([name.as_str(), owner_key(repository)], |row| unsigned(row, "fence"))
        .optional()?
        .unwrap_or_default();
    if present == fence {
        return Ok(());
    }
    Err(Error::Fenced { repository: repository.clone(), fence, present }.into())
}

/// Changes the owner if `fence` is the current one; returns the resulting owner.
pub(super) fn claim(
    connection: &Connection,
    holding: &Holding,
    owner: Owner,
    fence: u64,
) -> sql::Result<Ownership> {
    let present = read::owner(connection, holding)?;
    if let Some(present) = present.filter(|present| present.fence != fence) {
        return Ok(present);
    }
    let fence = fence.saturating_add(1);
    let sql = "INSERT INTO owners (subscriber, key, owner, fence) VALUES (?1, ?2, ?3, ?4)
        ON CONFLICT (subscriber, key) DO UPDATE SET owner = excluded.owner, fence = excluded.fence";
    let (subscriber, key) = (holding.subscriber.as_str(), &holding.key);
    connection.prepare_cached(sql)?.execute(params![subscriber, key, owner.to_string(), signed(fence)])?;
    Ok(Ownership { holding: holding.clone(), owner, fence })
}
