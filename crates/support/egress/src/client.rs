//! An HTTP client for URLs that come from outside.

use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use gossamer_failure::find;
use reqwest::header::{AUTHORIZATION, CONTENT_LENGTH, LOCATION};
use reqwest::redirect::{Attempt, Policy};
use reqwest::{ClientBuilder, Method, Request, RequestBuilder, Response, StatusCode};
use url::{Origin, Url};

use crate::leases::Leases;
use crate::netrc::Netrc;
use crate::own::OwnRoute;
use crate::rate_limits::RateLimits;
use crate::routes::check_literal;
use crate::{Forbidden, Guard, GuardedResolver, InvalidSettings, Login, Routes, Settings, Status, Trust};

/// Long enough for a server on another continent, short enough to try the next one.
pub(crate) const CONNECT_MAX: Duration = Duration::from_secs(10);

/// A server that sends nothing for this long is considered unreachable.
const SILENCE_MAX: Duration = Duration::from_secs(30);

/// Servers and address translators drop a connection that has been idle for longer, some without telling.
const IDLE_MAX: Duration = Duration::from_secs(15);

/// The slowest upload, in bytes per second.
const UPLOAD_RATE_MIN: u64 = 16 << 10;

/// In the reason for a lost connection, these show that a setting or a name is wrong. The system's resolver and
/// hyper's tunnel tell that only in words, and so does an alert of TLS that has passed through HTTP/2.
const LASTING: [&str; 7] = [
    "certificate",
    "Certificate",
    "corrupt message",
    "GOSSAMER_EGRESS_ALLOW",
    "is not public",
    "not known",
    "proxy authorization required",
];

/// Download servers redirect clients to a mirror, which may redirect them again.
const REDIRECTS_MAX: usize = 5;

/// An HTTP client that checks every address with a [`Guard`]. Cheap to clone; all clones share their connections.
#[derive(Clone, Debug)]
pub struct Client {
    http: reqwest::Client,
    pub(crate) routes: Routes,
    /// Without a limit on silence, which counts from the beginning of a request.
    pub(crate) uploads: Routes,
    pub(crate) limits: RateLimits,
    upstream: Option<Box<Url>>,
    /// The upstream whose answers have named the URLs.
    source: Option<Origin>,
    pub(crate) leases: Option<Arc<Leases>>,
    pub(crate) own: Vec<OwnRoute>,
}

/// Why a request was not sent.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RequestError {
    #[error("{0} is neither http nor https")]
    Scheme(Url),
    #[error(transparent)]
    Forbidden(#[from] Forbidden),
}

