//! The position of a chunk in an upload, from its `Content-Range`.

use std::ops::Range;

/// Parses `<first>-<last>`, without a unit (distribution-spec, "Pushing a blob in chunks"). Returns `None` for anything
/// else. The end of the returned range is exclusive.
pub(super) fn span(header: &str) -> Option<Range<u64>> {
    let (first, last) = header.split_once('-')?;
    let span = number(first)?..number(last)?.checked_add(1)?;
    (!span.is_empty()).then_some(span)
}

/// Accepts digits only; the parser of `u64` would also accept a sign.
fn number(text: &str) -> Option<u64> {
    if text.bytes().all(|byte| byte.is_ascii_digit()) { text.parse().ok() } else { None }
}

#[cfg(test)]
mod tests;
