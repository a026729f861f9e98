//! What an upstream lists, and what becomes of the download of a file, whatever the protocol.

use std::io;

use axum::body::Body;
use gossamer_sdk::sync::Inventory;
use gossamer_sdk::{Context, Digest};

use crate::entry::{Details, Entry};

/// Entries of one upstream. The largest archives have a few million.
pub(crate) const ENTRIES_MAX: u64 = 20_000_000;

pub(crate) struct Listing {
    pub(crate) entries: Inventory<Entry>,
    /// Paths, each with the reason why nothing is known of it or of what is below it.
    pub(crate) unreadable: Inventory<(String, String)>,
    /// Paths that are listed but have nothing, such as dangling links, each with what the user is told.
    pub(crate) vacant: Inventory<(String, String)>,
    /// The pages that show a time for each file, by `/` and the path of their directory.
    pub(crate) dated_pages: Inventory<Digest>,
    /// What was listed of the files that did not arrive like that.
    pub(crate) failed: Inventory<Details>,
    /// Whether the details of files are those of the HTTP headers, and not of a list.
    pub(crate) is_crawled: bool,
}

pub(crate) enum Download {
    Content(Body),
    /// The upstream refuses it, for this reason.
    Unreadable(String),
}

impl Listing {
    pub(crate) fn new(context: &Context) -> io::Result<Self> {
        Ok(Self {
            entries: Inventory::new(context)?,
            unreadable: Inventory::new(context)?,
            vacant: Inventory::new(context)?,
            dated_pages: Inventory::new(context)?,
            failed: Inventory::new(context)?,
            is_crawled: false,
        })
    }

    pub(crate) fn cannot_read(&self, path: &str, reason: impl Into<String>) -> io::Result<()> {
        self.unreadable.insert(path, &(path.to_owned(), reason.into()))
    }
}