/// Why a request got no answer. It reveals only the host of a URL: the rest may be secret.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SendError {
    #[error(transparent)]
    Request(#[from] RequestError),
    #[error("{host} cannot be reached or stopped responding: {reason}")]
    Connection { host: String, reason: String },
    #[error("{host} sent an answer that cannot be used: {reason}")]
    Answer { host: String, reason: String },
    #[error(transparent)]
    Settings(#[from] InvalidSettings),
    /// A registry has refused a request from which credentials were withheld.
    #[error("{host} answered {status}")]
    Withheld { host: String, status: Status },
}

/// What the settings have for one request.
#[derive(Debug, Default)]
pub(crate) struct Credentials {
    pub(crate) login: Option<Login>,
    /// Which login the request does not get, and why.
    pub(crate) withheld: Option<String>,
}

// === impl Client ===

impl Client {
    /// A client without [`Settings`]. If the system has no certificates of authorities, it trusts no server over https.
    pub fn new(guard: Guard) -> Result<Self, reqwest::Error> {
        let http = match Trust::of_process() {
            Some(trust) => trust.apply(guarded(&guard)).build()?,
            None => guarded(&guard).build().or_else(|_| guarded(&guard).tls_certs_only([]).build())?,
        };
        Ok(Self::routed(http, guard, Settings::default()))
    }

    /// The settings apply to [`send`](Self::send).
    pub fn with(guard: Guard, settings: Settings) -> Result<Self, InvalidSettings> {
        let Self { http, .. } =
            Self::new(guard.clone()).map_err(|error| InvalidSettings::new("TLS", error))?;
        Ok(Self::routed(http, guard, settings))
    }

    fn routed(http: reqwest::Client, guard: Guard, settings: Settings) -> Self {
        let uploads = Routes::new(guard.clone(), settings.clone(), None, unlimited);
        Self {
            http,
            routes: Routes::new(guard, settings, None, builder),
            uploads,
            limits: RateLimits::default(),
            upstream: None,
            source: None,
            leases: None,
            own: Vec::new(),
        }
    }

    /// The same client, for servers that may be silent for this long.
    #[must_use]
    pub fn with_silence_max(self, silence_max: Duration) -> Self {
        let Routes { guard, settings, .. } = self.routes;
        Self {
            routes: Routes::new(guard, settings, None, move || unlimited().read_timeout(silence_max)),
            ..self
        }
    }

    /// With the guard and the settings of the environment.
    pub fn from_env() -> Result<Self, InvalidSettings> {
        let guard =
            Guard::from_env().map_err(|error| InvalidSettings::new("GOSSAMER_EGRESS_ALLOW", error))?;
        Self::with(guard, Settings::from_env()?)
    }

    /// The same client, whose requests get the credentials of this repository, and none of the process.
    #[must_use]
    pub fn for_repository(&self, repository: &str) -> Self {
        let mut client = self.clone();
        client.routes.settings.repository = Some(repository.into());
        client.uploads.settings.repository = Some(repository.into());
        for own in &mut client.own {
            own.routes.settings.repository = Some(repository.into());
            own.onward.settings.repository = Some(repository.into());
        }
        client
    }

    /// The same client, for which each request is as if this URL had redirected to it: an index may name any other.
    #[must_use]
    pub fn for_upstream(self, url: &Url) -> Self {
        Self { upstream: Some(Box::new(url.clone())), ..self }
    }

    /// The same client for the URLs that this upstream names, unless it has one already. The networks that are allowed
    /// for the upstream hold for them.
    #[must_use]
    pub fn for_links_of(mut self, upstream: &Url) -> Self {
        self.source.get_or_insert_with(|| upstream.origin());
        self
    }

    fn source_of(&self, url: &Url) -> Origin {
        self.source.clone().unwrap_or_else(|| url.origin())
    }

    /// The same client for a registry that an index names. That gets its own login and tokens.
    #[must_use]
    pub fn for_linked_registry(self) -> Self {
        Self { upstream: None, ..self }
    }

    /// A request for [`send`](Self::send). Sent by itself, it is guarded, but ignores the settings.
    pub fn request(&self, method: Method, url: &Url) -> Result<RequestBuilder, RequestError> {
        if self.asks_a_core() {
            // Only `send` knows the repository's leave.
            check_literal(&Guard::open(), url)?;
        } else {
            check_literal(&self.routes_to(url, &self.source_of(url)).guard, url)?;
        }
        Ok(self.http.request(method, url.clone()))
    }

    pub async fn get(&self, url: &Url) -> Result<Response, SendError> {
        self.send(self.request(Method::GET, url)?).await
    }

    /// Sends a request and follows its redirects, each on its own route. A host gets only its own credentials.
    /// [`Status::of`] a refusal says if any were withheld.
    pub async fn send(&self, request: RequestBuilder) -> Result<Response, SendError> {
        let request = built(request.build())?;
        let first = self.upstream.as_deref().unwrap_or(request.url()).clone();
        let source = self.source_of(&first);
        let client = self.current().await?;
        Box::pin(client.send_from(first, &source, request)).await
    }

    async fn send_from(
        &self,
        first: Url,
        source: &Origin,
        mut request: Request,
    ) -> Result<Response, SendError> {
        let netrc = self.routes.settings.netrc().await?;
        for _ in 0..=REDIRECTS_MAX {
            let url = request.url().clone();
            let is_first = url.origin() == first.origin();
            if !is_first {
                request.headers_mut().remove(AUTHORIZATION);
            }
            let next = request.try_clone();
            let is_downgrade = first.scheme() == "https" && url.scheme() != "https";
            if !is_downgrade && let Some(login) = self.own_for(&url).and_then(|own| own.authorization.clone())
            {
                request.headers_mut().entry(AUTHORIZATION).or_insert(login);
            }
            let credentials = if is_downgrade || request.headers().contains_key(AUTHORIZATION) {
                Credentials::default()
            } else {
                self.choose(&netrc, url.host_str().unwrap_or_default(), is_first)
            };
            let answer = self.send_once(request, source, credentials).await?;
            let Some((mut next, target)) = next.zip(target(&answer)) else { return Ok(answer) };
            let keeps_method =
                [StatusCode::TEMPORARY_REDIRECT, StatusCode::PERMANENT_REDIRECT].contains(&answer.status());
            if !keeps_method && !next.method().is_safe() {
                return Ok(answer);
            }
            *next.url_mut() = target;
            request = next;
        }
        Err(SendError::answer(&first, "too many redirects"))
    }

    async fn send_once(
        &self,
        mut request: Request,
        source: &Origin,
        credentials: Credentials,
    ) -> Result<Response, SendError> {
        let url = request.url().clone();
        let routes = self.routes_to(&url, source);
        let is_of_team = routes.settings.is_of_team;
        match routes.check(&url).await {
            Err(SendError::Request(RequestError::Forbidden(forbidden))) if is_of_team => {
                return Err(forbidden_to_team(&url, forbidden));
            }
            checked => checked?,
        }
        let certificate = routes.settings.withheld_certificate(&url);
        let lost = |error| match (find::<Forbidden>(&error).copied().filter(|_| is_of_team), &certificate) {
            (Some(forbidden), _) => forbidden_to_team(&url, forbidden),
            // A server that wants a client certificate ends the connection rather than answer.
            (None, Some(withheld)) => {
                SendError::connection(&url, format!("{} ({withheld})", why_lost(&error)))
            }
            (None, None) => SendError::lost(&url, &error),
        };
        let size =
            request.headers().get(CONTENT_LENGTH).and_then(|size| size.to_str().ok()?.parse::<u64>().ok());
        let size = size.filter(|_| request.body().is_some_and(|body| body.as_bytes().is_none()));
        if let Some(size) = size {
            request
                .timeout_mut()
                .get_or_insert(10 * SILENCE_MAX + Duration::from_secs(size / UPLOAD_RATE_MIN));
        }
        let routes = if size.is_some() && self.own_for(&url).is_none() { &self.uploads } else { routes };
        let mut request = RequestBuilder::from_parts(routes.client(&url).map_err(lost)?, request);
        if let Some(Login { user, password }) = credentials.login {
            request = request.basic_auth(user, Some(password));
        }
        let mut answer = request.send().await.map_err(lost)?;
        Status::note(&mut answer, credentials.withheld.or(certificate));
        Ok(answer)
    }

    /// The credentials that the settings have for a host, and that this client may use.
    pub async fn login(&self, host: &str) -> Result<Option<Login>, SendError> {
        Ok(self.credentials(host).await?.login)
    }

    /// A sentence for an error message, if the settings have a login for this host that this client may not use.
    pub async fn withheld_login(&self, host: &str) -> Result<Option<String>, SendError> {
        Ok(self.credentials(host).await?.withheld)
    }

    pub(crate) async fn credentials(&self, host: &str) -> Result<Credentials, SendError> {
        let netrc = self.routes.settings.netrc().await?;
        Ok(self.current().await?.choose(&netrc, host, true))
    }

    /// The only way by which a login leaves its file.
    fn choose(&self, netrc: &Netrc, host: &str, has_default: bool) -> Credentials {
        let settings = &self.routes.settings;
        if settings.takes_those_of_process() {
            return Credentials { login: netrc.unbound(host, has_default).cloned(), withheld: None };
        }
        let withheld =
            netrc.has(host).then(|| settings.withholding(&format!("the login for {host} in GOSSAMER_NETRC")));
        Credentials { login: None, withheld }
    }
}

pub(crate) fn built(request: reqwest::Result<Request>) -> Result<Request, SendError> {
    request
        .map_err(|error| SendError::Connection { host: "the server".to_owned(), reason: innermost(&error) })
}

/// The whole body of an answer that must not be longer than this.
pub async fn read(mut answer: Response, bytes_max: usize) -> Result<Bytes, SendError> {
    let (url, mut content) = (answer.url().clone(), BytesMut::new());
    while let Some(piece) = answer.chunk().await.map_err(|error| SendError::lost(&url, &error))? {
        if content.len() + piece.len() > bytes_max {
            return Err(SendError::answer(&url, format!("it has more than {bytes_max} bytes")));
        }
        content.extend_from_slice(&piece);
    }
    Ok(content.freeze())
}

fn target(answer: &Response) -> Option<Url> {
    let location = answer
        .headers()
        .get(LOCATION)
        .filter(|_| matches!(answer.status().as_u16(), 301..=303 | 307 | 308))?;
    answer.url().join(std::str::from_utf8(location.as_bytes()).ok()?).ok()
}

fn builder() -> ClientBuilder {
    unlimited().read_timeout(SILENCE_MAX)
}

fn unlimited() -> ClientBuilder {
    reqwest::Client::builder()
        .user_agent(concat!("gossamer/", env!("CARGO_PKG_VERSION")))
        .connect_timeout(CONNECT_MAX)
        .pool_idle_timeout(IDLE_MAX)
        .tcp_nodelay(true)
}

fn guarded(guard: &Guard) -> ClientBuilder {
    let judge = guard.clone();
    builder()
        .referer(false)
        .no_proxy()
        .redirect(Policy::custom(move |attempt| follow(&judge, attempt)))
        .dns_resolver(GuardedResolver(guard.clone()))
}

fn follow(guard: &Guard, attempt: Attempt<'_>) -> reqwest::redirect::Action {
    if attempt.previous().len() > REDIRECTS_MAX {
        return attempt.error("too many redirects");
    }
    match check_literal(guard, attempt.url()) {
        Ok(()) => attempt.follow(),
        Err(error) => attempt.error(error),
    }
}

// === impl SendError ===

impl SendError {
    pub fn connection(url: &Url, reason: impl ToString) -> Self {
        Self::Connection { host: url.host_str().unwrap_or_default().to_owned(), reason: reason.to_string() }
    }

    pub fn answer(url: &Url, reason: impl ToString) -> Self {
        Self::Answer { host: url.host_str().unwrap_or_default().to_owned(), reason: reason.to_string() }
    }

    /// A failure while a request for this URL was sent, or its answer read.
    pub fn lost(url: &Url, error: &reqwest::Error) -> Self {
        Self::connection(url, why_lost(error))
    }

    /// Whether another attempt may succeed.
    pub fn may_pass(&self) -> bool {
        matches!(self, Self::Connection { reason, .. } if !LASTING.iter().any(|words| reason.contains(words)))
    }
}

/// The usual advice names a variable that may be set, and does not count here.
fn forbidden_to_team(url: &Url, Forbidden { address, kind }: Forbidden) -> SendError {
    let advice = "GOSSAMER_EGRESS_ALLOW does not hold for teams, so an administrator must give this repository the \
        network with --upstream-allow";
    SendError::connection(url, format!("{address} is {kind}; {advice}"))
}

fn why_lost(error: &reqwest::Error) -> String {
    let mut reason = innermost(error);
    if let Some(rustls::Error::InvalidCertificate(_)) = find(error) {
        reason += "; to trust its authority, use GOSSAMER_EGRESS_CERTS or SSL_CERT_FILE, or for an upstream --upstream-authority";
    } else if let Some(name) = Settings::unusable_proxy() {
        reason += &format!("; {name} is not the URL of an http or https proxy");
    }
    reason
}

/// The cause of an error without the URL.
pub(crate) fn innermost(error: &reqwest::Error) -> String {
    let mut cause: &dyn std::error::Error = error;
    while let Some(next) = cause.source() {
        cause = next;
    }
    if std::ptr::addr_eq(cause, error) { "no answer in time".to_owned() } else { cause.to_string() }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
    use tokio::net::{TcpListener, TcpStream};

    use super::*;

    async fn let_pass(time: Duration) {
        tokio::time::pause();
        tokio::time::advance(time).await;
        tokio::time::resume();
    }

    /// Reads a request up to this line.
    async fn accept(listener: &TcpListener, last: &str) -> TcpStream {
        let mut lines = BufReader::new(listener.accept().await.unwrap().0).lines();
        while lines.next_line().await.unwrap().unwrap() != last {}
        lines.into_inner().into_inner()
    }

    async fn local() -> (Client, TcpListener, Url) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/", listener.local_addr().unwrap()).parse().unwrap();
        (Client::new(Guard::open()).unwrap(), listener, url)
    }

    const ANSWER: &[u8] = b"HTTP/1.1 204 No Content\r\n\r\n";

    #[tokio::test]
    async fn an_upload_may_take_longer_than_an_answer() {
        let (client, listener, url) = local().await;
        let body = reqwest::Body::wrap_stream(futures::stream::iter([std::io::Result::Ok("end\n")]));
        let request = client.request(Method::PUT, &url).unwrap().header(CONTENT_LENGTH, 4).body(body);
        let server = async {
            let mut connection = accept(&listener, "end").await;
            let_pass(2 * SILENCE_MAX).await;
            tokio::time::sleep(Duration::from_millis(10)).await;
            connection.write_all(ANSWER).await.unwrap();
        };
        assert_eq!(tokio::join!(client.send(request), server).0.unwrap().status(), 204);
    }

    #[tokio::test]
    async fn a_connection_that_was_idle_for_long_is_not_used_again() {
        let (client, listener, url) = local().await;
        let mut forgotten = Vec::new();
        for _ in 0..2 {
            let server = async {
                let mut connection = accept(&listener, "").await;
                connection.write_all(ANSWER).await.unwrap();
                Ok(connection)
            };
            let (answer, connection) = tokio::try_join!(client.get(&url), server).unwrap();
            assert_eq!(answer.status(), 204);
            forgotten.push(connection);
            tokio::time::sleep(Duration::from_millis(10)).await;
            let_pass(Duration::from_secs(25)).await;
        }
    }

    #[test]
    fn addresses_that_stand_in_the_url_are_judged() {
        let client = Client::new(Guard::default()).unwrap();
        let refuses = |url: &str| client.request(Method::GET, &url.parse().unwrap()).is_err();
        for near in [
            "http://127.0.0.1/",
            "http://2130706433/",
            "https://[::1]:8080/x",
            "http://0x7f.1/",
            "file:///etc/passwd",
        ] {
            assert!(refuses(near), "{near}");
        }
        assert!(!refuses("https://mirror.example.org/epel/"));
        assert!(!refuses("http://1.1.1.1/"));
    }
}
