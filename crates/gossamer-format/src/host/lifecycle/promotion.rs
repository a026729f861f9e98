//! Selects the versions of a promotion, and tells what it leaves different in the target.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::future::BoxFuture;
use gossamer_sdk::beskar::ApiError;
use gossamer_sdk::files::calls::Naming;
use gossamer_sdk::lifecycle::{Selection, Treatment};
use gossamer_sdk::{Attempt, Tag, TagEntry};
use serde_json::Value;

use super::{retention, stored};
use crate::host::row::Row;
use crate::host::store::{Repository, Rows, query};
use crate::host::{Shared, changes, functions};
use crate::{File, Format, Kind, Result, rules};

const WARNINGS_MAX: usize = 10;

/// The versions that a promotion copies.
#[derive(Default)]
pub(super) struct Versions {
    tags: BTreeSet<Tag>,
    matched: BTreeSet<String>,
    /// Then what is no file goes along.
    is_whole: bool,
    warning: Option<String>,
    omissions: Vec<String>,
}

/// One package of the source.
#[derive(Default)]
struct Package {
    selected: Vec<File>,
    /// The versions that the user has named as such.
    named: BTreeSet<String>,
    /// Those that are not selected.
    pointers: Vec<File>,
    warnings: BTreeSet<String>,
    /// What was selected, and stays otherwise in the target.
    omissions: BTreeSet<String>,
}

impl Shared {
    /// Refuses what an upload to the target would be refused for.
    pub(super) async fn select(
        self: &Arc<Self>,
        source: &Repository,
        target: &Repository,
        patterns: &[String],
    ) -> Result<Versions> {
        let mut versions = Versions { is_whole: patterns.is_empty(), ..Versions::default() };
        let mut packages = BTreeMap::<_, Package>::new();
        let mut visit = |Row { file, is_deleted, .. }| {
            if is_deleted || file.package.is_empty() {
                return;
            }
            let matching: Vec<_> =
                patterns.iter().filter(|pattern| self.is_named(pattern, &file)).cloned().collect();
            let package = packages.entry(file.package.clone()).or_default();
            if matching.iter().any(|pattern| {
                rules::split_version(pattern).1.is_some_and(|it| file.is_of(&self.in_case(it)))
            }) {
                package.named.insert(file.version.clone());
            }
            if versions.is_whole || !matching.is_empty() {
                versions.matched.extend(matching);
                package.selected.push(file);
            } else if file.kind == Kind::Pointer {
                package.pointers.push(file);
            }
        };
        self.each_row(source.content(), query("", "")?, &mut visit).await?;
        packages.retain(|_, package| !package.selected.is_empty());
        // Where a pointer moves, and which spellings are free, depends on what the target has until the last commit.
        let has_pointer = |package: &Package| package.selected.iter().any(|file| file.kind == Kind::Pointer);
        if self.format.check_names().is_some() || packages.values().any(has_pointer) {
            Attempt::reads_same_part();
        }
        let keep = self.keeping(target).await?;
        let mut warnings = Vec::new();
        for (name, package) in packages {
            warnings.extend(self.admit_name(target, &name, &package.selected, "").await?);
            self.admit_trees(target, &package.selected).await?;
            let present = self.rows(target.content(), &name, "").await?;
            let keep = keep.clone();
            let package = self
                .call_in(target, move |format| {
                    package
                        .forwards(format, &present)?
                        .compared(format, &present.all)?
                        .retained(format, &present, &keep)?
                        .completed(format, &present)
                })
                .await?;
            versions.tags.extend(package.selected.iter().map(|file| Naming::Sha256.tag(&file.name)));
            warnings.extend(package.warnings);
            versions.omissions.extend(package.omissions);
        }
        if let Some(more @ 1..) = warnings.len().checked_sub(WARNINGS_MAX) {
            warnings.truncate(WARNINGS_MAX);
            warnings.push(format!("and {more} more"));
        }
        versions.warning = (!warnings.is_empty()).then(|| warnings.join("; "));
        Ok(versions)
    }
}

impl Package {
    /// Without what the target's retention would delete at once.
    fn retained(mut self, format: &dyn Format, target: &Rows, keep: &retention::Keeping) -> Result<Self> {
        let names = keep.surplus(format, target, &self.selected)?;
        let old = self.selected.extract_if(.., |file| names.contains(&file.name));
        self.omissions.extend(old.map(|file| keep.too_old(&file)));
        Ok(self)
    }

    /// Warns of the versions that will lack a file in the target.
    fn completed(mut self, format: &dyn Format, target: &Rows) -> Result<Self> {
        let mut files: Vec<_> = target.files().chain(&self.selected).cloned().collect();
        functions::sort(format, &mut files)?;
        let incomplete = format.incomplete(&files);
        for File { package, version, .. } in &self.selected {
            if let Some(lacking) = incomplete.get(version) {
                self.warnings.insert(format!("{package}@{version} lacks {lacking}"));
            }
        }
        Ok(self)
    }

