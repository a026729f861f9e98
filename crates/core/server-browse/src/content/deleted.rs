//! What was deleted in a repository, under the names that users know: versions, files and images. Pure.

use std::collections::{BTreeMap, BTreeSet};

use gossamer_guards::ecosystems;
use gossamer_oci::{Digest, RepositoryName, Tag};
use gossamer_registry::deleted::{Deleted, DeletedBy};
use gossamer_registry::identity::layouts;
use gossamer_server_api::{Fields, api};
use gossamer_wildcard::{Syntax, split_version};

use super::{Place, timestamp};

/// What comes back together.
#[derive(Clone, Debug)]
pub struct Named {
    pub stored: RepositoryName,
    pub name: String,
    is_fetched: bool,
    release: Option<(String, String)>,
    /// The latest first. A name can have been deleted several times.
    pub rows: Vec<Deleted>,
    /// What went with it and has a name of its own: the other tags of an image, or a version's tags such as `latest`.
    pub companions: Vec<Deleted>,
    /// The same for the earlier deletions. An undo leaves them, and a drop takes them.
    earlier_companions: Vec<Deleted>,
}

/// Leaves out the files that the repository's page leaves out too, unless they went with a version.
pub fn named(place: &Place, mut rows: Vec<Deleted>) -> Vec<Named> {
    rows.sort_by_key(|row| std::cmp::Reverse(row.at));
    let is_image = place.stored.plugin().is_none();
    let mut all = BTreeMap::<_, Named>::new();
    let mut others = BTreeMap::<_, Vec<Deleted>>::new();
    for row in rows {
        let release = row
            .release
            .clone()
            .or_else(|| place.presentation.as_ref()?.package_of(place.part(), row.file.as_ref()?));
        let release =
            release.filter(|(package, version)| !is_image && !package.is_empty() && !version.is_empty());
        let name = match (&release, &row.file) {
            _ if is_image => row.tag.as_ref().map_or(row.digest.to_string(), Tag::to_string),
            (Some((package, version)), Some(_)) => format!("{package}@{version}"),
            (None, Some(file)) => place.file_name(file).to_owned(),
            (_, None) => continue,
        };
        if is_image {
            others.entry((row.digest.to_string(), row.at)).or_default().push(row.clone());
        } else if row.file.as_ref().is_some_and(|file| !place.shows_name(place.file_name(file))) {
            // An empty one has only kept a name taken.
            let has_content = (row.bytes > 0 || row.is_lost) && row.by != DeletedBy::Overwrite;
            others.entry((name, row.at)).or_default().extend(has_content.then_some(row));
            continue;
        }
        let new = || Named {
            stored: place.stored.clone(),
            name: name.clone(),
            is_fetched: place.is_fetched(),
            release,
            rows: Vec::new(),
            companions: Vec::new(),
            earlier_companions: Vec::new(),
        };
        // Each overwriting is listed by itself, since the user may want any of the earlier contents.
        let overwritten_at = (row.by == DeletedBy::Overwrite).then_some(row.at);
        all.entry((name.clone(), overwritten_at)).or_insert_with(new).rows.push(row);
    }
    for named in all.values_mut() {
        let mut seen = BTreeSet::new();
        for (index, row) in named.rows.iter().enumerate() {
            let key = (if is_image { row.digest.to_string() } else { named.name.clone() }, row.at);
            let together = others.get(&key).filter(|_| seen.insert(key.clone())).into_iter().flatten();
            let companions = if index == 0 { &mut named.companions } else { &mut named.earlier_companions };
            companions.extend(together.filter(|other| other.tag != row.tag).cloned());
        }
    }
    all.into_values().collect()
}

/// Leaves what an undo of these names brings back, of those that they match, the latest first. A pattern never puts an
/// overwritten file in the place of a newer one, and a name stands for what it has lost last.
pub fn to_undo(mut matching: Vec<Named>, names: &[String]) -> Vec<Named> {
    let is_given = |name: &str| names.iter().any(|given| given == name);
    let mut seen = BTreeSet::new();
    matching.retain(|named| {
        let files = named.rows.iter().filter_map(|row| row.file.as_deref());
        let has_digest = named.rows.iter().any(|row| is_given(&row.digest.to_string()));
        let is_meant =
            !named.is_overwritten() || has_digest || files.chain([named.name.as_str()]).any(is_given);
        let is_image = named.stored.plugin().is_none();
        is_meant && (is_image || seen.insert((named.stored.clone(), named.name.clone())))
    });
    matching
}

impl Named {
    /// The package and its version, unless it has come from an upstream.
    pub fn own_release(&self) -> Option<(&str, &str)> {
        let (package, version) = self.release.as_ref()?;
        (!self.is_fetched).then_some((package, version))
    }

