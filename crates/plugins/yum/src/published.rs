//! The metadata of a repository that clients see, and why it was not replaced.

use std::io;

use gossamer_sdk::{ClientError, Context, DatabaseError, Digest, InvalidMediaType, Manifest, Reference};

use crate::event::REPOMD_TAG;
use crate::properties::PropertiesError;
use crate::repository::Repository;
use crate::signing::SignError;

/// Why metadata was not published. The previous metadata stays.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PublishError {
    #[error("the registry did not accept the metadata")]
    Registry(#[from] ClientError),
    #[error(transparent)]
    Properties(#[from] PropertiesError),
    #[error("the plugin's database failed")]
    Database(#[from] DatabaseError),
    #[error("cannot compress the metadata")]
    Compress(#[from] io::Error),
    #[error("cannot sign the metadata, for lack of a usable signing key")]
    Sign(#[from] SignError),
    #[error("the metadata has no media type")]
    MediaType(#[from] InvalidMediaType),
}

/// The metadata that clients see.
pub(crate) async fn shown(
    context: &Context,
    repository: &Repository,
) -> Result<Option<(Digest, Manifest)>, PublishError> {
    let reference = Reference::Tag(REPOMD_TAG.parse().map_err(io::Error::other)?);
    Ok(context.registry.manifest(repository.metadata(), &reference).await?)
}
