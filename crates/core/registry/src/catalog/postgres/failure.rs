//! Tells an outage of PostgreSQL from a statement that failed.

use std::io;

use tokio_postgres::Error;
use tokio_postgres::error::Severity;

use crate::catalog::sql;
use crate::outage::{Outage, Reason, describe, find};

const TLS_REMEDY: &str = "every sslmode but `disable` verifies the server: name its authority in sslrootcert, set \
    sslmode=verify-ca if its certificate has another name, or sslmode=disable on a trusted network";

pub(super) fn of_statement(error: Error) -> sql::Error {
    match reason(&error) {
        Some(reason) => Outage::database(reason, describe(&error)).into(),
        None => error.into(),
    }
}

pub(super) fn of_login(error: Error) -> Outage {
    let text = describe(&error);
    // The driver does not reveal the kinds of its errors, and for a server without TLS it has no cause with a type.
    if text.contains("TLS handshake") {
        return Outage::database(Reason::Tls, format!("{text} ({TLS_REMEDY})"));
    }
    // PgBouncer has one code for all its errors.
    let is_denied = text.contains("authentication") || text.contains("password missing");
    Outage::database(if is_denied { Reason::Denied } else { reason(&error).unwrap_or(Reason::Failing) }, text)
}

fn reason(error: &Error) -> Option<Reason> {
    let Some(answer) = error.as_db_error() else {
        return match find::<io::Error>(error) {
            Some(error) if error.kind() == io::ErrorKind::TimedOut => Some(Reason::Unresponsive),
            Some(_) => Some(Reason::Unreachable),
            None => error.is_closed().then_some(Reason::Unreachable),
        };
    };
    let ends_session = matches!(answer.parsed_severity(), Some(Severity::Fatal | Severity::Panic));
    match answer.code().code() {
        "28000" | "28P01" | "42501" => Some(Reason::Denied),
        "3D000" => Some(Reason::Missing),
        "53000" | "53200" | "53300" | "53400" => Some(Reason::Overloaded),
        code if code.starts_with("58") => Some(Reason::Failing),
        code => (ends_session || code.starts_with("08")).then_some(Reason::Unreachable),
    }
}
