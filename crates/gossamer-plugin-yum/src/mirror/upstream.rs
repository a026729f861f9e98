//! Servers with the same files, and requests to the best of them.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use axum::http::header::RANGE;
use axum::http::{Method, StatusCode};
use bytes::Bytes;
use gossamer_egress::{Client, SendError, Status, read};
use gossamer_sdk::Checksum;
use reqwest::Response;
use tracing::debug;
use url::Url;

use super::location::Location;
use super::sources::{self, Sources};
use super::walk::Unreadable;
use crate::properties::host;

/// Attempts per file, over all servers. Servers that fail are tried last.
pub(super) const ATTEMPTS_MAX: u32 = 6;

/// The pause before the second attempt, and the longest one; each is twice as long as the previous one.
const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(5);

/// The longest document that is kept in memory, in bytes: lists of mirrors, `repomd.xml` and its signature.
const DOCUMENT_BYTES_MAX: usize = 4 * 1024 * 1024;

const REPOMD: &str = "repodata/repomd.xml";

/// Servers that have the same files.
#[derive(Debug)]
pub(super) struct Upstream {
    client: Client,
    servers: Vec<Server>,
    /// The checksums of which `repomd.xml` must have one, if a list of mirrors states any.
    repomd: Vec<Checksum>,
}

#[derive(Debug)]
struct Server {
    base: Url,
    failures: AtomicU32,
    /// Requests in progress.
    busy: AtomicU32,
}

/// Why no server could deliver a file. Reveals only the host of a URL.
#[derive(Debug, thiserror::Error)]
pub(crate) enum FetchError {
    #[error(transparent)]
    Send(#[from] SendError),
    #[error("{host} answered {status} for {path}")]
    Status { host: String, status: Status, path: String },
    #[error("{path} of {host} does not match its checksum")]
    Checksum { host: String, path: String },
    #[error("{path} of {host} is too long")]
    TooLong { host: String, path: String },
    #[error("cannot read the list of mirrors at {host}: {error}")]
    List { host: String, error: Unreadable },
    #[error("there is no server")]
    NoServer,
}

impl Upstream {
    /// Finds the servers behind the URLs of repositories and lists of mirrors.
    pub(super) async fn find(
        client: Client,
        urls: &[Url],
        variables: &BTreeMap<String, String>,
    ) -> Result<Self, FetchError> {
        let (mut all, mut refused) = (Sources::default(), FetchError::NoServer);
        for url in urls {
            match resolve(&client, url, variables).await {
                Ok(Sources { bases, repomd }) => {
                    all.bases.extend(bases);
                    all.repomd.extend(repomd);
                }
                Err(error) => refused = error,
            }
        }
        if all.bases.is_empty() {
            return Err(refused);
        }
        let server = |base| Server { base, failures: AtomicU32::new(0), busy: AtomicU32::new(0) };
        Ok(Self { client, servers: all.bases.into_iter().map(server).collect(), repomd: all.repomd })
    }

    /// `repomd.xml` with a checksum from the list of mirrors, and the signature from the same server.
    pub(super) async fn repomd(&self) -> Result<(Bytes, Option<Bytes>), FetchError> {
        let (document, signature) = (&Location::known(REPOMD), &Location::known("repodata/repomd.xml.asc"));
        self.retrying(|index| async move {
            let content = read(self.ask(index, document, 0).await?, DOCUMENT_BYTES_MAX).await?;
            if !self.repomd.is_empty() && !self.repomd.iter().any(|checksum| checksum.is_of(&content)) {
                return Err(FetchError::Checksum {
                    host: self.host(index, document),
                    path: REPOMD.to_owned(),
                });
            }
            Ok((content, self.document(index, signature).await?))
        })
        .await
    }

    /// A small file that the upstream need not have.
    pub(super) async fn optional(&self, path: &str) -> Result<Option<Bytes>, FetchError> {
        let location = &Location::known(path);
        self.retrying(|index| self.document(index, location)).await
    }

    pub(super) async fn has(&self, location: &Location) -> Result<bool, FetchError> {
        self.retrying(
            |index| async move { Ok(unless_missing(self.ask(index, location, 0).await)?.is_some()) },
        )
        .await
    }

    /// The page of the repository's directory, if the server has one of a usual size.
    pub(super) async fn page(&self) -> Option<Bytes> {
        self.document(self.best(), &Location::known("")).await.ok()?
    }

    async fn document(&self, index: usize, location: &Location) -> Result<Option<Bytes>, FetchError> {
        let Some(answer) = unless_missing(self.ask(index, location, 0).await)? else { return Ok(None) };
        Ok(Some(read(answer, DOCUMENT_BYTES_MAX).await?))
    }

