//! Gathers the blocks and the advisories that apply to one version of a package.

use gossamer_guards::{Evidence, Verdict, ecosystems};

use super::Guards;
use super::coverage::Coverage;
use super::verdicts::{Release, fingerprint};
use crate::admission::package::Package;

impl Guards {
    /// None for a file that only describes its version.
    pub(super) async fn of_package(
        &self,
        coverage: &Coverage,
        package: &Package,
        wants_flaws: bool,
    ) -> Option<Evidence> {
        let Package { format, name, version, source, .. } = package;
        if ecosystems::is_metadata(format.as_str(), &package.file) {
            return None;
        }
        let mut evidence = Evidence {
            format: format.to_string(),
            names: [name].into_iter().chain(source.iter().map(|(name, _)| name)).cloned().collect(),
            version: version.clone(),
            ..Evidence::default()
        };
        let own = Release { format, package: name, version };
        self.add_blocks(coverage, own, &mut evidence).await;
        let release = source.as_ref().map_or(own, |(package, version)| Release { format, package, version });
        for ecosystem in coverage.ecosystems.iter().filter(|_| wants_flaws) {
            if let Err(cause) = self.add_flaws(ecosystem, release, &mut evidence).await {
                evidence.unjudged = Some(cause);
            }
        }
        Some(evidence)
    }

    async fn add_blocks(&self, coverage: &Coverage, release: Release<'_>, evidence: &mut Evidence) {
        let blocks: Vec<_> = coverage
            .guards
            .iter()
            .flat_map(|it| it.blocks(release.format.as_str(), release.package))
            .collect();
        if blocks.is_empty() {
            return;
        }
        let sets: Vec<_> = blocks.iter().map(|(_, versions)| (versions, fingerprint(versions))).collect();
        for (verdict, (block, _)) in self.verdicts.of(release, &sets).await.into_iter().zip(blocks) {
            match verdict {
                Ok(Verdict::Unaffected) => {}
                Ok(Verdict::Affected { .. }) => evidence.blocks.push(block.clone()),
                Err(cause) => evidence.unjudged_blocks.push((block.clone(), cause)),
            }
        }
    }

    async fn add_flaws(
        &self,
        ecosystem: &str,
        release: Release<'_>,
        evidence: &mut Evidence,
    ) -> Result<(), String> {
        let edition = self.sources.current().await.map_err(|problem| problem.detail().to_owned())?;
        if !edition.covers(ecosystem) {
            return Err(format!("no source has advisories for {ecosystem}: see `gossamer advisories list`"));
        }
        let found = self.sources.of_package(&edition, ecosystem, release.package).await;
        let found = found.map_err(|problem| problem.detail().to_owned())?;
        let advisories: Vec<_> = found.iter().flat_map(|found| found.iter()).collect();
        if advisories.is_empty() {
            return Ok(());
        }
        let sets: Vec<_> = advisories.iter().map(|(advisory, set)| (&advisory.versions, *set)).collect();
        // OSV writes Go's versions without their `v`.
        let as_typed = |fixed: String| {
            if ecosystem == "Go" { format!("v{}", fixed.trim_start_matches('v')) } else { fixed }
        };
        let mut result = Ok(());
        for (verdict, (advisory, _)) in self.verdicts.of(release, &sets).await.into_iter().zip(advisories) {
            match verdict {
                Ok(Verdict::Unaffected) => {}
                Ok(Verdict::Affected { fixed }) => {
                    evidence.flaws.extend([advisory.flaw(fixed.map(as_typed))])
                }
                Err(cause) => result = Err(cause),
            }
        }
        result
    }
}
