//! Reads and writes a group's records of the source of each name. [`source`](super::source) says what they mean.
//!
//! The first use of a name writes its record. Before a source leaves, the names that nobody has used yet get theirs.

use std::collections::HashMap;
use std::num::NonZeroUsize;
use std::sync::Arc;

use futures::future::try_join_all;
use gossamer_sdk::files::calls::{Commit, Expected, PutFile};
use gossamer_sdk::without_quota;
use tracing::warn;

use super::choice::Choice;
use super::member::{self, Member, Publication};
use super::source::{Mark, Record};
use super::stored::{AllRecords, Records, Stored};
use super::uploads::unless_broken;
use super::{Group, Selection, as_plugin};
use crate::host::lease::Lease;
use crate::host::row;
use crate::host::settings::Settings;
use crate::host::store::{OWNERS, Repository, hashed, query};
use crate::host::{Hosting, Shared};
use crate::{Error, Facts, File, Result};

/// Clients may record names while a change of the settings does.
const ATTEMPTS_MAX: usize = 5;

/// In the cache: the registry has refused to record the source of a name.
struct Unrecorded;

/// Begins the records of single files, which are apart so that no list of names reads them.
const FILES: &str = "sources/";

/// In the cache: a file has a record.
struct HasSource;

/// In the cache: whether a repository without members has records.
struct HasRecords {
    lease: Lease,
    is_so: bool,
}

// === reading ===

impl Group {
    /// With `listed`, this mostly needs no request.
    pub(super) async fn records(&self, package: &str, listed: Option<&AllRecords>) -> Result<Records<'_>> {
        let mut places = Vec::new();
        for name in self.containing(package)?.into_iter().rev() {
            places.extend(self.groups_for(package).into_iter().map(|group| (group, name)));
        }
        let reads: Vec<_> = places.iter().map(|(group, name)| self.record_of(group, name, listed)).collect();
        let found = try_join_all(reads).await?;
        let mut records = Records::default();
        for ((group, name), stored) in places.into_iter().zip(found) {
            let Some(stored) = stored else { continue };
            records.all.push(Record { group, name: name.to_owned(), mark: stored.mark.clone() });
            if group.repository == self.repository && name == package {
                records.own = Some(stored);
            }
        }
        Ok(records)
    }

    pub(super) async fn all_records(&self) -> Result<AllRecords> {
        let mut all = AllRecords::new();
        for group in self.groups_for("") {
            let rows = self.host.rows(group.repository.metadata(), "", OWNERS).await?;
            let mut records = HashMap::new();
            for row in &rows.all {
                records.insert(row.file.name.clone(), Stored::read(row)?);
            }
            all.insert(group.repository.clone(), records);
        }
        Ok(all)
    }

    /// The members that may have a record of the name, the outermost first.
    fn groups_for(&self, package: &str) -> Vec<&Member> {
        self.members.iter().rev().filter(|member| member.keeps_records && member.admits(package)).collect()
    }

    async fn record_of(
        &self,
        group: &Member,
        name: &str,
        listed: Option<&AllRecords>,
    ) -> Result<Option<Stored>> {
        let Some(stored) = self.record_in_file(group, &file_name(name), listed).await? else {
            return Ok(None);
        };
        self.last_successor(group, name, stored, listed).await.map(Some)
    }

    pub(super) async fn record_in_file(
        &self,
        group: &Member,
        file: &str,
        listed: Option<&AllRecords>,
    ) -> Result<Option<Stored>> {
        if let Some(listed) = listed {
            return Ok(listed.get(&group.repository).and_then(|records| records.get(file)).cloned());
        }
        let row = self.host.row(group.repository.metadata(), file).await?;
        row.as_ref().map(Stored::read).transpose()
    }
}

impl Shared {
    /// A repository that has lost its last member goes by its records, or its own upstream would get their names.
    pub(super) async fn keeps_records(&self, repository: &Repository, settings: &Settings) -> Result<bool> {
        if !settings.includes.is_empty() {
            return Ok(true);
        }
        let has_groups = !matches!(self.hosting, Hosting::Files) && !self.description.signs_indexes_together;
        if !has_groups || settings.upstream.is_none() {
            return Ok(false);
        }
        let lease = Lease::take();
        if let Some(known) = self.cache.get::<HasRecords>(repository.as_str()).filter(|it| it.lease.holds()) {
            return Ok(known.is_so);
        }
        let mut first = query("", OWNERS)?;
        first.limit = Some(NonZeroUsize::MIN);
        let has_names = !self.as_plugin.list_files(repository.metadata(), &first).await?.files.is_empty();
        let is_so = has_names || !self.former_reservations(repository).await?.is_empty();
        self.cache.put(repository.as_str(), 0, HasRecords { lease, is_so });
        Ok(is_so)
    }
}

// === the first use ===

impl Group {
    /// Anyone can ask for any name below a published one, so only that itself is recorded.
    pub(super) async fn remember_owner(&self, choice: &Choice<'_>) {
        if let [owner] = choice.owners.as_slice()
            && choice.publications.iter().all(|it| it.member == *owner && it.name == choice.package)
        {
            self.record(&choice.package, choice.record.as_ref(), Mark::of_publisher(owner, &choice.package))
                .await;
        }
    }

