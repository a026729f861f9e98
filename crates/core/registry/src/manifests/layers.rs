//! Finds a layer for a download, and keeps in memory no more of the manifest than that needs.

use std::sync::Arc;

use gossamer_oci::{Digest, MediaType, Reference, RepositoryName};

use crate::index::{Found, Key, OnlyLayer, Value};
use crate::{Error, Registry, StoredManifest};

impl Registry {
    /// The first layer of a manifest that is wanted for its media type and title. Blocks like [`Registry::resolve`].
    pub fn resolve_layer(
        &self,
        repository: &RepositoryName,
        reference: &Reference,
        is_wanted: &dyn Fn(&MediaType, Option<&str>) -> bool,
    ) -> Result<Option<(Digest, MediaType)>, Error> {
        let pick = |digest: Digest, media_type: &MediaType, title: Option<&str>| {
            is_wanted(media_type, title).then(|| (digest, media_type.clone()))
        };
        Ok(match self.layers(repository, reference)? {
            Some(Value::Layer(layer)) => pick(layer.digest, &layer.media_type, layer.title.as_deref()),
            Some(Value::Manifest(stored)) => {
                let mut layers = stored.manifest.layers().iter();
                layers.find_map(|layer| pick(layer.digest, &layer.media_type, OnlyLayer::title_of(layer)))
            }
            Some(Value::Blob(_) | Value::Absent) | None => None,
        })
    }

    fn layers(&self, repository: &RepositoryName, reference: &Reference) -> Result<Option<Value>, Error> {
        if self.inner.is_shared {
            return Ok(self.resolve(repository, reference)?.map(Value::Manifest));
        }
        let lease = match self.inner.index.find(Key::reference(repository, reference)) {
            Found::Hit(value) => return Ok(Some(value)),
            Found::Miss(lease) => lease,
        };
        let Some(row) = self.inner.catalog.manifest(repository, reference)? else {
            if matches!(reference, Reference::Tag(_)) {
                lease.fill(Value::Absent);
            }
            return Ok(None);
        };
        let stored = StoredManifest::from_row(row)?;
        let value = match OnlyLayer::of(&stored.manifest) {
            Some(layer) => Value::Layer(Arc::new(layer)),
            None => Value::Manifest(Arc::new(stored)),
        };
        lease.fill(value.clone());
        Ok(Some(value))
    }
}
