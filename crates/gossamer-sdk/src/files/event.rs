//! What an event changes in the list of files. Pure.

use crate::{Action, Descriptor, Digest, Event, Manifest, Tag};
use time::OffsetDateTime;

use super::{DETAILS, FileFormat};
use crate::layout::{FileName, Repository, TITLE};

/// One file, as a tag of the registry defines it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct File {
    pub tag: Tag,
    pub manifest: Digest,
    /// Digest of the content.
    pub id: Digest,
    pub name: String,
    pub uploaded: OffsetDateTime,
    /// In bytes.
    pub size: u64,
    /// What the format has put into the annotation [`DETAILS`]; empty without it.
    pub details: String,
}

// === impl File ===

impl File {
    /// Whether the core can find the file by its name. Files pushed with any other tag are only listed.
    pub fn is_known_by_name<F: FileFormat>(&self) -> bool {
        F::tag(&self.name).as_ref() == Some(&self.tag)
    }

    /// Under a tag of its own, a format's file has only the last component of the name that the catalog knows.
    pub(super) fn shown<F: FileFormat>(mut self) -> Self {
        if let Some((_, last)) =
            self.name.rsplit_once('/').filter(|_| !self.is_known_by_name::<F>() && !F::NEEDS_TABLE)
        {
            self.name = last.to_owned();
        }
        self
    }

    /// As the API returns it.
    pub fn record(&self) -> serde_json::Value {
        let Self { tag, id, name, uploaded, size, .. } = self;
        let upload_time = crate::beskar::written(*uploaded);
        serde_json::json!({ "tag": tag, "id": id.hex(), "name": name, "upload_time": upload_time, "size": size })
    }
}

/// The effect of an event on the files of one repository.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    Put(File),
    /// Removes the tag if it still pointed at this manifest.
    Untag(Tag, Digest),
    /// Removes every file that still pointed at this manifest.
    Delete(Digest),
    Clear,
    /// Only adds an entry to the repository's log.
    Log {
        time: OffsetDateTime,
        message: String,
    },
}

/// The repository that an event is about, and what it changes there. None if it is not about one of our files.
pub(crate) fn change<F: FileFormat>(event: &Event) -> Option<(Repository<F>, Change)> {
    let repository = Repository::of_content(&event.repository)?;
    let change = match (event.action, &event.tag) {
        (Action::ManifestPut | Action::TagPut, Some(tag)) => put::<F>(event, tag),
        (Action::ManifestPut | Action::TagPut, None) => return None, // not a file until it has a tag
        (Action::TagDelete, Some(tag)) => Change::Untag(tag.clone(), event.digest),
        (Action::TagDelete, None) => return None,
        (Action::ManifestDelete, _) => Change::Delete(event.digest),
        (Action::RepositoryDelete, _) => Change::Clear,
    };
    Some((repository, change))
}

fn put<F: FileFormat>(event: &Event, tag: &Tag) -> Change {
    let manifest = crate::manifest_of(event).map_err(|error| error.to_string());
    match manifest.and_then(|manifest| file::<F>(&manifest, event.digest, tag, event.time)) {
        Ok(file) => Change::Put(file),
        Err(reason) => Change::Log {
            time: event.time,
            message: format!("{tag} at {} is not a file: {reason}", event.digest),
        },
    }
}

/// The file that a manifest defines at `tag`, or the reason why it does not.
pub(crate) fn file<F: FileFormat>(
    manifest: &Manifest,
    digest: Digest,
    tag: &Tag,
    uploaded: OffsetDateTime,
) -> Result<File, String> {
    let details = manifest.annotations().get(DETAILS);
    let layer = file_layer::<F>(manifest)
        .or_else(|| details.and(manifest.layers().first()))
        .ok_or("it has no layer with a file")?;
    let title = layer.annotations.get(TITLE).ok_or("its layer has no title")?;
    let name = FileName::of_title(title, tag).map_err(|error| format!("invalid title: {error}"))?;
    Ok(File {
        tag: tag.clone(),
        manifest: digest,
        id: layer.digest,
        name: name.as_str().to_owned(),
        uploaded: super::calls::published(layer, uploaded),
        size: layer.size,
        details: details.cloned().unwrap_or_default(),
    })
}

/// The layer that the policy would serve.
pub(crate) fn file_layer<F: FileFormat>(manifest: &Manifest) -> Option<&Descriptor> {
    manifest.layers().iter().find(|layer| layer.media_type.as_str() == F::FILE_TYPE)
}

#[cfg(test)]
pub(crate) mod tests;
