//! Tags that belong to an image: its signatures, attestations and SBOMs.

use std::collections::BTreeMap;

use gossamer_oci::attachments::{name_of, named_after};
use gossamer_oci::{Digest, Tag};

use super::inventory::Inventory;

/// Each such tag with its image; `None` if the image is not in this repository.
pub(super) type Attachments<'i> = BTreeMap<&'i Tag, Option<Digest>>;

/// Finds the tags that are named after an image, and those of manifests whose subject is in the repository.
pub(super) fn of(inventory: &Inventory) -> Attachments<'_> {
    let mut images: Option<BTreeMap<String, Digest>> = None;
    let mut attachments = Attachments::new();
    for (tag, digest, _) in &inventory.tags {
        if let Some(named) = named_after(tag) {
            let images = images.get_or_insert_with(|| {
                inventory.manifests.keys().map(|image| (name_of(image), *image)).collect()
            });
            let image = images.get(named).copied();
            // Mirrors tag an image with its own digest, or with that of one of its platforms.
            let mut parts = inventory.references.get(digest).into_iter().flatten().chain([digest]);
            if !parts.any(|part| Some(*part) == image) {
                attachments.insert(tag, image);
            }
        } else if let Some(subject) = inventory.subjects.get(digest)
            && inventory.manifests.contains_key(subject)
        {
            attachments.insert(tag, Some(*subject));
        }
    }
    attachments
}
