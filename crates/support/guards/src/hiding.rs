//! Decides which versions an index leaves out. A format does that itself, since an index can have thousands.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use time::OffsetDateTime;

use crate::{
    ActiveGuard, Advisory, Evidence, Fix, Guard, Order, Scope, Status, Verdict, ecosystems, objections,
    vulnerabilities,
};

/// What a core knows against some packages of one repository, as far as it is to be left out of indexes.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Hiding {
    /// As in the header [`STATE_HEADER`](crate::calls::STATE_HEADER). Empty if advisories were lacking.
    pub state: String,
    /// Only with the blocks and waivers of these packages.
    pub guards: Vec<Guard>,
    pub advisories: Vec<Advisory>,
}

/// Versions, by package.
pub type Listed = BTreeMap<String, BTreeSet<String>>;

impl Hiding {
    /// The versions that an order has to know, besides the listed ones.
    pub fn bounds(&self) -> BTreeSet<String> {
        let blocks = self.guards.iter().flat_map(|guard| &guard.blocks);
        let of_blocks: Vec<_> = blocks.filter_map(|block| block.parse_versions().ok()).collect();
        let all = of_blocks.iter().chain(self.advisories.iter().map(|advisory| &advisory.versions));
        all.flat_map(|versions| versions.bounds().map(str::to_owned)).collect()
    }

    /// The packages and versions that are refused, each with the reason.
    pub fn refused(
        &self,
        format: &str,
        listed: &Listed,
        order: &Order,
        now: OffsetDateTime,
    ) -> BTreeMap<(String, String), String> {
        let active = |guard: &Guard| Arc::new(ActiveGuard::new(&guard.name, Some(guard), &BTreeSet::new()));
        let guards: Vec<_> = self.guards.iter().map(active).collect();
        let mut refused = BTreeMap::new();
        for (package, versions) in listed {
            let is_its = |it: &&Advisory| it.package == ecosystems::normalised(&it.ecosystem, package);
            let advisories = self.advisories.iter().filter(is_its);
            let advisories: Vec<_> = advisories.map(|it| (it, it.versions.intervals(order))).collect();
            let blocks: Vec<_> = guards.iter().flat_map(|guard| guard.blocks(format, package)).collect();
            for version in versions {
                let flaws = advisories.iter().filter_map(|(it, intervals)| {
                    match it.versions.verdict_by(intervals, version, order) {
                        Verdict::Affected { fixed } => Some(it.flaw(fixed)),
                        Verdict::Unaffected => None,
                    }
                });
                let blocking =
                    blocks.iter().filter(|(_, it)| it.verdict(version, order) != Verdict::Unaffected);
                let evidence = Evidence {
                    format: format.to_owned(),
                    names: vec![package.clone()],
                    version: version.clone(),
                    flaws: vulnerabilities::distinct(flaws.collect()).into_iter().collect(),
                    blocks: blocking.map(|(block, _)| block.clone()).collect(),
                    fix: Fix::Unnamed,
                    ..Evidence::default()
                };
                let gravest = objections(&guards, &evidence, now).into_iter().next();
                if let Some(objection) = gravest.filter(|it| it.status == Status::Refused) {
                    let reason = format!(
                        "refused by the guard of {}: {}",
                        Scope::of(&objection.guard),
                        objection.reason
                    );
                    refused.insert((package.clone(), version.clone()), reason);
                }
            }
        }
        refused
    }
}
