//! Reads documents and files from a server or a directory.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, Read as _, Seek as _, Write as _};
use std::path::{Path, PathBuf};
use std::rc::Rc;

use anyhow::{Context as _, ensure};
use gossamer_egress::{RemoteRegistry, SendError};
use gossamer_format::Fetch;
use gossamer_oci::{Algorithm, Digest, Hasher};
use gossamer_sdk::Checksum;
use reqwest::header::{ACCEPT, LAST_MODIFIED};
use reqwest::{Method, Response, StatusCode, Url};
use serde::de::DeserializeOwned;
use time::OffsetDateTime;
use time::format_description::well_known::{Iso8601, Rfc2822, Rfc3339};

use super::inventory::Asset;
use super::plan::Repository;
use crate::cli::Import;
use crate::command::import::copy::succeeded;

const DOCUMENT_BYTES_MAX: usize = 256 << 20;
const CHUNK_BYTES: u64 = 256 << 10;
const RECENT_MAX: usize = 16;

pub(super) struct Source {
    /// With a last slash.
    pub(super) base: Url,
    /// None for a directory.
    server: Option<Rc<RemoteRegistry>>,
    pub(super) credentials_file: Option<PathBuf>,
}

pub(super) struct Document {
    /// After all redirects.
    pub(super) url: Url,
    pub(super) content: Vec<u8>,
}

/// A verified file on the disk, at its beginning.
pub(super) struct Download {
    pub(super) file: File,
    pub(super) size: u64,
    pub(super) digest: Digest,
    pub(super) published: Option<OffsetDateTime>,
}

/// The last few indexes, since the files of a package mostly follow each other.
pub(super) struct Recent<T>(RefCell<VecDeque<(String, Rc<T>)>>);

impl Source {
    pub(super) fn open(options: &Import) -> anyhow::Result<Self> {
        let credentials_file = options.credentials_file.clone();
        let path = Path::new(&options.source);
        if path.is_dir() || options.source.starts_with(['/', '.']) {
            ensure!(options.into.is_some(), "a directory needs --from npm, maven or pypi, and --into");
            let whole = path.canonicalize().with_context(|| format!("cannot read {}", path.display()))?;
            let base = Url::from_directory_path(whole).ok().context("the directory has no absolute path")?;
            return Ok(Self { base, server: None, credentials_file });
        }
        let server = crate::command::import::source(options)?;
        Ok(Self { base: server.base().clone(), server: Some(Rc::new(server)), credentials_file })
    }

    pub(super) fn is_directory(&self) -> bool {
        self.server.is_none()
    }

    pub(super) fn server(&self) -> anyhow::Result<&Rc<RemoteRegistry>> {
        self.server.as_ref().context("the source is a directory")
    }

    pub(super) fn url(&self, reference: &str) -> anyhow::Result<Url> {
        self.base.join(reference).with_context(|| format!("{reference:?} is no URL"))
    }

    pub(super) fn path(&self, reference: &str) -> anyhow::Result<PathBuf> {
        self.url(reference)?.to_file_path().ok().with_context(|| format!("{reference:?} is no path"))
    }

    pub(super) async fn get(&self, reference: &str, accept: &'static str) -> anyhow::Result<Response> {
        let url = self.url(reference)?;
        Ok(self
            .server()?
            .fetch(Method::GET, url.as_str(), move |request| request.header(ACCEPT, accept))
            .await?)
    }

