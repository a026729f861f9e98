//! The call that changes files: up to a thousand at once, all or none.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::json;
use serde_json::value::RawValue;

use super::{FACTS, Facts, Name, Naming, PACKAGE, Package, TITLE, VERSION, Version};
use crate::{Digest, MediaType, RepositoryName, Tag, media_type};

/// Changes to the files of one repository, for one transaction.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct Commit {
    pub changes: Vec<Change>,
    pub naming: Naming,
    /// The type of the manifests that puts create. Their events go to the plugin that claims it.
    pub artifact_type: Option<MediaType>,
    /// The revision that the repository must still have.
    pub revision: Option<Digest>,
    /// The revisions that packages must still have.
    pub package_revisions: BTreeMap<Package, Digest>,
}

/// One change of a [`Commit`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Change {
    Put(PutFile),
    Copy(CopyFile),
    Delete(DeleteFile),
}

/// Creates or replaces a file, with content that is stored already.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct PutFile {
    pub name: Name,
    pub digest: Digest,
    pub size: u64,
    /// The repository that has the content, if it is another one.
    pub from: Option<RepositoryName>,
    /// By default `application/octet-stream`.
    pub media_type: Option<MediaType>,
    pub package: Option<Package>,
    pub version: Option<Version>,
    pub facts: Option<Facts>,
    /// Those of the manifest, for formats that had their own before there were facts. No list has them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub annotations: BTreeMap<String, String>,
    /// In place of the one that the commit's naming gives.
    pub tag: Option<Tag>,
    #[serde(rename = "if")]
    pub expected: Option<Expected>,
    /// Whether the plugin's rights count instead of its user's, for what the plugin derives.
    #[serde(default)]
    pub as_plugin: bool,
}

/// Takes over the file of this name from another repository. Its manifest, and so its digest, stays the same.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct CopyFile {
    pub name: Name,
    pub from: RepositoryName,
    /// The manifest that the file must have there.
    pub manifest: Option<Digest>,
    /// In place of the one that the commit's naming gives, in both repositories.
    pub tag: Option<Tag>,
    #[serde(rename = "if")]
    pub expected: Option<Expected>,
    /// Whether the plugin's rights count instead of its user's, for what the plugin derives.
    #[serde(default)]
    pub as_plugin: bool,
}

/// Deletes a file, and any further ones in its manifest. That there is none is no error.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct DeleteFile {
    pub name: Name,
    /// In place of the one that the commit's naming gives. If it has other files, [`Expected::Manifest`] must confirm
    /// that they go, too.
    pub tag: Option<Tag>,
    #[serde(rename = "if")]
    pub expected: Option<Expected>,
    /// Whether the plugin's rights count instead of its user's, for what the plugin derives.
    #[serde(default)]
    pub as_plugin: bool,
}

/// The precondition of a change, on the file that it changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Expected {
    Absent,
    /// For a file that never changes. If it exists with the same content, it stays as it is, with its facts.
    AbsentOrSame,
    Present,
    /// The file still has this manifest: neither its content nor its facts have changed.
    Manifest(Digest),
}

/// The precondition for which a commit was refused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Unmet {
    /// That of the change at this position, from 0.
    Change(usize),
    /// The copy at this position does not find its file.
    Source(usize),
    /// The revision of a package, or without one that of the repository.
    Revision(Option<Package>),
}

/// The result of a commit, which is durable.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Committed {
    /// In the order of the changes.
    pub changes: Vec<Outcome>,
}

/// The result of one change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Outcome {
    pub tag: Tag,
    /// None for a delete.
    pub manifest: Option<Digest>,
    /// False if the file was like that before, which may be by this commit if its first answer was lost.
    pub changed: bool,
}

/// Why a commit cannot be carried out in any repository.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum InvalidCommit {
    #[error("a commit has 1 to {} changes, not {}", Commit::CHANGES_MAX, .0)]
    Changes(usize),
    #[error("a commit has at most {} package revisions, not {}", Commit::CHANGES_MAX, .0)]
    Revisions(usize),
    #[error("the commit changes the tag of {0:?} twice")]
    Twice(Name),
    #[error("a commit with puts needs an artifact_type")]
    NoArtifactType,
    #[error("{0}")]
    Json(String),
}

// === impl Commit ===

impl Commit {
    pub const CHANGES_MAX: usize = 1_000;

    /// The longest commit as JSON, and the most that its manifests may have together.
    pub const BYTES_MAX: usize = 16 << 20;

    /// The most layers that its manifests may have together. Only a copy can have several.
    pub const LAYERS_MAX: usize = 4_000;

    /// A commit without changes, whose puts create manifests of this type.
    pub fn new(artifact_type: MediaType) -> Self {
        Self { artifact_type: Some(artifact_type), ..Self::default() }
    }

