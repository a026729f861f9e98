//! Keeps the patterns that a member has reserved from a group's upstreams, after that member has left.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::Group;
use super::member::{Member, Reservation};
use crate::host::lease::Lease;
use crate::host::store::Repository;
use crate::host::{Shared, row};
use crate::{Error, Facts, File, Result};

/// The group's record of the patterns.
const FILE: &str = "reservations";

/// In the cache.
struct Leased {
    lease: Lease,
    patterns: Arc<[Reservation]>,
}

impl Shared {
    pub(super) async fn former_reservations(&self, group: &Repository) -> Result<Arc<[Reservation]>> {
        let lease = Lease::take();
        if let Some(known) = self.cache.get::<Leased>(group.as_str()).filter(|known| known.lease.holds()) {
            return Ok(Arc::clone(&known.patterns));
        }
        let row = self.row(group.metadata(), FILE).await?;
        let patterns: Option<Vec<Reservation>> = row.map(|row| row.file.facts.parse()).transpose()?;
        let patterns: Arc<[Reservation]> = patterns.unwrap_or_default().into();
        let bytes = patterns.iter().map(|it| it.member.len() + it.pattern.len()).sum();
        self.cache.put(group.as_str(), bytes, Leased { lease, patterns: Arc::clone(&patterns) });
        Ok(patterns)
    }
}

impl Group {
    /// `after` is this group with its new settings. Storing those may fail, so the record must be right for both.
    pub(super) async fn keep_reservations_for(&self, after: &Self) -> Result<()> {
        let Some(group) = self.members.last() else { return Ok(()) };
        let mut kept = &self.reserved_by_members() - &after.reserved_by_members();
        let stored = group.formerly_reserved.iter();
        kept.extend(stored.filter(|it| !it.has_returned(&self.members, group, &it.pattern)).cloned());
        if kept.iter().eq(group.formerly_reserved.iter()) {
            return Ok(());
        }
        let record = File { facts: Facts::new(&kept)?, ..File::new(FILE, "", "") };
        let is_written = self.commit_records(&[row::put(&row::of_content(record, b""))?]).await?;
        self.host.cache.remove::<Leased>(self.repository.as_str());
        if is_written { Ok(()) } else { Err(Error::new(503, "cannot record the reserved names; try again")) }
    }

    fn reserved_by_members(&self) -> BTreeSet<Reservation> {
        let mut all = BTreeSet::new();
        for member in self.members.iter().filter(|member| !member.groups().is_empty()) {
            let own =
                |pattern: &String| Reservation { member: member.name().to_owned(), pattern: pattern.clone() };
            let former = member.formerly_reserved.iter();
            let former = former.filter(|it| !it.has_returned(&self.members, member, &it.pattern));
            for reservation in member.settings.reserved.iter().map(own).chain(former.cloned()) {
                all.extend(reservation.within(member));
            }
        }
        all
    }
}

/// The group that a member has left which had reserved the name. None if another reserves it, or the group merges it.
pub(super) fn former_holder<'a>(members: &'a [Member], package: &str) -> Option<&'a Member> {
    let holds = |group: &&Member| {
        group
            .formerly_reserved
            .iter()
            .any(|it| it.covers(package) && !it.has_returned(members, group, package))
            && group.admits(package)
            && !group.path().any(|step| step.merges(package))
            && !members.iter().any(|member| member.admits(package) && member.reserves(package))
    };
    members.iter().find(holds)
}
