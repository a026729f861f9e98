//! Keeps a restore from bringing back access that was withdrawn after the backup.
//!
//! A core keeps a copy of the latest users, teams, rules, readers, guards, webhooks and plugins outside its catalog. Revisions only grow, so
//! a catalog that has an earlier one of a resource has gone back in time. It then loses the access that the copy lacks.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::{fs, io};

use gossamer_disk::Readers;
use gossamer_guards::Guard;
use gossamer_registry::Registry;
use gossamer_registry::credentials::CredentialQuery;
use gossamer_registry::management::{
    ResourceChange, ResourceRow, ResourceUpdate, ResourceWrite, ResourcesVersion,
};
use gossamer_server_access::access::Principal;
use gossamer_server_access::access::revocations::Revocations;
use gossamer_server_api::api;
use gossamer_server_base::warn;
use serde::{Deserialize, Serialize};
use time::OffsetDateTime;

use super::ending::ENDED_GUARD;
use super::guards::tightened;
use super::state::{Kind, Record, State};
use super::undone::{self, Lost};
use super::{ATTEMPTS_MAX, Error, history_entry};

const KINDS: [Kind; 7] =
    [Kind::Plugin, Kind::User, Kind::Team, Kind::Rule, Kind::Repository, Kind::Guard, Kind::Webhook];

/// The kind of the row that has a [`Narrowing`].
const NARROWED: &str = "narrowed";

/// How many deleted resources the record has.
const DELETED_MAX: usize = 10_000;

/// Beyond this size, the journal is folded into the copy.
const JOURNAL_BYTES_MAX: u64 = 4 << 20;

/// The record in a core's data directory: a copy of the resources, and a journal of the changes since that was written.
#[derive(Clone, Debug)]
pub struct Withdrawals {
    directory: PathBuf,
}

/// The kind, name, revision and record of a resource.
type Row = (String, String, u64, String);

/// Its JSON is a stored format.
#[derive(Default, Serialize, Deserialize)]
struct Latest {
    /// The newest revision that the core has seen, also of a resource that is deleted since.
    newest: u64,
    rows: Vec<Row>,
    /// The deleted resources as `KIND/NAME`, the latest last, each with the last revision that it had.
    #[serde(default)]
    deleted: Vec<(String, u64)>,
    /// The rules and webhooks that a restore has lost. Nobody has deleted them, so an upgrade may store them again.
    #[serde(default)]
    lost: Vec<Row>,
}

/// A line of the journal. Its JSON is a stored format.
#[derive(Serialize, Deserialize)]
struct JournalEntry {
    /// The newest revision of the state that it changes.
    after: u64,
    newest: u64,
    /// The kind and the name of each.
    deleted: Vec<(String, String)>,
    written: Vec<Row>,
}

/// What the last core to apply its copy tells the other cores. Its JSON is a stored format.
#[derive(Default, Serialize, Deserialize)]
struct Narrowing {
    /// The newest revision of that copy.
    newest: u64,
    /// What it has found lost, as `KIND/NAME` with the revision. A later core finds the catalog changed, and could not tell.
    lost: BTreeSet<(String, u64)>,
}

impl Narrowing {
    /// Returns the last one, and makes the rows that it has written only as new as its copy, so that a newer copy still counts.
    fn read(rows: &mut [ResourceRow]) -> Self {
        let Some(marker) = rows.iter().find(|row| row.kind == NARROWED) else { return Self::default() };
        let Ok(narrowing) = serde_json::from_str::<Self>(&marker.record) else { return Self::default() };
        let written = marker.revision;
        rows.iter_mut().filter(|row| row.revision == written).for_each(|row| row.revision = narrowing.newest);
        narrowing
    }
}

impl Latest {
    /// Once these `rows` have taken the place of its own.
    fn followed_by(mut self, newest: u64, rows: Vec<Row>) -> Self {
        let present: BTreeSet<_> = rows.iter().map(|(kind, name, ..)| undone::item(kind, name)).collect();
        self.lost.retain(|(kind, name, ..)| !present.contains(&undone::item(kind, name)));
        let earlier =
            self.rows.into_iter().map(|(kind, name, revision, _)| (undone::item(&kind, &name), revision));
        let mut deleted: Vec<_> =
            self.deleted.into_iter().chain(earlier).filter(|(item, _)| !present.contains(item)).collect();
        let deleted = deleted.split_off(deleted.len().saturating_sub(DELETED_MAX));
        Self { newest, rows, deleted, lost: self.lost }
    }

