//! Servers with the same files, and requests to the best of them.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use axum::http::header::RANGE;
use axum::http::{Method, StatusCode};
use bytes::Bytes;
use gossamer_egress::{Client, Fetch, SendError, Status, read};
use gossamer_sdk::{Checksum, Digest};
use reqwest::Response;
use tracing::debug;
use url::Url;

use super::attempts::{Attempts, SERVERS_MAX};
use super::location::Location;
use super::sources::{self, Sources};
use super::walk::Unreadable;
use crate::properties::host;

/// The longest document that is kept in memory, in bytes: lists of mirrors, `repomd.xml` and its signature.
const DOCUMENT_BYTES_MAX: usize = 4 * 1024 * 1024;

/// Two versions of a file are told apart by so much of their beginning. Only compressed images are longer.
const COMPARED_BYTES_MAX: usize = 1 << 20;

const REPOMD: &str = "repodata/repomd.xml";

/// Servers that have the same files.
#[derive(Debug)]
pub(super) struct Upstream {
    client: Client,
    servers: Vec<Server>,
    /// The checksums of which `repomd.xml` must have one, if a list of mirrors states any.
    repomd: Vec<Checksum>,
    /// By path: which server was asked first, and what it had.
    seen: Mutex<BTreeMap<String, (usize, Version)>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Version {
    Absent,
    /// Some servers answer every path with a page, and never with the same one.
    Page,
    Content(Digest),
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
    #[error("{path} of {host} is cut off")]
    TooShort { host: String, path: String },
    #[error("cannot read the list of mirrors at {host}: {error}")]
    List { host: String, error: Unreadable },
    /// One server lacks the file, and one that may have it is down.
    #[error("{0}, and {1}")]
    Undecided(Box<Self>, Box<Self>),
    #[error("there is no server")]
    NoServer,
}

impl FetchError {
    /// Whether the server works, but does not have this file as it should.
    pub(super) fn is_about_file(&self) -> bool {
        match self {
            Self::Status { status, .. } => is_refusal(status.code()),
            Self::Checksum { .. } | Self::TooLong { .. } | Self::TooShort { .. } => true,
            Self::Send(_) | Self::List { .. } | Self::Undecided(..) | Self::NoServer => false,
        }
    }
}

impl Version {
    fn of(content: Option<&[u8]>) -> Self {
        let Some(content) = content else { return Self::Absent };
        let begins_with = |start: &str| {
            content
                .trim_ascii_start()
                .get(..start.len())
                .is_some_and(|found| found.eq_ignore_ascii_case(start.as_bytes()))
        };
        if begins_with("<!doctype html") || begins_with("<html") {
            return Self::Page;
        }
        Self::Content(Digest::sha256(content.get(..COMPARED_BYTES_MAX).unwrap_or(content)))
    }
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
            let is_last_hope = all.bases.is_empty() && Some(url) == urls.last();
            let how = if is_last_hope { Fetch::PATIENT } else { Fetch::BRIEF };
            match resolve(&client, url, variables, how).await {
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
        Ok(Self {
            client,
            servers: all.bases.into_iter().map(server).collect(),
            repomd: all.repomd,
            seen: Mutex::default(),
        })
    }

    /// `repomd.xml` with a checksum from the list of mirrors, and the signature from the same server.
    pub(super) async fn repomd(&self) -> Result<(Bytes, Option<Bytes>), FetchError> {
        let document = &Location::known(REPOMD);
        self.in_turn(|index, how| async move {
            self.seen().clear(); // what a server has sent that then failed
            let content = read(self.ask(index, document, 0, how).await?, DOCUMENT_BYTES_MAX).await?;
            self.note(index, REPOMD, Version::of(Some(&content)));
            if !self.repomd.is_empty() && !self.repomd.iter().any(|checksum| checksum.is_of(&content)) {
                return Err(FetchError::Checksum {
                    host: self.host(index, document),
                    path: REPOMD.to_owned(),
                });
            }
            Ok((content, self.document(index, "repodata/repomd.xml.asc", how).await?))
        })
        .await
    }

