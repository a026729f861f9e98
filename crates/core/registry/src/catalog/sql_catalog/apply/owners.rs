//! Ownership, and the check that prevents former owners from writing.

use gossamer_events::{Holding, Origin, Owner, Ownership, SubscriberName, owner_key};
use gossamer_oci::RepositoryName;
use time::{Duration, OffsetDateTime};

use crate::Error;
use crate::catalog::Stamp;
use crate::catalog::column::{microseconds, signed, unsigned};
use crate::catalog::fault::Fault;
use crate::catalog::sql::{self, Connection, Optional, params};
use crate::catalog::sql_catalog::read;

/// How long the receipt of an instance that owns nothing is kept. Whatever it comes to own, it compares anyway.
const RECEIPTS_KEPT: Duration = Duration::days(7);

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
    let (subscriber, key) = (holding.subscriber.as_str(), &holding.key);
    let sql = "INSERT INTO owners (subscriber, key, owner, fence) VALUES (?1, ?2, ?3, ?4)
        ON CONFLICT (subscriber, key) DO UPDATE SET owner = excluded.owner, fence = excluded.fence";
    connection.prepare_cached(sql)?.execute(params![subscriber, key, owner.to_string(), signed(fence)])?;
    Ok(Ownership { holding: holding.clone(), owner, fence })
}

pub(super) fn keep_receipt(
    connection: &Connection,
    (subscriber, instance): (&SubscriberName, Owner),
    receipt: u64,
    at: OffsetDateTime,
) -> sql::Result<()> {
    let (subscriber, instance) = (subscriber.as_str(), instance.to_string());
    let row = params![subscriber, instance, signed(receipt), microseconds(at)];
    let sql = "UPDATE receipts SET receipt = CASE WHEN receipt < ?3 THEN ?3 ELSE receipt END, at = ?4,
            covered = CASE WHEN covered = receipt AND receipt < ?3 THEN ?3 ELSE covered END
        WHERE subscriber = ?1 AND instance = ?2";
    if connection.prepare_cached(sql)?.execute(row)? > 0 {
        return Ok(());
    }
    let sql = "DELETE FROM receipts WHERE subscriber = ?1 AND at < ?2 AND (first IS NULL OR reported IS NULL)
        AND instance NOT IN (SELECT owner FROM owners WHERE subscriber = ?1)";
    connection.prepare_cached(sql)?.execute(params![subscriber, microseconds(at - RECEIPTS_KEPT)])?;
    let sql = "INSERT INTO receipts (subscriber, instance, receipt, covered, at) VALUES (?1, ?2, ?3, ?3, ?4)";
    connection.prepare_cached(sql)?.execute(row).map(drop)
}
