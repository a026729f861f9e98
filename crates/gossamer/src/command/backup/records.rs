//! The settings of formats in a restore point, which are pushed as documents and compared by their stubs.

use std::collections::BTreeMap;

use anyhow::Context as _;
use futures::TryStreamExt as _;
use gossamer_server::backup::{Snapshot, SnapshotEntry, sections_of_record};
use gossamer_settings::stub::is_stub;
use gossamer_settings::{Blobs, Encoded, Place, Setting};

/// By the part that each is pushed to.
pub(super) type Documents = BTreeMap<String, Encoded>;

/// Gives each entry with settings the digest that a core has for those settings, and returns what to push for it.
pub(super) async fn documents(
    snapshot: &Snapshot,
    entries: &mut [SnapshotEntry],
) -> anyhow::Result<Documents> {
    let records: BTreeMap<_, _> = snapshot.records("repository")?.into_iter().collect();
    let mut documents = Documents::new();
    for entry in entries {
        let Some(place) = place_of(entry) else { continue };
        let setting = setting(snapshot, &records, &place, entry).await;
        if let Some(setting) = setting
            .with_context(|| format!("cannot read the settings of {} in the backup", place.repository))?
        {
            entry.digest = place.stub(&setting).digest;
            documents.insert(entry.repository.clone(), place.document(&setting));
        }
    }
    Ok(documents)
}

pub(super) fn place_of(entry: &SnapshotEntry) -> Option<Place> {
    Place::at(&entry.repository, entry.tag.as_deref()?)
}

/// None for the manifest of a plugin that keeps its own settings.
async fn setting(
    snapshot: &Snapshot,
    records: &BTreeMap<String, String>,
    place: &Place,
    entry: &SnapshotEntry,
) -> anyhow::Result<Option<Setting>> {
    let stored = snapshot.manifest(&entry.repository, entry.digest)?.context("their manifest is missing")?;
    if is_stub(&stored.manifest) {
        let sections =
            records.get(place.repository.as_str()).map(|record| sections_of_record(record)).transpose()?;
        let section = sections
            .as_ref()
            .and_then(|sections| sections.get(place.form))
            .context("their record is missing")?;
        return Ok(Some(section.setting.clone()));
    } else if !place.is_meant_by(&stored.manifest) {
        return Ok(None);
    }
    let mut blobs = Blobs::new();
    for layer in place.layers_needed(&stored.manifest) {
        if snapshot.has_blob(&entry.repository, &layer.digest)? {
            let chunks: Vec<_> = snapshot.read_blob(layer).await?.try_collect().await?;
            blobs.insert(layer.digest, chunks.concat());
        }
    }
    Ok(Some(place.read(&stored.manifest, &stored.content, &blobs)))
}
