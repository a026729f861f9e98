//! Downloads that continue where they broke off.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use futures::stream::{BoxStream, StreamExt as _, TryStreamExt as _};
use gossamer_egress::{Client, Fetch};
use gossamer_oci::{Digest, RepositoryName};
use object_store::ObjectStore;
use reqwest::header::{AUTHORIZATION, CONTENT_RANGE, ETAG, HeaderMap, IF_RANGE, LAST_MODIFIED, RANGE};
use reqwest::{Method, Response, StatusCode};
use tokio::fs::File;
use tokio::io::{AsyncSeekExt as _, AsyncWriteExt as _};
use tokio_util::io::ReaderStream;
use url::Url;

use crate::credentials::Credentials;
use crate::git::Export;
use crate::go::Build;
use crate::registry::Registry;
use crate::{Cause, Error, objects};

/// The largest artifact. Plugins with a Python interpreter and models have some hundred MiB.
const BYTES_MAX: u64 = 4 << 30;

/// Attempts at an object of a bucket, whose connection may always break after a while.
const ATTEMPTS_MAX: u32 = 100;

/// The same over HTTP, where each attempt repeats and continues by itself. Another helps if the content has changed.
const FETCHES_MAX: u32 = 3;

/// Told the bytes that are there, and the total if it is known.
pub(crate) type Watch<'a> = &'a dyn Fn(u64, Option<u64>);

/// Something that can be downloaded.
#[derive(Debug)]
pub(crate) enum Remote {
    Http { http: Box<Client>, url: Url, credentials: Option<Credentials> },
    File(PathBuf),
    Object { store: Arc<dyn ObjectStore>, path: String, place: String },
    Blob { registry: Arc<Registry>, repository: RepositoryName, digest: Digest },
    Git(Export),
    Go(Box<Build>),
}

/// Content from `offset` on.
pub(crate) struct Reply {
    pub(crate) offset: u64,
    pub(crate) total: Option<u64>,
    /// Tells whether a later request would continue the same content.
    pub(crate) validator: Option<String>,
    pub(crate) body: BoxStream<'static, Result<Bytes, Cause>>,
}

/// A file that is being written.
struct Partial {
    file: File,
    length: u64,
    validator: Option<String>,
}

// === impl Remote ===

impl Remote {
    /// Downloads into the file `to`, and returns what a name such as a branch meant.
    ///
    /// If `is_pinned`, the caller knows the digest, and the file may have the beginning already.
    pub(crate) async fn download(
        self,
        to: &Path,
        is_pinned: bool,
        watch: Watch<'_>,
    ) -> Result<Option<String>, Error> {
        if let Self::Git(export) = self {
            return export.run(to).await.map(Some);
        }
        if let Self::Go(build) = self {
            watch(0, None);
            return Ok(Some(build.run(to).await?.to_string()));
        }
        let mut partial = Partial::open(to, is_pinned).await.map_err(Error::files("write", to))?;
        let is_fetched = matches!(self, Self::Http { .. } | Self::Blob { .. });
        let how = if is_pinned { Fetch::PATIENT.verified() } else { Fetch::PATIENT };
        let (mut retries, mut attempts) = (how.retries(), 0);
        loop {
            let before = partial.length;
            let result = self.attempt(&mut partial, to, how, watch).await;
            attempts += 1;
            let has_progressed = partial.length != before;
            if has_progressed {
                retries.reset();
            }
            let is_worth_it =
                if is_fetched { has_progressed && attempts < FETCHES_MAX } else { attempts < ATTEMPTS_MAX };
            match result {
                Err(Error::Download { .. }) if is_worth_it && retries.wait().await => {}
                result => return result.map(|()| None),
            }
            if !is_pinned && partial.validator.is_none() {
                partial.cut(0).await.map_err(Error::files("write", to))?;
            }
        }
    }

    async fn attempt(
        &self,
        partial: &mut Partial,
        to: &Path,
        how: Fetch,
        watch: Watch<'_>,
    ) -> Result<(), Error> {
        let place = self.place();
        let Reply { offset, total, validator, mut body } =
            self.open(partial.length, partial.validator.as_deref(), how).await?;
        if offset != partial.length {
            partial.cut(offset).await.map_err(Error::files("write", to))?;
        }
        partial.validator = validator;
        while let Some(piece) = body.next().await {
            let piece = piece.map_err(Error::download(&place))?;
            partial.file.write_all(&piece).await.map_err(Error::files("write", to))?;
            partial.length += piece.len() as u64;
            if partial.length > BYTES_MAX {
                return Err(Error::unsuitable(&place, format!("it has more than {} GiB", BYTES_MAX >> 30)));
            }
            watch(partial.length, total);
        }
        partial.file.flush().await.map_err(Error::files("write", to))?;
        if total.is_some_and(|total| partial.length < total) {
            return Err(Error::download(&place)("the answer ended early"));
        }
        Ok(())
    }

