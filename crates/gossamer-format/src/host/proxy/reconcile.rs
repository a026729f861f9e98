//! Keeps a new index of the upstream consistent with the last one, and with the files that are stored.

use std::collections::{HashMap, HashSet};

use super::indexes::UpstreamIndex;
use super::{FETCHED, Inner, Remote};
use crate::host::store::part;
use crate::{Error, File, Kind, Result};

impl Remote {
    pub(super) async fn has_fetched(&self, package: &str, index: &UpstreamIndex) -> Result<bool> {
        let Inner { host, repository, prefix, .. } = &*self.0;
        let rows = host.rows(&part(repository, FETCHED)?, package, prefix).await?;
        let versions: HashSet<_> = rows.files().map(|file| &file.version).collect();
        Ok(index.files.iter().any(|file| versions.contains(&file.version)))
    }

    /// Returns whether the upstream has changed a stored file. Clients get the stored bytes, so they need its old entry.
    pub(super) async fn reconcile(
        &self,
        package: &str,
        files: &mut Vec<File>,
        last: Option<&UpstreamIndex>,
    ) -> Result<bool> {
        let Inner { host, repository, prefix, .. } = &*self.0;
        let Some(last) = last else { return Ok(false) };
        let rows = host.rows(&part(repository, FETCHED)?, package, prefix).await?;
        let stored = rows.files().filter(|file| file.kind != Kind::Mutable);
        let stored: HashMap<_, _> =
            stored.filter_map(|file| Some((file.name.strip_prefix(prefix)?, file))).collect();
        let before: HashMap<_, _> = last.files.iter().map(|file| (&file.name, file)).collect();
        let mut changed = None;
        files.retain_mut(|file| {
            let old = before.get(&file.name).copied().filter(|old| old.version == file.version);
            if let Some(stored) = stored.get(&*file.name).filter(|stored| differ(stored, file)) {
                changed = Some(file.name.clone());
                return old.filter(|old| !differ(stored, old)).map(|old| file.clone_from(old)).is_some();
            }
            // One answer without times does not make a version young.
            let stated = old.filter(|old| !differ(old, file) && last.dates.time(old).is_none());
            file.published = file.published.or(stated.and_then(|old| old.published));
            true
        });
        if let Some(name) = &changed {
            let reason =
                "the upstream has changed it; clients get the first content until `gossamer package purge`";
            self.record("changes", name, Some(&Error::new(502, reason)));
        }
        Ok(changed.is_some())
    }
}

fn differ(one: &File, other: &File) -> bool {
    one.checksums
        .iter()
        .any(|(name, hash)| other.checksums.get(name).is_some_and(|other| !other.eq_ignore_ascii_case(hash)))
}
