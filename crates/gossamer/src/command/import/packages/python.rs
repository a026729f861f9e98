//! Lists a Python index, and uploads a distribution with its date and whether it is yanked.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, Error};
use gossamer_oci::escape;
use gossamer_oci::files::Naming;
use gossamer_plugin_pypi::import::{self, Listed};
use reqwest::Method;
use reqwest::header::CONTENT_TYPE;
use serde_json::{Value, json};

use super::inventory::{Asset, Inventory};
use super::source::{Document, Source, time_of};
use super::trees;
use super::upload::{Compared, Uploader};
use crate::command::answer::{items, text};
use crate::command::import::copy::Outcome;

const ACCEPTED: &str = "application/vnd.pypi.simple.v1+json, text/html; q=0.1";

pub(super) async fn list(source: &Source, asked: &[String], inventory: &mut Inventory) -> anyhow::Result<()> {
    // devpi's simple API has no dates, and also lists what an index inherits, which may be all of PyPI.
    let index = source.base.as_str().trim_end_matches('/').trim_end_matches("/+simple");
    if let Some(devpi) =
        source.try_json::<Value>(index).await?.filter(|answer| text(answer, "type") == "indexconfig")
    {
        let own = items(devpi.get("result").unwrap_or(&Value::Null), "projects").filter_map(Value::as_str);
        for project in own.filter(|_| asked.is_empty()).chain(asked.iter().map(String::as_str)) {
            let listed = list_at_devpi(source, index, project, inventory).await;
            inventory.check(project, listed)?;
        }
        return Ok(());
    }
    for project in if asked.is_empty() { projects(source).await? } else { asked.iter().cloned().collect() } {
        let listed = list_project(source, &project, inventory).await;
        inventory.check(&project, listed)?;
    }
    Ok(())
}

async fn list_project(source: &Source, project: &str, inventory: &mut Inventory) -> anyhow::Result<()> {
    let files = page(source, "", project).await?.context("the source has no page of it")?;
    for Listed { name, url, hashes, published, .. } in files {
        inventory.add(&Asset { path: name, url, checksums: hashes, checksum_file: None, published })?;
    }
    Ok(())
}

async fn projects(source: &Source) -> anyhow::Result<BTreeSet<String>> {
    let root = Document::of(source.get("", ACCEPTED).await?).await?;
    Ok(match root.parse::<Value>() {
        Ok(json) => items(&json, "projects").map(|project| text(project, "name")).collect(),
        Err(_) => trees::children(&root).iter().map(|name| name.trim_end_matches('/').to_owned()).collect(),
    })
}

async fn page(source: &Source, index: &str, project: &str) -> anyhow::Result<Option<Vec<Listed>>> {
    let found = source.find(&format!("{index}{}/", escape::component(project)), ACCEPTED).await?;
    found.map(|page| import::files(&page.content, &page.url, project).map_err(Error::msg)).transpose()
}

async fn list_at_devpi(
    source: &Source,
    index: &str,
    project: &str,
    inventory: &mut Inventory,
) -> anyhow::Result<()> {
    let answer: Value =
        source.json(&format!("{index}/{}?ignore_bases=1", escape::component(project))).await?;
    let versions = answer.get("result").and_then(Value::as_object).context("devpi's answer has no result")?;
    for link in versions
        .values()
        .flat_map(|version| items(version, "+links"))
        .filter(|link| text(link, "rel") == "releasefile")
    {
        let url = text(link, "href");
        let mut checksums: BTreeMap<_, _> =
            link.get("hashes").and_then(|all| serde_json::from_value(all.clone()).ok()).unwrap_or_default();
        checksums.extend(
            text(link, "hash_spec")
                .split_once('=')
                .map(|(algorithm, hex)| (algorithm.to_owned(), hex.to_owned())),
        );
        let times = items(link, "log").filter_map(|entry| {
            let [year, month, day, hour, minute, second]: [u16; 6] =
                serde_json::from_value(entry.get("when")?.clone()).ok()?;
            time_of(&format!("{year}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}Z"))
        });
        let path = percent_encoding::percent_decode_str(url.rsplit('/').next().unwrap_or_default())
            .decode_utf8_lossy()
            .into_owned();
        inventory.add(&Asset { path, url, checksums, checksum_file: None, published: times.min() })?;
    }
    Ok(())
}

impl Uploader<'_> {
    pub(super) async fn distribution(&self, asset: &Asset) -> anyhow::Result<Outcome> {
        let name = asset.name();
        let (project, version) = import::identify(name).map_err(Error::msg)?;
        let yanked = self.yanked(&project, name).await?;
        let outcome = match self.compare(asset, (&project, Naming::Md5, name)).await? {
            Compared::Done(outcome) => outcome,
            Compared::Due(download) => {
                // No file contains its own hash.
                let boundary = download.digest.hex();
                let field =
                    |name: &str| format!("--{boundary}\r\nContent-Disposition: form-data; name=\"{name}\"");
                let fields = [
                    (":action", "file_upload"),
                    ("name", &project),
                    ("version", &version),
                    ("sha256_digest", &boundary),
                ];
                let fields =
                    fields.map(|(name, value)| format!("{}\r\n\r\n{value}\r\n", field(name))).concat();
                let frame = [
                    format!("{fields}{}; filename=\"{name}\"\r\n\r\n", field("content")),
                    format!("\r\n--{boundary}--\r\n"),
                ];
                let request = self
                    .request(Method::POST, "")
                    .header(CONTENT_TYPE, format!("multipart/form-data; boundary={boundary}"));
                self.send(request, frame.map(String::into_bytes), download).await?
            }
        };
        if let Some(yanked) = yanked
            .filter(|yanked| outcome == Outcome::Copied || (outcome == Outcome::Present && *yanked != false))
        {
            let request = self.request(Method::PATCH, &format!("simple/{project}/{name}"));
            self.api.send(request.json(&json!({ "yanked": yanked }))).await?;
        }
        Ok(outcome)
    }

    /// The reason or false. None if the project has no yanked file, from which a new one could inherit that.
    async fn yanked(&self, project: &str, name: &str) -> anyhow::Result<Option<Value>> {
        if self.source.is_directory() || !self.is_copying() {
            return Ok(None);
        }
        let reading =
            async { Ok(self.or_empty(page(self.source, &self.repository.index, project).await?, project)) };
        let files = self.pages.get(project, reading).await?;
        let reason = files.iter().find(|file| file.name == name).and_then(|file| file.yanked.clone());
        Ok(files
            .iter()
            .any(|file| file.yanked.is_some())
            .then(|| reason.map_or(Value::Bool(false), Value::String)))
    }
}
