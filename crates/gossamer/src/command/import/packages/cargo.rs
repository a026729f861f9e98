//! Publishes a crate by its line in the source's sparse index.

use anyhow::Context as _;
use gossamer_oci::escape;
use gossamer_oci::files::Naming;
use reqwest::Method;
use serde_json::{Map, Value};

use super::inventory::Asset;
use super::upload::{Compared, Uploader};
use crate::command::answer::text;
use crate::command::import::copy::Outcome;

impl Uploader<'_> {
    pub(super) async fn crate_file(&self, asset: &Asset) -> anyhow::Result<Outcome> {
        let (name, version) = identify(&asset.path).context("its path is not that of a crate")?;
        let path = format!("{}{}", self.repository.index, escape::path(&index_path(&name.to_lowercase())));
        let index = self.source.find(&path, "*/*").await?.context("the source has no sparse index of it")?;
        let mut lines = index
            .content
            .rsplit(|byte| *byte == b'\n')
            .filter_map(|line| serde_json::from_slice::<Value>(line).ok());
        let line = lines
            .find(|line| text(line, "vers") == version)
            .context("the source's index lacks this version")?;
        let name = Some(text(&line, "name"))
            .filter(|own| own.eq_ignore_ascii_case(name))
            .context("its index names another crate")?;
        let outcome = match self
            .compare(asset, ("files", Naming::Sha256, &format!("{name}/{name}-{version}.crate")))
            .await?
        {
            Compared::Done(outcome) => outcome,
            Compared::Due(download) => {
                let metadata = serde_json::to_vec(&metadata(line.as_object().cloned().unwrap_or_default()))?;
                let mut before = u32::try_from(metadata.len())?.to_le_bytes().to_vec();
                before.extend(metadata);
                before.extend(u32::try_from(download.size)?.to_le_bytes());
                self.send(self.request(Method::PUT, "api/v1/crates/new"), [before, Vec::new()], download)
                    .await?
            }
        };
        if self.is_copying() && outcome != Outcome::Kept && line.get("yanked") == Some(&Value::Bool(true)) {
            self.api
                .send(self.request(Method::DELETE, &format!("api/v1/crates/{name}/{version}/yank")))
                .await?;
        }
        Ok(outcome)
    }
}

pub(super) fn identify(path: &str) -> Option<(&str, &str)> {
    match *path.split('/').collect::<Vec<_>>() {
        ["crates", name, version, _] => Some((name, version)),
        [.., name, file] => Some((name, file.strip_prefix(name)?.strip_prefix('-')?.strip_suffix(".crate")?)),
        _ => None,
    }
}

fn index_path(name: &str) -> String {
    match name.get(2..4) {
        Some(second) => format!("{name:.2}/{second}/{name}"),
        None if name.len() == 3 => format!("3/{name:.1}/{name}"),
        None => format!("{}/{name}", name.len()),
    }
}

/// A line of the index with the keys of a publish.
fn metadata(mut line: Map<String, Value>) -> Map<String, Value> {
    let features =
        ["features", "features2"].into_iter().filter_map(|key| line.remove(key)?.as_object().cloned());
    let features: Map<_, _> = features.flatten().collect();
    line.insert("features".to_owned(), features.into());
    for dependency in line
        .get_mut("deps")
        .and_then(Value::as_array_mut)
        .into_iter()
        .flatten()
        .filter_map(Value::as_object_mut)
    {
        let requirement = dependency.remove("req");
        dependency.insert("version_req".to_owned(), requirement.into());
        if let Some(package) = dependency.remove("package").filter(Value::is_string) {
            let alias = dependency.insert("name".to_owned(), package);
            dependency.insert("explicit_name_in_toml".to_owned(), alias.into());
        }
    }
    line
}