    /// With the changes in a journal. A crash can leave a torn last line, or the journal of an earlier copy.
    fn with_journal(self, journal: &[u8]) -> Self {
        let key = |(kind, name, ..): &Row| (kind.clone(), name.clone());
        let mut rows: BTreeMap<_, _> = self.rows.iter().map(|row| (key(row), row.clone())).collect();
        // The last form of each resource since the copy, from which that of a deleted one takes its revision.
        let mut seen = rows.clone();
        let mut newest = self.newest;
        for entry in
            serde_json::Deserializer::from_slice(journal).into_iter::<JournalEntry>().map_while(Result::ok)
        {
            if entry.after != newest {
                continue;
            }
            newest = entry.newest;
            for deleted in &entry.deleted {
                rows.remove(deleted);
            }
            for row in entry.written {
                seen.insert(key(&row), row.clone());
                rows.insert(key(&row), row);
            }
        }
        Self { rows: seen.into_values().collect(), ..self }.followed_by(newest, rows.into_values().collect())
    }

    /// The latest resources, with the guards of the repositories that were deleted after the state `present`.
    fn state_for(&self, present: &State) -> State {
        let mut state = state_of(self.rows.clone());
        for (kind, name, revision, _) in &self.rows {
            if kind == ENDED_GUARD && *revision > present.version.newest() {
                state.revive_guard(name, *revision);
            }
        }
        state
    }

    /// Notes what a restored catalog with the resources `present` is too old to have.
    fn note_lost(&mut self, present: &State, earlier: &Narrowing) {
        for row @ (kind, name, revision, _) in &self.rows {
            let is_carried = [Kind::Rule, Kind::Webhook].into_iter().find(|carried| carried.word() == kind);
            let is_absent = is_carried.is_some_and(|kind| present.entry(kind, name).is_none());
            let is_later = *revision > present.version.newest()
                || earlier.lost.contains(&(undone::item(kind, name), *revision));
            if is_absent && is_later && !self.lost.contains(row) {
                self.lost.push(row.clone());
            }
        }
    }

    fn narrowing(&self) -> Narrowing {
        let lost = self.lost.iter().map(|(kind, name, revision, _)| (undone::item(kind, name), *revision));
        Narrowing { newest: self.newest, lost: lost.collect() }
    }
}

impl Withdrawals {
    pub fn in_data(data: &Path) -> Self {
        Self { directory: data.join("withdrawals") }
    }

    pub fn revocations(&self) -> Revocations {
        Revocations(self.directory.join("revocations"))
    }

    /// One for each registry: an empty catalog that a core has started on by mistake must not pass for a deletion of all.
    fn file(&self, registry: &Registry) -> PathBuf {
        self.directory.join(format!("{}.json", registry.origin()))
    }

    fn journal(&self, registry: &Registry) -> PathBuf {
        self.file(registry).with_extension("journal")
    }

    fn read(&self, registry: &Registry) -> io::Result<Option<Latest>> {
        let file = self.file(registry);
        let damaged =
            |error| io::Error::other(format!("{} is damaged, so delete it: {error}", file.display()));
        let Some(content) = if_present(fs::read(&file))? else { return Ok(None) };
        let copy: Latest = serde_json::from_slice(&content).map_err(damaged)?;
        let journal = if_present(fs::read(self.journal(registry)))?;
        Ok(Some(match journal {
            Some(journal) => copy.with_journal(&journal),
            None => copy,
        }))
    }

    /// When the record was last changed.
    fn modified(&self, registry: &Registry) -> io::Result<OffsetDateTime> {
        let journal = if_present(fs::metadata(self.journal(registry)))?;
        let latest = journal.map_or_else(|| fs::metadata(self.file(registry)), Ok)?;
        Ok(latest.modified()?.into())
    }

    /// The latest resources that a core has recorded, and the deleted ones as `KIND/NAME`. Blocks.
    pub(super) fn latest(&self, registry: &Registry) -> io::Result<(State, BTreeSet<String>)> {
        let Latest { rows, deleted, lost, .. } = self.read(registry)?.unwrap_or_default();
        let mut deleted: BTreeSet<_> = deleted.into_iter().map(|(item, _)| item).collect();
        for (kind, name, ..) in &lost {
            deleted.remove(&undone::item(kind, name));
        }
        Ok((state_of([lost, rows].concat()), deleted))
    }

