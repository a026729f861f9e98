//! What promotion, snapshots and retention need to know about projects.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::future::BoxFuture;
use futures::{FutureExt as _, StreamExt as _, stream};
use gossamer_sdk::beskar::ApiError;
use gossamer_sdk::lifecycle::{
    Entry, Grouping, Hosted, Item, KeepRule, Newest, Origin, Role, keep_rule, parts,
};
use gossamer_sdk::{Context, Manifest, RepositoryName, Tag, TagEntry, matches_pattern};
use pep440_rs::Version;
use tracing::info;

use crate::deleted::{self, Afterwards, Record};
use crate::file::{File, TITLE};
use crate::filename::FileName;
use crate::index::{Changed, Index, IndexError};
use crate::names::{Format, Place, Project, Repository};
use crate::upstream::{self, Upstreams};
use crate::{page, spellings};
use gossamer_format::embedded::in_api;

const DELETES_AT_ONCE: usize = 16;

#[derive(Debug)]
pub(crate) struct Projects {
    pub(crate) context: Context,
    pub(crate) index: Arc<Index>,
    pub(crate) upstreams: Arc<Upstreams>,
}

impl Hosted for Projects {
    type Layout = Format;
    type Version = Version;

    const REPLACES: bool = false;

    /// The parts with a dot are the list of projects, and what was kept from an upstream.
    fn role(part: &str, entry: &TagEntry) -> Role {
        if part.contains('.') {
            Role::Private
        } else if File::read(&entry.manifest).is_ok() {
            Role::Content
        } else if Record::read(&entry.manifest).is_some() {
            Role::Index
        } else {
            Role::Private
        }
    }

    fn is_of(file: &str, _: &Manifest, package: &str, version: &str) -> bool {
        let Ok(file) = file.parse::<FileName>() else { return false };
        let has_package = match package.parse::<Project>() {
            Ok(project) => project == file.project,
            Err(_) => {
                matches_pattern(&package.to_lowercase().replace(['_', '.'], "-"), file.project.as_str())
            }
        };
        let has_version = match version.parse::<Version>() {
            Ok(version) => version == file.version,
            Err(_) => matches_pattern(version, &file.version.to_string()),
        };
        has_package && has_version
    }

    fn difference(promoted: &Manifest, present: &Manifest) -> Option<String> {
        let promoted = File::read(promoted).ok()?;
        let present = File::read(present).ok()?;
        match (promoted.yanked, present.yanked) {
            (Some(_), None) => {
                Some(format!("{} is yanked only in the source: yank it in the target", promoted.name))
            }
            (None, Some(_)) => {
                Some(format!("{} is yanked only in the target: undo that there", promoted.name))
            }
            (Some(_), Some(_)) | (None, None) => None,
        }
    }

    async fn too_old(
        &self,
        target: &Repository,
        from: &RepositoryName,
        is_promoted: &(dyn Fn(&TagEntry) -> bool + Sync),
    ) -> Result<Vec<(Tag, String)>, ApiError> {
        let Some(place) = Place::of(from) else { return Ok(Vec::new()) };
        let Some(there) = Place::of(&target.part(place.project.as_str())?) else { return Ok(Vec::new()) };
        let Some(rule) = counting_rule(&self.context, target).await? else { return Ok(Vec::new()) };
        let mut files = Vec::new();
        let mut after = None;
        loop {
            let page = self.context.registry.contents(from, after.as_ref()).await?;
            let Some(last) = page.last() else { break };
            after = Some(last.tag.clone());
            let promoted = page.into_iter().filter(is_promoted);
            files.extend(promoted.filter_map(|entry| Some((entry.tag, File::read(&entry.manifest).ok()?))));
        }
        if files.is_empty() {
            return Ok(Vec::new());
        }
        let new: Vec<_> = files.iter().map(|(_, file)| (&file.name, file.yanked.is_some())).collect();
        let listed = self.index.files(&there).await.map_err(crate::error::ApiError::from)?;
        let mut reasons = surplus(&rule, &there, &new, &listed);
        let with_reason = |(tag, file): (Tag, File)| Some((tag, reasons.remove(file.name.as_str())?));
        Ok(files.into_iter().filter_map(with_reason).collect())
    }

