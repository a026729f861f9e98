//! Ends the settings and the guard of a deleted repository, and keeps them for as long as the deletion can be undone.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use gossamer_events::{SnapshotMark, owner_key};
use gossamer_guards::{ActiveGuard, Block, Guard, IMAGE};
use gossamer_node::Chain;
use gossamer_oci::{Reference, RepositoryName};
use gossamer_registry::Page;
use gossamer_server_access::access::Principal;
use gossamer_server_api::api;
use gossamer_server_base::warn;
use gossamer_wildcard::Syntax;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use time::OffsetDateTime;
use tokio::time::sleep;

use super::draft::{Caller, Draft};
use super::guards::{BYTES_MAX, tightened};
use super::repositories::{Repository, is_of_format};
use super::sections::ENDED_SECTION;
use super::state::{Entry, Record, State};
use super::{Error, Kind, Request, Resources};

/// The kinds of the marks that have an [`Ended`].
pub(super) const ENDED_GUARD: &str = "ended-guard";
pub(super) const ENDED_SETTINGS: &str = "ended-settings";
/// Has the sources of a deleted snapshot.
const ENDED_SNAPSHOT: &str = "ended-snapshot";

/// Is named like a repository, and has the name of a part while that is being deleted.
pub(super) const ENDING: &str = "ending";
const FORGET_EVERY: Duration = Duration::from_secs(30 * 60);
const SNAPSHOT_MARKS: &str = "/gossamer.snapshot";

/// What a repository had until it was deleted. Its JSON is a stored format.
#[derive(Serialize, Deserialize)]
struct Ended<T> {
    /// In microseconds since 1970.
    at: i64,
    had: T,
}

impl Resources {
    /// Deletes an OCI repository by `deleting`. If that was the last of a repository, its settings and its guard end too, so
    /// that the next one of that name begins without them. A core that stops in between ends them when it starts again.
    pub async fn delete_with_settings<T>(
        &self,
        user: &Principal,
        part: &RepositoryName,
        deleting: impl Future<Output = Result<T, gossamer_registry::Error>>,
    ) -> Result<T, Error> {
        let name = owner_key(part);
        let state = self.refresh().await?;
        let has_settings = state.guard(name).is_some()
            || state.repository(name).is_some_and(Repository::has_more_than_sections);
        if has_settings {
            self.mark_ending(name, Some(part)).await?;
        }
        let deleted = self.with_stubs(user, part, deleting).await;
        let is_settled = match &deleted {
            Ok(_) => self.end_settings(part).await.map(|()| true)?,
            // After any other failure, the catalog may have made the deletion all the same.
            Err(error) => matches!(
                error,
                Error::Registry(
                    gossamer_registry::Error::NameUnknown(_)
                        | gossamer_registry::Error::Fenced { .. }
                        | gossamer_registry::Error::Immutable(_)
                        | gossamer_registry::Error::Unchecked(_)
                        | gossamer_registry::Error::Snapshot(_)
                )
            ),
        };
        if has_settings && is_settled {
            self.mark_ending(name, None).await?;
        }
        deleted
    }

    /// Finishes what other cores have left unfinished, and drops what can no longer come back. Never returns.
    pub async fn keep_forgetting_ended(self: Arc<Self>) {
        loop {
            sleep(FORGET_EVERY).await;
            if let Err(error) = self.finish_deletions().await.and(self.forget_ended().await) {
                warn!(error = %Chain(&error), "Cannot drop the settings of deleted repositories, will try again");
            }
        }
    }

    pub(super) async fn finish_deletions(&self) -> Result<(), Error> {
        let state = self.refresh().await?;
        for name in state.marked(ENDING) {
            let Some(Ok(part)) = state.mark(ENDING, &name).map(str::parse) else { continue };
            match self.registry.tags(&part, &Page { after: None, limit: Some(1) }).await {
                Ok(_) => {}
                Err(gossamer_registry::Error::NameUnknown(_)) => self.end_settings(&part).await?,
                Err(error) => return Err(error.into()),
            }
            self.mark_ending(&name, None).await?;
        }
        Ok(())
    }

