//! Checks an upstream that somebody sets, and says which flag of `gossamer repo set` mends a failure.

use std::time::Duration;

use futures::future::BoxFuture;
use reqwest::Response;
use tokio::time::timeout;
use url::Url;

use crate::own::networks;
use crate::routes::check_literal;
use crate::{Client, RemoteRegistry, SendError, Status};

/// Somebody waits at a terminal.
const ANSWER_MAX: Duration = Duration::from_secs(5);

const UNREACHABLE: &str = "check the host and port in --upstream, the firewall and the proxy";
const CLIENT_CERTIFICATE: &str =
    "give a client certificate that it accepts, with --upstream-certificate and --upstream-key";

/// By words in the reason: rustls and the system's resolver have no other way through hyper. The first match counts.
const ADVICE: [(&str, &str); 10] = [
    (
        "GOSSAMER_EGRESS_ALLOW",
        "an administrator can allow the upstream's own address with --upstream-allow NETWORK",
    ),
    ("lookup address", "its name has no address here, so check --upstream"),
    ("not valid for name", "use a name in --upstream that its certificate has"),
    ("certificate expired", "the upstream needs a new certificate"),
    ("invalid peer certificate", "name the authority of its certificate with --upstream-authority FILE"),
    ("Certificate", CLIENT_CERTIFICATE),
    ("UnknownCA", CLIENT_CERTIFICATE),
    ("HandshakeFailure", CLIENT_CERTIFICATE),
    ("corrupt message", "it does not speak TLS, so check the scheme and port in --upstream"),
    ("cannot be used", "check --upstream"),
];

#[derive(Debug, Default)]
pub struct Trial {
    pub failure: Option<String>,
    /// None without an answer.
    pub status: Option<u16>,
}

impl Client {
    /// Why an address that stands in the URL may not be reached. `allow` takes the place of the repository's stored
    /// leave. The upstream gets no request, and an error means that no core has answered.
    pub async fn refusal_of(&self, url: &Url, allow: Option<&[String]>) -> Result<Option<String>, SendError> {
        let client = self.latest().await?;
        let guard = match allow.map(networks) {
            Some(Ok(networks)) => client.routes.guard.clone().and_networks(networks),
            Some(Err(mistake)) => return Ok(Some(mistake)),
            None => client.routes_to(url, &url.origin()).guard.clone(),
        };
        Ok(check_literal(&guard, url).err().map(|error| of_error(&error.into())))
    }

    /// Asks once for the URL, and says what has failed. An error means that no core has answered.
    pub async fn try_upstream(&self, url: &Url) -> Result<Option<String>, SendError> {
        Ok(self.trial(url).await?.failure)
    }

    /// The same, with the status.
    pub async fn trial(&self, url: &Url) -> Result<Trial, SendError> {
        let client = self.latest().await?.into_owned().for_upstream(url);
        Ok(trial(Box::pin(async { client.get(url).await.map(Some) })).await)
    }
}

impl RemoteRegistry {
    /// Logs in once, and says what has failed.
    pub fn try_upstream(&self) -> BoxFuture<'_, Option<String>> {
        Box::pin(async { trial(Box::pin(self.log_in())).await.failure })
    }
}

/// An attempt that gives no answer has found nothing wrong.
async fn trial(attempt: BoxFuture<'_, Result<Option<Response>, SendError>>) -> Trial {
    let answered = |host: &str, status: &Status| Trial {
        failure: of_status(host, status),
        status: Some(status.code().as_u16()),
    };
    let failed = |failure| Trial { failure: Some(failure), status: None };
    match timeout(ANSWER_MAX, attempt).await {
        Ok(Ok(None)) => Trial::default(),
        Ok(Ok(Some(answer))) => answered(answer.url().host_str().unwrap_or_default(), &Status::of(&answer)),
        Ok(Err(SendError::Withheld { host, status })) => answered(&host, &status),
        Ok(Err(error)) => failed(of_error(&error)),
        Err(_) => failed(format!("the upstream has not answered within {ANSWER_MAX:?}: {UNREACHABLE}")),
    }
}

fn of_status(host: &str, status: &Status) -> Option<String> {
    let login = "give a login that it accepts, with --upstream-user and --upstream-password-file, or with --upstream-token-file";
    let advice = match status.code().as_u16() {
        // nginx answers so to a client without a certificate.
        400 => format!("check --upstream, or {CLIENT_CERTIFICATE}"),
        401 => login.to_owned(),
        403 => format!("unless it only refuses to list its content, {login}"),
        407 => "check the login of the proxy".to_owned(),
        408 | 429 | 500.. => "it is busy or failing, so check --upstream or try again later".to_owned(),
        // Many upstreams have no page at their base URL.
        _ => return None,
    };
    Some(format!("{host} answered {status}: {advice}"))
}

fn of_error(error: &SendError) -> String {
    let reason = error.to_string();
    match ADVICE.iter().find(|(words, _)| reason.contains(words)) {
        // After a semicolon comes advice for every kind of request.
        Some((_, advice)) => format!("{}: {advice}", reason.split(';').next().unwrap_or_default()),
        None => format!("{reason}: {UNREACHABLE}"),
    }
}
