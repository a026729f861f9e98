//! helm's `repositories.yaml`.

use std::path::PathBuf;

use anyhow::Context as _;
use serde_json::{Map, Value, json};

use super::{Client, config, named_by};

pub(super) fn file() -> anyhow::Result<PathBuf> {
    let directory = named_by("HELM_CONFIG_HOME").map_or_else(|| config("helm"), Ok)?;
    Ok(named_by("HELM_REPOSITORY_CONFIG").unwrap_or(directory.join("repositories.yaml")))
}

impl Client<'_> {
    pub(super) async fn helm(&mut self) -> anyhow::Result<()> {
        let file = file()?;
        let bundle = self.bundle()?;
        let password = self.secret();
        let entry = json!({
            "name": self.id, "url": self.url.as_str(), "caFile": bundle,
            "username": password.is_some().then_some("token"), "password": password,
        });
        let text = self.files.secret(&file)?;
        *text = with_repository(text, entry).with_context(|| format!("cannot use {}", file.display()))?;
        self.netrc(&self.hostname()).await?;
        let Self { id, url, .. } = self;
        let trusting = bundle.map(|bundle| format!(" --cacert {bundle:?}")).unwrap_or_default();
        self.notes.push(format!("Run `helm repo update {id}`, and name charts as {id}/CHART."));
        self.notes
            .push(format!("Upload with `curl --netrc-optional{trusting} --fail-with-body -T FILE {url}/`."));
        Ok(())
    }
}

/// As JSON, which is YAML too. helm itself writes the whole file anew, so it has no comments to keep.
fn with_repository(text: &str, entry: Value) -> anyhow::Result<String> {
    let present: Option<Map<String, Value>> =
        serde_json::from_slice(&gossamer_format::yaml::to_json(text.as_bytes())?)?;
    let mut file = present.unwrap_or_default();
    let repositories: Option<Vec<Value>> =
        serde_json::from_value(file.remove("repositories").unwrap_or_default())?;
    let mut repositories = repositories.unwrap_or_default();
    repositories.retain(|other| other.get("name") != entry.get("name"));
    repositories.push(entry);
    file.insert("repositories".to_owned(), repositories.into());
    Ok(format!("{:#}\n", Value::from(file)))
}
