//! Nomad's HTTP API: where it is, and which of its failures pass.

use std::time::SystemTime;

use gossamer_egress::Client;
use reqwest::header::DATE;
use reqwest::{Method, RequestBuilder, Response};
use serde::de::DeserializeOwned;
use serde_json::Value;
use url::Url;

use crate::Error;
use crate::http::{self, retrying, variable};

/// Variables of the `nomad` command that have no effect here.
const UNSUPPORTED: [&str; 3] = ["NOMAD_CAPATH", "NOMAD_HTTP_AUTH", "NOMAD_TLS_SERVER_NAME"];

/// What Nomad says if a job has changed since the caller has read or written it.
const CONFLICTS: [&str; 6] = [
    "Enforcing job modify index",
    "enforcing version",
    "unpermitted metadata keys",
    "did not provide required meta keys",
    "parameterized job not found",
    "\" is stopped",
];

/// Other refusals that come with the status 500, like an outage.
const REFUSALS: [&str; 5] = [
    "nonexistent namespace",
    "nonexistent node pool",
    "No path to region",
    "cannot update",
    "not a parameterized job",
];

pub(super) type Query<'a> = [(&'a str, &'a str)];

pub(super) struct Api {
    client: Client,
    /// With the namespace and the region as its query.
    base: Url,
    token: Option<String>,
}

impl Api {
    pub(super) fn from_env() -> Result<Self, Error> {
        let skips =
            variable("NOMAD_SKIP_VERIFY").is_some_and(|value| !["0", "false"].contains(&value.as_str()));
        let unsupported = UNSUPPORTED.into_iter().find(|name| variable(name).is_some());
        if let Some(name) = unsupported.or(skips.then_some("NOMAD_SKIP_VERIFY")) {
            return Err(Error::Settings(format!(
                "{name} is not supported; use NOMAD_CACERT and NOMAD_TOKEN"
            )));
        }
        let address = variable("NOMAD_ADDR").unwrap_or_else(|| "http://127.0.0.1:4646".to_owned());
        let base = Url::parse(&address).ok().filter(|url| ["http", "https"].contains(&url.scheme()));
        let mut base =
            base.ok_or_else(|| Error::Settings("NOMAD_ADDR is not an http or https URL".to_owned()))?;
        for (key, name) in [("namespace", "NOMAD_NAMESPACE"), ("region", "NOMAD_REGION")] {
            base.query_pairs_mut().extend_pairs(variable(name).map(|value| (key, value)));
        }
        let pem = |name| {
            let text = variable(name).map(gossamer_disk::text::read).transpose();
            text.map(Option::unwrap_or_default).map_err(|error| Error::Settings(format!("{name}: {error}")))
        };
        let (authorities, chain, key) =
            (pem("NOMAD_CACERT")?, pem("NOMAD_CLIENT_CERT")?, pem("NOMAD_CLIENT_KEY")?);
        let settings =
            http::settings()?.certificates_for(&base, &authorities, &chain, &key).map_err(Error::settings)?;
        Ok(Self { client: http::client(settings)?, base, token: variable("NOMAD_TOKEN") })
    }

    #[cfg(test)]
    pub(super) fn at(base: Url) -> Result<Self, Error> {
        Ok(Self { client: http::client(gossamer_egress::Settings::default())?, base, token: None })
    }

    fn request(&self, method: Method, path: &[&str]) -> Result<RequestBuilder, Error> {
        let mut url = self.base.clone();
        if let Ok(mut segments) = url.path_segments_mut() {
            segments.pop_if_empty().push("v1").extend(path);
        }
        let request = self.client.request(method, &url).map_err(Error::settings)?;
        Ok(self.token.iter().fold(request, RequestBuilder::bearer_auth))
    }

    async fn send(&self, request: RequestBuilder) -> Result<Response, Error> {
        match http::accepted(self.client.send(request).await?).await {
            Err(Error::Unavailable(said)) if has_any(&said, &CONFLICTS) || has_any(&said, &REFUSALS) => {
                Err(Error::Rejected(said))
            }
            Err(Error::Unavailable(said)) if has_any(&said, &["ACL token", "Permission denied"]) => {
                Err(Error::Denied(said))
            }
            // An election has the status 500 too.
            Err(Error::Unavailable(said)) if has_any(&said, &["No cluster leader"]) => Err(Error::Busy(said)),
            answer => answer,
        }
    }

    /// The only call that is not retried: its caller reads the body.
    pub(super) async fn open(&self, path: &[&str], query: &Query<'_>) -> Result<Response, Error> {
        self.send(self.request(Method::GET, path)?.query(query)).await
    }

    pub(super) async fn get<T: DeserializeOwned>(
        &self,
        path: &[&str],
        query: &Query<'_>,
    ) -> Result<T, Error> {
        retrying(|| async { http::json(self.open(path, query).await?).await }).await
    }

    /// Also returns the time by Nomad's clock, which ours may differ from.
    pub(super) async fn get_dated<T: DeserializeOwned>(
        &self,
        path: &[&str],
    ) -> Result<(T, SystemTime), Error> {
        retrying(|| async {
            let answer = self.open(path, &[]).await?;
            let date = answer
                .headers()
                .get(DATE)
                .and_then(|date| httpdate::parse_http_date(date.to_str().ok()?).ok());
            Ok((http::json(answer).await?, date.unwrap_or_else(SystemTime::now)))
        })
        .await
    }

    /// The request must be idempotent.
    pub(super) async fn post<T: DeserializeOwned>(
        &self,
        path: &[&str],
        query: &Query<'_>,
        body: &Value,
    ) -> Result<T, Error> {
        retrying(|| async {
            http::json(self.send(self.request(Method::POST, path)?.query(query).json(body)).await?).await
        })
        .await
    }

    pub(super) async fn stop(&self, job: &str) -> Result<(), Error> {
        retrying(|| async { self.send(self.request(Method::DELETE, &["job", job])?).await.map(drop) }).await
    }
}

/// `None` if somebody else has changed the job first.
pub(super) fn unless_conflict<T>(result: Result<T, Error>) -> Result<Option<T>, Error> {
    match result {
        Err(Error::Rejected(said)) if has_any(&said, &CONFLICTS) => Ok(None),
        other => other.map(Some),
    }
}

pub(super) fn has_any(text: &str, phrases: &[&str]) -> bool {
    phrases.iter().any(|phrase| text.contains(phrase))
}