    /// Without the pointers that would move down in the target, as `latest` would from a fix that only the target has.
    fn forwards(mut self, format: &dyn Format, target: &Rows) -> Result<Self> {
        let present: BTreeMap<_, _> = target
            .files()
            .filter(|file| file.kind == Kind::Pointer)
            .map(|file| (&file.name, &*file.version))
            .collect();
        let moved =
            self.selected.iter().filter(|file| present.contains_key(&file.name)).map(|file| &*file.version);
        let ranks = functions::ranks(format, moved.chain(present.values().copied()).collect())?;
        let is_behind = |file: &mut File| {
            present.get(&file.name).is_some_and(|other| ranks.get(*other) > ranks.get(&file.version))
        };
        for pointer in self.selected.extract_if(.., is_behind) {
            // Whoever names a version asks for that, and not for its tags.
            if self.named.contains(&pointer.version) || is_hidden(&pointer) {
                self.pointers.push(pointer);
            } else if let Some(other) = present.get(&pointer.name) {
                self.omissions.insert(stays_at(&pointer, other));
            }
        }
        Ok(self)
    }

    fn compared(mut self, format: &dyn Format, target: &[Row]) -> Result<Self> {
        let by_name: BTreeMap<_, _> =
            target.iter().map(|row| ((row.file.name.as_str(), row.is_deleted), row)).collect();
        let find = |file: &File| {
            [false, true].into_iter().find_map(|is_deleted| by_name.get(&(&*file.name, is_deleted)).copied())
        };
        let same =
            |file: &File| find(file).filter(|row| row.file.checksum("sha256") == file.checksum("sha256"));
        let deleted = self.selected.iter().filter(|file| same(file).is_some_and(|row| row.is_deleted));
        let deleted: BTreeSet<_> =
            deleted.map(|file| file.version.clone()).filter(|it| !self.named.contains(it)).collect();
        let live: BTreeSet<_> =
            target.iter().filter(|row| !row.is_deleted).map(|row| &row.file.version).collect();
        let is_left_out = |file: &mut File| {
            deleted.contains(&file.version)
                && (!live.contains(&file.version) || same(file).is_some_and(|row| row.is_deleted))
        };
        for File { package, version, .. } in self.selected.extract_if(.., is_left_out) {
            self.omissions
                .insert(format!("{package}@{version} was deleted in the target: name it to promote it"));
        }
        let mut new = Vec::new();
        for file in &self.selected {
            let File { package, version, .. } = file;
            match same(file) {
                Some(row) if !row.is_deleted && state(&row.file) != state(file) => {
                    let advice = "yank or deprecate it there";
                    self.omissions
                        .insert(format!("{package}@{version} keeps its other state in the target: {advice}"));
                }
                Some(_) => {}
                None => new.extend(changes::is_new(file, target)?.then(|| file.clone())),
            }
        }
        for pointer in self.pointers.iter().filter(|pointer| !is_hidden(pointer)) {
            let other = find(pointer).map(|row| &row.file.version).filter(|other| **other != pointer.version);
            self.warnings.extend(other.map(|other| stays_at(pointer, other)));
        }
        if new.is_empty() || target.is_empty() {
            return Ok(self);
        }
        format.check(&new, &Vec::from_iter(target.iter().map(|row| row.file.clone()))).map(|()| self)
    }
}

/// What a publisher can change of a version. Other facts differ between two uploads of one file, such as who sent it.
fn state(file: &File) -> [Option<Value>; 2] {
    let facts: Value = file.facts.parse().unwrap_or_default();
    ["yanked", "deprecated"].map(|key| facts.get(key).filter(|value| **value != false).cloned())
}

/// Users know nothing of pointers with hidden names.
fn is_hidden(pointer: &File) -> bool {
    pointer.name.contains("/.")
}

fn stays_at(pointer: &File, version: &str) -> String {
    format!("{} stays at {version} in the target", pointer.name)
}

impl Selection for Versions {
    fn matches(&self, pattern: &str) -> bool {
        self.matched.contains(pattern)
    }

    fn treatment(&self, entry: &TagEntry) -> Result<Treatment, ApiError> {
        let is_copied = self.tags.contains(&entry.tag) || (self.is_whole && stored(entry).is_none());
        Ok(if is_copied { Treatment::Copy } else { Treatment::Skip })
    }

    fn warning(&self) -> Option<&str> {
        self.warning.as_deref()
    }

    fn omissions(&self) -> &[String] {
        &self.omissions
    }

    fn deleted(&self) -> &[String] {
        &[]
    }

    fn publish(&self) -> BoxFuture<'_, Result<(), ApiError>> {
        Box::pin(async { Ok(()) })
    }
}