    /// None if it does not exist.
    pub(super) async fn find(
        &self,
        reference: &str,
        accept: &'static str,
    ) -> anyhow::Result<Option<Document>> {
        if self.is_directory() {
            return match std::fs::read(self.path(reference)?) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
                content => Ok(Some(Document { url: self.url(reference)?, content: content? })),
            };
        }
        let answer = self.get(reference, accept).await?;
        if answer.status() == StatusCode::NOT_FOUND { Ok(None) } else { Document::of(answer).await.map(Some) }
    }

    pub(super) async fn find_json<T: DeserializeOwned>(&self, reference: &str) -> anyhow::Result<Option<T>> {
        self.find(reference, "application/json").await?.map(|document| document.parse()).transpose()
    }

    pub(super) async fn json<T: DeserializeOwned>(&self, reference: &str) -> anyhow::Result<T> {
        Document::of(self.get(reference, "application/json").await?).await?.parse()
    }

    /// None also if the source refuses it or sends something else, as one does that lacks the call.
    pub(super) async fn try_json<T: DeserializeOwned>(&self, reference: &str) -> anyhow::Result<Option<T>> {
        let answer = self.get(reference, "application/json").await?;
        if matches!(answer.status().as_u16(), 400..=406 | 410 | 501) {
            return Ok(None);
        }
        Ok(Document::of(answer).await?.parse().ok())
    }

    /// Of a repository. None if the login may not read them, and null if the source has no such call.
    pub(super) async fn settings(&self, reference: &str) -> anyhow::Result<Option<serde_json::Value>> {
        let answer = self.get(reference, "application/json").await?;
        match answer.status().as_u16() {
            401 | 403 => Ok(None),
            400..=406 | 410 | 501 => Ok(Some(serde_json::Value::Null)),
            _ => Ok(Some(Document::of(answer).await?.parse().unwrap_or_default())),
        }
    }

    /// A document of a repository's index. None if it does not exist.
    ///
    /// Behind a proxy, the links in its documents often name another host, which must not get the login.
    pub(super) async fn document(
        &self,
        repository: &Repository,
        fetch: &Fetch,
    ) -> anyhow::Result<Option<Document>> {
        let linked = self.url(&repository.index)?.join(&below(&fetch.url))?;
        let mut url = self.base.clone();
        url.set_path(linked.path());
        url.set_query(linked.query());
        let accept = fetch.accept.clone().unwrap_or_else(|| "*/*".to_owned());
        let answer =
            self.server()?.fetch(Method::GET, url.as_str(), move |request| request.header(ACCEPT, &accept));
        Document::for_parser(answer.await?, fetch).await
    }

    /// All that the source states for a file.
    pub(super) async fn checksums(&self, asset: &Asset) -> anyhow::Result<Vec<Checksum>> {
        let mut all: Vec<_> = asset
            .checksums
            .iter()
            .filter_map(|(algorithm, hex)| Checksum::new(algorithm, hex).ok())
            .collect();
        if let Some(algorithm) = &asset.checksum_file {
            let found = self.find(&format!("{}.{algorithm}", asset.url), "*/*").await?;
            let text =
                gossamer_disk::text::read_from(found.map(|it| it.content).unwrap_or_default().as_slice())?;
            let stated = text.split_whitespace().find_map(|word| Checksum::new(algorithm, word).ok());
            all.push(stated.with_context(|| format!("its file .{algorithm} has no checksum"))?);
        }
        Ok(all)
    }

    pub(super) async fn download(&self, asset: &Asset, checksums: &[Checksum]) -> anyhow::Result<Download> {
        let (file, modified) = if self.is_directory() {
            let file = File::open(self.path(&asset.url)?)?;
            let modified = file.metadata()?.modified().ok().map(Into::into);
            (file, modified)
        } else {
            spool(succeeded(self.get(&asset.url, "*/*").await?).await?).await?
        };
        let expected = checksums.iter().max_by_key(|checksum| checksum.strength()).cloned();
        let published = asset.published.or(modified);
        tokio::task::spawn_blocking(move || verify(file, expected.as_ref(), published)).await?
    }
}

impl Document {
    pub(super) async fn of(answer: Response) -> anyhow::Result<Self> {
        let url = answer.url().clone();
        let advice =
            if matches!(answer.status().as_u16(), 401 | 403) { " (check --credentials-file)" } else { "" };
        let answer =
            succeeded(answer).await.with_context(|| format!("cannot read {}{advice}", url.path()))?;
        Ok(Self { url, content: gossamer_egress::read(answer, DOCUMENT_BYTES_MAX).await?.into() })
    }

