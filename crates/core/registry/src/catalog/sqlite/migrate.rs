//! Migrates a catalog of any older version to the current one.

use rusqlite::Connection;
use tracing::warn;

use super::{SqliteConnection, statistics};
use crate::Error;
use crate::catalog::fault::Fault;
use crate::catalog::{account_lines, binding, released, safe_defaults, sql};

/// The migration from each version to the next. Append only; never edit a released one.
const STEPS: [&str; 24] = [
    include_str!("schema.sql"),
    include_str!("log_id.sql"),
    include_str!("events.sql"),
    include_str!("collection.sql"),
    include_str!("../residence.sql"),
    include_str!("usage.sql"),
    include_str!("../contents.sql"),
    include_str!("../binding.sql"),
    include_str!("deletion.sql"),
    include_str!("timelines.sql"),
    include_str!("files.sql"),
    include_str!("credentials.sql"),
    include_str!("backlogs.sql"),
    include_str!("activity.sql"),
    include_str!("event_details.sql"),
    include_str!("resources.sql"),
    include_str!("../verdicts.sql"),
    include_str!("identities.sql"),
    include_str!("deleted.sql"),
    include_str!("released.sql"),
    include_str!("../ended_teams.sql"),
    include_str!("older_cores.sql"),
    include_str!("duplicates_and_arrivals.sql"),
    include_str!("../deleted_names.sql"),
];

/// The step after which the table `released` is filled, which takes more than SQL.
const RELEASED: i64 = 20;
/// The step with which the switches of the safe defaults end.
const SAFE_DEFAULTS: i64 = 21;
/// The step with which the accounts file ends.
const ACCOUNT_LINES: i64 = 22;

/// The version that this program requires.
pub(in crate::catalog) const KNOWN: i64 = STEPS.len() as i64;

/// Applies the missing migrations, each in a transaction that also records the resulting version.
pub(in crate::catalog) fn migrate(catalog: &mut SqliteConnection) -> Result<(), Error> {
    let is_new = version(&catalog.connection)? == 0;
    migrate_to(catalog, KNOWN)?;
    let connection = &mut catalog.connection;
    if is_new {
        connection.execute_batch(binding::UNCLAIMED).map_err(sql::Error::from)?;
    }
    // Not an error, so that a core starts on a full disk.
    if let Err(error) = statistics::ensure(connection) {
        warn!(%error, "Cannot prepare the catalog for large repositories; deletes are slow until the next start");
    }
    Ok(())
}

/// Applies the missing migrations up to the version `last`.
pub(in crate::catalog) fn migrate_to(catalog: &SqliteConnection, last: i64) -> Result<(), Error> {
    let found = version(&catalog.connection)?;
    if !(0..=KNOWN).contains(&found) {
        return Err(Error::CatalogVersion { found, known: KNOWN });
    }
    for (version, step) in (1..=last).zip(STEPS).filter(|(version, _)| *version > found) {
        take(catalog, version, step).map_err(Fault::from)?;
    }
    Ok(())
}

/// The version of the catalog; 0 if it is empty.
pub(in crate::catalog) fn version(connection: &Connection) -> Result<i64, Error> {
    let found = connection.query_row("PRAGMA user_version", [], |row| row.get(0));
    Ok(found.map_err(sql::Error::from).map_err(Fault::from)?)
}

fn take(catalog: &SqliteConnection, version: i64, step: &str) -> sql::Result<()> {
    let transaction = catalog.connection.unchecked_transaction()?;
    transaction.execute_batch(step)?;
    if version == RELEASED {
        released::fill(catalog)?;
    } else if version == SAFE_DEFAULTS {
        safe_defaults::migrate(catalog)?;
    } else if version == ACCOUNT_LINES {
        account_lines::migrate(catalog)?;
    }
    transaction.pragma_update(None, "user_version", version)?;
    Ok(transaction.commit()?)
}
