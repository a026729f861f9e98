//! Reads Nexus Repository 3 by its REST API.

use anyhow::{Context as _, ensure};
use gossamer_oci::escape;
use serde_json::Value;

use super::inventory::{Asset, Visit};
use super::plan::{Format, Repository, Role};
use super::source::{Source, time_of};
use crate::command::answer::{items, text};

const API: &str = "service/rest/v1";

/// Settings that are not brought: where each is, its usual value, and what to do about another.
const LEFT: [(&str, &str, &str); 15] = [
    ("/online", "true", "that it is switched off: it is served here"),
    ("/httpClient/authentication", "", "the upstream's login: use `gossamer repo set --upstream-user`"),
    ("/httpClient/connection/useTrustStore", "false", "the upstream's authority: see SSL_CERT_FILE"),
    (
        "/proxy/metadataMaxAge",
        "1440",
        "how long its indexes count as current: use `gossamer repo set --refresh`",
    ),
    (
        "/proxy/contentMaxAge",
        "1440 -1",
        "that it fetches files again: a stored package stays until `gossamer package purge`",
    ),
    ("/routingRuleName", "", ROUTING),
    ("/routingRule", "", ROUTING),
    ("/cleanup/policyNames/0", "", "its clean-up: use `gossamer repo keep`"),
    ("/maven/versionPolicy", "MIXED", "its version policy: it takes both releases and snapshots"),
    ("/maven/layoutPolicy", "STRICT", "its permissive layout: other paths belong in a repository of static"),
    ("/aptSigning", "", "its signing key"),
    ("/yumSigning", "", "its signing key"),
    ("/docker/forceBasicAuth", "true", "pulls without a login: use `gossamer repo set --readers`"),
    ("/dockerProxy/cacheForeignLayers", "false", "that it stores foreign layers"),
    ("/replication/preemptivePullEnabled", "false", "that it fetches ahead"),
];
const ROUTING: &str = "its routing rule: use `gossamer repo set --reserve`, or patterns in `--include`";

pub(super) async fn repositories(source: &Source) -> anyhow::Result<Vec<Repository>> {
    let listed: Vec<Value> = source.json(&format!("{API}/repositories")).await?;
    // Only for administrators.
    let settings: Vec<Value> =
        source.try_json(&format!("{API}/repositorySettings")).await?.unwrap_or_default();
    let mut all = Vec::new();
    for entry in listed {
        let own = match settings.iter().find(|it| it.get("name") == entry.get("name")) {
            Some(own) => Some(own.clone()),
            None => {
                let format = text(&entry, "format").replace("maven2", "maven");
                let path = [format, text(&entry, "type"), text(&entry, "name")].join("/");
                source.settings(&format!("{API}/repositories/{}", escape::path(&path))).await?
            }
        };
        let is_withheld = own.is_none();
        all.push(Repository { is_withheld, ..repository(source, &entry, &own.unwrap_or_default())? });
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
    let left =
        LEFT.iter().filter(|(pointer, usual, _)| setting(pointer).is_some_and(|it| is_unusual(it, usual)));
    repository.notes.extend(left.map(|(.., note)| (*note).to_owned()));
    let holds_snapshots = word("/maven/versionPolicy").is_some_and(|policy| policy == "SNAPSHOT");
    let write_policy = word("/storage/writePolicy").filter(|_| !holds_snapshots);
    repository
        .notes
        .extend(write_policy.and_then(|policy| note_of_writing(&repository, &policy)).map(str::to_owned));
    repository.is_offline = setting("/httpClient/blocked") == Some(&Value::Bool(true));
    repository.is_of_docker_hub |= word("/dockerProxy/indexType").is_some_and(|kind| kind == "HUB");
    let ports = ["/docker/httpPort", "/docker/httpsPort"]
        .map(|pointer| Some(format!(":{}", setting(pointer)?.as_u64()?)));
    let subdomain = word("/docker/subdomain").filter(|it| !it.is_empty());
    let subdomain = subdomain.map(|it| format!("{it}.{}", source.base.domain().unwrap_or("<its host name>")));
    for connector in ports.into_iter().chain([subdomain]).flatten() {
        match connector.parse() {
            Ok(host) => repository.hosts.push(host),
            Err(_) => {
                repository.notes.push(format!("its connector {connector}: use `gossamer repo set --host`"))
            }
        }
    }
    repository.has_several_indexes = setting("/yum/repodataDepth").and_then(Value::as_u64) > Some(0);
    Ok(repository)
}

fn is_unusual(value: &Value, usual: &str) -> bool {
    let shown = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    !value.is_null() && !shown.is_empty() && !usual.split(' ').any(|usual| usual == shown)
}

/// None if uploads behave the same here.
fn note_of_writing(repository: &Repository, policy: &str) -> Option<&'static str> {
    let format = repository.format.filter(|_| matches!(repository.role, Role::Hosted))?;
    let replaces = [Format::Files, Format::Images, Format::Yum].contains(&format);
    match policy.to_uppercase().as_str() {
        "DENY" => Some("that it is read-only: give nobody the right to publish there"),
        "ALLOW" if !replaces => {
            Some("that a version can be deployed again: a published one never changes here")
        }
        "ALLOW_ONCE" if format == Format::Images => {
            Some("that tags cannot move: use `gossamer repo set --immutable`")
        }
        "ALLOW_ONCE" if replaces => Some("that files cannot be replaced: give only the right `create`"),
        _ => None,
    }
}

pub(super) async fn list(source: &Source, repository: &Repository, visit: Visit<'_>) -> anyhow::Result<()> {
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
                if !visit(read(&name, asset))? {
                    return Ok(());
                }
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