    /// Blocks.
    pub(super) fn save(&self, registry: &Registry, rows: &[ResourceRow]) -> io::Result<()> {
        let newest = ResourcesVersion::of(rows).newest();
        let earlier = self.read(registry).ok().flatten().unwrap_or_default();
        self.write(registry, &earlier.followed_by(newest, recorded(rows)))
    }

    /// Adds to the record, which ends with the version `known`. Returns false once it is time to [`save`](Self::save). Blocks.
    pub(super) fn append(
        &self,
        registry: &Registry,
        known: ResourcesVersion,
        update: &ResourceUpdate,
    ) -> io::Result<bool> {
        let entry = JournalEntry {
            after: known.newest(),
            newest: update.version.newest(),
            deleted: update.deleted.clone(),
            written: recorded(&update.written),
        };
        let mut line = serde_json::to_vec(&entry)?;
        line.push(b'\n');
        let mut journal =
            fs::File::options().append(true).create(true).mode(0o600).open(self.journal(registry))?;
        let is_new = journal.metadata()?.len() == 0;
        journal.write_all(&line)?;
        journal.sync_data()?;
        if is_new {
            gossamer_disk::sync_directory(&self.directory)?;
        }
        Ok(journal.metadata()?.len() < JOURNAL_BYTES_MAX)
    }

    fn write(&self, registry: &Registry, latest: &Latest) -> io::Result<()> {
        fs::create_dir_all(&self.directory)?;
        gossamer_disk::replace(&self.file(registry), &serde_json::to_vec(latest)?, Readers::Owner)?;
        if_present(fs::remove_file(self.journal(registry))).map(drop)
    }

    /// Withdraws again what the catalog has got back. Returns what that concerns, or None if there is no record of this
    /// registry. It blocks while it reads one file.
    pub async fn apply(&self, registry: &Registry) -> Result<Option<Vec<String>>, Error> {
        let owners = self.revocations().apply(registry).await?;
        let Some(mut record) = self.read(registry).map_err(gossamer_registry::Error::from)? else {
            return Ok(None);
        };
        let newest = record.newest;
        let until = self.modified(registry).map_err(gossamer_registry::Error::from)?;
        for _ in 0..ATTEMPTS_MAX {
            let mut rows = registry.resources().await?;
            let version = ResourcesVersion::of(&rows);
            let earlier = Narrowing::read(&mut rows);
            let present = State::read(rows);
            let latest = record.state_for(&present);
            let lost = record.lost.len();
            record.note_lost(&present, &earlier);
            if record.lost.len() > lost
                && let Err(error) = self.write(registry, &record)
            {
                warn!(%error, "Cannot record what the restore has lost, so an upgrade will take it for deleted");
            }
            let narrowed = narrowed(&present, &latest, newest);
            let mut concerned: Vec<_> =
                narrowed.iter().map(|(kind, name, _)| format!("{} {name}", kind.word())).collect();
            let is_current = narrowed.is_empty() && version.newest() >= newest;
            let items =
                gone_back(&present, &latest, newest).map(|(kind, name)| undone::item(kind.word(), name));
            let came_and_went = record.deleted.iter().filter(|(_, revision)| *revision > version.newest());
            let items = items.chain(came_and_went.map(|(item, _)| item.clone()));
            if !is_current {
                registry.mark_all_restored().await?;
            }
            let mut change = as_change(&present, version, narrowed, &record.narrowing());
            change.history.push(Lost { until, items: items.collect() }.entry());
            if is_current || registry.change_resources(change).await? {
                concerned.extend(
                    BTreeSet::from_iter(owners).iter().map(|owner| format!("tokens and sessions of {owner}")),
                );
                return Ok(Some(concerned));
            }
        }
        Err(Error::contended())
    }
}

fn if_present<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

/// The resources and the ended guards among these rows.
fn recorded(rows: &[ResourceRow]) -> Vec<Row> {
    let is_recorded =
        |row: &&ResourceRow| row.kind == ENDED_GUARD || KINDS.iter().any(|kind| kind.word() == row.kind);
    let rows = rows.iter().filter(is_recorded).cloned();
    rows.map(|ResourceRow { kind, name, revision, record }| (kind, name, revision, record)).collect()
}

fn state_of(rows: Vec<Row>) -> State {
    let rows =
        rows.into_iter().map(|(kind, name, revision, record)| ResourceRow { kind, name, revision, record });
    State::read(rows.collect())
}

