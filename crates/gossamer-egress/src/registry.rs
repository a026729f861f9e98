//! Requests to an OCI registry, with the tokens that it asks for.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::{fmt, io};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use reqwest::header::{ACCEPT, AUTHORIZATION, LINK, WWW_AUTHENTICATE};
use reqwest::{Method, RequestBuilder, Response, StatusCode};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use url::Url;

use crate::client::Credentials;
use crate::{Client, Login, SendError, Status, patiently, read};

/// The value of `Accept` for every kind of manifest that a core stores.
pub const MANIFEST_TYPES: &str = "application/vnd.oci.image.manifest.v1+json, application/vnd.oci.image.index.v1+json, \
     application/vnd.docker.distribution.manifest.v2+json, application/vnd.docker.distribution.manifest.list.v2+json";

/// Repositories whose tokens are remembered. Beyond this number, all are forgotten.
const TOKENS_MAX: usize = 1024;

const TOKEN_BYTES_MAX: usize = 1 << 20;

/// All pages of a list together: millions of names.
const LIST_BYTES_MAX: usize = 256 << 20;

/// A registry, and one user of it.
pub struct RemoteRegistry {
    client: Client,
    base: Url,
    /// The value of `Authorization`.
    credentials: Option<String>,
    tokens: Arc<Mutex<HashMap<TokenKey, Issued>>>,
    is_patient: bool,
}

/// A token has the rights of the credentials that it was issued for, so local repositories share none.
#[derive(PartialEq, Eq, Hash)]
struct TokenKey {
    local: Option<Arc<str>>,
    remote: String,
}

struct Issued {
    /// The value of `Authorization`.
    token: String,
    /// The token is used only while the settings give this login, so that a new binding holds at once.
    login: Option<Login>,
}

/// The answer of a token server. Some give the token under both names.
#[derive(Deserialize)]
struct Token {
    token: Option<String>,
    access_token: Option<String>,
}

/// `Bearer realm="…",service="…",scope="…"`: where to get a token, and for what.
struct Challenge {
    realm: Url,
    query: Vec<(String, String)>,
}

/// The value of `Authorization` for `user:password` or for a token, which never has a colon (RFC 6750).
pub fn authorization(secret: &str) -> String {
    if secret.contains(':') { format!("Basic {}", BASE64.encode(secret)) } else { format!("Bearer {secret}") }
}

// === impl RemoteRegistry ===

impl RemoteRegistry {
    /// `credentials` is the value of `Authorization`. Without it, those of the client's settings count.
    pub fn new(client: Client, base: Url, credentials: Option<String>) -> Self {
        Self { client, base, credentials, tokens: Arc::default(), is_patient: false }
    }

    /// Sends every request [`patiently`].
    #[must_use]
    pub fn patient(self) -> Self {
        Self { is_patient: true, ..self }
    }

