//! The migration that takes the lines of an accounts file out of the records of users. Only an upgrade still reads them.

use serde_json::{Map, Value, json};

use super::sql::{self, Connection, params};

/// The kind of the rows in `resources` that have a line as it was when the catalog took its user over.
pub const ACCOUNT_LINE: &str = "account-line";

pub(super) fn migrate(connection: &Connection) -> sql::Result<()> {
    for row in super::resources::read(connection)?.into_iter().filter(|row| row.kind == "user") {
        // An unreadable record keeps its user disabled.
        let Ok(mut record) = serde_json::from_str::<Map<String, Value>>(&row.record) else { continue };
        let Some(line) = record.remove("line") else { continue };
        let sql = "UPDATE resources SET record = ?2 WHERE kind = 'user' AND name = ?1";
        connection.prepare_cached(sql)?.execute(params![row.name, json!(record).to_string()])?;
        if !line.is_null() {
            let sql = "INSERT INTO resources (kind, name, revision, record)
                SELECT CAST(?2 AS TEXT), name, revision, CAST(?3 AS TEXT) FROM resources WHERE kind = 'user' AND name = ?1";
            connection.prepare_cached(sql)?.execute(params![row.name, ACCOUNT_LINE, line.to_string()])?;
        }
    }
    Ok(())
}
