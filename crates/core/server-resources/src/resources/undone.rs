//! Finds the changes that a file would undo, in the history of resources and of formats' settings. Pure.

use std::collections::{BTreeMap, BTreeSet};

use gossamer_registry::management::{HistoryEntry, HistoryRow};
use gossamer_server_api::api;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::Kind;
use super::stamp::Stamp;

/// The item of the history's entries about files. They have no action, so no list of activity shows them.
const APPLIED: &str = "applied";

/// The item of the entries about [`Lost`] history, which no list shows either.
const LOST: &str = "lost";

/// How the item ends under which a format's clean-up is recorded.
const CLEAN_UP: &str = "/gossamer.retention:retention";

/// The keys that lead to a value. An item of a list is its own last key.
type Path = Vec<String>;

/// What differs between two states of a resource, with a sentence for each.
type Differences = BTreeMap<Path, String>;

/// The record that a file was applied. It is a stored format.
#[derive(Debug, Serialize, Deserialize)]
struct Applied {
    stamp: Option<String>,
    /// In seconds since 1970, as in all entries.
    time: u64,
    /// The newest entry of the history that the file was checked against.
    through: u64,
    /// Who has applied it. The file's own changes follow `through`, and have this name.
    by: String,
    /// Its resources, as `KIND/NAME`, as far as they had changed. So the parts of a file can share its stamp.
    items: BTreeSet<String>,
}

/// The record that the catalog has gone back in time, so that its history lacks changes. It is a stored format.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Lost {
    /// When the last of them was made.
    #[serde(with = "time::serde::rfc3339")]
    pub(super) until: OffsetDateTime,
    /// The resources that they were about, as `KIND/NAME`.
    pub(super) items: BTreeSet<String>,
}

impl Lost {
    pub(super) fn entry(&self) -> HistoryEntry {
        HistoryEntry { team: None, repository: None, item: LOST.to_owned(), record: json!(self).to_string() }
    }
}

#[derive(Debug)]
struct Change {
    paths: Vec<Path>,
    user: String,
    seconds: u64,
}

/// The changes to a file's resources since it was exported or last applied. It is given the history, newest first.
pub(super) struct ChangesSince<'a> {
    /// All files without one count as versions of one file.
    stamp: Option<&'a Stamp>,
    items: &'a BTreeSet<String>,
    /// With their positions.
    applied: Vec<(u64, Applied)>,
    lost: Vec<(u64, Lost)>,
    changes: BTreeMap<String, Vec<Change>>,
    newest: u64,
    /// Whether it has seen all that is newer than the stamp.
    pub(super) is_complete: bool,
}

pub(super) fn item(kind: &str, name: &str) -> String {
    format!("{kind}/{name}")
}

impl<'a> ChangesSince<'a> {
    pub(super) fn new(stamp: Option<&'a Stamp>, items: &'a BTreeSet<String>) -> Self {
        Self {
            stamp,
            items,
            applied: Vec::new(),
            lost: Vec::new(),
            changes: BTreeMap::new(),
            newest: 0,
            is_complete: false,
        }
    }

    /// Returns whether the entry is newer than the stamp.
    pub(super) fn add(&mut self, row: &HistoryRow) -> bool {
        self.newest = self.newest.max(row.id);
        if row.item == APPLIED {
            let stamp = self.stamp.map(Stamp::to_string);
            let applied = serde_json::from_str::<Applied>(&row.record).ok();
            let own = applied.filter(|applied| applied.stamp == stamp);
            self.applied.extend(own.map(|applied| (row.id, applied)));
            return true;
        }
        if row.item == LOST {
            let lost = serde_json::from_str::<Lost>(&row.record).ok();
            let unknown = lost.filter(|lost| self.stamp.is_none_or(|stamp| stamp.time() < lost.until));
            self.lost.extend(unknown.map(|lost| (row.id, lost)));
            return true;
        }
        let Ok(entry) = serde_json::from_str::<api::ActivityEntry>(&row.record) else { return true };
        if self.stamp.is_some_and(|stamp| !stamp.is_before(row.id, entry.time)) {
            return false;
        }
        if let Some((item, paths)) = changed_by(row, &entry)
            && self.items.contains(&item)
            && !self.is_known(&item, row.id, &entry.user)
        {
            let change = Change { paths, user: entry.user, seconds: entry.time };
            self.changes.entry(item).or_default().push(change);
        }
        true
    }

