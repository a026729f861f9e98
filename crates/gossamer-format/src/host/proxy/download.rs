//! Receives one file of the upstream on the plugin's disk, and verifies it.

use std::fs;
use std::io::{Read as _, Seek as _};
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures::StreamExt as _;
use gossamer_egress::{Follower, Spool};
use gossamer_sdk::RepositoryName;
use reqwest::{Method, Response, StatusCode, header};
use time::OffsetDateTime;
use url::Url;

use super::fetch::{self, is_packed, unusable};
use super::listings::NewListing;
use super::served::Pin;
use super::{Remote, oci};
use crate::host::content::{self, FILE_BYTES_MAX};
use crate::host::memory::Memory;
use crate::{Error, File, Kind, Result, archive, escape};

/// A download that ends within this time fails with a status and a reason, and not in the middle of a body.
const SLOW_AFTER: Duration = Duration::from_secs(1);
/// Enough for the licence before the first element of a document.
const EXAMINED_BYTES: u64 = 64 << 10;
const CHUNKS_AT_ONCE: usize = 32;
/// An index that names other files is mostly compressed to this part of its size.
const COMPRESSION: u64 = 6;
/// Some are compressed far more, so all but small ones count as so large that only two are read at once.
const LARGE_INDEX_BYTES: u64 = 20 << 20;
const SMALL_INDEX_BYTES_MAX: u64 = 32 << 10;

/// A file that a client gets although it is not stored. Its last byte comes once it is verified, and storing it has ended.
#[derive(Clone)]
pub(in crate::host) struct Arriving {
    pub(in crate::host) content: Follower,
    pub(in crate::host) size: Option<u64>,
    /// Where it was stored as a file of a version, once it is.
    pub(in crate::host) part: Arc<OnceLock<RepositoryName>>,
}

/// The whole body of an answer.
pub(super) struct Received {
    spool: Spool,
    part: Arc<OnceLock<RepositoryName>>,
    url: Url,
    is_packed: bool,
    pub(super) etag: Option<String>,
    pub(super) last_modified: Option<OffsetDateTime>,
}

/// A file that may be stored.
pub(super) struct Verified {
    pub(super) file: File,
    pub(super) content: Arc<fs::File>,
    pub(super) listing: Option<NewListing>,
}

impl Received {
    /// For content that the upstream at this URL has sent inside another file.
    pub(super) fn extracted(spool: Spool, url: Url) -> Self {
        Self { spool, part: Arc::default(), url, is_packed: false, etag: None, last_modified: None }
    }

    /// None if the body is not the file.
    pub(super) fn arriving(&self, size: Option<u64>) -> Option<Arriving> {
        (!self.is_packed).then(|| Arriving {
            content: self.spool.follower(),
            size,
            part: Arc::clone(&self.part),
        })
    }

    pub(super) fn size(&self) -> u64 {
        self.spool.written()
    }
}

impl Remote {
    /// The answer is 200, or 304 for this entity tag.
    pub(super) async fn open(&self, file: &File, etag: Option<&str>) -> Result<Response> {
        if oci::is_layer(file) {
            return Box::pin(self.open_layer(file)).await;
        }
        let url =
            file.url.clone().unwrap_or_else(|| escape::path(&file.name).to_string().replace("%40", "@"));
        let mut request = self.request(Method::GET, &url)?;
        if let Some(etag) = etag {
            request = request.header(header::IF_NONE_MATCH, etag);
        }
        let answer = self.send(request, !file.checksums.is_empty()).await?;
        match answer.status() {
            StatusCode::OK => Ok(answer),
            StatusCode::NOT_MODIFIED if etag.is_some() => Ok(answer),
            // An index has promised this package, so a bucket's refusal is not its way to say that it lacks it.
            StatusCode::FORBIDDEN if !file.checksums.is_empty() && file.kind != Kind::Mutable => {
                Err(Error::new(
                    502,
                    format!("the upstream refuses what its index names: {}", self.refusal(answer).await),
                ))
            }
            _ => Err(self.refusal(answer).await),
        }
    }

    pub(super) async fn download(&self, file: &File) -> Result<Received> {
        self.receive(file, self.open(file, None).await?, drop).await
    }

    /// Calls `if_slow` with what has come so far, if the rest takes long.
    pub(super) async fn receive(
        &self,
        file: &File,
        answer: Response,
        if_slow: impl FnOnce(Arriving),
    ) -> Result<Received> {
        let received = Received {
            spool: Spool::new(&self.host.context.directory)?,
            part: Arc::default(),
            url: answer.url().clone(),
            is_packed: is_packed(&answer)?,
            etag: fetch::etag(&answer),
            last_modified: fetch::last_modified(&answer),
        };
        let arriving = received.arriving(file.size.or(answer.content_length()));
        let bytes_max = file.size.filter(|_| !received.is_packed).unwrap_or(u64::MAX).min(FILE_BYTES_MAX);
        {
            let mut copying = std::pin::pin!(self.copy(answer, &received.spool, bytes_max));
            if let Ok(copied) = tokio::time::timeout(SLOW_AFTER, &mut copying).await {
                copied?;
            } else {
                if let Some(arriving) = arriving {
                    if_slow(arriving);
                }
                copying.await?;
            }
        }
        self.note_answer();
        Ok(received)
    }

