//! Splits what a rule removes into slices, after any of which a collection may stop.
//!
//! What goes only because something else goes must be in the same slice. Left behind, a manifest without its tag, a child
//! without its index and a signature without its image would all be kept by the next plan.

use std::collections::BTreeMap;

use gossamer_oci::Digest;

use super::attachments;
use super::inventory::Inventory;
use super::removal::{Item, Removal};

/// The tags and manifests among `removals`, in their order within each slice. A slice ends once it has `size` of them.
pub(crate) fn split(inventory: &Inventory, mut removals: Vec<Removal>, size: usize) -> Vec<Vec<Removal>> {
    // Each blob can be decided on its own, later.
    removals.retain(|removal| !matches!(removal.item, Item::Blob(_)));
    let mut ties = ties(inventory, &removals);
    let mut left: BTreeMap<_, _> = removals.into_iter().enumerate().collect();
    let (mut slices, mut slice) = (Vec::new(), BTreeMap::new());
    while let Some(first) = left.keys().next().copied() {
        let mut open = vec![first];
        while let Some(position) = open.pop() {
            slice.extend(left.remove_entry(&position));
            open.extend(ties.remove(&position).unwrap_or_default());
        }
        if slice.len() >= size || left.is_empty() {
            slices.push(std::mem::take(&mut slice).into_values().collect());
        }
    }
    slices
}

/// For each position in `removals`, those that have to go with it.
fn ties(inventory: &Inventory, removals: &[Removal]) -> BTreeMap<usize, Vec<usize>> {
    let (mut tags, mut manifests) = (BTreeMap::new(), BTreeMap::new());
    for (position, removal) in removals.iter().enumerate() {
        match &removal.item {
            Item::Tag(tag) => tags.insert(tag, position),
            Item::Manifest(digest) => manifests.insert(*digest, position),
            Item::Blob(_) => None,
        };
    }
    let mut ties: BTreeMap<usize, Vec<usize>> = BTreeMap::new();
    let mut tie = |one: Option<&usize>, manifest: &Digest| {
        if let (Some(one), Some(other)) = (one, manifests.get(manifest)) {
            ties.entry(*one).or_default().push(*other);
            ties.entry(*other).or_default().push(*one);
        }
    };
    let attachments = attachments::of(inventory);
    for (tag, digest, _) in &inventory.tags {
        for manifest in attachments.get(tag).into_iter().flatten().chain([digest]) {
            tie(tags.get(tag), manifest);
        }
    }
    for (digest, position) in &manifests {
        for manifest in
            inventory.references.get(digest).into_iter().flatten().chain(inventory.subjects.get(digest))
        {
            tie(Some(position), manifest);
        }
    }
    ties
}