    /// Looks for a file on several servers, so that it counts as there if one has it. Fails if only one that is down may.
    pub(super) async fn locate(&self, path: &str) -> Result<(), FetchError> {
        let mut outcome = Ok(());
        if self.servers.len() == 1 {
            return outcome;
        }
        for index in self.ranked().into_iter().take(SERVERS_MAX) {
            match self.version(index, path, Fetch::BRIEF).await {
                Ok(version @ Version::Content(_)) => {
                    self.note(index, path, version);
                    return Ok(());
                }
                Ok(Version::Absent | Version::Page) => {}
                Err(error) => {
                    self.failed(index, &error);
                    outcome = Err(error);
                }
            }
        }
        outcome
    }

    /// The server at which a file was seen.
    fn holder(&self, path: &str) -> Option<usize> {
        self.seen()
            .get(path)
            .filter(|(_, version)| matches!(version, Version::Content(_)))
            .map(|(index, _)| *index)
    }

    /// Stops watching `repomd.xml` and its signature, if all other files are as an `earlier` pass saw them: the upstream
    /// then had those together with this `repomd.xml`.
    pub(super) fn accept_repomd(&self, earlier: &Self) {
        let mut others = self.seen().clone();
        others.retain(|path, _| !matches!(path.strip_prefix(REPOMD), Some("" | ".asc")));
        let before =
            |path| earlier.seen().get::<String>(path).map_or(Version::Absent, |(_, version)| *version);
        if others.iter().all(|(path, (_, version))| before(path) == *version) {
            *self.seen() = others;
        }
    }

    /// A small file that the upstream need not have.
    pub(super) async fn optional(&self, path: &str) -> Result<Option<Bytes>, FetchError> {
        if let Some(index) = self.holder(path)
            && let Ok(content) = self.document(index, path, Fetch::BRIEF).await
        {
            return Ok(content);
        }
        self.in_turn(|index, how| self.document(index, path, how)).await
    }

    pub(super) async fn has(&self, path: &str) -> Result<bool, FetchError> {
        if self.holder(path).is_some() {
            return Ok(true);
        }
        self.in_turn(|index, how| async move {
            let version = self.version(index, path, how).await?;
            let is_there = version != Version::Absent;
            self.note(index, path, version);
            Ok(is_there)
        })
        .await
    }

    /// The status for a file that this sync has not got, unless the server answers the same for what it does not have.
    pub(super) async fn refusal(&self, path: &str) -> Result<Option<StatusCode>, FetchError> {
        self.in_turn(|index, how| async move {
            let status = |path: String| async move {
                match self.ask(index, &Location::known(&path), 0, how).await {
                    Ok(answer) => Ok(answer.status()),
                    Err(FetchError::Status { status, .. }) if is_refusal(status.code()) => Ok(status.code()),
                    Err(error) => Err(error),
                }
            };
            Ok(match status(path.to_owned()).await? {
                StatusCode::NOT_FOUND | StatusCode::GONE => None,
                other => (other != status(format!("{path}.absent")).await?).then_some(other),
            })
        })
        .await
    }

    /// The page of the repository's directory, if the server has one of a usual size.
    pub(super) async fn page(&self) -> Option<Bytes> {
        let answer = self.ask(*self.ranked().first()?, &Location::known(""), 0, Fetch::BRIEF).await.ok()?;
        read(answer, DOCUMENT_BYTES_MAX).await.ok()
    }

    /// The first of the files that were looked at which its server no longer has like that. Checksums tie all other files
    /// to these.
    pub(super) async fn changed(&self, how: Fetch) -> Result<Option<String>, FetchError> {
        let seen = self.seen().clone();
        for (path, (index, version)) in seen {
            let present = match self.version(index, &path, Fetch::BRIEF).await {
                Ok(present) => present,
                Err(_) if self.servers.len() == 1 => self.version(index, &path, how).await?,
                Err(_) => self.in_turn(|index, how| self.version(index, &path, how)).await?,
            };
            if present != version {
                return Ok(Some(path));
            }
        }
        Ok(None)
    }

    async fn version(&self, index: usize, path: &str, how: Fetch) -> Result<Version, FetchError> {
        let answer = unless_missing(self.ask(index, &Location::known(path), 0, how).await)?;
        let Some(mut answer) = answer else { return Ok(Version::Absent) };
        let mut content = Vec::new();
        while content.len() < COMPARED_BYTES_MAX
            && let Some(piece) =
                answer.chunk().await.map_err(|error| SendError::lost(answer.url(), &error))?
        {
            content.extend_from_slice(&piece);
        }
        Ok(Version::of(Some(&content)))
    }

