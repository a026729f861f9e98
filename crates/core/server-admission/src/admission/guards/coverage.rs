//! Finds the guards that apply: those of the repository, of a snapshot's source, and of the groups on the way.

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};
use std::time::Duration;

use gossamer_events::{SnapshotMark, owner_key};
use gossamer_guards::{ActiveGuard, Evidence, GuardSet, IMAGE, Objection, ecosystems, objections};
use gossamer_memo::Memo;
use gossamer_oci::{Digest, Reference, RepositoryName};
use gossamer_registry::identity::layouts;
use http::StatusCode;
use time::OffsetDateTime;
use tokio::time::Instant;

use super::Guards;
use crate::admission::artifact::find;
use crate::admission::verifier::Verifier;
use crate::problem::Problem;

/// So that downloads share one look at teams, snapshots and groups. A change of a guard ends it at once.
const LEASE: Duration = Duration::from_millis(200);
/// The memory for each name in a coverage, and for each byte of its keys.
const NAME_BYTES: usize = 512;
const KEY_BYTES_FACTOR: usize = 8;
/// Of a snapshot of snapshots.
const SOURCES_MAX: usize = 4096;

pub(super) type Coverages = Memo<(RepositoryName, Option<RepositoryName>), Arc<Coverage>, { 2 << 20 }>;

pub(super) struct Coverage {
    /// Empty unless one says something about this format.
    pub(super) guards: Vec<Arc<ActiveGuard>>,
    /// Also true in a part with a team's own packages, which can have the bytes of an upstream's.
    pub(super) can_refuse_in_any_part: bool,
    /// Whether the guards have nothing against the images here, except for the digests that they block.
    only_blocks_digests: bool,
    /// The repository itself, and the groups on the way.
    direct: Covered,
    /// Of which any of them is a snapshot.
    sources: Covered,
    /// Those whose advisories apply. Empty for a team's own packages, unless a guard judges flaws.
    pub(super) ecosystems: BTreeSet<String>,
    /// Whether the advisories apply to all files whose origin is this registry, and not only to copies of public ones.
    pub(super) judges_own: bool,
    pub(super) signers: Verifier,
    pub(super) scanners: Verifier,
    of: Weak<GuardSet>,
    until: Instant,
}

struct Covered {
    repositories: Vec<String>,
    guards: Vec<Arc<ActiveGuard>>,
}

impl Coverage {
    pub(super) fn judges_flaws(&self) -> bool {
        self.guards.iter().any(|active| active.guard.judges_flaws())
    }

    pub(super) fn can_refuse(&self, stored: &RepositoryName) -> bool {
        let format = stored.plugin();
        self.guards.iter().any(|active| active.can_refuse(format.as_ref().map(|it| it.as_str())))
    }

    /// Whether this image passes without a further look. A block of one image must not slow the pulls of all others.
    pub(super) fn ignores(&self, image: &Digest) -> bool {
        self.only_blocks_digests && self.guards.iter().all(|active| active.blocks_of_digest(image).is_empty())
    }

    /// Those whose guards these are.
    pub(super) fn repositories(&self) -> Vec<String> {
        self.direct.repositories.iter().chain(&self.sources.repositories).cloned().collect()
    }

    /// The repositories of which this one is a snapshot.
    pub(super) fn snapshot_sources(&self) -> &[String] {
        &self.sources.repositories
    }

    /// The gravest comes first. A waiver for a snapshot's source lifts no guard that only the snapshot has.
    pub(super) fn objections(&self, evidence: &Evidence) -> Vec<Objection> {
        let now = OffsetDateTime::now_utc();
        let mut all = objections(&self.guards, evidence, now);
        if all.is_empty() || self.sources.repositories.is_empty() {
            return all;
        }
        let mut own = evidence.clone();
        own.names.retain(|name| evidence.format != IMAGE || self.direct.repositories.contains(name));
        let is_inherited =
            |it: &Objection| self.sources.guards.iter().any(|active| active.guard.name == it.guard);
        all.retain(is_inherited);
        all.extend(objections(&self.direct.guards, &own, now).into_iter().filter(|it| !is_inherited(it)));
        all.sort_by_key(|objection| std::cmp::Reverse(objection.status));
        all
    }

