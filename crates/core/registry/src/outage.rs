//! Why the database or the bucket cannot serve requests at the moment.

use std::error::Error as StdError;
use std::sync::Arc;
use std::{fmt, io};

use crate::{Cause, Error};

/// A failure of the database or the bucket, after which the same request may succeed. Its text names no host, user or
/// path, so anyone may see it; its source has the details, for operators.
#[derive(Clone, Debug)]
pub struct Outage {
    service: Service,
    reason: Reason,
    is_only_for_writes: bool,
    cause: Arc<dyn StdError + Send + Sync>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Service {
    Database,
    Bucket,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reason {
    Unreachable,
    Unresponsive,
    Tls,
    Denied,
    Missing,
    NoPrimary,
    ReadOnly,
    Blocked,
    Full,
    Overloaded,
    Failing,
    /// Also of files.
    Unowned,
}

// === impl Outage ===

impl Outage {
    pub(crate) fn database(reason: Reason, cause: impl Into<Cause>) -> Self {
        Self { service: Service::Database, reason, is_only_for_writes: false, cause: cause.into().into() }
    }

    pub(crate) fn bucket(reason: Reason, cause: impl Into<Cause>) -> Self {
        Self { service: Service::Bucket, reason, is_only_for_writes: false, cause: cause.into().into() }
    }

    /// The marker of the store no longer names this catalog.
    pub(crate) fn store(cause: Error) -> Self {
        Self::bucket(Reason::Unowned, cause)
    }

    pub(crate) fn only_for_writes(self) -> Self {
        Self { is_only_for_writes: true, ..self }
    }

    pub(crate) fn reason(&self) -> Reason {
        self.reason
    }

    /// Whether only writes fail.
    pub fn spares_reads(&self) -> bool {
        self.is_only_for_writes || matches!(self.reason, Reason::ReadOnly | Reason::Blocked | Reason::Full)
    }

    /// What an operator should do.
    pub fn advice(&self) -> &'static str {
        match (self.service, self.reason) {
            (_, Reason::Unreachable | Reason::Unresponsive) => {
                "Check that the server runs, and that this core reaches it at the configured address."
            }
            (_, Reason::Tls) => "Check the server's certificate and the authorities that this core trusts.",
            (Service::Database, Reason::Denied) => {
                "Check the user, its password and rights, and pg_hba.conf."
            }
            (Service::Bucket, Reason::Denied | Reason::ReadOnly) => {
                "Check the credentials, and that they may read, write, list and delete below the prefix."
            }
            (Service::Database, Reason::Missing) => "Check the name in registry.postgres.url.",
            (Service::Bucket, Reason::Missing) => "Check registry.objects.url and the endpoint.",
            (_, Reason::NoPrimary) => "Start the primary, or promote a standby of registry.postgres.url.",
            (Service::Database, Reason::ReadOnly) => "Turn default_transaction_read_only off.",
            (_, Reason::Blocked) => "Unless a migration is running, end the backend that holds the lock.",
            (_, Reason::Unowned) => {
                "Restart this core, which compares store and catalog and names the remedy."
            }
            (_, Reason::Full) => "Add space, or raise the quota.",
            (_, Reason::Overloaded | Reason::Failing) => "Look at the server's log and its limits.",
        }
    }
}

impl fmt::Display for Outage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let service = match self.service {
            Service::Database => "database",
            Service::Bucket => "bucket",
        };
        let reason = match self.reason {
            Reason::Unreachable => "cannot be reached",
            Reason::Unresponsive => "does not answer",
            Reason::Tls => "cannot be reached with verified TLS",
            Reason::Denied => "denies access to this core",
            Reason::Missing => "does not exist",
            Reason::NoPrimary => "has no primary",
            Reason::ReadOnly => "refuses writes",
            Reason::Blocked => "is blocked by a transaction that does not end",
            Reason::Unowned => {
                return f.write_str("the store has lost its marker or belongs to another catalog");
            }
            Reason::Full => "is full",
            Reason::Overloaded => "is overloaded",
            Reason::Failing => "answers with errors",
        };
        write!(f, "the {service} {reason}")
    }
}

impl StdError for Outage {
    fn source(&self) -> Option<&(dyn StdError + 'static)> {
        Some(&*self.cause)
    }
}

// === impl Error ===

impl Error {
    /// The outage of the database or the bucket that caused this error, if any.
    pub fn outage(&self) -> Option<&Outage> {
        find(self)
    }
}

impl From<Outage> for Error {
    fn from(outage: Outage) -> Self {
        match outage.service {
            Service::Database => Self::Catalog(Box::new(outage)),
            Service::Bucket => Self::Io(io::Error::other(outage)),
        }
    }
}

pub(crate) use gossamer_failure::{chain as describe, find};
