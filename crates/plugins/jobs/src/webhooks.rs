//! Posts messages to channels. No reason for a failure has a part of a URL, a header or an answer: each may be secret.

use std::collections::BTreeMap;
use std::time::Duration;

use gossamer_drivers::Secrets;
use gossamer_drivers::manifest::Credential;
use gossamer_egress::{Guard, GuardedResolver, Routes, SendError, Settings};
use gossamer_jobs::job::notify::{Channel, Endpoint};
use gossamer_sdk::Chain;
use reqwest::dns::Resolve as _;
use reqwest::header::{self, HeaderMap, HeaderName, HeaderValue};
use reqwest::{Client, Response, StatusCode, Url};

use crate::notify::Failure;
use crate::notify::message::Message;

/// As in Optimus, and for the webhooks of events.
const ANSWER_WITHIN: Duration = Duration::from_secs(10);

const ID: HeaderName = HeaderName::from_static("webhook-id");

/// With these, a job could address another server than the one that the guard has checked, or break the request.
const RESERVED: [HeaderName; 5] =
    [header::HOST, header::CONTENT_LENGTH, header::TRANSFER_ENCODING, header::CONNECTION, ID];

/// Wrong settings fail notifications only: an instance whose jobs have none must start.
pub(crate) struct Webhooks(Result<Egress, String>);

struct Egress {
    guard: Guard,
    settings: Settings,
    routes: Routes,
}

impl Webhooks {
    pub(crate) fn from_environment() -> Self {
        let open = || {
            let guard = Guard::from_env().map_err(|error| format!("GOSSAMER_EGRESS_ALLOW: {error}"))?;
            let settings = Settings::from_env().map_err(|error| Chain(&error).to_string())?.loopback_direct();
            let routes = Routes::new(guard.clone(), settings.clone(), None, || {
                Client::builder()
                    .user_agent(concat!("gossamer/", env!("CARGO_PKG_VERSION")))
                    .timeout(ANSWER_WITHIN)
            });
            Ok(Egress { guard, settings, routes })
        };
        Self(open())
    }

    /// Finds what can be known without a connection to the receiver.
    pub(crate) async fn check(&self, channel: &Channel, secrets: &Secrets) -> Result<(), String> {
        let Egress { guard, settings, routes } = self.0.as_ref()?;
        let (url, _) = prepare(routes, channel, secrets).await?;
        let name = url.domain().filter(|_| !settings.is_proxied(&url)).and_then(|name| name.parse().ok());
        let Some(name) = name else { return Ok(()) };
        let resolved = GuardedResolver(guard.clone()).resolve(name).await;
        resolved.map(drop).map_err(|error| discreet(&url, &SendError::connection(&url, error)))
    }

    pub(crate) async fn post(
        &self,
        channel: &Channel,
        secrets: &Secrets,
        message: &Message,
    ) -> Result<(), Failure> {
        let answer = self.send(channel, secrets, message).await;
        let answer = answer.map_err(|reason| Failure { reason, ..Failure::default() })?;
        let status = answer.status();
        if status.is_success() {
            return Ok(());
        }
        let seconds =
            answer.headers().get(header::RETRY_AFTER).and_then(|value| value.to_str().ok()?.parse().ok());
        let hint = if status.is_redirection() { ", and redirects are not followed" } else { "" };
        Err(Failure {
            reason: format!("it answered {status}{hint}"),
            is_refusal: ![StatusCode::TOO_MANY_REQUESTS, StatusCode::SERVICE_UNAVAILABLE].contains(&status),
            retry_after: Duration::from_secs(seconds.unwrap_or(0)),
        })
    }

    async fn send(
        &self,
        channel: &Channel,
        secrets: &Secrets,
        message: &Message,
    ) -> Result<Response, String> {
        let Egress { routes, .. } = self.0.as_ref()?;
        let (url, headers) = prepare(routes, channel, secrets).await?;
        let lost = |error: reqwest::Error| discreet(&url, &SendError::lost(&url, &error));
        let request = routes.client(&url).map_err(lost)?.post(url.clone());
        request.headers(headers).header(ID, &message.id).json(message).send().await.map_err(lost)
    }
}

/// Whether the project has the secrets of a channel. Reads none.
pub(crate) fn check_secrets(channel: &Channel, secrets: &Secrets) -> Result<(), String> {
    for name in channel.secrets() {
        secrets.check(name).map_err(|error| error.to_string())?;
        if !secrets.has_source(name) {
            return Err(format!(
                "the jobs plugin needs the secret {name:?} in the file that GOSSAMER_DRIVERS names"
            ));
        }
    }
    Ok(())
}

/// Reads the secrets each time, so that changing one needs no restart.
async fn prepare(routes: &Routes, channel: &Channel, secrets: &Secrets) -> Result<(Url, HeaderMap), String> {
    check_secrets(channel, secrets)?;
    let mut values = BTreeMap::new();
    for name in channel.secrets() {
        let variable = "SECRET".parse().map_err(|_| "cannot name a secret")?;
        let resolved = secrets.resolve(&[Credential { name: variable, secret: name.to_owned() }]).await;
        let resolved = resolved.map_err(|error| Chain(&error).to_string())?;
        values.extend(resolved.values().map(|value| (name, value.expose().to_owned())));
    }
    let Endpoint { url, headers, .. } =
        channel.endpoint(&values).ok_or("a template cannot work with the value of its secret")?;
    let url = Url::parse(&url).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
    let url = url.ok_or("its value is no http or https URL")?;
    routes.check(&url).await.map_err(|error| discreet(&url, &error))?;
    let parse = |(name, value): &(String, String)| {
        let allowed = name.parse::<HeaderName>().ok().filter(|name| !RESERVED.contains(name));
        let header = allowed.zip(HeaderValue::from_str(value).ok());
        header.ok_or_else(|| format!("the header {name:?} is reserved or invalid"))
    };
    Ok((url, headers.iter().map(parse).collect::<Result<_, _>>()?))
}

/// Some services put the secret of a URL into its host.
fn discreet(url: &Url, error: &SendError) -> String {
    let host = url.host_str().unwrap_or_default();
    let text = error.to_string();
    text.strip_prefix(host)
        .map_or(text.clone(), |rest| format!("its host{rest}"))
        .replace(&format!("{host:?}"), "***")
}