/// What gives access in a registry, for an operator to check.
pub async fn grants(registry: &Registry) -> Result<Vec<String>, Error> {
    let state = State::read(registry.resources().await?);
    let managed = state.managed();
    let mut lines = BTreeSet::from_iter(managed.accounts.keys().map(|name| format!("user {name}")));
    for ((kind, name), entry) in state.entries() {
        let grants = match &*entry.record {
            Record::Team(_) | Record::Rule(_) | Record::Guard(_) | Record::Webhook(_) | Record::Plugin(_) => {
                true
            }
            Record::Repository(repository) => !repository.readers.is_empty(),
            Record::User(_) | Record::Unreadable => false,
        };
        lines.extend(grants.then(|| format!("{} {name}", kind.word())));
    }
    let mut after = "token/".to_owned();
    loop {
        let query = CredentialQuery::Range { after, before: "token0".to_owned(), owner: None, limit: 1000 };
        let rows = registry.credentials(query).await?;
        let Some(last) = rows.last() else { return Ok(lines.into_iter().collect()) };
        after = last.key.clone();
        lines.extend(rows.iter().map(|row| format!("tokens of {}", row.owner)));
    }
}

fn as_change(
    present: &State,
    expected: ResourcesVersion,
    narrowed: Vec<(Kind, String, Option<Record>)>,
    narrowing: &Narrowing,
) -> ResourceChange {
    let mut change = ResourceChange { expected, writes: Vec::new(), history: Vec::new() };
    if !narrowed.is_empty() || !narrowing.lost.is_empty() {
        change.writes.push(ResourceWrite {
            kind: NARROWED,
            name: String::new(),
            record: Some(serde_json::json!(narrowing).to_string()),
        });
    }
    let shares = present.shares();
    for (kind, name, record) in narrowed {
        let mut described = api::ResourceChange::default();
        if record.is_some() { "change" } else { "delete" }.clone_into(&mut described.action);
        kind.word().clone_into(&mut described.kind);
        described.name.clone_from(&name);
        let team = kind.team(&name, &shares);
        change.history.push(history_entry(&described, team, &Principal::Core, OffsetDateTime::now_utc()));
        change.writes.push(ResourceWrite {
            kind: kind.word(),
            name,
            record: record.as_ref().map(Record::text),
        });
    }
    change
}

/// The resources that `latest` has created, changed or deleted since the state `present`.
fn gone_back<'a>(
    present: &'a State,
    latest: &'a State,
    newest: u64,
) -> impl Iterator<Item = &'a (Kind, String)> {
    let keys: BTreeSet<_> = present.entries().chain(latest.entries()).map(|(key, _)| key).collect();
    keys.into_iter().filter(|(kind, _)| KINDS.contains(kind)).filter(move |(kind, name)| {
        match (present.entry(*kind, name), latest.entry(*kind, name)) {
            (Some(old), Some(new)) => old.revision < new.revision,
            (Some(old), None) => old.revision <= newest,
            (None, Some(new)) => present.version.newest() < new.revision,
            (None, None) => false,
        }
    })
}

/// The resources of `present` that `latest` has changed or deleted, without the access that went with that. Pure.
pub(super) fn narrowed(present: &State, latest: &State, newest: u64) -> Vec<(Kind, String, Option<Record>)> {
    let mut changes = Vec::new();
    for (kind, name) in gone_back(present, latest, newest) {
        let [old, new] = [present, latest].map(|state| state.entry(*kind, name).map(|entry| &*entry.record));
        let record = narrowed_record(old, new);
        if record.as_ref() != old && record != Some(Record::Unreadable) {
            changes.push((*kind, name.clone(), record));
        }
    }
    changes
}

