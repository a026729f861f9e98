//! Reads Nexus Repository 3 by its REST API.

use anyhow::{Context as _, ensure};
use gossamer_oci::escape;
use serde_json::Value;

use super::inventory::{Asset, Inventory};
use super::plan::{Format, Repository, Role};
use super::source::{Source, time_of};
use crate::command::answer::{items, text};

const API: &str = "service/rest/v1";

/// Settings that have no counterpart that could be derived, with what to do about each.
const LEFT: [(&str, &str); 6] = [
    ("/httpClient/authentication", "the upstream's login: use `gossamer repo set --upstream-user`"),
    ("/httpClient/blocked", "that it is blocked: use `gossamer repo set --offline`"),
    ("/routingRuleName", "its routing rule: use `gossamer repo set --reserve`, or patterns in `--include`"),
    ("/cleanup/policyNames/0", "its clean-up: use `gossamer repo keep`"),
    ("/aptSigning", "its signing key"),
    ("/docker", "its port and subdomain: its images get its name in front"),
];

pub(super) async fn repositories(source: &Source) -> anyhow::Result<Vec<Repository>> {
    let listed: Vec<Value> = source.json(&format!("{API}/repositories")).await?;
    // Only for administrators.
    let settings: Vec<Value> =
        source.try_json(&format!("{API}/repositorySettings")).await?.unwrap_or_default();
    let mut all = Vec::new();
    for entry in listed {
        let mut own = settings.iter().find(|it| it.get("name") == entry.get("name")).cloned();
        if own.is_none() {
            let path = [
                text(&entry, "format").replace("maven2", "maven"),
                text(&entry, "type"),
                text(&entry, "name"),
            ]
            .join("/");
            own = source.try_json(&format!("{API}/repositories/{}", escape::path(&path))).await?;
        }
        all.push(repository(source, &entry, &own.unwrap_or_default())?);
    }
    Ok(all)
}

fn repository(source: &Source, entry: &Value, settings: &Value) -> anyhow::Result<Repository> {
    let setting =
        |pointer: &str| settings.pointer(pointer).or(entry.pointer(&format!("/attributes{pointer}")));
    let word = |pointer| setting(pointer).and_then(Value::as_str).map(str::to_owned);
    let [name, format] = ["name", "format"].map(|key| text(entry, key));
    let role = match text(entry, "type").as_str() {
        "proxy" => {
            let with_index = |url: String| {
                if format == "pypi" { format!("{}/simple/", url.trim_end_matches('/')) } else { url }
            };
            Role::Proxy { upstream: word("/proxy/remoteUrl").map(with_index).unwrap_or_default() }
        }
        "group" => {
            let members = setting("/group/memberNames").cloned().map(serde_json::from_value).transpose()?;
            Role::Group { members: members.unwrap_or_default(), upload_to: word("/group/writableMember") }
        }
        _ => Role::Hosted,
    };
    let mut repository = Repository::new(&name, &format, role);
    let root = source.url(&format!("repository/{}", escape::component(&name)))?.path().to_owned();
    repository.index =
        format!("{root}/{}", if repository.format == Some(Format::Pypi) { "simple/" } else { "" });
    repository.prefixes = vec![root];
    repository.suite = Some(word("/apt/distribution").unwrap_or_default());
    let left = LEFT
        .iter()
        .filter(|(pointer, _)| setting(pointer).is_some_and(|value| !value.is_null() && *value != false));
    repository.notes.extend(left.map(|(_, note)| (*note).to_owned()));
    repository.has_several_indexes = setting("/yum/repodataDepth").and_then(Value::as_u64) > Some(0);
    Ok(repository)
}

pub(super) async fn list(
    source: &Source,
    repository: &Repository,
    inventory: &mut Inventory,
) -> anyhow::Result<()> {
    let name = escape::component(&repository.source_name).to_string();
    // Assets include files that belong to no component.
    let mut call = format!("{API}/assets?repository={name}");
    let mut page: Value = match source.find_json(&call).await? {
        Some(page) => page,
        None => {
            call = format!("{API}/components?repository={name}");
            source.json(&call).await?
        }
    };
    loop {
        for item in page.get("items").and_then(Value::as_array).context("the source's list has no items")? {
            for asset in items(item, "assets").chain(item.get("path").map(|_| item)) {
                inventory.add(&read(&name, asset))?;
            }
        }
        let token = text(&page, "continuationToken");
        if token.is_empty() {
            return Ok(());
        }
        page = source.json(&format!("{call}&continuationToken={}", escape::component(&token))).await?;
        ensure!(text(&page, "continuationToken") != token, "the source's pages lead in a circle");
    }
}

fn read(repository: &str, asset: &Value) -> Asset {
    let path = text(asset, "path").trim_start_matches('/').to_owned();
    Asset {
        // Behind a proxy, its own `downloadUrl` often names another host.
        url: format!("repository/{repository}/{}", escape::path(&path)),
        checksums: asset
            .get("checksum")
            .and_then(|all| serde_json::from_value(all.clone()).ok())
            .unwrap_or_default(),
        checksum_file: None,
        // A move between blob stores or databases renews one of them.
        published: ["blobCreated", "lastModified"].iter().filter_map(|key| time_of(&text(asset, key))).min(),
        path,
    }
}
