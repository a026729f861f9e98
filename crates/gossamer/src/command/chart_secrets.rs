//! `gossamer chart-secrets`: the hook of the Helm chart, which creates the Secrets that are missing.
//!
//! A chart cannot do that itself where it is rendered without a cluster, as by Argo CD.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, bail};
use gossamer_identity::Authority;
use reqwest::header::CONTENT_TYPE;
use reqwest::{Certificate, Client, Response, StatusCode};
use serde_json::{Value, json};

use crate::cli::ChartSecrets;

const ANSWER_MAX: Duration = Duration::from_secs(30);
const TOKEN_BYTES: usize = 32;
const PASSWORD_BYTES: usize = 12;

struct Secrets {
    client: Client,
    url: String,
    token: String,
    labels: BTreeMap<String, String>,
}

pub(super) async fn run(options: ChartSecrets) -> anyhow::Result<()> {
    let secrets = Secrets::of(&options)?;
    if let Some(name) = &options.ca {
        let directory = tempfile::tempdir().context("cannot create a temporary directory")?;
        Authority::open_or_create(directory.path(), &options.mesh.parse()?)?;
        let root = json!({
            "tls.crt": read(&directory.path().join("ca.crt"))?, "tls.key": read(&directory.path().join("ca.key"))?,
        });
        secrets.create(name, "kubernetes.io/tls", root).await?;
    }
    if let Some(name) = &options.admin {
        let content = json!({ "token": random(TOKEN_BYTES)?, "password": random(PASSWORD_BYTES)? });
        secrets.create(name, "Opaque", content).await?;
    }
    Ok(())
}

fn read(file: &Path) -> anyhow::Result<String> {
    gossamer_disk::text::read(file).with_context(|| format!("cannot read {}", file.display()))
}

fn random(bytes: usize) -> anyhow::Result<String> {
    let mut buffer = vec![0; bytes];
    getrandom::fill(&mut buffer).context("the system gives no random numbers")?;
    Ok(buffer.iter().map(|byte| format!("{byte:02x}")).collect())
}

impl Secrets {
    fn of(options: &ChartSecrets) -> anyhow::Result<Self> {
        let authorities = Certificate::from_pem_bundle(read(&options.account.join("ca.crt"))?.as_bytes())?;
        let client = Client::builder().tls_certs_only(authorities).no_proxy().timeout(ANSWER_MAX);
        Ok(Self {
            client: client.build().context("cannot create an HTTP client")?,
            url: format!("https://kubernetes.default.svc/api/v1/namespaces/{}/secrets", options.namespace),
            token: read(&options.account.join("token"))?.trim().to_owned(),
            labels: BTreeMap::from([
                ("app.kubernetes.io/name".to_owned(), "gossamer".to_owned()),
                ("app.kubernetes.io/instance".to_owned(), options.release.clone()),
                ("app.kubernetes.io/component".to_owned(), "core".to_owned()),
            ]),
        })
    }

    /// The API server refuses a second Secret of a name, so none is ever replaced.
    async fn create(&self, name: &str, kind: &str, content: Value) -> anyhow::Result<()> {
        // The chart of 0.3.0 has rendered these Secrets, and Argo CD deletes what a chart no longer renders.
        let annotations = json!({
            "helm.sh/resource-policy": "keep",
            "argocd.argoproj.io/sync-options": "Prune=false,Delete=false",
            "argocd.argoproj.io/compare-options": "IgnoreExtraneous",
        });
        let secret = json!({
            "apiVersion": "v1", "kind": "Secret", "type": kind, "stringData": content,
            "metadata": { "name": name, "labels": self.labels, "annotations": annotations },
        });
        let request = self.client.post(&self.url).bearer_auth(&self.token).json(&secret);
        let answer = request.send().await.context("cannot reach the API server")?;
        if answer.status() != StatusCode::CONFLICT {
            checked(answer).await.with_context(|| format!("cannot create the Secret {name}"))?;
            println!("Created the Secret {name}.");
            return Ok(());
        }
        let request = self.client.patch(format!("{}/{name}", self.url)).bearer_auth(&self.token);
        let request = request.header(CONTENT_TYPE, "application/merge-patch+json");
        let answer = request.json(&json!({ "metadata": { "annotations": annotations } })).send().await;
        let answer = answer.context("cannot reach the API server")?;
        checked(answer).await.with_context(|| format!("cannot mark the Secret {name} to be kept"))?;
        println!("Kept the Secret {name}.");
        Ok(())
    }
}

async fn checked(answer: Response) -> anyhow::Result<()> {
    let status = answer.status();
    if status.is_success() {
        return Ok(());
    }
    let problem: Value = answer.json().await.unwrap_or_default();
    bail!("{status}: {}", problem.get("message").and_then(Value::as_str).unwrap_or_default())
}