    async fn admit(
        &self,
        target: &Repository,
        from: &RepositoryName,
        entries: Vec<TagEntry>,
    ) -> Result<(), ApiError> {
        let Some(place) = Place::of(from).filter(|_| !entries.is_empty()) else { return Ok(()) };
        let files: Vec<_> = entries.iter().filter_map(|entry| File::read(&entry.manifest).ok()).collect();
        let part = target.part(place.project.as_str())?;
        for File { name, content, .. } in &files {
            if let Some(reason) =
                deleted::refusal(&self.context.registry, &part, name, &content.digest).await?
            {
                return Err(ApiError::Aborted(reason));
            }
        }
        if let Some(there) = Place::of(&part) {
            let named: Vec<_> = files.iter().map(|file| (&file.name, Some(&file.content.digest))).collect();
            if let Some(reason) = spellings::refusal(&self.context.registry, &there, &named).await? {
                return Err(ApiError::Aborted(reason));
            }
        }
        let files: Vec<_> =
            files.iter().map(|file| upstream::format::arriving(&file.name, &file.content.digest)).collect();
        self.upstreams
            .proxy
            .admit_name(target.as_str(), place.project.as_str(), &files, "")
            .await
            .map_err(in_api)
    }

    async fn settle(&self, _: &Repository, parts: &[RepositoryName]) -> Result<(), ApiError> {
        for place in parts.iter().filter_map(Place::of).collect::<Vec<_>>() {
            let refreshed = self.index.refresh(&place, &Changed::Everything).await;
            if let Err(IndexError::Client(error)) = refreshed {
                return Err(error.into());
            }
            refreshed.map_err(ApiError::internal)?;
        }
        Ok(())
    }

    async fn has_upstream(&self, repository: &Repository) -> Result<bool, ApiError> {
        self.upstreams.proxy.has_upstream(repository.as_str()).await.map_err(in_api)
    }

    async fn grouping(&self, repository: &Repository) -> Result<Grouping, ApiError> {
        self.upstreams.proxy.grouping(repository.as_str()).await.map_err(in_api)
    }

    async fn freeze_upstream(&self, source: &Repository, copy: &Repository) -> Result<(), ApiError> {
        Ok(self.upstreams.freeze(source, copy).await?)
    }

    fn refused_keys(&self) -> &'static [&'static str] {
        &[]
    }

    fn delete_surplus<'a>(
        &'a self,
        repository: Repository,
        items: &'a [Item],
    ) -> Option<BoxFuture<'a, Result<(), ApiError>>> {
        Some(self.retire_all(repository, items).boxed())
    }

    async fn without_last_copies(
        &self,
        repository: &Repository,
        surplus: Vec<Item>,
    ) -> Result<Vec<Item>, ApiError> {
        self.upstreams.proxy.without_last_copies(repository.as_str(), surplus).await.map_err(in_api)
    }

    async fn versions(&self, repository: &Repository, newest: &mut Newest<Version>) -> Result<(), ApiError> {
        let is_irreplaceable =
            self.upstreams.proxy.irreplaceable(repository.as_str()).await.map_err(in_api)?;
        for part in parts(&self.context, repository).await? {
            let own = Place::of(&part).filter(|_| newest.rule().covers(Origin::Own));
            let fetched = Place::of_upstream(&part).filter(|_| newest.rule().covers(Origin::Fetched));
            let Some(place) = own.or(fetched) else { continue };
            let mut after = None;
            loop {
                let page = self.context.registry.contents(&part, after.as_ref()).await?;
                let Some(last) = page.last() else { break };
                after = Some(last.tag.clone());
                page.iter().for_each(|tagged| add(newest, &place, (&part, tagged), &is_irreplaceable));
            }
        }
        Ok(())
    }
}

impl Projects {
    /// Returns once the pages no longer list the files.
    async fn retire_all(&self, repository: Repository, items: &[Item]) -> Result<(), ApiError> {
        let deletes: Vec<_> = items.iter().map(|item| self.retire(item)).collect();
        let mut deletes = stream::iter(deletes).buffer_unordered(DELETES_AT_ONCE);
        let mut refused = Ok(());
        while let Some(deleted) = deletes.next().await {
            match deleted {
                // A protected version does not keep the others.
                Err(error @ ApiError::PermissionDenied) => refused = Err(error),
                other => other?,
            }
        }
        let parts: BTreeSet<_> = items.iter().map(|item| item.part.clone()).collect();
        self.settle(&repository, &Vec::from_iter(parts)).await?;
        refused
    }

