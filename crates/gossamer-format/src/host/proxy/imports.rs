//! Takes a file that another proxy has fetched, as if the upstream had sent it. That may no longer have it.
//!
//! The caller stands in for the upstream. Each answer names what it must push next, and the call is then repeated.

use std::collections::BTreeMap;

use futures::TryStreamExt as _;
use gossamer_egress::Spool;
use gossamer_sdk::files::calls::Expected;
use gossamer_sdk::{Digest, RepositoryName};
use serde::{Deserialize, Serialize};
use time::OffsetDateTime;

use super::Remote;
use super::download::Received;
use super::exchange::{Answer, DOCUMENT_BYTES_MAX, Exchange};
use super::stored_index::{IndexName, UpstreamIndex};
use crate::host::content::{self, FILE_BYTES_MAX};
use crate::{Content, Download, Error, Fetch, Fetched, File, Format, Need, Request, Result, Source, Target};

/// The body of `PUT /repository/import-fetched`.
#[doc(hidden)]
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct FetchedImport {
    pub repository: String,
    /// At which clients ask for the file, below the repository.
    pub path: String,
    /// These count if neither the path nor an index tells them. Guards judge a file by them.
    pub package: String,
    pub version: String,
    #[serde(with = "time::serde::rfc3339::option")]
    pub published: Option<OffsetDateTime>,
    /// The checksums of the other proxy's file, in hex by algorithm. A stored file must have the same.
    pub checksums: BTreeMap<String, String>,
    /// By the URL that an answer has asked for. None for one that does not exist.
    pub documents: BTreeMap<String, Option<Digest>>,
    pub content: Option<Digest>,
}

/// Its answer.
#[doc(hidden)]
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", tag = "state")]
pub enum ImportState {
    /// The path is that of an index or a checksum, which is not stored as a file.
    Derived,
    Present,
    NeedsDocument {
        part: RepositoryName,
        fetch: Fetch,
    },
    NeedsContent {
        part: RepositoryName,
    },
    Stored,
}

impl Remote {
    pub(in crate::host) async fn import(&self, import: &FetchedImport) -> Result<ImportState> {
        let request = Request { method: "GET".into(), path: import.path.clone(), ..Request::default() };
        let Target::File(download) = self.host.call(move |format| format.route(&request)).await? else {
            return Ok(ImportState::Derived);
        };
        if let Some(stored) = self.fetched_file(&download.package, &download.name).await? {
            let differs = |(algorithm, hex): (&String, &String)| {
                stored.file.checksums.get(algorithm).is_some_and(|own| !own.eq_ignore_ascii_case(hex))
            };
            if import.checksums.iter().any(differs) && !stored.file.may_change(&self.settings) {
                let mend = self.mend(&stored.file.package);
                return Err(Error::conflict(format!("the upstream has sent other content for it; {mend}")));
            }
            return Ok(ImportState::Present);
        }
        if self.settings.frozen {
            return Err(Error::conflict("a snapshot takes no further files"));
        }
        let file = match self.describe_import(&download, import).await {
            Err(Error::Needs(need)) => return self.needs(*need),
            file => file?,
        };
        let part = self.fetched_part(&file.package)?;
        let Some(digest) = import.content else { return Ok(ImportState::NeedsContent { part }) };
        let mend = self.mend(&file.package);
        let verified = match self.verify(file, self.pushed(&part, &digest).await?).await {
            Err(error) if error.status() == 502 => {
                return Err(Error::conflict(format!(
                    "{error}. If the upstream now lists other content, {mend}"
                )));
            }
            verified => verified?,
        };
        if verified.listing.is_some() {
            return Ok(ImportState::Derived);
        }
        if verified.file.checksum("sha256") != digest.hex() {
            return Err(Error::invalid("name the content by its SHA-256"));
        }
        self.put_fetched(vec![(verified.file, Some(Expected::AbsentOrSame))]).await?;
        // The upstream may just have said that it lacks the file.
        self.outdate_answers();
        Ok(ImportState::Stored)
    }

    fn mend(&self, package: &str) -> String {
        let repository = self.repository.as_str().trim_start_matches("artifacts/");
        format!(
            "run `gossamer package purge {repository} {package}`, and import again before a client asks for it"
        )
    }

    fn needs(&self, need: Need) -> Result<ImportState> {
        let Need::Fetch(fetch) = need else { return Err(Error::internal("an import cannot supply this")) };
        Ok(ImportState::NeedsDocument { part: self.repository.metadata().clone(), fetch })
    }

