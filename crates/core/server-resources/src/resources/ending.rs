//! Ends the settings and the guard of a deleted repository, and keeps them for as long as the deletion can be undone.

use std::collections::BTreeSet;

use gossamer_events::{SnapshotMark, owner_key};
use gossamer_guards::{Block, Guard, IMAGE};
use gossamer_oci::{Reference, RepositoryName};
use gossamer_server_access::access::Principal;
use gossamer_server_api::api;
use gossamer_wildcard::Syntax;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use time::OffsetDateTime;

use super::draft::{Caller, Draft};
use super::guards::tightened;
use super::repositories::{Repository, is_of_format};
use super::state::{Record, State};
use super::{Error, Kind, Request, Resources};

/// The kinds of the marks that have an [`Ended`].
const ENDED_GUARD: &str = "ended-guard";
const ENDED_SETTINGS: &str = "ended-settings";

const SNAPSHOT_MARKS: &str = "/gossamer.snapshot";

/// What a repository had until it was deleted. Its JSON is a stored format.
#[derive(Serialize, Deserialize)]
struct Ended<T> {
    /// In microseconds since 1970.
    at: i64,
    had: T,
}

impl Resources {
    /// Call this after an OCI repository was deleted. If that was the last of a repository, its settings and its guard end
    /// too, so that the next one of that name begins without them.
    pub async fn end_settings(&self, deleted: &RepositoryName) -> Result<(), Error> {
        let name = owner_key(deleted);
        let state = self.refresh().await?;
        let has_guard = state.guard(name).is_some();
        if (state.repository(name).is_none() && !has_guard)
            || (is_of_format(name) && self.has_parts(name).await?)
        {
            return Ok(());
        }
        let snapshots = if has_guard { self.snapshots_of(deleted).await? } else { BTreeSet::new() };
        let edit = |draft: &mut Draft<'_>, _: &Caller<'_>| {
            draft.end_settings(name);
            draft.end_guard(name, &snapshots);
            Ok(())
        };
        self.change(Request::of(&Principal::Core), &edit).await.map(drop)
    }

    /// Call this before anything comes back that was deleted at this time. It must not be served without the guard that it had.
    pub async fn restore_guard(&self, name: &str, deleted: OffsetDateTime) -> Result<(), Error> {
        if self.refresh().await?.ended_since::<Guard>(ENDED_GUARD, name, deleted).is_none() {
            return Ok(());
        }
        let edit = |draft: &mut Draft<'_>, _: &Caller<'_>| {
            if let Some(earlier) = draft.view().state.ended_since(ENDED_GUARD, name, deleted) {
                draft.add_to_guard(earlier);
                draft.set_mark(ENDED_GUARD, name, None);
            }
            Ok(())
        };
        self.change(Request::of(&Principal::Core), &edit).await.map(drop)
    }

    /// The settings that have ended with the repository since this time, without readers and secrets. None if it has others now.
    pub async fn ended_settings(
        &self,
        name: &str,
        deleted: OffsetDateTime,
    ) -> Result<Option<api::RepositoryResource>, Error> {
        let state = self.refresh().await?;
        if state.repository(name).is_some_and(|present| *present != outlasting(present)) {
            return Ok(None);
        }
        Ok(state.ended_since(ENDED_SETTINGS, name, deleted))
    }

    /// Drops what has ended with the repositories of which nothing can be brought back any longer.
    pub(super) async fn forget_ended(&self) -> Result<(), Error> {
        let state = self.in_force().0;
        let mut obsolete = Vec::new();
        for kind in [ENDED_GUARD, ENDED_SETTINGS] {
            for name in state.marked(kind) {
                let Ok(repository) = name.parse() else { continue };
                let parts = self.registry.with_deletions(repository).await?;
                if parts.iter().all(|part| owner_key(part) != name) {
                    obsolete.push((kind, name));
                }
            }
        }
        let edit = |draft: &mut Draft<'_>, _: &Caller<'_>| {
            for (kind, name) in &obsolete {
                // The name may have been used and deleted again meanwhile.
                if draft.view().state.mark(kind, name) == state.mark(kind, name) {
                    draft.set_mark(kind, name, None);
                }
            }
            Ok(())
        };
        self.change(Request::of(&Principal::Core), &edit).await.map(drop)
    }

    /// The snapshots that are under the guards of the repository which this part belongs to.
    async fn snapshots_of(&self, part: &RepositoryName) -> Result<BTreeSet<String>, Error> {
        let source = owner_key(part);
        let start = part.plugin().map(|format| format!("artifacts/{format}/")).unwrap_or_default();
        let begun = Reference::Tag("begun".parse().map_err(Error::invalid)?);
        let mut snapshots = BTreeSet::new();
        let mut after = String::new();
        loop {
            let rows = self.registry.repository_rows(start.clone(), after).await?;
            let Some(last) = rows.last() else { return Ok(snapshots) };
            after = last.name.to_string();
            for marks in rows.iter().map(|row| &row.name) {
                let Some(snapshot) = marks.as_str().strip_suffix(SNAPSHOT_MARKS) else { continue };
                let stored = self.find_manifest(marks, &begun).await?;
                let mark = stored.and_then(|stored| SnapshotMark::of(&stored.manifest));
                if mark.is_some_and(|mark| mark.sources().any(|name| name == source)) {
                    snapshots.insert(snapshot.to_owned());
                }
            }
        }
    }
}

