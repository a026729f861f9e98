//! The answer to `/readyz`: a list of checks, all of which must hold.

use axum::http::{StatusCode, Uri, header};
use axum::response::{IntoResponse as _, Response};
use gossamer_identity::{Identity, Validity, renewal};
use serde::Serialize;
use time::OffsetDateTime;

/// The result of one check. Anyone may read it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Check {
    pub name: &'static str,
    pub ok: bool,
    /// A description for people.
    pub detail: String,
}

impl Check {
    pub fn ok(name: &'static str, detail: impl Into<String>) -> Self {
        Self { name, ok: true, detail: detail.into() }
    }

    pub fn failed(name: &'static str, detail: impl Into<String>) -> Self {
        Self { name, ok: false, detail: detail.into() }
    }
}

/// 200 if every check is ok, otherwise 503; `?verbose` lists them.
pub fn answer(checks: &[Check], uri: &Uri) -> Response {
    let is_ready = checks.iter().all(|check| check.ok);
    let is_verbose = uri.query().is_some_and(|query| query.split('&').any(|key| key.starts_with("verbose")));
    let status = if is_ready { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    let body = if is_verbose || !is_ready { checks.iter().map(line).collect() } else { "ok\n".to_owned() };
    (status, [(header::CACHE_CONTROL, "no-store")], body).into_response()
}

/// Whether the node's certificate is valid and was renewed in time, and its root is valid.
pub fn certificates(identity: &Identity) -> [Check; 3] {
    let (now, own) = (OffsetDateTime::now_utc(), identity.validity());
    let root = identity.root_validity().map(|root| ends("root", root.not_after, now));
    [certificate(own, now), in_time(own, now), root.unwrap_or(Check::failed("root", "cannot be read"))]
}

/// Whether the node's own certificate is valid.
#[doc(hidden)]
pub fn certificate(validity: Validity, now: OffsetDateTime) -> Check {
    match (validity.not_before - now).whole_seconds() {
        early @ 1.. => {
            Check::failed("certificate", format!("not valid for another {early} s; a clock is or was wrong"))
        }
        _ => ends("certificate", validity.not_after, now),
    }
}

/// Whether a certificate is still valid.
pub fn ends(name: &'static str, not_after: OffsetDateTime, now: OffsetDateTime) -> Check {
    match (not_after - now).whole_seconds() {
        left @ 1.. => Check::ok(name, format!("expires in {left} s")),
        left => Check::failed(name, format!("expired {} s ago", -left)),
    }
}

/// Whether a certificate was renewed in time.
pub fn in_time(validity: Validity, now: OffsetDateTime) -> Check {
    match renewal::overdue(validity, now) {
        Some(overdue) => Check::failed("renewal", format!("overdue for {} s", overdue.whole_seconds())),
        None => Check::ok("renewal", "in time"),
    }
}

fn line(Check { name, ok, detail }: &Check) -> String {
    format!("[{}] {name}: {detail}\n", if *ok { '+' } else { '-' })
}

#[cfg(test)]
mod tests;
