//! Notes when each part has last got a file of a package, and refuses a write whose checks have missed one.

use std::collections::BTreeSet;

use gossamer_events::owner_key;
use gossamer_keep::rivals::NoRival;
use gossamer_oci::RepositoryName;
use gossamer_oci::files::Package;

use crate::Error;
use crate::catalog::column::{parsed, signed};
use crate::catalog::fault::Fault;
use crate::catalog::sql::{Batch, Connection, params};
use crate::released::Holder;

/// Call it once the change has appended its events. `packages` are those that it has given a file in the part.
pub(super) fn confirm(
    connection: &Connection,
    part: &RepositoryName,
    packages: &BTreeSet<Package>,
    condition: Option<&NoRival>,
) -> Result<(), Fault> {
    let request = condition.and_then(|condition| condition.request).map_or(-1, i64::from);
    let mut batch = Batch::<Vec<(&Package, RepositoryName)>>::default();
    for package in packages {
        let name = package.as_str().as_bytes();
        if let Some(condition) = condition {
            let sql = "SELECT part FROM arrivals WHERE package = ?1 AND sequence > ?2
                AND (part <> ?3 OR request <> ?4 OR of_other > ?2)";
            batch.query(
                sql,
                params![name, signed(condition.since), part.as_str(), request],
                move |later, row| {
                    later.push((package, parsed(row, "part")?));
                    Ok(())
                },
            );
        }
        let sql = "INSERT INTO arrivals (package, part, sequence, request) VALUES (?1, ?2, (SELECT head FROM log), ?3)
            ON CONFLICT (package, part) DO UPDATE SET sequence = excluded.sequence, request = excluded.request,
                of_other = CASE WHEN arrivals.request = excluded.request THEN arrivals.of_other ELSE arrivals.sequence END";
        batch.execute(sql, params![name, part.as_str(), request]);
    }
    let later = batch.run(connection)?;
    let is_rival =
        |other: &RepositoryName| condition.is_some_and(|condition| is_rival(condition, part, other));
    match later.into_iter().find(|(_, other)| is_rival(other)) {
        Some((package, _)) => Err(Error::Rival(package.as_str().to_owned()).into()),
        None => Ok(()),
    }
}

fn is_rival(condition: &NoRival, part: &RepositoryName, other: &RepositoryName) -> bool {
    if [part, other].into_iter().all(|it| Holder::of(it) == Some(Holder::Fetched)) {
        return false;
    }
    if part == other {
        return condition.request.is_some();
    }
    owner_key(other) == owner_key(part) || condition.repositories.contains(owner_key(other))
}
