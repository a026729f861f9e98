//! Tells which repositories the new readers of a pattern can pull.

use std::collections::BTreeSet;

use gossamer_events::owner_key;
use gossamer_guards::Scope;
use gossamer_oci::PLUGIN_ARCHIVES;
use gossamer_registry::clean_up::is_wide;
use gossamer_server_api::api;

use super::patterns::literal_start;
use super::{Error, Resources};

/// How many repositories the note names.
const NAMED_MAX: usize = 200;

impl Resources {
    /// None unless a pattern gains a reader.
    pub(super) async fn note_on_opened(
        &self,
        wanted: &api::RepositoryResource,
        stored: &api::RepositoryResource,
    ) -> Result<Option<String>, Error> {
        let added = wanted.readers.iter().filter(|reader| !stored.readers.contains(reader));
        let added: Vec<_> = added.map(String::as_str).collect();
        if added.is_empty() || !is_wide(&wanted.name) {
            return Ok(None);
        }
        let opened = self.matching(&wanted.name).await?;
        let (scope, readers) = (Scope::of(&wanted.name), added.join(", "));
        if opened.is_empty() {
            return Ok(Some(format!("{scope} has no repository yet, and opens all later ones to {readers}")));
        }
        let named = opened.iter().take(NAMED_MAX).map(|name| name.trim_start_matches("artifacts/"));
        let mut list = named.collect::<Vec<_>>().join(", ");
        if opened.len() > NAMED_MAX {
            list += &format!(", and {} more", opened.len() - NAMED_MAX);
        }
        Ok(Some(format!("{scope} opens these repositories to {readers}, and all later ones: {list}")))
    }

    /// The full names of the stored repositories that a pattern covers.
    async fn matching(&self, pattern: &str) -> Result<BTreeSet<String>, Error> {
        // The pattern `NAME/**` also covers a format's repository `NAME`, whose parts begin with that name too.
        let start = literal_start(pattern);
        let mut names = BTreeSet::new();
        let mut after = String::new();
        loop {
            let rows = self.registry.repository_rows(start.to_owned(), after).await?;
            let Some(last) = rows.last() else { return Ok(names) };
            after = last.name.to_string();
            for name in rows.iter().map(|row| owner_key(&row.name)) {
                let is_internal = name == PLUGIN_ARCHIVES || name.contains("/gossamer.");
                if !is_internal && Scope::of(pattern).covers(name, None) {
                    names.insert(name.to_owned());
                }
            }
        }
    }
}
