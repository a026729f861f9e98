//! Keeps a released file's content the same in a group that has assigned its package to several members.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::Group;
use super::member::Member;
use crate::host::Shared;
use crate::host::settings::Settings;
use crate::host::store::{Repository, Rows};
use crate::{Error, File, Kind, Result};

impl Shared {
    /// Judges the `new` settings of a group for it, and for the groups that include it.
    pub(super) async fn require_same_files(
        self: &Arc<Self>,
        changed: &Repository,
        new: &Arc<Settings>,
    ) -> Result<()> {
        for before in self.groups_with(changed, "").await? {
            let after = before.with_changed(changed, new).await?;
            let assigns = after.members.iter().any(|member| !member.settings.assigned.is_empty());
            if assigns && self.binds(&before.repository, changed).await? {
                before.require_same_files_in(&after).await?;
            }
        }
        Ok(())
    }
}

impl Group {
    /// One of the publisher's new files that gives a version other content than another member has released. A file
    /// without content stands for those that the publisher has deleted of its version, unless they are forgotten.
    pub(super) async fn contradicted(
        &self,
        publisher: &Repository,
        package: &str,
        files: &[File],
    ) -> Result<Option<File>> {
        let is_assignee = |member: &Member| member.path().any(|group| member.is_assigned_by(group, package));
        if !self.members.iter().any(|member| member.repository == *publisher && is_assignee(member)) {
            return Ok(None);
        }
        let own = self.host.own_rows(publisher, package).await?;
        let mut others = self.choose(package).await?.owners;
        others.retain(|owner| owner.repository != *publisher && is_assignee(owner));
        for other in others {
            let theirs = self.host.own_rows(&other.repository, package).await?;
            for file in files.iter().filter(|file| is_released(file)) {
                let [own, theirs] = [&own, &theirs].map(|rows| self.released_of(rows, &file.version));
                let arriving =
                    if file.checksums.is_empty() && !own.is_empty() { own.clone() } else { vec![file] };
                if arriving.iter().any(|arriving| contradicts(arriving, &theirs, !own.is_empty())) {
                    return Ok(Some(file.clone()));
                }
            }
        }
        Ok(None)
    }

    /// With those that were deleted.
    fn released_of<'a>(&self, rows: &'a Rows, version: &str) -> Vec<&'a File> {
        let files = rows.all.iter().map(|row| &row.file);
        files.filter(|file| is_released(file) && self.host.is_same_version(&file.version, version)).collect()
    }

    /// Refuses new settings that give a package other owners, or another order of them, whose contents differ.
    async fn require_same_files_in(&self, after: &Self) -> Result<()> {
        let names = after.names().await?;
        for (package, _) in names.published.iter().filter(|(_, publishers)| publishers.len() > 1) {
            let owners = after.choose_among(package, &names).await?.owners;
            if owners.len() < 2 || owners == self.choose(package).await?.owners {
                continue;
            }
            if let Some((_, File { version, .. })) = after.superseded(&owners, package).await?.first() {
                return Err(Error::conflict(format!(
                    "two members of a group would supply {package} {version} with different content: first run `gossamer \
                     package delete --forget` on that version in the member whose content nobody needs"
                )));
            }
        }
        Ok(())
    }

    /// The files of later owners whose name an earlier one has or had with other content. The group serves none of them.
    pub(super) async fn superseded<'a>(
        &self,
        owners: &[&'a Member],
        package: &str,
    ) -> Result<Vec<(&'a Member, File)>> {
        let mut superseded = Vec::new();
        if owners.len() < 2 {
            return Ok(superseded);
        }
        let mut checksums = BTreeMap::new();
        for &owner in owners {
            let rows = self.host.own_rows(&owner.repository, package).await?;
            for file in rows.all.iter().map(|row| &row.file).filter(|file| is_released(file)) {
                let checksum = file.checksum("sha256");
                if !checksum.is_empty()
                    && checksums.entry(file.name.clone()).or_insert_with(|| checksum.to_owned()) != checksum
                {
                    superseded.push((owner, file.clone()));
                }
            }
        }
        Ok(superseded)
    }
}

fn is_released(file: &File) -> bool {
    matches!(file.kind, Kind::Immutable | Kind::Once)
}

/// `theirs` is the other member's copy of the file's version. A publisher that has the version may add files to it.
fn contradicts(file: &File, theirs: &[&File], has_version: bool) -> bool {
    let checksum = file.checksum("sha256");
    let namesake = theirs.iter().find(|it| it.name == file.name).map(|it| it.checksum("sha256"));
    match namesake {
        Some(other) if !other.is_empty() && !checksum.is_empty() => other != checksum,
        Some(_) | None => !theirs.is_empty() && !has_version,
    }
}
