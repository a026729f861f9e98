//! Fetches an issuer's keys when they are needed: cached, limited in size and time, and no more often than configured.

use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwapOption;
use futures::StreamExt as _;
use gossamer_egress::{Guard, Routes, Settings, Trust, is_loopback};
use metrics::counter;
use reqwest::{Method, RequestBuilder, StatusCode};
use serde_json::Value;
use tokio::sync::Mutex;
use tokio::time::Instant;
use tracing::{info, warn};
use url::Url;

use super::config::{InvalidIssuer, Issuer, is_safe};
use super::keys::Keys;

/// Time limit for one response, from the first packet to the last byte.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Maximum size of a response. Key sets have a few KiB.
const BYTES_MAX: usize = 256 << 10;

/// How long keys are used while the issuer does not respond.
const STALE_MAX: Duration = Duration::from_secs(24 * 60 * 60);

/// One issuer and its known keys.
#[derive(Debug)]
pub struct Source {
    pub(super) fetcher: Arc<Fetcher>,
    /// The time of the last fetch. The holder of the lock is the one that fetches.
    asked: Arc<Mutex<Option<Instant>>>,
}

#[derive(Debug)]
pub(super) struct Fetcher {
    issuer: Issuer,
    routes: Routes,
    current: ArcSwapOption<Fetched>,
}

/// What an issuer publishes about itself.
#[derive(Debug)]
pub(super) struct Discovery {
    url: Url,
    pub(super) fields: Value,
}

pub(super) type Cause = Box<dyn std::error::Error + Send + Sync>;

#[derive(Debug)]
struct Fetched {
    keys: Arc<Keys>,
    at: Instant,
}

/// Why keys could not be fetched.
#[derive(Debug, thiserror::Error)]
pub enum FetchError {
    #[error("{url} does not respond")]
    Request { url: Url, source: reqwest::Error },
    #[error("{url} returned {status}")]
    Status { url: Url, status: reqwest::StatusCode },
    #[error("{0} returned more than {BYTES_MAX} bytes")]
    TooLarge(Url),
    #[error("{0} did not return a discovery document of this issuer")]
    Discovery(Url),
    #[error("the discovery document names {0:?}, which is not an https URL")]
    NotHttps(String),
    #[error("{0} did not return a JWK set")]
    Malformed(Url),
}

// === impl Source ===

impl Source {
    pub(super) fn new(issuer: Issuer) -> Result<Self, InvalidIssuer> {
        let is_local = issuer.is_plain_on_loopback();
        let name = issuer.name.clone();
        let unusable = |path: &Path, source: Cause| InvalidIssuer::Authorities {
            name: name.clone(),
            path: path.to_owned(),
            source,
        };
        if let Some(path) = issuer.key_file() {
            read_keys(&path).map_err(|source| unusable(&path, source))?;
            if let Some(unused) = issuer.token_file.as_ref().or(issuer.ca.as_ref()) {
                return Err(unusable(unused, "keys in a file need neither ca nor token_file".into()));
            }
        }
        if let Some(path) = &issuer.token_file {
            read_token(path).map_err(|source| unusable(path, source))?;
        }
        // No redirects: only the configuration and the issuer determine where the keys are.
        let trust = issuer.ca.as_ref().map(|path| {
            let pem = gossamer_disk::text::read(path).map_err(|error| unusable(path, error.into()))?;
            Trust::only(&pem).map_err(|error| unusable(path, error.into()))
        });
        let settings =
            Settings::from_env().map_err(|error| unusable(Path::new("the environment"), error.into()))?;
        let routes = Routes::new(Guard::open(), settings.loopback_direct(), trust.transpose()?, move || {
            reqwest::Client::builder()
                .user_agent(concat!("gossamer/", env!("CARGO_PKG_VERSION")))
                .https_only(!is_local)
                .connect_timeout(TIMEOUT)
                .timeout(TIMEOUT)
        });
        let fetcher = Fetcher { issuer, routes, current: ArcSwapOption::empty() };
        Ok(Self { fetcher: Arc::new(fetcher), asked: Arc::default() })
    }

    pub fn issuer(&self) -> &Issuer {
        &self.fetcher.issuer
    }

    /// Whether the issuer still publishes this key; `None` if that is unknown.
    pub async fn publishes(&self, id: Option<&str>) -> Option<bool> {
        Some(self.keys(id).await?.have(id))
    }

    /// Returns keys that can be used for a token that names the key `id`, or `None` if there are none and the issuer
    /// does not respond.
    pub async fn keys(&self, id: Option<&str>) -> Option<Arc<Keys>> {
        if let Some(fresh) = self.fetcher.fresh(id) {
            return Some(fresh);
        }
        let mut asked = Arc::clone(&self.asked).lock_owned().await;
        if let Some(fresh) = self.fetcher.fresh(id) {
            return Some(fresh); // another caller fetched them in the meantime
        }
        let pause = Duration::from_secs(self.issuer().refresh_seconds_min.max(1));
        if asked.is_none_or(|asked| asked.elapsed() >= pause) {
            *asked = Some(Instant::now());
            let fetcher = Arc::clone(&self.fetcher);
            // If the fetch ended with a client that hangs up, everybody would be refused until the pause is over.
            #[expect(clippy::disallowed_methods, reason = "it ends within its timeout, and stores nothing")]
            let fetch = tokio::spawn(async move {
                fetcher.ask().await;
                drop(asked);
            });
            fetch.await.ok()?;
        }
        let current = self.fetcher.current.load_full()?;
        (current.at.elapsed() < STALE_MAX).then(|| Arc::clone(&current.keys))
    }
}

// === impl Fetcher ===