impl Draft<'_> {
    fn end_settings(&mut self, name: &str) {
        let Some(present) = self.view().state.repository(name).cloned() else { return };
        let left = outlasting(&present);
        if present.serves_others(name) || present == left {
            return;
        }
        // Access comes back only by a new grant.
        let mut had = present;
        had.readers.clear();
        let record = (had != left).then(|| self.ended_now(had.document(name, None)));
        self.set_mark(ENDED_SETTINGS, name, record);
        self.set(Kind::Repository, name, left.into_record());
    }

    /// A blocked image stays blocked under this name, whoever pushes it again.
    fn end_guard(&mut self, name: &str, snapshots: &BTreeSet<String>) {
        let Some(mut had) = self.view().state.guard(name).cloned() else { return };
        let is_of_digest = |block: &mut Block| !block.digests.is_empty() || block.names_digest();
        let blocks: Vec<_> = had.blocks.extract_if(.., is_of_digest).collect();
        if had == Guard::empty(name) {
            return;
        }
        let left = (!blocks.is_empty()).then(|| Guard { blocks, ..Guard::empty(name) });
        self.set(Kind::Guard, name, left.map(|left| Record::Guard(Box::new(left))));
        // A snapshot is under the guard of its source, and goes on serving the same content.
        for snapshot in snapshots {
            self.add_to_guard(renamed(&had, snapshot));
        }
        // What an earlier repository of this name had may still come back too.
        if let Some(earlier) = self.view().state.ended::<Guard>(ENDED_GUARD, name) {
            had = both(earlier.had, &had);
        }
        let record = self.ended_now(had);
        self.set_mark(ENDED_GUARD, name, Some(record));
    }

    /// Has the guard of the same name also refuse what this one does.
    fn add_to_guard(&mut self, added: Guard) {
        let name = added.name.clone();
        let state = self.view().state;
        let guard = match state.guard(&name) {
            Some(present) => both(added, present),
            // A guard that cannot be read refuses everything.
            None if state.entry(Kind::Guard, &name).is_some() => return,
            None => added,
        };
        self.set(Kind::Guard, &name, Some(Record::Guard(Box::new(guard))));
    }

    fn ended_now(&self, had: impl Serialize) -> String {
        serde_json::json!(Ended { at: self.now.microseconds, had }).to_string()
    }
}

impl State {
    fn ended<T: DeserializeOwned>(&self, kind: &str, name: &str) -> Option<Ended<T>> {
        serde_json::from_str(self.mark(kind, name)?).ok()
    }

    /// None if it has ended before this time, and so was of an earlier repository.
    fn ended_since<T: DeserializeOwned>(&self, kind: &str, name: &str, since: OffsetDateTime) -> Option<T> {
        let Ended { at, had } = self.ended(kind, name)?;
        (i128::from(at) >= since.unix_timestamp_nanos() / 1000).then_some(had)
    }
}

/// The host names of images are for the repositories below the name, which stay.
fn outlasting(repository: &Repository) -> Repository {
    let mut left = Repository::default();
    left.settings
        .extend(repository.settings.get_key_value("hosts").map(|(key, hosts)| (key.clone(), hosts.clone())));
    left
}

/// A guard that refuses what either does.
fn both(one: Guard, other: &Guard) -> Guard {
    // Blocks need no merging, so the rest of the one guard can stay as it is, with its waivers.
    if *other == (Guard { blocks: other.blocks.clone(), ..Guard::empty(&other.name) }) {
        let mut guard = one;
        guard.blocks.retain(|block| !other.blocks.iter().any(|known| known.is_same(block)));
        guard.blocks.extend(other.blocks.iter().cloned());
        return guard;
    }
    let ecosystems = &one.ecosystems | &other.ecosystems;
    Guard { ecosystems, ..tightened(one, other) }
}

/// Blocks and waivers of images name their repository.
fn renamed(guard: &Guard, name: &str) -> Guard {
    let mut copy = Guard { name: name.to_owned(), ..guard.clone() };
    let of_blocks = copy.blocks.iter_mut().map(|block| (&block.format, &mut block.package));
    let of_waivers = copy.waivers.iter_mut().map(|waiver| (&waiver.format, &mut waiver.package));
    for (format, package) in of_blocks.chain(of_waivers) {
        if format == IMAGE && Syntax::Name.matches(package, &guard.name) {
            name.clone_into(package);
        }
    }
    copy
}
