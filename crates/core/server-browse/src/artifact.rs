//! Describes one artifact with all that is known of it, and finds the blobs of its attachments.
//!
//! Both read only what is stored: a cache fetches nothing for them, and they count as no download.

mod attachments;
mod contents;
mod facts;
mod reader;
#[cfg(test)]
mod tests;

use std::time::Duration;

use gossamer_oci::files::{File, Source};
use gossamer_oci::{Digest, Reference, Tag};
use gossamer_registry::{Blob, Error, StoredManifest};
use gossamer_server_api::{Fields, api, text, texts};
use gossamer_server_cache::cache::Caches;
use gossamer_server_gateway::admission::Admission;
use gossamer_server_gateway::responses::problem::Problem;
use http::StatusCode;
use time::OffsetDateTime;
use tokio::time::timeout;

use crate::content::{Place, failed, timestamp, turn};
pub use reader::Reader;

const TIME_MAX: Duration = Duration::from_secs(30);
const TAGS_MAX: usize = gossamer_registry::premises::TAGS_SEEN_MAX;
const INDEXES_MAX: usize = 16;

/// `name` chooses one of the files of the manifest.
pub async fn details(
    reader: Reader<'_>,
    reference: Reference,
    name: Option<&str>,
) -> Result<api::ArtifactDetails, Problem> {
    let _turn = turn(reader.principal).await?;
    let slow =
        |_| Problem::new(StatusCode::SERVICE_UNAVAILABLE, "admission or the store is too slow; try again");
    let described = timeout(TIME_MAX, describe(reader, reference, name)).await.map_err(slow)?;
    described.map_err(|error| unread(&error))
}

/// The blob, if the user may have its content.
pub async fn blob(reader: &Reader<'_>, digest: &Digest) -> Result<Blob, Problem> {
    // First, so that the answer does not tell what exists.
    reader.require_old_enough(digest).await?;
    let blob = reader.registry.blob(reader.name(), digest).await.map_err(|error| unread(&error))?;
    reader.require_blob(digest, reader::Purpose::Download).await?;
    Ok(blob)
}

async fn describe(
    mut reader: Reader<'_>,
    reference: Reference,
    name: Option<&str>,
) -> Result<api::ArtifactDetails, Error> {
    let registry = reader.registry;
    let stored = registry.manifest(reader.name(), &reference).await?;
    let tags = registry.tags_of(reader.name(), &stored.digest).await?;
    let file = file(&reader.place, &stored, reference.tag().or(tags.first()), name)?;
    // A file is downloaded by its name, which stands for its tag.
    let tag = reference.tag().or(file.as_ref().filter(|file| file.naming.is_some()).map(|file| &file.tag));
    let verdict = reader.judge(&stored, tag).await;
    let mut content = None;
    if verdict.allows() {
        content = Some(contents::describe(&mut reader, &stored, file.as_ref()).await?);
    }
    let indexes = indexes(&mut reader, stored.digest).await?;
    let attachments = attachments::describe(&mut reader, &stored, &indexes, verdict.allows()).await?;
    let activity = registry.activity(reader.name(), stored.digest, file.as_ref()).await?;
    let tagged = match tag {
        Some(tag) => registry.tag_time(reader.name(), tag).await?,
        None => None,
    };
    Ok(Fields::<api::ArtifactDetails> {
        repository: reader.place.repository.clone(),
        stored: reader.name().to_string(),
        digest: stored.digest.to_string(),
        media_type: stored.manifest.media_type().to_string(),
        artifact_type: text(stored.manifest.event_media_type()),
        tags: texts(reader.first(&tags, TAGS_MAX, "tags")),
        indexes: texts(indexes),
        file: file.map(|file| describe_file(&reader.place, &file)),
        push: reader.push(&activity),
        tagged: tagged.and_then(timestamp),
        downloads: activity.downloads.map_or(0, |downloads| downloads.total),
        last_download: activity.downloads.and_then(|downloads| timestamp(downloads.latest)),
        admission: verdict.describe(),
        content,
        attachments,
        has_keys: reader.admission().is_some_and(Admission::has_keys),
        is_cached: reader
            .head
            .extensions
            .get::<Caches>()
            .is_some_and(|caches| caches.of(reader.name()).is_some()),
        omissions: reader.omissions.into_iter().collect(),
    }
    .build())
}

/// Outside plugins, a manifest is taken for a file only if one is named.
fn file(
    place: &Place,
    stored: &StoredManifest,
    tag: Option<&Tag>,
    name: Option<&str>,
) -> Result<Option<File>, Error> {
    let found = tag.filter(|_| name.is_some() || place.plugin.is_some()).and_then(|tag| {
        let source = Source {
            tag,
            digest: stored.digest,
            manifest: &stored.manifest,
            time: OffsetDateTime::UNIX_EPOCH,
        };
        let has_name = |file: &File| name == Some(place.file_name(file.name.as_str()));
        source.find(name).or_else(|| source.find(None).filter(has_name))
    });
    let exists = found.as_ref().map_or(name.is_none(), |file| place.shows_name(file.name.as_str()));
    if exists { Ok(found) } else { Err(Error::ManifestUnknown(stored.digest.into())) }
}

fn describe_file(place: &Place, file: &File) -> api::ArtifactFile {
    let is_stated = file.package.is_some() && file.version.is_some();
    let presentation = if is_stated { None } else { place.presentation.as_ref() };
    let (package, version) = presentation
        .and_then(|presentation| presentation.package_of(place.part(), file.name.as_str()))
        .unzip();
    Fields::<api::ArtifactFile> {
        name: place.file_name(file.name.as_str()).to_owned(),
        digest: file.digest.to_string(),
        bytes: file.size,
        package: package.or_else(|| text(file.package.as_ref())),
        version: version.or_else(|| text(file.version.as_ref())),
        is_named: file.naming.is_some() || file.tag.as_str() == file.name.as_str(),
    }
    .build()
}

async fn indexes(reader: &mut Reader<'_>, digest: Digest) -> Result<Vec<Digest>, Error> {
    let parents = reader.registry.parents(reader.name(), &digest, INDEXES_MAX + 1).await?;
    let mut indexes = Vec::new();
    for &parent in reader.first(&parents, INDEXES_MAX, "indexes") {
        // A manifest can also be named as a layer.
        let found = reader.find(parent.into()).await?;
        if found.is_some_and(|found| found.manifest.children().iter().any(|child| child.digest == digest)) {
            indexes.push(parent);
        }
    }
    Ok(indexes)
}

/// What a client is told of an error of the registry.
pub fn unread(error: &Error) -> Problem {
    if matches!(error, Error::ManifestUnknown(_) | Error::BlobUnknown(_)) {
        return Problem::new(StatusCode::NOT_FOUND, "the repository has no such artifact");
    }
    failed(error)
}
