//! Pagination of listings.

/// The requested part of a sorted listing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Page {
    /// Only entries after this text, in byte order. It does not have to be an existing entry.
    pub after: Option<String>,
    /// The maximum number of entries; capped at the configured limit.
    pub limit: Option<usize>,
}

/// One page of a listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listing<T> {
    /// Sorted in byte order.
    pub items: Vec<T>,
    /// Whether more entries follow. Always false for an empty page.
    pub more: bool,
}

// === impl Page ===

impl Page {
    /// The number of entries to return, given the configured limit.
    pub(crate) fn limit(&self, bound: usize) -> usize {
        self.limit.unwrap_or(bound).min(bound)
    }

    /// The text that entries must follow. No entry is the empty text.
    pub(crate) fn after(&self) -> &str {
        self.after.as_deref().unwrap_or_default()
    }
}

// === impl Listing ===

impl<T> Listing<T> {
    /// Creates a page of `limit` entries from `found`, for which one more entry was requested.
    pub(crate) fn cut(mut found: Vec<T>, limit: usize) -> Self {
        let more = limit > 0 && found.len() > limit;
        found.truncate(limit);
        Self { items: found, more }
    }
}
