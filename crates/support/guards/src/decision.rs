//! Decides what each guard has against an artifact, once all about it is known.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use time::OffsetDateTime;

use crate::{ActiveGuard, Block, Flaw, IMAGE, Scan, Severity, Waiver};

/// Maven and apt show only a status line, which has no room for more.
const NAMED_MAX: usize = 2;

/// What is known of one version of a package, or of one image.
#[derive(Clone, Debug, Default)]
pub struct Evidence {
    /// Such as `npm`, or [`IMAGE`].
    pub format: String,
    /// Its own name comes first. A waiver can also name a source package, or a snapshot's source.
    pub names: Vec<String>,
    pub version: String,
    /// From advisories.
    pub flaws: BTreeSet<Flaw>,
    /// The ids of the flaws for which a waiver must have its own name.
    #[doc(hidden)]
    pub own_flaws: BTreeSet<String>,
    /// Why there may be more flaws.
    pub unjudged: Option<String>,
    /// Those that apply.
    pub blocks: Vec<Block>,
    /// Those that may apply, each with the reason why that is not known.
    pub unjudged_blocks: Vec<(Block, String)>,
    /// The keys that have signed it, or an index above it.
    pub signers: BTreeSet<String>,
    /// The newest by each key. None for what cannot be scanned.
    pub scans: Option<BTreeMap<String, Arc<Scan>>>,
    #[doc(hidden)]
    pub fix: Fix,
}

/// What a reason says about fixes.
#[derive(Clone, Debug, Default)]
#[doc(hidden)]
pub enum Fix {
    /// The first version without each flaw, which may have others.
    #[default]
    OfEachFlaw,
    /// This later version passes all guards.
    Passing(String),
    NonePasses,
    Unnamed,
}

/// What a download gets, the mildest first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "GuardStatus"))]
#[serde(rename_all = "lowercase")]
pub enum Status {
    #[default]
    Allowed,
    Waived,
    /// A guard that only reports would refuse it.
    Reported,
    /// 503.
    Unjudged,
    /// 403.
    Refused,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct Objection {
    /// The guard's name.
    pub guard: String,
    pub status: Status,
    pub reason: String,
}

/// The gravest comes first.
pub fn objections(guards: &[Arc<ActiveGuard>], evidence: &Evidence, now: OffsetDateTime) -> Vec<Objection> {
    let mut objections = Vec::new();
    for active in guards {
        let mut reasons =
            evidence.against_demands(active, |flaw| evidence.is_waived(flaw, active, guards, now));
        reasons.extend(evidence.against_blocks(active));
        if !active.is_readable {
            reasons.push((
                Status::Unjudged,
                "a later release has stored the guard: upgrade this core".to_owned(),
            ));
        }
        let objection = |(status, reason)| Objection { guard: active.guard.name.clone(), status, reason };
        objections.extend(reasons.into_iter().map(objection));
    }
    objections.sort_by_key(|objection| std::cmp::Reverse(objection.status));
    objections
}

impl Evidence {
    /// Those of advisories and of scans, the gravest first.
    pub fn all_flaws(&self) -> Vec<&Flaw> {
        let scanned = self.scans.iter().flat_map(BTreeMap::values).flat_map(|scan| &scan.flaws);
        BTreeSet::from_iter(self.flaws.iter().chain(scanned)).into_iter().rev().collect()
    }

