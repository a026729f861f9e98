//! Garbage collection, within the transaction in which it is decided.

use gossamer_oci::{Digest, RepositoryName};
use time::{Duration, OffsetDateTime};

use super::deletion::Deletion;
use super::{Effects, blobs};
use crate::catalog::column::{microseconds, signed};
use crate::catalog::fault::Fault;
use crate::catalog::sql::{self, Connection, Optional, params};
use crate::catalog::sql_catalog::read;
use crate::catalog::{Applied, CollectionChange, Expire, Expiry, Horizon, OrphanRow, Slice, Stamp};
use crate::retention::cascade::Occasion;
use crate::retention::{Item, Removal};

/// How long a removed object must not be linked: longer than any push takes between writing its object and its row.
const REMOVED_FOR: Duration = Duration::DAY;

/// Planning again reads the whole repository. Removing this fraction of it takes about as long, so a busy repository
/// does not spend the writer's time on plans alone.
const REPLANNED_SLICES_MAX: usize = 64;

/// Who asks for a named lease, and for how long.
pub(super) struct LeaseTerms<'a> {
    pub(super) name: &'a str,
    pub(super) holder: &'a str,
    pub(super) ttl: Duration,
    /// How long ago the lease must have expired if somebody else held it.
    pub(super) expired_for: Duration,
}

/// Counts the rows that the change affects.
pub(super) fn apply(
    connection: &Connection,
    effects: &mut Effects,
    change: &CollectionChange,
) -> Result<Applied, Fault> {
    let count = match change {
        CollectionChange::Replaced(slice) => return replaced(connection, effects, slice),
        CollectionChange::Expire(change) => return expire(connection, effects, change),
        CollectionChange::Unreferenced(slice) => return unreferenced(connection, effects, slice),
        CollectionChange::Orphans(rows) => rows
            .iter()
            .map(|(location, row)| put_orphan(connection, location, *row))
            .sum::<sql::Result<usize>>()?,
        CollectionChange::Confirm { amounts } => {
            connection.execute("DELETE FROM confirmations")?;
            let [tags, manifests, blobs] = [amounts.tags, amounts.manifests, amounts.blobs].map(signed);
            let sql = "INSERT INTO confirmations (rules, tags, manifests, blobs) VALUES ('', ?1, ?2, ?3)";
            connection.prepare_cached(sql)?.execute(params![tags, manifests, blobs])?
        }
        CollectionChange::Recovered { digest, location, at } => {
            let sql = "UPDATE blobs SET location = ?2, damaged = NULL, scrubbed = ?3
                WHERE digest = ?1 AND damaged IS NOT NULL AND NOT EXISTS (SELECT 1 FROM removals WHERE object = ?2)";
            connection.prepare_cached(sql)?.execute(params![
                digest.to_string(),
                location.as_deref(),
                microseconds(*at)
            ])?
        }
    };
    Ok(Applied { count: count as u64, ..Applied::default() })
}

fn put_orphan(connection: &Connection, location: &str, row: Option<OrphanRow>) -> sql::Result<usize> {
    let Some(OrphanRow { modified, found }) = row else {
        return connection.prepare_cached("DELETE FROM orphans WHERE location = ?1")?.execute([location]);
    };
    let sql = "INSERT INTO orphans (location, modified, found) VALUES (?1, ?2, ?3)
        ON CONFLICT (location) DO UPDATE SET modified = excluded.modified, found = excluded.found";
    connection.prepare_cached(sql)?.execute(params![location, modified, microseconds(found)])
}

/// Removes some tags and manifests that the repository's rule does not keep in its current state.
fn expire(connection: &Connection, effects: &mut Effects, change: &Expire) -> Result<Applied, Fault> {
    let Expire { repository, expiry, rules, stamp } = change;
    let current = if read::fingerprint(connection, repository)? == Some(expiry.fingerprint) {
        Some(expiry.clone())
    } else {
        // Within the transaction, or steady pushes would outdate every plan.
        read::expiry(connection, repository, rules, stamp.at, REPLANNED_SLICES_MAX)?
    };
    let Some(Expiry { slices, done, .. }) = current else { return Ok(Applied::default()) };
    let removals = slices.get(done).cloned().unwrap_or_default();
    let stamp = &Stamp { clean_up: Some(stamp.at), ..stamp.clone() };
    let applied = remove(connection, effects, repository, removals, stamp)?;
    let done = done + 1;
    let fingerprint = read::fingerprint(connection, repository)?.filter(|_| done < slices.len());
    Ok(Applied { expiry: fingerprint.map(|fingerprint| Expiry { fingerprint, slices, done }), ..applied })
}

fn replaced(connection: &Connection, effects: &mut Effects, slice: &Slice) -> Result<Applied, Fault> {
    let Slice { repository, digests, policy, stamp } = slice;
    let Some(deletion) = Deletion::of(connection, repository, stamp)? else { return Ok(Applied::default()) };
    let before = policy.before(stamp.at);
    let mut roots = Vec::new();
    for digest in digests {
        if read::is_replaced(connection, deletion.recorder.id, digest, before)? {
            roots.push(*digest);
        }
    }
    let cascade = deletion.plan(&roots, Occasion::Replaced)?;
    let applied = deletion.carry_out(effects, &cascade, Occasion::Replaced)?;
    Ok(Applied { removals: Removal::of_replaced(repository, &cascade), ..applied })
}

