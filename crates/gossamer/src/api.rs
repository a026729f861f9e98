//! A client for a core's HTTP API.

pub(crate) mod scheme;

use std::time::Duration;

use anyhow::Context;
use futures::future::BoxFuture;
use gossamer_egress::Trust;
use gossamer_failure::find;
use gossamer_oci::push::Step;
use gossamer_oci::refusal::Code;
use gossamer_oci::{Digest, media_type};
use gossamer_server::api::calls::{self, Call};
use reqwest::header::CONTENT_TYPE;
use reqwest::{Body, ClientBuilder, Method, RequestBuilder, Response, StatusCode};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::cli::Output;
use crate::exit::{Class, Failure};
use crate::logins::{Login, Logins};

/// Long enough for a core that is starting, short enough for someone who is waiting.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// While an answer is awaited, the core is asked this often whether it lives, and has this long to say so.
const PROBE_EVERY: Duration = Duration::from_secs(10);
const PROBE_TIMEOUT: Duration = Duration::from_secs(40);

/// Of a refusal in plain text.
const REASON_CHARS_MAX: usize = 2000;

/// A client of one core. Has the user's credentials, if any are set, and never prints them.
pub(crate) struct Api {
    http: reqwest::Client,
    address: String,
    token: Option<String>,
    trust: Option<Trust>,
    fills_caches: bool,
}

impl Api {
    /// A client of the core at `address`, with the credentials from `GOSSAMER_TOKEN`, from the file that
    /// `GOSSAMER_TOKEN_FILE` names, or from the login to that core: a token, or `user:password`.
    pub(crate) fn new(address: &str) -> anyhow::Result<Self> {
        // Variable `GOSSAMER_TOKEN`: Your credentials for the command line, in place of `gossamer login`: an access
        // token, the administrator's token, another bearer token, or `user:password`.
        // Variable `GOSSAMER_TOKEN_FILE`: A file that holds these credentials.
        let mut logins = Logins::read()?;
        let url = scheme::of_core(address, &logins)?;
        let login = logins.cores.remove(&url).unwrap_or_default();
        Self::with(&url, Login { token: token()?.or(login.token), ..login })
    }

    /// A client without credentials, for an open core that this process has started. It would refuse those in the
    /// environment, which are for another core.
    pub(crate) fn anonymous(address: &str) -> anyhow::Result<Self> {
        Self::with(address, Login::default())
    }

    pub(crate) fn with(address: &str, Login { token, ca, .. }: Login) -> anyhow::Result<Self> {
        let address = scheme::probed(address)?;
        let trust =
            ca.as_deref().map(Trust::also).transpose().context("cannot use the certificate authority")?;
        let trust = trust.or_else(|| address.starts_with("https://").then(Trust::from_environment)?);
        let built = match &trust {
            Some(trust) => trust.apply(builder(&address)).build(),
            // A machine without certificates of authorities can still use plain HTTP.
            None => builder(&address).build().or_else(|_| builder(&address).tls_certs_only([]).build()),
        };
        Ok(Self {
            http: built.context("cannot create an HTTP client")?,
            address,
            token,
            trust,
            fills_caches: false,
        })
    }

    /// The same client, for which a cache of images takes pushes and does not ask its upstream.
    pub(crate) fn filling_caches(&self) -> Self {
        let Self { http, address, token, trust, .. } = self;
        Self {
            http: http.clone(),
            address: address.clone(),
            token: token.clone(),
            trust: trust.clone(),
            fills_caches: true,
        }
    }

    /// Makes the clients of other protocols in this process trust this core.
    pub(crate) fn share_trust(&self) {
        self.trust.clone().into_iter().for_each(Trust::in_this_process);
    }

    pub(crate) fn address(&self) -> &str {
        &self.address
    }

    /// For clients of other protocols.
    pub(crate) fn token(&self) -> Option<&str> {
        self.token.as_deref()
    }