    async fn retire(&self, Item { name, part, manifest }: &Item) -> Result<(), ApiError> {
        let registry = &self.context.registry;
        let reference = (*manifest).into();
        // A fetched file leaves no record, so that it can be fetched again.
        let afterwards = if Place::of(part).is_some() { Afterwards::Taken } else { Afterwards::Free };
        deleted::delete(registry, part, &reference, afterwards).await?;
        info!(%part, name, "Deleted an old version");
        Ok(())
    }
}

/// Adds a published or fetched file. Pages and signatures are none.
fn add(
    newest: &mut Newest<Version>,
    place: &Place,
    (part, tagged): (&RepositoryName, &TagEntry),
    is_irreplaceable: &dyn Fn(&gossamer_format::File) -> bool,
) {
    let is_fetched = part == place.upstream();
    let found = if is_fetched {
        let name = tagged.manifest.layers().first().and_then(|layer| layer.annotations.get(TITLE));
        name.and_then(|name| Some((name.clone(), upstream::version(name)?, false)))
    } else {
        File::read(&tagged.manifest)
            .ok()
            .map(|file| (file.name.to_string(), file.name.version, file.yanked.is_some()))
    };
    let Some((name, version, is_yanked)) = found else { return };
    let mut entry =
        Entry { package: part.to_string(), ..entry(newest.rule(), place, &name, &version, is_yanked) };
    entry.is_protected |= is_fetched
        && is_irreplaceable(&gossamer_format::File::new(&name, place.project.as_str(), version.to_string()));
    let (part, manifest) = (part.clone(), tagged.digest);
    let item = if is_fetched { Item::fetched(&name, part, manifest) } else { Item { name, part, manifest } };
    newest.add_entry(entry, version, item);
}

fn entry(rule: &KeepRule, place: &Place, name: &str, version: &Version, is_yanked: bool) -> Entry {
    Entry {
        version: version.to_string(),
        // Installers avoid these, so they must not push out the last version that is installed by default.
        group: if is_yanked { "yanked" } else { "" }.to_owned(),
        is_pre_release: version.any_prerelease(),
        is_protected: rule.protects(place.project.as_str(), &[&version.to_string(), name])
            || rule.protects_by_range(
                place.project.as_str(),
                &version.to_string(),
                &upstream::compare_with_bound,
            ),
        ..Entry::default()
    }
}

/// The repository's clean-up, if it can delete an own file as soon as that arrives.
pub(crate) async fn counting_rule(
    context: &Context,
    repository: &Repository,
) -> Result<Option<KeepRule>, crate::error::ApiError> {
    let rule = keep_rule(&context.registry.as_plugin(), repository).await;
    let rule = rule.map_err(|error| gossamer_format::Error::new(503, error))?;
    Ok((!rule.keeps_all() && !rule.has_time() && rule.covers(Origin::Own)).then_some(rule))
}

/// The names of the new files that the rule would delete at once, each with the reason, given those on the project's page.
/// A new file comes with whether it is yanked.
pub(crate) fn surplus(
    rule: &KeepRule,
    place: &Place,
    new: &[(&FileName, bool)],
    listed: &[page::Entry],
) -> BTreeMap<String, String> {
    type Files<'a> = BTreeMap<(Version, &'a str), bool>;
    let deleted = |files: &Files<'_>| -> BTreeSet<(Version, bool)> {
        let entries = files.iter().rev().map(|((version, name), is_yanked)| {
            (entry(rule, place, name, version, *is_yanked), (version.clone(), *is_yanked))
        });
        rule.surplus(entries).into_iter().collect()
    };
    let mut files: Files<'_> = listed
        .iter()
        .filter_map(|file| Some(((file.version()?, file.filename.as_str()), file.yanked.reason().is_some())))
        .collect();
    // What the clean-up has left so far, such as after an undo, takes further files.
    let left = deleted(&files);
    for (name, is_yanked) in new {
        files.entry((name.version.clone(), name.as_str())).or_insert(*is_yanked);
    }
    let deleted = &deleted(&files) - &left;
    let with_reason = |(name, is_yanked): &(&FileName, bool)| {
        let version = &name.version;
        let is_yanked = files.get(&(version.clone(), name.as_str())).unwrap_or(is_yanked);
        deleted.get(&(version.clone(), *is_yanked))?;
        let count = rule.count(version.any_prerelease()).unwrap_or_default();
        let reason = format!(
            "{}@{version} is not among the {count} highest versions that the repository keeps: see `gossamer repo keep`",
            place.project
        );
        Some((name.to_string(), reason))
    };
    new.iter().filter_map(with_reason).collect()
}

#[cfg(test)]
mod tests;
