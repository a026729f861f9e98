//! Keeps packages and metadata in step with the registry after events may have gone to another instance.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use gossamer_sdk::reconcile::{Difference, Knowledge};
use gossamer_sdk::{Context, Digest, PluginError, RepositoryName, Tag};
use rusqlite::Connection;
use time::OffsetDateTime;

use crate::event::{self, Extra, Gone, REPOMD_TAG, SYNC_TAG};
use crate::intake::{self, Described};
use crate::properties::{self, PROPERTIES_TAG};
use crate::repository::{Part, Repository};
use crate::table::{self, extras, packages};
use gossamer_openpgp::Keyring;

/// Packages whose headers are read concurrently.
const LOOKS_AT_ONCE: usize = 32;

/// The packages and the pushed metadata that the plugin knows.
#[derive(Clone, Debug)]
pub(crate) struct KnownContent(pub(crate) Context);

/// A tag at which the registry differs from what is known.
struct Correction {
    tag: Tag,
    /// The manifest that was known at the tag when it was compared.
    known: Option<Digest>,
    present: Content,
}

/// What the registry has at a tag.
enum Content {
    Package(Box<Described>),
    Extra(Extra),
    Gone,
}

// === impl KnownContent ===

impl Knowledge for KnownContent {
    fn tags(
        connection: &Connection,
        name: &RepositoryName,
        after: Option<&Tag>,
        last: Option<&Tag>,
    ) -> rusqlite::Result<BTreeMap<Tag, Digest>> {
        match Part::of(name) {
            Some((repository, part)) => table::tags(connection, (&repository, part), after, last),
            None => Ok(BTreeMap::new()),
        }
    }

    async fn correct(
        &self,
        name: &RepositoryName,
        differences: Vec<Difference>,
    ) -> Result<usize, PluginError> {
        let Some((repository, part)) = Part::of(name) else { return Ok(0) };
        let keys = properties::keys(&self.0, &repository).await?;
        let repository = &repository;
        // Only so many are held in memory, and their writes share commits.
        let corrections = differences.into_iter().map(|difference| {
            let keys = keys.clone();
            async move {
                let Some(correction) = self.look_into(repository, part, keys, difference).await? else {
                    return Ok(0);
                };
                self.write(repository, part, correction).await.map(|()| 1)
            }
        });
        stream::iter(corrections)
            .buffer_unordered(LOOKS_AT_ONCE)
            .try_fold(0, async |count, one| Ok(count + one))
            .await
    }
}

impl KnownContent {
    /// The correction needed at a tag.
    async fn look_into(
        &self,
        repository: &Repository,
        part: Part,
        keys: Option<Arc<Keyring>>,
        Difference { tag, known, present }: Difference,
    ) -> Result<Option<Correction>, PluginError> {
        let content = match present {
            // What the plugin itself stores there is not pushed metadata.
            Some(_)
                if part == Part::Repodata
                    && [REPOMD_TAG, PROPERTIES_TAG, SYNC_TAG].contains(&tag.as_str()) =>
            {
                None
            }
            Some(entry) => {
                let now = OffsetDateTime::now_utc();
                match part {
                    Part::Packages => match event::package(&entry.manifest, entry.digest, &tag, now) {
                        Ok(pushed) => match intake::describe(&self.0, repository, pushed, keys).await {
                            Ok(described) => Some(Content::Package(Box::new(described))),
                            Err(error) if error.is_final() => None,
                            Err(error) => return Err(error.into()),
                        },
                        Err(_) => None,
                    },
                    Part::Repodata => {
                        event::extra(&entry.manifest, entry.digest, &tag, now).ok().map(Content::Extra)
                    }
                }
            }
            None => None,
        };
        // Content of another kind replaces what was known.
        let content = content.or_else(|| known.map(|_| Content::Gone));
        Ok(content.map(|present| Correction { tag, known, present }))
    }

    async fn write(
        &self,
        repository: &Repository,
        part: Part,
        Correction { tag, known, present }: Correction,
    ) -> Result<(), PluginError> {
        let repository = repository.clone();
        let correct = move |c: &_| {
            if table::manifest_at(c, (&repository, part), &tag)? != known {
                return Ok(()); // an event has changed it since, and is newer
            }
            match (present, known) {
                (Content::Package(described), _) => {
                    packages::put(c, &repository, &described.package, &described.elements)
                }
                (Content::Extra(extra), _) => extras::put(c, &repository, &extra),
                (Content::Gone, Some(known)) => {
                    table::remove(c, &repository, part, &Gone::Tag(tag, known)).map(drop)
                }
                (Content::Gone, None) => Ok(()),
            }
        };
        Ok(self.0.database.write(correct).await?)
    }
}