fn unreferenced(connection: &Connection, effects: &mut Effects, slice: &Slice) -> Result<Applied, Fault> {
    let Slice { repository, digests, policy, stamp } = slice;
    let inventory = read::inventory_of_blobs(connection, repository, digests)?;
    let removals = inventory.map(|inventory| policy.plan(&inventory, stamp.at)).unwrap_or_default();
    remove(connection, effects, repository, removals, stamp)
}

/// Also removes, and returns, the blobs that the manifests leave.
fn remove(
    connection: &Connection,
    effects: &mut Effects,
    repository: &RepositoryName,
    mut removals: Vec<Removal>,
    stamp: &Stamp,
) -> Result<Applied, Fault> {
    let Some(deletion) = Deletion::of(connection, repository, stamp)? else { return Ok(Applied::default()) };
    let mut sequence = None;
    let mut manifests = Vec::new();
    for Removal { item, .. } in &removals {
        match item {
            Item::Tag(tag) => sequence = deletion.untag(effects, tag)?.0.sequence,
            Item::Manifest(digest) => manifests.push(*digest),
            Item::Blob(digest) => drop(blobs::unlink(connection, effects, (repository, digest), stamp.at)?),
        }
    }
    // Events come in the opposite order.
    manifests.reverse();
    let cascade = deletion.plan(&manifests, Occasion::Planned)?;
    let sequence = deletion.carry_out(effects, &cascade, Occasion::Planned)?.sequence.or(sequence);
    removals.extend(cascade.blobs.iter().map(|(blob, ..)| Removal::of_blob(repository, *blob)));
    Ok(Applied { sequence, removals, ..Applied::default() })
}

/// Forgets those of the blobs that can leave the store.
pub(super) fn forget(
    connection: &Connection,
    digests: &[Digest],
    horizon: Horizon,
) -> Result<Applied, Fault> {
    let sql = format!("DELETE FROM blobs WHERE digest = ?1 AND {} RETURNING size, location", read::UNHELD);
    let delete = connection.prepare_cached(&sql)?;
    let [touched, upkeep, deleted] = horizon.microseconds();
    let mut forgotten = Vec::new();
    for digest in digests {
        let found =
            delete.query_row(params![digest.to_string(), touched, upkeep, deleted], read::stored_blob);
        forgotten.extend(found.optional()?.map(|stored| (*digest, stored)));
    }
    Ok(Applied { forgotten, ..Applied::default() })
}

/// Deletes the content of those manifests that no repository and no event refers to.
pub(super) fn forget_contents<'d>(
    connection: &Connection,
    digests: impl IntoIterator<Item = &'d Digest>,
) -> Result<Applied, Fault> {
    let sql = format!("DELETE FROM contents WHERE digest = ?1 AND {}", read::UNREFERENCED);
    let delete = connection.prepare_cached(&sql)?;
    for digest in digests {
        delete.execute([digest.to_string()])?;
    }
    Ok(Applied::default())
}

/// Prevents the object from being linked; counts it unless something needs it.
pub(super) fn forget_object(
    connection: &Connection,
    object: &str,
    at: OffsetDateTime,
) -> Result<Applied, Fault> {
    let sql = "DELETE FROM removals WHERE at < ?1";
    connection.prepare_cached(sql)?.execute([microseconds(at - REMOVED_FOR)])?;
    if read::is_needed(connection, object)? {
        return Ok(Applied::default());
    }
    let sql = "INSERT INTO removals (object, at) VALUES (?1, ?2) ON CONFLICT DO NOTHING";
    connection.prepare_cached(sql)?.execute(params![object, microseconds(at)])?;
    Ok(Applied { count: 1, ..Applied::default() })
}

/// Grants the lease to its current holder, or to anyone once it has expired; counts it if it is granted.
pub(super) fn lease(
    connection: &Connection,
    name: &str,
    holder: &str,
    ttl: Duration,
) -> Result<Applied, Fault> {
    let terms = LeaseTerms { name, holder, ttl, expired_for: Duration::ZERO };
    let given = take_lease(connection, &terms, connection.clock()?)?;
    Ok(Applied { count: u64::from(given), ..Applied::default() })
}

/// Grants the lease from `now` on to its current holder, or to anyone if it expired long enough ago. Returns whether it
/// was granted.
pub(super) fn take_lease(connection: &Connection, terms: &LeaseTerms<'_>, now: i64) -> sql::Result<bool> {
    let LeaseTerms { name, holder, ttl, expired_for } = *terms;
    let micros = |duration: Duration| i64::try_from(duration.whole_microseconds()).unwrap_or(i64::MAX);
    let until = now.saturating_add(micros(ttl));
    let before = now.saturating_sub(micros(expired_for));
    let sql = "INSERT INTO leases (name, holder, until) VALUES (?1, ?2, ?3)
        ON CONFLICT (name) DO UPDATE SET holder = excluded.holder, until = excluded.until
        WHERE leases.holder = excluded.holder OR leases.until < ?4";
    Ok(connection.prepare_cached(sql)?.execute(params![name, holder, until, before])? > 0)
}