    /// As the parser of a format has asked for it. None if it does not exist.
    pub(super) async fn for_parser(answer: Response, fetch: &Fetch) -> anyhow::Result<Option<Self>> {
        let status = answer.status().as_u16();
        if matches!(status, 404 | 410) || (fetch.optional && matches!(status, 400..=405)) {
            return Ok(None);
        }
        let mut document = Self::of(answer).await?;
        if fetch.yaml {
            // The parser then refuses it, as it does any other document that it cannot read.
            document.content = gossamer_format::yaml::to_json(&document.content).unwrap_or_default();
        }
        Ok(Some(document))
    }

    pub(super) fn parse<T: DeserializeOwned>(&self) -> anyhow::Result<T> {
        serde_json::from_str(&gossamer_disk::text::lossy(&self.content))
            .with_context(|| format!("the source's {} is not the expected JSON", self.url.path()))
    }
}

impl<T> Recent<T> {
    pub(super) fn new() -> Self {
        Self(RefCell::default())
    }

    pub(super) async fn get(
        &self,
        key: &str,
        read: impl Future<Output = anyhow::Result<T>>,
    ) -> anyhow::Result<Rc<T>> {
        let known = self.0.borrow().iter().find(|(other, _)| other == key).map(|(_, value)| Rc::clone(value));
        if let Some(known) = known {
            return Ok(known);
        }
        let value = Rc::new(read.await?);
        let mut all = self.0.borrow_mut();
        all.retain(|(other, _)| other != key);
        all.push_front((key.to_owned(), Rc::clone(&value)));
        all.truncate(RECENT_MAX);
        Ok(value)
    }
}

/// What a parser asks for, as a reference that a colon in its first segment does not turn into a scheme.
pub(super) fn below(url: &str) -> String {
    if url.starts_with("https://") || url.starts_with("http://") {
        url.to_owned()
    } else {
        format!("./{url}")
    }
}

/// Java servers have written the offset with and without a colon.
pub(super) fn time_of(text: &str) -> Option<OffsetDateTime> {
    let with_colon =
        text.split_at_checked(text.len().saturating_sub(2)).map(|(start, end)| format!("{start}:{end}"));
    let parsed = OffsetDateTime::parse(text, &Iso8601::DEFAULT).ok();
    parsed.or_else(|| OffsetDateTime::parse(&with_colon?, &Rfc3339).ok())
}

async fn spool(mut answer: Response) -> anyhow::Result<(File, Option<OffsetDateTime>)> {
    let url = answer.url().clone();
    let modified = answer
        .headers()
        .get(LAST_MODIFIED)
        .and_then(|value| OffsetDateTime::parse(value.to_str().ok()?, &Rfc2822).ok());
    let mut file = tempfile::tempfile().context("cannot create a temporary file")?;
    while let Some(chunk) = answer.chunk().await.map_err(|error| SendError::lost(&url, &error))? {
        file.write_all(&chunk).context("cannot write a temporary file: see TMPDIR")?;
    }
    Ok((file, modified))
}

fn verify(
    mut file: File,
    expected: Option<&Checksum>,
    published: Option<OffsetDateTime>,
) -> anyhow::Result<Download> {
    let mut verifier = expected.map(Checksum::verifier);
    let mut hasher = Hasher::new(Algorithm::Sha256);
    let mut chunk = Vec::new();
    file.rewind()?;
    while (&file).take(CHUNK_BYTES).read_to_end(&mut chunk)? > 0 {
        hasher.update(&chunk);
        verifier.iter_mut().for_each(|verifier| verifier.update(&chunk));
        chunk.clear();
    }
    ensure!(
        verifier.is_none_or(|verifier| verifier.matches()),
        "it does not match the checksum that the source states"
    );
    let size = file.stream_position()?;
    file.rewind()?;
    Ok(Download { file, size, digest: hasher.finish(), published })
}