    async fn mark_ending(&self, name: &str, part: Option<&RepositoryName>) -> Result<(), Error> {
        let edit = |draft: &mut Draft<'_>, _: &Caller<'_>| {
            draft.set_mark(ENDING, name, part.map(ToString::to_string));
            Ok(())
        };
        self.change(Request::of(&Principal::Core), &edit).await.map(drop)
    }

    async fn end_settings(&self, deleted: &RepositoryName) -> Result<(), Error> {
        let name = owner_key(deleted);
        // The marks of a snapshot are deleted after its content.
        if let Some(sources) = self.sources_of(name).await? {
            let edit = |draft: &mut Draft<'_>, _: &Caller<'_>| {
                // What an earlier snapshot of this name had may still come back too.
                let earlier = draft.view().state.ended::<BTreeSet<String>>(ENDED_SNAPSHOT, name);
                let all = &sources | &earlier.map(|earlier| earlier.had).unwrap_or_default();
                draft.set_mark(ENDED_SNAPSHOT, name, Some(draft.ended_now(all)));
                Ok(())
            };
            self.change(Request::of(&Principal::Core), &edit).await?;
        }
        let state = self.refresh().await?;
        // A cache fetches the same images again, so deleting one of its repositories only empties that.
        let has_guard = state.guard(name).is_some() && !state.layout.is_in_cache(name);
        if (state.repository(name).is_none() && !has_guard)
            || (is_of_format(name) && self.has_parts(name).await?)
        {
            return Ok(());
        }
        let snapshots = if has_guard { self.snapshots_of(deleted).await? } else { BTreeSet::new() };
        let edit = |draft: &mut Draft<'_>, _: &Caller<'_>| {
            draft.end_settings(name);
            if has_guard {
                draft.end_guard(name, &snapshots);
            }
            Ok(())
        };
        self.change(Request::of(&Principal::Core), &edit).await.map(drop)
    }

    /// Call this before anything comes back that was deleted at this time. It must not be served without the guards that it
    /// had. Returns whether one has come back.
    pub async fn restore_guard(&self, name: &str, deleted: OffsetDateTime) -> Result<bool, Error> {
        let state = self.refresh().await?;
        state.require_guards_of_sources(name, deleted)?;
        if state.ended_since::<Guard>(ENDED_GUARD, name, deleted).is_none() {
            return Ok(false);
        }
        let edit = |draft: &mut Draft<'_>, _: &Caller<'_>| {
            let state = draft.view().state;
            let Some(earlier) = state.ended_since(ENDED_GUARD, name, deleted) else { return Ok(()) };
            let Some(guard) = state.guard_with(earlier) else {
                let name = name.trim_start_matches("artifacts/");
                return Err(Error::Conflict(format!(
                    "this was deleted with an earlier {name}, whose guard must come back with it: first remove the waivers \
                     of the present one, and run `gossamer repo set {name} --no-guard`"
                )));
            };
            draft.set(Kind::Guard, name, Some(Record::Guard(Box::new(guard))));
            draft.set_mark(ENDED_GUARD, name, None);
            Ok(())
        };
        let report = self.change(Request::of(&Principal::Core), &edit).await?;
        Ok(!report.changes.is_empty())
    }

