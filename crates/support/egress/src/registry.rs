//! Requests to an OCI registry, with the tokens that it asks for.

mod lists;
mod tokens;

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::{fmt, io};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use bytes::Bytes;
use futures::future::BoxFuture;
use reqwest::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, WWW_AUTHENTICATE};
use reqwest::{Method, RequestBuilder, Response, StatusCode};
use tokio::time::Instant;
use url::Url;

use self::tokens::{Challenge, Scope, Token, Tokens};
use crate::client::Credentials;
use crate::fetch::Repeatable;
use crate::{Client, Fetch, Login, SendError, Status, patiently, read};

/// The value of `Accept` for every kind of manifest that a core stores.
pub const MANIFEST_TYPES: &str = "application/vnd.oci.image.manifest.v1+json, application/vnd.oci.image.index.v1+json, \
     application/vnd.docker.distribution.manifest.v2+json, application/vnd.docker.distribution.manifest.list.v2+json";

const TOKEN_BYTES_MAX: usize = 1 << 20;

/// Of an answer that reports an error, and of the message that is taken from it.
const ERROR_BYTES_MAX: usize = 1 << 20;
const MESSAGE_CHARS_MAX: usize = 400;

const BLOBS: &str = "/blobs/";

/// A registry, and one user of it.
pub struct RemoteRegistry {
    client: Client,
    base: Url,
    /// The value of `Authorization`.
    credentials: Arc<Mutex<Option<String>>>,
    credentials_file: Option<PathBuf>,
    tokens: Tokens,
    is_patient: bool,
}

/// The value of `Authorization` for `user:password` or for a token, which never has a colon (RFC 6750).
pub fn authorization(secret: &str) -> String {
    if secret.contains(':') { format!("Basic {}", BASE64.encode(secret)) } else { format!("Bearer {secret}") }
}

/// Whether this is one of [`MANIFEST_TYPES`]. An index may list blobs, too.
pub fn is_manifest_type(media_type: &str) -> bool {
    MANIFEST_TYPES.split(", ").any(|known| known == media_type)
}

/// A manifest and its media type. The one in the manifest comes first: some servers send all as plain JSON.
pub async fn read_manifest(answer: Response, bytes_max: usize) -> Result<(Bytes, String), SendError> {
    #[derive(serde::Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Typed {
        media_type: String,
    }
    let header = answer.headers().get(CONTENT_TYPE).and_then(|value| value.to_str().ok()?.split(';').next());
    let header = header.unwrap_or_default().trim().to_owned();
    let content = read(answer, bytes_max).await?;
    let media_type = serde_json::from_slice(&content).map_or(header, |Typed { media_type }| media_type);
    Ok((content, media_type))
}

/// What a registry says in the body of an error, as one short line. None if the body is another server's, such as a proxy's.
pub async fn read_error(answer: Response) -> Option<String> {
    let body: serde_json::Value = serde_json::from_slice(&read(answer, ERROR_BYTES_MAX).await.ok()?).ok()?;
    let error = body.pointer("/errors/0")?;
    let message = error.get("message").or_else(|| error.get("code"))?.as_str()?;
    Some(message.replace(char::is_control, " ").chars().take(MESSAGE_CHARS_MAX).collect())
}

// === impl RemoteRegistry ===

impl RemoteRegistry {
    /// `credentials` is the value of `Authorization`. Without it, those of the client's settings count.
    pub fn new(client: Client, base: Url, credentials: Option<String>) -> Self {
        let credentials = Arc::new(Mutex::new(credentials));
        Self {
            client: client.for_links_of(&base),
            base,
            credentials,
            credentials_file: None,
            tokens: Tokens::default(),
            is_patient: false,
        }
    }

    /// Reads `user:password` or a token from this file for each request, so that a new one needs no restart. While it
    /// has none, as in the middle of its replacement, the last one counts. A pipe is not read again.
    #[must_use]
    pub fn rotated_in(self, file: Option<&Path>) -> Self {
        Self { credentials_file: file.filter(|file| file.is_file()).map(Path::to_owned), ..self }
    }

    /// Sends every request [`patiently`], and fetches with [`Fetch::PATIENT`].
    #[must_use]
    pub fn patient(self) -> Self {
        Self { is_patient: true, ..self }
    }

    /// The same registry, asked by [`Client::for_repository`].
    #[must_use]
    pub fn for_repository(&self, repository: &str) -> Self {
        self.with_client(self.client.for_repository(repository))
    }

