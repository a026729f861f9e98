//! Whether a file that was published here has the bytes of an upstream's. Only what the cache has stored counts, because
//! a question to the upstream would tell it one of our names.

use std::collections::BTreeSet;

use futures::{StreamExt as _, TryStreamExt as _};
use gossamer_guards::calls::OriginQuery;

use super::{Remote, reconcile};
use crate::host::content::{self, FILE_BYTES_MAX};
use crate::host::functions::blocking;
use crate::{Content, Error, File, Result};

impl Remote {
    pub(in crate::host) async fn has_same_bytes(&self, query: &OriginQuery) -> Result<bool> {
        let mut files = self.fetched_files(&query.package).await?;
        files.extend(self.listed_files(&query.package).await?);
        files.retain(|file| {
            file.package == query.package && self.host.is_same_version(&file.version, &query.version)
        });
        let sha256 = query.digest.hex();
        if files.iter().any(|file| file.checksum("sha256").eq_ignore_ascii_case(&sha256)) {
            return Ok(true);
        }
        // npm's indexes state other checksums.
        files.retain(|file| file.checksum("sha256").is_empty());
        let kinds: BTreeSet<_> = files.iter().flat_map(|file| file.checksums.keys().cloned()).collect();
        let kinds: Vec<_> = kinds.into_iter().filter(|kind| content::checksum(kind, &[]).is_ok()).collect();
        if kinds.is_empty() {
            return Ok(false);
        }
        let own = self.measure_stored(query, kinds).await?;
        let is_comparable = |file: &&File| file.checksums.keys().any(|kind| own.checksums.contains_key(kind));
        Ok(files.iter().filter(is_comparable).any(|file| !reconcile::differ(file, &own)))
    }

    /// The entries of the stored indexes that can have the package, with those that the upstream has withdrawn.
    async fn listed_files(&self, package: &str) -> Result<Vec<File>> {
        // cargo's index may spell `-` as `_`, or the reverse.
        let mut names =
            BTreeSet::from([package.to_owned(), package.replace('-', "_"), package.replace('_', "-")]);
        names.extend(self.host.description.whole_indexes.iter().cloned());
        let mut files = Vec::new();
        for name in names {
            let Some(digest) = self.stored_index(&self.index_name(&name, package)).await? else { continue };
            let (_memory, index) = self.load_index(digest).await?;
            files.extend(
                index.files.into_iter().chain(index.withdrawn).filter(|file| file.package == package),
            );
        }
        Ok(files)
    }

    async fn measure_stored(&self, query: &OriginQuery, kinds: Vec<String>) -> Result<File> {
        let body = self.host.as_plugin.blob(&query.part, &query.digest).await?;
        let body = body.ok_or_else(|| Error::new(503, format!("{} is not stored", query.digest)))?;
        let chunks = body.into_data_stream().map_err(|error| Error::new(503, error));
        let spooled = content::spool(&self.host.context.directory, chunks.boxed(), FILE_BYTES_MAX).await?;
        let mut file =
            File { content: Content::Body, ..File::new(query.digest.hex(), &query.package, &query.version) };
        blocking(move || content::measure(&mut file, &spooled, &kinds).map(|()| file)).await
    }
}
