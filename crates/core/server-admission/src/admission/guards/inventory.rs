//! Walks over what is stored, and finds the versions and images against which something is known.

use std::collections::{BTreeMap, BTreeSet};

use gossamer_events::owner_key;
use gossamer_guards::{Evidence, Objection, ecosystems};
use gossamer_oci::files::{Cursor, File, Query};
use gossamer_oci::{Digest, RepositoryName, Tag};
use gossamer_registry::identity::{Identity, IdentityError, Origin, layouts};
use gossamer_server_access::access::{Action, Principal};
use http::StatusCode;

use super::coverage::Coverage;
use super::{Guards, unread};
use crate::admission::artifact::find;
use crate::admission::package::Package;
use crate::problem::Problem;

/// The parts of each repository.
type Parts = BTreeMap<String, Vec<RepositoryName>>;
type Visit<'a> = dyn FnMut(Entry) + Send + 'a;

pub struct Selection<'a> {
    /// Who must be able to pull it. None for the core, which looks only at packages that a guard can refuse.
    pub user: Option<&'a Principal>,
    /// Gets the full name of each repository.
    pub includes: &'a (dyn Fn(&str) -> bool + Sync),
    /// A name, or a pattern with `*`.
    pub package: Option<&'a str>,
    /// One image, which is then found even if nothing is known against it.
    pub image: Option<Digest>,
}

impl Selection<'_> {
    pub const ALL: Self = Self { user: None, includes: &|_| true, package: None, image: None };
}

pub struct Entry {
    /// An OCI repository.
    pub stored: RepositoryName,
    pub through: Option<RepositoryName>,
    pub evidence: Evidence,
    pub objections: Vec<Objection>,
    /// Of a package's version.
    pub files: Vec<File>,
    /// Of an image, or of an index above it.
    pub tags: Vec<Tag>,
}

/// How much of what is stored a walk has checked.
#[derive(Default)]
pub struct Extent {
    /// Whether any package was compared with advisories, or any image has a scan.
    pub has_checked: bool,
    pub unchecked: BTreeSet<Unchecked>,
    /// Why some versions could not be judged.
    pub gaps: BTreeSet<String>,
}

/// What is stored, and would not be found if it had a flaw.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Unchecked {
    PackagesWithoutAdvisories,
    PublishedPackages,
    ImagesWithoutScan,
}

impl Extent {
    /// None stands for something that was checked.
    fn note(&mut self, unchecked: Option<Unchecked>) {
        self.has_checked |= unchecked.is_none();
        self.unchecked.extend(unchecked);
    }

    fn has_noted(&self, unchecked: Option<Unchecked>) -> bool {
        unchecked.map_or(self.has_checked, |unchecked| self.unchecked.contains(&unchecked))
    }
}

/// The walk over one OCI repository.
struct Walk<'a> {
    guards: &'a Guards,
    selection: &'a Selection<'a>,
    stored: &'a RepositoryName,
    through: Option<&'a RepositoryName>,
    coverage: &'a Coverage,
}

/// The packages in one page of a list of files.
struct Page {
    packages: Vec<(File, Package)>,
    /// Why one of the files may be a package that is missing here.
    unidentified: Option<String>,
    next: Option<Cursor>,
}

impl Guards {
    /// Fails if a version stays without its verdicts.
    pub(super) async fn judge_stored(&self) -> Result<(), Problem> {
        let gaps = self.inventory(&Selection::ALL, &mut drop).await?.gaps;
        gaps.first().map_or(Ok(()), |gap| Err(Problem::new(StatusCode::SERVICE_UNAVAILABLE, gap)))
    }

