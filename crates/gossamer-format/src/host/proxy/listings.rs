//! The files that the upstream's own signed indexes name. Each listing is stored as lines of a name, a tab and JSON.

use std::cmp::Reverse;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::sync::Arc;

use bytes::Bytes;
use gossamer_sdk::Digest;
use time::OffsetDateTime;

use super::Remote;
use super::exchange::DOCUMENT_BYTES_MAX;
use super::table::{Entry, Table};
use crate::host::functions::blocking;
use crate::host::memory::Memory;
use crate::host::row::{self, Row};
use crate::host::store::hashed;
use crate::{Error, Facts, File, Kind, Listing, Result};

/// Clients may still work with an earlier one.
const EDITIONS_MAX: usize = 3;

/// A listing that is ready to be stored. Cheap to clone.
#[derive(Clone)]
pub(super) struct NewListing {
    /// The same for all its editions.
    key: String,
    /// The directory that all names begin with, by which most listings need not be read.
    pub(super) beginning: String,
    packed: Bytes,
}

impl NewListing {
    pub(super) fn new(Listing { key, files }: Listing) -> Result<Self> {
        let mut beginning = files.first().map_or("", |first| first.name.as_str());
        let packed = row::gzip_with(|lines| {
            for file in files.iter().filter(|file| !file.name.contains(char::is_control)) {
                while !file.name.starts_with(beginning) {
                    beginning = beginning.rsplit_once('/').map_or("", |(directory, _)| directory);
                }
                write!(lines, "\n{}\t", file.name)?;
                serde_json::to_writer(&mut *lines, file)?;
            }
            Ok(())
        })?;
        if row::gunzipped_size(&packed) > DOCUMENT_BYTES_MAX as u64 {
            return Err(Error::new(502, "an index of the upstream names too many files"));
        }
        Ok(Self { key: hashed(&key), beginning: beginning.to_owned(), packed: packed.into() })
    }

    /// For the files that it is read from, such as `InRelease` and `Release`, if no other listing names them.
    pub(super) fn group(&self) -> String {
        format!("listing {}", self.key)
    }

    pub(super) fn entries(&self) -> impl Iterator<Item = Result<Entry>> {
        entries(&self.packed)
    }
}

impl Remote {
    /// The file as the index has it that clients get. Its `group` changes when it has to be fetched again.
    pub(super) async fn listed(&self, name: &str) -> Result<Option<File>> {
        let mut best = None;
        for listing in self.listings("").await? {
            if !name.starts_with(&listing.file.facts.parse::<String>()?) {
                continue;
            }
            let Some(mut file) = self.lines(&listing).await?.find::<File>(name).await? else { continue };
            let source = listing.file.group.split_once(' ');
            file.group = content_group(&file, source.map_or(&listing.manifest.hex(), |(sha256, _)| sha256));
            // The guards go by the package, which not every listing of a file knows.
            let rank = (!file.package.is_empty(), self.is_served(source).await?);
            if rank == (true, true) {
                return Ok(Some(file));
            }
            if best.as_ref().is_none_or(|(other, _)| rank > *other) {
                best = Some((rank, file));
            }
        }
        Ok(best.map(|(_, file)| file))
    }

    /// Whether the file that a listing was read from is stored. 0.2.0 has not recorded its hash and name.
    async fn is_served(&self, source: Option<(&str, &str)>) -> Result<bool> {
        let Some((sha256, name)) = source else { return Ok(true) };
        Ok(self.fetched_file("", name).await?.is_some_and(|row| row.digest.hex() == sha256))
    }

    /// The newest first.
    async fn listings(&self, key: &str) -> Result<Vec<Row>> {
        let mut rows = self.records("", &format!("listings/{key}")).await?;
        rows.sort_by_key(|row| Reverse(row.file.published));
        Ok(rows)
    }

    async fn lines(&self, listing: &Row) -> Result<Arc<Table>> {
        let key = listing.digest.to_string();
        let _lock = self.permit(&format!("table {key}"), 1).await;
        if let Some(table) = self.host.scratch.get(&key) {
            return Ok(table);
        }
        let packed = self.host.load(self.repository.metadata(), &listing.digest, DOCUMENT_BYTES_MAX).await?;
        self.tabulate(packed).await
    }

    async fn tabulate(&self, packed: Bytes) -> Result<Arc<Table>> {
        // Lines are not parsed, so they take less than other text.
        let _memory = Memory::for_text(row::gunzipped_size(&packed) / 2).await;
        let scratch = Arc::clone(&self.host.scratch);
        blocking(move || {
            let table = Table::new(entries(&packed).collect::<Result<_>>()?, &scratch);
            Ok(scratch.put(&Digest::sha256(&packed).to_string(), table))
        })
        .await
    }

    /// It takes precedence once `source` is stored, too.
    pub(super) async fn store_listing(&self, listing: &NewListing, source: &File) -> Result<()> {
        let sha256 = source.checksum("sha256");
        let record = File {
            facts: Facts::new(&listing.beginning)?,
            published: Some(OffsetDateTime::now_utc()),
            group: format!("{sha256} {}", source.name),
            ..File::new(format!("listings/{}/{sha256}", listing.key), "", "")
        };
        self.put_record(record, listing.packed.clone()).await?;
        self.tabulate(listing.packed.clone()).await.map(drop)
    }

    /// Deletes its old editions, with the indexes that only they name, which would pile up under their hashes.
    pub(super) async fn prune_listing(&self, listing: &NewListing) -> Result<()> {
        for outdated in self.listings(&listing.key).await?.into_iter().skip(EDITIONS_MAX) {
            let mut indexes = Vec::new();
            let visit = |row: Row| indexes.extend((row.file.kind == Kind::Mutable).then_some(row));
            self.each_fetched("", &outdated.file.facts.parse::<String>()?, visit).await?;
            let mut named = Vec::new();
            for row in indexes.into_iter().filter(|row| row.file.version.is_empty()) {
                if self.lines(&outdated).await?.find::<File>(&row.file.name).await?.is_some() {
                    named.push(row);
                }
            }
            self.host.scratch.remove::<Table>(&outdated.digest.to_string());
            self.delete_records(vec![outdated]).await?;
            let mut unlisted = Vec::new();
            for row in named {
                if self.listed(&row.file.name).await?.is_none() {
                    unlisted.push(row);
                }
            }
            self.delete_fetched(unlisted).await?;
        }
        Ok(())
    }
}

/// Stands for the content of a listed file. One without a checksum changes with the file that names it.
pub(super) fn content_group(listed: &File, source_hash: &str) -> String {
    listed.checksums.values().next_back().map_or(source_hash, String::as_str).to_owned()
}

fn entries(packed: &[u8]) -> impl Iterator<Item = Result<Entry>> {
    let text = flate2::bufread::MultiGzDecoder::new(packed).take(DOCUMENT_BYTES_MAX as u64);
    BufReader::new(text).lines().filter_map(|line| match line {
        Ok(line) => line.split_once('\t').map(|(name, json)| Ok((name.to_owned(), json.to_owned()))),
        Err(error) => Some(Err(Error::internal(format!("cannot read a stored listing: {error}")))),
    })
}