impl Fetcher {
    /// Returns the known keys, if they are recent enough and include the key `id`.
    fn fresh(&self, id: Option<&str>) -> Option<Arc<Keys>> {
        let current = self.current.load_full()?;
        let age = Duration::from_secs(self.issuer.refresh_seconds);
        (current.at.elapsed() < age && current.keys.have(id)).then(|| Arc::clone(&current.keys))
    }

    async fn ask(&self) {
        let name = &self.issuer.name;
        let outcome = match self.fetch().await {
            Ok(keys) => {
                info!(issuer = name, "Fetched the keys of an issuer");
                self.current.store(Some(Arc::new(Fetched { keys: Arc::new(keys), at: Instant::now() })));
                "fetched"
            }
            Err(error) => {
                let cause = error.source().map(ToString::to_string).unwrap_or_default();
                warn!(issuer = name, %error, cause, "Cannot fetch the keys of an issuer");
                "failed"
            }
        };
        counter!("gossamer_access_key_fetches_total", "issuer" => name.clone(), "outcome" => outcome)
            .increment(1);
    }

    async fn fetch(&self) -> Result<Keys, Cause> {
        if let Some(path) = self.issuer.key_file() {
            return in_file(path, read_keys).await;
        }
        // Platforms replace such tokens every hour.
        let token = match self.issuer.token_file.clone() {
            Some(path) => Some(in_file(path, read_token).await?),
            None => None,
        };
        let url = match &self.issuer.jwks {
            Some(url) => url.clone(),
            None => self.discover(token.as_deref()).await?,
        };
        let body = self.get(&url, token.as_deref()).await?;
        Ok(Keys::parse(&body).filter(|keys| !keys.is_empty()).ok_or(FetchError::Malformed(url))?)
    }

    /// Returns the URL where the issuer publishes its keys.
    async fn discover(&self, token: Option<&str>) -> Result<Url, FetchError> {
        self.endpoint(&self.document(token).await?, "jwks_uri")
    }

    /// OpenID Connect Discovery 1.0, section 4.
    pub(super) async fn document(&self, token: Option<&str>) -> Result<Discovery, FetchError> {
        let text = format!("{}/.well-known/openid-configuration", self.issuer.issuer.trim_end_matches('/'));
        let url: Url = text.parse().map_err(|_| FetchError::NotHttps(text))?;
        let fields: Value = serde_json::from_slice(&self.get(&url, token).await?)
            .map_err(|_| FetchError::Discovery(url.clone()))?;
        if fields.get("issuer").and_then(Value::as_str) != Some(self.issuer.issuer.as_str()) {
            return Err(FetchError::Discovery(url));
        }
        Ok(Discovery { url, fields })
    }

    pub(super) fn endpoint(&self, discovery: &Discovery, name: &str) -> Result<Url, FetchError> {
        let text = discovery.fields.get(name).and_then(Value::as_str);
        let text = text.ok_or_else(|| FetchError::Discovery(discovery.url.clone()))?;
        let is_local = |url: &Url| self.issuer.is_plain_on_loopback() && is_loopback(url);
        let url: Option<Url> = text.parse().ok().filter(|url| is_safe(url) || is_local(url));
        url.ok_or_else(|| FetchError::NotHttps(text.to_owned()))
    }

    pub(super) async fn get(&self, url: &Url, token: Option<&str>) -> Result<Vec<u8>, FetchError> {
        let authorised = |request| token.into_iter().fold(request, RequestBuilder::bearer_auth);
        let (status, body) = self.send(Method::GET, url, authorised).await?;
        if status.is_success() { Ok(body) } else { Err(FetchError::Status { url: url.clone(), status }) }
    }

    pub(super) async fn send(
        &self,
        method: Method,
        url: &Url,
        complete: impl FnOnce(RequestBuilder) -> RequestBuilder,
    ) -> Result<(StatusCode, Vec<u8>), FetchError> {
        let failed =
            |source: reqwest::Error| FetchError::Request { url: url.clone(), source: source.without_url() };
        let request = self.routes.client(url).map_err(failed)?.request(method, url.clone());
        let response = complete(request).send().await.map_err(failed)?;
        let status = response.status();
        let (mut body, mut chunks) = (Vec::new(), response.bytes_stream());
        while let Some(chunk) = chunks.next().await {
            body.extend_from_slice(&chunk.map_err(failed)?);
            if body.len() > BYTES_MAX {
                return Err(FetchError::TooLarge(url.clone()));
            }
        }
        Ok((status, body))
    }
}

// === files ===

pub(super) async fn in_file<T: Send + 'static>(
    path: PathBuf,
    read: fn(&Path) -> Result<T, Cause>,
) -> Result<T, Cause> {
    let named = move || read(&path).map_err(|error| format!("cannot use {}: {error}", path.display()).into());
    tokio::task::spawn_blocking(named).await?
}

fn read_keys(path: &Path) -> Result<Keys, Cause> {
    let keys = Keys::parse(read_text(path)?.as_bytes()).filter(|keys| !keys.is_empty());
    Ok(keys.ok_or("it is not a JWK set with a public key for signatures")?)
}

pub(super) fn read_token(path: &Path) -> Result<String, Cause> {
    let text = read_text(path)?;
    let token = text.trim();
    if token.is_empty() || !token.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Err("it must contain one token and nothing else".into());
    }
    Ok(token.to_owned())
}

fn read_text(path: &Path) -> io::Result<String> {
    let text = gossamer_disk::text::read_from(std::fs::File::open(path)?.take(2 * BYTES_MAX as u64 + 4))?;
    if text.len() > BYTES_MAX {
        return Err(io::Error::other(format!("it has more than {BYTES_MAX} bytes")));
    }
    Ok(text)
}
