//! Finds the version that a refusal names as the fix. The first without one flaw may have another, or be blocked.

use std::collections::BTreeSet;

use gossamer_guards::{Evidence, Fix, Status, ecosystems};

use super::Guards;
use super::coverage::Coverage;
use crate::admission::package::Package;

/// Each may take a question to the format.
const CANDIDATES_MAX: usize = 8;

impl Guards {
    /// Sets [`Evidence::fix`] if the package is refused.
    pub(super) async fn add_fix(&self, coverage: &Coverage, package: &Package, evidence: &mut Evidence) {
        let has_own_versions =
            ecosystems::other_names(&evidence.format, &package.name, &package.version).is_empty();
        if has_own_versions && !evidence.flaws.is_empty() && status(coverage, evidence) == Status::Refused {
            evidence.fix = Box::pin(self.passing_fix(coverage, package, evidence)).await;
        }
    }

    async fn passing_fix(&self, coverage: &Coverage, package: &Package, evidence: &Evidence) -> Fix {
        let mut open = fixes(coverage, evidence);
        let mut tried = BTreeSet::new();
        while let Some((_, version)) = open.pop_last() {
            if !tried.insert(version.clone()) {
                continue;
            } else if tried.len() > CANDIDATES_MAX {
                return Fix::Unnamed;
            }
            let mut later = Package { version: version.clone(), ..package.clone() };
            later.source.iter_mut().for_each(|source| source.version.clone_from(&version));
            let Some(against) = self.of_package(coverage, &later, true).await else { continue };
            match status(coverage, &against) {
                Status::Allowed | Status::Waived | Status::Reported => return Fix::Passing(version),
                Status::Unjudged => return Fix::Unnamed,
                // It is no version of its format, and so tells nothing.
                Status::Refused if against.flaws.iter().any(|flaw| flaw.fixed.as_ref() == Some(&version)) => {
                    return Fix::Unnamed;
                }
                Status::Refused => open.extend(fixes(coverage, &against)),
            }
        }
        Fix::NonePasses
    }
}

fn status(coverage: &Coverage, evidence: &Evidence) -> Status {
    coverage.objections(evidence).first().map(|gravest| gravest.status).unwrap_or_default()
}

/// The versions that fix the flaws for which the package is refused, ordered by their numbers. Only a format knows the
/// true order, but beginning with what looks highest saves attempts.
fn fixes(coverage: &Coverage, evidence: &Evidence) -> BTreeSet<(Vec<u64>, String)> {
    let mut alone = Evidence { blocks: Vec::new(), ..evidence.clone() };
    let refused = evidence.flaws.iter().filter(|flaw| {
        alone.flaws = [(*flaw).clone()].into();
        status(coverage, &alone) == Status::Refused
    });
    let numbers = |version: &str| {
        version
            .split(|letter: char| !letter.is_ascii_digit())
            .filter_map(|digits| digits.parse().ok())
            .collect()
    };
    refused.filter_map(|flaw| flaw.fixed.clone()).map(|version| (numbers(&version), version)).collect()
}