    /// Whether the file has made this change, or was applied after it.
    fn is_known(&self, item: &str, position: u64, user: &str) -> bool {
        self.applied.iter().any(|(at, applied)| {
            let is_own = position < *at && user == applied.by;
            applied.items.contains(item) && (position <= applied.through || is_own)
        })
    }

    /// One line for each of the changes that this plan would undo.
    pub(super) fn undone_by(&self, plan: &[api::ResourceChange]) -> Vec<String> {
        let mut lines = Vec::new();
        for api::ResourceChange { kind, name, before, after, .. } in plan {
            let item = item(kind, name);
            let mut planned = differences_of(kind, before.as_ref(), after.as_ref());
            // Its keys add nothing to the line that a resource comes or goes.
            let existence = vec!["name".to_owned()];
            if planned.contains_key(&existence) && self.author(&item, &existence).is_some() {
                planned.retain(|path, _| *path == existence);
            }
            let name = name.strip_prefix("artifacts/").unwrap_or(name);
            for (path, sentence) in planned {
                let line = |author| format!("{kind} {name}: {sentence} ({author})");
                lines.extend(self.author(&item, &path).map(line));
            }
        }
        lines
    }

    /// Who has last changed this value, and when. None if nobody has.
    fn author(&self, item: &str, path: &[String]) -> Option<String> {
        let overlaps = |other: &Path| other.starts_with(path) || path.starts_with(other);
        let mut changes = self.changes.get(item).into_iter().flatten();
        if let Some(Change { user, seconds, .. }) = changes.find(|change| change.paths.iter().any(overlaps)) {
            let time = OffsetDateTime::from_unix_timestamp(seconds.cast_signed()).ok();
            let time = time.and_then(|time| time.format(&Rfc3339).ok()).unwrap_or_default();
            return Some(format!("changed by {user} at {time}"));
        }
        if self.may_have_lost_change(item) {
            return Some("the registry was restored since, and cannot tell who has changed it".to_owned());
        }
        let was_applied = self.applied.iter().any(|(_, applied)| applied.items.contains(item));
        let is_in_doubt = !self.is_complete && !was_applied;
        is_in_doubt.then(|| "too much has happened since to tell who has changed it".to_owned())
    }

    fn may_have_lost_change(&self, item: &str) -> bool {
        self.lost.iter().any(|(position, lost)| {
            let mut later = self.applied.iter().filter(|(at, _)| at > position);
            // What a plugin keeps itself is in no record of withdrawals.
            let may_be_lost = lost.items.contains(item) || item.starts_with("repository/artifacts/");
            may_be_lost && !later.any(|(_, applied)| applied.items.contains(item))
        })
    }

    /// The entry which says that the file knows these changes, and has made those of `plan`. None if there are neither.
    pub(super) fn as_applied(
        &self,
        plan: &[api::ResourceChange],
        by: &str,
        time: u64,
    ) -> Option<HistoryEntry> {
        let mut items: BTreeSet<_> =
            if self.is_complete { self.changes.keys().cloned().collect() } else { self.items.clone() };
        items.extend(self.items.iter().filter(|item| self.may_have_lost_change(item)).cloned());
        items.extend(plan.iter().map(|change| item(&change.kind, &change.name)));
        if items.is_empty() {
            return None;
        }
        let applied = Applied {
            stamp: self.stamp.map(Stamp::to_string),
            time,
            through: self.newest,
            by: by.to_owned(),
            items,
        };
        let record = json!(applied).to_string();
        Some(HistoryEntry { team: None, repository: None, item: APPLIED.to_owned(), record })
    }
}