fn narrowed_record(old: Option<&Record>, new: Option<&Record>) -> Option<Record> {
    let Some(mut record) = old.cloned() else {
        return match new? {
            Record::Guard(guard) => {
                Some(Record::Guard(Box::new(tightened(Guard::empty(&guard.name), guard))))
            }
            Record::User(user) => user.lock_out().map(Record::User),
            Record::Team(_)
            | Record::Rule(_)
            | Record::Repository(_)
            | Record::Webhook(_)
            | Record::Plugin(_)
            | Record::Unreadable => None,
        };
    };
    match (&mut record, new) {
        (Record::User(user), Some(Record::User(latest))) => user.narrow_to(Some(latest)),
        (Record::User(user), _) => user.narrow_to(None),
        (Record::Team(team), Some(Record::Team(latest))) => team.narrow_to(Some(latest)),
        (Record::Team(team), _) => team.narrow_to(None),
        (Record::Repository(repository), Some(Record::Repository(latest))) => {
            repository.narrow_to(Some(latest))
        }
        (Record::Repository(repository), _) => repository.narrow_to(None),
        (Record::Rule(rule), Some(Record::Rule(latest))) => {
            return rule.narrowed_to(latest).map(Record::Rule);
        }
        (Record::Webhook(webhook), Some(Record::Webhook(latest))) if webhook.has_receiver_of(latest) => {
            webhook.clone_from(latest);
        }
        (Record::Plugin(plugin), Some(Record::Plugin(latest))) => plugin.narrow_to(latest),
        (Record::Rule(_) | Record::Webhook(_), _) | (Record::Plugin(_), None) => return None,
        (Record::Guard(guard), Some(Record::Guard(latest))) => {
            **guard = tightened(Guard::clone(guard), latest)
        }
        (Record::Guard(_) | Record::Plugin(_) | Record::Unreadable, _) => {}
    }
    if let Record::Repository(repository) = record { repository.into_record() } else { Some(record) }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn put_rule(registry: &Registry, name: &str, record: &str) {
        let expected = ResourcesVersion::of(&registry.resources().await.unwrap());
        let write = ResourceWrite { kind: "rule", name: name.to_owned(), record: Some(record.to_owned()) };
        let change = ResourceChange { expected, writes: vec![write], history: Vec::new() };
        assert!(registry.change_resources(change).await.unwrap());
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn the_journal_records_what_whole_copies_would_and_survives_a_torn_line() {
        let directory = tempfile::tempdir().unwrap();
        let registry = gossamer_registry::Config::new(directory.path()).open().await.unwrap();
        let [journal, copies] =
            ["journal", "copies"].map(|name| Withdrawals::in_data(&directory.path().join(name)));
        put_rule(&registry, "a", "0").await;
        journal.save(&registry, &registry.resources().await.unwrap()).unwrap();
        copies.save(&registry, &registry.resources().await.unwrap()).unwrap();
        for (name, record) in [("b", Some("1")), ("a", Some("2")), ("b", None), ("a", None), ("a", Some("3"))]
        {
            let known = registry.resources_version().await.unwrap();
            let write =
                ResourceWrite { kind: "rule", name: name.to_owned(), record: record.map(str::to_owned) };
            let change = ResourceChange { expected: known, writes: vec![write], history: Vec::new() };
            assert!(registry.change_resources(change).await.unwrap());
            let update = registry.resource_update(known).await.unwrap().unwrap();
            assert!(journal.append(&registry, known, &update).unwrap());
            copies.save(&registry, &registry.resources().await.unwrap()).unwrap();
        }
        let mut file = fs::File::options().append(true).open(journal.journal(&registry)).unwrap();
        file.write_all(br#"{"after":"#).unwrap();

        let [of_journal, of_copies] =
            [journal, copies].map(|record| record.read(&registry).unwrap().unwrap());
        assert_eq!(serde_json::json!(of_journal), serde_json::json!(of_copies));
        assert_eq!((of_journal.rows.len(), of_journal.deleted.len()), (1, 1));
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn every_core_tells_a_rule_that_a_restore_has_lost_from_a_deleted_one() {
        let directory = tempfile::tempdir().unwrap();
        let registry = gossamer_registry::Config::new(directory.path()).open().await.unwrap();
        let record = r#"{"principals":["group/dev"],"repositories":["a"],"actions":["pull"]}"#;
        put_rule(&registry, "withdrawn", record).await;
        let restored = ResourcesVersion::of(&registry.resources().await.unwrap()).newest();
        let row = |name: &str, later| ResourceRow {
            kind: "rule".to_owned(),
            name: name.to_owned(),
            revision: restored + later,
            record: record.to_owned(),
        };
        let cores = ["first", "second"].map(|name| Withdrawals::in_data(&directory.path().join(name)));
        for core in &cores {
            core.save(&registry, &[row("lost", 1), row("deleted", 2)]).unwrap();
            core.save(&registry, &[row("lost", 1)]).unwrap();
        }
        for core in &cores {
            core.apply(&registry).await.unwrap();
            core.save(&registry, &registry.resources().await.unwrap()).unwrap();
            let (latest, deleted) = core.latest(&registry).unwrap();
            assert!(latest.entry(Kind::Rule, "lost").is_some());
            assert_eq!(deleted, [undone::item("rule", "deleted")].into());
        }
    }
}
