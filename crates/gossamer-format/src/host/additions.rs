//! What a lookup asks for besides the files of packages: the upstreams' search results, and advisories.

use std::sync::Arc;

use gossamer_guards::Advisory;

use super::store::{Repository, hashed};
use super::{Shared, notes};
use crate::{Audited, File, Lookup, Result};

/// Each costs a look at the names of all members.
const SEARCHED_NAMES_MAX: usize = 32;

#[derive(Debug, Default)]
pub(super) struct Additions {
    pub(super) found: Vec<File>,
    pub(super) advisories: Vec<Advisory>,
}

impl Additions {
    /// Differs for additions that do.
    pub(super) fn state(&self) -> String {
        if self.found.is_empty() && self.advisories.is_empty() {
            String::new()
        } else {
            hashed(&format!("{self:?}"))
        }
    }
}

impl Shared {
    pub(super) async fn additions(
        self: &Arc<Self>,
        repository: &Repository,
        lookup: &Lookup,
    ) -> Result<Additions> {
        let mut additions = Additions::default();
        if lookup.is_audited {
            let audited = Audited::Packages(vec![lookup.package.clone()]);
            // Clients also need this document to install the package.
            match self.advisories(repository, audited, false).await {
                Ok(advisories) => additions.advisories = advisories.unwrap_or_default(),
                Err(error) => notes::warn(&format!("the registry's advisories are left out: {error}")),
            }
        }
        if let Some(names) = lookup.searched.as_deref().filter(|names| names.len() <= SEARCHED_NAMES_MAX) {
            additions.found = self.search_upstreams(repository, names, lookup).await?;
        }
        Ok(additions)
    }

    /// Local and reserved names neither go to an upstream, nor come from it.
    async fn search_upstreams(
        self: &Arc<Self>,
        repository: &Repository,
        names: &[String],
        lookup: &Lookup,
    ) -> Result<Vec<File>> {
        if let Some(group) = self.group(repository).await? {
            return group.search_upstreams(names, &lookup.view).await;
        }
        let Some(remote) = self.remote(repository, self.leased_settings(repository).await?).await? else {
            return Ok(Vec::new());
        };
        let catalog = self.catalog(repository).await?;
        let is_public =
            |name: &String| remote.is_public_among(name, |name| catalog.packages.contains_key(name));
        if !names.iter().all(is_public) {
            return Ok(Vec::new());
        }
        let mut found = remote.search(lookup.view.clone()).await;
        found.retain(|file| is_public(&file.package));
        Ok(found)
    }
}