    /// The same registry, asked by [`Client::for_repository`].
    #[must_use]
    pub fn for_repository(&self, repository: &str) -> Self {
        Self {
            client: self.client.for_repository(repository),
            base: self.base.clone(),
            credentials: self.credentials.clone(),
            tokens: Arc::clone(&self.tokens),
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
        let Credentials { login, withheld } = match self.credentials {
            Some(_) => Credentials::default(),
            None => self.client.credentials(self.base.host_str().unwrap_or_default()).await?,
        };
        let send = || self.send_once(&method, path, login.as_ref(), &finish);
        let mut answer = if self.is_patient { patiently(send).await } else { send().await }?;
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

    async fn send_once(
        &self,
        method: &Method,
        path: &str,
        login: Option<&Login>,
        finish: &impl Fn(RequestBuilder) -> io::Result<RequestBuilder>,
    ) -> Result<Response, SendError> {
        let url = self.base.join(path).map_err(|error| SendError::answer(&self.base, error))?;
        let end = ["/manifests/", "/blobs/", "/tags/", "/referrers/"]
            .iter()
            .filter_map(|kind| url.path().rfind(kind))
            .max();
        let repository = end.and_then(|end| url.path().get(..end)).unwrap_or(url.path());
        let prepare = |authorization: Option<String>| {
            let mut request = self.client.request(method.clone(), &url)?;
            // An upload may continue on another host, which must not see the credentials.
            if let Some(value) = authorization.filter(|_| url.origin() == self.base.origin()) {
                request = request.header(AUTHORIZATION, value);
            }
            finish(request).map_err(|error| SendError::connection(&url, error))
        };
        let key =
            TokenKey { local: self.client.routes.settings.repository.clone(), remote: repository.to_owned() };
        let known = self.token(&key, login).or_else(|| self.credentials.clone());
        let answer = self.client.send(prepare(known)?).await?;
        let is_challenge =
            answer.status() == StatusCode::UNAUTHORIZED && answer.url().origin() == self.base.origin();
        let mut challenges = answer.headers().get_all(WWW_AUTHENTICATE).iter().filter(|_| is_challenge);
        let Some(challenge) = challenges.find_map(|value| Challenge::parse(value.to_str().ok()?)) else {
            return Ok(answer);
        };
        let issued = self.ask_for_token(&challenge, login).await?;
        if !issued.status().is_success() {
            return Ok(issued);
        }
        let token: Option<Token> = serde_json::from_slice(&read(issued, TOKEN_BYTES_MAX).await?).ok();
        let token = token.and_then(|Token { token, access_token }| {
            token.filter(|token| !token.is_empty()).or(access_token)
        });
        let token = format!(
            "Bearer {}",
            token.ok_or_else(|| SendError::answer(&challenge.realm, "it has no token"))?
        );
        {
            let mut tokens = self.tokens();
            if tokens.len() >= TOKENS_MAX {
                tokens.clear();
            }
            tokens.insert(key, Issued { token: token.clone(), login: login.cloned() });
        }
        self.client.send(prepare(Some(token))?).await
    }

    /// Asks for a manifest of any kind, by its tag or digest.
    pub async fn manifest(
        &self,
        method: Method,
        repository: &str,
        reference: &impl fmt::Display,
    ) -> Result<Response, SendError> {
        let path = format!("/v2/{repository}/manifests/{reference}");
        self.send(method, &path, |request| Ok(request.header(ACCEPT, MANIFEST_TYPES))).await
    }

    /// What all pages of a list have under `key`, or the status with which it was refused.
    pub async fn list<T: DeserializeOwned>(
        &self,
        path: &str,
        key: &str,
    ) -> Result<Result<Vec<T>, StatusCode>, SendError> {
        let (mut items, mut next, mut room) = (Vec::new(), Some(path.to_owned()), LIST_BYTES_MAX);
        while let Some(path) = next {
            let answer = self.send(Method::GET, &path, Ok).await?;
            if !answer.status().is_success() {
                return Ok(Err(answer.status()));
            }
            next = next_page(&answer).filter(|next| *next != path);
            let content = read(answer, room).await?;
            room -= content.len();
            let invalid =
                |error| SendError::answer(&self.base, format!("it is not a list of {key}: {error}"));
            let mut page: HashMap<String, Value> = serde_json::from_slice(&content).map_err(invalid)?;
            let page: Option<Vec<T>> =
                serde_json::from_value(page.remove(key).unwrap_or_default()).map_err(invalid)?;
            items.extend(page.into_iter().flatten());
        }
        Ok(Ok(items))
    }

    async fn ask_for_token(
        &self,
        challenge: &Challenge,
        login: Option<&Login>,
    ) -> Result<Response, SendError> {
        let mut request = self.client.request(Method::GET, &challenge.realm)?.query(&challenge.query);
        if challenge.realm.scheme() == "https" || self.base.scheme() == "http" {
            if let Some(credentials) = &self.credentials {
                request = request.header(AUTHORIZATION, credentials);
            } else if let Some(Login { user, password }) = login {
                request = request.basic_auth(user, Some(password));
            }
        }
        self.client.send(request).await
    }

    fn token(&self, key: &TokenKey, login: Option<&Login>) -> Option<String> {
        self.tokens()
            .get(key)
            .filter(|issued| issued.login.as_ref() == login)
            .map(|issued| issued.token.clone())
    }

    fn tokens(&self) -> MutexGuard<'_, HashMap<TokenKey, Issued>> {
        self.tokens.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn next_page(answer: &Response) -> Option<String> {
    let mut links = answer
        .headers()
        .get_all(LINK)
        .iter()
        .filter_map(|value| value.to_str().ok())
        .flat_map(|text| text.split('<'));
    let (target, _) =
        links.find_map(|link| link.split_once('>').filter(|(_, relation)| relation.contains("next")))?;
    answer.url().join(target).ok().map(String::from)
}

impl fmt::Debug for RemoteRegistry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RemoteRegistry").field("host", &self.base.host_str()).finish_non_exhaustive()
    }
}

// === impl Challenge ===

impl Challenge {
    fn parse(text: &str) -> Option<Self> {
        let (scheme, mut rest) = text.split_once(' ')?;
        if !scheme.eq_ignore_ascii_case("bearer") {
            return None;
        }
        let (mut realm, mut query) = (None, Vec::new());
        while let Some((key, after)) = rest.split_once("=\"") {
            let (value, after) = after.split_once('"')?;
            match key.trim_matches([',', ' ']) {
                "realm" => realm = value.parse().ok(),
                key @ ("service" | "scope") => query.push((key.to_owned(), value.to_owned())),
                _ => {}
            }
            rest = after;
        }
        Some(Self { realm: realm?, query })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_challenge_says_where_to_get_a_token() {
        let text = "Bearer realm=\"https://auth.test/token\",service=\"registry.test\",scope=\"repository:a/b:pull\"";
        let challenge = Challenge::parse(text).unwrap();
        assert_eq!(challenge.realm.as_str(), "https://auth.test/token");
        let expected = [("service", "registry.test"), ("scope", "repository:a/b:pull")];
        assert_eq!(challenge.query, expected.map(|(key, value)| (key.to_owned(), value.to_owned())));
        for text in ["Basic realm=\"x\"", "Bearer", "Bearer realm=\"nowhere\"", "Bearer realm=\"https://a"] {
            assert!(Challenge::parse(text).is_none(), "{text}");
        }
    }
}
