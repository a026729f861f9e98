//! Groups files into directories, packages and versions, and cuts a page from them in bounded memory. Pure.

use std::collections::{BTreeMap, BTreeSet};

use gossamer_registry::browse::{DigestRow, FileRow, TagRow};
use gossamer_server_api::{Fields, api};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::groups::Member;
use super::order::{Filter, PAGE, Sort};

/// Pages reach so many entries.
pub const REACHED_MAX: usize = 10_000;
/// The memory for groups, and what a group or one of its versions takes besides its name.
const GROUPED_BYTES_MAX: usize = 64 << 20;
const GROUP_BYTES: usize = 700;
const VERSION_BYTES: usize = 48;

/// Which files a list has, and how it groups them.
#[derive(Clone, Debug)]
pub enum Grouping {
    /// Empty, or with a slash at its end.
    Directory(String),
    /// The files that have exactly this path.
    File(String),
    Packages,
    Versions {
        package: String,
    },
    Version {
        package: String,
        version: String,
    },
}

#[derive(Default)]
struct Entry {
    shown: api::ContentEntry,
    pushed: Option<OffsetDateTime>,
    versions: BTreeSet<String>,
}

pub(super) struct List {
    filter: Filter,
    sort: Sort,
    offset: usize,
    after: Option<String>,
    length: usize,
    /// Whether entries after the page were dropped.
    has_more: bool,
    /// The tags and files that can still be on the page.
    single: Vec<Entry>,
    single_count: usize,
    /// Empty files that may turn out to stand for a directory, as a mirror's do. Each name begins with the one before.
    empty: Vec<(String, FileRow)>,
    groups: BTreeMap<String, Entry>,
    grouped_bytes: usize,
    /// Whether the files that are being added are an upstream's.
    pub(super) adds_fetched: bool,
    /// The member of a group whose files are being added.
    adds_member: Option<Member>,
    pub(super) others: usize,
    pub(super) is_partial: bool,
}

/// The directory directly below `directory` that has this file, with its whole path and a slash.
pub(super) fn subdirectory<'a>(directory: &str, name: &'a str) -> Option<&'a str> {
    name.get(..=directory.len() + name.strip_prefix(directory)?.find('/')?)
}

pub fn timestamp(time: OffsetDateTime) -> Option<String> {
    time.format(&Rfc3339).ok()
}

impl Grouping {
    /// The package whose versions or files are listed.
    pub(super) fn package(&self) -> Option<&str> {
        match self {
            Self::Versions { package } | Self::Version { package, .. } => Some(package),
            Self::Directory(_) | Self::File(_) | Self::Packages => None,
        }
    }
}

impl Entry {
    fn new(kind: &str, name: &str) -> Self {
        let mut entry = Self::default();
        entry.shown.kind = kind.to_owned();
        entry.shown.name = name.to_owned();
        entry
    }
}

impl List {
    pub(super) fn new(filter: Filter, sort: Sort, offset: usize) -> Self {
        Self {
            filter,
            sort,
            offset,
            after: None,
            length: PAGE,
            has_more: false,
            single: Vec::new(),
            single_count: 0,
            empty: Vec::new(),
            groups: BTreeMap::new(),
            grouped_bytes: 0,
            adds_fetched: false,
            adds_member: None,
            others: 0,
            is_partial: false,
        }
    }

    /// Makes it the page of this length that follows a name, or with an empty name the first.
    pub(super) fn after(self, name: String, length: usize) -> Self {
        Self { after: Some(name), length, ..self }
    }

    /// The files that are added from now on are those of this member of a group.
    pub(super) fn begin_member(&mut self, member: Member) {
        self.settle_empty("");
        self.adds_member = Some(member);
    }

    pub(super) fn add_tag(&mut self, stored: &str, row: &TagRow) {
        if self.filter.admits(row.tag.as_str()) {
            let mut entry = Entry { pushed: Some(row.pushed), ..Entry::new("tag", row.tag.as_str()) };
            entry.shown.digest = Some(row.digest.to_string());
            self.keep(entry, stored, Some(row.tag.as_str()));
        }
    }

    pub(super) fn add_untagged(&mut self, stored: &str, row: &DigestRow) {
        let digest = row.digest.to_string();
        if self.filter.admits(&digest) {
            let mut entry = Entry { pushed: Some(row.pushed), ..Entry::new("manifest", &digest) };
            entry.shown.digest = Some(digest);
            self.keep(entry, stored, None);
        }
    }

    /// The files of each part come in the order of their names.
    pub(super) fn add_file(&mut self, grouping: &Grouping, stored: &str, row: &FileRow) {
        let name = row.package.as_ref().unwrap_or(&row.name);
        if self.adds_member.as_ref().is_some_and(|member| !member.supplies(name)) {
            return;
        }
        match (grouping, row.package.as_ref().zip(row.version.as_ref())) {
            (Grouping::Directory(directory), _) => {
                let below = subdirectory(directory, &row.name);
                let Some(name) = below.unwrap_or(&row.name).strip_prefix(directory) else { return };
                self.settle_empty(&row.name);
                match below {
                    _ if !self.filter.admits(name) => {}
                    Some(below) => self.group("directory", below, row, None),
                    None if row.bytes == 0 => self.empty.push((stored.to_owned(), row.clone())),
                    None => self.keep_file(stored, row),
                }
            }
            (Grouping::File(path), _) if *path == row.name => self.keep_file(stored, row),
            (Grouping::Packages, None) => self.others += 1,
            (Grouping::Packages, Some((package, version))) if self.filter.admits(package) => {
                self.group("package", package, row, Some(version));
            }
            (Grouping::Versions { package }, Some((own, version)))
                if own == package && self.filter.admits(version) =>
            {
                self.group("version", version, row, None);
            }
            (Grouping::Version { package, version }, Some(own))
                if own == (package, version) && self.filter.admits(&row.name) =>
            {
                self.keep_file(stored, row);
            }
            (
                Grouping::File(_) | Grouping::Packages | Grouping::Versions { .. } | Grouping::Version { .. },
                _,
            ) => {}
        }
    }

