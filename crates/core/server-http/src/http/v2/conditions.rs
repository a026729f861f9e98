//! `If-Match` and `If-None-Match` of a push, with which concurrent updates of a tag do not overwrite each other (RFC
//! 9110, sections 13.1.1 and 13.1.2; distribution-spec, "Referrers tag schema").

use gossamer_oci::Digest;
use gossamer_registry::{Condition, DigestMatch};
use http::header::{IF_MATCH, IF_NONE_MATCH};
use http::{HeaderMap, HeaderName};

/// The conditions that the request sets for the manifest that it would replace.
pub(super) fn of(headers: &HeaderMap) -> Condition {
    Condition {
        if_match: digest_match(headers, &IF_MATCH, Strength::Strong),
        if_none_match: digest_match(headers, &IF_NONE_MATCH, Strength::Weak),
    }
}

/// Whether weak entity tags match.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Strength {
    Strong,
    Weak,
}

/// An entity tag that cannot be parsed matches nothing. The condition still applies; it is never dropped.
fn digest_match(headers: &HeaderMap, name: &HeaderName, strength: Strength) -> Option<DigestMatch> {
    let values: Vec<_> = headers.get_all(name).iter().collect();
    if values.is_empty() {
        return None;
    }
    let texts = values.iter().filter_map(|value| value.to_str().ok());
    let tags: Vec<_> = texts.flat_map(|text| text.split(',')).map(str::trim).collect();
    if tags.contains(&"*") {
        return Some(DigestMatch::Anything);
    }
    Some(DigestMatch::OneOf(tags.into_iter().filter_map(|tag| digest(tag, strength)).collect()))
}

/// Parses an entity tag of this registry, which is a digest.
fn digest(tag: &str, strength: Strength) -> Option<Digest> {
    let tag = match strength {
        Strength::Strong => tag,
        Strength::Weak => tag.strip_prefix("W/").unwrap_or(tag),
    };
    tag.strip_prefix('"')?.strip_suffix('"')?.parse().ok()
}

#[cfg(test)]
mod tests;
