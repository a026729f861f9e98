//! A removed cache leaves its notes, and may be set again. What users push in between must not pass for its own.

use std::collections::HashSet;

use gossamer_oci::{Digest, Manifest, RepositoryName};
use gossamer_registry::{Error, Page, PutManifest, Registry};

use super::{NOTES, author, images, pulls};

/// Deletes the notes that former caches have of a manifest which is about to be pushed, and of those that it lists.
pub async fn note_push(registry: &Registry, put: &PutManifest, digest: Digest) -> Result<(), Error> {
    if put.repository.plugin().is_some() {
        return Ok(());
    }
    let mut below = put.repository.as_str();
    while let Some((prefix, _)) = below.rsplit_once('/') {
        below = prefix;
        let Ok(notes) = format!("{prefix}/{NOTES}").parse::<RepositoryName>() else { continue };
        if found(registry.tags(&notes, &Page { after: None, limit: Some(1) }).await)?.is_none() {
            continue;
        }
        let pushed = Manifest::parse(&put.content, put.content_type.as_ref());
        let mut open: Vec<_> = pushed.iter().flat_map(images::children).chain([digest]).collect();
        let mut seen = HashSet::new();
        while let Some(digest) = open.pop() {
            if !seen.insert(digest) {
                continue;
            }
            if let Some(stored) = found(registry.manifest(&put.repository, &digest.into()).await)? {
                open.extend(images::children(&stored.manifest));
            }
            let tag = pulls::tag(&put.repository, &digest)?;
            if let Some(note) = found(registry.manifest(&notes, &tag.into()).await)? {
                found(registry.delete_manifest(&notes, &note.digest, author(prefix)).await)?;
            }
        }
    }
    Ok(())
}

fn found<T>(result: Result<T, Error>) -> Result<Option<T>, Error> {
    match result {
        Err(Error::NameUnknown(_) | Error::ManifestUnknown(_)) => Ok(None),
        result => result.map(Some),
    }
}
