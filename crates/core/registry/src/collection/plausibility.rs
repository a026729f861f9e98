//! Decides whether a collection would remove so much that an operator has to confirm it.

use super::Collection;
use crate::catalog::Amounts;

/// Fewer tags, manifests or blobs are removed without asking: in a small registry, any removal is a large share.
const ITEMS_MIN: u64 = 100;

/// Crashes leave fewer orphans, and fewer bytes in them.
const ORPHANS_MIN: u64 = 10;
const ORPHAN_BYTES_MIN: u64 = 1 << 30;

/// Why the `planned` collection needs confirmation, if it does. A registry of short-lived builds loses most of its
/// content every day, so twice what was `confirmed` is plausible. Many orphans never are. The `replaced` blobs, such
/// as old indexes and advisories, say nothing about a loss.
pub(super) fn objection(
    planned: &Collection,
    all: Amounts,
    confirmed: Amounts,
    replaced: u64,
) -> Option<String> {
    let (report, bytes) = (&planned.report, planned.orphan_bytes);
    if report.orphans > all.blobs
        || (report.orphans >= ORPHANS_MIN && report.orphans > all.blobs / 10)
        || (bytes >= ORPHAN_BYTES_MIN && bytes > all.bytes / 10)
    {
        return Some(format!(
            "it would remove {} orphans ({bytes} bytes) beside the {} blobs ({} bytes) of the catalog, which may be \
             older than the store",
            report.orphans, all.blobs, all.bytes
        ));
    }
    [
        ("tags", report.tags, all.tags, confirmed.tags),
        ("manifests", report.manifests, all.manifests, confirmed.manifests),
        ("blobs", report.blobs.saturating_sub(replaced), all.blobs.saturating_sub(replaced), confirmed.blobs),
    ]
    .into_iter()
    .find(|&(_, count, all, confirmed)| count >= ITEMS_MIN && count > all / 2 && count / 2 > confirmed)
    .map(|(what, count, all, _)| format!("it would remove {count} of the {all} {what} of the registry"))
}