    /// Like serde, but an error shows the change that it is in.
    #[doc(hidden)]
    pub fn from_json(json: &[u8]) -> Result<Self, InvalidCommit> {
        #[derive(Deserialize)]
        struct Changes<'a> {
            #[serde(borrow)]
            changes: Vec<&'a RawValue>,
        }
        serde_json::from_slice(json).map_err(|error| {
            let changes = serde_json::from_slice(json).map(|Changes { changes }| changes).unwrap_or_default();
            let in_change = changes.iter().enumerate().find_map(|(number, change)| {
                let error = serde_json::from_str::<Change>(change.get()).err()?;
                let form = "a change has only one key: put, copy or delete";
                let cause = if error.is_data() { error.to_string() } else { form.to_owned() };
                Some(format!("change {number}: {cause}, in {:.300}", change.get()))
            });
            InvalidCommit::Json(in_change.unwrap_or_else(|| error.to_string()))
        })
    }

    /// Adds a change.
    #[must_use]
    pub fn with(mut self, change: impl Into<Change>) -> Self {
        self.changes.push(change.into());
        self
    }

    /// The tag of each change, if the commit is valid.
    pub fn tags(&self) -> Result<Vec<Tag>, InvalidCommit> {
        if !(1..=Self::CHANGES_MAX).contains(&self.changes.len()) {
            return Err(InvalidCommit::Changes(self.changes.len()));
        }
        if self.package_revisions.len() > Self::CHANGES_MAX {
            return Err(InvalidCommit::Revisions(self.package_revisions.len()));
        }
        let mut seen = BTreeSet::new();
        let tag = |change: &Change| {
            let tag = change.tag().cloned().unwrap_or_else(|| self.naming.tag(change.name().as_str()));
            if seen.insert(tag.clone()) { Ok(tag) } else { Err(InvalidCommit::Twice(change.name().clone())) }
        };
        self.changes.iter().map(tag).collect()
    }

    /// The manifest that a put creates. Equal puts have equal manifests.
    #[doc(hidden)]
    pub fn manifest(&self, put: &PutFile) -> Result<String, InvalidCommit> {
        let artifact_type = self.artifact_type.as_ref().ok_or(InvalidCommit::NoArtifactType)?;
        let annotations = [
            (TITLE, Some(put.name.as_str())),
            (PACKAGE, put.package.as_ref().map(Package::as_str)),
            (VERSION, put.version.as_ref().map(Version::as_str)),
            (FACTS, put.facts.as_ref().map(Facts::as_str)),
        ];
        let annotations: BTreeMap<_, _> =
            annotations.into_iter().filter_map(|(key, value)| Some((key, value?))).collect();
        let layer = json!({
            "mediaType": put.media_type.as_ref().map_or(media_type::OCTET_STREAM, MediaType::as_str),
            "digest": put.digest,
            "size": put.size,
            "annotations": annotations,
        });
        let mut manifest = json!({
            "schemaVersion": 2,
            "mediaType": media_type::IMAGE_MANIFEST,
            "config": { "mediaType": artifact_type, "digest": Digest::sha256(b""), "size": 0 },
            "layers": [layer],
        });
        if let Some(manifest) = manifest.as_object_mut().filter(|_| !put.annotations.is_empty()) {
            manifest.insert("annotations".to_owned(), json!(put.annotations));
        }
        Ok(manifest.to_string())
    }
}

// === impl Change ===

impl Change {
    pub fn name(&self) -> &Name {
        let (Self::Put(PutFile { name, .. })
        | Self::Copy(CopyFile { name, .. })
        | Self::Delete(DeleteFile { name, .. })) = self;
        name
    }

    pub fn expected(&self) -> Option<Expected> {
        let (Self::Put(PutFile { expected, .. })
        | Self::Copy(CopyFile { expected, .. })
        | Self::Delete(DeleteFile { expected, .. })) = self;
        *expected
    }

    pub fn is_as_plugin(&self) -> bool {
        let (Self::Put(PutFile { as_plugin, .. })
        | Self::Copy(CopyFile { as_plugin, .. })
        | Self::Delete(DeleteFile { as_plugin, .. })) = self;
        *as_plugin
    }

    fn tag(&self) -> Option<&Tag> {
        let (Self::Put(PutFile { tag, .. })
        | Self::Copy(CopyFile { tag, .. })
        | Self::Delete(DeleteFile { tag, .. })) = self;
        tag.as_ref()
    }
}

impl From<PutFile> for Change {
    fn from(put: PutFile) -> Self {
        Self::Put(put)
    }
}

impl From<CopyFile> for Change {
    fn from(copy: CopyFile) -> Self {
        Self::Copy(copy)
    }
}

impl From<DeleteFile> for Change {
    fn from(delete: DeleteFile) -> Self {
        Self::Delete(delete)
    }
}

impl PutFile {
    pub fn new(name: Name, digest: Digest, size: u64) -> Self {
        Self {
            name,
            digest,
            size,
            from: None,
            media_type: None,
            package: None,
            version: None,
            facts: None,
            annotations: BTreeMap::new(),
            tag: None,
            expected: None,
            as_plugin: false,
        }
    }
}

impl CopyFile {
    pub fn new(name: Name, from: RepositoryName) -> Self {
        Self { name, from, manifest: None, tag: None, expected: None, as_plugin: false }
    }
}

impl DeleteFile {
    pub fn new(name: Name) -> Self {
        Self { name, tag: None, expected: None, as_plugin: false }
    }
}

// === impl Expected ===

impl Expected {
    /// Whether it holds for a tag that points at `manifest`. The caller has ruled out the same content.
    #[doc(hidden)]
    pub fn holds(self, manifest: Option<Digest>) -> bool {
        match self {
            Self::Absent | Self::AbsentOrSame => manifest.is_none(),
            Self::Present => manifest.is_some(),
            Self::Manifest(expected) => manifest == Some(expected),
        }
    }
}

// === impl Committed ===

impl Committed {
    /// Adds the result of the next change.
    #[doc(hidden)]
    pub fn push(&mut self, tag: Tag, manifest: Option<Digest>, changed: bool) {
        self.changes.push(Outcome { tag, manifest, changed });
    }
}
