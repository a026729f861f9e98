//! Whether a catalog is the registry's current one: keeps cores from one that was moved away or is incomplete.

use super::sql::{Connection, Result, params};
use crate::Error;

/// The meaning of the column `residence` of the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum RelocationState {
    Here,
    /// The registry is being moved here.
    Arriving,
    /// The registry was moved to this place.
    Left(String),
}

/// The value of the column while a registry is being moved here.
const ARRIVING: &str = "arriving";

/// The prefix of the place that the registry was moved to.
const LEFT: &str = "left for ";

// === impl RelocationState ===

impl RelocationState {
    pub(crate) fn of(connection: &Connection) -> Result<Self> {
        connection.query_row("SELECT residence FROM log", params![], |row| {
            let text = row.get_ref("residence")?.as_str_or_null()?;
            Ok(text.map_or(Self::Here, |text| {
                text.strip_prefix(LEFT).map_or(Self::Arriving, |place| Self::Left(place.to_owned()))
            }))
        })
    }

    pub(crate) fn write(&self, connection: &Connection) -> Result<()> {
        let text = match self {
            Self::Here => None,
            Self::Arriving => Some(ARRIVING.to_owned()),
            Self::Left(place) => Some(format!("{LEFT}{place}")),
        };
        connection.prepare_cached("UPDATE log SET residence = ?1")?.execute(params![text]).map(drop)
    }

    /// # Errors
    /// Why no core may use the catalog.
    pub(crate) fn check(&self) -> std::result::Result<(), Error> {
        match self {
            Self::Here => Ok(()),
            Self::Arriving => Err(Error::Arriving),
            Self::Left(place) => Err(Error::Moved(place.clone())),
        }
    }
}
