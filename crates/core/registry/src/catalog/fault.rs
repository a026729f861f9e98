//! Converts errors of the database to those of the registry.

use std::sync::Arc;

use crate::Error;
use crate::catalog::sql;

/// Why a statement or a change failed.
#[derive(Debug)]
pub(super) enum Fault {
    /// The change is not allowed.
    Refused(Error),
    Database(sql::Error),
}

// === impl Fault ===

impl From<Error> for Fault {
    fn from(error: Error) -> Self {
        Self::Refused(error)
    }
}

impl From<sql::Error> for Fault {
    fn from(error: sql::Error) -> Self {
        Self::Database(error)
    }
}

impl From<Fault> for Error {
    fn from(fault: Fault) -> Self {
        match fault {
            Fault::Refused(error) => error,
            Fault::Database(error) => Arc::new(error).shared(),
        }
    }
}
