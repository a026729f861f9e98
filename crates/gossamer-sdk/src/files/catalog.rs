//! Reads a format's files from the cores' catalog, which has a row for every titled layer of any type.

use std::num::NonZeroUsize;

use futures::future::BoxFuture;
use gossamer_oci::files::{self as calls, List, Name, Query};

use super::event::File;
use super::table::Cursor;
use crate::{ClientError, RegistryClient, RepositoryName, Tag};

/// Sorts before all other tags.
const FIRST_TAG: &str = "0";

/// Files that are read at a time to find those with one name. Mostly there is one.
const NAMESAKES: u32 = 4;

/// The files of one repository.
pub(super) struct Catalog<'a> {
    pub(super) registry: RegistryClient,
    pub(super) part: &'a RepositoryName,
    /// A manifest's file is its first layer of this type.
    pub(super) file_type: &'static str,
}

impl Catalog<'_> {
    pub(super) async fn by_tag(&self, tag: &str) -> Result<Option<File>, ClientError> {
        let Ok(tag) = tag.parse::<Tag>() else { return Ok(None) };
        let Some(row) = self.registry.file_by_tag(self.part, &tag, None).await? else { return Ok(None) };
        Ok(self.file_beside(&row).await?.map(file))
    }

    /// If several tags have the name, the most recent upload. While the list is incomplete, only `tag` is looked at.
    pub(super) async fn by_name(&self, name: &str, tag: Option<Tag>) -> Result<Option<File>, ClientError> {
        if name.parse::<Name>().is_err() {
            return Ok(None);
        }
        let mut after = Cursor::default();
        let mut newest = None;
        loop {
            let mut batch = match (self.batch(name, &after, NAMESAKES).await, &tag) {
                (Err(error), Some(tag)) if error.outage().is_some() => {
                    let found = self.by_tag(tag.as_str()).await?;
                    return found.filter(|file| file.name == name).map(Some).ok_or(error);
                }
                (batch, _) => batch?,
            };
            batch.retain(|file| file.name == name);
            let next = batch.get(NAMESAKES as usize - 1).map(Cursor::file);
            newest = batch.into_iter().chain(newest).max_by_key(|file| file.uploaded);
            let Some(next) = next else { return Ok(newest) };
            after = next;
        }
    }

    /// The next `limit` files whose names begin with `prefix`. Fewer only at the end.
    pub(super) fn batch<'a>(
        &'a self,
        prefix: &'a str,
        after: &'a Cursor,
        limit: u32,
    ) -> BoxFuture<'a, Result<Vec<File>, ClientError>> {
        Box::pin(async move {
            let limit = limit as usize;
            let mut query = Query::default();
            prefix.clone_into(&mut query.prefix);
            query.after = position(after);
            let mut files = Vec::new();
            let mut rows = 0;
            while files.len() < limit {
                // The more rows were no files, the more are read ahead.
                let skipped = rows - files.len();
                query.limit = NonZeroUsize::new((limit - files.len() + skipped).min(List::FILES_MAX));
                let page = self.registry.list_files(self.part, &query).await?;
                rows += page.files.len();
                for row in page.files {
                    if self.is_file(&row).await? {
                        files.extend(Some(file(row)).filter(|file| after.precedes(file)));
                    }
                }
                let Some(next) = page.next else { break };
                query.after = Some(next);
            }
            files.truncate(limit);
            Ok(files)
        })
    }

    async fn is_file(&self, row: &calls::File) -> Result<bool, ClientError> {
        Ok(row.media_type == self.file_type
            && (row.layer == 0 || self.file_beside(row).await?.is_some_and(|file| file.layer == row.layer)))
    }

    /// The row of the file in the manifest that `row` is from.
    async fn file_beside(&self, row: &calls::File) -> Result<Option<calls::File>, ClientError> {
        if row.layer == 0 && row.media_type == self.file_type {
            return Ok(Some(row.clone()));
        }
        let found = self.registry.manifest(self.part, &row.manifest.into()).await?;
        let Some((digest, manifest)) = found else { return Ok(None) };
        let layer = manifest.layers().iter().position(|layer| layer.media_type == self.file_type);
        let source = calls::Source { tag: &row.tag, digest, manifest: &manifest, time: row.time };
        Ok(source.files().into_iter().find(|file| Some(file.layer as usize) == layer))
    }
}

/// Where the catalog continues, at or a little before `after`: that may be any text, but the catalog takes only names.
fn position(after: &Cursor) -> Option<calls::Cursor> {
    let mut ends = (1..=after.name.len().min(Name::BYTES_MAX)).rev();
    let name = ends.find_map(|end| after.name.get(..end)?.parse().ok())?;
    Some(calls::Cursor::new(name, after.tag.parse().or_else(|_| FIRST_TAG.parse()).ok()?, 0))
}

fn file(row: calls::File) -> File {
    let calls::File { tag, manifest, digest, name, time, size, .. } = row;
    File { tag, manifest, id: digest, name: name.into(), uploaded: time, size, details: String::new() }
}
