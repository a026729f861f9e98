//! Artifacts of several parts: the blobs first, then the manifest that makes all of them visible at once.

use std::collections::BTreeMap;

use axum::body::Body;
use bytes::Bytes;
use gossamer_events::Position;
use gossamer_oci::files::Expected;
use gossamer_oci::push::Step;
use gossamer_oci::{Descriptor, Digest, MediaType, Reference, RepositoryName, Tag, media_type};
use http::header::{CONTENT_LENGTH, HeaderName, IF_MATCH, IF_NONE_MATCH};
use serde_json::json;

use super::{ClientError, RegistryClient, event, expect, request_for, with_fence};

/// A manifest to create: the layers of a tag, and its annotations. Its config is empty and only sets the type.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Image {
    pub config_media_type: MediaType,
    /// Blobs that the repository has, from [`RegistryClient::put_blob`] or [`RegistryClient::push_blob`].
    pub layers: Vec<Descriptor>,
    pub annotations: BTreeMap<String, String>,
}

/// What a tag must point at to be changed, so that concurrent writers do not overwrite each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Precondition {
    Anything,
    Nothing,
    /// The manifest that was read before.
    Only(Digest),
}

/// The result of setting a tag, which is durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tagged {
    pub manifest: Digest,
    /// The event. None if nothing changed or the core did not name it.
    pub event: Option<Position>,
}

/// A manifest as the registry stores it, byte for byte.
pub(super) struct EncodedManifest<'a> {
    pub(super) media_type: &'a str,
    pub(super) content: Bytes,
}

// === impl Image ===

impl Image {
    /// One file: its digest and size, with a title, between the media types of the config and of the layer.
    pub fn of_file(
        (config_type, layer_type): (&str, &str),
        title: &str,
        (digest, size): (Digest, u64),
    ) -> Result<Self, gossamer_oci::InvalidMediaType> {
        let annotations = BTreeMap::from([(crate::layout::TITLE.to_owned(), title.to_owned())]);
        let layer =
            Descriptor { media_type: layer_type.parse()?, digest, size, artifact_type: None, annotations };
        Ok(Self {
            config_media_type: config_type.parse()?,
            layers: vec![layer],
            annotations: BTreeMap::new(),
        })
    }

    /// Adds an annotation to the manifest.
    #[must_use]
    pub fn annotated(mut self, key: &str, value: impl ToString) -> Self {
        self.annotations.insert(key.to_owned(), value.to_string());
        self
    }

    /// The manifest. Equal images have equal manifests.
    pub fn manifest(&self) -> Bytes {
        let Self { config_media_type, layers, annotations } = self;
        let mut manifest = json!({
            "schemaVersion": 2,
            "mediaType": media_type::IMAGE_MANIFEST,
            "config": { "mediaType": config_media_type, "digest": Digest::sha256(b""), "size": 0 },
            "layers": layers,
        });
        if let (false, Some(manifest)) = (annotations.is_empty(), manifest.as_object_mut()) {
            manifest.insert("annotations".to_owned(), json!(annotations));
        }
        manifest.to_string().into()
    }
}

// === impl Precondition ===

impl Precondition {
    /// Whether `manifest` meets this condition.
    pub fn is(&self, manifest: Option<Digest>) -> bool {
        match self {
            Self::Anything => true,
            Self::Nothing => manifest.is_none(),
            Self::Only(expected) => manifest == Some(*expected),
        }
    }

    pub(super) fn expected(self) -> Option<Expected> {
        match self {
            Self::Anything => None,
            Self::Nothing => Some(Expected::Absent),
            Self::Only(manifest) => Some(Expected::Manifest(manifest)),
        }
    }

    fn header(&self) -> Option<(HeaderName, String)> {
        match self {
            Self::Anything => None,
            Self::Nothing => Some((IF_NONE_MATCH, "*".to_owned())),
            Self::Only(digest) => Some((IF_MATCH, format!("\"{digest}\""))),
        }
    }
}

// === impl RegistryClient ===

impl RegistryClient {
    /// Stores a small blob in one request. It is not visible until a manifest names it.
    pub async fn put_blob(&self, repository: &RepositoryName, content: Bytes) -> Result<Digest, ClientError> {
        let digest = Digest::sha256(&content);
        let step = Step::put_blob(repository, &digest);
        let ask =
            || request_for(&step).header(CONTENT_LENGTH, content.len()).body(Body::from(content.clone()));
        expect(self.ask(&ask).await?, step.success).await?;
        Ok(digest)
    }

    /// Creates the manifest of an image and points the tag at it, if the tag is in the expected state.
    ///
    /// A [`ClientError::Conflict`] may be caused by this very change, if its first answer was lost: check what the tag
    /// points at.
    pub async fn put_image(
        &self,
        repository: &RepositoryName,
        tag: &Tag,
        image: &Image,
        present: Precondition,
    ) -> Result<Tagged, ClientError> {
        self.put_blob(repository, Bytes::new()).await?; // the config
        self.set_tag(repository, tag, image, present).await
    }

    /// Like [`put_image`](Self::put_image), for the [`Conditions`](crate::Conditions) of a request. None if they no
    /// longer hold.
    pub async fn put_image_if(
        &self,
        repository: &RepositoryName,
        tag: &Tag,
        image: &Image,
        present: Precondition,
    ) -> Result<Option<Tagged>, ClientError> {
        match self.put_image(repository, tag, image, present).await {
            Err(ClientError::Conflict { .. }) => {
                // It may be our own change whose answer was lost.
                let manifest = Digest::sha256(&image.manifest());
                let found = self.manifest(repository, &tag.clone().into()).await?;
                Ok(found.filter(|(digest, _)| *digest == manifest).map(|_| Tagged { manifest, event: None }))
            }
            put => put.map(Some),
        }
    }

    /// Like [`put_image`](Self::put_image), for a config that exists already.
    pub(super) async fn set_tag(
        &self,
        repository: &RepositoryName,
        tag: &Tag,
        image: &Image,
        present: Precondition,
    ) -> Result<Tagged, ClientError> {
        let manifest = EncodedManifest { media_type: media_type::IMAGE_MANIFEST, content: image.manifest() };
        self.put_manifest(repository, &Reference::Tag(tag.clone()), manifest, present).await
    }

    pub(super) async fn put_manifest(
        &self,
        repository: &RepositoryName,
        reference: &Reference,
        manifest: EncodedManifest<'_>,
        present: Precondition,
    ) -> Result<Tagged, ClientError> {
        let EncodedManifest { media_type, content } = manifest;
        let step = Step::put_manifest(repository, reference, media_type);
        let ask = || {
            let mut request = with_fence(request_for(&step)).header(CONTENT_LENGTH, content.len());
            if let Some((name, value)) = present.header() {
                request = request.header(name, value);
            }
            request.body(Body::from(content.clone()))
        };
        let answer = expect(self.ask(&ask).await?, step.success).await?;
        Ok(Tagged { manifest: Digest::sha256(&content), event: event(&answer) })
    }
}
