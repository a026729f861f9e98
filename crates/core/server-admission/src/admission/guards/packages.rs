//! Gathers the blocks and the advisories that apply to one version of a package.

use gossamer_guards::{Event, Evidence, Verdict, Versions, ecosystems, vulnerabilities};
use gossamer_oci::Digest;
use gossamer_registry::identity::{Origin, layouts};
use time::OffsetDateTime;

use super::Guards;
use super::coverage::Coverage;
use super::verdicts::{Release, fingerprint};
use crate::admission::package::Package;

/// How a version is compared with those of advisories.
#[derive(Clone, Copy)]
enum Epochs {
    Compared,
    Ignored,
}

impl Guards {
    /// None for a file that only describes its version.
    pub(super) async fn of_package(
        &self,
        coverage: &Coverage,
        package: &Package,
        wants_flaws: bool,
    ) -> Option<Evidence> {
        let Package { format, name, version, source, part, origin, .. } = package;
        if ecosystems::is_metadata(format.as_str(), &package.file) {
            return None;
        }
        let mut evidence = Evidence {
            format: format.to_string(),
            names: vec![name.clone()],
            version: version.clone(),
            ..Evidence::default()
        };
        let own = Release { format, package: name, version };
        self.add_blocks(coverage, own, &mut evidence).await;
        if !wants_flaws {
            return Some(evidence);
        }
        if *origin == Origin::Own && !coverage.judges_own {
            let is_public = self.is_public_copy(coverage, package).await;
            if is_public != Ok(true) {
                evidence.unjudged = is_public.err();
                return Some(evidence);
            }
        }
        // Whoever builds a package chooses its source, so that can only add to what is known against it.
        if source.is_none() || !layouts::has_debian_packages(part) {
            self.add_flaws(coverage, own, Epochs::Compared, &mut evidence).await;
        }
        for (package, version) in ecosystems::other_names(format.as_str(), name, version) {
            let release = Release { format, package, version: &version };
            self.add_flaws(coverage, release, Epochs::Compared, &mut evidence).await;
        }
        let Some(source) = source else { return Some(evidence) };
        // For the same reason, a waiver for the source must not lift an advisory that names the package itself.
        evidence.own_flaws = evidence.flaws.iter().map(|flaw| flaw.id.clone()).collect();
        evidence.names.push(source.name.clone());
        let (of_source, epochs) = if !layouts::lacks_source_epochs(part) {
            (&source.version, Epochs::Compared)
        } else if version.rsplit(':').next() == Some(&source.version) {
            // A sub-package that has its source's version has inherited the epoch too.
            (version, Epochs::Compared)
        } else {
            (&source.version, Epochs::Ignored)
        };
        let release = Release { format, package: &source.name, version: of_source };
        let mut of_source = Evidence::default();
        self.add_flaws(coverage, release, epochs, &mut of_source).await;
        of_source.flaws.retain(|flaw| evidence.flaws.iter().all(|known| known.id != flaw.id));
        evidence.flaws.extend(of_source.flaws);
        evidence.unjudged = evidence.unjudged.or(of_source.unjudged);
        Some(evidence)
    }

    /// Stale advisories say nothing about a version that has appeared since. `manifest` is none for a file that is not
    /// stored yet, whose time is known only once it is.
    pub(super) async fn hold_if_newer_than_advisories(
        &self,
        coverage: &Coverage,
        package: &Package,
        manifest: Option<Digest>,
        evidence: &mut Evidence,
    ) {
        if package.origin == Origin::Own || !coverage.judges_flaws() {
            return;
        }
        let Ok(edition) = self.sources.current().await else { return };
        for ecosystem in &coverage.ecosystems {
            let Some(synced) = edition.stale_since(ecosystem) else { continue };
            let time = Box::pin(self.known_since(package, manifest)).await;
            if time.is_none_or(|time| time.truncate_to_second() > synced) {
                evidence.unjudged.get_or_insert_with(|| {
                    format!(
                        "it is newer than the advisories for {ecosystem}, which are from {}: run `gossamer advisories sync`",
                        synced.date()
                    )
                });
            }
        }
    }

    /// The earlier of its publication and its arrival here.
    async fn known_since(&self, package: &Package, manifest: Option<Digest>) -> Option<OffsetDateTime> {
        let activity = self.registry.activity(&package.part, manifest?, None).await.ok();
        activity.map(|activity| activity.pushed).into_iter().chain(package.published).min()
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
        coverage: &Coverage,
        release: Release<'_>,
        epochs: Epochs,
        evidence: &mut Evidence,
    ) {
        for ecosystem in &coverage.ecosystems {
            if let Err(cause) = self.add_flaws_in(ecosystem, release, epochs, evidence).await {
                evidence.unjudged = Some(cause);
            }
        }
    }

    async fn add_flaws_in(
        &self,
        ecosystem: &str,
        release: Release<'_>,
        epochs: Epochs,
        evidence: &mut Evidence,
    ) -> Result<(), String> {
        let edition = self.sources.current().await.map_err(|problem| problem.detail().to_owned())?;
        if !edition.covers(ecosystem) {
            return Err(format!("no source has advisories for {ecosystem}: see `gossamer advisories list`"));
        }
        let found = self.sources.of_package(&edition, ecosystem, release.package).await;
        let found = found.map_err(|problem| problem.detail().to_owned())?;
        let advisories = found.as_slice();
        if advisories.is_empty() {
            return Ok(());
        }
        let stripped: Vec<_>;
        let sets: Vec<_> = match epochs {
            Epochs::Compared => advisories.iter().map(|(advisory, set)| (&advisory.versions, *set)).collect(),
            Epochs::Ignored => {
                stripped =
                    advisories.iter().map(|(advisory, _)| without_epochs(&advisory.versions)).collect();
                stripped.iter().map(|versions| (versions, fingerprint(versions))).collect()
            }
        };
        // OSV writes Go's versions without their `v`.
        let as_typed = |fixed: String| {
            if ecosystem == "Go" { format!("v{}", fixed.trim_start_matches('v')) } else { fixed }
        };
        let mut result = Ok(());
        let mut flaws = Vec::new();
        for (verdict, (advisory, _)) in self.verdicts.of(release, &sets).await.into_iter().zip(advisories) {
            match verdict {
                Ok(Verdict::Unaffected) => {}
                Ok(Verdict::Affected { fixed }) => flaws.push(advisory.flaw(fixed.map(as_typed))),
                Err(cause) => result = Err(cause),
            }
        }
        evidence.flaws.extend(vulnerabilities::distinct(flaws));
        result
    }
}

fn without_epochs(versions: &Versions) -> Versions {
    let mut versions = versions.clone();
    let of_ranges = versions.ranges.iter_mut().flatten().map(|event| match event {
        Event::Introduced(bound)
        | Event::After(bound)
        | Event::Fixed(bound)
        | Event::LastAffected(bound)
        | Event::Limit(bound) => bound,
    });
    for bound in of_ranges.chain(&mut versions.listed) {
        if let Some((_, rest)) = bound.split_once(':') {
            *bound = rest.to_owned();
        }
    }
    versions
}