    fn is_overwritten(&self) -> bool {
        self.rows.iter().any(|row| row.by == DeletedBy::Overwrite)
    }

    /// None unless the pattern means it. A digest means one image, also one that lost the name earlier.
    pub fn narrowed(&self, pattern: &str) -> Option<Self> {
        let has_digest = |row: &&Deleted| self.stored.plugin().is_none() && row.digest.to_string() == pattern;
        let (rows, companions) = match self.rows.iter().find(has_digest) {
            Some(row) if row.is_taken || self.rows.first() != Some(row) => {
                (vec![Deleted { tag: None, is_taken: false, ..row.clone() }], Vec::new())
            }
            Some(row) => (vec![row.clone()], self.companions.clone()),
            None => return self.matches(pattern).then(|| self.clone()),
        };
        let Self { stored, name, is_fetched, release, .. } = self;
        let name = if rows.iter().all(|row| row.tag.is_none()) { pattern } else { name };
        Some(Self {
            stored: stored.clone(),
            name: name.to_owned(),
            is_fetched: *is_fetched,
            release: release.clone(),
            rows,
            companions,
            earlier_companions: Vec::new(),
        })
    }

    /// Whether `package delete` with this name would have taken it, although that has another version.
    pub fn is_deleted_with(&self, name: &str) -> bool {
        let (package, Some(typed)) = split_version(name) else { return false };
        self.version_of(package).is_some_and(|version| layouts::is_deleted_with(&self.stored, typed, version))
    }

    /// None unless it is a version of one of these packages. Some formats take `My_Lib` for `my-lib`.
    fn version_of(&self, packages: &str) -> Option<&str> {
        let (package, version) = self.release.as_ref()?;
        let is_spelling = |ecosystem| {
            ecosystems::normalised(ecosystem, package) == ecosystems::normalised(ecosystem, packages)
        };
        let is_named = package == packages || Syntax::Package.matches(packages, package);
        (is_named || self.ecosystem().is_some_and(is_spelling)).then_some(version)
    }

    fn ecosystem(&self) -> Option<&'static str> {
        ecosystems::of_format(self.stored.plugin()?.as_str())
    }

    fn matches(&self, pattern: &str) -> bool {
        let is_name = |name: &str| name == pattern || Syntax::Package.matches(pattern, name);
        let (packages, versions) = split_version(pattern);
        let is_release = self.version_of(packages).is_some_and(|version| {
            // NuGet takes `1.0.0-RC` for `1.0.0-rc`.
            versions.is_none_or(|given| {
                Syntax::Package.matches(given, version)
                    || (self.ecosystem() == Some("NuGet") && given.eq_ignore_ascii_case(version))
            })
        });
        let has_digest =
            self.is_overwritten() && self.rows.iter().any(|row| row.digest.to_string() == pattern);
        is_name(&self.name)
            || is_release
            || has_digest
            || self.rows.iter().any(|row| row.file.as_deref() == Some(pattern))
    }

    /// The latest deletion of each tag.
    pub fn latest(&self) -> Vec<&Deleted> {
        let mut by_tag = BTreeMap::new();
        for row in &self.rows {
            by_tag.entry(&row.tag).or_insert(row);
        }
        by_tag.into_values().collect()
    }

    /// What an undo needs, and what it also brings back if the name is free.
    pub fn references(&self) -> [Vec<(Digest, Option<Tag>)>; 2] {
        let reference = |row: &Deleted| (row.digest, row.tag.clone());
        [self.latest().into_iter().map(reference).collect(), self.companions.iter().map(reference).collect()]
    }

    /// What a drop takes: every deletion of the name, and what went with any of them.
    pub fn all_references(&self) -> [Vec<(Digest, Option<Tag>)>; 2] {
        let reference = |row: &Deleted| (row.digest, row.tag.clone());
        let companions = self.companions.iter().chain(&self.earlier_companions);
        [self.rows.iter().map(reference).collect(), companions.map(reference).collect()]
    }

    pub fn shown(&self) -> Option<api::Deletion> {
        let first = self.rows.first()?;
        let deletion = Fields::<api::Deletion> {
            name: self.name.clone(),
            digest: (self.stored.plugin().is_none() || self.is_overwritten())
                .then(|| first.digest.to_string()),
            time: timestamp(first.at)?,
            principal: first.principal.clone(),
            is_by_rule: first.by == DeletedBy::Rule,
            is_overwritten: self.is_overwritten(),
            is_fetched: self.is_fetched,
            bytes: self.latest().iter().map(|row| row.bytes).sum(),
            is_taken: self.latest().iter().any(|row| row.is_taken),
        };
        Some(deletion.build())
    }
}

#[cfg(test)]
mod tests;
