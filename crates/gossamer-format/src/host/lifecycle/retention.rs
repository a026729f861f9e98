//! Counts versions for retention, and deletes the old ones so that their names stay taken.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use gossamer_guards::Order;
use gossamer_sdk::Digest;
use gossamer_sdk::lifecycle::{Ages, Entry, Item, KeepRule, Newest, Origin, keep_rule};
use tracing::info;

use crate::host::changes::{self, Plan};
use crate::host::publish::busy;
use crate::host::row::Row;
use crate::host::store::{Repository, Rows, query};
use crate::host::{Shared, functions};
use crate::{Error, File, Format, Kind, Result, Upload, rules};

/// A rule, and what it needs besides a package's files.
#[derive(Clone, Default)]
pub(super) struct Keeping {
    rule: KeepRule,
    pre_release_groups: Vec<String>,
    /// By manifest. A file that is not here counts as new.
    ages: Arc<HashMap<Digest, Ages>>,
}

impl Shared {
    pub(super) async fn count_versions(
        &self,
        repository: &Repository,
        newest: &mut Newest<usize>,
    ) -> Result<()> {
        // Only packages with too many versions are read with their facts.
        let catalog = self.catalog(repository).await?;
        let keep = self.dated(repository, newest.rule().clone()).await?;
        let fewest =
            [false, true].into_iter().filter_map(|kind| keep.rule.count(kind)).min().unwrap_or(u32::MAX);
        for package in catalog.packages.values().filter(|package| package.versions.len() > fewest as usize) {
            let rows = self.rows(repository.content(), &package.name, "").await?;
            let keep = keep.clone();
            let counted = Arc::clone(&rows);
            let names = self.call_in(repository, move |format| keep.surplus(format, &counted, &[])).await?;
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

    /// The stored rule, without ages.
    pub(super) async fn keeping(&self, repository: &Repository) -> Result<Keeping> {
        let rule = keep_rule(&self.as_plugin, repository).await.map_err(|error| Error::new(503, error))?;
        // Such a rule can only be inherited, and does not apply here.
        let is_refused = rule.pre_releases.is_some() && self.description.pre_release_groups.is_empty();
        Ok(Keeping {
            rule: if is_refused { KeepRule::default() } else { rule },
            pre_release_groups: self.description.pre_release_groups.clone(),
            ages: Arc::default(),
        })
    }

    async fn dated(&self, repository: &Repository, rule: KeepRule) -> Result<Keeping> {
        let ages =
            if rule.has_time() { self.as_plugin.ages(repository.content()).await? } else { HashMap::new() };
        Ok(Keeping {
            rule,
            pre_release_groups: self.description.pre_release_groups.clone(),
            ages: Arc::new(ages),
        })
    }

    /// Refuses an upload that would be acknowledged and then deleted.
    pub(in crate::host) async fn require_retained(
        &self,
        repository: &Repository,
        upload: &Arc<Upload>,
    ) -> Result<()> {
        let keep = self.keeping(repository).await?;
        if keep.rule.keeps_all() || keep.rule.has_time() {
            return Ok(());
        }
        let (rows, upload) =
            (self.rows(repository.content(), &upload.package, "").await?, Arc::clone(upload));
        self.call(move |format| {
            let names = keep.surplus(format, &rows, &upload.files)?;
            let old = upload.files.iter().find(|file| names.contains(&file.name));
            old.map_or(Ok(()), |file| Err(Error::conflict(keep.too_old(file))))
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
        let ages = self.dated(repository, self.keeping(repository).await?.rule).await?.ages;
        let mut refused = Ok(());
        for (package, versions) in packages {
            match self.retire(repository, &package, &ages, &is_old).await {
                Err(error) if error.status() == 403 => {}
                result => {
                    result?;
                    continue;
                }
            }
            // A protected version does not keep the others.
            for version in versions {
                match self
                    .retire(repository, &package, &ages, &|row| is_old(row) && row.file.version == version)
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
        ages: &Arc<HashMap<Digest, Ages>>,
        is_old: &(dyn Fn(&Row) -> bool + Sync),
    ) -> Result<()> {
        let _lock = self.permits.acquire(format!("package {repository} {package}"), 1).await;
        let rows = self.rows(repository.content(), package, "").await?;
        let keep = Keeping { ages: Arc::clone(ages), ..self.keeping(repository).await? };
        let counted = Arc::clone(&rows);
        let names = self.call_in(repository, move |format| keep.surplus(format, &counted, &[])).await?;
        let old: Vec<_> =
            rows.all.iter().filter(|row| is_old(row) && names.contains(&row.file.name)).collect();
        let mut plan = Plan::default();
        let mut forgotten = BTreeSet::new();
        for row in &old {
            let forgets =
                self.description.forgotten_groups.iter().any(|group| rules::matches(group, &row.file.group));
            plan.steps.extend(changes::of_deletion(vec![row], forgets)?.steps);
            if forgets {
                forgotten.insert(row.file.name.as_str());
            }
        }
        let is_done = self.apply(repository, (package, rows.revision), plan).await?;
        is_done.then_some(()).ok_or_else(|| busy(package))?;
        if !forgotten.is_empty() {
            self.forget_released(repository.content(), package, |record| {
                forgotten.contains(record.name.as_str())
            })
            .await?;
        }
        for row in old {
            info!(%repository, name = row.file.name, "Deleted an old version");
        }
        Ok(())
    }
}

/// The order of these versions and of those in the rule's ranges.
pub(super) fn order_for<'a>(
    format: &dyn Format,
    rule: &KeepRule,
    versions: impl Iterator<Item = &'a String>,
) -> Result<Box<Order>> {
    let bounds = rule.bounds();
    if bounds.is_empty() {
        return Ok(Box::new(|_, _| None));
    }
    let all: BTreeSet<_> = versions.cloned().chain(bounds).collect();
    format.order(all.into_iter().collect())
}

impl Keeping {
    /// The names of a package's files that go, once the new ones have joined them. Pure.
    pub(super) fn surplus(&self, format: &dyn Format, rows: &Rows, new: &[File]) -> Result<BTreeSet<String>> {
        if self.rule.keeps_all_versions() || !self.rule.covers(Origin::Own) {
            return Ok(BTreeSet::new());
        }
        let replaced: BTreeSet<_> = new.iter().map(|file| &file.name).collect();
        let stored = rows.all.iter().filter(|row| !row.is_deleted && !replaced.contains(&row.file.name));
        let ages: HashMap<_, _> =
            stored.clone().filter_map(|row| Some((&row.file.name, *self.ages.get(&row.manifest)?))).collect();
        let mut files: Vec<_> = stored.map(|row| &row.file).chain(new).cloned().collect();
        functions::sort(format, &mut files)?;
        let order = order_for(format, &self.rule, files.iter().map(|file| &file.version))?;
        let unusable = BTreeSet::from_iter(format.unusable(&files)?);
        let (pointers, files): (Vec<_>, Vec<_>) = files.iter().partition(|file| file.kind == Kind::Pointer);
        let tagged: BTreeSet<_> = pointers.iter().map(|file| &file.version).collect();
        let entries = files.into_iter().rev().map(|file @ File { name, package, version, group, .. }| {
            // A group such as `1.0-SNAPSHOT` is what users call the version.
            let alias = if group.starts_with(char::is_numeric) { group } else { version };
            let entry = Entry {
                package: package.clone(),
                version: version.clone(),
                group: group.clone(),
                is_pre_release: self.is_pre_release(file),
                is_protected: self.rule.protects(package, &[version, alias, name])
                    || self.rule.protects_by_range(package, version, &*order),
                is_pinned: tagged.contains(version),
                is_unusable: unusable.contains(version),
                ages: ages.get(name).copied().unwrap_or_default(),
            };
            (entry, name.clone())
        });
        Ok(self.rule.surplus(entries).into_iter().collect())
    }

    fn is_pre_release(&self, file: &File) -> bool {
        self.pre_release_groups.iter().any(|group| rules::matches(group, &file.group))
    }

    pub(super) fn too_old(&self, file: &File) -> String {
        let File { package, version, .. } = file;
        let keep = self.rule.count(self.is_pre_release(file)).unwrap_or_default();
        format!(
            "{package}@{version} is not among the {keep} highest versions that the repository keeps: see `gossamer repo keep`"
        )
    }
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
            let keep = Keeping { rule: KeepRule::of_count(keep as u32), ..Keeping::default() };
            let none = Rows { all: Vec::new(), revision: Digest::sha256(b""), fingerprint: Digest::sha256(b"") };
            let files: Vec<_> = all.iter().map(file).chain([tag]).collect();
            prop_assert_eq!(keep.surplus(&Numbers, &none, &files), Ok(expected));
        }
    }
}