    fn with_client(&self, client: Client) -> Self {
        Self {
            client,
            base: self.base.clone(),
            credentials: Arc::clone(&self.credentials),
            credentials_file: self.credentials_file.clone(),
            tokens: self.tokens.clone(),
            is_patient: self.is_patient,
        }
    }

    pub fn client(&self) -> &Client {
        &self.client
    }

    pub fn base(&self) -> &Url {
        &self.base
    }

    /// Sends a request for a path or URL. If the registry asks for a token, gets one and repeats the request. A 401 or
    /// 403 is [`SendError::Withheld`] if there are credentials that the request was not allowed to use.
    pub async fn send(
        &self,
        method: Method,
        path: &str,
        finish: impl Fn(RequestBuilder) -> io::Result<RequestBuilder>,
    ) -> Result<Response, SendError> {
        let url = self.url(path)?;
        let send = || self.send_once(&method, &url, &finish);
        if self.is_patient { patiently(send).await } else { send().await }
    }

    /// Like [`send`](Self::send) for a request that changes nothing, which is repeated and continued as by
    /// [`Client::fetch`]. The caller compares a blob with its digest.
    pub fn fetch(
        &self,
        method: Method,
        path: &str,
        finish: impl Fn(RequestBuilder) -> RequestBuilder + Send + Sync + 'static,
    ) -> BoxFuture<'static, Result<Response, SendError>> {
        self.with_client(self.client.clone()).fetch_url(method, self.url(path), Box::new(finish))
    }

    fn fetch_url(
        self,
        method: Method,
        url: Result<Url, SendError>,
        finish: Box<dyn Fn(RequestBuilder) -> RequestBuilder + Send + Sync>,
    ) -> BoxFuture<'static, Result<Response, SendError>> {
        Box::pin(async move {
            let url = url?;
            let kind = split(url.path()).1;
            let how = if self.is_patient { Fetch::PATIENT } else { Fetch::BRIEF };
            let how = if kind == BLOBS { how.verified() } else { how };
            // Registries that limit pulls count only a user's `GET`s of manifests, and go on answering the rest.
            let user = self.logins().await?.1.login.map(|login| login.user);
            let limit = format!("{:?} {user:?} {method} {kind}", url.origin());
            let limits = self.client.limits.clone();
            let shared = Arc::new((self, method.clone(), url.clone(), finish));
            let attempt = Box::new(move |headers: http::HeaderMap| -> BoxFuture<'static, _> {
                let shared = Arc::clone(&shared);
                Box::pin(async move {
                    let (this, method, url, finish) = &*shared;
                    this.send_once(method, url, &|request| Ok(finish(request).headers(headers.clone()))).await
                })
            });
            Repeatable { method, url, how, attempt, limits, limit }.fetch().await
        })
    }

    /// Asks for `/v2/`. None if there is no login, and the server for tokens refuses to give one. Quay and Harbor give
    /// such a client a token only for a repository, so nothing more can be found out.
    pub(crate) async fn log_in(&self) -> Result<Option<Response>, SendError> {
        let answer = self.send(Method::GET, "/v2/", Ok).await?;
        let (own, Credentials { login, .. }) = self.logins().await?;
        let is_refusal = matches!(answer.status(), StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN);
        let is_of_token_server = *answer.url() != self.url("/v2/")?;
        if own.is_none() && login.is_none() && is_refusal && is_of_token_server {
            return Ok(None);
        }
        Ok(Some(answer))
    }

    /// Asks for a manifest of any kind, by its tag or digest.
    pub async fn manifest(
        &self,
        method: Method,
        repository: &str,
        reference: &impl fmt::Display,
    ) -> Result<Response, SendError> {
        let path = format!("/v2/{repository}/manifests/{reference}");
        self.fetch(method, &path, |request| request.header(ACCEPT, MANIFEST_TYPES)).await
    }

    fn url(&self, path: &str) -> Result<Url, SendError> {
        self.base.join(path).map_err(|error| SendError::answer(&self.base, error))
    }

    /// Its own value of `Authorization`, or else what the client's settings have.
    async fn logins(&self) -> Result<(Option<String>, Credentials), SendError> {
        let mut current = None;
        if let Some(file) = self.credentials_file.clone() {
            let read = tokio::task::spawn_blocking(|| gossamer_disk::text::read_value(file).ok()).await;
            current =
                read.ok().flatten().filter(|secret| !secret.is_empty() && !secret.contains(char::is_control));
        }
        let own = {
            let mut own = self.credentials.lock().unwrap_or_else(PoisonError::into_inner);
            *own = current.as_deref().map(authorization).or(own.take());
            own.clone()
        };
        match own {
            Some(_) => Ok((own, Credentials::default())),
            None => Ok((None, self.client.credentials(self.base.host_str().unwrap_or_default()).await?)),
        }
    }

    async fn send_once(
        &self,
        method: &Method,
        url: &Url,
        finish: &impl Fn(RequestBuilder) -> io::Result<RequestBuilder>,
    ) -> Result<Response, SendError> {
        let (own, Credentials { login, withheld }) = self.logins().await?;
        let prepare = |authorization: Option<String>| {
            let mut request = self.client.request(method.clone(), url)?;
            // An upload may continue on another host, which must not see the credentials.
            if let Some(value) =
                authorization.or_else(|| own.clone()).filter(|_| url.origin() == self.base.origin())
            {
                request = request.header(AUTHORIZATION, value);
            }
            finish(request).map_err(|error| SendError::connection(url, error))
        };
        let login = login.map(|Login { user, password }| authorization(&format!("{user}:{password}")));
        let scope = Scope {
            local: self.client.routes.settings.repository.clone(),
            remote: split(url.path()).0.to_owned(),
            credentials: own.clone().or(login),
        };
        let mut answer = self.send_with_token(scope, &prepare).await?;
        // A request with a token carries no note, although the token was asked for without the login.
        if withheld.is_some() {
            Status::note(&mut answer, withheld);
        }
        let status = Status::of(&answer);
        if status.withheld().is_some() && status.code() != StatusCode::BAD_REQUEST {
            let host = answer.url().host_str().unwrap_or_default().to_owned();
            return Err(SendError::Withheld { host, status });
        }
        Ok(answer)
    }

    async fn send_with_token(
        &self,
        scope: Scope,
        prepare: &impl Fn(Option<String>) -> Result<RequestBuilder, SendError>,
    ) -> Result<Response, SendError> {
        let mut known = self.tokens.get(&scope);
        let (challenge, refused) = loop {
            let has_token = known.is_some();
            let answer = self.client.send(prepare(known.take())?).await?;
            match self.challenge(&answer) {
                Some(challenge) => break (challenge, answer),
                // Not every registry says where to get a token when it refuses one that has expired.
                None if has_token && matches!(answer.status().as_u16(), 400 | 401 | 403) => {
                    self.tokens.remove(&scope)
                }
                None => return Ok(answer),
            }
        };
        let mut request = self.client.request(Method::GET, &challenge.realm)?.query(&challenge.query);
        let is_safe = challenge.realm.scheme() == "https" || self.base.scheme() == "http";
        if let Some(credentials) = scope.credentials.as_ref().filter(|_| is_safe) {
            request = request.header(AUTHORIZATION, credentials);
        }
        let asked = Instant::now();
        let issued = self.client.send(request).await?;
        match issued.status().as_u16() {
            200..=299 => {}
            401 | 403 | 408 | 429 | 500 | 502..=599 => return Ok(issued),
            // Callers would conclude from another status that the registry lacks what they have asked for.
            _ => return Ok(refused),
        }
        let token = Token::parse(&read(issued, TOKEN_BYTES_MAX).await?, asked);
        let token = token.ok_or_else(|| SendError::answer(&challenge.realm, "it has no token"))?;
        let request = prepare(Some(token.header.clone()))?;
        self.tokens.insert(scope, token);
        self.client.send(request).await
    }

    fn challenge(&self, answer: &Response) -> Option<Challenge> {
        let is_challenge =
            answer.status() == StatusCode::UNAUTHORIZED && answer.url().origin() == self.base.origin();
        let mut challenges = answer.headers().get_all(WWW_AUTHENTICATE).iter().filter(|_| is_challenge);
        challenges.find_map(|value| Challenge::parse(value.to_str().ok()?))
    }
}

/// The part of a path that names the repository, and the kind of what is asked of it.
fn split(path: &str) -> (&str, &'static str) {
    let kinds = ["/manifests/", BLOBS, "/tags/", "/referrers/"].into_iter();
    kinds.filter_map(|kind| Some((path.rsplit_once(kind)?.0, kind))).max().unwrap_or((path, ""))
}

impl fmt::Debug for RemoteRegistry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RemoteRegistry").field("host", &self.base.host_str()).finish_non_exhaustive()
    }
}