    /// A request for `path`, which begins with a slash, with this client's credentials.
    pub(crate) fn request(&self, method: Method, path: &str) -> RequestBuilder {
        let mut request = self.unauthenticated(method, path);
        if self.fills_caches {
            request = request.header(gossamer_server::api::FETCHED_HEADER, "true");
        }
        let Some(token) = &self.token else { return request };
        // A token never has a colon (RFC 6750).
        match token.split_once(':') {
            Some((user, password)) => request.basic_auth(user, Some(password)),
            None => request.bearer_auth(token),
        }
    }

    fn unauthenticated(&self, method: Method, path: &str) -> RequestBuilder {
        self.http.request(method, format!("{}{path}", self.address))
    }

    /// The request for a step of a push, which still needs its body.
    pub(crate) fn request_for(&self, step: &Step) -> RequestBuilder {
        let request = self.request(step.method.clone(), &step.target);
        match &step.content_type {
            Some(content_type) => request.header(CONTENT_TYPE, content_type),
            None => request,
        }
    }

    /// Pushes blobs from memory, and then the image manifest that names them. Returns the answer to the manifest.
    pub(crate) async fn push_image(
        &self,
        repository: &str,
        tag: &str,
        blobs: Vec<Vec<u8>>,
        manifest: Body,
    ) -> anyhow::Result<Response> {
        for blob in blobs {
            let step = Step::put_blob(repository, &Digest::sha256(&blob));
            self.send(self.request_for(&step).body(blob)).await?;
        }
        let step = Step::put_manifest(repository, tag, media_type::IMAGE_MANIFEST);
        self.send(self.request_for(&step).body(manifest)).await
    }

    /// Sends `request`. Any status but 2xx is a failure with the core's reason.
    pub(crate) async fn send(&self, request: RequestBuilder) -> anyhow::Result<Response> {
        let response = tokio::select! {
            response = request.send() => response,
            failure = Box::pin(self.until_silent()) => return Err(failure.into()),
        };
        let response = response.map_err(|error| {
            let advice = if let Some(rustls::Error::InvalidCertificate(_)) = find(&error) {
                "To trust the core's certificate, give it to `gossamer login --ca FILE`, or set SSL_CERT_FILE."
            } else {
                "Is the registry running there? Start it, or name another with `gossamer login` or --address. To try one, run `gossamer dev`."
            };
            let failure = Failure::new(Class::Unavailable, format!("cannot reach {}", self.address)).advise(advice);
            anyhow::Error::new(error.without_url()).context(failure)
        })?;
        if response.status().is_success() {
            return Ok(response);
        }
        Err(refusal(response, self.token.is_some()).await.into())
    }

    /// Calls have no time limit, since some take hours. A core that is stopping refuses probes, and still answers its calls.
    async fn until_silent(&self) -> Failure {
        loop {
            tokio::time::sleep(PROBE_EVERY).await;
            let probe = self.http.get(format!("{}/livez", self.address)).timeout(PROBE_TIMEOUT).send().await;
            if probe.is_err_and(|error| error.is_timeout() && !error.is_connect()) {
                return Failure::new(Class::Unavailable, format!("{} does not answer", self.address))
                    .advise("See whether the core hangs. It may still carry out the command.");
            }
        }
    }

    /// Like [`send`](Self::send), but none for 404.
    pub(crate) async fn find(&self, request: RequestBuilder) -> anyhow::Result<Option<Response>> {
        if_found(self.send(request).await)
    }

    /// Sends `request`, and reads its answer as JSON.
    pub(crate) async fn call<T: DeserializeOwned>(
        &self,
        request: RequestBuilder,
    ) -> anyhow::Result<Answer<T>> {
        let json = self.json(request).await?;
        Ok(Answer { typed: T::deserialize(&json).context("cannot read the core's answer")?, json })
    }

    /// Sends a GET request for `path` and parses the JSON of the answer.
    pub(crate) async fn get(&self, path: &str) -> anyhow::Result<Value> {
        self.json(self.request(Method::GET, path)).await
    }