    fn bytes(&self) -> usize {
        let guards = self.direct.guards.iter().chain(&self.sources.guards);
        let keys: usize =
            guards.flat_map(|it| it.guard.signers.union(&it.guard.scanners)).map(String::len).sum();
        (1 + self.repositories().len()) * NAME_BYTES + keys * KEY_BYTES_FACTOR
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
        let direct = Box::pin(self.on_the_way(owner_key(stored), through)).await?;
        let sources = Box::pin(self.sources_of(&direct)).await?;
        let coverage = Arc::new(self.cover(&set, stored, [direct, sources]));
        self.coverages.insert(key, Arc::clone(&coverage), coverage.bytes());
        Ok(coverage)
    }

    /// The guards of a repository as users name it, and of its source if it is a snapshot.
    pub async fn covering(&self, repository: &RepositoryName) -> Result<Vec<Arc<ActiveGuard>>, Problem> {
        let mut names = vec![repository.to_string()];
        names.extend(self.sources_of(&names).await?);
        Ok(self.of_names(&self.in_force(), &names))
    }

    /// Whether a guard may refuse what a format fetches for this repository or a member of it. In doubt, yes.
    pub async fn apply_below(&self, repository: &RepositoryName) -> bool {
        let Ok(members) = self.formats.members_of(repository).await else { return true };
        let format = repository.plugin();
        let is_relevant =
            |active: &Arc<ActiveGuard>| concerns(active, format.as_ref().map(|it| it.as_str()), true);
        let names: Vec<_> = members.iter().chain([repository]).map(ToString::to_string).collect();
        self.of_names(&self.in_force(), &names).iter().any(is_relevant)
    }

    pub(super) fn of_names(&self, set: &GuardSet, names: &[String]) -> Vec<Arc<ActiveGuard>> {
        let teams = self.registry.team_shares();
        let of_name = |name: &String| set.covering(name, teams.owner(name).map(|share| share.team.as_str()));
        let mut seen = BTreeSet::new();
        names.iter().flat_map(of_name).filter(|active| seen.insert(active.guard.name.clone())).collect()
    }

    /// The same guards, for another part of the repository or of a snapshot's source.
    pub(super) fn coverage_of_part(&self, coverage: &Coverage, part: &RepositoryName) -> Coverage {
        let names = [&coverage.direct, &coverage.sources].map(|covered| covered.repositories.clone());
        self.cover(&self.in_force(), part, names)
    }

    fn cover(&self, set: &Arc<GuardSet>, stored: &RepositoryName, names: [Vec<String>; 2]) -> Coverage {
        let all_names = names.concat();
        let mut guards = self.of_names(set, &all_names);
        let [direct, sources] =
            names.map(|repositories| Covered { guards: self.of_names(set, &repositories), repositories });
        let also_published = guards.iter().any(|active| active.guard.also_published);
        let plugin = stored.plugin();
        let format = plugin.as_ref().map(|plugin| plugin.as_str());
        let mut ecosystems = BTreeSet::new();
        if let Some(format) = format {
            ecosystems.extend(ecosystems::of_format(format).map(str::to_owned));
            ecosystems.extend(guards.iter().flat_map(|active| active.guard.named_ecosystems().cloned()));
        }
        let names_image = |active: &ActiveGuard| {
            !active.unresolved_digests.is_empty()
                || all_names.iter().any(|name| !active.blocks(IMAGE, name).is_empty())
        };
        let is_image_blocked = format.is_none()
            && guards.iter().any(|active| names_image(active) || active.has_blocked_digests());
        let only_blocks_digests = is_image_blocked
            && !guards.iter().any(|active| names_image(active) || concerns(active, None, false));
        let can_refuse_in_any_part = is_image_blocked
            || guards
                .iter()
                .any(|active| active.can_refuse(format) && concerns(active, format, !ecosystems.is_empty()));
        let judges_own = also_published || layouts::is_public(stored);
        // An own file can have the bytes of an upstream's, which only a guard needs to find out.
        let judges_flaws = guards.iter().any(|active| active.guard.judges_flaws());
        if !judges_own && !judges_flaws && !format.is_some_and(may_mix_origins) {
            ecosystems.clear();
        }
        let for_images = || guards.iter().filter(|_| format.is_none());
        let signers = self.images.verifier(for_images().flat_map(|active| &active.guard.signers).collect());
        let scanners = self.images.verifier(for_images().flat_map(|active| &active.guard.scanners).collect());
        // Once any applies, the waivers of the others count too.
        if !is_image_blocked && !guards.iter().any(|active| concerns(active, format, !ecosystems.is_empty()))
        {
            guards.clear();
        }
        Coverage {
            guards,
            can_refuse_in_any_part,
            only_blocks_digests,
            direct,
            sources,
            ecosystems,
            judges_own,
            signers,
            scanners,
            of: Arc::downgrade(set),
            until: Instant::now() + LEASE,
        }
    }

