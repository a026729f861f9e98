//! `gossamer pypi`: the settings of Python package indexes, with the API of the pypi plugin.

use anyhow::Context as _;
use gossamer_oci::escape;
use reqwest::Method;
use serde_json::{Value, json};

use super::managed::Managed;
use crate::api::Api;
use crate::cli::{Output, Pypi, PypiUpstream, PypiYank};
use crate::print;

pub(super) async fn run(command: Pypi, api: &Api, output: Output) -> anyhow::Result<()> {
    match command {
        Pypi::Upstream(options) => upstream(options, api, output).await,
        Pypi::Yank(options) => yank(options, api, output).await,
    }
}

async fn upstream(options: PypiUpstream, api: &Api, output: Output) -> anyhow::Result<()> {
    let PypiUpstream { repository, url, remove } = options;
    let repository = Managed::resolve(api, "pypi", &repository).await?;
    let path = format!("/{}/upstream", repository.name);
    let setting = match url {
        Some(url) => {
            let setting = json!({ "url": url });
            api.send(api.request(Method::PUT, &path).json(&setting)).await?;
            setting
        }
        None if remove => {
            api.send(api.request(Method::DELETE, &path)).await?;
            json!({ "url": null })
        }
        None => api.get(&path).await?,
    };
    match (output, setting.get("url").and_then(Value::as_str)) {
        (Output::Json, _) => print::json(&setting)?,
        (Output::Text, Some(url)) => println!("{url}"),
        (Output::Text, None) => println!("{repository} has no upstream."),
    }
    Ok(())
}

async fn yank(options: PypiYank, api: &Api, output: Output) -> anyhow::Result<()> {
    let PypiYank { repository, project, release: version, reason, undo } = options;
    let yanked = reason.map_or(json!(!undo), Value::from);
    let wish = json!({ "version": version, "yanked": yanked });
    let repository = Managed::resolve(api, "pypi", &repository).await?;
    let path = format!("/{}/simple/{}/", repository.name, escape::component(&project));
    let sent = api.send(api.request(Method::PATCH, &path).json(&wish)).await;
    sent.with_context(|| format!("cannot change {project} {version}"))?;
    match output {
        Output::Json => print::json(&wish)?,
        Output::Text if undo => println!("Installers may choose {project} {version} again."),
        Output::Text => println!("Installers avoid {project} {version}."),
    }
    Ok(())
}
