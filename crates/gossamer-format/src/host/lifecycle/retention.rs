//! Counts versions for retention, and deletes the old ones so that their names stay taken.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use gossamer_sdk::lifecycle::{Item, Newest, kept_versions};
use tracing::info;

use crate::host::changes::{self, Plan};
use crate::host::publish::busy;
use crate::host::row::Row;
use crate::host::store::{Repository, query};
use crate::host::{Shared, functions};
use crate::{Error, File, Format, Kind, Result, Upload, rules};

impl Shared {
    pub(super) async fn count_versions(
        &self,
        repository: &Repository,
        newest: &mut Newest<usize>,
    ) -> Result<()> {
        // Only packages with too many versions are read with their facts.
        let catalog = self.catalog(repository).await?;
        let keep = newest.kept();
        for package in catalog.packages.values().filter(|package| package.versions.len() > keep) {
            let rows = self.rows(repository.content(), &package.name, "").await?;
            let files = rows.files().cloned().collect();
            let names = self.call_in(repository, move |format| surplus(format, keep, files, &[])).await?;
            for Row { file, manifest, .. } in
                rows.all.iter().filter(|row| !row.is_deleted && names.contains(&row.file.name))
            {
                newest.add_surplus(Item {
                    name: file.name.clone(),
                    part: repository.content().clone(),
                    manifest: *manifest,
                });
            }
        }
        Ok(())
    }

    pub(in crate::host) async fn kept_versions(&self, repository: &Repository) -> Result<usize> {
        Ok(kept_versions(&self.as_plugin, repository).await.map_err(|error| Error::new(503, error))? as usize)
    }

    /// Refuses an upload that would be acknowledged and then deleted.
    pub(in crate::host) async fn require_retained(
        &self,
        repository: &Repository,
        upload: &Arc<Upload>,
    ) -> Result<()> {
        let keep = self.kept_versions(repository).await?;
        if keep == 0 {
            return Ok(());
        }
        let (rows, upload) =
            (self.rows(repository.content(), &upload.package, "").await?, Arc::clone(upload));
        self.call(move |format| {
            let names = surplus(format, keep, rows.files().cloned().collect(), &upload.files)?;
            let old = upload.files.iter().find(|file| names.contains(&file.name));
            old.map_or(Ok(()), |file| Err(Error::conflict(too_old(file, keep))))
        })
        .await
    }

    pub(super) async fn delete_surplus(&self, repository: &Repository, items: &[Item]) -> Result<()> {
        let manifests: BTreeSet<_> = items.iter().map(|item| item.manifest).collect();
        let mut packages = BTreeMap::<_, BTreeSet<_>>::new();
        let mut visit = |Row { file, manifest, .. }| {
            if manifests.contains(&manifest) {
                packages.entry(file.package).or_default().insert(file.version);
            }
        };
        self.each_row(repository.content(), query("", "")?, &mut visit).await?;
        let is_old = |row: &Row| manifests.contains(&row.manifest);
        let mut refused = Ok(());
        for (package, versions) in packages {
            match self.retire(repository, &package, &is_old).await {
                Err(error) if error.status() == 403 => {}
                result => {
                    result?;
                    continue;
                }
            }
            // A protected version does not keep the others.
            for version in versions {
                match self
                    .retire(repository, &package, &|row| is_old(row) && row.file.version == version)
                    .await
                {
                    Err(error) if error.status() == 403 => refused = Err(error),
                    result => result?,
                }
            }
        }
        refused
    }

