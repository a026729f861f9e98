//! Remembers what the upstream lacks, for an outage: builds probe for files, and go on only after 404.
//!
//! Whoever may pull can ask for any name. So the hashes of the names share 256 records, each with the latest of them.

use gossamer_sdk::files::calls::supplied::Tagged;
use tracing::warn;

use super::Remote;
use crate::host::store::hashed;
use crate::{Error, Facts, File, Result};

const PER_RECORD_MAX: usize = 256;

impl Remote {
    pub(super) async fn is_missing(&self, what: &str) -> Result<bool> {
        let (record, hash) = place(what);
        Ok(self.misses(&record).await?.contains(&hash))
    }

    /// The record by which something is missing.
    pub(super) async fn record_of_miss(&self, what: &str) -> Option<Tagged> {
        let (record, hash) = place(what);
        let row = self.find_record(&record).await.ok()??;
        let hashes: Vec<String> = row.file.facts.parse().ok()?;
        row.tagged(self.repository.metadata()).filter(|_| hashes.contains(&hash))
    }

    /// Notes whether the upstream has had something. Other errors than a miss say nothing about that.
    pub(super) async fn note_presence(&self, what: &str, was_missing: bool, error: Option<&Error>) {
        let is_missing = error.is_some();
        if is_missing == was_missing || !error.is_none_or(Error::is_miss) || self.settings.is_offline() {
            return;
        }
        if let Err(error) = self.set_missing(what, is_missing).await {
            warn!(repository = %self.repository, what, %error, "Cannot note whether an upstream lacks something");
        }
    }

    async fn set_missing(&self, what: &str, is_missing: bool) -> Result<()> {
        let (record, hash) = place(what);
        let _lock = self.permit(&record, 1).await;
        let mut hashes = self.misses(&record).await?;
        hashes.retain(|other| *other != hash);
        if is_missing {
            hashes.insert(0, hash);
            hashes.truncate(PER_RECORD_MAX);
        }
        self.put_record(File { facts: Facts::new(&hashes)?, ..File::new(record, "", "") }, "".into()).await
    }

    async fn misses(&self, record: &str) -> Result<Vec<String>> {
        let row = self.find_record(record).await?;
        Ok(row.and_then(|row| row.file.facts.parse().ok()).unwrap_or_default())
    }
}

/// For something that the upstream has lacked, turns a failure of the upstream into that answer.
pub(super) fn as_before(error: Error) -> Error {
    if !matches!(error.status(), 429 | 502 | 503) {
        return error;
    }
    Error::new(404, format!("it did not exist when the upstream last answered, and now {error}"))
}

/// What is remembered as missing for a file. `content` is that of its listing.
pub(super) fn of_file(name: &str, content: &str) -> String {
    format!("{name} {content}")
}

/// The name of a record, and the hash in it.
fn place(what: &str) -> (String, String) {
    let hash = hashed(what);
    (format!("misses/{hash:.2}"), format!("{hash:.16}"))
}
