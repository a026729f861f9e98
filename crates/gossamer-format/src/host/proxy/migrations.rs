//! Brings the indexes that 0.2.0 and earlier have stored into today's form. Each is migrated when it is first read, so
//! also one that a restore or an import brings later. First sightings are kept, or old files would be withheld again.

use gossamer_sdk::Digest;

use super::Remote;
use super::dates::{Date, Dates, key, version_key};
use super::stored_index::{IndexName, UpstreamIndex};
use crate::host::embedded::ReleasedIndex;
use crate::{File, Result};

impl Remote {
    /// Stores the index that a plugin has from when it had a proxy of its own.
    pub(super) async fn migrate_index(&self, name: &IndexName) -> Result<Option<Digest>> {
        let Some(storage) = self.host.storage() else { return Ok(None) };
        let Some(ReleasedIndex { files, sightings }) =
            storage.released_index(self.cached(&name.package)).await?
        else {
            return Ok(None);
        };
        let dates = sightings.iter().map(|(file, seen)| (key(file), Date::of_sighting(*seen))).collect();
        let index = UpstreamIndex { files, dates: Dates(dates), ..UpstreamIndex::default() };
        self.store_index(name, index, None).await.map(Some)
    }
}

/// 0.2.0 has dated only versions.
pub(super) fn date_files(mut index: UpstreamIndex) -> UpstreamIndex {
    if !index.dates_files {
        copy_to_files(&mut index.dates, &index.files);
    }
    index
}

fn copy_to_files(Dates(dates): &mut Dates, files: &[File]) {
    for file in files {
        if let Some(date) = dates.get(&version_key(file)).copied() {
            dates.entry(key(file)).or_insert(date);
        }
    }
}

#[cfg(test)]
mod tests {
    use time::OffsetDateTime;

    use super::*;

    #[test]
    fn the_date_that_0_2_0_has_for_a_version_holds_for_its_files() {
        let time = "1970-01-01T00:00:00Z";
        let released =
            serde_json::json!({ "p 1": { "time": time, "seen": time, "is_late": true, "is_open": false } });
        let mut dates: Dates = serde_json::from_value(released).unwrap();
        let files = [File::new("a", "p", "1")];
        copy_to_files(&mut dates, &files);
        dates.see(&files, OffsetDateTime::now_utc(), true, true);
        assert_eq!(dates.time(&files[0]), Some(OffsetDateTime::UNIX_EPOCH));
    }
}