    /// Counts again, since a version may have been tagged, yanked or deleted meanwhile.
    async fn retire(
        &self,
        repository: &Repository,
        package: &str,
        is_old: &(dyn Fn(&Row) -> bool + Sync),
    ) -> Result<()> {
        let _lock = self.permits.acquire(format!("package {repository} {package}"), 1).await;
        let rows = self.rows(repository.content(), package, "").await?;
        let (keep, files) = (self.kept_versions(repository).await?, rows.files().cloned().collect());
        let names = self.call_in(repository, move |format| surplus(format, keep, files, &[])).await?;
        let old: Vec<_> =
            rows.all.iter().filter(|row| is_old(row) && names.contains(&row.file.name)).collect();
        let mut plan = Plan::default();
        for row in &old {
            let forgets =
                self.description.forgotten_groups.iter().any(|group| rules::matches(group, &row.file.group));
            plan.steps.extend(changes::of_deletion(vec![row], forgets)?.steps);
        }
        let is_done = match self.apply(repository, (package, rows.revision), plan).await {
            // Or a full repository would stay full.
            Err(error) if error.is_of_quota() => {
                self.apply(repository, (package, rows.revision), changes::of_deletion(old.clone(), true)?)
                    .await?
            }
            result => result?,
        };
        is_done.then_some(()).ok_or_else(|| busy(package))?;
        for row in old {
            info!(%repository, name = row.file.name, "Deleted an old version");
        }
        Ok(())
    }
}

/// The names of a package's files that go, once the new ones have joined them. Pure.
pub(super) fn surplus(
    format: &dyn Format,
    keep: usize,
    mut files: Vec<File>,
    new: &[File],
) -> Result<BTreeSet<String>> {
    if keep == 0 {
        return Ok(BTreeSet::new());
    }
    let replaced: BTreeSet<_> = new.iter().map(|file| &file.name).collect();
    files.retain(|file| !replaced.contains(&file.name));
    files.extend_from_slice(new);
    functions::sort(format, &mut files)?;
    let unusable = BTreeSet::from_iter(format.unusable(&files)?);
    let (pointers, files): (Vec<_>, Vec<_>) = files.iter().partition(|file| file.kind == Kind::Pointer);
    let tagged: BTreeSet<_> = pointers.iter().map(|file| &file.version).collect();
    let (mut groups, mut names) = (BTreeMap::<_, BTreeSet<_>>::new(), BTreeSet::new());
    for File { name, version, group, .. } in files.into_iter().rev() {
        let (kept, is_usable) = (groups.entry(group).or_default(), !unusable.contains(version));
        if kept.len() < keep {
            kept.extend(is_usable.then_some(version));
        } else if !kept.contains(version) && !tagged.contains(version) {
            names.insert(name.clone());
        }
    }
    Ok(names)
}

pub(super) fn too_old(File { package, version, .. }: &File, keep: usize) -> String {
    format!(
        "{package}@{version} is not among the {keep} highest versions that the repository keeps: see `gossamer repo keep`"
    )
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;
    use crate::{Description, Document, Index, Request, Target};

    /// Its version 5 is unusable.
    struct Numbers;

    impl Format for Numbers {
        fn describe(&self) -> Description {
            Description::default()
        }

        fn route(&self, _: &Request) -> Result<Target> {
            Err(Error::unsupported("route"))
        }

        fn inspect(&self, _: &Request, _: &mut std::fs::File) -> Result<Upload> {
            Err(Error::unsupported("inspect"))
        }

        fn render(&self, _: &Index) -> Result<Vec<Document>> {
            Err(Error::unsupported("render"))
        }

        fn unusable(&self, _: &[File]) -> Result<Vec<String>> {
            Ok(vec!["5".into()])
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn a_version_goes_if_enough_usable_ones_are_higher(all in prop::collection::btree_set((0..2_u8, 0..12_u8), 0..16), keep in 1..4_usize) {
            let file = |it: &(u8, u8)| File { group: it.0.to_string(), ..File::new(format!("{it:?}"), "p", it.1.to_string()) };
            let higher = |it: &(u8, u8)| all.iter().filter(|other| other.0 == it.0 && other.1 > it.1 && other.1 != 5).count();
            let expected = all.iter().filter(|it| it.1 != 3 && higher(it) >= keep).map(|it| file(it).name).collect();
            let tag = File { kind: Kind::Pointer, ..File::new("tag", "p", "3") };
            prop_assert_eq!(surplus(&Numbers, keep, all.iter().map(file).collect(), &[tag]), Ok(expected));
        }
    }
}