    /// A client gets a version from the upstream of this member. Returns the further sources that are recorded with it.
    pub(super) async fn remember_upstream<'a>(
        &self,
        choice: &Choice<'a>,
        member: &Member,
        index: &str,
    ) -> Result<Vec<&'a Member>> {
        let package = choice.package.as_str();
        if package.is_empty() || !choice.publications.is_empty() || choice.fallbacks.contains(&member) {
            return Ok(Vec::new());
        }
        if !choice.is_freed
            && choice.record.as_ref().is_some_and(|it| it.mark.is_of_upstream(member, package))
        {
            return Ok(Vec::new());
        }
        // The first of several merged upstreams that was used stays the source.
        if let Some(source) = choice.recorded.upstream()
            && source != member
            && choice.record.is_some()
            && choice.upstreams.contains(&source)
            && self.remote(source).await?.has_served(package).await?
        {
            return Ok(Vec::new());
        }
        let further = self.further_sources(choice, member, Some(index)).await?;
        if let Some(mark) = Mark::of_upstream(member, package) {
            self.record(package, choice.record.as_ref(), mark.with_further(&further, package)).await;
        }
        Ok(further)
    }

    /// Where several upstreams supply a package, each file has a source of its own.
    pub(super) async fn remember_file(&self, file: &str, member: &Member) -> Result<()> {
        let key = format!("{} {} {file}", self.repository, member.name());
        let Some(mark) = Mark::of_upstream(member, file) else { return Ok(()) };
        if self.host.cache.get::<HasSource>(&key).is_some() {
            return Ok(());
        }
        let stored = self.record_of_file(file).await?;
        if stored.as_ref().is_none_or(|stored| stored.mark != mark) {
            let put = put_as(source_file(file), stored.as_ref(), &mark)?;
            // A full disk must not stop downloads.
            if let Err(error) = self.commit_records(&[put]).await {
                warn!(repository = %self.repository, file, %error, "Cannot record the source of a file");
            }
        }
        self.host.cache.put(&key, key.len(), HasSource);
        Ok(())
    }

    /// Whether the group has served this file from the member.
    pub(super) async fn is_source_of_file(&self, file: &str, member: &Member) -> Result<bool> {
        let stored = self.record_of_file(file).await?;
        Ok(stored.is_some_and(|stored| Some(stored.mark) == Mark::of_upstream(member, file)))
    }

    async fn record_of_file(&self, file: &str) -> Result<Option<Stored>> {
        let row = self.host.row(self.repository.metadata(), &source_file(file)).await?;
        row.as_ref().map(Stored::read).transpose()
    }

    /// That a record exists is never cached: it goes when the group is deleted or restored.
    pub(super) async fn record(&self, package: &str, stored: Option<&Stored>, mark: Mark) {
        if stored.is_some_and(|stored| stored.mark == mark) {
            return;
        }
        let key = format!("{} {:?} {package} {mark:?}", self.repository, self.settings.revision);
        if self.host.cache.get::<Unrecorded>(&key).is_some() {
            return;
        }
        let written = match put(package, stored, &mark) {
            Ok(put) => self.commit_records(&[put]).await,
            Err(error) => Err(error),
        };
        // A full disk must not stop downloads.
        if let Err(error) = written {
            self.host.cache.put(&key, 0, Unrecorded);
            warn!(repository = %self.repository, package, %error, "Cannot record the source of a name");
        }
    }

    /// False if another request has written one of them first.
    pub(super) async fn commit_records(&self, puts: &[PutFile]) -> Result<bool> {
        // The next group of this name must not get the records of a deleted one.
        let registry = self.host.as_plugin.if_exists();
        for puts in puts.chunks(Commit::CHANGES_MAX) {
            let mut commit = self.host.commit("index")?;
            commit.changes.extend(puts.iter().cloned().map(Into::into));
            match without_quota(registry.commit_files(self.repository.metadata(), &commit)).await {
                Err(error) if error.unmet().is_some() => return Ok(false),
                result => drop(result?),
            }
        }
        Ok(true)
    }
}

// === before a source leaves ===

impl Shared {
    /// Records the names whose source the `new` settings take out of a group, or put behind another member.
    pub(in crate::host) async fn record_before_change(
        self: &Arc<Self>,
        repository: &Repository,
        new: &Settings,
    ) -> Result<()> {
        // New settings may be there to replace unreadable ones, or to mend a group.
        let Some(stored) = unless_broken(self.settings(repository).await)? else { return Ok(()) };
        if stored.upstream.is_some() && new.upstream.is_none() {
            self.record_in_groups(repository).await?;
        }
        let mut changed = Vec::new();
        for inclusion in &stored.includes {
            if loses_its_place(inclusion, &stored.includes, &new.includes) {
                changed.extend(self.member(&inclusion.repository).ok());
            }
        }
        if stored.includes == new.includes && stored.assigned == new.assigned {
            return Ok(());
        }
        let Some(before) = unless_broken(Group::read(self, repository, Arc::new(stored)).await)? else {
            return Ok(());
        };
        let new = Arc::new(new.clone());
        as_plugin(self.require_same_files(repository, &new)).await?;
        let after = Group::read(self, repository, new).await?;
        if !changed.is_empty() {
            unless_broken(as_plugin(before.record_sources_in(&changed)).await)?;
        }
        before.keep_reservations_for(&after).await
    }