    /// A member is also visited through a group that is selected, if it is not selected itself, or has further guards there.
    pub async fn inventory(
        &self,
        selection: &Selection<'_>,
        visit: &mut Visit<'_>,
    ) -> Result<Extent, Problem> {
        let parts = self.parts().await?;
        let mut extent = Extent::default();
        for name in parts.keys().filter(|name| (selection.includes)(name)) {
            let Ok(repository) = name.parse::<RepositoryName>() else { continue };
            let mut holders = vec![(repository.clone(), None)];
            match self.formats.members_of(&repository).await {
                Ok(members) if members.is_empty() => {}
                _ if !self.may_pull(selection, &repository).await => {}
                Ok(members) => holders.extend(members.into_iter().map(|member| (member, Some(&repository)))),
                Err(problem) => extent.gaps.extend([gap(&repository, &problem)]),
            }
            for (holder, through) in holders {
                for stored in parts.get(holder.as_str()).into_iter().flatten() {
                    let walked = match self.coverage(stored, through).await {
                        Ok(ref coverage) => {
                            let walk = Walk { guards: self, selection, stored, through, coverage };
                            walk.run(visit, &mut extent).await
                        }
                        Err(problem) => Err(problem),
                    };
                    if let Err(problem) = walked
                        && self.may_pull(selection, stored).await
                    {
                        extent.gaps.insert(gap(&holder, &problem));
                    }
                }
            }
        }
        Ok(extent)
    }

    pub(super) async fn may_pull(&self, selection: &Selection<'_>, repository: &RepositoryName) -> bool {
        let Some(user) = selection.user else { return true };
        self.access.may(user, Action::Pull, repository).await
    }

    pub(super) async fn parts(&self) -> Result<Parts, Problem> {
        let mut parts = Parts::new();
        let mut after = String::new();
        loop {
            let rows = self.registry.repository_rows(String::new(), after).await.map_err(unread)?;
            let Some(last) = rows.last() else { return Ok(parts) };
            after = last.name.to_string();
            for row in rows {
                let is_notes = ["/gossamer.cache", "/gossamer.snapshot"]
                    .iter()
                    .any(|end| row.name.as_str().ends_with(end));
                if !is_notes {
                    parts.entry(owner_key(&row.name).to_owned()).or_default().push(row.name);
                }
            }
        }
    }
}

