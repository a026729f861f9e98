//! A client for the agent: HTTP over the socket that its configuration names.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context;
use gossamer_agent::Config;
use gossamer_oci::escape;
use reqwest::{Body, Method, Response, StatusCode};
use serde_json::Value;

use crate::exit::{Class, Failure};

/// Until an answer begins.
const ANSWER_MAX: Duration = Duration::from_secs(60);

pub(in crate::command) struct AgentClient {
    http: reqwest::Client,
    path: PathBuf,
}

/// The path of a request about a process. The name may contain any characters.
pub(super) fn process(name: &str, what: &str) -> String {
    format!("/v1/processes/{}/{what}", escape::component(name))
}

// === impl AgentClient ===

impl AgentClient {
    pub(in crate::command) fn of(config: &Config) -> anyhow::Result<Self> {
        let path = config.control();
        let http = reqwest::Client::builder().unix_socket(path.clone()).no_proxy();
        // Without TLS, no certificates are needed, and the machine may have none.
        let http = http.tls_certs_only([]).build().context("cannot create an HTTP client")?;
        Ok(Self { http, path })
    }

    pub(super) async fn get(&self, path: &str) -> anyhow::Result<Response> {
        self.send(Method::GET, path, Body::default()).await
    }

    pub(in crate::command) async fn get_json(&self, path: &str) -> anyhow::Result<Value> {
        self.get(path).await?.json().await.context("the agent's answer is not JSON")
    }

    /// Returns the agent's answer, or null if it has no body.
    pub(super) async fn post(&self, path: &str) -> anyhow::Result<Value> {
        let answer = self.post_stream(path, Body::default()).await?.bytes().await;
        let answer = answer.context("the agent's answer is incomplete")?;
        Ok(serde_json::from_slice(&answer).unwrap_or_default())
    }

    /// Sends a request whose body may continue while the answer arrives.
    pub(super) async fn post_stream(&self, path: &str, body: Body) -> anyhow::Result<Response> {
        self.send(Method::POST, path, body).await
    }

    async fn send(&self, method: Method, path: &str, body: Body) -> anyhow::Result<Response> {
        let sent = self.http.request(method, format!("http://agent{path}")).body(body).send();
        let sent = tokio::time::timeout(ANSWER_MAX, sent).await.map_err(|_| {
            Failure::new(Class::Unavailable, format!("the agent at {} does not answer", self.path.display()))
                .advise("See its log.")
        })?;
        let answer = sent.map_err(|error| {
            let failure =
                Failure::new(Class::Unavailable, format!("no agent answers at {}", self.path.display()))
                    .advise("Is it running with the same --config? Only the agent's own user can connect.");
            anyhow::Error::new(error.without_url()).context(failure)
        })?;
        let status = answer.status();
        if status.is_success() {
            return Ok(answer);
        }
        let problem: Value = answer.json().await.unwrap_or_default();
        let detail = problem.get("detail").and_then(Value::as_str).unwrap_or("the agent gave no reason");
        let class = match status {
            StatusCode::NOT_FOUND => Class::NotFound,
            StatusCode::SERVICE_UNAVAILABLE => Class::Unavailable,
            _ => Class::Failed,
        };
        Err(Failure::new(class, detail.to_owned()).into())
    }
}
