//! The records of the registry in memory.

use axum::Json;
use axum::extract::{Path, State};
use bytes::Bytes;
use gossamer_oci::Digest;
use gossamer_settings::calls::Record;
use gossamer_settings::{Place, Section, Setting};

use super::{Contents, Registry, parsed};

pub(super) async fn record(State(registry): State<Registry>, Path(repository): Path<String>) -> Json<Record> {
    let mut record = Record::default();
    for place in [Place::of_content(&repository), Place::of_clean_up(&repository)].into_iter().flatten() {
        record.sections.set(place.form, registry.contents().section(&place));
    }
    Json(record)
}

pub(super) async fn groups(State(registry): State<Registry>) -> Json<Vec<String>> {
    let contents = registry.contents();
    let is_group = |place: &Place| {
        contents
            .section(place)
            .is_some_and(|it| it.setting.packages().is_ok_and(|it| !it.includes.is_empty()))
    };
    let places = contents.manifests.keys().filter_map(|(part, tag)| Place::at(part, tag));
    Json(places.filter(is_group).map(|place| place.repository.to_string()).collect())
}

impl Contents {
    /// Stores what a document says, and returns the stub that takes its tag. None for any other manifest.
    pub(super) fn stub_of(&mut self, (part, tag): &(String, String), pushed: &Bytes) -> Option<Bytes> {
        let place = Place::at(part, tag)?;
        if !place.is_meant_by(&parsed(pushed)?) {
            return None;
        }
        let setting = self.read_document(&place, pushed)?;
        let stub = place.stub(&setting);
        self.settings.insert(stub.digest, setting);
        Some(stub.content.into())
    }

    /// A test may have stored a document, as an earlier release would have.
    fn section(&self, place: &Place) -> Option<Section> {
        let tagged = self.manifests.get(&(place.part.to_string(), place.tag.to_string()))?;
        let revision = Digest::sha256(tagged);
        let setting = self.settings.get(&revision).cloned().or_else(|| self.read_document(place, tagged))?;
        Some(Section { revision, setting })
    }

    fn read_document(&self, place: &Place, content: &Bytes) -> Option<Setting> {
        let manifest = parsed(content)?;
        let layers = place.layers_needed(&manifest).into_iter();
        let blobs = layers
            .filter_map(|layer| Some((layer.digest, self.blobs.get(&layer.digest)?.to_vec())))
            .collect();
        Some(place.read(&manifest, content, &blobs))
    }
}
