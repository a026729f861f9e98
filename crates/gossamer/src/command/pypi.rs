//! `gossamer pypi`: yanks versions, with the API of the pypi plugin.

use anyhow::Context as _;
use gossamer_oci::escape;
use reqwest::Method;
use serde_json::{Value, json};

use super::managed::Managed;
use crate::api::Api;
use crate::cli::{Output, Pypi, PypiYank};
use crate::print;

pub(super) async fn run(command: Pypi, api: &Api, output: Output) -> anyhow::Result<()> {
    match command {
        Pypi::Yank(options) => yank(options, api, output).await,
    }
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
