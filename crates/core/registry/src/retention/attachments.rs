//! Tags that belong to an image: its signatures, attestations and SBOMs.

use std::collections::BTreeMap;

use gossamer_oci::{Digest, Tag};

use super::inventory::Inventory;

/// The digits of a digest that fit into a tag (OCI distribution, "Referrers Tag Schema").
const DIGITS: usize = 64;

/// Each such tag with its image; `None` if the image is not in this repository.
pub(super) type Attachments<'i> = BTreeMap<&'i Tag, Option<Digest>>;

/// Finds the tags that are named after an image, and those of manifests whose subject is in the repository.
pub(super) fn of(inventory: &Inventory) -> Attachments<'_> {
    let name = |digest: &Digest| format!("{}-{:.DIGITS$}", digest.algorithm(), digest.hex());
    let mut images: Option<BTreeMap<String, Digest>> = None;
    let mut attachments = Attachments::new();
    for (tag, digest, _) in &inventory.tags {
        if let Some(named) = named_after(tag) {
            let images = images.get_or_insert_with(|| {
                inventory.manifests.keys().map(|image| (name(image), *image)).collect()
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

/// The `sha256-<hex>` of an index of referrers, or of cosign's `sha256-<hex>.sig`, which may have a prefix.
pub(crate) fn named_after(tag: &Tag) -> Option<&str> {
    ["sha256-", "sha512-"].into_iter().find_map(|algorithm| {
        let (prefix, rest) = tag.as_str().split_at(tag.as_str().rfind(algorithm)?);
        let (named, suffix) = rest.split_at_checked(algorithm.len() + DIGITS)?;
        let is_digest = named.bytes().skip(algorithm.len()).all(|digit| digit.is_ascii_hexdigit());
        (is_digest && (suffix.starts_with('.') || (prefix.is_empty() && suffix.is_empty()))).then_some(named)
    })
}
