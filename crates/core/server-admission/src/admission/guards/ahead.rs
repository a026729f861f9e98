//! Tells a format what the guards say about an upstream's versions before they are fetched: for its indexes, and for a
//! download that it would pass on as it arrives.

use gossamer_guards::calls::{DownloadQuery, HidingQuery};
use gossamer_guards::hiding::Hiding;
use gossamer_guards::{Guard, Severity, ecosystems};
use gossamer_oci::{Digest, RepositoryName};
use gossamer_registry::identity::Origin;
use gossamer_server_access::access::Delegation;
use http::StatusCode;
use time::OffsetDateTime;

use super::coverage::Coverage;
use super::{Guards, RefusedDownload, enforce};
use crate::admission::package::Package;
use crate::problem::Problem;

impl Guards {
    /// Changes with all that decides which versions the indexes of this repository leave out. None if nothing does.
    pub async fn hiding_state(&self, repository: &RepositoryName) -> Option<String> {
        let mut names = Vec::new();
        for name in self.formats.members_of(repository).await.ok()?.iter().chain([repository]) {
            let part = format!("{name}/upstream").parse().ok()?;
            names.extend(self.coverage(&part, None).await.ok()?.repositories());
        }
        let guards = self.of_names(&self.in_force(), &names);
        if guards.is_empty() {
            return None;
        }
        let now = OffsetDateTime::now_utc();
        let edition = self.sources.current().await.ok().map(|edition| edition.id);
        let mut state = format!("{edition:?} {names:?}");
        for active in guards {
            let ended = active.guard.waivers.iter().filter(|waiver| waiver.until <= now).count();
            state += &format!(" {} {ended}", active.fingerprint);
        }
        Some(Digest::sha256(state.as_bytes()).hex())
    }

    pub async fn hiding(
        &self,
        HidingQuery { part, delegation, packages }: &HidingQuery,
    ) -> Result<Hiding, Problem> {
        let delegation = self.delegation(delegation)?;
        // First, so that a change in between outdates the answer.
        let state = self.hiding_state(delegation.repository()).await.unwrap_or_default();
        let coverage = self.coverage(part, Some(delegation.repository())).await?;
        let hides_all = coverage.guards.iter().any(|active| active.guard.hide_refused);
        let Some(format) = part.plugin().filter(|_| coverage.can_refuse(part)) else {
            return Ok(Hiding { state, ..Hiding::default() });
        };
        let guards = coverage.guards.iter().map(|active| narrowed(&active.guard, format.as_str(), packages));
        let mut hiding = Hiding { state, guards: guards.collect(), advisories: Vec::new() };
        // Downloads are held back then, and say why.
        if self.add_advisories(&coverage, packages, &mut hiding).await.is_err() {
            hiding.state.clear();
        }
        hiding.advisories.retain(|advisory| hides_all || advisory.severity == Severity::Malware);
        Ok(hiding)
    }

    async fn add_advisories(
        &self,
        coverage: &Coverage,
        packages: &[String],
        hiding: &mut Hiding,
    ) -> Result<(), Problem> {
        for ecosystem in coverage.ecosystems.iter().filter(|_| coverage.judges_flaws()) {
            let edition = self.sources.current().await?;
            for package in packages {
                let found = self.sources.of_package(&edition, ecosystem, package).await?;
                hiding.advisories.extend(found.iter().map(|(advisory, _)| advisory.clone()));
            }
        }
        Ok(())
    }

    /// Refuses what would be refused once it is stored.
    pub async fn check_unfetched(&self, query: DownloadQuery) -> Result<(), Problem> {
        let DownloadQuery { part, delegation, package: name, version, file, digest } = query;
        let delegation = self.delegation(&delegation)?;
        let coverage = self.coverage(&part, Some(delegation.repository())).await?;
        let Some(format) = part.plugin() else { return Ok(()) };
        let package = Package::unstored(format, (name, version), (part, file), Origin::Fetched);
        let mut objection = None;
        if let Some(mut evidence) = self.of_package(&coverage, &package, coverage.judges_flaws()).await {
            self.add_fix(&coverage, &package, &mut evidence).await;
            self.hold_if_newer_than_advisories(&coverage, &package, None, &mut evidence).await;
            objection = coverage.objections(&evidence).into_iter().next();
        }
        let user = delegation.user();
        let mut result = objection.map_or(Ok(()), |it| enforce(&it, user, &package.part));
        if let Some(blob) = digest.filter(|_| result.is_ok() && coverage.can_refuse_in_any_part) {
            let shared = Box::pin(self.against_bytes(&coverage, &package, &blob)).await?;
            result = shared.map_or(Ok(()), |it| enforce(&it, user, &package.part));
        }
        if let Err(problem) = &result {
            let download =
                RefusedDownload::new(problem, user, delegation.repository().as_str(), Some(package));
            download.iter().for_each(|download| self.note_refusal(download));
        }
        result
    }

    fn delegation(&self, header: &str) -> Result<Delegation, Problem> {
        let unknown = || {
            Problem::new(StatusCode::SERVICE_UNAVAILABLE, "this core does not know the client of the request")
        };
        Delegation::decode(&self.access, header.as_bytes()).ok_or_else(unknown)
    }
}

/// With only what can refuse or spare one of these packages.
fn narrowed(guard: &Guard, format: &str, packages: &[String]) -> Guard {
    let Guard { name, refuse, only_fixed, blocks, waivers, .. } = guard;
    let is_meant = |its_format: &str, pattern: &str| {
        its_format == format
            && packages.iter().any(|package| ecosystems::names_package(format, pattern, package))
    };
    Guard {
        refuse: refuse.clone(),
        only_fixed: *only_fixed,
        blocks: blocks.iter().filter(|it| is_meant(&it.format, &it.package)).cloned().collect(),
        waivers: waivers.iter().filter(|it| is_meant(&it.format, &it.package)).cloned().collect(),
        ..Guard::empty(name)
    }
}