    async fn retrying<T, F: Future<Output = Result<T, FetchError>>>(
        &self,
        ask: impl Fn(usize) -> F,
    ) -> Result<T, FetchError> {
        let mut attempt = 0;
        loop {
            let index = self.best();
            match ask(index).await {
                Err(error) if attempt + 1 < ATTEMPTS_MAX => self.failed(index, &error),
                ended => return ended,
            }
            tokio::time::sleep(pause(attempt)).await;
            attempt += 1;
        }
    }

    /// The server with the fewest failures and the least load.
    pub(super) fn best(&self) -> usize {
        let rank =
            |server: &Server| (server.failures.load(Ordering::Relaxed), server.busy.load(Ordering::Relaxed));
        self.servers.iter().enumerate().min_by_key(|(_, server)| rank(server)).map_or(0, |(index, _)| index)
    }

    pub(super) async fn ask(
        &self,
        index: usize,
        location: &Location,
        from: u64,
    ) -> Result<Response, FetchError> {
        let base = &self.servers.get(index).ok_or(FetchError::NoServer)?.base;
        match (get(&self.client, base, location, from).await, location.unescaped()) {
            (Err(FetchError::Status { .. }), Some(unescaped)) => {
                get(&self.client, base, &unescaped, from).await
            }
            (answer, _) => answer,
        }
    }

    pub(super) fn failed(&self, index: usize, error: &FetchError) {
        debug!(%error, "A mirror failed, trying the next one");
        if let Some(server) = self.servers.get(index) {
            server.failures.fetch_add(1, Ordering::Relaxed);
        }
    }

    pub(super) fn busy(&self, index: usize, is_busy: bool) {
        let Some(server) = self.servers.get(index) else { return };
        if is_busy {
            server.busy.fetch_add(1, Ordering::Relaxed);
        } else {
            server.busy.fetch_sub(1, Ordering::Relaxed);
        }
    }

    pub(super) fn host(&self, index: usize, location: &Location) -> String {
        self.servers.get(index).map(|server| host(&location.url(&server.base)).to_owned()).unwrap_or_default()
    }
}

/// A repository may have a query and a list any name, so the look of a URL only tells what to try first.
async fn resolve(
    client: &Client,
    url: &Url,
    variables: &BTreeMap<String, String>,
) -> Result<Sources, FetchError> {
    let (base, repomd) = (sources::base(url.clone()), Location::known(REPOMD));
    let as_repository = Sources { bases: vec![base.clone()], repomd: Vec::new() };
    let looks_like_list = sources::is_list(url);
    if !looks_like_list && !matches!(get(client, &base, &repomd, 0).await, Err(FetchError::Status { .. })) {
        return Ok(as_repository);
    }
    let error = match list(client, url, variables).await {
        Ok(sources) => return Ok(sources),
        Err(error) => error,
    };
    let is_repository = !looks_like_list && !error.to_string().contains("--var")
        || get(client, &base, &repomd, 0).await.is_ok();
    if is_repository { Ok(as_repository) } else { Err(error) }
}

async fn list(
    client: &Client,
    url: &Url,
    variables: &BTreeMap<String, String>,
) -> Result<Sources, FetchError> {
    let (answer, host) = (client.get(url).await?, host(url).to_owned());
    if !answer.status().is_success() {
        return Err(FetchError::Status { host, status: Status::of(&answer), path: url.path().to_owned() });
    }
    sources::parse(&read(answer, DOCUMENT_BYTES_MAX).await?, variables)
        .map_err(|error| FetchError::List { host, error })
}

async fn get(client: &Client, base: &Url, location: &Location, from: u64) -> Result<Response, FetchError> {
    let url = location.url(base);
    let mut request = client.request(Method::GET, &url).map_err(SendError::from)?;
    if from > 0 {
        request = request.header(RANGE, format!("bytes={from}-"));
    }
    let answer = client.send(request).await?;
    match answer.status() {
        StatusCode::OK => Ok(answer),
        StatusCode::PARTIAL_CONTENT if from > 0 => Ok(answer),
        _ => Err(FetchError::Status {
            host: host(&url).to_owned(),
            status: Status::of(&answer),
            path: location.href().to_owned(),
        }),
    }
}

/// Buckets answer 403 for what they do not have, and some servers refuse hidden names with another status. But a
/// file that asks for a login which this repository may not use is there.
fn unless_missing(answer: Result<Response, FetchError>) -> Result<Option<Response>, FetchError> {
    match answer {
        Err(FetchError::Status { status, .. })
            if status.code().is_client_error()
                && ![408, 429].contains(&status.code().as_u16())
                && !(status.code().as_u16() == 401 && status.withheld().is_some()) =>
        {
            Ok(None)
        }
        answer => answer.map(Some),
    }
}

pub(super) fn pause(attempt: u32) -> Duration {
    gossamer_sdk::backoff(PAUSE_MIN, PAUSE_MAX, attempt)
}