    /// The future is boxed, so that the many instances of [`call`](Self::call) share its code.
    fn json(&self, request: RequestBuilder) -> BoxFuture<'_, anyhow::Result<Value>> {
        Box::pin(async { self.send(request).await?.json().await.context("the core's answer is not JSON") })
    }
}

// === the typed calls of the admin API ===

impl Api {
    /// Makes a call that takes no input.
    pub(crate) fn ask<A: DeserializeOwned>(
        &self,
        call: Call<(), A>,
    ) -> impl Future<Output = anyhow::Result<Answer<A>>> {
        self.call(self.request_of(call))
    }

    /// Makes a call with its query or body.
    pub(crate) fn ask_with<'a, I: Serialize, A: DeserializeOwned>(
        &'a self,
        call: Call<I, A>,
        input: &I,
    ) -> impl Future<Output = anyhow::Result<Answer<A>>> + use<'a, I, A> {
        self.call(self.request_with(call, input))
    }

    /// Makes a call that has its credentials in its body, without those of this client.
    pub(crate) async fn ask_unauthenticated<I: Serialize, A: DeserializeOwned>(
        &self,
        call: Call<I, A>,
        body: &I,
    ) -> anyhow::Result<Answer<A>> {
        self.call(self.unauthenticated(method(call.endpoint().method), &call.path()).json(body)).await
    }

    /// The request of [`ask`](Self::ask), for callers that add to it or read the response themselves.
    pub(crate) fn request_of<A>(&self, call: Call<(), A>) -> RequestBuilder {
        self.request(method(call.endpoint().method), &call.path())
    }

    /// The request of [`ask_with`](Self::ask_with).
    pub(crate) fn request_with<I: Serialize, A>(&self, call: Call<I, A>, input: &I) -> RequestBuilder {
        let of_call = call.endpoint().method;
        let request = self.request(method(of_call), &call.path());
        if of_call == calls::Method::Get { request.query(input) } else { request.json(input) }
    }
}

fn method(of_call: calls::Method) -> Method {
    match of_call {
        calls::Method::Get => Method::GET,
        calls::Method::Post => Method::POST,
        calls::Method::Put => Method::PUT,
        calls::Method::Delete => Method::DELETE,
    }
}

/// Turns the failure for a 404 into none.
pub(crate) fn if_found<T>(result: anyhow::Result<T>) -> anyhow::Result<Option<T>> {
    match result {
        Err(error) if error.downcast_ref::<Failure>().is_some_and(|it| it.class == Class::NotFound) => {
            Ok(None)
        }
        result => result.map(Some),
    }
}

/// An answer of the admin API. Its JSON also has what only a newer core knows.
pub(crate) struct Answer<T> {
    pub(crate) typed: T,
    pub(crate) json: Value,
}

impl<T> Answer<T> {
    /// Prints the JSON, or has `text` print it for people.
    pub(crate) fn print(&self, output: Output, text: impl FnOnce(&T)) -> anyhow::Result<()> {
        match output {
            Output::Json => crate::print::json(&self.json)?,
            Output::Text => text(&self.typed),
        }
        Ok(())
    }
}

pub(crate) fn builder(url: &str) -> ClientBuilder {
    let builder = reqwest::Client::builder()
        .user_agent(concat!("gossamer/", env!("CARGO_PKG_VERSION")))
        .connect_timeout(CONNECT_TIMEOUT)
        .tcp_nodelay(true);
    if is_loopback(url) { builder.no_proxy() } else { builder }
}

pub(crate) fn is_loopback(address: &str) -> bool {
    address.parse().is_ok_and(|url| gossamer_egress::is_loopback(&url))
}

async fn refusal(response: Response, is_logged_in: bool) -> Failure {
    let status = response.status();
    let class = match status {
        StatusCode::NOT_FOUND => Class::NotFound,
        StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => Class::Refused,
        StatusCode::SERVICE_UNAVAILABLE | StatusCode::BAD_GATEWAY | StatusCode::GATEWAY_TIMEOUT => {
            Class::Unavailable
        }
        _ => Class::Failed,
    };
    let code = Code::of_answer(status, response.headers());
    let reason = reason(response).await.unwrap_or_else(|| "the core gave no reason".to_owned());
    let is_known_user = status == StatusCode::FORBIDDEN && is_logged_in;
    let advice = if class == Class::Refused { advice(code, is_known_user).map(str::to_owned) } else { None };
    Failure { class, message: format!("{status}: {reason}"), advice, status: Some(status), code: Some(code) }
}

