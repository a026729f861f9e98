//! One repository of the format under test, as its clients see it.

use std::fmt;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use axum::body::Bytes;
use gossamer_oci::refusal::Code;
use reqwest::{Method, RequestBuilder, StatusCode};
use serde::Deserialize;
use serde_json::Value;

use super::rig::Rig;
use super::samples::{Sample, Upload};

/// Longer than a sidecar waits for a function by default, since its error names the function.
const ANSWER_MAX: Duration = Duration::from_secs(70);

pub(super) struct Repository<'a> {
    rig: &'a Rig,
    /// Such as `artifacts/charts/samples`.
    pub(super) name: String,
}

#[derive(Debug)]
pub(super) struct Answer {
    request: String,
    pub(super) status: StatusCode,
    headers: reqwest::header::HeaderMap,
    pub(super) body: Bytes,
}

#[derive(Deserialize)]
pub(super) struct Package {
    pub(super) name: String,
    pub(super) versions: Vec<String>,
}

#[derive(Deserialize)]
struct Packages {
    packages: Vec<Package>,
}

impl<'a> Repository<'a> {
    pub(super) fn new(rig: &'a Rig, name: &str) -> Self {
        Self { rig, name: format!("artifacts/{}/{name}", rig.plugin) }
    }

    pub(super) async fn get(&self, path: &str) -> anyhow::Result<Answer> {
        Answer::to(self.request(Method::GET, path), format!("GET {path}")).await
    }

    pub(super) async fn send(
        &self,
        Upload { method, path, headers, body }: &Upload,
    ) -> anyhow::Result<Answer> {
        let request = self.request(method.clone(), path).headers(headers.clone()).body(body.clone());
        Answer::to(request, format!("{method} /{:.80}", path.strip_prefix('/').unwrap_or(path))).await
    }

    /// Makes a call of the host's API, which must succeed.
    pub(super) async fn call(
        &self,
        method: Method,
        call: &str,
        keys: &[(&str, Value)],
    ) -> anyhow::Result<Answer> {
        let own = ("repository", Value::from(self.name.as_str()));
        let body: Value = keys.iter().cloned().chain([own]).collect();
        let path = format!("/artifacts/{}/api/v1/repository/{call}", self.rig.plugin);
        Answer::to(self.rig.api.request(method, &path).json(&body), call.to_owned()).await?.successful()
    }

    pub(super) async fn packages(&self) -> anyhow::Result<Vec<Package>> {
        let answer = self.call(Method::GET, "packages", &[("limit", Value::from(1000))]).await?;
        Ok(serde_json::from_slice::<Packages>(&answer.body)?.packages)
    }

    /// One for each file, also for those that no index shows.
    pub(super) async fn tags(&self) -> anyhow::Result<Vec<Value>> {
        let request = self.rig.api.request(Method::GET, &format!("/v2/{}/files/tags/list", self.name));
        let Some(answer) = self.rig.api.find(request).await? else { return Ok(Vec::new()) };
        Ok(answer.json::<Value>().await?.get("tags").and_then(Value::as_array).cloned().unwrap_or_default())
    }

    /// Whether the sample's index shows it.
    pub(super) async fn shows(&self, sample: &Sample) -> anyhow::Result<bool> {
        let index = self.get(&sample.index).await?;
        let is_missing = [StatusCode::NOT_FOUND, StatusCode::GONE].contains(&index.status);
        Ok(!is_missing && index.successful()?.contains(&sample.shows))
    }

    /// Fails unless each sample is in its index, and is downloaded unchanged.
    pub(super) async fn ensure_has(&self, samples: &[Sample]) -> anyhow::Result<()> {
        for sample @ Sample { index, shows, download, content, .. } in samples {
            ensure!(self.shows(sample).await?, "{index} does not show {shows:?}");
            let file = self.get(download).await?.successful()?;
            ensure!(file.body == *content, "{download} has other content than the sample");
        }
        Ok(())
    }

    pub(super) async fn indexes(&self, samples: &[Sample]) -> anyhow::Result<Vec<Bytes>> {
        let mut indexes = Vec::new();
        for sample in samples {
            indexes.push(self.get(&sample.index).await?.successful()?.body);
        }
        Ok(indexes)
    }

    fn request(&self, method: Method, path: &str) -> RequestBuilder {
        self.rig.api.request(method, &format!("/{}/{}", self.name, path.strip_prefix('/').unwrap_or(path)))
    }
}

impl Answer {
    async fn to(builder: RequestBuilder, request: String) -> anyhow::Result<Self> {
        let unanswered = || format!("no answer to {request}");
        let answer = builder.timeout(ANSWER_MAX).send().await.with_context(unanswered)?;
        let headers = answer.headers().clone();
        let (status, body) = (answer.status(), answer.bytes().await.with_context(unanswered)?);
        Ok(Self { request, status, headers, body })
    }

    pub(super) fn successful(self) -> anyhow::Result<Self> {
        if self.status.is_success() { Ok(self) } else { Err(anyhow::Error::msg(self)) }
    }

    pub(super) fn lacks_function(&self) -> bool {
        Code::of_answer(self.status, &self.headers) == Code::MissingFunction
    }

    pub(super) fn contains(&self, text: &str) -> bool {
        String::from_utf8_lossy(&self.body).contains(text)
    }
}

impl fmt::Display for Answer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let body = String::from_utf8_lossy(&self.body).replace(char::is_control, " ");
        let colon = if body.trim().is_empty() { "" } else { ": " };
        write!(f, "{} returned {}{colon}{:.400}", self.request, self.status, body.trim())
    }
}