    /// Not all files of this directory are added.
    pub(super) fn mark_partial(&mut self, directory: &str) {
        if let Some(group) = self.groups.get_mut(&self.key_of(directory)) {
            group.shown.is_partial = true;
        }
    }

    pub(super) fn page(mut self) -> api::ContentEntries {
        self.settle_empty("");
        let total = self.single_count + self.groups.len();
        self.single.extend(std::mem::take(&mut self.groups).into_values());
        self.prune();
        let end = self.offset + self.length;
        let has_next = self.has_more && (self.after.is_some() || end < REACHED_MAX);
        let entries = self.single.into_iter().skip(self.offset).map(|Entry { mut shown, pushed, .. }| {
            shown.pushed = pushed.and_then(timestamp);
            shown
        });
        Fields::<api::ContentEntries> {
            entries: entries.collect(),
            total,
            next: has_next.then_some(end),
            others: self.others,
            is_partial: self.is_partial,
        }
        .build()
    }

    pub(super) fn settle_empty(&mut self, next: &str) {
        while let Some((stored, row)) = self.empty.pop() {
            match next.strip_prefix(&row.name).filter(|rest| !rest.is_empty()) {
                Some(rest) if rest.starts_with('/') => {}
                Some(_) => return self.empty.push((stored, row)),
                None => self.keep_file(&stored, &row),
            }
        }
    }

    fn keep_file(&mut self, stored: &str, row: &FileRow) {
        let mut entry = Entry { pushed: Some(row.pushed), ..Entry::new("file", &row.name) };
        entry.shown.bytes = row.bytes;
        entry.shown.is_fetched = self.adds_fetched;
        entry.shown.member = self.adds_member.as_ref().map(|member| member.repository.to_string());
        self.keep(entry, stored, Some(&row.tag));
    }

    fn keep(&mut self, mut entry: Entry, stored: &str, tag: Option<&str>) {
        entry.shown.stored = Some(stored.to_owned());
        entry.shown.tag = tag.map(str::to_owned);
        self.single.push(entry);
        self.single_count += 1;
        if self.single.len() >= 3 * (self.offset + self.length) {
            self.prune();
        }
    }

    /// Only the format knows which member answers for a name, so each member has an entry of its own.
    fn key_of(&self, name: &str) -> String {
        match &self.adds_member {
            Some(member) => format!("{name} {}", member.repository),
            None => name.to_owned(),
        }
    }

    /// With a version, the group counts versions instead of files.
    fn group(&mut self, kind: &str, name: &str, row: &FileRow, version: Option<&String>) {
        if self.grouped_bytes > GROUPED_BYTES_MAX {
            self.is_partial = true;
            return;
        }
        let member = self.adds_member.as_ref().map(|member| member.repository.as_str());
        let key = self.key_of(name);
        let key_bytes = key.len();
        let group = self.groups.entry(key).or_insert_with(|| {
            self.grouped_bytes += GROUP_BYTES + 2 * key_bytes;
            let mut group = Entry::new(kind, name);
            group.shown.is_fetched = self.adds_fetched;
            group.shown.member = member.map(str::to_owned);
            group
        });
        if version.is_none_or(|version| group.versions.insert(version.clone())) {
            self.grouped_bytes += version.map_or(0, |version| VERSION_BYTES + version.len());
            *group.shown.count.get_or_insert(0) += 1;
        }
        group.shown.bytes = group.shown.bytes.saturating_add(row.bytes);
        group.pushed = group.pushed.max(Some(row.pushed));
        // A local name hides the upstream's versions, however high they are.
        let rank = |version: &String, is_fetched| (is_fetched, Sort::Version.key(version, None, 0));
        let highest = group.shown.version.as_ref().map(|highest| rank(highest, group.shown.is_fetched));
        if highest.is_none() || version.map(|version| rank(version, self.adds_fetched)) < highest {
            group.shown.version = version.cloned();
        }
        group.shown.is_fetched &= self.adds_fetched;
    }

    /// Sorts, and drops what comes after the page. Pages by offset have directories before files.
    fn prune(&mut self) {
        if let Some(after) = &self.after {
            let start = self.sort.position(after);
            self.single.retain(|entry| after.is_empty() || self.sort.position(&entry.shown.name) > start);
            self.single.sort_by_cached_key(|entry| self.sort.position(&entry.shown.name));
        } else {
            self.single.sort_by_cached_key(|Entry { shown, pushed, .. }| {
                (shown.count.is_none(), self.sort.key(&shown.name, *pushed, shown.bytes))
            });
        }
        let mut end = self.offset + self.length;
        // The next page begins after a name, so the entries of all members with the last name must be on this one.
        if self.after.is_some() && self.adds_member.is_some() {
            let name_at = |index: usize| self.single.get(index).map(|entry| &entry.shown.name);
            while name_at(end).is_some() && name_at(end) == name_at(end - 1) {
                end += 1;
            }
        }
        self.has_more |= self.single.len() > end;
        self.single.truncate(end);
    }
}