/// The resource that an entry is about, and which of its values it has changed.
fn changed_by(row: &HistoryRow, entry: &api::ActivityEntry) -> Option<(String, Vec<Path>)> {
    if let Some(item) = &entry.resource {
        let (kind, _) = item.split_once('/')?;
        let differences = differences_of(kind, entry.before.as_ref(), entry.after.as_ref());
        return Some((item.clone(), differences.into_keys().collect()));
    }
    let is_removal = entry.action == "delete" && entry.file.as_deref() == Some("settings");
    let repository = entry.repository.as_ref().filter(|_| is_removal || entry.action == "configure")?;
    Some((item(Kind::Repository.word(), repository), changed_in_format(row, entry.after.as_ref())))
}

/// The history has a format's settings as the format stores them, or only their digest.
fn changed_in_format(row: &HistoryRow, after: Option<&Value>) -> Vec<Path> {
    let path = |keys: &[&str]| keys.iter().map(|key| (*key).to_owned()).collect::<Path>();
    let previous =
        row.previous.as_ref().and_then(|text| serde_json::from_str::<api::ActivityEntry>(text).ok());
    let before = previous.and_then(|previous| previous.after);
    if before.as_ref() == after {
        return Vec::new();
    } else if row.item.ends_with(CLEAN_UP) {
        return vec![path(&["keep"])];
    } else if before.iter().chain(after).any(|settings| !settings.is_object()) {
        return vec![path(&["settings"]), path(&["upstream", "url"])];
    }
    let as_resource = |settings: Option<&Value>| {
        let settings = settings.and_then(Value::as_object).cloned().unwrap_or_default();
        // The resource of a mirror may have the URL in either place.
        let url = settings.get("upstream");
        json!({ "upstream": { "url": url }, "settings": settings })
    };
    let [before, after] = [before.as_ref(), after].map(as_resource);
    differences_of(Kind::Repository.word(), Some(&before), Some(&after)).into_keys().collect()
}

fn differences_of(kind: &str, before: Option<&Value>, after: Option<&Value>) -> Differences {
    let mut differences = Differences::new();
    compare(&[], before, after, &mut differences);
    let existence = vec!["name".to_owned()];
    // Every name has these, if only empty.
    if [Kind::Repository.word(), Kind::Guard.word()].contains(&kind) {
        differences.remove(&existence);
    } else if let Some(sentence) = differences.get_mut(&existence) {
        (if after.is_some() { "create it" } else { "delete it" }).clone_into(sentence);
    }
    differences
}

fn compare(path: &[String], before: Option<&Value>, after: Option<&Value>, found: &mut Differences) {
    let [before, after] = [before, after].map(|side| side.filter(|value| !value.is_null()));
    let sides = || before.into_iter().chain(after);
    if before == after {
        return;
    }
    if sides().all(Value::is_object) {
        let keys: BTreeSet<_> = sides().filter_map(Value::as_object).flat_map(Map::keys).collect();
        for key in keys {
            let [before, after] = [before, after].map(|side| side?.get(key));
            compare(&below(path, key), before, after, found);
        }
    } else if sides().all(Value::is_array) {
        let [before, after] = [before, after]
            .map(|side| side.and_then(Value::as_array).into_iter().flatten().map(shown).collect::<Vec<_>>());
        compare_lists(path, &before, &after, found);
    } else {
        let [before, after] = [before, after].map(|side| side.map_or("none".to_owned(), shown));
        found.insert(path.to_vec(), format!("{}: {before} -> {after}", path.join(" ")));
    }
}

fn compare_lists(path: &[String], before: &[String], after: &[String], found: &mut Differences) {
    let label = path.join(" ");
    let [old, new] = [before, after].map(|list| list.iter().collect::<BTreeSet<_>>());
    for item in old.difference(&new) {
        found.insert(below(path, item), format!("{label}: remove {item}"));
    }
    for item in new.difference(&old) {
        found.insert(below(path, item), format!("{label}: add {item}"));
    }
    // The order of a group's members decides which of them answers.
    let kept = before.iter().filter(|item| new.contains(item));
    if !kept.eq(after.iter().filter(|item| old.contains(item))) {
        found.insert(below(path, ""), format!("{label}: change their order"));
    }
}

fn below(path: &[String], key: &str) -> Path {
    path.iter().cloned().chain([key.to_owned()]).collect()
}

fn shown(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

#[cfg(test)]
mod tests;
