//! Tells the core what the choice of a file depended on, so that it serves the next download alone.

use gossamer_sdk::RepositoryName;
use gossamer_sdk::files::calls::Surveyed;
use gossamer_sdk::files::calls::supplied::{self, Supplied};

use super::Group;
use super::choice::Choice;
use super::member::Member;
use crate::Download;
use crate::host::notes;
use crate::host::row::Row;

impl Group {
    /// Says nothing, and returns None, if the choice depended on more than [`Supplied`] can state.
    pub(super) async fn tell_core(
        &self,
        download: &Download,
        choice: &Choice<'_>,
        surveyed: &[Surveyed],
        (part, row): (&RepositoryName, &Row),
    ) -> Option<()> {
        if download.package.is_empty() || download.package != row.file.package {
            return None;
        }
        let (supplier, earlier) = self.holder(choice, part).await?;
        if row.file.may_change(&supplier.settings) {
            return None;
        }
        let mut misses = Vec::new();
        for member in earlier {
            misses.extend(self.remote(member).await.ok()?.records_of_lack(download).await?);
        }
        let ways = self.readable(surveyed);
        let mut readable = Vec::new();
        for member in earlier.iter().chain([&supplier]) {
            for step in ways.iter().find(|way| *way == member)?.path().skip(1) {
                readable.push(self.host.own_part(&step.repository, &choice.package).ok()?);
            }
        }
        let names = || self.members.iter().map(|member| member.repository.as_str());
        let publications = surveyed.iter().map(|answer| answer.revisions.as_slice());
        let settings = self.members.iter().map(|member| member.settings.revision.as_slice());
        let supplied = Supplied {
            file: row.tagged(part)?,
            digest: row.digest,
            misses,
            readable,
            packages: self.surveyed_packages(&choice.package, false).ok()?,
            publications: supplied::state(names().zip(publications)),
            settings: supplied::state(names().zip(settings)),
        };
        let json = serde_json::to_string(&supplied).ok().filter(|json| json.len() <= Supplied::BYTES_MAX)?;
        notes::set_verbatim(Supplied::HEADER, json);
        Some(())
    }

    /// The member with that part, and those that would have come first. None if a name has several sources.
    async fn holder<'a>(
        &self,
        choice: &'a Choice<'_>,
        part: &RepositoryName,
    ) -> Option<(&'a Member, &'a [&'a Member])> {
        if let Some(&owner) = choice.owners.first() {
            let is_alone = choice.publications.iter().all(|publication| publication.member == owner);
            let is_own = self.host.own_part(&owner.repository, &choice.package).ok()? == *part;
            return (is_alone && is_own).then_some((owner, &[]));
        }
        for (position, member) in choice.upstreams.iter().enumerate() {
            if self.remote(member).await.ok()?.fetched_part(&choice.package).ok()? == *part {
                return Some((member, choice.upstreams.get(..position)?));
            }
        }
        None
    }
}
