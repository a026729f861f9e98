//! Settings that are pushed and pulled through `/v2`, while their repository's record has them.

use std::sync::Arc;

use axum::response::Response;
use gossamer_oci::{Digest, Manifest, Reference, RepositoryName, Tag};
use gossamer_registry::{Past, PutManifest, Stored, StoredManifest};
use gossamer_server_resources::resources::{self, Push, Resources};
use gossamer_settings::calls::DOCUMENT_HEADER;
use gossamer_settings::stub::is_stub;
use gossamer_settings::{Encoded, Form, Place, Setting};
use http::Method;

use super::error::Failure;
use super::guards::{parts, pushes, upstream_urls};
use super::{Call, downloads};

/// None where there is no catalog of resources, as in tests.
pub(super) fn resources<'a>(call: &Call<'a>) -> Option<&'a Arc<Resources>> {
    call.parts.extensions.get()
}

/// Puts a document into the record. None if the manifest is none. The guards have let it pass.
pub(super) async fn push(call: &Call<'_>, put: &PutManifest, past: Past) -> Result<Option<Stored>, Failure> {
    let tags: Vec<&Tag> = put.reference.tag().into_iter().chain(&put.tags).collect();
    let place = tags.iter().find_map(|tag| Place::at(put.repository.as_str(), tag.as_str()));
    let Some((resources, place)) = resources(call).zip(place) else { return Ok(None) };
    // The registry refuses what cannot be parsed, or has another digest.
    let Ok(manifest) = Manifest::parse(&put.content, put.content_type.as_ref()) else { return Ok(None) };
    let digest = pushes::digest(put);
    if !resources.belongs_in_record(&place, &manifest)
        || put.reference.digest().is_some_and(|named| *named != digest)
    {
        return Ok(None);
    }
    if tags.len() > 1 {
        return Err(Failure::Invalid(format!("push settings to the tag {} alone", place.tag)));
    }
    let setting = if is_stub(&manifest) {
        present_setting(call, &place, digest).ok_or_else(|| {
            Failure::Invalid(format!(
                "this manifest only stands for settings of {}, which another registry has: use `gossamer import`",
                place.repository
            ))
        })?
    } else {
        call.registry().read_document(&place, &manifest, &put.content).await?
    };
    let push =
        Push { author: put.author.clone(), condition: put.condition.clone(), kept: put.kept.clone(), past };
    match resources.push_setting(call.user(), &place, &setting, &push).await {
        Ok(sequence) => Ok(Some(Stored { digest, subject: None, sequence })),
        Err(resources::Error::Registry(error)) => Err(pushes::not_stored(call, &put.repository, error).await),
        Err(error) => Err(failure(error)),
    }
}

/// The document of a stub, if the client asks for that, as `gossamer import` does.
pub(super) async fn document(
    call: &Call<'_>,
    (stored, reference): (&RepositoryName, &Reference),
    found: &StoredManifest,
) -> Result<Option<Response>, Failure> {
    if call.method() != Method::GET || !is_stub(&found.manifest) {
        return Ok(None);
    }
    let place = reference.tag().and_then(|tag| Place::at(stored.as_str(), tag.as_str()));
    let Some((resources, place)) = resources(call).zip(place) else { return Ok(None) };
    resources.latest().await.map_err(failure)?;
    let setting = present_setting(call, &place, found.digest)
        .ok_or_else(|| Failure::NotYet(format!("the settings of {} are changing", place.repository)))?;
    parts::require_members(call, &setting).await?;
    let encoded = place.document(&setting);
    upstream_urls::require_document(call, stored, &setting).await?;
    let manifest = Manifest::parse(&encoded.content, Encoded::MEDIA_TYPE.parse().ok().as_ref())
        .map_err(gossamer_registry::Error::from)?;
    let document =
        Arc::new(StoredManifest { digest: encoded.digest, content: encoded.content.into(), manifest });
    Ok(Some(downloads::serve_manifest(call, stored, &document)))
}

pub(super) fn wants_document(call: &Call<'_>) -> bool {
    call.headers().contains_key(DOCUMENT_HEADER)
}

/// For a deletion in an OCI repository, or its undo.
pub(super) async fn with_stubs<T>(
    call: &Call<'_>,
    stored: &RepositoryName,
    changing: impl Future<Output = Result<T, gossamer_registry::Error>>,
) -> Result<T, Failure> {
    match resources(call) {
        Some(resources) => {
            Box::pin(resources.with_stubs(call.user(), stored, changing)).await.map_err(failure)
        }
        None => Ok(changing.await?),
    }
}

/// A file would take the tag of the stub.
pub(super) fn refuse_files(call: &Call<'_>, stored: &RepositoryName) -> Result<(), Failure> {
    let place = Place::in_part(stored.as_str()).filter(|place| place.form == Form::Packages);
    match resources(call).zip(place) {
        Some((resources, place)) if resources.has_settings_in_record(place.repository.as_str()) => {
            Err(Failure::ReadOnly(format!(
                "{stored} has no files: change the settings of {} instead",
                place.repository
            )))
        }
        Some(_) | None => Ok(()),
    }
}

/// What the record has, if that is what this stub stands for.
fn present_setting(call: &Call<'_>, place: &Place, stub: Digest) -> Option<Setting> {
    let records = call.registry().records();
    let section = records.sections(place.repository.as_str())?.get(place.form)?;
    (section.revision == stub).then(|| section.setting.clone())
}

pub(super) fn failure(error: resources::Error) -> Failure {
    if let resources::Error::Registry(error) = error {
        error.into()
    } else if let resources::Error::Invalid(reason) = error {
        Failure::Invalid(reason)
    } else if let resources::Error::Conflict(reason) = error {
        Failure::Conflict(reason)
    } else {
        Failure::NotYet(error.to_string())
    }
}
