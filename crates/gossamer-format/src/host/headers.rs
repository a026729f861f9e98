//! Which headers a format may send, and which bytes of a document a client asks for. Pure.

use std::ops::Range;

use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode, header};

use super::answer::text;
use crate::{Document, Error, Result};

const COUNT_MAX: usize = 32;
/// nginx takes 4 KiB for all headers of an answer.
const BYTES_MAX: usize = 3 << 10;
const ALLOWED: [&str; 10] = [
    "content-disposition",
    "content-language",
    "digest",
    "etag",
    "last-modified",
    "link",
    "location",
    "repr-digest",
    "retry-after",
    "warning",
];
/// A protocol's own headers begin with `x-`. Those with these words steer a reverse proxy or a browser.
const STEERING: [&str; 10] = [
    "accel",
    "sendfile",
    "send-file",
    "litespeed",
    "reproxy",
    "forwarded",
    "-options",
    "xss",
    "security",
    "cross-domain",
];

/// The status and the headers that a format has given a document.
pub(super) fn of_document(document: &Document) -> Result<(StatusCode, HeaderMap)> {
    let bytes: usize = document.headers.iter().map(|(name, value)| name.len() + value.len()).sum();
    if document.headers.len() > COUNT_MAX || bytes > BYTES_MAX {
        return Err(Error::internal(format!(
            "the format's document exceeds {COUNT_MAX} headers, or 3 KiB of them"
        )));
    }
    let headers: HeaderMap =
        document.headers.iter().map(|(name, value)| parse(name, value)).collect::<Result<_>>()?;
    let usual = if headers.contains_key(header::LOCATION) { 302 } else { 200 };
    let status = StatusCode::from_u16(document.status.unwrap_or(usual))
        .ok()
        .filter(|status| !status.is_informational());
    Ok((status.unwrap_or(StatusCode::INTERNAL_SERVER_ERROR), headers))
}

fn parse(name: &str, value: &str) -> Result<(HeaderName, HeaderValue)> {
    let refuse = |why: &str| Error::internal(format!("the format's header {name:?} {why}"));
    let name = HeaderName::try_from(name).map_err(|_| refuse("has an invalid name"))?;
    let is_own = name.as_str().starts_with("x-") && !STEERING.iter().any(|word| name.as_str().contains(word));
    if !is_own && !ALLOWED.contains(&name.as_str()) {
        return Err(refuse(&format!("is not allowed; these are: {}, and most with x-", ALLOWED.join(", "))));
    }
    let is_quoted = value.starts_with('"') && value.ends_with('"') && value.matches('"').count() == 2;
    if name == header::ETAG && !(is_quoted && value.is_ascii()) {
        return Err(refuse("must be ASCII in double quotes"));
    }
    Ok((name, HeaderValue::try_from(value).map_err(|_| refuse("has a control character"))?))
}

/// None for the whole document, which is also the answer to several ranges. Empty if it has no such bytes.
pub(super) fn range(request: &HeaderMap, etag: &str, size: usize) -> Option<Range<usize>> {
    if request.get(header::IF_RANGE).is_some_and(|known| known != etag) {
        return None;
    }
    let range = match text(request, &header::RANGE).strip_prefix("bytes=")?.split_once('-')? {
        ("", suffix) => size.saturating_sub(suffix.parse().ok()?)..size,
        (first, "") => first.parse().ok()?..size,
        (first, last) => first.parse().ok()?..size.min(last.parse::<usize>().ok()?.saturating_add(1)),
    };
    // The client updates its copy, and the document has shrunk. After 416, Bundler asks for gzip and cannot read it.
    let is_outgrown = range.is_empty() && request.contains_key(header::IF_NONE_MATCH);
    (!is_outgrown).then_some(range)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_harmless_headers_pass() {
        let status =
            |name, value: &str| of_document(&Document::default().header(name, value)).map(|it| it.0.as_u16());
        assert_eq!(status("X-Terraform-Get", "./a"), Ok(200));
        assert_eq!(status("Location", "./a"), Ok(302));
        for name in
            ["Set-Cookie", "X-Accel-Redirect", "cache-control", "content-length", "gossamer-supplied", "etag"]
        {
            assert!(status(name, "a").is_err(), "{name}");
        }
        assert!(status("link", "a\r\nb: c").is_err());
    }
}