    /// `holder` comes first.
    async fn on_the_way(
        &self,
        holder: &str,
        through: Option<&RepositoryName>,
    ) -> Result<Vec<String>, Problem> {
        let mut names = vec![holder.to_owned()];
        let layout = self.layout();
        names.extend(layout.other_spelling(holder));
        let Some(group) = through else { return Ok(names) };
        let of_images = layout.candidates(group.as_str()).into_iter().flat_map(|found| found.all);
        for candidate in of_images.filter(|candidate| candidate.repository.as_str() == holder) {
            names.extend(candidate.through.iter().map(ToString::to_string));
        }
        for inner in self.formats.members_of(group).await? {
            if self.formats.members_of(&inner).await?.iter().any(|member| member.as_str() == holder) {
                names.push(inner.to_string());
            }
        }
        names.push(group.to_string());
        Ok(names)
    }

    /// The mark of an older release names only the nearest source, so each is followed.
    async fn sources_of(&self, repositories: &[String]) -> Result<Vec<String>, Problem> {
        let mut open = repositories.to_vec();
        let mut sources = BTreeSet::new();
        while let Some(name) = open.pop() {
            let named = self.mark_of(&name).await?.into_iter().flat_map(SnapshotMark::sources);
            open.extend(named.filter(|source| sources.insert(source.clone())));
            if sources.len() > SOURCES_MAX {
                return Err(Problem::new(
                    StatusCode::CONFLICT,
                    "guards cannot follow so many snapshots of snapshots",
                ));
            }
        }
        Ok(sources.into_iter().collect())
    }

    async fn mark_of(&self, repository: &str) -> Result<Option<SnapshotMark>, Problem> {
        let marks = format!("{repository}/gossamer.snapshot").parse();
        let (Ok(marks), Ok(tag)) = (marks, "begun".parse()) else { return Ok(None) };
        let begun = find(&self.registry, &marks, Reference::Tag(tag)).await?;
        let damaged = || {
            Problem::new(
                StatusCode::CONFLICT,
                format!("guards cannot tell the source of the snapshot {repository}"),
            )
        };
        begun.map(|begun| SnapshotMark::of(&begun.manifest).ok_or_else(damaged)).transpose()
    }
}

/// Whether a part with own files can also have an upstream's. The bundled formats keep them apart.
fn may_mix_origins(format: &str) -> bool {
    ecosystems::has_packages(format)
        && ecosystems::of_format(format).is_none()
        && !ecosystems::WITHOUT.contains(&format)
}

/// `format` is none for images.
fn concerns(active: &ActiveGuard, format: Option<&str>, has_advisories: bool) -> bool {
    match format {
        Some(format) if !ecosystems::has_packages(format) => false,
        _ if !active.is_readable => true,
        Some(format) => active.has_blocks(format) || (has_advisories && active.guard.judges_flaws()),
        None => active.demands_scans() || !active.guard.signers.is_empty(),
    }
}