    async fn document(&self, index: usize, path: &str, how: Fetch) -> Result<Option<Bytes>, FetchError> {
        let content = match unless_missing(self.ask(index, &Location::known(path), 0, how).await)? {
            Some(answer) => Some(read(answer, DOCUMENT_BYTES_MAX).await?),
            None => None,
        };
        self.note(index, path, Version::of(content.as_deref()));
        Ok(content)
    }

    fn note(&self, index: usize, path: &str, version: Version) {
        self.seen().entry(path.to_owned()).or_insert((index, version));
    }

    fn seen(&self) -> MutexGuard<'_, BTreeMap<String, (usize, Version)>> {
        self.seen.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn in_turn<T, F: Future<Output = Result<T, FetchError>>>(
        &self,
        ask: impl Fn(usize, Fetch) -> F,
    ) -> Result<T, FetchError> {
        let mut attempts = Attempts::default();
        let mut last = FetchError::NoServer;
        while let Some((index, how)) = attempts.next(&self.ranked()) {
            last = match ask(index, how).await {
                Ok(value) => return Ok(value),
                Err(error) => error,
            };
            self.failed(index, &last);
            if !last.is_about_file() {
                attempts.may_pass(index);
            }
        }
        Err(last)
    }

    /// The servers, from the one with the fewest failures and the least load.
    pub(super) fn ranked(&self) -> Vec<usize> {
        let rank =
            |server: &Server| (server.failures.load(Ordering::Relaxed), server.busy.load(Ordering::Relaxed));
        let mut ranked: Vec<_> = (0..self.servers.len()).collect();
        ranked.sort_by_cached_key(|index| self.servers.get(*index).map(rank));
        ranked
    }

    pub(super) async fn ask(
        &self,
        index: usize,
        location: &Location,
        from: u64,
        how: Fetch,
    ) -> Result<Response, FetchError> {
        let base = &self.servers.get(index).ok_or(FetchError::NoServer)?.base;
        match (get(&self.client, base, location, from, how).await, location.unescaped()) {
            (Err(error), Some(unescaped)) if error.is_about_file() => {
                get(&self.client, base, &unescaped, from, how).await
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
    how: Fetch,
) -> Result<Sources, FetchError> {
    let (base, repomd) = (sources::base(url.clone()), Location::known(REPOMD));
    let as_repository = Sources { bases: vec![base.clone()], repomd: Vec::new() };
    let looks_like_list = sources::is_list(url);
    if !looks_like_list
        && !matches!(get(client, &base, &repomd, 0, Fetch::BRIEF).await, Err(FetchError::Status { .. }))
    {
        return Ok(as_repository);
    }
    let error = match list(client, url, variables, how).await {
        Ok(sources) => return Ok(sources),
        Err(error) => error,
    };
    let lacks_variable = matches!(error, FetchError::List { error: Unreadable::Variable(_), .. });
    let is_repository =
        !looks_like_list && !lacks_variable || get(client, &base, &repomd, 0, Fetch::BRIEF).await.is_ok();
    if is_repository { Ok(as_repository) } else { Err(error) }
}

async fn list(
    client: &Client,
    url: &Url,
    variables: &BTreeMap<String, String>,
    how: Fetch,
) -> Result<Sources, FetchError> {
    let answer = client.fetch(client.request(Method::GET, url).map_err(SendError::from)?, how).await?;
    let host = host(url).to_owned();
    if !answer.status().is_success() {
        return Err(FetchError::Status {
            host,
            status: Status::of(&answer),
            path: url.path().rsplit('/').next().unwrap_or_default().to_owned(),
        });
    }
    sources::parse(&read(answer, DOCUMENT_BYTES_MAX).await?, variables)
        .map_err(|error| FetchError::List { host, error })
}

async fn get(
    client: &Client,
    base: &Url,
    location: &Location,
    from: u64,
    how: Fetch,
) -> Result<Response, FetchError> {
    let url = location.url(base);
    let mut request = client.request(Method::GET, &url).map_err(SendError::from)?;
    if from > 0 {
        request = request.header(RANGE, format!("bytes={from}-"));
    }
    let answer = client.fetch(request, how).await?;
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
            if is_refusal(status.code())
                && !(status.code().as_u16() == 401 && status.withheld().is_some()) =>
        {
            Ok(None)
        }
        answer => answer.map(Some),
    }
}

fn is_refusal(status: StatusCode) -> bool {
    status.is_client_error() && ![408, 429].contains(&status.as_u16())
}
