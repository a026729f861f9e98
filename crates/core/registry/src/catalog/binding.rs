//! What ties a catalog to its store and to its mesh.

use super::sql::{Connection, Result, params};

/// The single row of the table `binding`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Binding {
    /// This catalog, as the marker of its store names it.
    pub(crate) id: String,
    /// The first catalog of this registry. It stays the same when the registry is moved or restored.
    pub(crate) origin: String,
    /// Whether a store has been given the marker.
    pub(crate) marked: bool,
    /// Empty until a mesh claims the catalog; `None` if it was created before catalogs recorded their mesh.
    pub(crate) mesh: Option<String>,
}

/// Runs once, when a catalog is created.
pub(super) const UNCLAIMED: &str = "UPDATE binding SET mesh = ''";

// === impl Binding ===

impl Binding {
    pub(crate) fn of(connection: &Connection) -> Result<Self> {
        connection.query_row("SELECT id, origin, marked, mesh FROM binding", params![], |row| {
            let mesh = row.get_ref("mesh")?.as_str_or_null()?.map(str::to_owned);
            let marked = row.get::<i64>("marked")? != 0;
            Ok(Self { id: row.get("id")?, origin: row.get("origin")?, marked, mesh })
        })
    }

    /// Changes the row under the writers' lock, durably.
    pub(crate) fn update<T>(connection: &Connection, change: impl FnOnce(&mut Self) -> T) -> Result<T> {
        connection.transaction(|| {
            let mut binding = Self::of(connection)?;
            let result = change(&mut binding);
            let Self { id, origin, marked, mesh } = binding;
            connection
                .prepare_cached("UPDATE binding SET id = ?1, origin = ?2, marked = ?3, mesh = ?4")?
                .execute(params![id, origin, i64::from(marked), mesh])?;
            Ok(result)
        })
    }
}
