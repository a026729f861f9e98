//! Which of several members that have published a name had it first.
//!
//! A publisher can state any date, and the time of storing changes with an edit or a restore. So a group records the
//! owner when it first meets a name, and goes by the time of storing only if it has no record.

use time::OffsetDateTime;

use super::Group;
use super::member::{self, Member, Publication};
use super::source::{Mark, Recorded};
use super::stored::Stored;
use crate::Result;
use crate::host::row::Row;

impl Group {
    /// `record` is the group's own.
    pub(super) async fn owners<'a>(
        &self,
        package: &str,
        publications: &[Publication<'a>],
        recorded: &Recorded<'a>,
        record: Option<&Stored>,
    ) -> Result<Vec<&'a Member>> {
        let mut publishers: Vec<_> = publications.iter().map(|publication| publication.member).collect();
        publishers.sort_by_key(|member| self.members.iter().position(|other| other == *member));
        publishers.dedup();
        publishers.retain(|publisher| recorded.allows(publisher));
        let first = match recorded {
            _ if publishers.len() < 2 => None,
            Recorded::Gone { .. } => None,
            Recorded::Publisher(first) => publishers.iter().copied().find(|publisher| publisher == first),
            Recorded::Nothing | Recorded::Upstream(_) => self.first(package, publications, record).await?,
        };
        let Some(first) = first else { return Ok(publishers) };
        Ok(member::assigned(&self.members, first, &publishers, package).unwrap_or_else(|| {
            let others: Vec<_> =
                publishers.iter().filter(|other| **other != first).map(|other| other.name()).collect();
            self.host.findings.contested(&self.repository, package, first.name(), &others.join(" and "));
            vec![first]
        }))
    }

    async fn first<'a>(
        &self,
        package: &str,
        publications: &[Publication<'a>],
        record: Option<&Stored>,
    ) -> Result<Option<&'a Member>> {
        let mut dated = Vec::new();
        for publication in publications {
            dated.push((self.since(publication).await?, publication.member));
        }
        let first = dated.into_iter().min_by_key(|(since, _)| *since).map(|(_, member)| member);
        if let Some(first) = first.filter(|_| publications.iter().any(|it| it.name == package)) {
            self.record(package, record, Mark::of_publisher(first, package)).await;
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
}
