//! `gossamer admin`: what the images of tasks call to get their context.

use std::time::Duration;

use anyhow::Context as _;
use gossamer_jobs::context::Context;
use gossamer_jobs::output;
use gossamer_jobs::plugin::Kind;
use gossamer_jobs::runtime::parse_time;
use gossamer_oci::escape;
use reqwest::{Client, Response, StatusCode};
use serde::Deserialize;
use serde_json::json;

use crate::cli::{Admin, AdminBuild, BuildInstance};
use crate::exit::{Class, Failure};

/// (optimus `cmd/opctl/commands`)
const CONNECT_MAX: Duration = Duration::from_secs(2);
const ANSWER_MAX: Duration = Duration::from_secs(60);

/// The largest answer, in bytes: all assets of a job twice, as they are and rendered, with room for escapes.
const ANSWER_BYTES_MAX: usize = 64 * 1024 * 1024;

#[derive(Deserialize)]
struct Answer {
    #[serde(default)]
    context: Context,
}

#[derive(Deserialize)]
struct Refusal {
    #[serde(default)]
    message: String,
}

pub(super) async fn run(command: Admin) -> anyhow::Result<()> {
    let Admin::Build(AdminBuild::Instance(options)) = command;
    let BuildInstance { job, project, output_dir, kind, name, scheduled_at, host } = options;
    let kind: Kind = kind.parse()?;
    parse_time(&scheduled_at).map_err(anyhow::Error::msg)?;
    let url = format!(
        "http://{host}/api/v1/project/{}/job/{}/instance",
        escape::component(&project),
        escape::component(&job)
    );
    let body = json!({
        "scheduled_at": scheduled_at,
        "instance_name": name,
        "instance_type": kind.to_string().to_uppercase(),
    });
    // The host is beside the task, never behind a proxy, and many images have no certificates of authorities.
    let client = Client::builder().no_proxy().tls_certs_only([]);
    let client = client.connect_timeout(CONNECT_MAX).timeout(ANSWER_MAX).build()?;
    let answered = client.post(url).json(&body).send().await.map_err(|error| {
        let failure = Failure::new(Class::Unavailable, format!("cannot reach {host}"));
        anyhow::Error::new(error.without_url()).context(failure)
    })?;
    let (status, answer) = (answered.status(), read(answered).await?);
    if !status.is_success() {
        let class = if status == StatusCode::NOT_FOUND { Class::NotFound } else { Class::Failed };
        let reason = serde_json::from_slice::<Refusal>(&answer).map(|refusal| refusal.message);
        return Err(Failure::new(class, format!("{status}: {}", reason.unwrap_or_default())).into());
    }
    let Answer { context } = serde_json::from_slice(&answer).context("the answer is not a context")?;
    let left_out = output::write(&output_dir, &context)
        .with_context(|| format!("cannot write to {}", output_dir.display()))?;
    for name in left_out {
        eprintln!("gossamer: left out {name:?}, which cannot be the name of a variable");
    }
    Ok(())
}

async fn read(mut response: Response) -> anyhow::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    while let Some(piece) = response.chunk().await.context("the answer ended early")? {
        anyhow::ensure!(bytes.len() + piece.len() <= ANSWER_BYTES_MAX, "the answer is too large");
        bytes.extend_from_slice(&piece);
    }
    Ok(bytes)
}
