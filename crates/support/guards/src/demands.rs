//! Compares what two sets of guards refuse of one repository's packages.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::{ActiveGuard, Block, Severity, Versions, ecosystems};

/// The advisories by which some guards refuse a repository's packages.
#[derive(Default)]
struct Demands<'a> {
    /// Each with whether it holds only for what has a fix.
    severities: BTreeSet<(Severity, bool)>,
    ecosystems: BTreeSet<&'a str>,
    also_published: bool,
}

/// Whether `further` guards, such as those of a group, refuse packages that a repository's `own` guards let pass.
#[doc(hidden)]
pub fn refuse_more(
    further: &[Arc<ActiveGuard>],
    own: &[Arc<ActiveGuard>],
    format: &str,
    has_upstream: bool,
) -> bool {
    let mut blocks = further.iter().flat_map(|active| &active.guard.blocks);
    if blocks.any(|block| block.format == format && !is_blocked(block, own)) {
        return true;
    }
    let together = Demands::of(further.iter().chain(own), format);
    let has_advisories = !together.ecosystems.is_empty() && (has_upstream || together.also_published);
    has_advisories && !together.severities.is_empty() && !Demands::of(own.iter(), format).include(&together)
}

/// Only a format knows whether one range lies within another, so a block must have the same versions, or all.
fn is_blocked(block: &Block, guards: &[Arc<ActiveGuard>]) -> bool {
    let wanted = block.parse_versions().ok();
    let mut present = guards.iter().flat_map(|active| active.blocks(&block.format, &block.package));
    present.any(|(_, versions)| Some(versions) == wanted.as_ref() || *versions == Versions::all())
}

impl<'a> Demands<'a> {
    fn of(guards: impl Iterator<Item = &'a Arc<ActiveGuard>>, format: &str) -> Self {
        let mut demands = Self::default();
        demands.ecosystems.extend(ecosystems::of_format(format));
        for active in guards {
            let only_fixed = |severity| active.guard.only_fixed && severity != Severity::Malware;
            demands
                .severities
                .extend(active.guard.refuse.iter().map(|severity| (*severity, only_fixed(*severity))));
            demands.ecosystems.extend(active.guard.named_ecosystems().map(String::as_str));
            demands.also_published |= active.guard.also_published;
        }
        demands
    }

    fn include(&self, other: &Self) -> bool {
        let is_refused = |&(wanted, only_fixed): &(Severity, bool)| {
            let suffices =
                |spares_unfixed: bool| !spares_unfixed || only_fixed || wanted == Severity::Malware;
            self.severities
                .iter()
                .any(|(own, spares_unfixed)| own.includes(wanted) && suffices(*spares_unfixed))
        };
        other.severities.iter().all(is_refused)
            && other.ecosystems.is_subset(&self.ecosystems)
            && (self.also_published || !other.also_published)
    }
}
