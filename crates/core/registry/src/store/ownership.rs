//! Decides whether a store is that of a catalog.

use super::Marker;
use crate::catalog::Binding;

/// One in this many of the catalog's blobs may be missing from a store that agrees with it: disks lose some.
const MISSING_ONE_IN: usize = 10;

/// A sample of the catalog's blobs as found in the store, and one of the store's as found in the catalog.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Comparison {
    pub(super) present: usize,
    pub(super) missing: usize,
    pub(super) known: usize,
    pub(super) unknown: usize,
}

/// Why a store is not used, with the remedy. Each continues a sentence that names the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Mismatch {
    #[error(
        "is in use, but its catalog is missing. Correct `data` and `registry.postgres`, or bring the catalog back with \
         `gossamer restore`. A new registry needs an empty directory or prefix"
    )]
    NoCatalog,
    #[error(
        "belongs to another catalog. Correct `data`, `registry.postgres` and `registry.objects`, or bring that catalog \
         back with `gossamer restore`. A new registry needs an empty directory or prefix"
    )]
    OtherCatalog,
    #[error(
        "belongs to another catalog of this registry, from before or after a restore or a migration. Use that catalog, \
         or, if it is gone for good, run `gossamer adopt store`"
    )]
    OtherCopy,
    #[error(
        "lacks the marker store.json that this catalog gave its store. Correct `registry.objects` (endpoint, bucket \
         and prefix), or, if this is the right store, run `gossamer adopt store`"
    )]
    Unmarked,
    #[error(
        "lacks {missing} of {sampled} sampled blobs of this catalog. Correct `registry.objects` (endpoint, bucket and \
         prefix) and check that all disks are mounted. To change stores, use `gossamer migrate`; if the blobs are \
         lost, `gossamer restore`, or `gossamer adopt store` to go on without them"
    )]
    LacksBlobs { missing: usize, sampled: usize },
    #[error(
        "has blobs that this catalog does not know ({unknown} of {sampled} sampled). Correct `data`, \
         `registry.postgres` and `registry.objects`. If no other catalog needs them, run `gossamer adopt store`"
    )]
    UnknownBlobs { unknown: usize, sampled: usize },
    #[error(
        "has an unreadable marker. Remove its store.json: a store that agrees with the catalog gets a new one"
    )]
    Unreadable,
}

/// Whether the catalog may use the store, and mark it if it has no marker. Other cores use a `shared` catalog, too.
pub(super) fn decide(
    binding: &Binding,
    marker: Option<&Marker>,
    Comparison { present, missing, known, unknown }: Comparison,
    shared: bool,
) -> Result<(), Mismatch> {
    let sampled = present + missing;
    let lacks = Err(Mismatch::LacksBlobs { missing, sampled });
    match marker {
        // A copy that left out the blobs. The loss of a single one is a matter for scrub.
        Some(marker) if marker.catalog == binding.id && missing > 1 && known + unknown == 0 => lacks,
        Some(marker) if marker.catalog == binding.id => Ok(()),
        Some(marker) if marker.origin == binding.origin => Err(Mismatch::OtherCopy),
        Some(_) => Err(Mismatch::OtherCatalog),
        None if missing > 0 && (missing >= present || missing > sampled.div_ceil(MISSING_ONE_IN)) => lacks,
        None if unknown > known => Err(Mismatch::UnknownBlobs { unknown, sampled: known + unknown }),
        // Nothing can be compared yet, but another core would put its blobs elsewhere.
        None if sampled == 0 && binding.marked && shared => Err(Mismatch::Unmarked),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests;