    fn against_demands(
        &self,
        active: &ActiveGuard,
        is_waived: impl Fn(&Flaw) -> bool,
    ) -> Vec<(Status, String)> {
        let guard = &active.guard;
        let mut reasons = Vec::new();
        if self.format == IMAGE && !guard.signers.is_empty() && guard.signers.is_disjoint(&self.signers) {
            let status = if guard.report_unsigned { Status::Reported } else { Status::Refused };
            reasons.push((status, "the image is not signed with a required key".to_owned()));
        }
        let mut flaws = &self.flaws;
        if let Some(scans) = self.scans.as_ref().filter(|_| active.demands_scans()) {
            match guard.scanners.iter().filter_map(|key| scans.get(key)).max_by_key(|scan| scan.finished) {
                Some(newest) => flaws = &newest.flaws,
                None => {
                    let status = if active.enforces_scans() { Status::Refused } else { Status::Reported };
                    reasons.push((
                        status,
                        "the image has no signed scan yet (see `gossamer job runs`)".to_owned(),
                    ));
                }
            }
        }
        let status_of = |flaw: &Flaw| {
            let is_in =
                |severities: &BTreeSet<Severity>| severities.iter().any(|it| it.includes(flaw.severity));
            let is_spared = guard.only_fixed && flaw.fixed.is_none() && flaw.severity != Severity::Malware;
            match (is_in(&guard.refuse), is_in(&guard.report)) {
                (false, false) => Status::Allowed,
                _ if is_spared => Status::Allowed,
                _ if is_waived(flaw) => Status::Waived,
                (false, true) => Status::Reported,
                (true, _) => Status::Refused,
            }
        };
        for status in [Status::Refused, Status::Reported, Status::Waived] {
            let found: Vec<_> = flaws.iter().rev().filter(|flaw| status_of(flaw) == status).collect();
            reasons.extend(self.sentence(&found).map(|reason| (status, reason)));
        }
        if let Some(cause) = self.unjudged.as_ref().filter(|_| guard.judges_flaws()) {
            let status = if guard.refuse.is_empty() { Status::Reported } else { Status::Unjudged };
            reasons.push((status, self.not_judged(cause)));
        }
        reasons
    }

    fn against_blocks(&self, active: &ActiveGuard) -> Vec<(Status, String)> {
        let is_its = |block: &Block| active.guard.blocks.contains(block);
        let blocked = |block: &Block| format!("{} is blocked ({block}): {}", self.label(), block.reason);
        let certain =
            self.blocks.iter().filter(|block| is_its(block)).map(|it| (Status::Refused, blocked(it)));
        let possible = self.unjudged_blocks.iter().find(|(block, _)| is_its(block));
        certain.chain(possible.map(|(_, cause)| (Status::Unjudged, self.not_judged(cause)))).collect()
    }

    fn is_waived(
        &self,
        flaw: &Flaw,
        by: &ActiveGuard,
        guards: &[Arc<ActiveGuard>],
        now: OffsetDateTime,
    ) -> bool {
        let overriding =
            guards.iter().flat_map(|it| &it.guard.waivers).filter(|it| it.overrides == Some(true));
        let mut waivers = by.guard.waivers.iter().chain(overriding);
        waivers.any(|waiver| {
            now < waiver.until && flaw.is_called(&waiver.advisory) && self.is_named_by(waiver, flaw)
        })
    }

    fn is_named_by(&self, waiver: &Waiver, flaw: &Flaw) -> bool {
        let Waiver { format, version, .. } = waiver;
        let names = if self.own_flaws.contains(&flaw.id) { 1 } else { self.names.len() };
        *format == self.format
            && self.names.iter().take(names).any(|name| waiver.names(name))
            && version.as_ref().is_none_or(|version| self.has_version(version))
    }

    fn has_version(&self, version: &str) -> bool {
        if self.format == IMAGE {
            return self.version.starts_with(version);
        }
        version.trim_start_matches('v').eq_ignore_ascii_case(self.version.trim_start_matches('v'))
    }

    fn sentence(&self, flaws: &[&Flaw]) -> Option<String> {
        let mut named: Vec<_> = flaws.iter().take(NAMED_MAX).map(|flaw| self.described(flaw)).collect();
        named.extend((flaws.len() > NAMED_MAX).then(|| format!("and {} more", flaws.len() - NAMED_MAX)));
        (!flaws.is_empty()).then(|| format!("{} has {}", self.label(), named.join(", ")))
    }

    fn described(&self, flaw: &Flaw) -> String {
        let Flaw { id, severity, fixed, .. } = flaw;
        match (&self.fix, fixed) {
            (Fix::Passing(version), _) => format!("{id} ({severity}, fixed in {version})"),
            (Fix::NonePasses, Some(_)) => {
                format!("{id} ({severity}, the fixes that advisories name are refused too)")
            }
            (Fix::Unnamed, _) => format!("{id} ({severity})"),
            (Fix::NonePasses | Fix::OfEachFlaw, _) => flaw.to_string(),
        }
    }

    fn not_judged(&self, cause: &str) -> String {
        format!("{} cannot be judged, because {cause}", self.label())
    }

    fn label(&self) -> String {
        match self.names.first() {
            Some(name) if self.format != IMAGE => format!("{name}@{}", self.version),
            Some(_) | None => "the image".to_owned(),
        }
    }
}
