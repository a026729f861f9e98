//! Keeps the list of files in step with the registry after events may have gone to another instance.

use std::collections::BTreeMap;

use crate::reconcile::{Difference, Knowledge};
use crate::{Database, Digest, PluginError, RepositoryName, Tag};
use rusqlite::{self, Connection};
use time::OffsetDateTime;

use crate::files::table::{self, Correction};
use crate::files::{FileFormat, event};
use crate::layout::Repository;

/// The list of files.
#[derive(Clone, Debug)]
pub(crate) struct KnownFiles<F>(pub(crate) Database, pub(crate) std::marker::PhantomData<F>);

// === impl KnownFiles ===

impl<F: FileFormat> Knowledge for KnownFiles<F> {
    fn tags(
        connection: &Connection,
        files: &RepositoryName,
        after: Option<&Tag>,
        last: Option<&Tag>,
    ) -> rusqlite::Result<BTreeMap<Tag, Digest>> {
        let Some(repository) = Repository::<F>::of_content(files) else { return Ok(BTreeMap::new()) };
        table::tags(connection, repository.as_str(), after, last)
    }

    async fn correct(
        &self,
        files: &RepositoryName,
        differences: Vec<Difference>,
    ) -> Result<usize, PluginError> {
        let Some(repository) = Repository::<F>::of_content(files) else { return Ok(0) };
        let now = OffsetDateTime::now_utc();
        let corrections = differences.into_iter().map(|Difference { tag, known, present }| {
            let file =
                present.and_then(|entry| event::file::<F>(&entry.manifest, entry.digest, &tag, now).ok());
            Correction { tag, known, file }
        });
        let corrections: Vec<_> = corrections.filter(Correction::is_needed).collect();
        let count = corrections.len();
        let correct = move |c: &_| {
            corrections.iter().try_for_each(|correction| table::correct(c, repository.as_str(), correction))
        };
        self.0.write(correct).await?;
        Ok(count)
    }
}