    async fn open(&self, from: u64, validator: Option<&str>, how: Fetch) -> Result<Reply, Error> {
        match self {
            Self::Http { http, url, credentials } => {
                let place = self.place();
                let ask = async |from: u64| {
                    let request = http.request(Method::GET, url);
                    let mut request = request.map_err(|error| Error::unsuitable(&place, error))?;
                    if let Some(credentials) = credentials {
                        request = request.header(AUTHORIZATION, credentials.header());
                    }
                    http.fetch(range(request, from, validator), how).await.map_err(Error::unsent(&place))
                };
                let mut response = ask(from).await?;
                // The content has become shorter, or it has changed and the server ignores `If-Range`.
                let is_other = validator.is_some() && validator_of(&response).as_deref() != validator;
                if response.status() == StatusCode::RANGE_NOT_SATISFIABLE
                    || (is_other && response.status() == StatusCode::PARTIAL_CONTENT)
                {
                    response = ask(0).await?;
                }
                reply(response, from, &place)
            }
            Self::File(path) => {
                let file = File::open(path).await.map_err(Error::files("open", path))?;
                let total = file.metadata().await.map_err(Error::files("read", path))?.len();
                let body = ReaderStream::with_capacity(file, 256 << 10).map_err(Cause::from).boxed();
                Ok(Reply { offset: 0, total: Some(total), validator: None, body })
            }
            Self::Object { store, path, place } => objects::read(store.as_ref(), path, (from, validator))
                .await
                .map_err(|error| objects::failure(error, place)),
            Self::Blob { registry, repository, digest } => registry.blob(repository, digest, from).await,
            Self::Git(export) => Err(Error::unsuitable(&export.place, "git has no single answer")),
            Self::Go(build) => Err(Error::unsuitable(&build.place, "go has no single answer")),
        }
    }

    /// For messages.
    fn place(&self) -> String {
        match self {
            Self::Http { url, .. } => url.to_string(),
            Self::File(path) => path.display().to_string(),
            Self::Object { place, .. } | Self::Git(Export { place, .. }) => place.clone(),
            Self::Go(build) => build.place.clone(),
            Self::Blob { repository, digest, .. } => format!("{repository}@{digest}"),
        }
    }
}

/// Asks for the rest of a content, unless that is another one by now.
pub(crate) fn range(
    request: reqwest::RequestBuilder,
    from: u64,
    validator: Option<&str>,
) -> reqwest::RequestBuilder {
    if from == 0 {
        return request;
    }
    let request = request.header(RANGE, format!("bytes={from}-"));
    match validator {
        Some(validator) => request.header(IF_RANGE, validator),
        None => request,
    }
}

/// Checks the status of a response to such a request.
pub(crate) fn reply(response: Response, from: u64, place: &str) -> Result<Reply, Error> {
    let status = response.status();
    let offset = match status {
        StatusCode::OK => 0,
        StatusCode::PARTIAL_CONTENT => begin(response.headers()).unwrap_or(from),
        StatusCode::NOT_FOUND | StatusCode::GONE => return Err(Error::Missing(place.to_owned())),
        status if status.is_server_error() => {
            return Err(Error::download(place)(format!("the answer was {status}")));
        }
        status => return Err(Error::Refused { place: place.to_owned(), status: status.as_u16() }),
    };
    let total = response.content_length().map(|length| offset + length);
    let validator = validator_of(&response);
    let body = response.bytes_stream().map_err(|error| Cause::from(error.without_url())).boxed();
    Ok(Reply { offset, total, validator, body })
}

fn validator_of(response: &Response) -> Option<String> {
    let text = |name| response.headers().get(name)?.to_str().ok().map(str::to_owned);
    // A weak tag does not promise the same bytes.
    text(ETAG).filter(|tag| !tag.starts_with("W/")).or_else(|| text(LAST_MODIFIED))
}

/// The first byte of `bytes 100-199/200`.
fn begin(headers: &HeaderMap) -> Option<u64> {
    let range = headers.get(CONTENT_RANGE)?.to_str().ok()?;
    range.strip_prefix("bytes ")?.split('-').next()?.parse().ok()
}

// === impl Partial ===

impl Partial {
    async fn open(path: &Path, keep: bool) -> std::io::Result<Self> {
        let mut file = File::options().create(true).write(true).truncate(!keep).open(path).await?;
        let length = file.seek(std::io::SeekFrom::End(0)).await?;
        Ok(Self { file, length, validator: None })
    }

    async fn cut(&mut self, length: u64) -> std::io::Result<()> {
        self.file.set_len(length).await?;
        self.file.seek(std::io::SeekFrom::Start(length)).await?;
        self.length = length;
        Ok(())
    }
}