    async fn copy(&self, answer: Response, spool: &Spool, bytes_max: u64) -> Result<()> {
        let mut batches = self.chunks(answer).ready_chunks(CHUNKS_AT_ONCE);
        while let Some(chunks) = batches.next().await {
            let batch = chunks.into_iter().collect::<Result<Vec<_>>>()?.concat();
            if spool.written() + batch.len() as u64 > bytes_max {
                return Err(unusable(content::too_long(bytes_max)));
            }
            spool.write(batch.into()).await?;
            self.note_answer();
        }
        Ok(())
    }

    pub(super) async fn verify(&self, file: File, received: Received) -> Result<Verified> {
        Ok(self.verify_pinned(file, received, None).await?.0)
    }

    /// The core refuses to store other content than a pin has. This also keeps it from a client that follows the download.
    /// Such clients get their last byte once the caller finishes the spool.
    pub(super) async fn verify_pinned(
        &self,
        mut file: File,
        received: Received,
        pin: Option<Pin>,
    ) -> Result<(Verified, Spool)> {
        // pypi has always followed such links.
        if file.checksums.is_empty() && self.host.storage().is_none() {
            self.require_secure(&received.url)?;
        }
        let may_be_index = file.kind == Kind::Mutable && !self.host.is_embedded();
        let _memory = Memory::for_text(if may_be_index { unpacked_size(received.size()) } else { 0 }).await;
        let algorithms = self.host.description.checksums.clone();
        let directory = self.host.context.directory.clone();
        let is_excepted = self.settings.checksum_exceptions.contains(&file.name);
        let verified = self.host.call(move |format| {
            let mut body = received.spool.file()?;
            if received.is_packed {
                body = decoded(&file, body, &directory)?;
            }
            let is_page = [".html", ".htm"].iter().any(|ending| file.name.ends_with(ending));
            if file.checksums.is_empty() && !is_page && is_web_page(&body)? {
                return Err(Error::invalid(format!("it has sent a web page for {}", file.name)));
            }
            // An upstream that is itself a proxy derives the checksum from whatever it has.
            if !is_excepted && format.is_substitute(&file, &beginning(&body, EXAMINED_BYTES)?) {
                let reason = format!("it has sent an empty file or a message for {}", file.name);
                return Err(with_advice(Error::invalid(reason)));
            }
            content::measure(&mut file, &body, &algorithms).map_err(with_advice)?;
            if let Some(pin) = &pin {
                pin.check(&file)?;
            }
            body.rewind()?;
            let listing = format.verify(&file, &mut body)?.map(NewListing::new).transpose()?;
            Ok((Verified { file, content: Arc::new(body), listing }, received.spool))
        });
        verified.await.map_err(unusable)
    }

    /// Stores the content, which is no file yet.
    pub(super) async fn push(&self, Verified { file, content, .. }: &Verified) -> Result<()> {
        content::push(&self.host.as_plugin.if_exists(), &self.fetched_part(&file.package)?, file, content)
            .await
    }
}

/// An estimate for an index.
fn unpacked_size(packed: u64) -> u64 {
    let usual = packed * COMPRESSION;
    if packed <= SMALL_INDEX_BYTES_MAX { usual } else { usual.max(LARGE_INDEX_BYTES) }
}

fn with_advice(error: Error) -> Error {
    if error.status() != 400 {
        return error;
    }
    Error::invalid(format!("{error}; if you trust the file, use `gossamer repo set --checksum-exception`"))
}

/// A body with `Content-Encoding: gzip`. Some servers say that of a file that is compressed by itself.
fn decoded(file: &File, mut body: fs::File, directory: &Path) -> Result<fs::File> {
    let is_the_file = if file.checksums.is_empty() {
        file.name.ends_with("gz")
    } else {
        content::measure(&mut file.clone(), &body, &[]).is_ok()
    };
    if is_the_file {
        return Ok(body);
    }
    let (mut plain, size) = (tempfile::tempfile_in(directory)?, body.metadata()?.len());
    body.rewind()?;
    archive::decompress(&mut body, size, &mut |unpacked| {
        let size = std::io::copy(&mut unpacked.take(FILE_BYTES_MAX + 1), &mut plain)?;
        if size > FILE_BYTES_MAX { Err(content::too_long(FILE_BYTES_MAX)) } else { Ok(()) }
    })?;
    Ok(plain)
}

/// Such as that of a proxy which wants a login.
fn is_web_page(body: &fs::File) -> Result<bool> {
    let text = crate::text::lossy(&beginning(body, 256)?).to_lowercase();
    Ok(["<!doctype html", "<html"].iter().any(|start| text.trim_start().starts_with(start)))
}

fn beginning(mut body: &fs::File, bytes_max: u64) -> Result<Vec<u8>> {
    let mut beginning = Vec::new();
    body.rewind()?;
    body.take(bytes_max).read_to_end(&mut beginning)?;
    Ok(beginning)
}