    /// Call this before content comes back from a backup, whose guard lacks what was added until the repository was deleted.
    /// Only who may change the guard brings back more than its blocks.
    pub async fn tighten_to_ended_guard(&self, name: &str, may_configure: bool) -> Result<(), Error> {
        if self.in_force().0.mark(ENDED_GUARD, name).is_none() {
            return Ok(());
        }
        let edit = |draft: &mut Draft<'_>, _: &Caller<'_>| {
            let state = draft.view().state;
            let Some(Ended { mut had, .. }) = state.ended::<Guard>(ENDED_GUARD, name) else { return Ok(()) };
            let present = state.guard(name).cloned().unwrap_or_else(|| Guard::empty(name));
            if !may_configure {
                had = Guard { blocks: had.blocks, ..Guard::empty(name) };
            }
            // A restore lets nothing pass again.
            had.waivers.clone_from(&present.waivers);
            let guard = tightened(had, &present);
            if guard != present {
                draft.set(Kind::Guard, name, Some(Record::Guard(Box::new(guard))));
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
        for kind in [ENDED_GUARD, ENDED_SETTINGS, ENDED_SNAPSHOT] {
            for name in state.marked(kind) {
                let Ok(repository) = name.parse() else { continue };
                let parts = self.registry.with_deletions(repository).await?;
                if parts.iter().all(|part| owner_key(part) != name) {
                    obsolete.push((kind, name));
                }
            }
        }
        obsolete.extend(self.obsolete_sections(&state).await?.into_iter().map(|name| (ENDED_SECTION, name)));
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

    /// None unless the repository is a snapshot.
    async fn sources_of(&self, name: &str) -> Result<Option<BTreeSet<String>>, Error> {
        let Ok(marks) = format!("{name}{SNAPSHOT_MARKS}").parse() else { return Ok(None) };
        let begun = Reference::Tag("begun".parse().map_err(Error::invalid)?);
        let Some(stored) = self.find_manifest(&marks, &begun).await? else { return Ok(None) };
        Ok(SnapshotMark::of(&stored.manifest).map(|mark| mark.sources().collect()))
    }

    /// The snapshots that are under the guards of the repository which this part belongs to.
    async fn snapshots_of(&self, part: &RepositoryName) -> Result<BTreeSet<String>, Error> {
        let source = owner_key(part);
        let start = part.plugin().map(|format| format!("artifacts/{format}/")).unwrap_or_default();
        let mut snapshots = BTreeSet::new();
        let mut after = String::new();
        loop {
            let rows = self.registry.repository_rows(start.clone(), after).await?;
            let Some(last) = rows.last() else { return Ok(snapshots) };
            after = last.name.to_string();
            for marks in rows.iter().map(|row| &row.name) {
                let Some(snapshot) = marks.as_str().strip_suffix(SNAPSHOT_MARKS) else { continue };
                if self.sources_of(snapshot).await?.is_some_and(|sources| sources.contains(source)) {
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

    /// A blocked image stays blocked under this name, whoever pushes it again. The whole guard stays if a snapshot, which
    /// is under the guard of its source, cannot take it over.
    fn end_guard(&mut self, name: &str, snapshots: &BTreeSet<String>) {
        let state = self.view().state;
        let Some(mut had) = state.guard(name).cloned() else { return };
        let is_of_digest = |block: &mut Block| !block.digests.is_empty() || block.names_digest();
        let blocks: Vec<_> = had.blocks.extract_if(.., is_of_digest).collect();
        if had == Guard::empty(name) {
            return;
        }
        let shares = state.shares();
        let mut of_snapshots = Vec::new();
        for snapshot in snapshots {
            // Another team must neither read nor lift it.
            let is_of_same_team = Kind::Guard.team(snapshot, &shares) == Kind::Guard.team(name, &shares);
            match state.guard_with(for_snapshot(&had, snapshot)) {
                Some(guard) if is_of_same_team => of_snapshots.push(guard),
                Some(_) | None => return,
            }
        }
        // What an earlier repository of this name had may still come back too.
        if let Some(Ended { had: earlier, .. }) = state.ended::<Guard>(ENDED_GUARD, name) {
            had = together(&earlier, &had).unwrap_or_else(|| tightened(earlier, &had));
        }
        let record = self.ended_now(had);
        if record.len() > 2 * BYTES_MAX {
            return;
        }

        for guard in of_snapshots {
            self.set(Kind::Guard, &guard.name.clone(), Some(Record::Guard(Box::new(guard))));
        }
        let left = (!blocks.is_empty()).then(|| Guard { blocks, ..Guard::empty(name) });
        self.set(Kind::Guard, name, left.map(|left| Record::Guard(Box::new(left))));
        self.set_mark(ENDED_GUARD, name, Some(record));
    }

    fn ended_now(&self, had: impl Serialize) -> String {
        serde_json::json!(Ended { at: self.now.microseconds, had }).to_string()
    }
}

impl State {
    /// The content of a deleted snapshot comes back as an ordinary repository, which is not under the guards of the source.
    fn require_guards_of_sources(&self, name: &str, deleted: OffsetDateTime) -> Result<(), Error> {
        let Some(sources) = self.ended_since::<Vec<String>>(ENDED_SNAPSHOT, name, deleted) else {
            return Ok(());
        };
        let shares = self.shares();
        let covering =
            |name: &str| self.guards.covering(name, shares.owner(name).map(|share| share.team.as_str()));
        let format = name.strip_prefix("artifacts/").and_then(|rest| rest.split('/').next());
        let own = covering(name);
        for source in sources {
            let is_lost = |guard: &Arc<ActiveGuard>| guard.can_refuse(format) && !own.contains(guard);
            // A guard that has ended earlier was copied to the snapshot.
            if covering(&source).iter().any(is_lost)
                || self.ended_since::<Guard>(ENDED_GUARD, &source, deleted).is_some()
            {
                return Err(Error::Conflict(format!(
                    "this was a snapshot of {}, whose guard would not hold for it any longer: take a new snapshot, or \
                     restore it from a backup",
                    source.trim_start_matches("artifacts/")
                )));
            }
        }
        Ok(())
    }

    /// One guard that does the work of this one and of the stored one of its name. None if there is no such guard.
    fn guard_with(&self, added: Guard) -> Option<Guard> {
        match self.entry(Kind::Guard, &added.name) {
            Some(_) => together(&added, self.guard(&added.name)?),
            None => Some(added),
        }
    }

    /// Counts a guard that has ended as if it were still in force. The content that it has guarded is in a backup from before.
    pub(super) fn revive_guard(&mut self, name: &str, revision: u64) {
        let Some(Ended { had, .. }) = self.ended::<Guard>(ENDED_GUARD, name) else { return };
        let guard = match self.guard(name) {
            Some(present) => together(&had, present).unwrap_or_else(|| tightened(had, present)),
            None => had,
        };
        let record = Arc::new(Record::Guard(Box::new(guard)));
        self.set((Kind::Guard, name.to_owned()), Some(Entry { revision, record }));
    }

    fn ended<T: DeserializeOwned>(&self, kind: &str, name: &str) -> Option<Ended<T>> {
        serde_json::from_str(self.mark(kind, name)?).ok()
    }

    /// None if it has ended before this time, and so was of an earlier repository.
    fn ended_since<T: DeserializeOwned>(&self, kind: &str, name: &str, since: OffsetDateTime) -> Option<T> {
        let Ended { at, had } = self.ended(kind, name)?;
        (i128::from(at) >= since.unix_timestamp_nanos() / 1000).then_some(had)
    }
}

/// The host names of images are for the repositories below the name, which stay. A section ends with its stub.
fn outlasting(repository: &Repository) -> Repository {
    let mut left = repository.only_sections();
    left.settings
        .extend(repository.settings.get_key_value("hosts").map(|(key, hosts)| (key.clone(), hosts.clone())));
    left
}

/// Blocks add up. Other demands do not: of two required keys in one guard, either would be enough.
fn together(one: &Guard, other: &Guard) -> Option<Guard> {
    let [of_one, of_other] = [one, other].map(|guard| Guard { blocks: Vec::new(), ..guard.clone() });
    let none = Guard::empty(&one.name);
    let mut guard = if of_one == none {
        of_other
    } else if of_other == none || of_other == of_one {
        of_one
    } else {
        return None;
    };
    let is_new = |block: &&Block| !other.blocks.iter().any(|known| known.is_same(block));
    guard.blocks = one.blocks.iter().filter(is_new).chain(&other.blocks).cloned().collect();
    Some(guard)
}

/// Blocks and waivers of images name their repository. A waiver of the source lifts no guard that only the snapshot has.
fn for_snapshot(guard: &Guard, name: &str) -> Guard {
    let mut copy = Guard { name: name.to_owned(), ..guard.clone() };
    for waiver in &mut copy.waivers {
        waiver.overrides = Some(false);
    }
    let of_blocks = copy.blocks.iter_mut().map(|block| (&block.format, &mut block.package));
    let of_waivers = copy.waivers.iter_mut().map(|waiver| (&waiver.format, &mut waiver.package));
    for (format, package) in of_blocks.chain(of_waivers) {
        if format == IMAGE && Syntax::Name.matches(package, &guard.name) {
            name.clone_into(package);
        }
    }
    copy
}