impl Walk<'_> {
    async fn run(&self, visit: &mut Visit<'_>, extent: &mut Extent) -> Result<(), Problem> {
        let Self { guards, selection, stored, through, coverage } = *self;
        let is_image = stored.plugin().is_none();
        let is_guarded = !coverage.guards.is_empty();
        let may_have_any = match selection.user {
            None => coverage.can_refuse(stored) && !is_image,
            Some(_) if is_image => {
                (is_guarded || coverage.scanners.has_keys()) && selection.package.is_none()
            }
            Some(_) => (is_guarded || !coverage.ecosystems.is_empty()) && selection.image.is_none(),
        };
        // The core's own walk gives no all-clear, and neither does one for a single package or image.
        if selection.user.is_some() && selection.package.is_none() && selection.image.is_none() {
            self.note_extent(extent).await?;
        }
        if !may_have_any || !guards.may_pull(selection, stored).await {
            return Ok(());
        }
        let is_visited_anyway = through.is_some() && (selection.includes)(owner_key(stored));
        if is_visited_anyway && guards.coverage(stored, None).await?.guards.len() == coverage.guards.len() {
            return Ok(());
        }
        if is_image { self.images(visit, extent).await } else { self.packages(visit).await }
    }

    /// Notes whether flaws can be found here at all. Where a scanner is named, each image tells that of itself.
    async fn note_extent(&self, extent: &mut Extent) -> Result<(), Problem> {
        let Self { stored, coverage, .. } = *self;
        let unchecked = match stored.plugin() {
            None if coverage.scanners.has_keys() => return Ok(()),
            None => Some(Unchecked::ImagesWithoutScan),
            Some(format) if !ecosystems::has_packages(format.as_str()) => return Ok(()),
            Some(format) => self.why_unchecked(format.as_str()).await?,
        };
        if unchecked.is_some() || coverage.judges_own {
            return self.note(extent, unchecked, |_| true).await;
        }
        self.note(extent, None, |origin| origin != Origin::Own).await?;
        self.note(extent, Some(Unchecked::PublishedPackages), |origin| origin == Origin::Own).await
    }

    async fn note(
        &self,
        extent: &mut Extent,
        unchecked: Option<Unchecked>,
        counts: fn(Origin) -> bool,
    ) -> Result<(), Problem> {
        let Self { guards, selection, stored, .. } = *self;
        if !extent.has_noted(unchecked)
            && guards.may_pull(selection, stored).await
            && self.has_any(counts).await?
        {
            extent.note(unchecked);
        }
        Ok(())
    }

    /// None if advisories apply to the packages here.
    async fn why_unchecked(&self, format: &str) -> Result<Option<Unchecked>, Problem> {
        let edition = self.guards.sources.current().await?;
        if self.coverage.ecosystems.iter().any(|ecosystem| edition.covers(ecosystem)) {
            return Ok(None);
        }
        let has_source = ecosystems::of_format(format).is_some_and(|ecosystem| edition.covers(ecosystem));
        let is_left_out = has_source && !layouts::is_public(self.stored);
        Ok(Some(if is_left_out {
            Unchecked::PublishedPackages
        } else {
            Unchecked::PackagesWithoutAdvisories
        }))
    }

    /// Whether there is an image or a package here, and not only settings and indexes.
    async fn has_any(&self, counts: fn(Origin) -> bool) -> Result<bool, Problem> {
        let registry = &self.guards.registry;
        if self.stored.plugin().is_none() {
            let tags = registry.tag_rows(self.stored.clone(), String::new()).await.map_err(unread)?;
            return Ok(!tags.is_empty());
        }
        let mut query = Query::default();
        loop {
            let page = self.page(&query).await?;
            if page.packages.iter().any(|(_, package)| counts(package.origin)) {
                return Ok(true);
            }
            query.after = page.next;
            if query.after.is_none() {
                return Ok(false);
            }
        }
    }

    async fn page(&self, query: &Query) -> Result<Page, Problem> {
        let Self { guards, stored, .. } = *self;
        let list = guards.registry.files(stored, query).await;
        let list = list
            .map_err(|_| Problem::new(StatusCode::SERVICE_UNAVAILABLE, "its files cannot be listed now"))?;
        let manifests = list.files.iter().map(|file| file.manifest).collect();
        let identities = guards.registry.identities(stored, manifests).await.map_err(unread)?;
        let mut page = Page { packages: Vec::new(), unidentified: None, next: list.next };
        for file in list.files {
            let identity = match identities.get(&file.manifest) {
                _ if file.layer > 0 && file.package.is_some() => Identity::of_file(stored, &file),
                Some(Ok(identity)) => identity.clone(),
                // No guard lets such a file pass, and reading it again would not help.
                Some(Err(IdentityError::NotStored | IdentityError::Malformed)) | None => continue,
                Some(Err(IdentityError::Registry(_))) => {
                    page.unidentified = Some(format!("cannot read which package {} is", file.name));
                    continue;
                }
            };
            page.packages.extend(Package::new(stored, Some(&file), identity).map(|package| (file, package)));
        }
        Ok(page)
    }

    async fn packages(&self, visit: &mut Visit<'_>) -> Result<(), Problem> {
        let mut versions = BTreeMap::new();
        let result = self.gather(&mut versions).await;
        versions.into_values().for_each(visit);
        result
    }

    /// Goes on after a version that cannot be judged, unless that took long: its format then hangs.
    async fn gather(&self, versions: &mut BTreeMap<(String, String), Entry>) -> Result<(), Problem> {
        let unavailable = |cause: String| Problem::new(StatusCode::SERVICE_UNAVAILABLE, cause);
        let wants_flaws = self.selection.user.is_some() || self.coverage.judges_flaws();
        let mut result = Ok(());
        let mut query = self.query();
        loop {
            let page = self.page(&query).await?;
            if let Some(cause) = page.unidentified {
                result = Err(unavailable(cause));
            }
            for (file, package) in page.packages {
                if !self.is_selected(&package) {
                    continue;
                }
                let began = tokio::time::Instant::now();
                let Some(evidence) = self.guards.of_package(self.coverage, &package, wants_flaws).await
                else {
                    continue;
                };
                if let Some(cause) =
                    evidence.unjudged.as_ref().or(evidence.unjudged_blocks.first().map(|it| &it.1))
                {
                    result = Err(unavailable(cause.clone()));
                    if began.elapsed().as_secs() > 0 {
                        return result;
                    }
                }
                if !evidence.flaws.is_empty() || !evidence.blocks.is_empty() {
                    let entry = versions.entry((package.name, package.version));
                    entry.or_insert_with(|| self.entry(evidence, Vec::new())).files.push(file);
                }
            }
            query.after = page.next;
            if query.after.is_none() {
                return result;
            }
        }
    }

    /// Only for the selected package, where its normalised name is the one in the catalog.
    fn query(&self) -> Query {
        let mut query = Query::default();
        if !layouts::states_packages(self.stored) || self.selection.package.is_some_and(|it| it.contains('*'))
        {
            return query;
        }
        let ecosystem = self.stored.plugin().and_then(|format| ecosystems::of_format(format.as_str()));
        query.package = ecosystem
            .zip(self.selection.package)
            .and_then(|(of, name)| ecosystems::normalised(of, name).parse().ok());
        query
    }

    fn is_selected(&self, package: &Package) -> bool {
        let is_meant = |pattern| ecosystems::names_package(package.format.as_str(), pattern, &package.name);
        self.selection.package.is_none_or(is_meant)
    }

    /// Those with a tag, and the platforms below them.
    async fn images(&self, visit: &mut Visit<'_>, extent: &mut Extent) -> Result<(), Problem> {
        let registry = &self.guards.registry;
        let mut open = BTreeMap::from_iter(self.selection.image.map(|image| (image, Vec::new())));
        let mut after = self.selection.image.is_none().then(String::new);
        while let Some(last) = after {
            let rows = registry.tag_rows(self.stored.clone(), last).await.map_err(unread)?;
            after = rows.last().map(|row| row.tag.to_string());
            rows.into_iter().for_each(|row| open.entry(row.digest).or_default().push(row.tag));
        }
        let mut seen: BTreeSet<_> = open.keys().copied().collect();
        while let Some((digest, tags)) = open.pop_first() {
            let Some(stored) = find(registry, self.stored, digest.into()).await? else { continue };
            let platforms = stored.manifest.children().iter().filter(|child| seen.insert(child.digest));
            open.extend(platforms.map(|child| (child.digest, tags.clone())));
            let Some(evidence) = self.guards.of_image(self.coverage, self.stored, &stored, &[]).await? else {
                continue;
            };
            if let Some(scans) = &evidence.scans {
                extent.note(scans.is_empty().then_some(Unchecked::ImagesWithoutScan));
            }
            let entry = self.entry(evidence, tags);
            if self.selection.image.is_some()
                || !entry.objections.is_empty()
                || !entry.evidence.all_flaws().is_empty()
            {
                visit(entry);
            }
        }
        Ok(())
    }

    fn entry(&self, evidence: Evidence, tags: Vec<Tag>) -> Entry {
        Entry {
            stored: self.stored.clone(),
            through: self.through.cloned(),
            objections: self.coverage.objections(&evidence),
            evidence,
            files: Vec::new(),
            tags,
        }
    }
}

fn gap(repository: &RepositoryName, problem: &Problem) -> String {
    format!(
        "{} is not judged completely: {}",
        repository.as_str().trim_start_matches("artifacts/"),
        problem.detail()
    )
}
