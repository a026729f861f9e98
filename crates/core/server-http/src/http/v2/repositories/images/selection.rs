//! Decides which tags and images a copy of images is about, and what becomes of those that the target has. Pure.

use std::collections::{BTreeMap, BTreeSet};

use gossamer_oci::attachments::{AttachedTags, TooMany, Update, is_attached};
use gossamer_oci::{Descriptor, Digest, Manifest, RepositoryName, Tag};
use gossamer_registry::StoredManifest;
use gossamer_wildcard::Syntax;
use time::OffsetDateTime;

use crate::http::v2::error::Failure;

/// The tags, and the manifests, of one copy. Its plan has about half a kilobyte for each.
pub(super) const COPIES_MAX: usize = 100_000;

/// Each pattern is compared with each tag, in steps that grow with its length.
const PATTERNS_BYTES_MAX: usize = 32 << 10;

/// The layers of the manifests under cosign's tags.
const COSIGN_TYPES: [&str; 2] =
    ["application/vnd.dev.cosign.simplesigning.v1+json", "application/vnd.dsse.envelope.v1+json"];

/// The tags of the source, as far as a copy needs them.
pub(super) struct Selection {
    patterns: Vec<String>,
    unmatched: BTreeSet<String>,
    /// Those that the patterns name; all if there are no patterns.
    pub(super) tags: BTreeMap<Tag, Digest>,
    /// The images to which no tag leads, with the times of their pushes. Deployments may have pinned them.
    pub(super) untagged: BTreeMap<Digest, OffsetDateTime>,
    pub(super) attached: AttachedTags,
}

impl Selection {
    pub(super) fn new(patterns: &[String]) -> Result<Self, Failure> {
        if patterns.iter().map(|pattern| pattern.len() + 1).sum::<usize>() > PATTERNS_BYTES_MAX {
            let reason = format!(
                "the names have more than {PATTERNS_BYTES_MAX} bytes: use patterns, or several promotions"
            );
            return Err(Failure::Invalid(reason));
        }
        Ok(Self {
            patterns: patterns.to_vec(),
            unmatched: patterns.iter().cloned().collect(),
            tags: BTreeMap::new(),
            untagged: BTreeMap::new(),
            attached: AttachedTags::default(),
        })
    }

    /// Takes one tag of the source.
    pub(super) fn add(&mut self, tag: Tag, digest: Digest) -> Result<(), Failure> {
        self.attached.add(&tag, digest).map_err(too_many)?;
        // Whoever writes `s*` does not mean the `sha256-….sig` of every image.
        let takes_wildcards = !is_attached(&tag, &digest);
        let mut is_named = self.patterns.is_empty();
        for pattern in &self.patterns {
            if pattern == tag.as_str() || (takes_wildcards && Syntax::Shell.matches(pattern, tag.as_str())) {
                self.unmatched.remove(pattern);
                is_named = true;
            }
        }
        if is_named {
            self.tags.insert(tag, digest);
        }
        if self.tags.len() > COPIES_MAX { Err(too_large()) } else { Ok(()) }
    }

    /// Takes one manifest of the source to which nothing leads.
    pub(super) fn add_untagged(
        &mut self,
        stored: &StoredManifest,
        pushed: OffsetDateTime,
    ) -> Result<(), Failure> {
        if !is_superseded_signature(&stored.manifest) {
            self.untagged.insert(stored.digest, pushed);
        }
        if self.untagged.len() > COPIES_MAX { Err(too_large()) } else { Ok(()) }
    }

    /// Once all tags are added, fails if a pattern or the whole copy is about nothing.
    pub(super) fn require_matched(&self, from: &RepositoryName) -> Result<(), Failure> {
        if let Some(pattern) = self.unmatched.first() {
            return Err(Failure::Unknown(format!("no tag of {from} matches {pattern:?}")));
        }
        if self.tags.is_empty() && self.untagged.is_empty() {
            return Err(Failure::Unknown(format!("{from} has no tags: see `gossamer ls`")));
        }
        Ok(())
    }
}

/// cosign leaves such a manifest behind whenever it adds a signature. Nobody pulls it, and a target that demands
/// signatures would refuse it as an unsigned image.
fn is_superseded_signature(manifest: &Manifest) -> bool {
    let is_of_cosign = |layer: &Descriptor| COSIGN_TYPES.contains(&layer.media_type.as_str());
    manifest.subject().is_none()
        && !manifest.layers().is_empty()
        && manifest.layers().iter().all(is_of_cosign)
}

/// What becomes of a tag of the source, under which the target has the manifest `present`.
pub(super) fn update(tag: &Tag, source: &StoredManifest, present: Option<&StoredManifest>) -> Update {
    match present {
        None => Update::Move,
        Some(present) if present.digest == source.digest => Update::Keep,
        Some(present) if is_attached(tag, &source.digest) => {
            Update::between(&source.manifest, &present.manifest)
        }
        Some(_) => Update::Conflict,
    }
}

pub(super) fn too_many(error: TooMany) -> Failure {
    Failure::Invalid(error.to_string())
}

pub(super) fn too_large() -> Failure {
    Failure::Invalid(format!(
        "one copy can have at most {COPIES_MAX} tags and manifests: promote fewer tags at a time"
    ))
}

#[cfg(test)]
mod tests {
    use gossamer_oci::attachments::name_of;

    use super::*;

    fn signature() -> String {
        format!("{}.sig", name_of(&Digest::sha256(b"v1")))
    }

    /// The selected tags, or why there are none.
    fn select(patterns: &[&str]) -> Result<Vec<String>, String> {
        let patterns: Vec<_> = patterns.iter().map(ToString::to_string).collect();
        let mut selection = Selection::new(&patterns).map_err(|failure| failure.to_string())?;
        for tag in ["stable", "v1", "v2", signature().as_str()] {
            selection.add(tag.parse().unwrap(), Digest::sha256(tag.as_bytes())).unwrap();
        }
        selection.require_matched(&"shop/web".parse().unwrap()).map_err(|failure| failure.to_string())?;
        assert_eq!(selection.attached.of(&Digest::sha256(b"v1")).len(), 1);
        Ok(selection.tags.keys().map(ToString::to_string).collect())
    }

    #[test]
    fn a_wildcard_selects_images_and_no_attachments() {
        assert_eq!(select(&["s*", "v[2-9]"]).unwrap(), ["stable", "v2"]);
        assert_eq!(select(&[signature().as_str()]).unwrap(), [signature()]);
        assert_eq!(select(&[]).unwrap().len(), 4);
    }

    #[test]
    fn each_name_must_match_and_all_are_bounded() {
        assert_eq!(select(&["v1", "v3*"]).unwrap_err(), "no tag of shop/web matches \"v3*\"");
        assert!(select(&["*".repeat(PATTERNS_BYTES_MAX).as_str()]).unwrap_err().contains("bytes"));
    }
}
