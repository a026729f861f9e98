//! What an event means for a repository. Pure.

pub(crate) use gossamer_sdk::layout::TITLE;
use gossamer_sdk::{Action, Descriptor, Digest, Event, Manifest, Tag, manifest_of};
use time::OffsetDateTime;

use crate::media_types::{EXTRA_TYPE_PREFIX, RPM_TYPE};
use crate::properties::PROPERTIES_TAG;
use crate::repository::{FileName, Part, Repository};

/// The tag of the published metadata. It is our own, so its events are ignored.
pub(crate) const REPOMD_TAG: &str = "repomdxml";

/// The tag of the record of the last sync, next to the metadata. It is not a type of metadata.
pub(crate) const SYNC_TAG: &str = "sync";

/// The longest type of metadata, in bytes: it becomes part of a media type, and real ones have about ten.
const EXTRA_TAG_BYTES_MAX: usize = 64;

/// A package as described by its manifest. The content of the file is not known yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Pushed {
    pub(crate) tag: Tag,
    pub(crate) manifest: Digest,
    /// Digest of the file.
    pub(crate) id: Digest,
    /// In bytes.
    pub(crate) size: u64,
    pub(crate) file: FileName,
    pub(crate) time: OffsetDateTime,
}

/// Pushed metadata: groups, advisories, modules …
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Extra {
    /// Its type in `repomd.xml`, and the tag that it was pushed to.
    pub(crate) tag: Tag,
    pub(crate) manifest: Digest,
    /// Digest of the file.
    pub(crate) id: Digest,
    /// In bytes.
    pub(crate) size: u64,
    pub(crate) file: String,
    pub(crate) time: OffsetDateTime,
}

/// What an event means for a repository.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    Package(Pushed),
    Extra(Extra),
    /// The repository's properties were set.
    Properties,
    Gone(Part, Gone),
    /// Something else was pushed to this tag, and why it is not accepted.
    Invalid {
        part: Part,
        tag: Tag,
        time: OffsetDateTime,
        message: String,
    },
}

/// What no longer exists.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Gone {
    /// The tag, if it still pointed at this manifest.
    Tag(Tag, Digest),
    /// The manifest, and everything that still pointed at it.
    Manifest(Digest),
    Everything,
}

/// The repository that an event is about, and what it means. None if it is not one of ours.
pub(crate) fn change(event: &Event) -> Option<(Repository, Change)> {
    let (repository, part) = Part::of(&event.repository)?;
    let change = match (event.action, &event.tag) {
        (Action::ManifestPut | Action::TagPut, Some(tag)) if tag.as_str() == REPOMD_TAG => return None,
        (Action::ManifestPut | Action::TagPut, Some(tag)) => put(event, part, tag),
        (Action::ManifestPut | Action::TagPut, None) => return None, // ignored until it has a tag
        (Action::TagDelete, Some(tag)) => Change::Gone(part, Gone::Tag(tag.clone(), event.digest)),
        (Action::TagDelete, None) => return None,
        (Action::ManifestDelete, _) => Change::Gone(part, Gone::Manifest(event.digest)),
        (Action::RepositoryDelete, _) => Change::Gone(part, Gone::Everything),
    };
    Some((repository, change))
}

fn put(event: &Event, part: Part, tag: &Tag) -> Change {
    let manifest = manifest_of(event).map_err(|error| error.to_string());
    let read = manifest.and_then(|manifest| match part {
        Part::Packages => package(&manifest, event.digest, tag, event.time).map(Change::Package),
        Part::Repodata if tag.as_str() == PROPERTIES_TAG => Ok(Change::Properties),
        Part::Repodata => extra(&manifest, event.digest, tag, event.time).map(Change::Extra),
    });
    let skipped = |reason| format!("{tag} at {} is skipped: {reason}", event.digest);
    read.unwrap_or_else(|reason| Change::Invalid {
        part,
        tag: tag.clone(),
        time: event.time,
        message: skipped(reason),
    })
}

/// The package that a manifest defines at `tag`, or the reason why it does not.
pub(crate) fn package(
    manifest: &Manifest,
    digest: Digest,
    tag: &Tag,
    time: OffsetDateTime,
) -> Result<Pushed, String> {
    let layer = layer(manifest, |media_type| media_type == RPM_TYPE).ok_or("it has no layer with an RPM")?;
    let file: FileName = title(layer)?.parse().map_err(|error| format!("invalid title: {error}"))?;
    // The policy finds a package by the md5 of its name, and metadata must not list packages that it cannot find.
    if file.tag().as_ref() != Some(tag) {
        return Err(format!("its tag is not the md5 of {file}"));
    }
    let time = gossamer_sdk::files::calls::published(layer, time);
    Ok(Pushed { tag: tag.clone(), manifest: digest, id: layer.digest, size: layer.size, file, time })
}

pub(crate) fn extra(
    manifest: &Manifest,
    digest: Digest,
    tag: &Tag,
    time: OffsetDateTime,
) -> Result<Extra, String> {
    if tag.as_str().len() > EXTRA_TAG_BYTES_MAX {
        return Err(format!("its type has more than {EXTRA_TAG_BYTES_MAX} bytes"));
    }
    let layer = layer(manifest, |media_type| media_type.starts_with(EXTRA_TYPE_PREFIX));
    let layer = layer.ok_or("it has no layer with metadata")?;
    let file = title(layer)?;
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "._-".contains(letter);
    if file.is_empty() || file.starts_with('.') || !file.chars().all(is_plain) {
        return Err("its title is not a name of letters, digits and . _ -".to_owned());
    }
    let file = file.to_owned();
    Ok(Extra { tag: tag.clone(), manifest: digest, id: layer.digest, size: layer.size, file, time })
}

fn layer(manifest: &Manifest, is_it: impl Fn(&str) -> bool) -> Option<&Descriptor> {
    manifest.layers().iter().find(|layer| is_it(layer.media_type.as_str()))
}

/// The title may be a path; only its last component is the name.
fn title(layer: &Descriptor) -> Result<&str, String> {
    let title = layer.annotations.get(TITLE).ok_or("its layer has no title")?;
    Ok(title.rsplit_once('/').map_or(title, |(_, name)| name))
}

#[cfg(test)]
pub(crate) mod tests;
