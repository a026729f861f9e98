//! Which packages the upstream may hear of and supply.

use std::collections::BTreeSet;

use futures::future::try_join_all;

use super::Remote;

use crate::{Error, Result, rules};

/// Of a nested name. Each costs a request to the registry.
const SEGMENTS_MAX: usize = 32;

impl Remote {
    /// The names that hide a package if they are local. None if it is hidden anyway.
    fn hiding<'a>(&self, package: &'a str) -> Option<Vec<&'a str>> {
        if package.is_empty() {
            return Some(Vec::new());
        }
        let ends =
            package.match_indices('/').filter(|_| self.host.description.nests_names).map(|(end, _)| end);
        let mut names: Vec<_> = ends.filter_map(|end| package.get(..end)).chain([package]).collect();
        if names.len() > SEGMENTS_MAX || rules::is_reserved(&self.settings.reserved, package) {
            return None;
        }
        names.retain(|name| !name.is_empty() && !self.is_merged(name) && !self.is_merged(package));
        Some(names)
    }

    fn is_merged(&self, package: &str) -> bool {
        self.settings.merged.iter().any(|pattern| rules::matches(&self.host.spelled(pattern), package))
    }

    /// Whether one local file would hide all that the upstream has of it.
    pub(in crate::host) fn is_exclusive(&self, package: &str) -> bool {
        !package.is_empty() && !self.is_merged(package)
    }

    /// For a caller that knows all local names.
    pub(in crate::host) fn is_public_among(&self, package: &str, is_local: impl Fn(&str) -> bool) -> bool {
        self.hiding(package).is_some_and(|names| !names.into_iter().any(is_local))
    }

    pub(super) async fn is_public(&self, package: &str) -> Result<bool> {
        let Some(names) = self.hiding(package) else { return Ok(false) };
        let found =
            try_join_all(names.into_iter().map(|name| self.host.is_local(&self.repository, name))).await?;
        Ok(!found.contains(&true))
    }

    /// Of a merged package, a local version gains no file from the upstream.
    pub(in crate::host) async fn require_public(&self, package: &str, version: &str) -> Result<()> {
        if !package.is_empty() && self.is_merged(package) {
            let own = self.host.own_rows(&self.repository, package).await?;
            if own.all.iter().any(|row| self.host.is_same_version(&row.file.version, version)) {
                return Err(self.hidden(package));
            }
        }
        if self.is_public(package).await? { Ok(()) } else { Err(self.hidden(package)) }
    }

    /// The packages of which a client has got a version.
    pub(in crate::host) async fn served_names(&self) -> Result<BTreeSet<String>> {
        let Some(storage) = self.host.storage() else { return self.served_names_below("").await };
        let mut names = BTreeSet::new();
        for name in storage.fetched_names(self.repository.as_str()).await? {
            if self.has_served(&name).await? {
                names.insert(name);
            }
        }
        Ok(names)
    }

    /// The same, by the files whose names have this beginning. It is for formats whose files the host stores.
    pub(in crate::host) async fn served_names_below(&self, beginning: &str) -> Result<BTreeSet<String>> {
        let mut names = BTreeSet::new();
        self.each_fetched("", beginning, |row| {
            if !row.file.package.is_empty() && !row.file.version.is_empty() {
                names.insert(row.file.package);
            }
        })
        .await?;
        // A clean-up has deleted the files of these.
        for record in self.host.released(&self.fetched_part("")?, "").await? {
            if record.digest.is_none() || record.name.as_str().starts_with(beginning) {
                names.extend(record.package.map(|package| package.to_string()));
            }
        }
        Ok(names)
    }

    /// Whether what was checked of a request holds for the file that it has led to.
    pub(super) fn is_checked(&self, asked: &str, found: &str) -> bool {
        asked == found && !self.is_merged(found)
    }

    /// The answer for a name that the upstream may not hear of.
    pub(super) fn hidden(&self, package: &str) -> Error {
        let repository = self.repository.as_str().trim_start_matches("artifacts/");
        let command = if rules::is_reserved(&self.settings.reserved, package) {
            format!("repo set {repository} --remove --reserve PATTERN")
        } else {
            format!("package delete {repository} {package} --forget")
        };
        let reason = format!(
            "not found here, and the upstream is not asked, since {package} is local or reserved; \
             `gossamer {command}` leaves it to the upstream"
        );
        Error::new(404, reason)
    }
}
