//! Finds the guards that apply: those of the repository, of a snapshot's source, and of the groups on the way.

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};
use std::time::Duration;

use gossamer_events::owner_key;
use gossamer_guards::{ActiveGuard, GuardSet, ecosystems};
use gossamer_oci::{Reference, RepositoryName};
use serde::Deserialize;
use tokio::time::Instant;

use super::Guards;
use super::memo::Memo;
use crate::admission::artifact::find;
use crate::admission::verifier::Verifier;
use crate::responses::problem::Problem;

/// So that downloads share one look at teams, snapshots and groups. A change of a guard ends it at once.
const LEASE: Duration = Duration::from_millis(200);
const COVERAGE_BYTES: usize = 1024;
/// Of a repository, its snapshots of snapshots, and the groups on the way.
const NAMES_MAX: usize = 256;

pub(super) type Coverages = Memo<(RepositoryName, Option<RepositoryName>), Arc<Coverage>, { 2 << 20 }>;

pub(super) struct Coverage {
    /// Empty unless one says something about this format.
    pub(super) guards: Vec<Arc<ActiveGuard>>,
    /// The repositories whose guards these are.
    pub(super) names: Vec<String>,
    /// Those whose advisories apply. Empty for a team's own packages.
    pub(super) ecosystems: BTreeSet<String>,
    pub(super) signers: Verifier,
    pub(super) scanners: Verifier,
    of: Weak<GuardSet>,
    until: Instant,
}

/// The annotation of a snapshot's mark.
#[derive(Deserialize)]
struct Mark {
    from: String,
}

impl Coverage {
    pub(super) fn refuses_flaws(&self) -> bool {
        self.guards.iter().any(|active| !active.guard.refuse.is_empty())
    }
}

impl Guards {
    /// `stored` is an OCI repository.
    pub(super) async fn coverage(
        &self,
        stored: &RepositoryName,
        through: Option<&RepositoryName>,
    ) -> Result<Arc<Coverage>, Problem> {
        let set = self.in_force();
        let through = through.filter(|through| through.as_str() != owner_key(stored));
        let key = (stored.clone(), through.cloned());
        let is_current =
            |known: &Arc<Coverage>| known.of.as_ptr() == Arc::as_ptr(&set) && Instant::now() < known.until;
        if let Some(known) = self.coverages.get(&key).filter(is_current) {
            return Ok(known);
        }
        let names = Box::pin(self.names(owner_key(stored), through)).await?;
        let coverage = Arc::new(self.cover(&set, stored, names));
        self.coverages.insert(key, Arc::clone(&coverage), COVERAGE_BYTES);
        Ok(coverage)
    }

    /// The guards of a repository as users name it, and of its source if it is a snapshot.
    pub async fn covering(&self, repository: &RepositoryName) -> Result<Vec<Arc<ActiveGuard>>, Problem> {
        Ok(self.of_names(&self.in_force(), &self.names(repository.as_str(), None).await?))
    }

    /// Whether a guard may refuse what a format fetches for this repository or a member of it. In doubt, yes.
    pub(crate) async fn apply_below(&self, repository: &RepositoryName) -> bool {
        let Ok(members) = self.gateway.members_of(repository).await else { return true };
        let format = repository.plugin();
        let is_relevant =
            |active: &Arc<ActiveGuard>| concerns(active, format.as_ref().map(|it| it.as_str()), true);
        let names: Vec<_> = members.iter().chain([repository]).map(ToString::to_string).collect();
        self.of_names(&self.in_force(), &names).iter().any(is_relevant)
    }

    fn of_names(&self, set: &GuardSet, names: &[String]) -> Vec<Arc<ActiveGuard>> {
        let teams = self.gateway.registry.team_shares();
        let of_name = |name: &String| set.covering(name, teams.owner(name).map(|share| share.team.as_str()));
        let mut seen = BTreeSet::new();
        names.iter().flat_map(of_name).filter(|active| seen.insert(active.guard.name.clone())).collect()
    }

    fn cover(&self, set: &Arc<GuardSet>, stored: &RepositoryName, names: Vec<String>) -> Coverage {
        let mut guards = self.of_names(set, &names);
        let plugin = stored.plugin();
        let format = plugin.as_ref().map(|plugin| plugin.as_str());
        let mut ecosystems = BTreeSet::new();
        if let Some(format) = format.filter(|format| is_public(format, stored)) {
            ecosystems.extend(ecosystems::of_format(format).map(str::to_owned));
            ecosystems.extend(guards.iter().flat_map(|active| active.guard.ecosystems.clone()));
        }
        let for_images = || guards.iter().filter(|_| format.is_none());
        let signers = self.images.verifier(for_images().flat_map(|active| &active.guard.signers).collect());
        let scanners = self.images.verifier(for_images().flat_map(|active| &active.guard.scanners).collect());
        // Once any applies, the waivers of the others count too.
        if !guards.iter().any(|active| concerns(active, format, !ecosystems.is_empty())) {
            guards.clear();
        }
        Coverage {
            guards,
            names,
            ecosystems,
            signers,
            scanners,
            of: Arc::downgrade(set),
            until: Instant::now() + LEASE,
        }
    }

    async fn names(&self, holder: &str, through: Option<&RepositoryName>) -> Result<Vec<String>, Problem> {
        let mut open = Vec::from_iter(through.map(ToString::to_string));
        if let Some(group) = through {
            for inner in self.gateway.members_of(group).await? {
                if self.gateway.members_of(&inner).await?.iter().any(|member| member.as_str() == holder) {
                    open.push(inner.to_string());
                }
            }
        }
        open.push(holder.to_owned());
        let mut names = Vec::new();
        while let Some(name) = open.pop() {
            if names.len() == NAMES_MAX {
                return Err(Problem::new(
                    http::StatusCode::CONFLICT,
                    "guards cannot follow so many snapshots of snapshots",
                ));
            } else if !names.contains(&name) {
                open.extend(self.source_of_snapshot(&name).await?);
                names.push(name);
            }
        }
        Ok(names)
    }

    async fn source_of_snapshot(&self, repository: &str) -> Result<Option<String>, Problem> {
        let marks = format!("{repository}/gossamer.snapshot").parse();
        let (Ok(marks), Ok(tag)) = (marks, "begun".parse()) else { return Ok(None) };
        let Some(mark) = find(&self.gateway.registry, &marks, Reference::Tag(tag)).await? else {
            return Ok(None);
        };
        let text = mark.manifest.annotations().get("dev.gossamer.snapshot");
        Ok(text.and_then(|text| serde_json::from_str(text).ok()).map(|Mark { from }| from))
    }
}

/// Whether the part has an upstream's packages. A mirror stores RPMs just like uploads, so there the guard's ecosystem
/// alone says so. This goes by names, to hold also while the plugin is gone.
fn is_public(format: &str, part: &RepositoryName) -> bool {
    match format {
        "yum" => true,
        "pypi" => part.as_str().ends_with(".upstream"),
        _ => part.as_str().ends_with("/upstream"),
    }
}

/// `format` is none for images.
fn concerns(active: &ActiveGuard, format: Option<&str>, has_advisories: bool) -> bool {
    match format {
        Some(format) if !ecosystems::has_packages(format) => false,
        _ if !active.is_readable => true,
        Some(format) => active.has_blocks(format) || (has_advisories && !active.guard.refuse.is_empty()),
        None => active.demands_scans() || !active.guard.signers.is_empty(),
    }
}
