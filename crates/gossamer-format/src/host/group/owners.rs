//! Which of several members that have published a name had it first.
//!
//! A publisher can state any date, and the time of storing changes with an edit or a restore. So a group records the
//! owner when it first meets a name, and goes by the time of storing only if it has no record.

use gossamer_sdk::Digest;
use gossamer_sdk::files::calls::Expected;
use time::OffsetDateTime;
use tracing::warn;

use super::Group;
use super::choice::Choice;
use super::member::{self, Member, Publication};
use crate::host::row::{self, Row};
use crate::host::store::{OWNERS, Repository, hashed};
use crate::{Facts, File, Result};

/// In the cache: the registry has refused to record the owner of a name.
struct Unrecorded;

/// How many owners of one name may have left a group, each after it had taken the place of the one before.
const ABSENT_OWNERS_MAX: usize = 16;

/// The record that decides about a name now.
struct Record {
    name: String,
    /// None if there is no record yet.
    stored: Option<(Digest, String)>,
}

impl Group {
    pub(super) async fn owners<'a>(
        &self,
        package: &str,
        publications: &[Publication<'a>],
    ) -> Result<Vec<&'a Member>> {
        let mut publishers: Vec<_> = publications.iter().map(|publication| publication.member).collect();
        publishers.sort_by_key(|member| self.members.iter().position(|other| other == *member));
        publishers.dedup();
        if publishers.len() < 2 {
            return Ok(publishers);
        }
        let Some(first) = self.first(package, publications).await? else { return Ok(publishers) };
        Ok(member::assigned(&self.members, first, &publishers, package).unwrap_or_else(|| {
            let others: Vec<_> =
                publishers.iter().filter(|other| **other != first).map(|other| other.name()).collect();
            self.host.findings.contested(&self.repository, package, first.name(), &others.join(" and "));
            vec![first]
        }))
    }

    async fn first<'a>(&self, package: &str, publications: &[Publication<'a>]) -> Result<Option<&'a Member>> {
        // The record of a nested group counts only if all publishers are in that group.
        let is_common = |group: &Repository| publications.iter().all(|it| it.member.is_within(group));
        let groups: Vec<_> = self
            .members
            .iter()
            .rev()
            .map(|member| &member.repository)
            .filter(|group| is_common(group))
            .collect();
        for group in groups {
            let recorded = self.current_record(group, package).await?.stored.map(|(_, mark)| mark);
            if let Some(owner) = publications.iter().find(|it| Some(mark(it.member, package)) == recorded) {
                return Ok(Some(owner.member));
            }
        }
        let mut dated = Vec::new();
        for publication in publications {
            dated.push((self.since(publication).await?, publication.member));
        }
        let first = dated.into_iter().min_by_key(|(since, _)| *since).map(|(_, member)| member);
        if let Some(first) = first.filter(|_| publications.iter().any(|it| it.name == package)) {
            self.record(package, first).await;
        }
        Ok(first)
    }

    /// When its oldest file was stored, and for a tie when that was published.
    async fn since(
        &self,
        publication: &Publication<'_>,
    ) -> Result<Option<(OffsetDateTime, Option<OffsetDateTime>)>> {
        let part = self.host.own_part(&publication.member.repository, &publication.name)?;
        let mut query = self.host.own_query(&publication.name)?;
        let mut oldest = None;
        loop {
            let page = self.host.as_plugin.list_files(&part, &query).await?;
            let times = page
                .files
                .iter()
                .map(|file| (file.time, Row::read(file).ok().flatten().and_then(|row| row.file.published)));
            oldest = times.chain(oldest).min();
            query.after = page.next;
            if query.after.is_none() {
                return Ok(oldest);
            }
        }
    }

    /// Anyone can ask for any name below a published one, so only that itself is recorded.
    pub(super) async fn remember_owner(&self, choice: &Choice<'_>) {
        if let [owner] = choice.owners.as_slice()
            && choice.publications.iter().all(|it| it.member == *owner && it.name == choice.package)
        {
            self.record(&choice.package, owner).await;
        }
    }

    /// A member that leaves the group keeps its record, for its return. Meanwhile a further record names the owner.
    async fn current_record(&self, group: &Repository, package: &str) -> Result<Record> {
        let members = member::concerned(&self.members, package);
        let mut name = record_name(package);
        for _ in 0..ABSENT_OWNERS_MAX {
            let Some(row) = self.host.row(group.metadata(), &name).await? else { break };
            let recorded: String = row.file.facts.parse().unwrap_or_default();
            if members.iter().any(|member| mark(member, package) == recorded) {
                return Ok(Record { name, stored: Some((row.manifest, recorded)) });
            }
            name = record_name(&format!("{name} {recorded}"));
        }
        Ok(Record { name, stored: None })
    }

    /// A member that has forgotten a name loses its record.
    ///
    /// That a record exists is never cached: it goes when the group is deleted or restored, and changes with the owner.
    pub(super) async fn record(&self, package: &str, owner: &Member) {
        let key = format!("{} {:?} {package} {}", self.repository, self.settings.revision, owner.name());
        if self.host.cache.get::<Unrecorded>(&key).is_some() {
            return;
        }
        // A full disk must not stop downloads.
        let written = match self.current_record(&self.repository, package).await {
            Ok(current) => {
                let written = self.write_record(current, mark(owner, package)).await;
                written.inspect_err(|_| drop(self.host.cache.put(&key, 0, Unrecorded)))
            }
            Err(unread) => Err(unread),
        };
        if let Err(error) = written {
            warn!(repository = %self.repository, package, %error, "Cannot record which member had a name first");
        }
    }

    async fn write_record(&self, Record { name, stored }: Record, owner: String) -> Result<()> {
        if stored.as_ref().is_some_and(|(_, recorded)| *recorded == owner) {
            return Ok(());
        }
        let record = File { facts: Facts::new(&owner)?, ..File::new(name, "", "") };
        let mut put = row::put(&row::of_content(record, b""))?;
        put.expected = Some(stored.map_or(Expected::Absent, |(manifest, _)| Expected::Manifest(manifest)));
        let commit = self.host.commit("index")?.with(put);
        match gossamer_sdk::without_quota(
            self.host.as_plugin.commit_files(self.repository.metadata(), &commit),
        )
        .await
        {
            Err(error) if error.unmet().is_none() => Err(error.into()),
            Ok(_) | Err(_) => Ok(()),
        }
    }
}

fn record_name(package: &str) -> String {
    format!("{OWNERS}{}", hashed(package))
}

/// Stands for a member in a record, which all readers of the group can pull.
fn mark(member: &Member, package: &str) -> String {
    hashed(&format!("{} {package}", member.name()))
}
