//! All guards of one moment, arranged for finding those of a repository and the blocks of a package.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use gossamer_oci::Digest;

use crate::scope::REGISTRY;
use crate::{Block, Guard, IMAGE, Reach, Scope, Severity, Versions, ecosystems, names_repository};

/// In place of a package, the key of all blocks that have a pattern.
const PATTERNS: &str = "*";

type ByPackage = BTreeMap<String, Vec<(Block, Versions)>>;

#[derive(Debug, Default, PartialEq, Eq)]
pub struct GuardSet {
    by_name: BTreeMap<String, Arc<ActiveGuard>>,
    of_patterns: Vec<Arc<ActiveGuard>>,
}

#[derive(Debug, PartialEq, Eq)]
pub struct ActiveGuard {
    /// With the registry's scanners if it has none.
    pub guard: Guard,
    /// False if a later release has stored it. Nothing that it covers is served then.
    pub is_readable: bool,
    /// By format.
    blocks: BTreeMap<String, ByPackage>,
    /// The positions of the blocks that have each digest.
    by_digest: BTreeMap<Digest, Vec<usize>>,
    /// The blocks of a digest whose image the core has not found, so that its platforms are unknown.
    pub unresolved_digests: Vec<Block>,
    /// Differs for guards that do, and is the same at each core.
    #[doc(hidden)]
    pub fingerprint: Digest,
}

impl GuardSet {
    /// A guard that cannot be read is given as none.
    pub fn new(guards: &BTreeMap<&str, Option<&Guard>>) -> Self {
        let registry = guards.get(REGISTRY).copied().flatten();
        let scanners = registry.map(|guard| guard.scanners.clone()).unwrap_or_default();
        let mut set = Self::default();
        for (&name, guard) in guards {
            let active = Arc::new(ActiveGuard::new(name, *guard, &scanners));
            if let Scope::Pattern(_) = Scope::of(name) {
                set.of_patterns.push(Arc::clone(&active));
            }
            set.by_name.insert(name.to_owned(), active);
        }
        set
    }

    pub fn is_empty(&self) -> bool {
        self.by_name.is_empty()
    }

    pub fn all(&self) -> impl Iterator<Item = &Arc<ActiveGuard>> {
        self.by_name.values()
    }

    pub fn has_keys(&self) -> bool {
        self.all().any(|active| !active.guard.signers.is_empty() || !active.guard.scanners.is_empty())
    }

    pub fn get(&self, name: &str) -> Option<&Arc<ActiveGuard>> {
        self.by_name.get(name)
    }

    /// Those of a repository, which `team` owns. The widest come first.
    pub fn covering(&self, repository: &str, team: Option<&str>) -> Vec<Arc<ActiveGuard>> {
        let wide = self.of_patterns.iter().filter(|active| names_repository(&active.guard.name, repository));
        let of_team = team.and_then(|team| self.by_name.get(&Scope::Team(team).name()));
        wide.chain(of_team).chain(self.by_name.get(repository)).cloned().collect()
    }
}

impl ActiveGuard {
    pub(crate) fn new(name: &str, stored: Option<&Guard>, scanners: &BTreeSet<String>) -> Self {
        let mut guard = stored.cloned().unwrap_or_else(|| Guard::empty(name));
        if guard.scanners.is_empty() && guard.scope().reach().includes(None) {
            guard.scanners.clone_from(scanners);
        }
        let mut blocks = BTreeMap::<_, ByPackage>::new();
        let mut by_digest = BTreeMap::<_, Vec<_>>::new();
        let mut unresolved_digests = Vec::new();
        for (position, block) in guard.blocks.iter().enumerate() {
            for digest in &block.digests {
                by_digest.entry(*digest).or_default().push(position);
            }
            if block.names_digest() && block.lacks_digests() {
                unresolved_digests.push(block.clone());
            }
            let versions = block.parse_versions().unwrap_or_else(|_| Versions::all());
            let package = if block.package.contains('*') { PATTERNS } else { &block.package };
            let package = ecosystems::normalised_in(&block.format, package);
            let of_format = blocks.entry(block.format.clone()).or_default();
            of_format.entry(package).or_default().push((block.clone(), versions));
        }
        let fingerprint = Digest::sha256(serde_json::json!(guard).to_string().as_bytes());
        Self { guard, is_readable: stored.is_some(), blocks, by_digest, unresolved_digests, fingerprint }
    }

    pub fn has_blocks(&self, format: &str) -> bool {
        self.blocks.contains_key(format)
    }

    /// Whether it blocks any image under every name.
    pub fn has_blocked_digests(&self) -> bool {
        !self.by_digest.is_empty() || !self.unresolved_digests.is_empty()
    }

    pub fn blocks_of_digest(&self, digest: &Digest) -> Vec<&Block> {
        let positions = self.by_digest.get(digest).into_iter().flatten();
        positions.filter_map(|position| self.guard.blocks.get(*position)).collect()
    }

    pub fn blocks(&self, format: &str, package: &str) -> Vec<&(Block, Versions)> {
        let under = |key: &str| self.blocks.get(format).and_then(|all| all.get(key)).into_iter().flatten();
        let name = ecosystems::normalised_in(format, package);
        let by_name = under(&name).filter(|_| name != PATTERNS);
        let by_pattern =
            under(PATTERNS).filter(|(block, _)| ecosystems::names_package(format, &block.package, package));
        by_name.chain(by_pattern).collect()
    }

    /// A guard that is also for packages leaves images alone until it has a scanner. That is an [`omission`](crate::omissions).
    pub fn demands_scans(&self) -> bool {
        let is_for_images = self.guard.scope().reach() == Reach::Images || !self.guard.scanners.is_empty();
        is_for_images && !self.guard.only_packages && self.guard.judges_vulnerabilities()
    }

    pub fn enforces_scans(&self) -> bool {
        self.demands_scans() && self.guard.refuse.iter().any(|severity| *severity != Severity::Malware)
    }

    /// Whether it can do more than report. `format` is none for images.
    pub fn can_refuse(&self, format: Option<&str>) -> bool {
        match format {
            _ if !self.is_readable => true,
            Some(format) => self.has_blocks(format) || !self.guard.refuse.is_empty(),
            None => self.has_blocks(IMAGE) || self.can_refuse_any_image(),
        }
    }

    /// Whether it demands a signature or a scan, and does more than report.
    #[doc(hidden)]
    pub fn can_refuse_any_image(&self) -> bool {
        !self.is_readable
            || self.enforces_scans()
            || (!self.guard.signers.is_empty() && !self.guard.report_unsigned)
    }
}
