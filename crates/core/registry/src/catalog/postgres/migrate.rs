//! Migrates a shared catalog of any older version to the current one; one core at a time does so.

use super::super::sql::{Connection, Result};
use crate::Error;
use crate::catalog::fault::Fault;
use crate::catalog::{account_lines, binding, released, safe_defaults};

/// The migration from each version to the next. Append only; never edit a released one.
const STEPS: [&str; 21] = [
    include_str!("schema.sql"),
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
const RELEASED: i64 = 17;
/// The step with which the switches of the safe defaults end.
const SAFE_DEFAULTS: i64 = 18;
/// The step with which the accounts file ends.
const ACCOUNT_LINES: i64 = 19;

/// A core reads the end of the log and the version of the resources several times in this many seconds.
const WATCH_SECONDS: u8 = 2;

/// The version that this program requires.
pub(in crate::catalog) const KNOWN: i64 = STEPS.len() as i64;

/// Applies the missing migrations in one transaction, and records the resulting version.
pub(in crate::catalog) fn migrate(connection: &Connection) -> std::result::Result<(), Error> {
    if version(connection)? == KNOWN {
        return Ok(());
    }
    connection.begin(true).map_err(Fault::from)?;
    match take(connection) {
        Ok(Ok(())) => Ok(connection.commit(None).map_err(Fault::from)?),
        Ok(Err(refused)) => {
            connection.roll_back().map_err(Fault::from)?;
            Err(refused)
        }
        Err(error) => {
            // The first failure is the one to report.
            let _failed_too = connection.roll_back();
            Err(Fault::from(error).into())
        }
    }
}

/// The version of the catalog; 0 if there is none.
pub(in crate::catalog) fn version(connection: &Connection) -> Result<i64> {
    let sql = "SELECT count(*) FROM pg_class WHERE oid = to_regclass('schema_version')";
    match connection.integer(sql)? {
        0 => Ok(0),
        _ => connection.integer("SELECT coalesce(max(version), 0) FROM schema_version"),
    }
}

fn take(connection: &Connection) -> Result<std::result::Result<(), Error>> {
    // An index over a large catalog takes longer than any write.
    connection.execute("SET LOCAL statement_timeout = 0")?;
    connection.execute("CREATE TABLE IF NOT EXISTS schema_version (version BIGINT NOT NULL)")?;
    let found = connection.integer("SELECT coalesce(max(version), 0) AS version FROM schema_version")?;
    if !(0..=KNOWN).contains(&found) {
        return Ok(Err(Error::CatalogVersion { found, known: KNOWN }));
    }
    if (1..KNOWN).contains(&found) && is_in_use(connection)? {
        return Ok(Err(Error::OlderCore));
    }
    for (version, step) in (1..).zip(STEPS).filter(|(version, _)| *version > found) {
        connection.execute(step)?;
        if version == RELEASED {
            released::fill(connection)?;
        } else if version == SAFE_DEFAULTS {
            safe_defaults::migrate(connection)?;
        } else if version == ACCOUNT_LINES {
            account_lines::migrate(connection)?;
        }
        connection.execute(&format!("INSERT INTO schema_version (version) VALUES ({version})"))?;
    }
    if found == 0 {
        connection.execute(binding::UNCLAIMED)?;
    }
    Ok(Ok(()))
}

/// Whether somebody else keeps reading the catalog. A connection's name and role say nothing, since operators choose them
/// and a pooler shares them. So this locks what every core polls, and looks who comes to wait for it. Another core of this
/// release waits for the writers' lock instead.
fn is_in_use(connection: &Connection) -> Result<bool> {
    let has_resources =
        connection.integer("SELECT count(*) FROM pg_class WHERE oid = to_regclass('resources')")? > 0;
    connection.execute(if has_resources { "LOCK TABLE log, resources" } else { "LOCK TABLE log" })?;
    connection.execute(&format!("DO $$ BEGIN PERFORM pg_sleep({WATCH_SECONDS}); END $$"))?;
    let waiting = "SELECT count(*) FROM pg_locks
        WHERE NOT granted AND mode = 'AccessShareLock' AND relation IN (to_regclass('log'), to_regclass('resources'))
            AND database = (SELECT oid FROM pg_database WHERE datname = current_database())";
    Ok(connection.integer(waiting)? > 0)
}
