//! The files that the upstream's own signed indexes name. Each listing is stored as lines of a name, a tab and JSON.

use std::cmp::Reverse;
use std::sync::Arc;

use bytes::Bytes;
use gossamer_sdk::Digest;
use time::OffsetDateTime;

use super::fetch::DOCUMENT_BYTES_MAX;
use super::{FETCHED, Inner, Remote};
use crate::host::Shared;
use crate::host::functions::blocking;
use crate::host::row::{self, Row};
use crate::host::store::{hashed, part};
use crate::{Error, Facts, File, Kind, Listing, Result};

/// Clients may still work with an earlier one.
const EDITIONS_MAX: usize = 3;

struct Lines(Vec<u8>);

impl Remote {
    /// The file as the newest listing has it. Its `group` changes when it has to be fetched again.
    pub(super) async fn listed(&self, name: &str) -> Result<Option<File>> {
        let mut unnamed = None;
        for listing in self.listings("").await? {
            if name.starts_with(&listing.file.facts.parse::<String>()?)
                && let Some(mut file) = self.lines(&listing).await?.find(name)?
            {
                file.group =
                    file.checksums.values().next_back().cloned().unwrap_or_else(|| listing.manifest.hex());
                // The guards go by the package, which not every listing of a file knows.
                if !file.package.is_empty() {
                    return Ok(Some(file));
                }
                unnamed.get_or_insert(file);
            }
        }
        Ok(unnamed)
    }

    /// The newest first.
    async fn listings(&self, below: &str) -> Result<Vec<Row>> {
        let Inner { host, repository, prefix, .. } = &*self.0;
        let mut rows =
            host.rows(repository.metadata(), "", &format!("{prefix}listings/{below}")).await?.all.clone();
        rows.sort_by_key(|row| Reverse(row.file.published));
        Ok(rows)
    }

    async fn lines(&self, listing: &Row) -> Result<Arc<Lines>> {
        let (host, key) = (&self.0.host, listing.digest.to_string());
        let _lock = host.permits.acquire(key.clone(), 1).await;
        if let Some(lines) = host.cache.get(&key) {
            return Ok(lines);
        }
        let packed = host.load(self.0.repository.metadata(), &listing.digest, DOCUMENT_BYTES_MAX).await?;
        let lines = blocking(move || row::gunzip(&packed, DOCUMENT_BYTES_MAX)).await?;
        Ok(host.cache.put(&key, lines.len(), Lines(lines)))
    }

    pub(super) async fn store_listing(&self, listing: Listing) -> Result<()> {
        let Inner { host, repository, prefix, .. } = &*self.0;
        let key = hashed(&listing.key);
        let (beginning, packed) = blocking(move || encode(&listing.files)).await?;
        let name = format!("{prefix}listings/{key}/{}", Digest::sha256(&packed).hex());
        let (facts, published) = (Facts::new(&beginning)?, Some(OffsetDateTime::now_utc()));
        let file = File { facts, published, kind: Kind::Mutable, ..File::new(name, "", "") };
        let put = host.stage(repository.metadata(), file, packed).await?;
        host.as_plugin.commit_files(repository.metadata(), &host.commit("index")?.with(put)).await?;
        for outdated in self.listings(&key).await?.into_iter().skip(EDITIONS_MAX) {
            self.drop_listing(outdated).await?;
        }
        Ok(())
    }

    /// With the indexes that only it names, which would otherwise pile up under their hashes. Packages stay.
    async fn drop_listing(&self, listing: Row) -> Result<()> {
        let Inner { host, repository, prefix, .. } = &*self.0;
        let (lines, beginning) = (self.lines(&listing).await?, listing.file.facts.parse::<String>()?);
        Shared::delete_rows(&host.as_plugin, repository.metadata(), &[listing]).await?;
        let (fetched, mut unlisted) = (part(repository, FETCHED)?, Vec::new());
        for row in &host.rows(&fetched, "", &format!("{prefix}{beginning}")).await?.all {
            let name = row.file.name.strip_prefix(prefix).unwrap_or_default();
            if row.file.kind == Kind::Mutable
                && lines.find(name)?.is_some()
                && self.listed(name).await?.is_none()
            {
                unlisted.push(row.clone());
            }
        }
        Shared::delete_rows(&host.as_plugin, &fetched, &unlisted).await
    }
}

impl Lines {
    fn find(&self, name: &str) -> Result<Option<File>> {
        let key = format!("\n{name}\t");
        let rest = memchr::memmem::find(&self.0, key.as_bytes()).and_then(|at| self.0.get(at + key.len()..));
        Ok(rest.and_then(|rest| serde_json::Deserializer::from_slice(rest).into_iter().next()).transpose()?)
    }
}

/// Also returns the directory that all names begin with, by which most listings need not be read.
fn encode(files: &[File]) -> Result<(String, Bytes)> {
    let mut beginning = files.first().map_or("", |first| first.name.as_str());
    let mut lines = Vec::new();
    for file in files.iter().filter(|file| !file.name.contains(char::is_control)) {
        while !file.name.starts_with(beginning) {
            beginning = beginning.rsplit_once('/').map_or("", |(directory, _)| directory);
        }
        lines.extend(format!("\n{}\t", file.name).bytes());
        serde_json::to_writer(&mut lines, file)?;
        if lines.len() > DOCUMENT_BYTES_MAX {
            return Err(Error::new(502, "an index of the upstream names too many files"));
        }
    }
    Ok((beginning.to_owned(), row::gzip(&lines)?.into()))
}