/// What to do about a 401 or a 403. None if the reason says it, and other credentials do not help.
fn advice(code: Code, is_known_user: bool) -> Option<&'static str> {
    Some(match (code, is_known_user) {
        (Code::Quota | Code::UserDisabled | Code::TemporaryPassword | Code::NoBinding, _) => return None,
        (Code::TokenScope, _) => "Use a token that has this right; `gossamer whoami` shows what yours has.",
        (Code::Guard, _) => "`gossamer advisories affected` lists what guards refuse, and why.",
        (Code::Policy | Code::Undecidable, _) => {
            "An administrator sees the rule with `gossamer explain` and the ID of the decision."
        }
        (_, true) => "Ask the team's owner or an administrator. `gossamer whoami` shows who you are.",
        (_, false) => {
            "Run `gossamer login`, or set GOSSAMER_TOKEN to an access token or user:password, or GOSSAMER_TOKEN_FILE to the administrator's token, <data>/admin.token."
        }
    })
}

/// From the error of a core (RFC 9457), of its registry, of a plugin with Beskar's API, or of a package format.
async fn reason(response: Response) -> Option<String> {
    let kind = response.headers().get(CONTENT_TYPE);
    let is_text = kind.is_some_and(|kind| kind.as_bytes().starts_with(b"text/plain"));
    let body = response.bytes().await.ok()?;
    let reason = match serde_json::from_slice::<Value>(&body) {
        Ok(json) => {
            let at = |pointer| json.pointer(pointer)?.as_str().map(str::to_owned);
            let errors = json.get("errors").and_then(Value::as_array).into_iter().flatten();
            let errors: Vec<_> =
                errors.filter_map(|error| error.get("message").or(error.get("detail"))?.as_str()).collect();
            let single = ["/detail", "/error/message", "/error"].into_iter().find_map(at);
            single.or((!errors.is_empty()).then(|| errors.join("; "))).or(at("/title"))?
        }
        Err(_) if is_text => {
            let text = String::from_utf8_lossy(&body).trim().replace(char::is_control, " ");
            text.chars().take(REASON_CHARS_MAX).collect()
        }
        Err(_) => return None,
    };
    (!reason.is_empty()).then_some(reason)
}

fn token() -> anyhow::Result<Option<String>> {
    if let Ok(token) = std::env::var("GOSSAMER_TOKEN") {
        return Ok(Some(token.trim().to_owned()));
    }
    let Ok(path) = std::env::var("GOSSAMER_TOKEN_FILE") else { return Ok(None) };
    let token =
        gossamer_disk::text::read(&path).with_context(|| format!("cannot read the token file {path}"))?;
    Ok(Some(token.trim().to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_user_can_have_a_password_instead_of_a_token() {
        let header = |token: &str| {
            let api = Api { token: Some(token.to_owned()), ..Api::anonymous("http://core").unwrap() };
            let request = api.request(Method::GET, "/v2/").build().unwrap();
            request.headers()["authorization"].to_str().unwrap().to_owned()
        };
        assert_eq!(header("abc"), "Bearer abc");
        assert_eq!(header("alice:a:b"), "Basic YWxpY2U6YTpi");
    }

    #[test]
    fn an_address_needs_no_scheme() {
        let url = |address: &str| {
            let api = Api::anonymous(address).unwrap();
            api.request(Method::GET, "/v2/").build().unwrap().url().to_string()
        };
        let closed = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
        assert_eq!(url(&closed.to_string()), format!("http://{closed}/v2/"));
        assert_eq!(url("https://registry.example.org/"), "https://registry.example.org/v2/");
    }
}
