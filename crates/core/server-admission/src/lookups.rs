//! Answers the lookups of policies from the registry.

mod blobs;

use std::sync::Arc;

use gossamer_oci::{RepositoryName, Tag};
use gossamer_policy::routes::TITLE;
use gossamer_policy::{
    Answer, ArtifactReference, BlobRead, BlobReference, FoundBlob, FoundManifest, Lookup, LookupError,
    Lookups, Selector,
};
use gossamer_registry::{Error, Page, Registry, StoredManifest};
use gossamer_settings::{Form, Place};

/// How many tags one answer may list. A policy that needs more needs its own index.
const TAGS_MAX: usize = 10_000;

/// Answers lookups from the registry of this core: from memory, or by one indexed read.
#[derive(Clone)]
pub struct RegistryLookups {
    registry: Registry,
}

// === impl RegistryLookups ===

impl RegistryLookups {
    pub fn new(registry: Registry) -> Self {
        Self { registry }
    }

    fn manifest(&self, reference: &ArtifactReference) -> Result<Option<Arc<StoredManifest>>, LookupError> {
        match self.registry.resolve(&reference.repository, &reference.reference) {
            Ok(found) => Ok(found),
            Err(Error::NameUnknown(_) | Error::ManifestUnknown(_)) => Ok(None),
            Err(error) => Err(unavailable(&error)),
        }
    }

    fn blob(
        &self,
        artifact: &ArtifactReference,
        selector: &Selector,
    ) -> Result<Option<FoundBlob>, LookupError> {
        let ArtifactReference { repository, reference } = artifact;
        let found = match selector {
            Selector::MediaType(wanted) if is_stub_of_pypi(artifact) => {
                let stub = self.manifest(artifact)?;
                let digest = stub.and_then(|stub| stub.manifest.annotations().get(wanted)?.parse().ok());
                Ok(digest.zip(wanted.parse().ok()))
            }
            Selector::MediaType(wanted) => {
                self.registry
                    .resolve_layer(repository, reference, &|media_type, _| media_type.as_str() == wanted)
            }
            Selector::Annotation { key, value } if key == TITLE => {
                self.registry.resolve_layer(repository, reference, &|_, title| title == Some(value))
            }
            Selector::Annotation { .. } => {
                return Ok(self.manifest(artifact)?.and_then(|stored| selector.pick(&stored.manifest)));
            }
        };
        let found = found.map_err(|error| unavailable(&error))?;
        Ok(found.map(|(digest, media_type)| FoundBlob { digest, media_type }))
    }

    fn tags(&self, repository: &RepositoryName) -> Result<Arc<[String]>, LookupError> {
        let mut page = Page::default();
        let mut tags = Vec::new();
        loop {
            let listing = match self.registry.tag_names(repository, &page) {
                Ok(listing) => listing,
                Err(Error::NameUnknown(_)) => break,
                Err(error) => return Err(unavailable(&error)),
            };
            tags.extend(listing.items.iter().map(Tag::to_string));
            if tags.len() > TAGS_MAX {
                return Err(LookupError::Unavailable(format!("{repository} has more than {TAGS_MAX} tags")));
            }
            if !listing.more {
                break;
            }
            page.after = tags.last().cloned();
        }
        Ok(tags.into())
    }
}

impl Lookups for RegistryLookups {
    fn answer(&self, lookup: &Lookup) -> Result<Answer, LookupError> {
        match lookup {
            Lookup::BlobDigest { reference, selector } => {
                self.blob(reference, selector).map(Answer::BlobDigest)
            }
            Lookup::Manifest { reference } => {
                let found = self.manifest(reference)?.as_deref().map(found).transpose()?;
                Ok(Answer::Manifest(found.map(Arc::new)))
            }
            Lookup::Tags { repository } => Ok(Answer::Tags(self.tags(repository)?)),
        }
    }

    fn read_blob(&self, reference: &BlobReference) -> BlobRead {
        BlobRead::Pending(Box::pin(blobs::read(self.registry.clone(), reference.clone())))
    }
}

/// Its annotations answer what the policy of pypi asks about a repository's record.
fn is_stub_of_pypi(ArtifactReference { repository, reference }: &ArtifactReference) -> bool {
    let place = reference.tag().and_then(|tag| Place::at(repository.as_str(), tag.as_str()));
    place.is_some_and(|place| place.form == Form::Pypi)
}

fn found(stored: &StoredManifest) -> Result<FoundManifest, LookupError> {
    let content = serde_json::from_slice(&stored.content)
        .map_err(|error| LookupError::Unavailable(format!("{} is not JSON: {error}", stored.digest)))?;
    Ok(FoundManifest { digest: stored.digest, media_type: stored.manifest.media_type().clone(), content })
}

fn unavailable(error: &Error) -> LookupError {
    match error.outage() {
        Some(outage) => LookupError::Outage(format!("the registry is unavailable: {outage}")),
        None => LookupError::Unavailable(error.to_string()),
    }
}
