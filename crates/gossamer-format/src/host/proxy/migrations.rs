//! Brings the indexes that 0.2.0 and earlier have stored into today's form. Each is migrated when it is first read, so
//! also one that a restore or an import brings later. First sightings are kept, or old files would be withheld again.

use gossamer_sdk::Digest;

use super::Remote;
use super::dates::Dates;
use super::stored_index::{IndexName, UpstreamIndex};
use crate::Result;
use crate::host::embedded::ReleasedIndex;

impl Remote {
    /// Stores the index that a plugin has from when it had a proxy of its own.
    pub(super) async fn migrate_index(&self, name: &IndexName) -> Result<Option<Digest>> {
        let Some(storage) = self.host.storage() else { return Ok(None) };
        let Some(ReleasedIndex { files, sightings }) =
            storage.released_index(self.cached(&name.package)).await?
        else {
            return Ok(None);
        };
        let index =
            UpstreamIndex { files, dates: Dates::of_sightings(&sightings), ..UpstreamIndex::default() };
        self.store_index(name, index, None).await.map(Some)
    }
}

/// 0.2.0 has dated only versions.
pub(super) fn date_files(mut index: UpstreamIndex) -> UpstreamIndex {
    if !index.dates_files {
        index.dates.copy_to_files(&index.files);
    }
    index
}
