//! Converts errors of the database to those of the registry.

use std::sync::{Arc, OnceLock};

use crate::Error;
use crate::catalog::sql;
use crate::outage::{describe, find};

/// Why a statement or a change failed.
#[derive(Debug)]
pub(super) enum Fault {
    /// The change is not allowed.
    Refused(Error),
    Database(sql::Error),
}

/// Remembers that the database has reported corrupt data. A probe would not find that: it reads only a few pages.
#[derive(Clone, Default)]
pub(super) struct Corruption(Arc<OnceLock<String>>);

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

// === impl Corruption ===

impl Corruption {
    pub(super) fn note(&self, error: &Error) {
        if find::<Arc<sql::Error>>(error).is_some_and(|error| error.is_corruption()) {
            self.0.get_or_init(|| describe(error));
        }
    }

    pub(super) fn first(&self) -> Option<String> {
        self.0.get().cloned()
    }
}