    /// Has every group record the names that it gets from this repository.
    pub(super) async fn record_in_groups(self: &Arc<Self>, repository: &Repository) -> Result<()> {
        self.forget_groups();
        for group in self.groups_with(repository, "").await? {
            unless_broken(as_plugin(group.record_sources_in(std::slice::from_ref(repository))).await)?;
        }
        Ok(())
    }
}

impl Group {
    async fn record_sources_in(&self, leaving: &[Repository]) -> Result<()> {
        for _ in 0..ATTEMPTS_MAX {
            if self.commit_records(&self.missing_records(leaving).await?).await? {
                return Ok(());
            }
        }
        Err(Error::new(503, "clients keep changing the group's records; try again"))
    }

    /// For the names whose source is one of these repositories, or is included through one.
    async fn missing_records(&self, leaving: &[Repository]) -> Result<Vec<PutFile>> {
        let leaves = |member: &Member| {
            let mut ways = self.members.iter().filter(|way| *way == member);
            ways.any(|way| leaving.iter().any(|repository| way.is_within(repository)))
        };
        let names = self.names().await?;
        let mut puts = Vec::new();
        for (name, publishers) in &names.published {
            if !publishers.iter().any(|publisher| leaves(publisher)) {
                continue;
            }
            let choice = self.choose_among(name, &names).await?;
            let Some(&owner) = choice.owners.first().filter(|owner| leaves(owner)) else { continue };
            let is_recorded = |it: &Publication<'_>| {
                choice
                    .record
                    .as_ref()
                    .is_some_and(|record| record.mark == Mark::of_publisher(it.member, name))
            };
            if choice.publications.iter().any(is_recorded) {
                continue;
            }
            // A member that was included by mistake gives back what it has hidden, unless a client has got its package.
            if self.has_recorded_upstream_served(&choice).await? {
                continue;
            }
            puts.push(put(name, choice.record.as_ref(), &Mark::of_publisher(owner, name))?);
        }
        for member in member::concerned(&self.members, "") {
            if member.settings.upstream.is_none() || !leaves(member) {
                continue;
            }
            for name in self.remote(member).await?.served_names().await? {
                let choice = self.choose_among(&name, &names).await?;
                if choice.record.is_none()
                    && self.is_first_to_have_served(&choice, member).await?
                    && let Some(mark) = Mark::of_upstream(member, &name)
                {
                    let further = self.further_sources(&choice, member, None).await?;
                    puts.push(put(&name, None, &mark.with_further(&further, &name))?);
                }
            }
        }
        Ok(puts)
    }

    async fn has_recorded_upstream_served(&self, choice: &Choice<'_>) -> Result<bool> {
        let Some(source) = choice.recorded.upstream() else { return Ok(false) };
        let is_reserved = self.members.iter().any(|member| member.reserves(&choice.package));
        Ok(!is_reserved && self.remote(source).await?.has_served(&choice.package).await?)
    }

    /// For a member that has served the name.
    async fn is_first_to_have_served(&self, choice: &Choice<'_>, member: &Member) -> Result<bool> {
        if !choice.publications.is_empty() || !choice.upstreams.contains(&member) {
            return Ok(false);
        }
        if let Some(source) = choice.recorded.upstream() {
            return Ok(source == member);
        }
        for &earlier in &choice.upstreams {
            if earlier == member {
                break;
            }
            if self.remote(earlier).await?.has_served(&choice.package).await? {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

/// Whether a member goes, gets other patterns, or comes after one that was not before it.
fn loses_its_place(inclusion: &Selection, old: &[Selection], new: &[Selection]) -> bool {
    let was_before = |other: &Selection| old.iter().take_while(|it| *it != inclusion).any(|it| it == other);
    !new.contains(inclusion) || !new.iter().take_while(|it| *it != inclusion).all(was_before)
}

/// Takes the place of the record that was read, and of no other.
fn put(package: &str, stored: Option<&Stored>, mark: &Mark) -> Result<PutFile> {
    let name = stored.map_or_else(|| file_name(package), |stored| stored.file.clone());
    put_as(name, stored, mark)
}

fn put_as(name: String, stored: Option<&Stored>, mark: &Mark) -> Result<PutFile> {
    let record = File { facts: Facts::new(mark)?, ..File::new(name, "", "") };
    let mut put = row::put(&row::of_content(record, b""))?;
    put.expected = Some(stored.map_or(Expected::Absent, |stored| Expected::Manifest(stored.manifest)));
    Ok(put)
}

fn source_file(file: &str) -> String {
    format!("{FILES}{}", hashed(file))
}

pub(super) fn file_name(package: &str) -> String {
    format!("{OWNERS}{}", hashed(package))
}
