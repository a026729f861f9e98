//! What an upstream lists, and what becomes of the download of a file, whatever the protocol.

use std::io;

use axum::body::Body;
use gossamer_sdk::Context;
use gossamer_sdk::sync::Inventory;

use crate::entry::Entry;

/// Entries of one upstream. The largest archives have a few million.
pub(crate) const ENTRIES_MAX: u64 = 20_000_000;

pub(crate) struct Listing {
    pub(crate) entries: Inventory<Entry>,
    /// Paths, each with the reason why nothing is known of it or of what is below it.
    pub(crate) unreadable: Inventory<(String, String)>,
    /// Whether the details of files are those of the HTTP headers, and not of a list.
    pub(crate) is_crawled: bool,
}

pub(crate) enum Download {
    Content(Body),
    /// The upstream refuses it, for this reason.
    Unreadable(String),
    /// It is no longer what was listed.
    Changed,
}

impl Listing {
    pub(crate) fn new(context: &Context) -> io::Result<Self> {
        Ok(Self {
            entries: Inventory::new(context)?,
            unreadable: Inventory::new(context)?,
            is_crawled: false,
        })
    }

    pub(crate) fn cannot_read(&self, path: &str, reason: impl Into<String>) -> io::Result<()> {
        self.unreadable.insert(path, &(path.to_owned(), reason.into()))
    }
}