    async fn describe_import(&self, download: &Download, import: &FetchedImport) -> Result<File> {
        let known = |own: &String, stated: &String| if own.is_empty() { stated.clone() } else { own.clone() };
        let package = known(&download.package, &import.package);
        let asked = File::new(&download.name, package, known(&download.version, &import.version));
        let mut exchange = self.supplied(import).await?.with_head(&asked, import.published);
        let listed = match self.index_of(download) {
            Some(index) => self.import_index(&index, download, &mut exchange).await?,
            None => None,
        };
        let file = match &download.source {
            Source::Local => return Err(Error::not_found(&download.name)),
            Source::Index(_) => listed.unwrap_or(asked),
            Source::Listing => asked,
            Source::Path { .. } => {
                let find =
                    move |format: &dyn Format, upstream: &_| format.upstream_file(asked.clone(), upstream);
                self.ask(&mut exchange, find).await?.0
            }
        };
        let published = file.published.or(import.published);
        Ok(File { name: download.name.clone(), content: Content::Body, published, ..file })
    }

    /// Returns the download's entry. The index is for an outage: the upstream's next answer takes its place.
    async fn import_index(
        &self,
        name: &IndexName,
        download: &Download,
        exchange: &mut Exchange,
    ) -> Result<Option<File>> {
        let _lock = self.permit(&name.record(), 1).await;
        let stored = self.stored_index(name).await?;
        if let Some(stored) = stored {
            let listed = self.find_in(stored, &download.name).await?;
            if listed.is_some() || !matches!(download.source, Source::Index(_)) {
                return Ok(listed.map(|listed| listed.file));
            }
        }
        let argument = name.name.clone();
        let read =
            self.ask(exchange, move |format, upstream| format.upstream_index(&argument, upstream)).await;
        let mut files = match read {
            Ok((files, _)) => files,
            Err(needs @ Error::Needs(_)) => return Err(needs),
            // Lock files find a file without its index.
            Err(_) => return Ok(None),
        };
        // They lead to the other proxy, whose address may soon be ours.
        for file in files.iter_mut().filter(|file| file.url.is_some()) {
            file.url = Some(file.name.clone());
        }
        let entry = files.iter().find(|file| file.name == download.name).cloned();
        match (stored, &entry) {
            (None, _) => self.store_first_index(name, files).await?,
            (Some(stored), Some(entry)) => self.keep_as_withdrawn(name, stored, entry).await?,
            (Some(_), None) => {}
        }
        Ok(entry)
    }

    async fn store_first_index(&self, name: &IndexName, files: Vec<File>) -> Result<()> {
        let options = self.host.options(&self.settings);
        let mut index = UpstreamIndex { files, options, ..UpstreamIndex::default() };
        let now = OffsetDateTime::now_utc().truncate_to_second();
        index.dates.see(&index.files, now, false, self.host.description.authors_choose_times);
        self.store_imported_index(name, index, None).await
    }

    async fn keep_as_withdrawn(&self, name: &IndexName, stored: Digest, entry: &File) -> Result<()> {
        let (_memory, mut index) = self.load_index(stored).await?;
        if index.withdrawn.iter().any(|known| known.name == entry.name) {
            return Ok(());
        }
        index.withdrawn.push(entry.clone());
        self.store_imported_index(name, index, Some(stored)).await
    }

    /// Clients can do with an instance's own copy, but an import must not.
    async fn store_imported_index(
        &self,
        name: &IndexName,
        index: UpstreamIndex,
        before: Option<Digest>,
    ) -> Result<()> {
        self.try_to_store_index(name, index, before).await?.1
    }

    async fn supplied(&self, import: &FetchedImport) -> Result<Exchange> {
        let mut exchange = Exchange::default().closed();
        let mut bytes_left = DOCUMENT_BYTES_MAX;
        for (url, digest) in &import.documents {
            let Some(digest) = digest else {
                exchange.add(Fetch::from(url), Answer::Missing(Error::not_found(url)));
                continue;
            };
            let content = self.host.load(self.repository.metadata(), digest, bytes_left).await?;
            bytes_left -= content.len();
            let whole = self.url.join(url).map_err(Error::invalid)?;
            let head = Fetched { url: whole.into(), ..Fetched::default() };
            let content = self.host.scratch.buffer(content);
            exchange.add(Fetch::from(url), Answer::Found { head, content, etag: None });
        }
        Ok(exchange)
    }

    async fn pushed(&self, part: &RepositoryName, digest: &Digest) -> Result<Received> {
        let body = self.host.as_plugin.blob(part, digest).await?;
        let body = body.ok_or_else(|| Error::invalid(format!("push {digest} to {part} first")))?;
        let mut chunks = body.into_data_stream().map_err(|error| Error::new(503, error));
        let spool = Spool::new(&self.host.context.directory)?;
        while let Some(chunk) = chunks.try_next().await? {
            if spool.written() + chunk.len() as u64 > FILE_BYTES_MAX {
                return Err(content::too_long(FILE_BYTES_MAX));
            }
            spool.write(chunk).await?;
        }
        Ok(Received::extracted(spool, self.url.clone()))
    }
}
