//! Determines the author of a change to the registry, and names the resulting event in the response.

use gossamer_events::{LogId, Origin, Sequence};
use gossamer_registry::Author;
use gossamer_server_access::access::Principal;
use gossamer_server_base::headers::{GOSSAMER_FENCE, GOSSAMER_LOG, GOSSAMER_SEQUENCE, TRACEPARENT, value};
use http::{HeaderMap, HeaderValue};

/// The longest `traceparent` that is kept. Version 00 has 55 bytes; later versions may append fields.
const TRACEPARENT_BYTES_MAX: usize = 128;

/// The author of the change that a request with these headers makes, in the registry with this log.
pub(super) fn of(principal: &Principal, headers: &HeaderMap, log: LogId) -> Author {
    let origin = match principal {
        Principal::Plugin(name) => Origin::Plugin { name: name.clone() },
        principal @ (Principal::Anonymous
        | Principal::Admin
        | Principal::Core
        | Principal::User(_)
        | Principal::Scoped(_)) => Origin::External { principal: principal.name().into_owned() },
    };
    Author { origin, traceparent: traceparent(headers), fence: fence(headers, log) }
}

/// Adds the event's sequence and log to the response, if the request changed anything.
pub(super) fn name_event(headers: &mut HeaderMap, log: LogId, sequence: Option<Sequence>) {
    if let Some(sequence) = sequence {
        headers.insert(GOSSAMER_SEQUENCE, value(sequence));
        headers.insert(GOSSAMER_LOG, value(log));
    }
}

/// The fence of this log from the header, in which a plugin that owns the repository sends `<log>=<fence>` for each
/// log.
fn fence(headers: &HeaderMap, log: LogId) -> Option<u64> {
    let text = headers.get(GOSSAMER_FENCE)?.to_str().ok()?;
    let log = log.to_string();
    let mut fences = text.split(',').filter_map(|one| one.trim().split_once('='));
    fences.find(|(name, _)| *name == log)?.1.parse().ok()
}

fn traceparent(headers: &HeaderMap) -> Option<String> {
    let text = headers.get(TRACEPARENT).map(HeaderValue::to_str)?.ok()?;
    (text.len() <= TRACEPARENT_BYTES_MAX).then(|| text.to_owned())
}
